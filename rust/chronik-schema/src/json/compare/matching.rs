//! A maximum bipartite matching, built from augmenting paths. Edges are only tested when they are needed.

use std::collections::{BTreeMap, VecDeque};

pub(super) struct Matching {
    right_of: Vec<Option<usize>>,
    left_of: Vec<Option<usize>>,
}

impl Matching {
    pub(super) fn new(left: usize, right: usize) -> Self {
        Self { right_of: vec![None; left], left_of: vec![None; right] }
    }

    /// Pairs the vertex `start` on the left, changing earlier pairs if necessary. Returns false if that is impossible.
    pub(super) fn add<E>(
        &mut self,
        start: usize,
        mut has_edge: impl FnMut(usize, usize) -> Result<bool, E>,
    ) -> Result<bool, E> {
        let count = self.left_of.len();
        let mut reached_from = BTreeMap::new();
        let mut pending = VecDeque::from([start]);
        while let Some(left) = pending.pop_front() {
            // Most branches move by a few positions at most, so the search alternates around the old one.
            let at = |step: usize| {
                (left + if step.is_multiple_of(2) { step / 2 } else { count - step.div_ceil(2) }) % count
            };
            for offset in 0..count {
                let right = at(offset);
                if reached_from.contains_key(&right) || !has_edge(left, right)? {
                    continue;
                }
                reached_from.insert(right, left);
                if let Some(displaced) = self.left_of[right] {
                    pending.push_back(displaced);
                    continue;
                }
                // The solver assumes an untested edge to exist, and repeats the matching if it does not. Testing as
                // many edges ahead as have been passed makes the number of repetitions logarithmic.
                for ahead in (offset + 1..count).take(offset) {
                    has_edge(left, at(ahead))?;
                }
                let mut next = Some(right);
                while let Some(right) = next {
                    let left = reached_from[&right];
                    self.left_of[right] = Some(left);
                    next = self.right_of[left].replace(right);
                }
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The vertices on the right that have no partner.
    pub(super) fn free(&self) -> impl Iterator<Item = usize> {
        (0..self.left_of.len()).filter(|right| self.left_of[*right].is_none())
    }
}
