//! Finds the replicas that a turn has changed. A turn usually changes one replica of many, and checking them all would
//! take a quarter of a schedule's time.

use chronik_replica::{Index, MemberId, Replica, Term};
use chronik_wire::types::{Offset, PartitionKey};

/// Everything about a replica on which the auditor's checks depend.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Summary {
    key: PartitionKey,
    member: MemberId,
    term: Term,
    is_leader: bool,
    is_stopped: bool,
    applied: Index,
    last_entry: (Index, Option<Term>),
    log_start: Offset,
}

impl Summary {
    fn of(replica: &Replica) -> Summary {
        let (log, last) = (replica.log(), replica.log().last_index());
        Summary {
            key: replica.key(),
            member: replica.member_id(),
            term: replica.term(),
            is_leader: replica.is_leader(),
            is_stopped: replica.stop_reason().is_some(),
            applied: replica.applied_index(),
            last_entry: (last, log.term(last).ok()),
            log_start: log.log_start(),
        }
    }
}

/// The replicas of one node, as they were after its previous turn.
#[derive(Clone, Debug, Default)]
pub(super) struct LastSeen {
    incarnation: u64,
    image_offset: Offset,
    replicas: Vec<Summary>,
}

/// The result of [`LastSeen::update`].
pub(super) struct Changes<'a> {
    /// Whether the node has restarted, has other metadata, or has opened or removed a replica. All its replicas count
    /// as changed then.
    pub(super) is_everything: bool,
    pub(super) replicas: Vec<&'a Replica>,
}

impl LastSeen {
    /// Whether the same incarnation still has the same members.
    pub(super) fn has_same_members<'a>(
        &self,
        incarnation: u64,
        replicas: impl Iterator<Item = &'a Replica>,
    ) -> bool {
        let seen = self.replicas.iter().map(|summary| (summary.key, summary.member));
        self.incarnation == incarnation
            && seen.eq(replicas.map(|replica| (replica.key(), replica.member_id())))
    }

    /// Records the current state of the replicas, and returns how it differs.
    pub(super) fn update<'a>(
        &mut self,
        incarnation: u64,
        image_offset: Offset,
        replicas: impl Iterator<Item = &'a Replica> + Clone,
    ) -> Changes<'a> {
        if self.image_offset != image_offset || !self.has_same_members(incarnation, replicas.clone()) {
            *self =
                LastSeen { incarnation, image_offset, replicas: replicas.clone().map(Summary::of).collect() };
            return Changes { is_everything: true, replicas: replicas.collect() };
        }
        let has_changed = |(replica, seen): (&'a Replica, &mut Summary)| {
            let current = Summary::of(replica);
            (std::mem::replace(seen, current) != current).then_some(replica)
        };
        Changes {
            is_everything: false,
            replicas: replicas.zip(&mut self.replicas).filter_map(has_changed).collect(),
        }
    }
}
