//! Compares what applications were told with the records that the final reads return.
//!
//! The history contains requests and responses. It shows neither the conclusions that a library draws from them nor the
//! deliveries of a share group.

use std::collections::{BTreeMap, BTreeSet};

use chronik_history::{Call, Event, History, Operation, Record, Text};

use super::TopicPartition;
use super::batches::Batch;
use crate::finding::{Fact, Finding};

/// What an application expects of a batch.
pub(super) enum Claim {
    /// The producer has reported it as delivered without a successful response.
    Stored { offset_min: i64, facts: Vec<Fact> },
    /// A retry got OUT_OF_ORDER_SEQUENCE_NUMBER after the producer ID may have expired. That is excused only if the retry
    /// was a duplicate, which the leader could no longer recognize.
    RejectedAsDuplicate { offset_min: i64, facts: Vec<Fact> },
    /// It is stored at most once, although OUT_OF_ORDER_SEQUENCE_NUMBER made the producer send it in a new epoch.
    NotDuplicated,
}

#[derive(Default)]
struct PartitionDeliveries {
    /// The claims, each with the first value of its batch.
    claims: Vec<(Text, Claim)>,
    /// The values that a share consumer has received.
    shared: BTreeSet<Text>,
    /// When the connections of share consumers failed during a fetch, in microseconds. As in Kafka, that may count as a
    /// delivery.
    lost_responses: Vec<u64>,
    /// The share-partition start offset, below which every record is acknowledged or archived.
    share_start: i64,
}

/// What the applications of a run were told, by partition key.
#[derive(Default)]
pub(super) struct Deliveries(BTreeMap<Text, PartitionDeliveries>);

impl Deliveries {
    fn of(&mut self, partition: &TopicPartition) -> &mut PartitionDeliveries {
        self.0.entry(partition.key.clone()).or_default()
    }

    pub(super) fn claim(&mut self, partition: &TopicPartition, batch: &Batch, claim: Claim) {
        self.of(partition).claims.extend(batch.values.first().map(|value| (value.clone(), claim)));
    }

    pub(super) fn record_shared<'a>(
        &mut self,
        partition: &TopicPartition,
        records: impl Iterator<Item = &'a Record>,
    ) {
        self.of(partition).shared.extend(records.map(|record| record.value.clone()));
    }

    pub(super) fn record_lost_response(&mut self, partition: &TopicPartition, now_us: u64) {
        self.of(partition).lost_responses.push(now_us);
    }

    pub(super) fn record_share_start(&mut self, partition: &TopicPartition, offset: i64) {
        let start = &mut self.of(partition).share_start;
        *start = offset.max(*start);
    }

    /// Discards what a restore of the cluster may have undone. The share consumers that it stops lose their responses.
    pub(super) fn rewind(&mut self, now_us: u64, share_consumers: usize) {
        for partition in self.0.values_mut() {
            (partition.claims, partition.share_start) = (Vec::new(), 0);
            partition.lost_responses.extend(vec![now_us; share_consumers]);
        }
    }

    /// Returns the violations. A history without a final phase has none.
    pub(super) fn check(&self, history: &History, delivery_limit: usize) -> Vec<Finding> {
        let is_phase = |event: &Event| matches!(event.operation, Operation::Phase(_));
        let Some(phase) = history.events.iter().position(is_phase) else { return Vec::new() };
        let mut findings = Vec::new();
        for (key, partition) in &self.0 {
            let Some(log) = FinalLog::read(key, &history.events[phase..]) else { continue };
            findings
                .extend(partition.claims.iter().filter_map(|(value, claim)| claim.check(key, value, &log)));
            findings.extend(partition.check_share_group(key, &log, history, delivery_limit));
        }
        findings
    }
}

/// The records of a partition at the end of a run.
#[derive(Default)]
struct FinalLog {
    start: i64,
    offsets: BTreeMap<Text, BTreeSet<i64>>,
}

impl FinalLog {
    /// Returns `None` if no replica of the partition was read.
    fn read(key: &Text, final_events: &[Event]) -> Option<FinalLog> {
        let mut log: Option<FinalLog> = None;
        for event in final_events.iter().filter(|event| event.key == *key && event.is_ok()) {
            let Operation::Fetch(Call { result: Some(result), .. }) = &event.operation else { continue };
            let log = log.get_or_insert_default();
            log.start = log.start.max(result.log_start.unwrap_or(0));
            for record in &result.records {
                log.offsets.entry(record.value.clone()).or_default().insert(record.offset);
            }
        }
        log
    }
}

impl Claim {
    fn check(&self, key: &Text, value: &Text, log: &FinalLog) -> Option<Finding> {
        match (self, log.offsets.get(value)) {
            (Claim::Stored { offset_min, facts }, None) if log.start <= *offset_min => {
                let text = format!(
                    "{value:?} was reported as delivered when the next batch succeeded, but {key} lacks it"
                );
                Some(Finding::new("lost-write", text).with_facts(facts.clone()))
            }
            (Claim::RejectedAsDuplicate { offset_min, facts }, None) if log.start <= *offset_min => {
                let text =
                    format!("a retry of {value:?} got OUT_OF_ORDER_SEQUENCE_NUMBER, and {key} lacks it");
                Some(Finding::new("out-of-sequence", text).with_facts(facts.clone()))
            }
            (Claim::NotDuplicated, Some(offsets)) if offsets.len() > 1 => {
                let text = format!(
                    "{value:?} was sent again in a new epoch, and {key} has it at the offsets {offsets:?}"
                );
                Some(Finding::new("duplicate", text).with_facts(vec![Fact::ResentAfterSequenceError]))
            }
            _ => None,
        }
    }
}

impl PartitionDeliveries {
    /// Reports each record that the group has passed without delivering it, unless clients have lost so many responses
    /// since it was sent that these alone reach the delivery limit.
    fn check_share_group(
        &self,
        key: &Text,
        log: &FinalLog,
        history: &History,
        delivery_limit: usize,
    ) -> Vec<Finding> {
        let mut findings = Vec::new();
        let mut checked = BTreeSet::new();
        for event in history.events.iter().filter(|event| self.share_start > 0 && event.key == *key) {
            let Operation::Send(Call { args, .. }) = &event.operation else { continue };
            let lost = self.lost_responses.iter().filter(|at_us| **at_us >= event.invoked_ns / 1_000).count();
            for value in
                args.values.iter().filter(|value| !self.shared.contains(*value) && checked.insert(*value))
            {
                let Some(&offset) = log.offsets.get(value).and_then(BTreeSet::first) else { continue };
                if !(log.start..self.share_start).contains(&offset) || lost >= delivery_limit {
                    continue;
                }
                let text = format!(
                    "the share group has passed {value:?} at offset {offset} of {key}, but no member received it; the \
                     delivery limit is {delivery_limit}, and {lost} responses were lost"
                );
                findings.push(Finding::new("undelivered", text));
            }
        }
        findings
    }
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use chronik_history::{FINAL_PHASE, FetchArgs, FetchResult, PhaseArgs, SendArgs, Status};
    use chronik_wire::types::TopicId;

    use super::*;

    fn partition() -> TopicPartition {
        TopicPartition::new(&Rc::from("topic"), TopicId::ZERO, 0)
    }

    /// Returns the rules that are violated if the final log has these values from offset `start` on.
    fn violated_rules(deliveries: &Deliveries, start: i64, values: &[&str]) -> Vec<String> {
        let values: Vec<Text> = values.iter().copied().map(Text::from).collect();
        let records = (start..).zip(values.clone()).map(Record::from).collect();
        let result = FetchResult { records, log_start: Some(start), ..FetchResult::default() };
        let mut history = History::default();
        for operation in [
            Operation::Send(Call::new(SendArgs { values, ..SendArgs::default() })),
            Operation::Phase(Call::new(PhaseArgs { name: FINAL_PHASE.into() })),
            Operation::Fetch(Call { args: FetchArgs::default(), result: Some(result) }),
        ] {
            history.push(Event {
                status: Status::Ok,
                ..Event::new_pending(5_000, "client", partition().key, operation)
            });
        }
        deliveries.check(&history, 2).into_iter().map(|finding| finding.rule).collect()
    }

    #[test]
    fn claimed_batch_must_be_stored_once_unless_it_was_deleted() {
        let batch = Batch { values: vec!["a".into()], producer: None, transaction: None, keyed: false };
        let mut deliveries = Deliveries::default();
        deliveries.claim(&partition(), &batch, Claim::Stored { offset_min: 0, facts: Vec::new() });
        deliveries.claim(&partition(), &batch, Claim::NotDuplicated);
        assert!(violated_rules(&deliveries, 0, &["a", "b"]).is_empty());
        assert!(violated_rules(&deliveries, 1, &["b"]).is_empty());
        assert_eq!(violated_rules(&deliveries, 0, &["b"]), ["lost-write"]);
        assert_eq!(violated_rules(&deliveries, 0, &["a", "a"]), ["duplicate"]);
    }

    #[test]
    fn only_lost_responses_up_to_the_delivery_limit_excuse_a_skipped_record() {
        let mut deliveries = Deliveries::default();
        deliveries.record_shared(&partition(), [Record::from((1, "b".into()))].iter());
        deliveries.record_share_start(&partition(), 2);
        // The first response was lost before the records were sent.
        for at_us in [1, 6, 7] {
            assert_eq!(violated_rules(&deliveries, 0, &["a", "b", "c"]), ["undelivered"]);
            deliveries.record_lost_response(&partition(), at_us);
        }
        assert!(violated_rules(&deliveries, 0, &["a", "b", "c"]).is_empty());
    }
}
