//! Raises the cluster level (the version of the formats that nodes may write), and rejects actions that
//! require a higher level than the cluster has.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::level::Level;

use crate::command::Action;
use crate::controller_state::ControllerState;
use crate::item_error::ItemError;
use crate::reply::ReplyBody;

/// Raises the cluster level. The level never decreases, so several nodes can safely propose the same command.
pub(crate) fn raise(state: &mut ControllerState, level: Level) -> ReplyBody {
    state.image.level = state.image.level.max(level);
    ReplyBody::Done
}

impl Action {
    /// Checks that a cluster at level `current` may use this action.
    ///
    /// # Errors
    /// UNSUPPORTED_VERSION if the action requires a higher level.
    pub fn check_level(&self, current: Level) -> Result<(), ItemError> {
        let needed = self.required_cluster_level();
        if needed <= current {
            return Ok(());
        }
        Err(ItemError::new(
            ErrorCode::UNSUPPORTED_VERSION,
            format!(
                "This operation needs cluster level {needed}, but the cluster is at level {current}. Upgrade \
                 all nodes, then run `chronik-server level --raise`."
            ),
        ))
    }
}
