//! A secondary index over the versions of all subjects.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::names;
use super::schema::Version;

/// The indexed value, then the version's context, subject and number.
type Position<K> = (K, Arc<str>, Arc<str>, i32);

/// Finds the versions that have a value `K`, such as an id. The first result of each query takes logarithmic time,
/// however many subjects share the value.
#[derive(Debug, Clone)]
pub(super) struct Index<K>(BTreeMap<Position<K>, Arc<Version>>);

impl<K> Default for Index<K> {
    fn default() -> Self {
        Index(BTreeMap::new())
    }
}

impl<K: Ord + Clone> Index<K> {
    /// Adds a version under `key`, or removes it if `is_present` is false.
    pub(super) fn set(&mut self, key: K, context: &Arc<str>, version: &Arc<Version>, is_present: bool) {
        let position = (key, Arc::clone(context), Arc::clone(&version.subject), version.number);
        if is_present {
            self.0.insert(position, Arc::clone(version));
        } else {
            self.0.remove(&position);
        }
    }

    /// Returns the versions with this key, ordered by context, subject and number.
    pub(super) fn all(&self, key: K) -> impl Iterator<Item = &Arc<Version>> + use<'_, K> {
        let from = self.0.range((key.clone(), Arc::default(), Arc::default(), i32::MIN)..);
        from.take_while(move |(position, _)| position.0 == key).map(|(_, version)| version)
    }

    pub(super) fn in_context<'a>(
        &'a self,
        key: K,
        context: &str,
    ) -> impl Iterator<Item = &'a Arc<Version>> + use<'a, K> {
        let context = Arc::<str>::from(context);
        let from = self.0.range((key.clone(), Arc::clone(&context), Arc::default(), i32::MIN)..);
        from.take_while(move |(position, _)| position.0 == key && position.1 == context)
            .map(|(_, version)| version)
    }

    pub(super) fn in_subject<'a>(
        &'a self,
        key: K,
        subject: &str,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<Version>> + use<'a, K> {
        let first: Position<K> = (key, names::context_of(subject).into(), subject.into(), i32::MIN);
        let mut last = first.clone();
        last.3 = i32::MAX;
        self.0.range(first..=last).map(|(_, version)| version)
    }
}
