//! Detects dependency cycles between transactions (rule `g1c`).
//!
//! Transaction A precedes transaction B if B read a record that A wrote (write-read dependency), or if A
//! ended before B began (real-time order). Write-write dependencies are ignored, because their order may
//! differ between partitions.
//!
//! Direct real-time edges would connect almost every pair of transactions. Instead, the graph contains a
//! chain of time vertices, one for each end time. A transaction has an edge to the vertex of its own end, and
//! an edge from the last time vertex before its start. This gives the same order with a linear number of
//! edges.

use std::collections::BTreeMap;

use super::findings::{Explanation, Findings};
use super::indexed_history::{EventId, IndexedHistory, SuccessfulFetch};
use super::transactions::{TransactionId, Transactions};
use super::values::{SendOutcome, Value, Values, send_outcome};
use crate::event::Event;
use crate::operation::{Call, Isolation, Operation};
use crate::report::Rule;
use crate::text::Text;

/// A participant in the dependency order: a transaction, or a single operation outside any transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Participant {
    Transaction(TransactionId),
    Operation(EventId),
}

/// Collects the write-read dependencies of all partitions.
#[derive(Debug)]
pub(super) struct Dependencies {
    /// Whether any fetch belongs to a transaction. If none does, other rules already report every possible
    /// cycle as a read of data that did not exist yet.
    is_needed: bool,
    /// Pairs of writer and reader.
    edges: Vec<(Participant, Participant)>,
}

impl Dependencies {
    pub(super) fn new(history: &IndexedHistory<'_>, transactions: &Transactions) -> Self {
        let reads_in_transaction = |id: &EventId| match &history.event(*id).operation {
            Operation::Fetch(call) => call.args.transaction.is_some(),
            _ => false,
        };
        let is_needed = transactions.count() > 0 && history.in_order.iter().any(reads_in_transaction);
        Self { is_needed, edges: Vec::new() }
    }

    /// Adds an edge from the writer of each fetched record to the reader. A transactional record that was
    /// read with `read_uncommitted` creates no dependency.
    pub(super) fn add_fetch(
        &mut self,
        transactions: &Transactions,
        values: &Values<'_>,
        fetch: &SuccessfulFetch<'_>,
    ) {
        if !self.is_needed {
            return;
        }
        let reader = match &fetch.args.transaction {
            Some(name) => match transactions.find(name) {
                Some(id) => Participant::Transaction(id),
                None => return,
            },
            None => Participant::Operation(fetch.id),
        };
        for record in &fetch.result.records {
            let Some(value) = values.find(&record.value).map(|id| values.get(id)) else { continue };
            if value.transaction.is_some() && fetch.args.isolation != Isolation::ReadCommitted {
                continue;
            }
            let edge = (writer_of(value), reader);
            if edge.0 != edge.1 && self.edges.last() != Some(&edge) {
                self.edges.push(edge);
            }
        }
    }

    /// Builds the dependency graph and reports its cycles. Call this after the fetches of all partitions were
    /// added.
    pub(super) fn check_cycles(
        self,
        findings: &mut Findings<'_, '_>,
        history: &IndexedHistory<'_>,
        transactions: &Transactions,
    ) {
        if self.is_needed {
            let graph = Graph::new(history, transactions, self.edges);
            for cycle in graph.find_cycles() {
                graph.report_cycle(findings, transactions, &cycle);
            }
        }
    }
}

fn writer_of(value: &Value<'_>) -> Participant {
    value.transaction.map_or(Participant::Operation(value.send), Participant::Transaction)
}

/// The start and end time of a participant, and the event that represents it in an anomaly report. `ended_ns`
/// is `u64::MAX` if the end is unknown.
#[derive(Debug, Clone, Copy)]
struct Span {
    participant: Participant,
    began_ns: u64,
    ended_ns: u64,
    cited_event: EventId,
}

/// The dependency graph. The first `spans.len()` vertices are the spans, ordered by start time. The remaining
/// vertices are the known end times, in ascending order.
struct Graph {
    spans: Vec<Span>,
    adjacency: Vec<Vec<usize>>,
}

impl Graph {
    fn new(
        history: &IndexedHistory<'_>,
        transactions: &Transactions,
        edges: Vec<(Participant, Participant)>,
    ) -> Self {
        let spans = collect_spans(history, transactions);
        let vertex_of: BTreeMap<Participant, usize> =
            spans.iter().enumerate().map(|(vertex, span)| (span.participant, vertex)).collect();
        let mut ends: Vec<(u64, usize)> = spans
            .iter()
            .enumerate()
            .filter(|(_, span)| span.ended_ns < u64::MAX)
            .map(|(vertex, span)| (span.ended_ns, vertex))
            .collect();
        ends.sort_unstable();
        let mut adjacency = vec![Vec::new(); spans.len() + ends.len()];
        let mut link = |from: usize, to: usize| {
            if let Some(targets) = adjacency.get_mut(from) {
                targets.push(to);
            }
        };
        for (writer, reader) in edges {
            if let (Some(writer), Some(reader)) = (vertex_of.get(&writer), vertex_of.get(&reader)) {
                link(*writer, *reader);
            }
        }
        for (instant, (_, vertex)) in ends.iter().enumerate() {
            link(*vertex, spans.len() + instant);
            if instant + 1 < ends.len() {
                link(spans.len() + instant, spans.len() + instant + 1);
            }
        }
        for (vertex, span) in spans.iter().enumerate() {
            let ended_before = ends.partition_point(|(ended_ns, _)| *ended_ns < span.began_ns);
            if let Some(instant) = ended_before.checked_sub(1) {
                link(spans.len() + instant, vertex);
            }
        }
        Self { spans, adjacency }
    }

    fn successors(&self, vertex: usize) -> &[usize] {
        self.adjacency.get(vertex).map_or(&[], Vec::as_slice)
    }

    /// Returns one cycle, as a list of vertices, for each strongly connected component that has more than one
    /// span.
    fn find_cycles(&self) -> Vec<Vec<usize>> {
        let component_of = self.strongly_connected_components();
        let mut members: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        for (vertex, component) in component_of.iter().enumerate().take(self.spans.len()) {
            members.entry(*component).or_default().push(vertex);
        }
        members
            .into_values()
            .filter(|members| members.len() > 1)
            .filter_map(|members| self.shortest_cycle(*members.first()?, &component_of))
            .collect()
    }

    /// Returns the number of each vertex's strongly connected component, using an iterative form of Tarjan's
    /// algorithm.
    ///
    /// Indexing cannot panic: every table has one element per vertex, and every edge leads to a valid vertex.
    fn strongly_connected_components(&self) -> Vec<usize> {
        const UNSEEN: usize = usize::MAX;
        let count = self.adjacency.len();
        let mut component_of = vec![UNSEEN; count];
        let (mut order, mut low) = (vec![UNSEEN; count], vec![0; count]);
        let (mut stack, mut path): (Vec<usize>, Vec<(usize, usize)>) = (Vec::new(), Vec::new());
        let (mut seen, mut component_count) = (0, 0);
        for root in 0..count {
            if order[root] == UNSEEN {
                path.push((root, 0));
            }
            while let Some((vertex, next_edge)) = path.pop() {
                if next_edge == 0 {
                    (order[vertex], low[vertex]) = (seen, seen);
                    seen += 1;
                    stack.push(vertex);
                }
                if let Some(&target) = self.successors(vertex).get(next_edge) {
                    path.push((vertex, next_edge + 1));
                    if order[target] == UNSEEN {
                        path.push((target, 0));
                    } else if component_of[target] == UNSEEN {
                        low[vertex] = low[vertex].min(order[target]);
                    }
                    continue;
                }
                if low[vertex] == order[vertex] {
                    while let Some(member) = stack.pop() {
                        component_of[member] = component_count;
                        if member == vertex {
                            break;
                        }
                    }
                    component_count += 1;
                }
                if let Some((parent, _)) = path.last() {
                    low[*parent] = low[*parent].min(low[vertex]);
                }
            }
        }
        component_of
    }

    /// Finds the shortest cycle through `start` with a breadth-first search inside its component.
    fn shortest_cycle(&self, start: usize, component_of: &[usize]) -> Option<Vec<usize>> {
        let component = component_of.get(start)?;
        let mut came_from: BTreeMap<usize, usize> = BTreeMap::new();
        let mut queue = std::collections::VecDeque::from([start]);
        while let Some(vertex) = queue.pop_front() {
            for &target in self.successors(vertex) {
                if target == start {
                    let mut cycle = vec![vertex];
                    let mut at = vertex;
                    while at != start {
                        at = *came_from.get(&at)?;
                        cycle.push(at);
                    }
                    cycle.reverse();
                    return Some(cycle);
                }
                if component_of.get(target) == Some(component) && !came_from.contains_key(&target) {
                    came_from.insert(target, vertex);
                    queue.push_back(target);
                }
            }
        }
        None
    }

    fn report_cycle(&self, findings: &mut Findings<'_, '_>, transactions: &Transactions, cycle: &[usize]) {
        let name = |span: &Span| match span.participant {
            Participant::Transaction(id) => format!("{:?}", transactions.get(id).name),
            Participant::Operation(_) => "an operation outside of transactions".to_owned(),
        };
        let mut events = Vec::new();
        let mut sentences = Vec::new();
        let mut pending: Option<(&Span, bool)> = None;
        for vertex in cycle.iter().chain(cycle.first()) {
            let Some(span) = self.spans.get(*vertex) else {
                // This is a time vertex, so the dependency on the previous span is a real-time dependency.
                pending = pending.map(|(from, _)| (from, true));
                continue;
            };
            events.push(span.cited_event);
            if let Some((from, is_real_time)) = pending {
                let verb = if is_real_time { "ended before the start of" } else { "was read by" };
                sentences.push(format!("{} {verb} {}", name(from), name(span)));
            }
            pending = Some((span, false));
        }
        events.pop();
        findings.report(Rule::G1c, &Text::default(), &events, || Explanation {
            what: format!("Transactions form a dependency cycle: {}", sentences.join("; ")),
            expected: "one order in which every transaction reads only from earlier ones".to_owned(),
        });
    }
}

/// Returns the spans of all participants, ordered by start time. Aborted transactions are omitted, because
/// their records must not be read.
fn collect_spans(history: &IndexedHistory<'_>, transactions: &Transactions) -> Vec<Span> {
    let mut spans: Vec<Span> = Vec::new();
    let mut transaction_spans: BTreeMap<TransactionId, Span> = BTreeMap::new();
    for &id in &history.in_order {
        let event = history.event(id);
        let Some((transaction, ended_ns)) = transaction_and_end_time(event) else { continue };
        let Some(transaction) = transaction.and_then(|name| transactions.find(name)) else {
            if let Some(ended_ns) = ended_ns {
                let participant = Participant::Operation(id);
                spans.push(Span { participant, began_ns: event.invoked_ns, ended_ns, cited_event: id });
            }
            continue;
        };
        let state = transactions.get(transaction);
        if state.is_aborted() {
            continue;
        }
        transaction_spans.entry(transaction).or_insert(Span {
            participant: Participant::Transaction(transaction),
            began_ns: event.invoked_ns,
            ended_ns: state.commit_ack.map_or(u64::MAX, |end| history.returned_ns(end)),
            cited_event: state.commit_attempt.unwrap_or(id),
        });
    }
    spans.extend(transaction_spans.into_values());
    spans.sort_by_key(|span| span.began_ns);
    spans
}

/// Returns the name of the event's transaction, if any, and the end time to use if the event is outside a
/// transaction. Returns `None` if the event does not take part in the dependency order.
fn transaction_and_end_time(event: &Event) -> Option<(Option<&Text>, Option<u64>)> {
    match &event.operation {
        Operation::Begin(call) => Some((Some(&call.args.transaction), None)),
        Operation::Send(Call { args, .. }) => match send_outcome(event, args) {
            SendOutcome::Failed => None,
            SendOutcome::Acknowledged => Some((args.transaction.as_ref(), Some(event.latest_effect_ns()))),
            SendOutcome::Provisional | SendOutcome::Unknown => {
                Some((args.transaction.as_ref(), Some(u64::MAX)))
            }
        },
        Operation::Fetch(Call { args, .. }) if event.is_ok() => {
            Some((args.transaction.as_ref(), Some(event.latest_effect_ns())))
        }
        _ => None,
    }
}
