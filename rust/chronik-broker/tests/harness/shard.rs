//! One shard of a test node. It runs on the test's thread, and counts the work that a server would hand to another.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use chronik_broker::{Broker, HostTask, PeerMessage, ShardSender};
use chronik_wire::types::NodeId;
use parking_lot::Mutex;

/// The tasks that other shards have sent to a shard.
#[derive(Default)]
pub struct ShardTasks(Mutex<Vec<HostTask>>);

impl ShardSender for ShardTasks {
    fn send(&self, task: HostTask) {
        self.0.lock().push(task);
    }
}

pub struct TestShard {
    pub broker: Rc<Broker>,
    pub tasks: Arc<ShardTasks>,
    /// The tasks from other shards and the sync jobs that this shard has run.
    pub handoffs: Cell<u64>,
}

impl TestShard {
    /// Runs the queued tasks and one turn, and adds the turn's messages to `out`. Returns whether there was any work.
    pub fn run_turn(&self, now_ms: u64, out: &mut Vec<(NodeId, PeerMessage)>) -> bool {
        let host = self.broker.hosts().own_host();
        let tasks = std::mem::take(&mut *self.tasks.0.lock());
        let has_tasks = !tasks.is_empty();
        self.handoffs.update(|count| count + tasks.len() as u64);
        tasks.into_iter().for_each(|task| task(&mut host.borrow_mut()));
        if !host.borrow().needs_turn() {
            return has_tasks;
        }
        let turn = host.borrow_mut().turn(now_ms);
        out.extend(turn.messages.into_iter().map(|(to, key, m)| (to, PeerMessage::Replica(key, m))));
        self.broker.process_replica_reports();
        if let Some(job) = turn.sync {
            self.handoffs.update(|count| count + 1);
            host.borrow_mut().on_synced(job.run());
        }
        true
    }
}
