//! Executes the commands of a script on a cluster of three nodes, and turns the resulting messages, responses
//! and state changes into trace lines.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_log::{Entry, EntryKind, LogConfig, UnsyncedPolicy};
use chronik_replica::*;
use chronik_wire::types::{NodeId, Offset};
use raft::eraftpb::MessageType;

use super::trace::{MessageFormatter, NodeState, collapse_duplicates};
use chronik_replica::testing::{
    Envelope, GateReceiver, KEY, NO_DEADLINE, World, batch, end_marker, transactional_batch, values_of,
};

/// The number of ticks after which an `until` command gives up.
const TIMEOUT_TICKS: usize = 1_000;

/// Options for running a script.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RunOptions {
    /// The mode of the read gate. Switching it off shows which scripts depend on it.
    pub(crate) gate: GateMode,
}

/// The pending reads of one `ask` command.
struct PendingReads {
    name: String,
    node: i32,
    gates: Vec<GateReceiver>,
}

struct PendingAppend {
    name: String,
    response: AppendReceiver,
}

pub(super) struct ScriptRunner {
    options: RunOptions,
    world: World,
    formatter: MessageFormatter,
    states: BTreeMap<i32, NodeState>,
    readers: Vec<PendingReads>,
    appends: Vec<PendingAppend>,
    /// The numbers of `ask` commands and of appends so far, which are used to name them in the trace.
    ask_count: usize,
    append_count: usize,
}

impl ScriptRunner {
    pub(super) fn new(options: RunOptions) -> ScriptRunner {
        ScriptRunner {
            options,
            world: World::new(0),
            formatter: MessageFormatter::default(),
            states: BTreeMap::new(),
            readers: Vec::new(),
            appends: Vec::new(),
            ask_count: 0,
            append_count: 0,
        }
    }

    /// Executes the commands of one block and returns their trace.
    pub(super) fn run(&mut self, commands: &[String]) -> String {
        let mut lines = Vec::new();
        for command in commands {
            let words: Vec<&str> = command.split_whitespace().collect();
            let output = self.run_command(&words).unwrap_or_else(|| panic!("no such command: `{command}`"));
            let journal = self.world.journal.as_mut().map(std::mem::take).unwrap_or_default();
            lines.extend(
                journal
                    .iter()
                    .filter_map(|(delivery, envelope)| self.formatter.format_message(*delivery, envelope)),
            );
            self.collect_responses(&mut lines);
            lines.extend(output);
        }
        self.append_state_changes(&mut lines);
        collapse_duplicates(&lines)
    }

    /// Executes one command and returns its direct output. Returns `None` if the command is unknown or
    /// malformed.
    fn run_command(&mut self, words: &[&str]) -> Option<Vec<String>> {
        let (name, rest) = words.split_first()?;
        let node = || rest.first()?.parse::<i32>().ok();
        let second = || rest.get(1)?.parse::<i64>().ok();
        match *name {
            "cluster" => self.start_cluster(rest),
            "append" => self.append(node()?, &rest[1..]),
            "write" => {
                self.append_transactional(node()?, second()?, rest.get(2)?.parse().ok()?, rest.get(3)?)
            }
            "end" => self.end_transaction(node()?, second()?, *rest.get(2)? == "commit"),
            "show" => return Some(vec![self.format_committed_values(node()?)]),
            "ask" => self.start_reads(node()?, &rest[1..]),
            "tick" => self.world.run_ticks(node()? as usize),
            "until" => return self.tick_until(rest),
            "pause" => self.advance_clock_and_tick_node(node()?, second()? as u64),
            "isolate" => self.world.isolate(node()?),
            "cut" => self.world.cut_link_one_way(node()?, second()? as i32),
            "heal" => self.world.heal_network(),
            "hang" => drop(self.world.no_ticks.insert(NodeId(node()?))),
            "unhang" => drop(self.world.no_ticks.remove(&NodeId(node()?))),
            "hold" => self.hold_messages(node()?, second()? as i32, rest.get(2)?)?,
            "release" => self.world.release_held_messages(),
            "repeat" => self.deliver_copies_of_held(),
            "crash" => self.world.crash(node()?, parse_unsynced_policy(&rest[1..])?),
            "restart" => self.world.restart(node()?),
            "say-down" => self.world.notify_peer_down(node()?, true),
            "transfer" => self.world.host(node()?).transfer_leader(KEY, NodeId(second()? as i32)).unwrap(),
            "hold-syncs" => self.world.node(node()?).hold_syncs = true,
            "free-syncs" => self.world.node(node()?).hold_syncs = false,
            "fail-sync" => self.world.node(node()?).disk.fail_next_syncs(1),
            "fill-disk" => {
                let disk = &self.world.node(node()?).disk;
                disk.set_quota(Some(disk.used_bytes()));
            }
            "free-disk" => self.world.node(node()?).disk.set_quota(None),
            "drop-records" => self.world.host(node()?).move_log_start(KEY, Offset(second()?)).unwrap(),
            "log" => return Some(self.format_log(node()?)),
            "count" => return self.format_counters(node()?, &rest[1..]),
            _ => return None,
        }
        if !rest.contains(&"unsettled") {
            self.world.settle();
        }
        Some(Vec::new())
    }

    // ---- commands

    /// `cluster [rounds-only] [deferred-sync] [small-segments] [holding VALUE...]`: starts three nodes, led by node 1, and
    /// produces the given values.
    fn start_cluster(&mut self, options: &[&str]) {
        let gate = match self.options.gate {
            GateMode::On if options.contains(&"rounds-only") => GateMode::RoundsOnly,
            gate => gate,
        };
        let sync = if options.contains(&"deferred-sync") { SyncMode::Deferred } else { SyncMode::Inline };
        self.world = World::with_config(3, |config| HostConfig { sync, faults: Faults { gate }, ..config });
        if options.contains(&"small-segments") {
            self.world.log_config = Arc::new(LogConfig { segment_bytes: 4 * 1024, ..LogConfig::default() });
        }
        self.world.create_on_all_nodes(KEY, TopicSettings::default());
        self.world.tick_until("node 1 leads", |world| world.established_leader(KEY) == Some(NodeId(1)));
        let values = options.iter().skip_while(|word| **word != "holding").skip(1);
        for value in values {
            self.world.produce(1, batch(&[value])).unwrap();
        }
        self.world.settle();
        self.world.journal = Some(Vec::new());
    }

    /// `append NODE VALUE...`: appends one batch with one record per value. `append NODE filling COUNT`
    /// produces `COUNT` batches of one kilobyte, which are left out of the trace.
    fn append(&mut self, node: i32, words: &[&str]) {
        if let ["filling", count] = words {
            let filler = "x".repeat(1_000);
            for _ in 0..count.parse::<usize>().unwrap() {
                self.world.produce(node, batch(&[&filler])).unwrap();
            }
            // Discard the messages of the filler batches, which would clutter the trace.
            self.world.journal = Some(Vec::new());
            return;
        }
        self.append_count += 1;
        let name = format!("append {}", self.append_count);
        let response = self.world.append(node, batch(words));
        self.appends.push(PendingAppend { name, response });
    }

    /// `write NODE PRODUCER SEQUENCE VALUE`: appends one record of a producer's transaction.
    fn append_transactional(&mut self, node: i32, producer: i64, sequence: i32, value: &str) {
        self.append_count += 1;
        let name = format!("append {}", self.append_count);
        let response = self.world.append(node, transactional_batch(producer, 0, sequence, value));
        self.appends.push(PendingAppend { name, response });
    }

    /// `end NODE PRODUCER commit|abort`: appends the marker that ends the producer's transaction.
    fn end_transaction(&mut self, node: i32, producer: i64, commit: bool) {
        self.append_count += 1;
        let name = format!("append {}", self.append_count);
        let response = self.world.host(node).append_marker(KEY, end_marker(producer, 0, commit), NO_DEADLINE);
        self.appends.push(PendingAppend { name, response });
    }

    /// `show NODE`: lists what a `read_committed` consumer would see at the node, bypassing the read gate.
    fn format_committed_values(&mut self, node: i32) -> String {
        format!("committed at {node}: [{}]", self.world.committed_values(node).join(" "))
    }

    /// `ask NODE [times=COUNT] [wait=MS] [unsettled]`: starts `COUNT` reads at the node's read gate, with a
    /// timeout of `MS`. With `unsettled`, their messages are sent but not delivered.
    fn start_reads(&mut self, node: i32, options: &[&str]) {
        let option =
            |name: &str| options.iter().find_map(|word| word.strip_prefix(name)?.parse::<u64>().ok());
        self.ask_count += 1;
        let times = option("times=").unwrap_or(1);
        let deadline_ms = option("wait=").map_or(NO_DEADLINE, |wait_ms| self.world.now_ms + wait_ms);
        let gates = (0..times).map(|_| self.world.enter_gate_until(node, deadline_ms)).collect();
        let name = format!("reader {}", self.ask_count);
        self.readers.push(PendingReads { name, node, gates });
        if options.contains(&"unsettled") {
            // Run one turn, so that the node's messages are sent but not yet delivered.
            self.world.turn(NodeId(node));
        }
    }

    /// `pause NODE MS`: advances the clock by `MS` and then gives only this node one tick.
    fn advance_clock_and_tick_node(&mut self, node: i32, ms: u64) {
        self.world.now_ms += ms;
        let now_ms = self.world.now_ms;
        self.world.host(node).on_tick(now_ms);
    }

    /// `until NODE leads`, `until NODE sleeps`, `until NODE has INDEX`: ticks until the node is the
    /// established leader, hibernates or has applied the index.
    fn tick_until(&mut self, words: &[&str]) -> Option<Vec<String>> {
        let node = NodeId(words.first()?.parse().ok()?);
        let index = words.get(2).and_then(|index| index.parse().ok()).map(Index);
        let replica = |world: &World, predicate: &dyn Fn(&Replica) -> bool| {
            world.nodes[&node].host.as_ref().and_then(|host| host.replica(KEY)).is_some_and(predicate)
        };
        let done: Box<dyn Fn(&World) -> bool> = match *words.get(1)? {
            "leads" => Box::new(|world| world.established_leader(KEY) == Some(node)),
            "sleeps" => Box::new(|world| replica(world, &|replica| replica.is_hibernating())),
            "has" => Box::new(|world| replica(world, &|replica| Some(replica.applied_index()) >= index)),
            _ => return None,
        };
        self.world.settle();
        for _ in 0..TIMEOUT_TICKS {
            if done(&self.world) {
                return Some(Vec::new());
            }
            self.world.tick();
        }
        Some(vec!["it never came true".to_owned()])
    }

    /// `hold FROM TO KIND`: holds the messages of that kind on one link. `KIND` is `appends`,
    /// `append-answers`, `heartbeat-answers`, `barriers` (ReadIndex requests) or `answers` (ReadIndex
    /// responses).
    fn hold_messages(&mut self, from: i32, to: i32, kind: &str) -> Option<()> {
        let raft = |envelope: &Envelope, message_type| match &envelope.message {
            ReplicaMessage::Raft(message) => message.get_msg_type() == message_type,
            _ => false,
        };
        let matches_kind: Box<dyn Fn(&Envelope) -> bool> = match kind {
            "appends" => Box::new(move |envelope| raft(envelope, MessageType::MsgAppend)),
            "append-answers" => Box::new(move |envelope| raft(envelope, MessageType::MsgAppendResponse)),
            "heartbeat-answers" => {
                Box::new(move |envelope| raft(envelope, MessageType::MsgHeartbeatResponse))
            }
            "barriers" => {
                Box::new(|envelope| matches!(envelope.message, ReplicaMessage::ReadIndexRequest { .. }))
            }
            "answers" => {
                Box::new(|envelope| matches!(envelope.message, ReplicaMessage::ReadIndexResponse { .. }))
            }
            _ => return None,
        };
        let (from, to) = (NodeId(from), NodeId(to));
        self.world.hold = Some(Box::new(move |envelope| {
            envelope.from == from && envelope.to == to && matches_kind(envelope)
        }));
        Some(())
    }

    /// `repeat`: delivers a copy of every held message. The originals stay held.
    fn deliver_copies_of_held(&mut self) {
        for envelope in self.world.held.clone() {
            self.world.deliver(envelope);
        }
    }

    fn format_log(&mut self, node: i32) -> Vec<String> {
        let host = self.world.host(node);
        let log = host.replica(KEY).unwrap().log();
        let entries = log.entries(log.first_index(), log.last_index().next(), u64::MAX).unwrap();
        entries.iter().map(format_entry).collect()
    }

    fn format_counters(&mut self, node: i32, names: &[&str]) -> Option<Vec<String>> {
        let map = self.world.counters(node).to_map();
        names.iter().map(|name| Some(format!("{name} {}", map.get(*name)?))).collect()
    }

    // ---- results

    fn collect_responses(&mut self, lines: &mut Vec<String>) {
        let mut appends = std::mem::take(&mut self.appends);
        appends.retain_mut(|append| match append.response.try_recv() {
            Ok(Ok(appended)) => {
                let outcome = match appended.base_offset {
                    Offset::UNKNOWN => "it had ended before".to_owned(),
                    offset => format!("offset {offset}"),
                };
                lines.push(format!("{}: acknowledged, {outcome}", append.name));
                false
            }
            Ok(Err(error)) => {
                let words = match error {
                    AppendError::NotLeader { hint: Some(leader) } => {
                        format!("failed for sure, {leader} leads")
                    }
                    AppendError::TimedOut => "its fate is open".to_owned(),
                    AppendError::Storage => "refused, the disk is full or has failed".to_owned(),
                    other => other.to_string(),
                };
                lines.push(format!("{}: {words}", append.name));
                false
            }
            Err(_) => true,
        });
        self.appends = appends;
        let mut readers = std::mem::take(&mut self.readers);
        for group in &mut readers {
            let (name, node) = (group.name.clone(), group.node);
            group.gates.retain_mut(|gate| {
                let Ok(response) = gate.try_recv() else { return true };
                lines.push(match response {
                    Ok(_) => format!("{name} passes at {node} and sees {}", self.format_values_at(node)),
                    Err(error) => format!("{name} is refused at {node}: {:?}", error.kind),
                });
                false
            });
        }
        readers.retain(|group| !group.gates.is_empty());
        self.readers = readers;
    }

    /// Formats what a read sees at `node`: the values if all are short, and otherwise the number of records.
    fn format_values_at(&mut self, node: i32) -> String {
        let values = self.world.record_values(node);
        if values.iter().all(|value| value.len() < 20) {
            format!("[{}]", values.join(" "))
        } else {
            format!("{} records", values.len())
        }
    }

    fn append_state_changes(&mut self, lines: &mut Vec<String>) {
        for id in self.world.node_ids() {
            let now = NodeState::capture(&self.world, id.0);
            let before = self.states.entry(id.0).or_default();
            lines.extend(now.format_changes(before).map(|words| format!("{id}: {words}")));
            *before = now;
        }
    }
}

fn format_entry(entry: &Entry) -> String {
    let description = match entry.kind {
        EntryKind::Batch => format!("offset {} [{}]", entry.base_offset, values_of(&entry.data).join(" ")),
        kind => format!("{kind:?}").to_lowercase(),
    };
    format!("{}/{} {description}", entry.index, entry.term)
}

fn parse_unsynced_policy(words: &[&str]) -> Option<UnsyncedPolicy> {
    match words {
        ["drop"] => Some(UnsyncedPolicy::Drop),
        ["keep"] => Some(UnsyncedPolicy::Keep),
        ["torn", seed] => Some(UnsyncedPolicy::Torn { seed: seed.parse().ok()? }),
        _ => None,
    }
}
