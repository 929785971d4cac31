//! The rules under which earlier releases applied commands.
//!
//! A command must have the same result whenever its log is replayed. These rules therefore follow the level that the
//! metadata had at that point of the log. None of them applies at [`Level::LATEST`].

use chronik_wire::codec::DecodeError;
use chronik_wire::level::Level;

use crate::command::Command;

/// Whether a command that fails to decode with `error` is skipped. Release 0.1 appended commands with oversized
/// strings, and then skipped them.
pub fn skips_undecodable(level: Level, error: &DecodeError) -> bool {
    level < Level::V2 && Command::is_oversized_string_error(error)
}

/// Whether replicas may be assigned to a broker that is being removed.
pub(crate) fn assigns_to_draining_brokers(level: Level) -> bool {
    level < Level::V2
}

/// Whether the removal of a broker keeps no record of its replicas. A partition whose replica no other broker can
/// take then loses it permanently, instead of keeping a vacancy.
pub(crate) fn forgets_displaced_replicas(level: Level) -> bool {
    level < Level::V2
}

/// Whether the reply cache has no limit in bytes. It must hold exactly the commands that it held in release 0.1.
pub(crate) fn caches_replies_of_any_size(level: Level) -> bool {
    level < Level::V2
}

/// Whether only an assigned replica can survive an unclean election, and no set-aside or empty log.
pub(crate) fn elects_only_members(level: Level) -> bool {
    level < Level::V6
}

/// Whether the placement orders the brokers of each rank by their ids, instead of by their racks.
pub(crate) fn orders_ranks_by_broker(level: Level) -> bool {
    level < Level::V7
}

/// Whether the delegation tokens of a user outlive its last SCRAM credential.
pub(crate) fn keeps_tokens_of_deleted_users(level: Level) -> bool {
    level < Level::V9
}

/// Whether a topic keeps the number of replicas that the cluster had brokers for, although its default is higher.
pub fn fixes_default_replication_factor(level: Level) -> bool {
    level < Level::V9
}
