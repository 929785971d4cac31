//! A deterministic single-threaded executor for the futures of nodes and clients.
//!
//! Ready tasks are polled in the order in which they were spawned. The order in which they were woken cannot
//! be used, because channels wake their waiters in a partly random order.

use std::cell::RefCell;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use chronik_wire::types::NodeId;
use parking_lot::Mutex;

/// The owner of a task. A node's tasks are frozen and dropped together with the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TaskOwner {
    Node(NodeId),
    Client,
}

type TaskFuture = Pin<Box<dyn Future<Output = ()>>>;

/// The ids of the ready tasks, in descending order.
#[derive(Debug, Default)]
struct ReadyTasks(Mutex<Vec<usize>>);

impl ReadyTasks {
    fn push(&self, id: usize) {
        let mut ids = self.0.lock();
        if let Err(position) = ids.binary_search_by(|other| id.cmp(other)) {
            ids.insert(position, id);
        }
    }

    fn pop(&self) -> Option<usize> {
        self.0.lock().pop()
    }
}

struct TaskWaker {
    id: usize,
    ready: Arc<ReadyTasks>,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.ready.push(self.id);
    }
}

struct Task {
    owner: TaskOwner,
    future: TaskFuture,
    waker: Waker,
}

/// All tasks of a simulation. Slots are never reused, so a stale waker cannot wake another task.
#[derive(Default)]
pub(crate) struct Tasks {
    slots: Vec<Option<Task>>,
    ready: Arc<ReadyTasks>,
    /// Tasks that were woken while their node was frozen.
    deferred: Vec<(NodeId, usize)>,
    spawned: RefCell<Vec<(TaskOwner, TaskFuture)>>,
}

impl Tasks {
    /// Adds a task. New tasks are first polled in the order in which they were spawned.
    pub(crate) fn spawn(&self, owner: TaskOwner, future: TaskFuture) {
        self.spawned.borrow_mut().push((owner, future));
    }

    /// Polls ready tasks until none is left. Tasks of nodes for which `is_frozen` returns true are deferred.
    /// `on_polled` is called with the node of each task that has run.
    pub(crate) fn run(
        this: &RefCell<Tasks>,
        is_frozen: impl Fn(NodeId) -> bool,
        mut on_polled: impl FnMut(NodeId),
    ) {
        loop {
            this.borrow_mut().register_spawned();
            let Some((id, mut task)) = this.borrow_mut().take_ready(&is_frozen) else { return };
            if let TaskOwner::Node(node) = task.owner {
                on_polled(node);
            }
            // `this` is not borrowed during the poll, so that the future can spawn tasks.
            let poll = task.future.as_mut().poll(&mut Context::from_waker(&task.waker));
            if poll == Poll::Pending
                && let Some(slot) = this.borrow_mut().slots.get_mut(id)
            {
                *slot = Some(task);
            }
        }
    }

    fn register_spawned(&mut self) {
        for (owner, future) in self.spawned.get_mut().drain(..) {
            let id = self.slots.len();
            let waker = Waker::from(Arc::new(TaskWaker { id, ready: Arc::clone(&self.ready) }));
            self.slots.push(Some(Task { owner, future, waker }));
            self.ready.push(id);
        }
    }

    fn take_ready(&mut self, is_frozen: &impl Fn(NodeId) -> bool) -> Option<(usize, Task)> {
        while let Some(id) = self.ready.pop() {
            let Some(slot) = self.slots.get_mut(id) else { continue };
            match slot {
                Some(Task { owner: TaskOwner::Node(node), .. }) if is_frozen(*node) => {
                    self.deferred.push((*node, id))
                }
                Some(_) => return slot.take().map(|task| (id, task)),
                None => {}
            }
        }
        None
    }

    /// Makes the tasks ready that were woken while `node` was frozen.
    pub(crate) fn thaw(&mut self, node: NodeId) {
        let (resumed, still_deferred) =
            std::mem::take(&mut self.deferred).into_iter().partition(|(owner, _)| *owner == node);
        self.deferred = still_deferred;
        let resumed: Vec<(NodeId, usize)> = resumed;
        resumed.into_iter().for_each(|(_, id)| self.ready.push(id));
    }

    /// Removes and returns a node's futures. The caller must drop them, which may wake other tasks.
    pub(crate) fn remove_node_tasks(&mut self, node: NodeId) -> Vec<Box<dyn std::any::Any>> {
        self.deferred.retain(|(owner, _)| *owner != node);
        self.remove_tasks_of(TaskOwner::Node(node))
    }

    /// Removes and returns the futures of `owner`. The caller must drop them, which may wake other tasks.
    pub(crate) fn remove_tasks_of(&mut self, owner: TaskOwner) -> Vec<Box<dyn std::any::Any>> {
        self.register_spawned();
        let mut removed: Vec<Box<dyn std::any::Any>> = Vec::new();
        for slot in &mut self.slots {
            if slot.as_ref().is_some_and(|task| task.owner == owner)
                && let Some(task) = slot.take()
            {
                removed.push(Box::new(task.future));
            }
        }
        removed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::rc::Rc;

    #[test]
    fn tasks_of_frozen_node_wait_and_tasks_of_removed_node_never_run() {
        let tasks = RefCell::new(Tasks::default());
        let ran = Rc::new(Cell::new(0));
        for (owner, amount) in
            [(TaskOwner::Node(NodeId(1)), 1), (TaskOwner::Node(NodeId(2)), 10), (TaskOwner::Client, 100)]
        {
            let ran = Rc::clone(&ran);
            tasks.borrow().spawn(owner, Box::pin(async move { ran.set(ran.get() + amount) }));
        }
        Tasks::run(&tasks, |node| node == NodeId(1) || node == NodeId(2), drop);
        assert_eq!(ran.get(), 100);
        assert_eq!(tasks.borrow_mut().remove_node_tasks(NodeId(2)).len(), 1);
        tasks.borrow_mut().thaw(NodeId(1));
        tasks.borrow_mut().thaw(NodeId(2));
        Tasks::run(&tasks, |_| false, drop);
        assert_eq!(ran.get(), 101);
        assert!(tasks.borrow().slots.iter().all(Option::is_none));
    }
}
