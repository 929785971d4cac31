//! Demonstrates pitfalls of raft-rs that this crate works around.
//!
//! The tests use raft-rs directly, without any code of this crate. They document why ReadIndex contexts are
//! never reused, why the crate has its own ReadIndex request and response messages, and why outgoing appends
//! are checked before they are sent. If a test fails after an upgrade of raft-rs, its pitfall is gone and the
//! workaround can be reconsidered.

use raft::eraftpb::{Message, MessageType};
use raft::storage::MemStorage;
use raft::{Config, RawNode, ReadState, StateRole};

/// Three raft-rs nodes with the ids 1 to 3.
struct RawGroup(Vec<RawNode<MemStorage>>);

impl RawGroup {
    fn new() -> RawGroup {
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let node = |id| {
            let config = Config {
                id,
                pre_vote: true,
                check_quorum: true,
                batch_append: true,
                max_size_per_msg: 1 << 20,
                ..Config::default()
            };
            let storage = MemStorage::new_with_conf_state((vec![1, 2, 3], vec![]));
            RawNode::new(&config, storage, &logger).unwrap()
        };
        RawGroup((1..=3).map(node).collect())
    }

    fn node(&mut self, id: u64) -> &mut RawNode<MemStorage> {
        &mut self.0[id as usize - 1]
    }

    /// Processes every `Ready` of one node, and returns its outgoing messages and read states.
    fn drain_readies(&mut self, id: u64) -> (Vec<Message>, Vec<ReadState>) {
        let node = self.node(id);
        let (mut messages, mut reads) = (Vec::new(), Vec::new());
        while node.has_ready() {
            let mut ready = node.ready();
            reads.extend(ready.take_read_states());
            messages.extend(ready.take_messages());
            node.mut_store().wl().append(ready.entries()).unwrap();
            if let Some(state) = ready.hs() {
                node.mut_store().wl().set_hardstate(state.clone());
            }
            messages.extend(ready.take_persisted_messages());
            let mut light = node.advance(ready);
            messages.extend(light.take_messages());
            if let Some(commit) = light.commit_index() {
                node.mut_store().wl().mut_hard_state().commit = commit;
            }
            node.advance_apply();
        }
        (messages, reads)
    }

    /// Delivers messages among `members` until none are left. Messages to other nodes are dropped.
    fn settle(&mut self, members: &[u64]) {
        loop {
            let mut made_progress = false;
            for id in members {
                for message in self.drain_readies(*id).0 {
                    if members.contains(&message.to) {
                        made_progress = true;
                        let to = message.to;
                        let _ = self.node(to).step(message);
                    }
                }
            }
            if !made_progress {
                return;
            }
        }
    }

    fn step(&mut self, message: Message) {
        let to = message.to;
        self.node(to).step(message).unwrap();
    }
}

/// Sets up a deposed leader, and returns the group and a delayed heartbeat response:
///
/// 1. Node 1 commits index 2 and starts a read with context A.
/// 2. Node 3 responds twice with that context. The first response confirms the read, and the second is
///    withheld.
/// 3. Nodes 2 and 3 elect a new leader, which commits index 4. Node 1 still considers itself the leader.
fn deposed_leader_with_a_delayed_response() -> (RawGroup, Message) {
    let mut group = RawGroup::new();
    group.node(1).campaign().unwrap();
    group.settle(&[1, 2, 3]);
    group.node(1).propose(vec![], b"v1".to_vec()).unwrap();
    group.settle(&[1, 2, 3]);
    assert_eq!(group.node(1).raft.raft_log.committed, 2);

    group.node(1).read_index(b"A".to_vec());
    let mut heartbeats = group.drain_readies(1).0;
    group.node(1).ping();
    heartbeats.extend(group.drain_readies(1).0);
    let mut responses = Vec::new();
    for heartbeat in heartbeats.into_iter().filter(|message| message.to == 3) {
        group.step(heartbeat);
        responses.extend(group.drain_readies(3).0);
    }
    assert_eq!(responses.len(), 2);
    assert!(responses.iter().all(|response| {
        response.get_msg_type() == MessageType::MsgHeartbeatResponse && response.context.as_ref() == b"A"
    }));
    let delayed = responses.pop().unwrap();
    group.step(responses.pop().unwrap());
    assert_eq!(
        group.drain_readies(1).1,
        vec![ReadState { index: 2, request_ctx: b"A".to_vec() }],
        "the first read is confirmed correctly"
    );

    while ![2, 3].iter().any(|id| group.0[*id - 1].raft.state == StateRole::Leader) {
        group.node(2).tick();
        group.node(3).tick();
        group.settle(&[2, 3]);
    }
    let leader = if group.0[1].raft.state == StateRole::Leader { 2 } else { 3 };
    group.node(leader).propose(vec![], b"v2".to_vec()).unwrap();
    group.settle(&[2, 3]);
    assert_eq!(group.node(leader).raft.raft_log.committed, 4, "v2 is acknowledged");
    assert_eq!(group.node(1).raft.state, StateRole::Leader, "node 1 does not know that it is deposed");
    (group, delayed)
}

/// Starts reads with these contexts at the deposed leader and delivers the delayed response. Returns the
/// context and index of each read that raft-rs releases.
fn run_reads_at_deposed_leader(contexts: &[&str]) -> Vec<(String, u64)> {
    let (mut group, delayed) = deposed_leader_with_a_delayed_response();
    for context in contexts {
        group.node(1).read_index(context.as_bytes().to_vec());
    }
    group.drain_readies(1);
    group.step(delayed);
    let released = group.drain_readies(1).1;
    released.into_iter().map(|state| (String::from_utf8(state.request_ctx).unwrap(), state.index)).collect()
}

#[test]
fn a_reused_context_releases_stale_reads_on_a_deposed_leader() {
    let stale = |context: &str| (context.to_owned(), 2);
    assert_eq!(
        run_reads_at_deposed_leader(&["B", "A"]),
        [stale("B"), stale("A")],
        "though index 4 is committed"
    );
    assert_eq!(run_reads_at_deposed_leader(&["A", "B"]), [stale("A")]);
}

#[test]
fn a_fresh_context_releases_nothing() {
    assert!(run_reads_at_deposed_leader(&["B", "C"]).is_empty());
    assert!(run_reads_at_deposed_leader(&["C", "B"]).is_empty());
}

#[test]
fn raft_silently_drops_read_index_requests() {
    let mut group = RawGroup::new();
    group.node(2).read_index(b"no leader".to_vec());
    assert_eq!(group.drain_readies(2).1, vec![]);

    group.node(1).campaign().unwrap();
    let mut iterations = 0;
    while group.node(1).raft.state != StateRole::Leader {
        for message in group.drain_readies(1).0 {
            group.step(message);
        }
        for id in [2, 3] {
            for message in group.drain_readies(id).0 {
                group.step(message);
            }
        }
        iterations += 1;
        assert!(iterations < 100);
    }
    group.node(1).read_index(b"no commit in this term".to_vec());
    assert_eq!(group.node(1).raft.pending_read_count(), 0);

    group.settle(&[1, 2, 3]);
    group.node(1).read_index(b"role change".to_vec());
    assert_eq!(group.node(1).raft.pending_read_count(), 1);
    let term = group.node(1).raft.term;
    group.node(1).raft.become_follower(term + 1, 0);
    group.settle(&[1, 2, 3]);
    assert_eq!(group.node(1).raft.pending_read_count(), 0, "the read was dropped without a notification");
}

#[test]
fn a_batched_append_can_carry_the_wrong_previous_index() {
    let mut group = RawGroup::new();
    group.node(1).campaign().unwrap();
    group.settle(&[1, 2, 3]);
    // Node 3 misses every entry from index 2 on, while the leader assumes that its appends arrive.
    for _ in 0..3 {
        group.node(1).propose(vec![], b"lost".to_vec()).unwrap();
        group.settle(&[1, 2]);
    }
    // An empty append is queued, as happens after every commit. Then the rejection of an earlier append
    // arrives.
    group.node(1).raft.send_append(3);
    let mut rejection = Message::default();
    rejection.set_msg_type(MessageType::MsgAppendResponse);
    (rejection.from, rejection.to, rejection.term) = (3, 1, 1);
    (rejection.reject, rejection.index, rejection.reject_hint, rejection.log_term) = (true, 4, 1, 1);
    group.node(1).step(rejection).unwrap();
    let sent = group.drain_readies(1).0;
    let append = sent.iter().find(|message| message.to == 3 && !message.entries.is_empty()).unwrap();
    assert_eq!(append.entries[0].index, 2);
    assert_eq!(
        append.index, 4,
        "the correct value is 1, but raft-rs merged the entries into an append with another index"
    );
}
