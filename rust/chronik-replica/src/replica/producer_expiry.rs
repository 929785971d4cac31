//! Decides at the leader when idle producers are removed: after `producer.id.expiration.ms`, or earlier if the partition
//! is close to rejecting new ones. A producer that may still retry is never evicted.

use super::Replica;
use crate::entry::Control;
use crate::limits;
use crate::producers::capacity;
use crate::shared::Shared;

/// How often the producers of a partition are dated within the time after which they may be removed. Each date is a log entry.
const CLOCKS_PER_LIFETIME: u64 = 24;

impl Replica {
    pub fn producer_count(&self) -> usize {
        self.state.producers.len()
    }

    pub(super) fn propose_producer_expiry(&mut self, now_ms: i64, Shared { env, queues, .. }: &mut Shared) {
        if !self.member.is_established_leader()
            || self.controls.is_producer_expiry_pending(self.applied_index())
        {
            return;
        }
        let (producers, expiry_ms) = (&self.state.producers, self.settings.producer_expiry_ms);
        let expired_before = |idle_ms| {
            let before_ms = now_ms.saturating_sub_unsigned(idle_ms);
            (self.log().config().can_reach_age(idle_ms, now_ms) && producers.has_idle_since(before_ms))
                .then_some(before_ms)
        };
        let (count, idle_ms) = (producers.len(), limits::PRODUCER_EVICTION_IDLE_MS);
        let is_nearly_full = count >= capacity::producers_max(&env.config.memory) / 4 * 3;
        let evicted_before = expired_before(idle_ms).filter(|_| is_nearly_full && idle_ms < expiry_ms);
        if evicted_before.is_some() {
            env.config.reached_limits.record(
                "producer_evictions",
                format_args!(
                    "partition {:?} has {count} producer ids, and evicts those that were idle for {idle_ms} \
                     ms; reuse producers, or raise --memory-limit",
                    self.key()
                ),
            );
        }
        let before_ms = evicted_before.or_else(|| expired_before(expiry_ms));
        let lifetime_ms =
            if count >= limits::PRODUCERS_GUARANTEED { expiry_ms.min(idle_ms) } else { expiry_ms };
        let interval_ms = if is_nearly_full { 1 } else { (lifetime_ms / CLOCKS_PER_LIFETIME).max(1) };
        let needs_clock =
            producers.needs_clock() && now_ms >= producers.clock_ms().saturating_add_unsigned(interval_ms);
        let now_ms = env.period_start_ms(now_ms).max(producers.clock_ms());
        if needs_clock {
            self.propose_control(Control::ProducerClock { now_ms, forget_before_ms: 0 }, env, queues);
        }
        let Some(before_ms) = before_ms else { return };
        let control = Control::ExpireProducers { before_ms, count: limits::PRODUCERS_EXPIRED_PER_ENTRY };
        self.propose_control(control, env, queues);
    }
}
