//! The simulator's only source of randomness, a seeded generator. A component can fork its own generator, so
//! that its draws do not affect those of other components.

use std::cell::RefCell;
use std::rc::Rc;

use chronik_splitmix::{SplitMix, mix};

/// A seeded generator with the distributions that the simulator needs.
#[derive(Clone, Debug)]
pub struct Random(SplitMix);

impl Random {
    /// Creates a generator whose sequence is determined by `seed`.
    pub fn new(seed: u64) -> Random {
        Random(SplitMix::new(mix(seed ^ 0x6368_726f_6e69_6b21)))
    }

    /// Derives an independent generator for the component identified by `label`. This consumes one draw.
    pub fn fork(&mut self, label: u64) -> Random {
        Random::new(self.next_u64() ^ mix(label))
    }

    /// Returns 64 random bits.
    pub fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns a number below `bound`, or 0 if `bound` is 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.0.below(bound)
    }

    /// Returns a number from `low` to `high`, inclusive.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high.saturating_sub(low) + 1)
    }

    /// Returns a number from `low` to `high`, of which each order of magnitude is about equally likely. `low` must be
    /// positive.
    pub fn log_uniform(&mut self, low: u64, high: u64) -> u64 {
        let from = 1 << self.between(low.ilog2().into(), high.ilog2().into());
        self.between(from, 2 * from - 1).clamp(low, high)
    }

    /// Returns true with a probability of `per_mille` in 1,000.
    pub fn chance(&mut self, per_mille: u64) -> bool {
        self.below(1_000) < per_mille
    }

    /// Returns a random item, or `None` if the slice is empty.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T> {
        items.get(usize::try_from(self.below(items.len() as u64)).unwrap_or(0))
    }

    /// Returns an approximately exponentially distributed number with the given mean. The result is at most
    /// 10.5 times `mean`.
    pub fn exponential(&mut self, mean: u64) -> u64 {
        // The number of leading zeros is geometrically distributed. The second draw picks a value within that
        // step.
        let steps = u64::from(self.next_u64().leading_zeros()).min(14);
        let fraction = self.below(mean.max(1));
        steps * mean * 7 / 10 + fraction * 7 / 10
    }
}

/// A generator that is shared by all its clones.
#[derive(Clone, Debug)]
pub(crate) struct SharedRandom(Rc<RefCell<Random>>);

impl SharedRandom {
    pub(crate) fn new(random: Random) -> SharedRandom {
        SharedRandom(Rc::new(RefCell::new(random)))
    }

    /// See [`Random::fork`].
    pub(crate) fn fork(&self, label: u64) -> Random {
        self.0.borrow_mut().fork(label)
    }

    /// See [`Random::next_u64`].
    pub(crate) fn next_u64(&self) -> u64 {
        self.0.borrow_mut().next_u64()
    }

    /// See [`Random::between`].
    pub(crate) fn between(&self, low: u64, high: u64) -> u64 {
        self.0.borrow_mut().between(low, high)
    }

    /// See [`Random::below`].
    pub(crate) fn below(&self, bound: u64) -> u64 {
        self.0.borrow_mut().below(bound)
    }

    /// See [`Random::chance`].
    pub(crate) fn chance(&self, per_mille: u64) -> bool {
        self.0.borrow_mut().chance(per_mille)
    }

    /// See [`Random::pick`].
    pub(crate) fn pick<'a, T>(&self, items: &'a [T]) -> Option<&'a T> {
        self.0.borrow_mut().pick(items)
    }

    /// See [`Random::exponential`].
    pub(crate) fn exponential(&self, mean: u64) -> u64 {
        self.0.borrow_mut().exponential(mean)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_determines_the_sequence() {
        let draw = |seed| {
            let mut random = Random::new(seed);
            (0..50).map(|_| random.next_u64()).collect::<Vec<_>>()
        };
        assert_eq!(draw(1), draw(1));
        assert_ne!(draw(1), draw(2));
    }

    #[test]
    fn draws_stay_in_bounds_and_exponential_is_near_its_mean() {
        let mut random = Random::new(3);
        let mut sum = 0;
        for _ in 0..10_000 {
            assert!((5..=9).contains(&random.between(5, 9)));
            let drawn = random.exponential(1_000);
            assert!(drawn < 20_000);
            sum += drawn;
        }
        assert!((700_000..1_300_000).contains(&(sum / 10)), "{sum}");
        assert_eq!(random.pick::<u8>(&[]), None);
    }
}
