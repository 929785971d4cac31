//! The groups that have expired most recently.
//!
//! When the clock jumps, a member's session and its group can expire together. The member's next heartbeat would then
//! get GROUP_ID_NOT_FOUND, after which librdkafka does not rejoin. It gets UNKNOWN_MEMBER_ID instead, as it would have
//! if the time had passed gradually.

use std::collections::VecDeque;
use std::sync::Arc;

use super::limits;
use super::request::GroupCall;
use super::state::GroupsState;

/// Group ids, oldest first.
#[derive(Debug, Default)]
pub(crate) struct ExpiredGroups(VecDeque<Arc<str>>);

impl ExpiredGroups {
    pub(crate) fn remember(&mut self, name: Arc<str>) {
        if self.0.len() >= limits::EXPIRED_GROUPS_REMEMBERED_MAX {
            self.0.pop_front();
        }
        self.0.push_back(name);
    }

    /// Whether the call is a consumer or streams group heartbeat, other than a join, for a recently expired
    /// group that has not been created again.
    pub(crate) fn is_from_former_member(&self, call: &GroupCall, state: &GroupsState) -> bool {
        let (group_id, epoch) = match call {
            GroupCall::ConsumerHeartbeat(request) => (&request.group_id, request.member_epoch),
            GroupCall::StreamsHeartbeat { request, .. } => (&request.group_id, request.member_epoch),
            _ => return false,
        };
        epoch != 0 && state.group(group_id).is_none() && self.0.iter().any(|name| **name == **group_id)
    }
}
