//! Runs at most one instance of a background task at a time.

use std::future::Future;
use std::rc::Rc;

use crate::state::runtime::Runtime;

/// Detects whether its task is running from a reference count that the task holds. Unlike a flag that the
/// task clears, this stays correct when the task panics or is dropped.
#[derive(Debug, Default)]
pub(crate) struct SingleTask(Rc<()>);

impl SingleTask {
    /// Spawns `task`, unless the previous one is still running.
    pub(crate) fn spawn_if_idle(&self, runtime: &dyn Runtime, task: impl Future<Output = ()> + 'static) {
        if Rc::strong_count(&self.0) == 1 {
            let running = Rc::clone(&self.0);
            runtime.spawn(Box::pin(async move {
                task.await;
                drop(running);
            }));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};
    use std::task::{Context, Waker};

    use chronik_wire::types::NodeId;

    use super::*;
    use crate::testing::SteppedTime;

    #[test]
    fn the_next_task_starts_however_the_previous_one_ended() {
        let time = Rc::new(SteppedTime::default());
        let (runtime, single) = (time.runtime(NodeId(1)), SingleTask::default());
        let mut context = Context::from_waker(Waker::noop());
        for panics in [false, true, false] {
            single.spawn_if_idle(&*runtime, async move { assert!(!panics) });
            single.spawn_if_idle(&*runtime, async {});
            let mut tasks = time.take_tasks();
            assert_eq!(tasks.len(), 1);
            let polled = catch_unwind(AssertUnwindSafe(|| tasks[0].1.as_mut().poll(&mut context)));
            assert_eq!(polled.is_err(), panics);
        }
    }
}
