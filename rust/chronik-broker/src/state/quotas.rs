//! Client quotas: how many bytes per second a client may produce and fetch on this node, and how many
//! partitions per second it may create and delete.
//!
//! Each client that has a quota has a token bucket. The bucket refills at the quota's rate, measured on the
//! broker clock, and its capacity is the burst that Kafka's quota window allows. A request may take the
//! balance below zero. The response then carries the time until the balance is back at zero as its throttle
//! time, and the connection is muted for that long. For example, with a rate of 100 bytes/s and a window of
//! 10 s, a client can send 1,000 bytes at once; another 50 bytes throttle it for 500 ms.
//!
//! If the request version supports THROTTLING_QUOTA_EXCEEDED, partition creations and deletions are rejected
//! while the balance is negative (KIP-599). Quota entities and their precedence are the same as in Kafka.

use std::collections::BTreeMap;

use chronik_metadata::{MetaImage, QuotaEntity, QuotaEntityKind};
use chronik_replica::ReachedLimits;
use parking_lot::Mutex;

use crate::limits;
use crate::state::config::BrokerConfig;
use crate::state::runtime::Runtime;

/// What a quota limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum QuotaType {
    /// Bytes of produce requests.
    Produce,
    /// Bytes of fetched records.
    Fetch,
    /// Partitions created and deleted.
    ControllerMutation,
}

impl QuotaType {
    fn config_key(self) -> &'static str {
        match self {
            QuotaType::Produce => "producer_byte_rate",
            QuotaType::Fetch => "consumer_byte_rate",
            QuotaType::ControllerMutation => "controller_mutation_rate",
        }
    }

    /// Returns the length of the quota window in seconds; the bucket capacity is the rate multiplied by it.
    /// Kafka averages byte rates over all samples except the current one, whereas its token bucket for
    /// partition mutations covers all samples.
    fn window_s(self, image: &MetaImage, config: &BrokerConfig) -> f64 {
        let number = |name, default| {
            let resolved = image.resolve_broker_config(name, config.node, &config.broker_config);
            resolved.and_then(|resolved| resolved.value?.parse::<f64>().ok()).unwrap_or(default)
        };
        match self {
            QuotaType::Produce | QuotaType::Fetch => {
                let samples = number("quota.window.num", 11.0) - 1.0;
                samples.max(1.0) * number("quota.window.size.seconds", 1.0).max(1.0)
            }
            QuotaType::ControllerMutation => {
                let samples = number("controller.quota.window.num", 11.0);
                samples.max(1.0) * number("controller.quota.window.size.seconds", 1.0).max(1.0)
            }
        }
    }
}

/// Identifies a bucket by quota type, user and client id. The user or client id is `None` if the quota's
/// entity does not include it, so clients that differ only in that part share the bucket.
type BucketKey = (QuotaType, Option<String>, Option<String>);

#[derive(Debug, Clone, Copy)]
struct Bucket {
    /// The balance, in bytes or partitions. It is negative while the client is over its quota.
    tokens: f64,
    refilled_at_ms: i64,
}

#[derive(Debug, Default)]
struct Buckets(BTreeMap<BucketKey, Bucket>);

/// The token buckets of a node's clients, shared by all its shards.
#[derive(Debug, Default)]
pub(crate) struct ClientQuotas(Mutex<Buckets>);

impl ClientQuotas {
    /// Charges `count` bytes or partitions to a quota, and returns the throttle time in milliseconds.
    pub(crate) fn charge(
        &self,
        quota: &Quota,
        count: usize,
        runtime: &dyn Runtime,
        reached: &ReachedLimits,
    ) -> u64 {
        // The clock is read under the lock, so that concurrent shards refill a bucket in time order.
        let mut buckets = self.0.lock();
        if buckets.is_full_for(quota) {
            reached.record(
                "quota_buckets",
                format_args!(
                    "forgetting the quota usage of one of {} clients; reuse client ids",
                    limits::QUOTA_BUCKETS_MAX
                ),
            );
        }
        buckets.charge(quota, count, runtime.wall_ms())
    }

    /// Drops the buckets of a user and a client id, which makes them full. `None` matches any.
    pub(crate) fn refill(&self, user: Option<&str>, client_id: Option<&str>) {
        let matches =
            |filter: Option<&str>, name: &Option<String>| filter.is_none() || filter == name.as_deref();
        self.0.lock().0.retain(|key, _| !(matches(user, &key.1) && matches(client_id, &key.2)));
    }
}

/// A quota that applies to a request.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Quota {
    key: BucketKey,
    rate_per_s: f64,
    capacity: f64,
}

impl Quota {
    /// Returns the quota that applies to a client, if any. The precedence is Kafka's: entities with the
    /// client's user name come first, then those with the default user, then those without a user. The client
    /// id breaks ties in the same way.
    pub(crate) fn find(
        image: &MetaImage,
        config: &BrokerConfig,
        quota_type: QuotaType,
        user: &str,
        client_id: &str,
    ) -> Option<Quota> {
        if image.quotas.is_empty() {
            return None;
        }
        let clients = [Some(client_id), None];
        let users = [Some(user), None].into_iter();
        let by_user = users.flat_map(|user| {
            let with_client = clients.iter().map(move |client| (Some(user), Some(*client)));
            with_client.chain([(Some(user), None)])
        });
        let by_client = clients.iter().map(|client| (None, Some(*client)));
        by_user.chain(by_client).find_map(|(entity_user, client)| {
            let value = image.quotas.get(&quota_entity(entity_user, client))?.get(quota_type.config_key())?;
            let window_s = quota_type.window_s(image, config);
            let key =
                (quota_type, entity_user.map(|_| user.to_owned()), client.map(|_| client_id.to_owned()));
            Some(Quota { key, rate_per_s: value.get(), capacity: value.get() * window_s })
        })
    }

    /// Returns the capacity of the bucket: the most bytes that can be sent at once without throttling.
    pub(crate) fn burst_bytes(&self) -> usize {
        self.capacity as usize
    }
}

fn quota_entity(user: Option<Option<&str>>, client: Option<Option<&str>>) -> QuotaEntity {
    let parts = [(QuotaEntityKind::User, user), (QuotaEntityKind::ClientId, client)];
    parts.into_iter().filter_map(|(kind, name)| Some((kind, name?.map(str::to_owned)))).collect()
}

impl Buckets {
    fn is_full_for(&self, quota: &Quota) -> bool {
        self.0.len() >= limits::QUOTA_BUCKETS_MAX && !self.0.contains_key(&quota.key)
    }

    /// Takes `count` bytes or partitions from the bucket, and returns the time in milliseconds until its
    /// balance is no longer negative, at most `QUOTA_THROTTLE_MS_MAX`.
    fn charge(&mut self, quota: &Quota, count: usize, now_ms: i64) -> u64 {
        if self.is_full_for(quota) {
            self.evict_least_recently_used();
        }
        let full = Bucket { tokens: quota.capacity, refilled_at_ms: now_ms };
        let bucket = self.0.entry(quota.key.clone()).or_insert(full);
        let elapsed_s = now_ms.saturating_sub(bucket.refilled_at_ms).max(0) as f64 / 1_000.0;
        bucket.tokens = (bucket.tokens + elapsed_s * quota.rate_per_s).min(quota.capacity) - count as f64;
        bucket.refilled_at_ms = now_ms;
        let throttle_ms = (-bucket.tokens).max(0.0) / quota.rate_per_s * 1_000.0;
        (throttle_ms.ceil() as u64).min(limits::QUOTA_THROTTLE_MS_MAX)
    }

    /// Removes the least recently used bucket. That bucket is the most likely to be full again, and therefore
    /// equal to a new one.
    fn evict_least_recently_used(&mut self) {
        let oldest =
            self.0.iter().min_by_key(|(_, bucket)| bucket.refilled_at_ms).map(|(key, _)| key.clone());
        if let Some(oldest) = oldest {
            self.0.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn produce_quota(client: &str, rate_per_s: f64) -> Quota {
        let key = (QuotaType::Produce, None, Some(client.to_owned()));
        Quota { key, rate_per_s, capacity: rate_per_s * 10.0 }
    }

    #[test]
    fn bucket_allows_a_burst_of_one_window_and_then_throttles_to_the_rate() {
        let mut buckets = Buckets::default();
        let quota = produce_quota("a", 100.0);
        assert_eq!(buckets.charge(&quota, 1_000, 0), 0);
        assert_eq!(buckets.charge(&quota, 50, 0), 500, "a deficit of 50 bytes takes 500 ms to refill");
        assert_eq!(buckets.charge(&quota, 0, 300), 200);
        assert_eq!(buckets.charge(&quota, 100, 1_500), 0, "the bucket has refilled to 100 bytes");
        assert_eq!(buckets.charge(&quota, 1_000, 1_000_000), 0, "the bucket has refilled to its capacity");
        assert_eq!(buckets.charge(&quota, 1, 1_000_000), 10);
        assert_eq!(buckets.charge(&quota, 0, 0), 10, "a clock that moves backwards adds no tokens");
        assert_eq!(buckets.charge(&quota, usize::MAX, 0), limits::QUOTA_THROTTLE_MS_MAX);
    }

    #[test]
    fn least_recently_used_bucket_is_evicted_at_the_limit() {
        let mut buckets = Buckets::default();
        for client in 0..=limits::QUOTA_BUCKETS_MAX {
            buckets.charge(&produce_quota(&client.to_string(), 1.0), 20, client as i64);
        }
        assert_eq!(buckets.0.len(), limits::QUOTA_BUCKETS_MAX);
        assert!(!buckets.0.contains_key(&produce_quota("0", 1.0).key));
    }
}
