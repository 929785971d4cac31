//! The newest connection of each transactional producer and group member, as a pure state machine.
//!
//! A request can also be delayed before it reaches any node, together with the close of its connection. Its fence then looks
//! current. However, a client that has given up continues on a newer connection, and uses one connection at a time for the
//! requests of one [`Owner`](super::subject::Owner). The coordinator therefore rejects a request unless its connection is
//! known to be at least as new as the last one of its owner, and the node closes that connection. A client that was still
//! using it connects again, which makes its connection the newest.
//!
//! The connections of one node are ordered by their ids. A connection of another node is newer if it was accepted after the
//! coordinator first saw the last one.
//!
//! A coordinator knows nothing of earlier terms, so a connection from before its own is *unproven*. Closing all of these would
//! disturb every client after an election: librdkafka then waits for seconds, and Sarama ends its consumer. Instead, the commits
//! and transactional requests that are on such a connection get COORDINATOR_LOAD_IN_PROGRESS. If the connection is still open
//! after that, it counts as proven, and the client's retry succeeds.

use std::collections::HashMap;

use crate::limits;

/// A client's connection, as a coordinator's node sees it.
#[derive(Debug, Clone, Copy)]
pub(super) struct ClientConnection {
    /// A hash of the node that has accepted the connection, and of its incarnation.
    pub(super) node: u64,
    pub(super) id: u64,
    /// A logical time of the coordinator's node that is not after the connection was accepted.
    pub(super) accepted_at: u64,
    /// The same for the moment when the connection was last proven, or else accepted.
    pub(super) proven_at: u64,
}

#[derive(Clone, Copy)]
struct NewestConnection {
    node: u64,
    id: u64,
    first_seen_at: u64,
    epoch: i16,
}

#[derive(Default)]
pub(super) struct OwnerTable {
    /// When `recent` has [`limits::FENCED_OWNERS_MAX`] owners, it replaces `older`.
    recent: HashMap<u64, NewestConnection>,
    older: HashMap<u64, NewestConnection>,
    recent_since: u64,
    /// An owner that is in neither map may have had a connection up to this time.
    forgotten_until: u64,
}

impl OwnerTable {
    fn newest(&self, owner: u64) -> Option<NewestConnection> {
        self.recent.get(&owner).or_else(|| self.older.get(&owner)).copied()
    }

    /// Whether the owner has used a connection that may be newer.
    pub(super) fn is_superseded(&self, (owner, epoch): (u64, i16), connection: ClientConnection) -> bool {
        // A different producer epoch already orders the requests, and a fenced producer must get its error.
        self.newest(owner).filter(|newest| newest.epoch == epoch).is_some_and(|newest| {
            if newest.node == connection.node {
                connection.id < newest.id
            } else {
                connection.accepted_at < newest.first_seen_at
            }
        })
    }

    /// Whether the owner may have used a connection that this table does not know. Other coordinators may have served it up to
    /// `unknown_until`.
    pub(super) fn is_unproven(&self, owner: u64, connection: ClientConnection, unknown_until: u64) -> bool {
        connection.proven_at < unknown_until
            || (connection.proven_at < self.forgotten_until && self.newest(owner).is_none())
    }

    /// Records a request that has been admitted.
    pub(super) fn record(&mut self, (owner, epoch): (u64, i16), connection: ClientConnection, now: u64) {
        let ClientConnection { node, id, .. } = connection;
        let newest = match self.newest(owner) {
            Some(newest) if epoch < newest.epoch => newest,
            Some(newest) if (newest.node, newest.id) == (node, id) => NewestConnection { epoch, ..newest },
            _ => NewestConnection { node, id, first_seen_at: now, epoch },
        };
        self.recent.insert(owner, newest);
        if self.recent.len() >= limits::FENCED_OWNERS_MAX {
            self.older = std::mem::take(&mut self.recent);
            self.forgotten_until = std::mem::replace(&mut self.recent_since, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Admits a request of one owner at `now`, from the connection `(node, id, accepted_at)`.
    fn admit(table: &mut OwnerTable, (node, id, accepted_at): (u64, u64, u64), epoch: i16, now: u64) -> bool {
        let connection = ClientConnection { node, id, accepted_at, proven_at: accepted_at };
        let is_admitted = !table.is_superseded((0, epoch), connection);
        if is_admitted {
            table.record((0, epoch), connection, now);
        }
        is_admitted
    }

    #[test]
    fn a_busy_connection_does_not_keep_a_newer_one_out() {
        let table = &mut OwnerTable::default();
        assert!(admit(table, (1, 5, 0), 0, 10) && admit(table, (1, 5, 0), 0, 20));
        assert!(!admit(table, (2, 9, 9), 0, 21), "accepted before the first one was seen");
        assert!(admit(table, (2, 10, 11), 0, 22));
        assert!(!admit(table, (1, 5, 0), 0, 23) && !admit(table, (2, 9, 9), 0, 24));
        assert!(admit(table, (2, 11, 11), 0, 25), "a node orders its own connections");
    }

    #[test]
    fn a_fenced_producer_does_not_displace_its_successor() {
        let table = &mut OwnerTable::default();
        assert!(
            admit(table, (1, 5, 0), 1, 10)
                && admit(table, (1, 6, 10), 0, 11)
                && admit(table, (1, 5, 0), 1, 12)
        );
        assert!(!admit(table, (1, 4, 0), 1, 13));
    }

    #[test]
    fn a_forgotten_owner_stays_fenced() {
        let (table, count) = (&mut OwnerTable::default(), 3 * limits::FENCED_OWNERS_MAX as u64);
        (1..count).for_each(|now| {
            table.record((now, 0), ClientConnection { node: 1, id: 2, accepted_at: 0, proven_at: 0 }, now)
        });
        assert!(table.recent.len() + table.older.len() <= 2 * limits::FENCED_OWNERS_MAX);
        let older = ClientConnection { node: 1, id: 1, accepted_at: 0, proven_at: 0 };
        assert!(
            (1..count)
                .all(|owner| table.is_superseded((owner, 0), older) || table.is_unproven(owner, older, 0))
        );
    }
}
