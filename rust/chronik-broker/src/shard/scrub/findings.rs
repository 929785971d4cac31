//! Tracks the replicas that have corrupt files. It has their files repaired from other replicas
//! (`repair`). A replica that cannot be repaired is stopped when the cluster can replace it (see
//! `partitions::corrupt_replicas`).
//!
//! A running replica has forgotten no vote and serves no corrupt byte, so it may safely continue. Stopping it
//! while the partition has no majority without it would turn an unread byte into an outage. It therefore only
//! gives up its leadership, and keeps running until a majority of other voters has passed the read gate and the
//! leader, which must send the copy, has no finding. One of two replicas stops if the other is known to have every
//! acknowledged record. A replica that cannot apply or replicate entries is of no use, and stops if no other replica
//! has a copy of them.
//!
//! The metadata replica stops only in that case. Its whole state is in memory, so a snapshot replaces its corrupt files.
//!
//! Two corrupt replicas of a partition must not both stop, each relying on the other. The replicas therefore
//! take turns by the clock: each checks the others and stops only within its own time slot. Clock skew can
//! defeat this, which costs availability but no data.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_log::{LogError, ScrubFile, ScrubJob, unclean_stop};
use chronik_replica::{Host, MemberId, Replica};
use chronik_wire::types::{NodeId, PartitionKey};

use super::repair::{RepairOutcome, Repairer};
use super::replica::ScrubbedReplica;
use crate::limits;
use crate::shard::context::ShardContext;
use crate::shard::internal_rpc::peer_requests::PeerRequests;
use crate::shard::partitions::corrupt_replicas::REPLICAS_MIN;
use crate::shard::partitions::remedy::{Remedy, choose_remedy};
use crate::shard::single_task::SingleTask;

struct CorruptFile {
    /// The path for log messages.
    name: Option<String>,
    /// The job that found the corruption, unless no repair is possible or one is in flight.
    job: Option<ScrubJob>,
}

/// What is known about one corrupt replica.
#[derive(Default)]
struct Finding {
    files: BTreeMap<ScrubFile, CorruptFile>,
    /// The nodes to which the replica has transferred its leadership.
    successors: Vec<NodeId>,
    /// Whether one of Raft's reads has failed since the last attempt to resolve the finding.
    is_blocked: bool,
}

/// The corrupt replicas of a node that are still running, and the task that repairs or stops them.
pub(super) struct Findings {
    context: ShardContext,
    peers: Rc<PeerRequests>,
    repairer: Repairer,
    /// The number of the node's files bounds its size.
    corrupt: RefCell<BTreeMap<ScrubbedReplica, Finding>>,
    task: SingleTask,
}

impl Findings {
    pub(super) fn new(peers: Rc<PeerRequests>, repairer: Repairer) -> Rc<Findings> {
        let context = repairer.context.clone();
        Rc::new(Findings {
            context,
            peers,
            repairer,
            corrupt: RefCell::default(),
            task: SingleTask::default(),
        })
    }

    /// Records that `job` has found `file` corrupt.
    pub(super) fn add(
        self: &Rc<Self>,
        replica: &ScrubbedReplica,
        file: ScrubFile,
        fault: &LogError,
        job: Option<ScrubJob>,
    ) {
        let found = CorruptFile { name: fault.corrupt_file().map(str::to_owned), job };
        if self.corrupt.borrow_mut().entry(replica.clone()).or_default().files.insert(file, found).is_some() {
            return;
        }
        self.publish();
        self.log(replica.key, fault);
        self.task.spawn_if_idle(&*self.context.runtime, Rc::clone(self).resolve_until_done());
    }

    pub(super) fn contains(&self, replica: &ScrubbedReplica, file: ScrubFile) -> bool {
        self.corrupt.borrow().get(replica).is_some_and(|finding| finding.files.contains_key(&file))
    }

    pub(super) fn mark_blocked(&self, replica: &ScrubbedReplica) {
        self.corrupt.borrow_mut().entry(replica.clone()).and_modify(|finding| finding.is_blocked = true);
    }

    /// Records that `file` is intact or gone. Returns its path if it was corrupt.
    pub(super) fn remove(&self, replica: &ScrubbedReplica, file: ScrubFile) -> Option<String> {
        self.corrupt.borrow_mut().get_mut(replica)?.files.remove(&file)?.name
    }

    pub(super) fn report_repair(&self, file: Option<&str>) {
        let node = &self.context.node;
        node.scrub.update(|status| status.repaired_files += 1);
        tracing::warn!(
            node = node.config.node.0,
            file,
            "scrubbing repaired a corrupt file; no data was lost, but check the disk"
        );
    }

    fn publish(&self) {
        self.context
            .node
            .scrub
            .set_findings(self.corrupt.borrow().keys().map(|replica| replica.key).collect());
    }

    fn log(&self, key: PartitionKey, fault: &LogError) {
        let image = self.context.node.image();
        let replicas = image.assignment(key).map_or(0, |known| known.target_members().count());
        let consequence = match replicas {
            _ if key == PartitionKey::META => {
                "the metadata log will be repaired from another node or from memory; do not restart this node until \
                 it logs the repair"
            }
            1 => "the partition has no other replica; run `chronik-server repair` to see what can be kept",
            _ => {
                "the corrupt records will be copied from another replica; if that fails, the replica will be \
                 replaced as soon as that loses nothing"
            }
        };
        let topic = image.topic_by_id(key.topic).map(|topic| &*topic.name);
        tracing::error!(node = self.context.node.config.node.0, topic, partition = key.partition.0, error = %fault,
            "scrubbing found corrupt data: {consequence}");
    }

    async fn resolve_until_done(self: Rc<Self>) {
        let runtime = &self.context.runtime;
        while !self.corrupt.borrow().is_empty() {
            let replicas: Vec<ScrubbedReplica> = self.corrupt.borrow().keys().cloned().collect();
            for replica in replicas {
                let is_last_attempt = self.is_last_attempt(&replica).await;
                let mut files = self.files_of(&replica);
                for file in &files {
                    self.repair(&replica, *file).await;
                }
                files.retain(|file| self.contains(&replica, *file));
                if files.is_empty() {
                    self.context.node.replicas.forget_accepted_loss(replica.key);
                }
                if self.resolve(&replica, files.clone(), is_last_attempt).await {
                    for name in files.into_iter().filter_map(|file| self.remove(&replica, file)) {
                        if replica.key == PartitionKey::META && !is_last_attempt {
                            self.report_repair(Some(&name));
                        }
                    }
                }
            }
            self.corrupt.borrow_mut().retain(|_, finding| !finding.files.is_empty());
            self.publish();
            self.context.node.scrub.end_repair_round();
            runtime.sleep_until(runtime.now_ms() + limits::REPAIR_POLL_MS).await;
        }
    }

    fn files_of(&self, replica: &ScrubbedReplica) -> Vec<ScrubFile> {
        self.corrupt.borrow()[replica].files.keys().copied().collect()
    }

    /// Whether the replica must stop unless the next repair succeeds. That requires that it is blocked, or that the
    /// operator has accepted the loss. Only a blocked leader does not wait until all other replicas can offer their copies.
    async fn is_last_attempt(&self, replica: &ScrubbedReplica) -> bool {
        let (ShardContext { node, hosts, .. }, key) = (&self.context, replica.key);
        let is_blocked = self
            .corrupt
            .borrow_mut()
            .get_mut(replica)
            .is_some_and(|finding| std::mem::take(&mut finding.is_blocked));
        if !is_blocked && !node.replicas.is_loss_accepted(key) {
            return false;
        }
        if is_blocked && replica.query(hosts, Replica::is_leader).await == Some(true) {
            return true;
        }
        let image = node.image();
        let holders = match image.assignment(key) {
            Some(assignment) => assignment.replicas.clone(),
            // If the controller lacks an entry, the others have dropped it too.
            None => match node.view.with(|view| view.live_leader(key)) {
                Some((controller, _)) => vec![controller],
                None => node.membership.other_nodes(&image).into_iter().collect(),
            },
        };
        for holder in &holders {
            if self.repairer.replica_queries.request_standing(*holder, key).await.is_err() {
                return false;
            }
        }
        true
    }

    async fn repair(&self, replica: &ScrubbedReplica, file: ScrubFile) {
        let swap_job = |job| {
            let mut corrupt = self.corrupt.borrow_mut();
            std::mem::replace(&mut corrupt.get_mut(replica)?.files.get_mut(&file)?.job, job)
        };
        let Some(job) = swap_job(None) else { return };
        match self.repairer.repair(replica, job).await {
            RepairOutcome::Repaired => self.report_repair(self.remove(replica, file).as_deref()),
            RepairOutcome::NoCopy(job) => drop(swap_job(Some(*job))),
            RepairOutcome::Impossible => {}
        }
    }

    /// Stops the replica if it can be replaced. Returns true if it is no longer running, or no longer has any
    /// of the corrupt `files`, for example because of retention.
    async fn resolve(&self, replica: &ScrubbedReplica, files: Vec<ScrubFile>, must_stop: bool) -> bool {
        let hosts = &self.context.hosts;
        let voters_if_corrupt = move |replica: &Replica| {
            files.iter().any(|file| replica.log().has_file(*file)).then(|| replica.membership().voters)
        };
        let Some(voters) = replica.query(hosts, voters_if_corrupt).await.flatten() else { return true };
        if replica.key == PartitionKey::META && !must_stop {
            replica.on_host(hosts, Host::replace_entries_with_snapshot).await;
            return false;
        }
        if self.give_up_leadership(replica).await || !(must_stop || self.may_stop(replica.key, &voters).await)
        {
            return false;
        }
        let stop = |host: &mut Host, key| {
            // Without the marker, the next start would try to fetch the entries again.
            if key == PartitionKey::META {
                let _ = unclean_stop::set_metadata_cut(&**host.disk(), true);
            }
            host.stop_corrupt_replica(key, "a corrupt file cannot be repaired");
        };
        replica.on_host(hosts, stop).await;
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

    /// Whether it is this node's turn, and the other `voters` can continue without it.
    async fn may_stop(&self, key: PartitionKey, voters: &[MemberId]) -> bool {
        let ShardContext { node, runtime, .. } = &self.context;
        let (image, own_id) = (node.image(), node.config.node);
        let Some((topic, assignment)) = image.topic_by_id(key.topic).zip(image.assignment(key)) else {
            return false;
        };
        let current_slot = || runtime.wall_ms().unsigned_abs() / limits::SCRUB_STOP_SLOT_MS;
        let (slot, replicas) = (current_slot(), &assignment.replicas);
        if replicas[(slot % replicas.len() as u64) as usize] != own_id {
            return false;
        }
        if assignment.target_members().count() < REPLICAS_MIN {
            let remedy = choose_remedy(&self.context, &self.repairer.replica_queries, key).await;
            return matches!(remedy, Remedy::Elect(..)) && current_slot() == slot;
        }
        let isr = self.isr(key);
        let mut healthy = 0;
        for voter in voters.iter().filter(|voter| voter.node != own_id && isr.contains(&voter.node)) {
            // While a voter is being replaced, its node responds for the successor, which has no vote yet.
            let is_assigned =
                assignment.member(voter.node).is_some_and(|member| member.generation == voter.generation);
            healthy += usize::from(
                is_assigned
                    && self
                        .peers
                        .passes_read_gate(voter.node, &topic.name, key, limits::SCRUB_PROBE_TIMEOUT_MS)
                        .await,
            );
        }
        2 * healthy > voters.len() && self.has_intact_leader(key).await && current_slot() == slot
    }

    /// Whether the leader knows of no corruption in its replica.
    async fn has_intact_leader(&self, key: PartitionKey) -> bool {
        let node = &self.context.node;
        let Some((leader, _)) = node.view.with(|view| view.live_leader(key)) else { return false };
        matches!(
            self.repairer.replica_queries.request_standing(leader, key).await,
            Ok(Some(own)) if own.is_intact
        )
    }
}
