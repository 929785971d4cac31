//! Groups the tasks of one node on one shard, so that they can be frozen and aborted together, and so that
//! their log lines are attributed to the node.
//!
//! Every task of a node is wrapped in `ScopedTask`. While the node is frozen, its tasks are not polled:
//! sockets stay open, but no request is read, no response is written and no timer is handled. Killing a node
//! drops all of its tasks, which closes its sockets.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use tokio::sync::Notify;
use tokio::task::AbortHandle;

use crate::telemetry::logs::{LogScope, NodeLog};
use crate::telemetry::turns;

/// All tasks of one incarnation of a node on one shard.
pub(crate) struct TaskScope {
    log: Arc<NodeLog>,
    frozen: Cell<bool>,
    /// Incremented by every freeze, so that a task registers its waker only once per freeze.
    freeze_count: Cell<u64>,
    frozen_wakers: RefCell<Vec<Waker>>,
    tasks: RefCell<BTreeMap<u64, AbortHandle>>,
    next_task_id: Cell<u64>,
    task_ended: Notify,
}

impl TaskScope {
    pub(crate) fn new(log: Arc<NodeLog>) -> Rc<TaskScope> {
        Rc::new(TaskScope {
            log,
            frozen: Cell::new(false),
            freeze_count: Cell::new(0),
            frozen_wakers: RefCell::new(Vec::new()),
            tasks: RefCell::new(BTreeMap::new()),
            next_task_id: Cell::new(0),
            task_ended: Notify::new(),
        })
    }

    /// Spawns `future` on this shard as a task of the node.
    pub(crate) fn spawn(self: &Rc<Self>, future: impl Future<Output = ()> + 'static) {
        self.spawn_abortable(future);
    }

    /// Spawns a task like [`TaskScope::spawn`], and returns a handle that aborts it even while the node is
    /// frozen.
    pub(crate) fn spawn_abortable(
        self: &Rc<Self>,
        future: impl Future<Output = ()> + 'static,
    ) -> AbortHandle {
        let id = self.next_task_id.replace(self.next_task_id.get() + 1);
        let task = ScopedTask { scope: Rc::clone(self), id, registered_freeze: 0, future: Box::pin(future) };
        let handle = tokio::task::spawn_local(task);
        self.tasks.borrow_mut().insert(id, handle.abort_handle());
        handle.abort_handle()
    }

    /// Returns a guard that attributes log lines to this node until it is dropped.
    pub(crate) fn enter_log_scope(&self) -> LogScope {
        LogScope::enter(&self.log)
    }

    /// Suspends or resumes all tasks.
    pub(crate) fn set_frozen(&self, frozen: bool) {
        if frozen && !self.frozen.get() {
            self.freeze_count.set(self.freeze_count.get() + 1);
        }
        self.frozen.set(frozen);
        if !frozen {
            for waker in self.frozen_wakers.take() {
                waker.wake();
            }
        }
    }

    pub(crate) fn is_frozen(&self) -> bool {
        self.frozen.get()
    }

    /// Aborts every task, and waits until all of them have been dropped.
    pub(crate) async fn abort_all_and_wait(&self) {
        loop {
            let ended = self.task_ended.notified();
            for handle in self.tasks.borrow().values() {
                handle.abort();
            }
            if self.tasks.borrow().is_empty() {
                return;
            }
            ended.await;
        }
    }
}

/// Wraps a node's task, so that it is not polled during a freeze and runs in the node's log scope.
struct ScopedTask {
    scope: Rc<TaskScope>,
    id: u64,
    registered_freeze: u64,
    future: Pin<Box<dyn Future<Output = ()>>>,
}

impl Future for ScopedTask {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        if this.scope.is_frozen() {
            let freeze = this.scope.freeze_count.get();
            if this.registered_freeze != freeze {
                this.registered_freeze = freeze;
                this.scope.frozen_wakers.borrow_mut().push(context.waker().clone());
            }
            return Poll::Pending;
        }
        let _scope = this.scope.enter_log_scope();
        turns::count_poll();
        this.future.as_mut().poll(context)
    }
}

impl Drop for ScopedTask {
    fn drop(&mut self) {
        self.scope.tasks.borrow_mut().remove(&self.id);
        self.scope.task_ended.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::runtime::{Builder, LocalOptions};

    fn run(test: impl Future<Output = ()>) {
        let runtime =
            Builder::new_current_thread().enable_all().build_local(LocalOptions::default()).unwrap();
        runtime.block_on(test);
    }

    fn scope() -> Rc<TaskScope> {
        TaskScope::new(NodeLog::new("test", None))
    }

    #[test]
    fn frozen_task_does_not_run_and_resumes_after_thaw() {
        run(async {
            let scope = scope();
            let (steps, signal) = (Rc::new(Cell::new(0)), Rc::new(Notify::new()));
            let (task_steps, task_signal) = (Rc::clone(&steps), Rc::clone(&signal));
            scope.spawn(async move {
                loop {
                    task_signal.notified().await;
                    task_steps.set(task_steps.get() + 1);
                }
            });
            scope.set_frozen(true);
            for _ in 0..10 {
                signal.notify_one();
                tokio::task::yield_now().await;
            }
            assert_eq!(steps.get(), 0);
            assert!(scope.frozen_wakers.borrow().len() <= 1, "one waker per task and freeze");
            scope.set_frozen(false);
            for _ in 0..10 {
                tokio::task::yield_now().await;
            }
            assert!(steps.get() >= 1);
            scope.abort_all_and_wait().await;
        });
    }

    #[test]
    fn ending_a_scope_drops_everything_its_tasks_own() {
        run(async {
            let scope = scope();
            let owned = Rc::new(());
            for _ in 0..5 {
                let held = Rc::clone(&owned);
                scope.spawn(async move {
                    std::future::pending::<()>().await;
                    drop(held);
                });
            }
            tokio::task::yield_now().await;
            scope.abort_all_and_wait().await;
            assert_eq!(Rc::strong_count(&owned), 1);
            assert!(scope.tasks.borrow().is_empty());
        });
    }
}
