//! Decides which process is a peer if several claim its node id, as the copies of a disk do. This module does no I/O.
//!
//! The process that this node has admitted is the *holder* of the id. Any other one is a *claimant*. Its handshake
//! cannot show whether the peer has restarted, has moved or has been cloned, because a clone has the same disk id and
//! may advertise the same address. The transport therefore *probes* the addresses at which it knew the peer before the
//! claim. If another process responds there, both are running, and the claimant is a *duplicate*.
//!
//! Both sides remember that result, so that a duplicate cannot take over while the original or the rejecting node
//! restarts. A copy that starts while its original is unreachable cannot be distinguished from a node that has moved.

use std::collections::VecDeque;

use chronik_mutants::{Mutant, is_injected};

use crate::limits;

/// The decision about a process that claims a peer's id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClaimDecision {
    /// The process is now the holder.
    Admitted,
    /// The holder has sent data recently, but may have died since. The claimant can retry.
    Deferred,
    /// The process has run at the same time as the one at the peer's address.
    Duplicate,
}

/// What one process of this node knows about the processes with one peer's id. Each is identified by its incarnation.
#[derive(Debug, Default)]
pub struct PeerProcess {
    holder: Option<u64>,
    /// When the holder last sent data, if its connection is still open.
    holder_contact_ms: Option<u64>,
    duplicates: VecDeque<u64>,
    /// The advertised address of the peer that last admitted this process.
    admitted_at: Option<String>,
    /// The addresses of peers that belong with the original of this process.
    avoided: VecDeque<String>,
}

impl PeerProcess {
    /// Returns the incarnation that was admitted last.
    pub fn holder(&self) -> Option<u64> {
        self.holder
    }

    /// Decides about `claimant`. `probed` is the process that responded to a probe that began after the claim.
    pub fn on_claim(
        &mut self,
        claimant: u64,
        probed: Option<u64>,
        now_ms: u64,
        peer_timeout_ms: u64,
    ) -> ClaimDecision {
        if self.holder == Some(claimant) || is_injected(Mutant::LivePeerDisplaced) {
            return ClaimDecision::Admitted;
        }
        if probed.map_or(self.duplicates.contains(&claimant), |probed| probed != claimant) {
            remember(&mut self.duplicates, claimant);
            return ClaimDecision::Duplicate;
        }
        if self.holder_contact_ms.is_some_and(|at_ms| now_ms < at_ms + peer_timeout_ms) {
            return ClaimDecision::Deferred;
        }
        (self.holder, self.holder_contact_ms) = (Some(claimant), None);
        ClaimDecision::Admitted
    }

    /// Records that data has arrived from the holder.
    pub fn on_contact(&mut self, now_ms: u64) {
        self.holder_contact_ms = Some(now_ms);
    }

    /// Records that the holder's connection has ended, so that its successor need not wait for the peer timeout.
    pub fn on_disconnect(&mut self) {
        self.holder_contact_ms = None;
    }

    /// Records that the peer that advertises `address` has admitted this process.
    pub fn on_admitted_by(&mut self, address: &str) {
        self.admitted_at = Some(address.to_owned());
    }

    /// Records that a peer has rejected this process as a duplicate. That is final unless the peer has admitted it
    /// before: an original that was displaced during a network partition must be able to return.
    pub fn on_rejected_by(&mut self, dialed: &str, advertised: &str) {
        if self.admitted_at.as_deref() != Some(advertised) {
            remember(&mut self.avoided, dialed.to_owned());
            remember(&mut self.avoided, advertised.to_owned());
        }
    }

    /// Whether this process must neither connect to the peer at `address` nor accept its connections.
    pub fn avoids(&self, address: &str) -> bool {
        self.avoided.iter().any(|avoided| avoided == address)
    }
}

fn remember<T: PartialEq>(recent: &mut VecDeque<T>, item: T) {
    recent.retain(|known| *known != item);
    recent.push_front(item);
    recent.truncate(limits::PEER_DUPLICATES_MAX);
}

#[cfg(test)]
mod tests {
    use super::ClaimDecision::{Admitted, Deferred, Duplicate};
    use super::*;

    const TIMEOUT_MS: u64 = 600;

    fn held_by(holder: u64) -> PeerProcess {
        let mut peer = PeerProcess::default();
        assert_eq!(peer.on_claim(holder, None, 0, TIMEOUT_MS), Admitted);
        peer.on_contact(0);
        peer
    }

    #[test]
    fn duplicate_stays_rejected_while_the_original_restarts() {
        for mut peer in [held_by(1), PeerProcess::default()] {
            assert_eq!(peer.on_claim(9, Some(1), 0, TIMEOUT_MS), Duplicate);
            peer.on_disconnect();
            assert_eq!(peer.on_claim(9, None, 0, TIMEOUT_MS), Duplicate);
            assert_eq!(peer.on_claim(2, Some(2), 0, TIMEOUT_MS), Admitted);
        }
    }

    #[test]
    fn half_open_connection_holds_the_id_for_one_peer_timeout() {
        for probed in [None, Some(2)] {
            let mut peer = held_by(1);
            assert_eq!(peer.on_claim(2, probed, TIMEOUT_MS - 1, TIMEOUT_MS), Deferred);
            assert_eq!(peer.on_claim(2, probed, TIMEOUT_MS, TIMEOUT_MS), Admitted);
        }
    }

    #[test]
    fn displaced_original_returns_when_its_copy_has_stopped() {
        let mut peer = held_by(9);
        assert_eq!(peer.on_claim(1, Some(9), 0, TIMEOUT_MS), Duplicate);
        peer.on_disconnect();
        assert_eq!(peer.on_claim(1, Some(1), 0, TIMEOUT_MS), Admitted);
    }

    #[test]
    fn rejection_is_final_unless_that_peer_has_admitted_this_process() {
        let mut peer = PeerProcess::default();
        peer.on_admitted_by("a:1");
        peer.on_rejected_by("a:1", "a:1");
        peer.on_rejected_by("proxy:1", "b:1");
        assert_eq!(["a:1", "proxy:1", "b:1"].map(|address| peer.avoids(address)), [false, true, true]);
    }
}
