//! Looks inside after every turn and checks what Raft and the log promise each other, whatever clients see: one leader
//! per term, equal logs at equal indexes, leaders that hold everything committed, applied state that only moves forward
//! and is a function of the applied index, votes and acknowledgements that survive a restart.

mod durability;

use std::collections::{BTreeMap, BTreeSet};

use chronik_metadata::MetaImage;
use chronik_replica::{Host, Index, MemberId, Membership, Replica, ReplicaMessage};
use chronik_splitmix::mix;
use chronik_wire::types::{NodeId, PartitionKey};

use durability::DurabilityChecker;

/// Violations kept; the first one matters.
const VIOLATIONS_MAX: usize = 20;

/// What every replica that has applied an index must agree on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct AppliedState {
    term: u64,
    high_watermark: i64,
    /// Fingerprint of the members of the group.
    members_fingerprint: u64,
}

#[derive(Clone, Debug, Default)]
struct GroupHistory {
    /// Who led which term.
    leaders: BTreeMap<u64, NodeId>,
    /// What was seen at each applied index.
    applied: BTreeMap<Index, AppliedState>,
    /// Per node: its incarnation, which member of the group it is, and the last index it applied.
    progress: BTreeMap<NodeId, (u64, MemberId, Index)>,
}

/// What was seen of all groups until now.
#[derive(Clone, Debug, Default)]
pub(crate) struct Auditor {
    groups: BTreeMap<PartitionKey, GroupHistory>,
    durability: DurabilityChecker,
    /// Groups of topics that some node has removed: other nodes leave them when they hear of it.
    deleted: BTreeSet<PartitionKey>,
    /// Replicas that a node has removed, and must not create again.
    removed: BTreeSet<(NodeId, PartitionKey)>,
    violations: Vec<String>,
    /// Terms in which somebody led.
    pub(crate) terms_led: u64,
    /// Replicas found stopped since somebody last asked.
    unchecked_stops: Vec<String>,
    /// Replicas found stopped, by reason.
    pub(crate) stops: BTreeMap<String, u64>,
}

impl Auditor {
    /// A node is about to take a turn: replicas that are new in this incarnation are held against what earlier
    /// incarnations promised.
    pub(crate) fn before_turn(&mut self, node: NodeId, incarnation: u64, host: &Host) {
        for replica in running_replicas(host) {
            let is_empty = replica.log().last_index() == Index::ZERO;
            if is_empty && self.removed.remove(&(node, replica.key())) {
                self.report_violation(format!(
                    "{:?}: node {node} recreated the replica of a deleted topic",
                    replica.key()
                ));
            }
            if !self.deleted.contains(&replica.key())
                && let Some(violation) = self.durability.before_turn(node, incarnation, replica)
            {
                self.report_violation(violation);
            }
        }
    }

    /// A node goes down, or has ended a turn: what was removed from it is promised no longer. `image` is what the node
    /// knows of the metadata: a replica whose topic is still there has moved elsewhere.
    pub(crate) fn forget_removed(&mut self, node: NodeId, incarnation: u64, host: &Host, image: &MetaImage) {
        let removed = self.durability.forget_removed(node, incarnation, |key| host.replica(key).is_some());
        for key in removed.into_iter().filter(|key| image.topic_by_id(key.topic).is_none()) {
            self.deleted.insert(key);
            self.removed.insert((node, key));
        }
    }

    /// A replica of a node says something.
    pub(crate) fn on_message_sent(
        &mut self,
        (node, to): (NodeId, NodeId),
        key: PartitionKey,
        host: &Host,
        message: &ReplicaMessage,
    ) {
        let Some(replica) = host.replica(key).filter(|_| !self.deleted.contains(&key)) else { return };
        if let Some(violation) = self.durability.on_message_sent(node, to, replica, message) {
            self.report_violation(violation);
        }
    }

    /// The power of a node went in the middle of a turn.
    pub(crate) fn on_power_cut(&mut self, node: NodeId) {
        self.durability.on_power_cut(node);
    }

    /// The disk of a node was wiped, and with it whatever the node had promised to keep.
    pub(crate) fn on_wiped(&mut self, node: NodeId) {
        self.durability.on_wiped(node);
    }

    /// The disk of a node was replaced with an older copy, which lacks what the node has promised since.
    pub(crate) fn on_restored(&mut self, node: NodeId) {
        self.durability.forget_node(node);
    }

    /// Checks every replica of a node. Returns what changed about leadership, for the story.
    pub(crate) fn check_node(
        &mut self,
        node: NodeId,
        incarnation: u64,
        host: &Host,
        image: &MetaImage,
    ) -> Vec<(PartitionKey, u64)> {
        self.forget_removed(node, incarnation, host, image);
        let tail_bytes: usize = running_replicas(host).map(|replica| replica.log().tail_bytes()).sum();
        if tail_bytes > host.config().tail_bytes_max {
            self.report_violation(format!(
                "node {node} holds {tail_bytes} bytes of recent entries, above its budget"
            ));
        }
        let mut elected = Vec::new();
        for key in host.keys() {
            if let Some(replica) = host.replica(key)
                && let Some(term) = self.check_replica(node, incarnation, key, replica)
            {
                elected.push((key, term));
            }
        }
        elected
    }

    fn check_replica(
        &mut self,
        node: NodeId,
        incarnation: u64,
        key: PartitionKey,
        replica: &Replica,
    ) -> Option<u64> {
        if let Some(reason) = replica.stop_reason() {
            self.on_stopped(node, incarnation, key, reason);
            return None;
        }
        if self.deleted.contains(&key) {
            return None;
        }
        self.check_applied(node, incarnation, key, replica);
        self.durability.after_turn(node, replica);
        if !replica.is_leader() {
            return None;
        }
        let term = replica.term().0;
        let group = self.groups.entry(key).or_default();
        match group.leaders.insert(term, node) {
            None => {
                self.terms_led += 1;
                self.check_leader_completeness(node, key, replica);
                self.check_leader_is_voter(node, key, replica);
                Some(term)
            }
            Some(known) if known == node => None,
            Some(known) => {
                self.report_violation(format!(
                    "{key:?}: term {term} is led by node {known} and by node {node}"
                ));
                None
            }
        }
    }

    fn on_stopped(&mut self, node: NodeId, incarnation: u64, key: PartitionKey, reason: &str) {
        let group = self.groups.entry(key).or_default();
        let stopped = (incarnation, MemberId::initial(node), Index(u64::MAX));
        if group.progress.insert(node, stopped) == Some(stopped) {
            return;
        }
        *self.stops.entry(reason.to_owned()).or_default() += 1;
        let text = format!("{key:?}: the replica at node {node} stopped: {reason}");
        if reason.contains("broken invariant") {
            self.report_violation(text)
        } else {
            self.unchecked_stops.push(text)
        }
    }

    /// Judges the replicas that were found stopped at the last node: none may stop if its disk never failed.
    pub(crate) fn check_stops(&mut self, disk_failed: bool) {
        for text in std::mem::take(&mut self.unchecked_stops) {
            if !disk_failed {
                self.report_violation(format!("{text}, though its disk never failed"));
            }
        }
    }

    fn check_applied(&mut self, node: NodeId, incarnation: u64, key: PartitionKey, replica: &Replica) {
        let index = replica.applied();
        let group = self.groups.entry(key).or_default();
        let current = (incarnation, replica.member(), index);
        let before = group.progress.insert(node, current);
        if before == Some(current) {
            return;
        }
        if let Some((known_incarnation, member, known)) = before
            && known_incarnation == incarnation
            && member == replica.member()
            && known > index
        {
            self.report_violation(format!("{key:?}: node {node} went back from applied {known} to {index}"));
            return;
        }
        // A term below the log's first index is known from its snapshot only.
        let Ok(term) = replica.log().term(index) else { return };
        let state = AppliedState {
            term: term.0,
            high_watermark: replica.high_watermark().0,
            members_fingerprint: fingerprint(&replica.membership()),
        };
        let group = self.groups.entry(key).or_default();
        let known = *group.applied.entry(index).or_insert(state);
        if known != state {
            let text =
                format!("{key:?}: node {node} applied {index} as {state:?}, another node as {known:?}");
            self.report_violation(text);
        }
    }

    /// A leader holds everything that was ever applied anywhere, unless it learns of its election only after others
    /// were elected in later terms: such a leader was paused when its votes came, and it can commit nothing.
    fn check_leader_completeness(&mut self, node: NodeId, key: PartitionKey, replica: &Replica) {
        let Some(group) = self.groups.get(&key) else { return };
        let Some((index, state)) = group.applied.last_key_value() else { return };
        if group.leaders.range(replica.term().0 + 1..).next().is_some() {
            return;
        }
        let term_in_log = replica.log().term(*index).ok().map(|term| term.0);
        // An index below the first was compacted away, which only applied entries are.
        if *index < replica.log().first_index() || term_in_log == Some(state.term) {
            return;
        }
        let text = format!(
            "{key:?}: node {node} was elected for term {} without the applied entry {index} of term {}; it holds {term_in_log:?}",
            replica.term().0,
            state.term
        );
        self.report_violation(text);
    }

    /// Only a voter, by the log that it has applied, may lead.
    fn check_leader_is_voter(&mut self, node: NodeId, key: PartitionKey, replica: &Replica) {
        let membership = replica.membership();
        if !membership.voters.contains(&replica.member()) {
            let text = format!(
                "{key:?}: node {node} was elected but is not a voter; the members are {membership:?}"
            );
            self.report_violation(text);
        }
    }

    pub(crate) fn report_violation(&mut self, text: String) {
        if self.violations.len() < VIOLATIONS_MAX {
            self.violations.push(text);
        }
    }

    /// What had been found before this state of the auditor was put back.
    pub(crate) fn set_violations(&mut self, violations: Vec<String>) {
        self.violations = violations;
    }

    /// What was found, oldest first.
    pub(crate) fn violations(&self) -> &[String] {
        &self.violations
    }
}

fn fingerprint(membership: &Membership) -> u64 {
    let hash_members = |list: &[MemberId], salt: u64| {
        list.iter().fold(salt, |hash, member| {
            mix(hash ^ (u64::from(member.generation) << 32 | u64::from(member.node.0.unsigned_abs())))
        })
    };
    hash_members(&membership.joining, hash_members(&membership.voters, 1))
}

fn running_replicas(host: &Host) -> impl Iterator<Item = &Replica> {
    host.keys().filter_map(|key| host.replica(key)).filter(|replica| replica.stop_reason().is_none())
}
