//! A budget of threads or bytes of which each key, such as a topic or a client, can hold only a share.
//!
//! A request first waits for the share of its key, and only then joins the queue for the whole budget. A key with many
//! requests therefore queues behind itself, and not in front of the other keys.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Grants the requests of one key in the order of their arrival.
pub struct FairBudget {
    total: Arc<Semaphore>,
    share: usize,
    /// The keys that hold or await a reservation. Adding a key removes those that no longer do.
    shares: Mutex<BTreeMap<String, Weak<Semaphore>>>,
}

/// A part of a [`FairBudget`], which is returned when this is dropped on any thread.
pub struct Reservation([OwnedSemaphorePermit; 2]);

impl FairBudget {
    pub fn new(total: usize, share: usize) -> FairBudget {
        FairBudget { total: Arc::new(Semaphore::new(total)), share, shares: Mutex::default() }
    }

    /// Creates a budget that limits each key, but not their sum.
    pub fn per_key(share: usize) -> FairBudget {
        FairBudget::new(Semaphore::MAX_PERMITS, share)
    }

    /// Waits until `amount` is available to `key`. An amount above the share takes the whole share.
    pub async fn reserve(&self, key: &str, amount: usize) -> Reservation {
        const OPEN: &str = "the semaphores are never closed";
        let permits = self.permits_for(amount);
        let own = self.share_of(key).acquire_many_owned(permits).await.expect(OPEN);
        Reservation([own, Arc::clone(&self.total).acquire_many_owned(permits).await.expect(OPEN)])
    }

    /// Like [`FairBudget::reserve`], but returns `None` instead of waiting.
    pub fn try_reserve(&self, key: &str, amount: usize) -> Option<Reservation> {
        let permits = self.permits_for(amount);
        let own = self.share_of(key).try_acquire_many_owned(permits).ok()?;
        Some(Reservation([own, Arc::clone(&self.total).try_acquire_many_owned(permits).ok()?]))
    }

    fn permits_for(&self, amount: usize) -> u32 {
        u32::try_from(amount.min(self.share)).unwrap_or(u32::MAX)
    }

    fn share_of(&self, key: &str) -> Arc<Semaphore> {
        let mut shares = self.shares.lock();
        shares.get(key).and_then(Weak::upgrade).unwrap_or_else(|| {
            shares.retain(|_, share| share.strong_count() > 0);
            let share = Arc::new(Semaphore::new(self.share));
            shares.insert(key.to_owned(), Arc::downgrade(&share));
            share
        })
    }
}

impl Reservation {
    /// Returns everything above `amount` to the budget.
    pub fn shrink_to(&mut self, amount: usize) {
        for permit in &mut self.0 {
            drop(permit.split(permit.num_permits().saturating_sub(amount)));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use super::*;

    #[test]
    fn key_with_a_queue_does_not_delay_other_keys() {
        let (budget, mut context) = (FairBudget::new(3, 2), Context::from_waker(Waker::noop()));
        let mut busy = budget.try_reserve("busy", 100).unwrap();
        let mut queued = Box::pin(budget.reserve("busy", 1));
        assert!(queued.as_mut().poll(&mut context).is_pending());
        let _quiet = budget.try_reserve("quiet", 1).unwrap();
        assert!(budget.try_reserve("third", 1).is_none(), "the total is used up");
        busy.shrink_to(1);
        assert!(queued.as_mut().poll(&mut context).is_ready());
    }

    #[test]
    fn idle_keys_are_forgotten() {
        let budget = FairBudget::per_key(1);
        (0..10).for_each(|key| drop(budget.try_reserve(&key.to_string(), 1)));
        assert_eq!(budget.shares.lock().len(), 1);
    }
}
