//! SplitMix64, the pseudorandom generator for everything that must be reproducible from a seed: injected faults,
//! election timeouts and simulations. It is predictable, so it must not be used for secrets.
//!
//! The output must never change, because the simulator's regressions and users' seeded tests depend on it.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

/// The increment of the state for each number: 2^64 divided by the golden ratio.
pub const GAMMA: u64 = 0x9e37_79b9_7f4a_7c15;

/// A generator whose sequence depends only on its seed.
#[derive(Debug, Clone)]
pub struct SplitMix(u64);

impl SplitMix {
    /// Creates a generator at the start of the sequence for `seed`.
    #[inline]
    pub fn new(seed: u64) -> SplitMix {
        SplitMix(seed)
    }

    /// Creates a generator that has skipped the first `position` numbers for `seed`, in constant time.
    #[inline]
    pub fn at(seed: u64, position: u64) -> SplitMix {
        SplitMix(seed.wrapping_add(position.wrapping_mul(GAMMA)))
    }

    /// Returns the next number of the sequence.
    #[inline]
    pub fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(GAMMA);
        mix(self.0)
    }

    /// Returns a number below `bound`, or 0 if `bound` is 0.
    #[inline]
    pub fn below(&mut self, bound: u64) -> u64 {
        self.next_u64() % bound.max(1)
    }

    /// Returns true with the given probability, from 0 (never) to 1 (always).
    #[inline]
    pub fn chance(&mut self, probability: f64) -> bool {
        // An f64 holds 53 bits exactly, so the quotient is always below 1.
        let unit = (self.next_u64() >> 11) as f64 / (1_u64 << 53) as f64;
        unit < probability
    }
}

/// The output function of SplitMix64. Every input bit affects every output bit, so it also serves as a hash.
#[inline]
pub fn mix(value: u64) -> u64 {
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sequence_is_that_of_splitmix64() {
        let mut random = SplitMix::new(0);
        let expected = [0xe220_a839_7b1d_cdaf, 0x6e78_9e6a_a1b9_65f4, 0x06c4_5d18_8009_454f];
        assert_eq!(expected.map(|_| random.next_u64()), expected);
    }

    #[test]
    fn a_generator_can_start_at_any_position() {
        let mut random = SplitMix::new(7);
        for position in 0..100 {
            assert_eq!(SplitMix::at(7, position).next_u64(), random.next_u64());
        }
    }

    #[test]
    fn chance_follows_its_probability() {
        let mut random = SplitMix::new(1);
        let hits = (0..10_000).filter(|_| random.chance(0.3)).count();
        assert!((2_700..3_300).contains(&hits), "{hits}");
        assert!((0..1_000).all(|_| !random.chance(0.0)));
        assert!((0..1_000).all(|_| random.chance(1.0)));
    }
}
