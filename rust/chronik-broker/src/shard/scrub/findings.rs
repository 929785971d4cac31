//! Tracks the replicas in which scrubbing has found corruption, and stops each one when the cluster can
//! replace it (see `partitions::corrupt_replicas`).
//!
//! A running replica has forgotten no vote and serves no corrupt byte, so it may safely continue. Stopping it
//! while the partition has no majority without it would turn an unread byte into an outage. It therefore only
//! gives up its leadership, and keeps running until a majority of other voters has passed the read gate. With
//! fewer than three replicas, and for the metadata log, the operator must act.
//!
//! Two corrupt replicas of a partition must not both stop, each relying on the other. The replicas therefore
//! take turns by the clock: each checks the others and stops only within its own time slot. Clock skew can
//! defeat this, which costs availability but no data.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use chronik_log::{LogError, ScrubFile};
use chronik_replica::{MemberId, Replica};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::describe_producers::{DescribeProducersRequest, TopicRequest};
use chronik_wire::types::{NodeId, PartitionKey};

use super::replica::ScrubbedReplica;
use crate::limits;
use crate::shard::context::ShardContext;
use crate::shard::internal_rpc::peer_requests::PeerRequests;
use crate::shard::partitions::corrupt_replicas::REPLICAS_MIN;
use crate::shard::single_task::SingleTask;

/// What is known about one corrupt replica.
#[derive(Clone, Default)]
struct Finding {
    files: BTreeSet<ScrubFile>,
    /// The nodes to which the replica has transferred its leadership.
    successors: Vec<NodeId>,
}

/// The corrupt replicas of a node that are still running, and the task that stops them.
pub(super) struct Findings {
    context: ShardContext,
    peers: Rc<PeerRequests>,
    /// The number of the node's files bounds its size.
    corrupt: RefCell<BTreeMap<ScrubbedReplica, Finding>>,
    task: SingleTask,
}

impl Findings {
    pub(super) fn new(context: ShardContext, peers: Rc<PeerRequests>) -> Rc<Findings> {
        Rc::new(Findings { context, peers, corrupt: RefCell::default(), task: SingleTask::default() })
    }

    /// Records that `file` is corrupt, unless that is already known.
    pub(super) fn add(self: &Rc<Self>, replica: &ScrubbedReplica, file: ScrubFile, fault: &LogError) {
        if !self.corrupt.borrow_mut().entry(replica.clone()).or_default().files.insert(file) {
            return;
        }
        self.publish_count();
        self.log(replica.key, fault);
        self.task.spawn_if_idle(&*self.context.runtime, Rc::clone(self).resolve_until_done());
    }

    /// Records that `file` is intact.
    pub(super) fn remove(&self, replica: &ScrubbedReplica, file: ScrubFile) {
        if let Some(finding) = self.corrupt.borrow_mut().get_mut(replica) {
            finding.files.remove(&file);
        }
    }

    fn publish_count(&self) {
        self.context.node.scrub.update(|status| status.corrupt_replicas = self.corrupt.borrow().len());
    }

    fn log(&self, key: PartitionKey, fault: &LogError) {
        let image = self.context.node.image();
        let consequence = if key == PartitionKey::META {
            "the metadata log cannot be repaired automatically, and the node cannot use it after a restart; with \
             three or more nodes, give this node an empty data directory and start it with --join; otherwise \
             copy the topics to another cluster before you stop it"
        } else if image.assignment(key).is_some_and(|known| known.target_members().count() < REPLICAS_MIN) {
            "the partition has too few replicas for an automatic repair; the replica keeps running until the \
             corrupt data is read or the node restarts; reassign a partition with two replicas to three nodes, \
             or delete the corrupt records"
        } else {
            "the replica will be replaced as soon as the other replicas form a majority without it"
        };
        let topic = image.topic_by_id(key.topic).map(|topic| &*topic.name);
        tracing::error!(node = self.context.node.config.node.0, topic, partition = key.partition.0, error = %fault,
            "scrubbing found corrupt data: {consequence}");
    }

    async fn resolve_until_done(self: Rc<Self>) {
        let runtime = &self.context.runtime;
        while !self.corrupt.borrow().is_empty() {
            runtime.sleep_until(runtime.now_ms() + limits::REPAIR_POLL_MS).await;
            let known = self.corrupt.borrow().clone();
            for (replica, Finding { files, .. }) in known {
                if self.resolve(&replica, files.clone()).await {
                    // The pass may have added other files meanwhile.
                    files.into_iter().for_each(|file| self.remove(&replica, file));
                }
            }
            self.corrupt.borrow_mut().retain(|_, finding| !finding.files.is_empty());
            self.publish_count();
        }
    }

    /// Stops the replica if it can be replaced. Returns true if it is no longer running, or no longer has any
    /// of the corrupt `files`, for example because of retention.
    async fn resolve(&self, replica: &ScrubbedReplica, files: BTreeSet<ScrubFile>) -> bool {
        let hosts = &self.context.hosts;
        let voters_if_corrupt = move |replica: &Replica| {
            files.iter().any(|file| replica.log().has_file(*file)).then(|| replica.membership().voters)
        };
        let Some(voters) = replica.query(hosts, voters_if_corrupt).await.flatten() else { return true };
        if self.give_up_leadership(replica).await || !self.may_stop(replica.key, &voters).await {
            return false;
        }
        replica
            .on_host(hosts, |host, key| host.stop_corrupt_replica(key, "scrubbing found corrupt data"))
            .await;
        true
    }

    /// Starts a leadership transfer if the replica leads, and returns whether it did. A corrupt leader would
    /// stop as soon as a follower needed the corrupt entries. Each successor is chosen only once, because it
    /// may be corrupt too and return the leadership.
    async fn give_up_leadership(&self, replica: &ScrubbedReplica) -> bool {
        let ShardContext { node, hosts, .. } = &self.context;
        let is_untried = |other: &NodeId| {
            *other != node.config.node && !self.corrupt.borrow()[replica].successors.contains(other)
        };
        let Some(successor) = self.isr(replica.key).into_iter().find(is_untried) else { return false };
        let transfer = replica.on_host(hosts, move |host, key| host.transfer_leader(key, successor).is_ok());
        let has_started = transfer.await == Some(true);
        if has_started && let Some(finding) = self.corrupt.borrow_mut().get_mut(replica) {
            finding.successors.push(successor);
        }
        has_started
    }

    fn isr(&self, key: PartitionKey) -> Vec<NodeId> {
        self.context
            .node
            .view
            .with(|view| view.leadership(key).map(|known| known.isr.clone()))
            .unwrap_or_default()
    }

    /// Whether it is this node's turn, and a majority of `voters` is running and up to date without it.
    async fn may_stop(&self, key: PartitionKey, voters: &[MemberId]) -> bool {
        let ShardContext { node, runtime, .. } = &self.context;
        let (image, own_id) = (node.image(), node.config.node);
        let Some((topic, assignment)) = image.topic_by_id(key.topic).zip(image.assignment(key)) else {
            return false;
        };
        let current_slot = || runtime.wall_ms().unsigned_abs() / limits::SCRUB_STOP_SLOT_MS;
        let (slot, replicas) = (current_slot(), &assignment.replicas);
        if assignment.target_members().count() < REPLICAS_MIN
            || replicas[(slot % replicas.len() as u64) as usize] != own_id
        {
            return false;
        }
        let isr = self.isr(key);
        let mut healthy = 0;
        for voter in voters.iter().filter(|voter| voter.node != own_id && isr.contains(&voter.node)) {
            // While a voter is being replaced, its node responds for the successor, which has no vote yet.
            let is_assigned =
                assignment.member(voter.node).is_some_and(|member| member.generation == voter.generation);
            healthy += usize::from(is_assigned && self.passes_read_gate(voter.node, &topic.name, key).await);
        }
        2 * healthy > voters.len() && current_slot() == slot
    }

    /// Whether the replica on `node` is running and up to date. The ISR does not show that, because a stopped
    /// replica stays in it for `replica.lag.time.max.ms`. DescribeProducers passes the read gate of any replica.
    async fn passes_read_gate(&self, node: NodeId, topic: &str, key: PartitionKey) -> bool {
        let topics = vec![TopicRequest { name: topic.to_owned(), partition_indexes: vec![key.partition.0] }];
        let deadline_ms = self.context.runtime.now_ms() + limits::SCRUB_PROBE_TIMEOUT_MS;
        let response = self.peers.call_node(node, 0, &DescribeProducersRequest { topics }, deadline_ms).await;
        response.and_then(|response| Some(response.topics.first()?.partitions.first()?.error_code))
            == Some(ErrorCode::NONE)
    }
}
