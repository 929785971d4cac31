//! The trace of a run: a running hash of all events, which is used to check determinism, and optional
//! human-readable output.

use chronik_splitmix::mix;

use crate::schedule::OutputMode;

/// Folds every event into one hash. Two identical runs have the same hash.
#[derive(Debug)]
pub(crate) struct Trace {
    hash: u64,
    event_count: u64,
    output_mode: OutputMode,
}

impl Trace {
    /// Creates an empty trace. `output_mode` selects what is printed to standard output.
    pub(crate) fn new(output_mode: OutputMode) -> Trace {
        Trace { hash: 0, event_count: 0, output_mode }
    }

    /// Adds an event to the hash. `words` identify its kind and content.
    pub(crate) fn hash_event(&mut self, now_us: u64, words: &[u64]) {
        self.event_count += 1;
        self.hash = words.iter().fold(mix(self.hash ^ now_us), |hash, word| mix(hash.rotate_left(5) ^ word));
    }

    /// Hashes bytes into one word for [`hash_event`](Trace::hash_event).
    pub(crate) fn digest(bytes: &[u8]) -> u64 {
        let mix = |hash: u64, word: u64| (hash.rotate_left(5) ^ word).wrapping_mul(0x517c_c1b7_2722_0a95);
        let (words, rest) = bytes.as_chunks();
        let hash = words.iter().copied().map(u64::from_le_bytes).fold(bytes.len() as u64, mix);
        rest.iter().copied().map(u64::from).fold(hash, mix)
    }

    /// Prints a line with the simulated time, if the output mode includes events.
    #[allow(clippy::print_stdout, reason = "these lines are the output of `replay`")]
    pub(crate) fn print_event(&self, now_us: u64, line: impl FnOnce() -> String) {
        if matches!(self.output_mode, OutputMode::Events | OutputMode::EventsAndOperations) {
            println!("{:>10.3} ms  {}", now_us as f64 / 1_000.0, line());
        }
    }

    /// Prints a line about a client operation, if the output mode includes operations.
    pub(crate) fn print_operation(&self, now_us: u64, line: impl FnOnce() -> String) {
        if self.output_mode == OutputMode::EventsAndOperations {
            self.print_event(now_us, line);
        }
    }

    pub(crate) fn hash(&self) -> u64 {
        self.hash
    }

    /// Returns the number of events in the hash.
    pub(crate) fn event_count(&self) -> u64 {
        self.event_count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_depends_on_event_order_time_and_content() {
        let run = |events: &[(u64, &[u8])]| {
            let mut trace = Trace::new(OutputMode::Quiet);
            events.iter().for_each(|(at, bytes)| trace.hash_event(*at, &[Trace::digest(bytes)]));
            trace.hash()
        };
        let base = run(&[(1, b"abcdefghi"), (2, b"x")]);
        assert_eq!(base, run(&[(1, b"abcdefghi"), (2, b"x")]));
        assert_ne!(base, run(&[(2, b"x"), (1, b"abcdefghi")]));
        assert_ne!(base, run(&[(1, b"abcdefghj"), (2, b"x")]));
        assert_ne!(base, run(&[(1, b"abcdefghi"), (3, b"x")]));
    }
}
