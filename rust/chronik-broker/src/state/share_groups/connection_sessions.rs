//! Closes share sessions when the connection that opened them closes.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::sessions::ShareMember;
use super::table::ShareTable;
use crate::limits;

/// The share sessions that a connection has opened. Dropping this closes them.
#[derive(Default)]
pub(crate) struct ConnectionShareSessions(Mutex<Vec<OwnedSession>>);

struct OwnedSession {
    table: Weak<ShareTable>,
    share_member: ShareMember,
    number: u64,
}

impl ConnectionShareSessions {
    /// Records that the connection has opened a session, replacing the member's previous one. Closes the
    /// oldest session if the connection is at its limit.
    pub(crate) fn register(&self, table: &Arc<ShareTable>, share_member: &ShareMember, number: u64) {
        let mut sessions = self.0.lock();
        sessions.retain(|session| session.share_member != *share_member);
        if sessions.len() >= limits::SHARE_SESSIONS_PER_CONNECTION_MAX {
            sessions.remove(0).close();
        }
        sessions.push(OwnedSession {
            table: Arc::downgrade(table),
            share_member: share_member.clone(),
            number,
        });
    }
}

impl OwnedSession {
    fn close(self) {
        if let Some(table) = self.table.upgrade() {
            table.close_session(&self.share_member, Some(self.number));
        }
    }
}

impl Drop for ConnectionShareSessions {
    fn drop(&mut self) {
        let sessions = self.0.get_mut();
        std::mem::take(sessions).into_iter().for_each(OwnedSession::close);
    }
}

impl std::fmt::Debug for ConnectionShareSessions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ConnectionShareSessions")
    }
}
