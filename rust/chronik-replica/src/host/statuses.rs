//! The host's part in the read gate: it exchanges the node's status messages, and ticks the waiting reads. Any
//! host of a node can send and handle these messages, because all share one [`StatusBoard`].

use std::sync::Arc;

use chronik_wire::types::NodeId;

use super::Host;
use crate::gate::{STATUS_KEY, StatusBoard, Ticket, Witnesses};
use crate::limits;
use crate::message::ReplicaMessage;
use crate::shared::Shared;

impl Host {
    /// Sets the board, which all hosts of a node must share. Must be called before any replica is opened.
    pub fn set_status_board(&mut self, board: Arc<StatusBoard>) {
        self.replicas.shared.env.board = board;
    }

    pub fn status_board(&self) -> &Arc<StatusBoard> {
        &self.replicas.shared.env.board
    }

    /// Whether the statuses of enough witnesses are fresh for a read with this ticket. If not, the next turn
    /// requests them, and the caller can wait with [`StatusBoard::next_update`].
    pub fn poll_witnesses(&mut self, witnesses: &Witnesses, ticket: Ticket) -> bool {
        let Shared { env, queues, .. } = &mut self.replicas.shared;
        let are_fresh = env.board.poll_witnesses(witnesses, ticket);
        if !are_fresh {
            queues.request_statuses();
        }
        are_fresh
    }

    /// Handles a message that was sent under [`STATUS_KEY`].
    pub(super) fn on_status_message(&mut self, from: NodeId, message: ReplicaMessage) {
        let Shared { env, queues, .. } = &mut self.replicas.shared;
        match message {
            ReplicaMessage::StatusRequest(request) => {
                // The response to a peer's later request is valid for the reads of its earlier ones too.
                if self.status_requests.len() < limits::STATUS_REQUESTERS_MAX {
                    self.status_requests.insert(from, request);
                }
                queues.request_statuses();
            }
            ReplicaMessage::StatusResponse(response) => {
                if env.board.on_response(from, response, env.now_ms) {
                    // A request may have waited for this one to complete.
                    queues.request_statuses();
                } else {
                    env.counters.barrier_answers_ignored.increment();
                }
            }
            _ => {}
        }
    }

    /// Decides again on the waiting reads if the statuses of a peer have been updated.
    pub(super) fn decide_reads_if_updated(&mut self) {
        if self.replicas.shared.env.status_signal.take() {
            for key in std::mem::take(&mut self.replicas.shared.queues.reading) {
                let is_waiting = self.replicas.with_replica(key, |replica, shared| {
                    replica.decide_reads(Ticket::default(), shared);
                    replica.has_waiting_reads()
                });
                self.replicas.shared.queues.reading.extend(is_waiting.unwrap_or(false).then_some(key));
            }
        }
    }

    /// Advances the timers of the waiting reads.
    pub(super) fn tick_reads(&mut self) {
        for key in std::mem::take(&mut self.replicas.shared.queues.reading) {
            let is_waiting = self.replicas.with_replica(key, |replica, shared| replica.tick_reads(shared));
            self.replicas.shared.queues.reading.extend(is_waiting.unwrap_or(false).then_some(key));
        }
    }

    /// Sends the status responses and requests that are due. This ends a turn, so that a response follows the
    /// entries and commit notifications that its receiver needs to reach the commit index.
    pub(super) fn send_status_messages(&mut self) {
        let Shared { env, outbox, queues } = &mut self.replicas.shared;
        if !std::mem::take(&mut queues.has_status_work) {
            return;
        }
        while let Some((peer, request)) = self.status_requests.pop_first() {
            env.counters.barriers_served.increment();
            let response = env.board.respond(peer, request);
            outbox.send(peer, STATUS_KEY, ReplicaMessage::StatusResponse(response));
        }
        let requests = env.board.take_requests(env.now_ms, env.config.round_trip_timeout_ms());
        env.counters.read_gate_rounds.add(u64::from(!requests.is_empty()));
        for (peer, request) in requests {
            tracing::debug!(
                target: "chronik_raft::read_index",
                peer = peer.0,
                ticket = request.ticket.0,
                "round started"
            );
            outbox.send(peer, STATUS_KEY, ReplicaMessage::StatusRequest(request));
        }
    }
}
