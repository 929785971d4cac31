//! An ordered map whose clones share structure: a persistent AVL tree.
//!
//! Every metadata command publishes a new image while readers keep the previous one. With this map, a clone
//! takes constant time, a change copies only the path to its key, and two versions can be compared without
//! visiting their shared subtrees.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

type Tree<K, V> = Option<Arc<Node<K, V>>>;

struct Node<K, V> {
    entry: (K, V),
    left: Tree<K, V>,
    right: Tree<K, V>,
    height: u8,
}

/// An ordered map that is cheap to clone. Keys and values should be cheap to clone too.
#[derive(Clone)]
pub(crate) struct SharedMap<K, V> {
    root: Tree<K, V>,
    len: usize,
}

impl<K, V> Default for SharedMap<K, V> {
    fn default() -> Self {
        SharedMap { root: None, len: 0 }
    }
}

impl<K: Ord + Clone, V: Clone> SharedMap<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let mut node = self.root.as_deref()?;
        loop {
            node = match key.cmp(node.entry.0.borrow()) {
                Ordering::Less => node.left.as_deref()?,
                Ordering::Equal => return Some(&node.entry.1),
                Ordering::Greater => node.right.as_deref()?,
            };
        }
    }

    /// Adds or replaces an entry, and returns the value that it replaced.
    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        let replaced = self.get(&key).cloned();
        self.root = tree_with_entry(&self.root, (key, value));
        self.len += usize::from(replaced.is_none());
        replaced
    }

    pub(crate) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let removed = self.get(key)?.clone();
        self.root = tree_without_key(&self.root, key);
        self.len -= 1;
        Some(removed)
    }

    /// Returns all entries in key order.
    pub(crate) fn iter(&self) -> Cursor<'_, K, V> {
        Cursor(self.root.as_deref().map(Pending::Subtree).into_iter().collect())
    }

    /// Returns the entries whose key is at least `first`, in key order.
    pub(crate) fn iter_from<Q: Ord + ?Sized>(&self, first: &Q) -> Cursor<'_, K, V>
    where
        K: Borrow<Q>,
    {
        let (mut cursor, mut tree) = (Cursor(Vec::new()), &self.root);
        while let Some(node) = tree {
            if node.entry.0.borrow() < first {
                tree = &node.right;
            } else {
                cursor.push_entry_and_right(node);
                tree = &node.left;
            }
        }
        cursor
    }

    /// Returns, in order, the keys that are in only one of the maps or whose values differ according to
    /// `is_same`.
    pub(crate) fn differing_keys(&self, other: &Self, is_same: impl Fn(&V, &V) -> bool) -> Vec<K> {
        use Pending::{Entry, Subtree};
        let (mut ours, mut theirs, mut keys) = (self.iter(), other.iter(), Vec::new());
        loop {
            let (key, order) = match (ours.0.last(), theirs.0.last()) {
                (None, None) => return keys,
                (Some(&Subtree(left)), Some(&Subtree(right))) if std::ptr::eq(left, right) => {
                    (None, Ordering::Equal)
                }
                // Descend into the taller subtree, because only the shorter one can be shared as a part of
                // the other.
                (Some(&Subtree(left)), Some(&Subtree(right))) if left.height < right.height => {
                    theirs.pop_or_expand();
                    continue;
                }
                (Some(&Subtree(_)), _) => {
                    ours.pop_or_expand();
                    continue;
                }
                (_, Some(&Subtree(_))) => {
                    theirs.pop_or_expand();
                    continue;
                }
                (Some(&Entry((key, _))), None) => (Some(key), Ordering::Less),
                (None, Some(&Entry((key, _)))) => (Some(key), Ordering::Greater),
                (Some(&Entry(left)), Some(&Entry(right))) => match left.0.cmp(&right.0) {
                    Ordering::Equal => ((!is_same(&left.1, &right.1)).then_some(&left.0), Ordering::Equal),
                    order => (Some((&left.0).min(&right.0)), order),
                },
            };
            keys.extend(key.cloned());
            if order.is_le() {
                ours.0.pop();
            }
            if order.is_ge() {
                theirs.0.pop();
            }
        }
    }
}

impl<K: Ord + Clone, V: Clone + PartialEq> PartialEq for SharedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.differing_keys(other, V::eq).is_empty()
    }
}

impl<K: Ord + Clone, V: Clone + Eq> Eq for SharedMap<K, V> {}

impl<K: Ord + Clone + fmt::Debug, V: Clone + fmt::Debug> fmt::Debug for SharedMap<K, V> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_map().entries(self.iter().map(|(key, value)| (key, value))).finish()
    }
}

/// A position in a map, held as a stack of unvisited entries and subtrees with the lowest keys on top.
pub(crate) struct Cursor<'a, K, V>(Vec<Pending<'a, K, V>>);

enum Pending<'a, K, V> {
    Entry(&'a (K, V)),
    Subtree(&'a Node<K, V>),
}

impl<'a, K, V> Cursor<'a, K, V> {
    fn push_entry_and_right(&mut self, node: &'a Node<K, V>) {
        self.0.extend(node.right.as_deref().map(Pending::Subtree));
        self.0.push(Pending::Entry(&node.entry));
    }

    /// Pops the top of the stack. Returns it if it is an entry; a subtree is instead expanded into its root
    /// entry and children.
    fn pop_or_expand(&mut self) -> Option<&'a (K, V)> {
        match self.0.pop()? {
            Pending::Entry(entry) => Some(entry),
            Pending::Subtree(node) => {
                self.push_entry_and_right(node);
                self.0.extend(node.left.as_deref().map(Pending::Subtree));
                None
            }
        }
    }
}

impl<'a, K, V> Iterator for Cursor<'a, K, V> {
    type Item = &'a (K, V);

    fn next(&mut self) -> Option<Self::Item> {
        while !self.0.is_empty() {
            if let Some(entry) = self.pop_or_expand() {
                return Some(entry);
            }
        }
        None
    }
}

fn height<K, V>(tree: &Tree<K, V>) -> u8 {
    tree.as_ref().map_or(0, |node| node.height)
}

fn new_node<K: Clone, V: Clone>(left: &Tree<K, V>, entry: &(K, V), right: &Tree<K, V>) -> Tree<K, V> {
    let height = 1 + height(left).max(height(right));
    Some(Arc::new(Node { entry: entry.clone(), left: left.clone(), right: right.clone(), height }))
}

/// Joins subtrees whose heights differ by at most two, rotating so that they differ by at most one.
fn balance<K: Clone, V: Clone>(left: &Tree<K, V>, entry: &(K, V), right: &Tree<K, V>) -> Tree<K, V> {
    match (left, right) {
        (Some(taller), _) if taller.height > height(right) + 1 => match &taller.right {
            Some(inner) if inner.height > height(&taller.left) => new_node(
                &new_node(&taller.left, &taller.entry, &inner.left),
                &inner.entry,
                &new_node(&inner.right, entry, right),
            ),
            inner => new_node(&taller.left, &taller.entry, &new_node(inner, entry, right)),
        },
        (_, Some(taller)) if taller.height > height(left) + 1 => match &taller.left {
            Some(inner) if inner.height > height(&taller.right) => new_node(
                &new_node(left, entry, &inner.left),
                &inner.entry,
                &new_node(&inner.right, &taller.entry, &taller.right),
            ),
            inner => new_node(&new_node(left, entry, inner), &taller.entry, &taller.right),
        },
        _ => new_node(left, entry, right),
    }
}

fn tree_with_entry<K: Ord + Clone, V: Clone>(tree: &Tree<K, V>, entry: (K, V)) -> Tree<K, V> {
    let Some(node) = tree else { return new_node(&None, &entry, &None) };
    match entry.0.cmp(&node.entry.0) {
        Ordering::Less => balance(&tree_with_entry(&node.left, entry), &node.entry, &node.right),
        Ordering::Equal => new_node(&node.left, &entry, &node.right),
        Ordering::Greater => balance(&node.left, &node.entry, &tree_with_entry(&node.right, entry)),
    }
}

fn tree_without_key<K: Ord + Clone + Borrow<Q>, V: Clone, Q: Ord + ?Sized>(
    tree: &Tree<K, V>,
    key: &Q,
) -> Tree<K, V> {
    let node = tree.as_deref()?;
    match key.cmp(node.entry.0.borrow()) {
        Ordering::Less => balance(&tree_without_key(&node.left, key), &node.entry, &node.right),
        Ordering::Greater => balance(&node.left, &node.entry, &tree_without_key(&node.right, key)),
        Ordering::Equal => {
            match std::iter::successors(node.right.as_deref(), |next| next.left.as_deref()).last() {
                Some(next) => {
                    balance(&node.left, &next.entry, &tree_without_key::<K, V, K>(&node.right, &next.entry.0))
                }
                None => node.left.clone(),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    fn assert_balanced<K, V>(tree: &Tree<K, V>) {
        if let Some(node) = tree {
            assert!(height(&node.left).abs_diff(height(&node.right)) <= 1);
            assert_balanced(&node.left);
            assert_balanced(&node.right);
        }
    }

    proptest! {
        #[test]
        fn map_matches_btree_map_and_clones_are_unaffected_by_changes(
            changes in prop::collection::vec((0u8..48, prop::option::weighted(0.7, 0u8..3)), 1..120),
            copy_at in 0usize..120,
            first in 0u8..48,
        ) {
            let (mut map, mut model) = (SharedMap::default(), BTreeMap::new());
            let (mut copy, mut copied_model) = (map.clone(), model.clone());
            for (step, (key, value)) in changes.into_iter().enumerate() {
                if step == copy_at {
                    (copy, copied_model) = (map.clone(), model.clone());
                }
                match value {
                    Some(value) => prop_assert_eq!(map.insert(key, value), model.insert(key, value)),
                    None => prop_assert_eq!(map.remove(&key), model.remove(&key)),
                }
            }
            assert_balanced(&map.root);
            prop_assert_eq!(map.len(), model.len());
            prop_assert!(map.iter_from(&first).map(|(key, value)| (key, value)).eq(model.range(first..)));
            prop_assert!(copy.iter().map(|(key, value)| (key, value)).eq(&copied_model));
            let differences: Vec<u8> = (0..48).filter(|key| model.get(key) != copied_model.get(key)).collect();
            prop_assert_eq!(map.differing_keys(&copy, u8::eq), differences);
        }
    }

    #[test]
    fn a_change_copies_and_compares_a_logarithmic_number_of_entries() {
        let value = Arc::new(());
        let mut map = SharedMap::default();
        for key in 0..4_096 {
            map.insert(2 * key, Arc::clone(&value));
        }
        for key in (0..8_192).step_by(97) {
            let mut changed = map.clone();
            if changed.remove(&key).is_none() {
                changed.insert(key, Arc::clone(&value));
            }
            let copied = Arc::strong_count(&value) - 1 - map.len();
            let compared = Cell::new(0);
            let differences = changed.differing_keys(&map, |_, _| {
                compared.set(compared.get() + 1);
                true
            });
            assert_eq!(differences, [key]);
            assert!(copied <= 40 && compared.get() <= 80, "{copied} copied, {compared:?} compared");
        }
    }
}
