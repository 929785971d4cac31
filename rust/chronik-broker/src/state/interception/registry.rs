//! The active rules of a cluster. All its nodes share them, so `skip` and `times` count across nodes.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use chronik_wire::types::NodeId;
use indexmap::IndexSet;
use parking_lot::Mutex;

use super::delay::Removal;
use super::faults::Faults;
use super::holding::Holders;
use super::rule::{Envelope, InterceptionAction, InterceptionError, InterceptionRule};
use super::subject::Subject;
use crate::limits;
use crate::state::client_api::ClientApi;

/// A request that a rule intercepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InterceptedRequest {
    /// The API of the request.
    pub api: ClientApi,
    /// The version of the API.
    pub version: i16,
    /// The client id in the request header.
    pub client_id: Option<String>,
    /// The topics that the request names, at most [`limits::INTERCEPTED_TOPICS_MAX`].
    pub topics: Vec<String>,
    /// The node that received the request.
    pub node: NodeId,
    /// The broker clock at the request's arrival, in milliseconds since the Unix epoch.
    pub wall_ms: i64,
}

/// A rule and its progress.
#[derive(Debug)]
struct ActiveRule {
    id: u64,
    rule: InterceptionRule,
    /// The number of requests that passed the filters, including those that `skip` or `chance` exempted.
    candidates: AtomicU64,
    count: AtomicU64,
    /// When the delay of the most recently intercepted request ends, on the clock of the timeline.
    last_effect_us: AtomicU64,
    removal: Arc<Removal>,
    requests: Mutex<VecDeque<InterceptedRequest>>,
}

impl ActiveRule {
    fn is_exhausted(&self) -> bool {
        self.rule.times.is_some_and(|times| self.count.load(Ordering::Acquire) >= times)
    }

    /// Whether the rule has no more effect, because it is exhausted and no request that it delayed is in progress.
    fn is_finished(&self) -> bool {
        self.is_exhausted() && Arc::strong_count(&self.removal) == 1
    }

    /// Decides whether to intercept a request, and records it if so.
    fn try_intercept(&self, envelope: &Envelope<'_>, subject: &Subject) -> bool {
        if self.is_exhausted() || !self.rule.matches(envelope, subject) {
            return false;
        }
        let index = self.candidates.fetch_add(1, Ordering::Relaxed).checked_sub(self.rule.skip);
        if !index.is_some_and(|index| self.rule.chance.is_none_or(|chance| chance.selects(index))) {
            return false;
        }
        // Counted under this lock, so that a reader who sees the count also finds the request.
        let mut requests = self.requests.lock();
        if requests.len() >= limits::INTERCEPTED_REQUESTS_MAX {
            requests.pop_front();
        }
        requests.push_back(InterceptedRequest {
            api: envelope.api,
            version: envelope.version,
            client_id: envelope.client_id.map(str::to_owned),
            topics: subject.topic_names(limits::INTERCEPTED_TOPICS_MAX),
            node: envelope.node,
            wall_ms: envelope.wall_ms,
        });
        self.last_effect_us.store(envelope.now_us + self.rule.delay_ms * 1_000, Ordering::Relaxed);
        self.count.fetch_add(1, Ordering::Release);
        true
    }
}

/// The handle of a rule. Dropping it does not remove the rule.
#[derive(Debug, Clone)]
pub struct Interception {
    active: Arc<ActiveRule>,
    registry: Arc<Interceptions>,
}

impl Interception {
    /// Returns the rule that this handle controls.
    pub fn rule(&self) -> &InterceptionRule {
        &self.active.rule
    }

    /// Returns the number of requests that the rule has intercepted.
    pub fn intercepted_count(&self) -> u64 {
        self.active.count.load(Ordering::Relaxed)
    }

    /// Returns the most recently intercepted requests, oldest first; at most
    /// [`limits::INTERCEPTED_REQUESTS_MAX`].
    pub fn intercepted_requests(&self) -> Vec<InterceptedRequest> {
        self.active.requests.lock().iter().cloned().collect()
    }

    /// Whether the rule still applies: it has not been removed and has intercepted fewer than `times`
    /// requests.
    pub fn is_active(&self) -> bool {
        !self.active.removal.is_removed() && !self.active.is_exhausted()
    }

    /// Returns the microseconds from the addition of the rule to the end of its last request's delay, or `None`
    /// if it has intercepted fewer than `times` requests.
    pub fn used_up_after_us(&self) -> Option<u64> {
        let ActiveRule { rule, last_effect_us, .. } = &*self.active;
        self.active
            .is_exhausted()
            .then(|| last_effect_us.load(Ordering::Relaxed).saturating_sub(rule.added_us))
    }

    /// Removes the rule; idempotent. Requests that it is delaying continue immediately, and keep their other faults.
    pub fn remove(&self) {
        self.active.removal.remove();
        self.registry.drop_removed_rules();
    }

    /// Identifies the rule in the decision of a holder.
    pub fn id(&self) -> u64 {
        self.active.id
    }
}

/// The rules of one cluster.
#[derive(Debug, Default)]
pub struct Interceptions {
    /// Whether `rules` is non-empty. While it is empty, requests read only this flag and take no lock.
    has_rules: AtomicBool,
    rules: Mutex<Vec<Arc<ActiveRule>>>,
    next_rule_id: AtomicU64,
    /// Client ids in the order of their first connection, kept to detect a misspelt `client_id` filter.
    client_ids: Mutex<IndexSet<String>>,
    /// The holders of requests, which [`Interceptions::clear`] leaves in place.
    pub holders: Arc<Holders>,
}

impl Interceptions {
    /// Adds a rule, which applies from the next request on.
    ///
    /// # Errors
    /// The rule can never match, or too many rules are active.
    pub fn add_rule(self: &Arc<Self>, rule: InterceptionRule) -> Result<Interception, InterceptionError> {
        rule.validate()?;
        let mut rules = self.rules.lock();
        rules.retain(|active| !active.is_finished());
        if rules.len() >= limits::INTERCEPTIONS_MAX {
            return Err(InterceptionError::TooManyRules);
        }
        let active = Arc::new(ActiveRule {
            id: self.next_rule_id.fetch_add(1, Ordering::Relaxed),
            rule,
            candidates: AtomicU64::new(0),
            count: AtomicU64::new(0),
            last_effect_us: AtomicU64::new(0),
            removal: Arc::default(),
            requests: Mutex::default(),
        });
        rules.push(Arc::clone(&active));
        self.has_rules.store(true, Ordering::Release);
        Ok(Interception { active, registry: Arc::clone(self) })
    }

    /// Removes every rule and forgets the client ids.
    pub fn clear(&self) {
        for active in self.rules.lock().iter() {
            active.removal.remove();
        }
        self.drop_removed_rules();
        self.client_ids.lock().clear();
    }

    /// Records the client id of a new connection.
    pub fn note_client_id(&self, client_id: &str) {
        let mut known = self.client_ids.lock();
        if client_id.len() > limits::KNOWN_CLIENT_ID_BYTES_MAX || known.contains(client_id) {
            return;
        }
        if known.len() >= limits::KNOWN_CLIENT_IDS_MAX {
            known.shift_remove_index(0);
        }
        known.insert(client_id.to_owned());
    }

    /// Returns the ids of the clients that have connected; at most the newest
    /// [`limits::KNOWN_CLIENT_IDS_MAX`].
    pub fn client_ids(&self) -> Vec<String> {
        self.client_ids.lock().iter().cloned().collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        !self.has_rules.load(Ordering::Acquire)
    }

    /// Applies the `Close` rules to a request that is not decoded yet, and returns whether one of them closes
    /// the connection.
    pub(crate) fn should_close(&self, envelope: &Envelope<'_>) -> bool {
        self.apply_rules_by_action(envelope, &Subject::default(), |action| {
            action == InterceptionAction::Close
        })
        .closes_connection
    }

    /// Applies all rules except the `Close` rules to a decoded request, and returns the resulting faults.
    pub(crate) fn apply_rules(&self, envelope: &Envelope<'_>, subject: &Subject) -> Faults {
        self.apply_rules_by_action(envelope, subject, |action| action != InterceptionAction::Close)
    }

    /// Applies one rule to a request in which a holder has selected these partitions for it.
    pub(crate) fn apply_to_selected(
        &self,
        envelope: &Envelope<'_>,
        subject: &Subject,
        (id, selected): &(u64, Vec<(String, i32)>),
        faults: &mut Faults,
    ) {
        let rules = self.rules.lock();
        if let Some(active) = rules.iter().find(|active| active.id == *id)
            && active.try_intercept(envelope, subject)
        {
            faults.add_from_rule(&active.rule, &active.removal, selected);
        }
    }

    fn apply_rules_by_action(
        &self,
        envelope: &Envelope<'_>,
        subject: &Subject,
        includes_action: fn(InterceptionAction) -> bool,
    ) -> Faults {
        let mut faults = Faults::default();
        // The lock is held throughout, so that two shards cannot both use the last of a rule's `times`.
        for active in self.rules.lock().iter() {
            let applies = includes_action(active.rule.action) && !active.rule.needs_selection;
            if applies && active.try_intercept(envelope, subject) {
                faults.add_from_rule(&active.rule, &active.removal, &[]);
            }
        }
        faults
    }

    fn drop_removed_rules(&self) {
        let mut rules = self.rules.lock();
        rules.retain(|active| !active.removal.is_removed());
        self.has_rules.store(!rules.is_empty(), Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use chronik_metadata::MetaImage;
    use chronik_wire::api::ApiKey;
    use chronik_wire::error_code::ErrorCode;
    use chronik_wire::error_response::TopicNameOrId;

    use super::super::rule::Chance;
    use super::InterceptionAction::{Close, FailAfterServing, Reject};
    use super::*;

    fn rule_for_api(api: ApiKey) -> InterceptionRule {
        InterceptionRule { api: Some(api.into()), ..InterceptionRule::default() }
    }

    fn envelope(node: i32, api: ApiKey) -> Envelope<'static> {
        Envelope {
            api: api.into(),
            version: 9,
            client_id: Some("app"),
            node: NodeId(node),
            wall_ms: 0,
            now_us: 700,
        }
    }

    /// Returns the faults of a request for partition 0 of each topic.
    fn faults_for_request(rules: &Interceptions, node: i32, api: ApiKey, topics: &[&str]) -> Faults {
        let (mut subject, image) = (Subject::default(), MetaImage::default());
        for topic in topics {
            subject.add_partitions(&image, &TopicNameOrId::Name((*topic).to_owned()), vec![0]);
        }
        rules.apply_rules(&envelope(node, api), &subject)
    }

    #[test]
    fn rule_intercepts_matching_requests_until_it_is_exhausted() {
        let rules = Arc::new(Interceptions::default());
        assert!(rules.is_empty());
        let orders = InterceptionRule {
            topic: Some("orders".to_owned()),
            node: Some(NodeId(2)),
            times: Some(1),
            action: Reject(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            ..rule_for_api(ApiKey::Produce)
        };
        let orders = rules.add_rule(orders).expect("valid");
        for (node, api, topic) in
            [(1, ApiKey::Produce, "orders"), (2, ApiKey::Fetch, "orders"), (2, ApiKey::Produce, "other")]
        {
            assert!(!faults_for_request(&rules, node, api, &[topic]).has_errors());
        }
        assert_eq!((orders.intercepted_count(), orders.is_active()), (0, true));
        let faults = faults_for_request(&rules, 2, ApiKey::Produce, &["orders", "other"]);
        assert_eq!(faults.error_for("orders", Some(0)), Some(ErrorCode::NOT_LEADER_OR_FOLLOWER));
        assert!(faults.rejects("orders", Some(0)) && !faults.rejects("other", Some(0)));
        assert!(!faults_for_request(&rules, 2, ApiKey::Produce, &["orders"]).has_errors());
        assert_eq!((orders.intercepted_count(), orders.is_active()), (1, false));
    }

    #[test]
    fn delays_add_up_and_the_oldest_rejection_prevails() {
        let rules = Arc::new(Interceptions::default());
        let add = |action, delay_ms| {
            rules
                .add_rule(InterceptionRule { action, delay_ms, ..rule_for_api(ApiKey::Heartbeat) })
                .expect("valid")
        };
        let late = add(FailAfterServing(ErrorCode::REQUEST_TIMED_OUT), 0);
        let first = add(Reject(ErrorCode::REBALANCE_IN_PROGRESS), 5);
        let second = add(Reject(ErrorCode::UNKNOWN_MEMBER_ID), 7);
        let faults = faults_for_request(&rules, 1, ApiKey::Heartbeat, &[]);
        assert_eq!(
            (faults.delays.total_ms(), faults.whole_request_error()),
            (12, Some(ErrorCode::REBALANCE_IN_PROGRESS))
        );
        first.remove();
        let faults = faults_for_request(&rules, 1, ApiKey::Heartbeat, &[]);
        assert_eq!(faults.whole_request_error(), Some(ErrorCode::UNKNOWN_MEMBER_ID));
        rules.clear();
        assert!(rules.is_empty() && !second.is_active());
        assert_eq!(late.intercepted_count(), 2);
    }

    #[test]
    fn rule_is_used_up_when_the_delay_of_its_last_request_ends() {
        let rules = Arc::new(Interceptions::default());
        let rule =
            InterceptionRule { times: Some(2), delay_ms: 3, added_us: 200, ..rule_for_api(ApiKey::Fetch) };
        let twice = rules.add_rule(rule).expect("valid");
        faults_for_request(&rules, 1, ApiKey::Fetch, &[]);
        assert_eq!(twice.used_up_after_us(), None);
        faults_for_request(&rules, 1, ApiKey::Fetch, &[]);
        assert_eq!(twice.used_up_after_us(), Some(3_500));
    }

    #[test]
    fn sampling_follows_the_probability_and_the_request_log_is_bounded() {
        let rules = Arc::new(Interceptions::default());
        let chance = Some(Chance { probability: 0.25, seed: 1 });
        let sampled =
            rules.add_rule(InterceptionRule { chance, ..rule_for_api(ApiKey::Fetch) }).expect("valid");
        for _ in 0..8_000 {
            faults_for_request(&rules, 1, ApiKey::Fetch, &[]);
        }
        assert!((1_850..2_150).contains(&sampled.intercepted_count()), "{}", sampled.intercepted_count());
        assert_eq!(sampled.intercepted_requests().len(), limits::INTERCEPTED_REQUESTS_MAX);
    }

    #[test]
    fn a_closed_request_does_not_use_up_other_rules() {
        let rules = Arc::new(Interceptions::default());
        let counted = rules.add_rule(rule_for_api(ApiKey::Fetch)).expect("valid");
        let closing =
            rules.add_rule(InterceptionRule { action: Close, ..rule_for_api(ApiKey::Fetch) }).expect("valid");
        assert!(rules.should_close(&envelope(1, ApiKey::Fetch)));
        assert_eq!((counted.intercepted_count(), closing.intercepted_count()), (0, 1));
    }

    #[test]
    fn only_the_newest_client_ids_are_kept() {
        let rules = Interceptions::default();
        (0..=limits::KNOWN_CLIENT_IDS_MAX).for_each(|id| rules.note_client_id(&id.to_string()));
        rules.note_client_id(&"x".repeat(limits::KNOWN_CLIENT_ID_BYTES_MAX + 1));
        let known = rules.client_ids();
        assert_eq!((known.len(), known[0].as_str()), (limits::KNOWN_CLIENT_IDS_MAX, "1"));
    }

    #[test]
    fn invalid_rules_are_rejected() {
        let rules = Arc::new(Interceptions::default());
        let heartbeat = InterceptionRule { topic: Some("t".to_owned()), ..rule_for_api(ApiKey::Heartbeat) };
        assert_eq!(
            rules.add_rule(heartbeat).expect_err("invalid"),
            InterceptionError::NoSuchField { api: ApiKey::Heartbeat, field: "topic" }
        );
        let slow = InterceptionRule { delay_ms: u64::MAX, ..rule_for_api(ApiKey::Fetch) };
        assert_eq!(
            rules.add_rule(slow).expect_err("invalid"),
            InterceptionError::DelayTooLong { delay_ms: u64::MAX }
        );
        for _ in 0..limits::INTERCEPTIONS_MAX {
            rules
                .add_rule(InterceptionRule { times: Some(1), ..rule_for_api(ApiKey::Fetch) })
                .expect("valid");
        }
        assert_eq!(
            rules.add_rule(rule_for_api(ApiKey::Fetch)).expect_err("invalid"),
            InterceptionError::TooManyRules
        );
        faults_for_request(&rules, 1, ApiKey::Fetch, &[]);
        rules.add_rule(rule_for_api(ApiKey::Fetch)).expect("exhausted rules free their slots");
    }
}
