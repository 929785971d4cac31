//! Measures the round-trip time to each peer, so that reads can distinguish a distant peer from a lost message.
//!
//! As in TCP, one request per peer is timed at a time. The result only affects timeouts, never what a read returns.

use std::collections::BTreeMap;

use chronik_wire::types::NodeId;

use super::status::Ticket;

/// The round-trip times of the status requests to the peers that are up.
#[derive(Default)]
pub(super) struct RoundTrips {
    peers: BTreeMap<NodeId, RoundTrip>,
}

#[derive(Default)]
struct RoundTrip {
    last_ms: u64,
    /// The request that is being timed, and when it was sent.
    timed: Option<(Ticket, u64)>,
}

impl RoundTrips {
    pub(super) fn on_request(&mut self, to: NodeId, ticket: Ticket, now_ms: u64) {
        self.peers.entry(to).or_default().timed.get_or_insert((ticket, now_ms));
    }

    pub(super) fn on_response(&mut self, from: NodeId, ticket: Ticket, now_ms: u64) {
        let Some(peer) = self.peers.get_mut(&from) else { return };
        // A response to a later request means that the timed one was lost or superseded.
        if let Some((timed, sent_ms)) = peer.timed.take_if(|(timed, _)| *timed <= ticket)
            && timed == ticket
        {
            peer.last_ms = now_ms.saturating_sub(sent_ms);
        }
    }

    pub(super) fn on_peer_down(&mut self, node: NodeId) {
        self.peers.remove(&node);
    }

    pub(super) fn to_peer_ms(&self, node: NodeId) -> u64 {
        self.peers.get(&node).map_or(0, |peer| peer.last_ms)
    }

    /// Returns the latest round-trip time of the most distant peer.
    pub(super) fn longest_ms(&self) -> u64 {
        self.peers.values().map(|peer| peer.last_ms).max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: NodeId = NodeId(2);

    #[test]
    fn a_lost_request_does_not_count_as_a_long_round_trip() {
        let mut round_trips = RoundTrips::default();
        round_trips.on_request(PEER, Ticket(1), 0);
        round_trips.on_request(PEER, Ticket(2), 100);
        round_trips.on_response(PEER, Ticket(1), 1_500);
        assert_eq!(round_trips.longest_ms(), 1_500);

        round_trips.on_request(PEER, Ticket(3), 1_550);
        round_trips.on_response(PEER, Ticket(2), 1_600);
        round_trips.on_request(PEER, Ticket(4), 9_000);
        round_trips.on_response(PEER, Ticket(4), 9_010);
        assert_eq!(round_trips.longest_ms(), 1_500);

        round_trips.on_request(PEER, Ticket(5), 9_100);
        round_trips.on_response(PEER, Ticket(5), 9_110);
        assert_eq!(round_trips.longest_ms(), 10);
        round_trips.on_peer_down(PEER);
        assert_eq!(round_trips.longest_ms(), 0);
    }
}
