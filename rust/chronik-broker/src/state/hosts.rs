//! Gives a request access to its replica, on whichever shard of this node holds that replica.
//!
//! A partition's key determines its shard permanently, so [`Hosts::run_on_host`] either runs the task immediately or
//! crosses threads exactly once in each direction.

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use chronik_replica::{GateDeadline, GateErrorKind, GatePass, Host};
use chronik_wire::types::PartitionKey;
use tokio::sync::oneshot;

/// A closure to run on another shard's host.
pub type HostTask = Box<dyn FnOnce(&mut Host) + Send>;

/// Sends tasks to another shard.
pub trait ShardSender: Send + Sync {
    /// Queues the task without blocking. If the shard has stopped, the task is dropped.
    fn send(&self, task: HostTask);
}

/// One shard's handle to all hosts of its node.
#[derive(Clone)]
pub struct Hosts {
    own: Rc<RefCell<Host>>,
    own_shard: usize,
    senders: Rc<Vec<Arc<dyn ShardSender>>>,
}

/// A future for the result of a task that was submitted to a host.
#[derive(Debug)]
pub enum HostReply<R> {
    /// The task has already run on this shard.
    Local(Option<R>),
    /// The task runs on another shard.
    Remote(oneshot::Receiver<ErasedResult>),
}

/// The result of a task on another shard. Its type is erased, so that all tasks share the code of one channel.
type ErasedResult = Box<dyn Any + Send>;

impl<R> Unpin for HostReply<R> {}

impl<R: 'static> Future for HostReply<R> {
    type Output = Result<R, ShardGone>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match self.get_mut() {
            HostReply::Local(result) => Poll::Ready(result.take().ok_or(ShardGone)),
            HostReply::Remote(receiver) => Poll::Ready(match ready!(Pin::new(receiver).poll(context)) {
                Ok(result) => Ok(*result.downcast().expect("the task has sent a result of this type")),
                Err(_) => Err(ShardGone),
            }),
        }
    }
}

/// A task produced no result, because its shard has stopped with the node or the task panicked there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the shard of this partition has stopped")]
pub struct ShardGone;

impl Hosts {
    /// Creates the handle for a node with one shard.
    pub fn single_shard(host: Rc<RefCell<Host>>) -> Hosts {
        Hosts { own: host, own_shard: 0, senders: Rc::new(Vec::new()) }
    }

    /// Creates the handle for a node with several shards. `senders[own_shard]` is never used.
    pub fn sharded(host: Rc<RefCell<Host>>, own_shard: usize, senders: Vec<Arc<dyn ShardSender>>) -> Hosts {
        assert!(own_shard < senders.len(), "shard {own_shard} is out of range for {} shards", senders.len());
        Hosts { own: host, own_shard, senders: Rc::new(senders) }
    }

    /// Returns the index of the shard that holds a partition, out of `shards`. The metadata partition is on
    /// shard 0.
    pub fn shard_of(key: PartitionKey, shards: usize) -> usize {
        if shards <= 1 || key == PartitionKey::META {
            return 0;
        }
        let topic = (key.topic.0 ^ (key.topic.0 >> 64)) as u64;
        let mixed = (topic ^ key.partition.0 as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        ((mixed >> 32) as usize) % shards
    }

    /// Runs `task` on the host of partition `key`. When this returns, the task is already queued (or done, if
    /// the partition is on this shard), so tasks run in the order of submission. Awaiting only retrieves the
    /// result.
    pub fn run_on_host<R, F>(&self, key: PartitionKey, task: F) -> HostReply<R>
    where
        R: Send + 'static,
        F: FnOnce(&mut Host) -> R + Send + 'static,
    {
        self.run_on_shard(self.shard(key), task)
    }

    /// Runs `task` for each input on the host of its partition, crossing to each shard at most once. Every input has
    /// a position, which is returned with its result.
    pub(crate) async fn run_per_shard<T, R, F>(
        &self,
        inputs: Vec<(usize, PartitionKey, T)>,
        task: F,
    ) -> Vec<(usize, Result<R, ShardGone>)>
    where
        T: Send + 'static,
        R: Send + 'static,
        F: Fn(&mut Host, T) -> R + Copy + Send + 'static,
    {
        let mut results = Vec::with_capacity(inputs.len());
        let mut remote: BTreeMap<usize, (Vec<usize>, Vec<T>)> = BTreeMap::new();
        for (position, key, input) in inputs {
            if self.shard(key) == self.own_shard {
                results.push((position, Ok(task(&mut self.own.borrow_mut(), input))));
            } else {
                let (positions, inputs) = remote.entry(self.shard(key)).or_default();
                positions.push(position);
                inputs.push(input);
            }
        }
        let submit = |(shard, (positions, inputs)): (usize, (Vec<usize>, Vec<T>))| {
            let run_all =
                move |host: &mut Host| inputs.into_iter().map(|input| task(host, input)).collect::<Vec<R>>();
            (positions, self.run_on_shard(shard, run_all))
        };
        // Submit all before awaiting any, so that the shards work concurrently.
        for (positions, reply) in remote.into_iter().map(submit).collect::<Vec<_>>() {
            let mut outputs = reply.await.unwrap_or_default().into_iter();
            results.extend(positions.into_iter().map(|position| (position, outputs.next().ok_or(ShardGone))));
        }
        results
    }

    /// Extends a pass of the read gate to the writes that were acknowledged with `acks=1` before the read arrived.
    pub(crate) async fn await_acknowledged(
        &self,
        key: PartitionKey,
        pass: GatePass,
        deadline: GateDeadline,
    ) -> Result<GatePass, GateErrorKind> {
        let Some(write) = pass.acknowledged else { return Ok(pass) };
        let gate = self.run_on_host(key, move |host| host.await_acknowledged(key, write, deadline)).await;
        let result = gate.map_err(|_| GateErrorKind::Removed)?.await.map_err(|_| GateErrorKind::Removed)?;
        result.map_err(|error| error.kind)
    }

    /// Returns the index of the shard that holds a partition.
    pub(crate) fn shard(&self, key: PartitionKey) -> usize {
        Self::shard_of(key, self.senders.len())
    }

    pub(crate) fn shard_count(&self) -> usize {
        self.senders.len().max(1)
    }

    fn run_on_shard<R, F>(&self, shard: usize, task: F) -> HostReply<R>
    where
        R: Send + 'static,
        F: FnOnce(&mut Host) -> R + Send + 'static,
    {
        if shard == self.own_shard {
            return HostReply::Local(Some(task(&mut self.own.borrow_mut())));
        }
        HostReply::Remote(self.send_to_shard(shard, Box::new(|host| Box::new(task(host)))))
    }

    fn send_to_shard(
        &self,
        shard: usize,
        task: Box<dyn FnOnce(&mut Host) -> ErasedResult + Send>,
    ) -> oneshot::Receiver<ErasedResult> {
        let (result_sender, result) = oneshot::channel();
        if let Some(sender) = self.senders.get(shard) {
            sender.send(Box::new(move |host| {
                // A panic fails only the request that the task belongs to, not the shard that runs it.
                if let Ok(result) = catch_unwind(AssertUnwindSafe(|| task(host))) {
                    // The caller may have stopped waiting.
                    let _ = result_sender.send(result);
                }
            }));
        }
        result
    }

    /// Runs `task` on the host of every shard of this node, without waiting for the other shards.
    pub fn run_on_all_shards<F>(&self, task: F)
    where
        F: FnOnce(&mut Host) + Clone + Send + 'static,
    {
        for (shard, sender) in self.senders.iter().enumerate() {
            if shard != self.own_shard {
                sender.send(Box::new(task.clone()));
            }
        }
        task(&mut self.own.borrow_mut());
    }

    /// Runs `task` on the host of every shard of this node, and returns the replies in shard order. All tasks
    /// are queued or done when this returns.
    pub fn query_all_shards<R, F>(&self, task: F) -> Vec<HostReply<R>>
    where
        R: Send + 'static,
        F: FnOnce(&mut Host) -> R + Clone + Send + 'static,
    {
        (0..self.shard_count()).map(|shard| self.run_on_shard(shard, task.clone())).collect()
    }

    /// Returns this shard's own host.
    pub fn own_host(&self) -> &Rc<RefCell<Host>> {
        &self.own
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use chronik_log::MemDisk;
    use chronik_replica::HostConfig;
    use chronik_wire::types::NodeId;

    use super::*;

    #[derive(Default)]
    struct RecordingSender(Mutex<Vec<HostTask>>);

    impl ShardSender for RecordingSender {
        fn send(&self, task: HostTask) {
            self.0.lock().unwrap().push(task);
        }
    }

    fn host() -> Host {
        let disk = Arc::new(MemDisk::new());
        Host::new(HostConfig::for_test(NodeId(1)), disk, Arc::default(), Arc::new(|| ()))
    }

    #[test]
    fn panic_in_a_task_on_another_shard_fails_only_that_task() {
        let sent = Arc::new(RecordingSender::default());
        let senders: Vec<Arc<dyn ShardSender>> = vec![sent.clone(), sent.clone()];
        // The metadata is on shard 0.
        let hosts = Hosts::sharded(Rc::new(RefCell::new(host())), 1, senders);
        let reply =
            hosts.run_on_host(PartitionKey::META, |host| assert!(host.needs_turn(), "deliberate panic"));
        sent.0.lock().unwrap().drain(..).for_each(|task| task(&mut host()));
        let HostReply::Remote(mut reply) = reply else {
            panic!("expected the task to be sent to the other shard")
        };
        assert!(reply.try_recv().is_err());
    }
}
