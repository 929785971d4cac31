//! Detects fenced producers whose requests still succeed (rule `zombie`).
//!
//! A successful InitProducerId request replaces the previous producer with the same transactional id: its
//! open transaction is aborted and its epoch is fenced. No transactional request that the old producer sends
//! after that response may succeed. In addition, no two InitProducerId responses may return the same producer
//! id and epoch.
//!
//! A transaction is attributed to the latest producer of the client that began it.

use std::collections::BTreeMap;

use foldhash::HashMap;

use super::findings::{Explanation, Findings};
use super::indexed_history::{EventId, IndexedHistory};
use super::values::{SendOutcome, send_outcome};
use crate::event::Event;
use crate::operation::{Call, Operation};
use crate::report::Rule;
use crate::text::Text;

/// One instance of a transactional producer, created by a successful InitProducerId request.
#[derive(Debug, Clone, Copy)]
struct ProducerInstance {
    init: EventId,
    invoked_ns: u64,
    returned_ns: u64,
}

/// The producer instances of one transactional id.
#[derive(Debug, Default)]
struct ProducerInstances {
    /// Sorted by invocation time.
    all: Vec<ProducerInstance>,
    /// Element `i` is the instance in `all[i..]` whose InitProducerId request returned first.
    earliest_returned: Vec<ProducerInstance>,
}

impl ProducerInstances {
    fn build_index(&mut self) {
        let mut first = None;
        self.earliest_returned = self
            .all
            .iter()
            .rev()
            .map(|producer| {
                let earliest =
                    first.filter(|first: &ProducerInstance| first.returned_ns <= producer.returned_ns);
                *first.insert(earliest.unwrap_or(*producer))
            })
            .collect();
        self.earliest_returned.reverse();
    }

    /// Returns the first instance that definitely replaced `producer`: the earliest to return among those
    /// that were invoked after `producer` returned.
    fn replaced_by(&self, producer: &ProducerInstance) -> Option<&ProducerInstance> {
        let later = self.all.partition_point(|other| other.invoked_ns <= producer.returned_ns);
        self.earliest_returned.get(later)
    }
}

/// Checks that fenced producers are rejected, for all transactional ids.
pub(super) fn check_zombies(findings: &mut Findings<'_, '_>, history: &IndexedHistory<'_>) {
    check_epochs_are_unique(findings, history);
    let producers = collect_producers(history);
    if producers.is_empty() {
        return;
    }
    let mut current: BTreeMap<(&str, &str, &str), ProducerInstance> = BTreeMap::new();
    let mut owners: HashMap<&Text, (&str, ProducerInstance)> = HashMap::default();
    for &id in &history.in_order {
        let event = history.event(id);
        match &event.operation {
            Operation::Init(call) => {
                let (Some(name), Some(producer)) =
                    (&call.args.transactional_id, producer_instance(event, id))
                else {
                    continue;
                };
                current.insert((&event.process, &event.client, name), producer);
            }
            Operation::Begin(call) => {
                let name: &str = &call.args.transactional_id;
                let Some(owner) = current.get(&(&*event.process, &*event.client, name)) else { continue };
                if owner.returned_ns <= event.invoked_ns {
                    owners.insert(&call.args.transaction, (name, *owner));
                }
            }
            _ => {
                let Some((name, owner)) =
                    transaction_of_successful_request(event).and_then(|name| owners.get(name))
                else {
                    continue;
                };
                let Some(newer) = producers.get(name).and_then(|all| all.replaced_by(owner)) else {
                    continue;
                };
                if newer.returned_ns < event.invoked_ns {
                    report_zombie(findings, event, &[owner.init, newer.init, id], name);
                }
            }
        }
    }
}

fn collect_producers<'a>(history: &IndexedHistory<'a>) -> BTreeMap<&'a str, ProducerInstances> {
    let mut producers: BTreeMap<&str, ProducerInstances> = BTreeMap::new();
    for &id in &history.in_order {
        let event = history.event(id);
        let Operation::Init(call) = &event.operation else { continue };
        if let (Some(name), Some(producer)) = (&call.args.transactional_id, producer_instance(event, id)) {
            producers.entry(name).or_default().all.push(producer);
        }
    }
    producers.values_mut().for_each(ProducerInstances::build_index);
    producers
}

fn producer_instance(event: &Event, init: EventId) -> Option<ProducerInstance> {
    let returned_ns = event.returned_ns.filter(|_| event.is_ok())?;
    Some(ProducerInstance { init, invoked_ns: event.invoked_ns, returned_ns })
}

/// Returns the name of the event's transaction if the event is a successful request that a broker must reject
/// from a fenced producer.
fn transaction_of_successful_request(event: &Event) -> Option<&Text> {
    match &event.operation {
        Operation::Send(Call { args, .. }) if send_outcome(event, args) == SendOutcome::Acknowledged => {
            args.transaction.as_ref()
        }
        Operation::End(Call { args, .. }) if event.is_ok() => Some(&args.transaction),
        Operation::TxnOffsetCommit(Call { args, .. }) if event.is_ok() => Some(&args.transaction),
        _ => None,
    }
}

fn report_zombie(findings: &mut Findings<'_, '_>, event: &Event, events: &[EventId], transactional_id: &str) {
    findings.report(Rule::Zombie, &event.key, events, || Explanation {
        what: format!(
            "A {} request with transactional id {transactional_id:?} succeeded after its producer was replaced",
            event.operation.name()
        ),
        expected: "error 90, or 47 for old requests: the epoch is fenced".to_owned(),
    });
}

/// Checks that no two InitProducerId responses returned the same producer id and epoch.
fn check_epochs_are_unique(findings: &mut Findings<'_, '_>, history: &IndexedHistory<'_>) {
    let mut assigned: BTreeMap<(i64, i16), EventId> = BTreeMap::new();
    for &id in &history.in_order {
        let event = history.event(id);
        let Operation::Init(Call { result: Some(result), .. }) = &event.operation else { continue };
        if !event.is_ok() {
            continue;
        }
        let Some(before) = assigned.insert((result.id, result.epoch), id) else { continue };
        findings.report(Rule::Zombie, &Text::default(), &[before, id], || Explanation {
            what: format!(
                "Producer id {} with epoch {} was assigned to two producers",
                result.id, result.epoch
            ),
            expected: "a distinct producer id or epoch for each producer".to_owned(),
        });
    }
}
