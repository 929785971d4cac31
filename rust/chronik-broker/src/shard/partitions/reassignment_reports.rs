//! Reports to the controller that a partition's Raft group has reached the target members of a reassignment.
//!
//! The group's leader sends the report. The controller then completes the reassignment, and the replicas that
//! left the group are deleted. A lost report is sent again by the same leader or its successor, and the
//! controller ignores an outdated one.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use chronik_metadata::{Action, ArrivedPartition};
use chronik_wire::types::PartitionKey;

use crate::limits;
use crate::shard::context::ShardContext;
use crate::shard::internal_rpc::controller::ControllerClient;
use crate::shard::single_task::SingleTask;
use crate::state::hosts::Hosts;
use crate::state::metadata::MetadataState;
use crate::state::runtime::Runtime;

/// The completed reassignments of one shard that have yet to be reported, and the task that reports them.
pub(crate) struct ReassignmentReports {
    metadata: Arc<MetadataState>,
    hosts: Hosts,
    runtime: Rc<dyn Runtime>,
    controller: Rc<ControllerClient>,
    pending: RefCell<BTreeSet<PartitionKey>>,
    task: SingleTask,
}

impl ReassignmentReports {
    pub(crate) fn new(context: ShardContext, controller: Rc<ControllerClient>) -> Rc<ReassignmentReports> {
        let ShardContext { node, hosts, runtime } = context;
        let (pending, task) = (RefCell::default(), SingleTask::default());
        Rc::new(ReassignmentReports {
            metadata: Arc::clone(&node.metadata),
            hosts,
            runtime,
            controller,
            pending,
            task,
        })
    }

    /// Collects the groups that have reached their target members, and reports them in a background task.
    /// Runs after a turn.
    pub(crate) fn report_completed(self: &Rc<Self>) {
        let completed = self.hosts.own_host().borrow_mut().take_completed_reassignments();
        if completed.is_empty() {
            return;
        }
        let image = self.metadata.image();
        let is_reassigning =
            |key: &PartitionKey| image.assignment(*key).is_some_and(|assignment| assignment.is_reassigning());
        let mut pending = self.pending.borrow_mut();
        pending.extend(completed.into_iter().filter(is_reassigning));
        if !pending.is_empty() {
            self.task.spawn_if_idle(&*self.runtime, Rc::clone(self).report_until_done());
        }
    }

    async fn report_until_done(self: Rc<Self>) {
        loop {
            let completed = self.take_next_report();
            if completed.is_empty() {
                return;
            }
            let keys: Vec<PartitionKey> = completed
                .iter()
                .map(|completed| PartitionKey::new(completed.topic, completed.partition))
                .collect();
            let deadline_ms = self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
            let action = Action::CompleteReassignments { arrived: completed };
            if self.controller.call(action, deadline_ms).await.is_err() {
                self.pending.borrow_mut().extend(keys);
            }
        }
    }

    /// Removes and returns the reassignments to report now, up to the limit for one command, and discards
    /// those that no longer apply.
    ///
    /// A group that reaches its target again while its report is in flight is queued again. Its target may
    /// have changed in the meantime, which makes the first report outdated.
    fn take_next_report(&self) -> Vec<ArrivedPartition> {
        let image = self.metadata.image();
        let host = self.hosts.own_host().borrow();
        let mut pending = self.pending.borrow_mut();
        pending.retain(|key| {
            let is_reassigning = image.assignment(*key).is_some_and(|assignment| assignment.is_reassigning());
            is_reassigning && host.replica(*key).is_some_and(|replica| replica.has_reached_target())
        });
        let next = pending.iter().take(limits::COMPLETIONS_PER_REPORT_MAX);
        let report = next.filter_map(|key| {
            let members = host.replica(*key)?.membership().voters;
            let members = members.iter().map(|member| (member.node, member.generation)).collect();
            Some(ArrivedPartition { topic: key.topic, partition: key.partition, members })
        });
        let report: Vec<ArrivedPartition> = report.collect();
        for completed in &report {
            pending.remove(&PartitionKey::new(completed.topic, completed.partition));
        }
        report
    }
}
