//! Tests the checker against the model broker. A generated history must have no anomalies, and every anomaly
//! that a test injects into it must be detected.

use chronik_history::model::{Options, generate};
use chronik_history::{
    Call, Event, FetchResult, History, InitArgs, InitResult, Isolation, Operation, Record, Rule, SendResult,
    Status, check,
};
use proptest::prelude::*;

fn any_options() -> impl Strategy<Value = Options> {
    (any::<u64>(), 50_usize..800, 1_usize..4, any::<bool>()).prop_map(
        |(seed, events, partitions, transactions)| Options { seed, events, partitions, transactions },
    )
}

/// Returns the indexes of the events that satisfy `predicate`.
fn matching_indexes(history: &History, predicate: impl Fn(&Event) -> bool) -> Vec<usize> {
    (0..history.events.len()).filter(|index| predicate(&history.events[*index])).collect()
}

/// Selects one of the candidates by `seed`, or returns `None` if there are none.
fn pick(candidates: &[usize], seed: u64) -> Option<usize> {
    (!candidates.is_empty()).then(|| candidates[(seed % candidates.len() as u64) as usize])
}

fn fetch_result(event: &Event) -> Option<&FetchResult> {
    match &event.operation {
        Operation::Fetch(Call { result: Some(result), .. })
            if event.is_ok() && result.preferred.is_none() =>
        {
            Some(result)
        }
        _ => None,
    }
}

fn fetch_result_mut(event: &mut Event) -> &mut FetchResult {
    match &mut event.operation {
        Operation::Fetch(Call { result: Some(result), .. }) => result,
        other => panic!("{other:?}"),
    }
}

/// Returns the highest end offset that was acknowledged in the event's partition before the event was
/// invoked.
fn acknowledged_end_before(history: &History, event: &Event) -> i64 {
    let end = |send: &Event| match &send.operation {
        Operation::Send(Call { args, result: Some(SendResult { offset: Some(offset) }) })
            if send.is_ok() && send.key == event.key && send.returned_ns < Some(event.invoked_ns) =>
        {
            Some(offset + args.values.len() as i64)
        }
        _ => None,
    };
    history.events.iter().filter_map(end).max().unwrap_or(0)
}

/// Injects one kind of anomaly into a history. Returns the rules of which the checker must report at least
/// one, or `None` if the history has no suitable event.
type InjectAnomaly = fn(&mut History, u64) -> Option<&'static [Rule]>;

fn inject_stale_watermark(history: &mut History, seed: u64) -> Option<&'static [Rule]> {
    let candidates = matching_indexes(history, |event| {
        fetch_result(event).is_some() && acknowledged_end_before(history, event) > 0
    });
    let index = pick(&candidates, seed)?;
    let end = acknowledged_end_before(history, &history.events[index]) - 1;
    let result = fetch_result_mut(&mut history.events[index]);
    (result.hw, result.lso) = (Some(end), Some(end.min(result.lso?)));
    result.records.clear();
    result.next = None;
    Some(&[Rule::StaleRead])
}

fn inject_false_empty_fetch(history: &mut History, seed: u64) -> Option<&'static [Rule]> {
    let candidates = matching_indexes(history, |event| match &event.operation {
        Operation::Fetch(call) => {
            call.args.isolation == Isolation::ReadUncommitted
                && fetch_result(event).is_some()
                && call.args.offset < acknowledged_end_before(history, event)
        }
        _ => false,
    });
    let index = pick(&candidates, seed)?;
    let result = fetch_result_mut(&mut history.events[index]);
    result.records.clear();
    result.next = None;
    Some(&[Rule::FalseEmpty])
}

fn inject_gap_in_response(history: &mut History, seed: u64) -> Option<&'static [Rule]> {
    let candidates = matching_indexes(history, |event| {
        matches!(&event.operation, Operation::Fetch(call) if call.args.isolation == Isolation::ReadUncommitted)
            && fetch_result(event).is_some_and(|result| result.records.len() > 2)
    });
    let index = pick(&candidates, seed)?;
    fetch_result_mut(&mut history.events[index]).records.remove(1);
    Some(&[Rule::PollSkip, Rule::LostWrite])
}

fn inject_unknown_value(history: &mut History, seed: u64) -> Option<&'static [Rule]> {
    let candidates = matching_indexes(history, |event| {
        fetch_result(event).is_some_and(|result| !result.records.is_empty())
    });
    let index = pick(&candidates, seed)?;
    fetch_result_mut(&mut history.events[index]).records[0].value = "from nowhere".into();
    Some(&[Rule::Garbage])
}

fn inject_swapped_values(history: &mut History, seed: u64) -> Option<&'static [Rule]> {
    let candidates =
        matching_indexes(history, |event| fetch_result(event).is_some_and(|result| result.records.len() > 1));
    let index = pick(&candidates, seed)?;
    let records = &mut fetch_result_mut(&mut history.events[index]).records;
    let first = records[0].value.clone();
    records[0].value = std::mem::replace(&mut records[1].value, first);
    Some(&[Rule::InconsistentOffset, Rule::NonmonotonicSend, Rule::Duplicate])
}

fn inject_repeated_record(history: &mut History, seed: u64) -> Option<&'static [Rule]> {
    let candidates = matching_indexes(history, |event| {
        fetch_result(event).is_some_and(|result| !result.records.is_empty())
    });
    let index = pick(&candidates, seed)?;
    let result = fetch_result_mut(&mut history.events[index]);
    let last = result.records.last()?.clone();
    result.records.push(Record { offset: last.offset + 1, ..last });
    Some(&[Rule::Duplicate, Rule::InconsistentOffset])
}

fn inject_lost_write(history: &mut History, seed: u64) -> Option<&'static [Rule]> {
    // Below the log start offset, a lost record is indistinguishable from a deleted one.
    let log_start = |key: &str| {
        let results = history.events.iter().filter(|event| &*event.key == key).filter_map(fetch_result);
        results.filter_map(|result| result.log_start).max().unwrap_or(0)
    };
    let candidates = matching_indexes(history, |event| match &event.operation {
        Operation::Send(Call { args, result: Some(SendResult { offset: Some(offset) }) }) => {
            event.is_ok() && args.transaction.is_none() && *offset >= log_start(&event.key)
        }
        _ => false,
    });
    let index = pick(&candidates, seed)?;
    let Operation::Send(call) = &history.events[index].operation else { return None };
    let value = call.args.values[0].clone();
    for event in &mut history.events {
        match &mut event.operation {
            Operation::Fetch(Call { result: Some(result), .. }) => {
                result.records.retain(|record| record.value != value)
            }
            Operation::Dump(Call { result: Some(result), .. }) => {
                result.records.retain(|record| record.value != value)
            }
            _ => {}
        }
    }
    Some(&[Rule::LostWrite, Rule::Unseen])
}

fn inject_aborted_read(history: &mut History, seed: u64) -> Option<&'static [Rule]> {
    let was_read = |name: &str| {
        let mut sent = history.events.iter().filter_map(|event| match &event.operation {
            Operation::Send(call) if call.args.transaction.as_deref() == Some(name) => {
                Some((event, &call.args.values))
            }
            _ => None,
        });
        sent.any(|(send, values)| {
            history.events.iter().any(|event| {
                matches!(&event.operation, Operation::Fetch(call) if call.args.isolation == Isolation::ReadCommitted)
                    && event.key == send.key
                    && fetch_result(event).is_some_and(|result| {
                        result.records.iter().any(|record| values.contains(&record.value))
                    })
            })
        })
    };
    let candidates = matching_indexes(history, |event| match &event.operation {
        Operation::End(call) => call.args.commit && event.is_ok() && was_read(&call.args.transaction),
        _ => false,
    });
    let index = pick(&candidates, seed)?;
    if let Operation::End(call) = &mut history.events[index].operation {
        call.args.commit = false;
    }
    Some(&[Rule::G1a])
}

fn inject_diverging_dump(history: &mut History, seed: u64) -> Option<&'static [Rule]> {
    let candidates = matching_indexes(history, |event| {
        matches!(
            &event.operation,
            Operation::Dump(Call { result: Some(result), .. }) if !result.records.is_empty()
        )
    });
    let index = pick(&candidates, seed)?;
    if let Operation::Dump(Call { result: Some(result), .. }) = &mut history.events[index].operation {
        result.records.pop();
    }
    Some(&[Rule::ReplicaDivergence])
}

fn inject_rejected_but_stored_send(history: &mut History, seed: u64) -> Option<&'static [Rule]> {
    let read: std::collections::BTreeSet<String> = history
        .events
        .iter()
        .filter_map(fetch_result)
        .flat_map(|result| result.records.iter().map(|record| record.value.to_string()))
        .collect();
    let candidates = matching_indexes(history, |event| match &event.operation {
        Operation::Send(call) => event.is_ok() && read.contains(call.args.values[0].as_str()),
        _ => false,
    });
    let index = pick(&candidates, seed)?;
    let event = &mut history.events[index];
    (event.status, event.error) = (Status::Fail, [6, 19, 56][(seed % 3) as usize]);
    Some(&[Rule::WrongCode])
}

fn inject_lost_commit(history: &mut History, seed: u64) -> Option<&'static [Rule]> {
    let candidates = matching_indexes(history, |event| {
        let returned_before = |commit: &Event| {
            matches!(commit.operation, Operation::Commit(_))
                && commit.is_ok()
                && commit.key == event.key
                && commit.returned_ns < Some(event.invoked_ns)
        };
        matches!(event.operation, Operation::OffsetFetch(_)) && history.events.iter().any(returned_before)
    });
    let index = pick(&candidates, seed)?;
    if let Operation::OffsetFetch(Call { result: Some(result), .. }) = &mut history.events[index].operation {
        result.offset = -1;
    }
    Some(&[Rule::OffsetRegress])
}

fn inject_late_response(history: &mut History, seed: u64) -> Option<&'static [Rule]> {
    let index = pick(&matching_indexes(history, |event| fetch_result(event).is_some()), seed)?;
    let event = &mut history.events[index];
    event.returned_ns = event.returned_ns.map(|returned_ns| returned_ns + 1_500_000_000);
    Some(&[Rule::LateAnswer])
}

fn inject_missing_topic(history: &mut History, seed: u64) -> Option<&'static [Rule]> {
    let index =
        pick(&matching_indexes(history, |event| matches!(event.operation, Operation::Meta(_))), seed)?;
    if let Operation::Meta(Call { result: Some(result), .. }) = &mut history.events[index].operation {
        result.topics.clear();
    }
    Some(&[Rule::MetaRegress])
}

fn inject_premature_high_watermark(history: &mut History, seed: u64) -> Option<&'static [Rule]> {
    let has_later_send = |event: &Event| {
        history.events.iter().any(|send| {
            matches!(&send.operation, Operation::Send(Call { args, .. }) if args.acks == -1)
                && send.is_ok()
                && send.key == event.key
                && Some(send.invoked_ns) > event.returned_ns
        })
    };
    let candidates =
        matching_indexes(history, |event| fetch_result(event).is_some() && has_later_send(event));
    let index = pick(&candidates, seed)?;
    let result = fetch_result_mut(&mut history.events[index]);
    result.hw = Some(1_000_000);
    Some(&[Rule::Phantom])
}

fn inject_zombie_write(history: &mut History, seed: u64) -> Option<&'static [Rule]> {
    let in_transaction = |event: &Event| match &event.operation {
        Operation::Send(Call { args, .. }) => event.is_ok() && args.transaction.is_some(),
        _ => false,
    };
    let index = pick(&matching_indexes(history, in_transaction), seed)?;
    let (client, invoked_ns) = (history.events[index].client.clone(), history.events[index].invoked_ns);
    let args = InitArgs { transactional_id: Some(client), bound_ms: None };
    let result = Some(InitResult { id: 1_000_000, epoch: 0 });
    let init = Operation::Init(Call { args, result });
    let mut event = Event::new_pending(invoked_ns - 1, "another", "", init);
    (event.returned_ns, event.status) = (Some(invoked_ns - 1), Status::Ok);
    history.push(event);
    Some(&[Rule::Zombie])
}

const INJECTORS: [(&str, InjectAnomaly); 15] = [
    ("stale watermark", inject_stale_watermark),
    ("false empty", inject_false_empty_fetch),
    ("gap in a response", inject_gap_in_response),
    ("unknown value", inject_unknown_value),
    ("swapped values", inject_swapped_values),
    ("repeated record", inject_repeated_record),
    ("lost write", inject_lost_write),
    ("aborted read", inject_aborted_read),
    ("diverging dump", inject_diverging_dump),
    ("rejected but stored", inject_rejected_but_stored_send),
    ("lost commit", inject_lost_commit),
    ("late response", inject_late_response),
    ("missing topic", inject_missing_topic),
    ("premature high watermark", inject_premature_high_watermark),
    ("zombie write", inject_zombie_write),
];

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn test_histories_of_a_correct_broker_have_no_anomalies(options in any_options()) {
        let report = check(&generate(&options));
        prop_assert!(report.is_clean(), "{options:?}: {report}");
    }

    #[test]
    fn test_every_injected_anomaly_is_detected(options in any_options(), seed in any::<u64>()) {
        for (name, inject) in INJECTORS {
            let mut history = generate(&options);
            let Some(rules) = inject(&mut history, seed) else { continue };
            let report = check(&history);
            prop_assert!(
                rules.iter().any(|rule| report.violations_of(*rule) > 0),
                "{name} was not found by {rules:?}: {options:?} {seed}: {report}"
            );
        }
    }
}

/// Numbers at or near the limits of their integer types.
const EXTREMES: [&str; 6] =
    ["0", "1", "2147483647", "9223372036854775807", "4294967296", "9223372036854775806"];

/// Replaces about one in `one_in` numbers with an extreme value. Lines that no longer parse as events are
/// dropped.
fn with_extreme_numbers(history: &History, seed: u64, one_in: u64) -> History {
    let mut written = Vec::new();
    history.write(&mut written).expect("writing to a Vec cannot fail");
    let text = String::from_utf8(written).expect("JSON is UTF-8");
    let mut state = seed | 1;
    let mut random = move || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        state >> 33
    };
    let mut events = Vec::new();
    for line in text.lines() {
        let mut changed = String::new();
        let mut rest = line;
        while let Some(begin) = rest.find(|character: char| character.is_ascii_digit()) {
            let (before, number) = rest.split_at(begin);
            let end = number.find(|character: char| !character.is_ascii_digit()).unwrap_or(number.len());
            let is_changed = before.ends_with([':', ',', '[']) && random() % one_in == 0;
            changed.push_str(before);
            changed.push_str(if is_changed { EXTREMES[(random() % 6) as usize] } else { &number[..end] });
            rest = &number[end..];
        }
        changed.push_str(rest);
        events.extend(History::read(changed.as_bytes()).map(|history| history.events).unwrap_or_default());
    }
    History { events }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn test_checker_does_not_panic_on_extreme_numbers(
        options in any_options(),
        seed in any::<u64>(),
        one_in in 2_u64..100,
    ) {
        let modified = with_extreme_numbers(&generate(&options), seed, one_in);
        let report = check(&modified);
        prop_assert_eq!(report.statistics.events, modified.events.len() as u64);
    }
}

/// `test_every_injected_anomaly_is_detected` skips injectors that find no suitable event, so it would pass
/// vacuously without this check.
#[test]
fn test_every_injector_applies_to_most_histories() {
    for (name, inject) in INJECTORS {
        let modified = (0..20)
            .filter(|seed| {
                let options = Options { seed: *seed, events: 2_000, ..Options::default() };
                inject(&mut generate(&options), *seed).is_some()
            })
            .count();
        assert!(modified >= 15, "{name}: {modified} of 20");
    }
}
