//! Disk space in Raft messages: followers report theirs in every append and heartbeat response, and the
//! leader keeps the latest reports.
//!
//! A report can be outdated, so `TimeoutNow` carries the space that the leader assumed when it chose its
//! successor. A successor that has less ignores the message, and the leader cancels the transfer when the
//! next report arrives.

use chronik_wire::types::NodeId;
use raft::eraftpb::{Message, MessageType};
use smallvec::SmallVec;

use super::RaftMember;
use crate::disk_space::DiskSpace;
use crate::ids::node_of;
use crate::shared::Environment;

/// The members whose latest report was not [`DiskSpace::Available`].
pub(super) type SpaceReports = SmallVec<(NodeId, DiskSpace), 1>;

impl RaftMember {
    /// Returns the disk space that the member on `node` last reported, or `Available` if it has reported
    /// none.
    pub(in crate::replica) fn reported_space_of(&self, node: NodeId) -> DiskSpace {
        let report = self.space_reports.iter().find(|(other, _)| *other == node);
        report.map_or(DiskSpace::Available, |(_, space)| *space)
    }

    /// Clears the reports, which are valid for one leadership only.
    pub(in crate::replica) fn forget_space_reports(&mut self) {
        self.space_reports.clear();
    }

    /// Writes a disk space into the `priority` field of an outgoing message: this member's own in an append
    /// or heartbeat response, and the one that `to` last reported in `TimeoutNow`.
    pub(super) fn attach_disk_space(&mut self, to: NodeId, message: &mut Message, env: &Environment) {
        message.priority = match message.get_msg_type() {
            MessageType::MsgAppendResponse | MessageType::MsgHeartbeatResponse => {
                self.disk_budget.report_space(env).to_raft_priority()
            }
            MessageType::MsgTimeoutNow => self.reported_space_of(to).to_raft_priority(),
            _ => return,
        };
    }

    /// Records the disk space in a follower's response, and cancels a leadership transfer to that follower if
    /// its space has decreased.
    pub(in crate::replica) fn on_space_report(&mut self, from: NodeId, response: &Message) {
        let (space, before) =
            (DiskSpace::from_raft_priority(response.priority), self.reported_space_of(from));
        if space == before || !self.is_leader() || response.term != self.term().0 {
            return;
        }
        self.space_reports.retain(|(node, _)| *node != from);
        if space != DiskSpace::Available {
            self.space_reports.push((from, space));
        }
        if space < before && self.transferee().and_then(node_of) == Some(from) {
            self.raw.raft.abort_leader_transfer();
        }
    }

    /// Whether this is a `TimeoutNow` from a leader that assumed more disk space here than there is.
    pub(in crate::replica) fn lacks_space_for_transfer(&self, message: &Message, env: &Environment) -> bool {
        message.get_msg_type() == MessageType::MsgTimeoutNow
            && self.disk_budget.effective_space(env) < DiskSpace::from_raft_priority(message.priority)
    }
}
