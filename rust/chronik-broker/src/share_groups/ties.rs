//! The bond between a connection and the share sessions that were opened over it.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::sessions::ShareMember;
use super::table::ShareTable;
use crate::limits;

/// The sessions that a connection has opened; they end with it.
#[derive(Default)]
pub(crate) struct SessionTies(Mutex<Vec<Tie>>);

struct Tie {
    table: Weak<ShareTable>,
    share_member: ShareMember,
    number: u64,
}

impl SessionTies {
    /// Ties a session to the connection. A member has one session at a time.
    pub(crate) fn tie(&self, table: &Arc<ShareTable>, share_member: &ShareMember, number: u64) {
        let mut ties = self.0.lock();
        ties.retain(|tie| tie.share_member != *share_member);
        if ties.len() >= limits::SHARE_SESSIONS_PER_CONNECTION_MAX {
            ties.remove(0).cut();
        }
        ties.push(Tie { table: Arc::downgrade(table), share_member: share_member.clone(), number });
    }
}

impl Tie {
    fn cut(self) {
        if let Some(table) = self.table.upgrade() {
            table.close_session(&self.share_member, Some(self.number));
        }
    }
}

impl Drop for SessionTies {
    fn drop(&mut self) {
        let ties = self.0.get_mut();
        std::mem::take(ties).into_iter().for_each(Tie::cut);
    }
}

impl std::fmt::Debug for SessionTies {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SessionTies")
    }
}
