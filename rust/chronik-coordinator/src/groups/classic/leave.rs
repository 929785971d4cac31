//! LeaveGroup in a classic group.

use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::leave_group::MemberIdentity;

use super::ClassicGroup;
use crate::groups::context::Context;
use crate::groups::timers::Timer;

impl ClassicGroup {
    /// Removes members that leave or that an administrator evicts. Returns one error code per member, in
    /// request order.
    pub(crate) fn leave(&mut self, ctx: &mut Context<'_>, leaving: &[MemberIdentity]) -> Vec<ErrorCode> {
        let count_before = self.members.all().len();
        let results = leaving.iter().map(|member| self.leave_member(ctx, member)).collect();
        if self.members.all().len() < count_before {
            self.rebalance_after_removal(ctx);
        } else {
            self.complete_if_all_joined(ctx);
        }
        results
    }

    fn leave_member(&mut self, ctx: &mut Context<'_>, leaving: &MemberIdentity) -> ErrorCode {
        let id = leaving.member_id.as_str();
        if leaving.group_instance_id.is_none() && self.pending.remove(id) {
            ctx.timers.cancel(&self.name, Timer::PendingMember(Arc::from(id)));
            return ErrorCode::NONE;
        }
        let member_id = match &leaving.group_instance_id {
            // An administrator identifies a static member by its instance id alone.
            Some(instance_id) if id.is_empty() => match self.members.member_id_of_instance(instance_id) {
                Some(member_id) => member_id.clone(),
                None => return ErrorCode::UNKNOWN_MEMBER_ID,
            },
            instance_id => match self.members.check_identity(id, instance_id.as_deref()) {
                Ok(()) => Arc::from(id),
                Err(error) => return error,
            },
        };
        self.remove_member(ctx, &member_id, ErrorCode::UNKNOWN_MEMBER_ID);
        ErrorCode::NONE
    }
}
