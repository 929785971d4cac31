//! The candidate addresses of a peer: the configured one, the one that the peer advertises, and the one that
//! other nodes report.
//!
//! Any of them can be wrong. A configuration becomes stale when a node moves, and an advertised address may
//! be unusable for a node that reaches the peer by another route, such as a proxy. The dialer therefore tries
//! all of them, starting with the most likely one. This module does no I/O.

/// The origin of an address reported for a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AddressSource {
    /// The peer advertised the address in the handshake of an inbound connection.
    PeerItself,
    /// The address comes from the metadata, or from another node's response to a join request.
    OtherNodes,
}

/// The candidate addresses of one peer, as `host:port`.
#[derive(Debug, Default)]
pub(super) struct PeerAddresses {
    configured: Option<String>,
    self_advertised: Option<String>,
    reported_by_others: Option<String>,
    /// The address to try first: that of the last successful connection, or a changed address reported since
    /// then.
    preferred: Option<String>,
    last_connected: Option<String>,
}

/// Reports that a peer was reached at a different address than before.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct AddressChange {
    pub(super) previous: String,
    /// Whether the peer has a configured address that differs from the new one.
    pub(super) is_misconfigured: bool,
}

impl PeerAddresses {
    /// Creates the address list of a peer, with its configured address if it has one.
    pub(super) fn new(configured: Option<String>) -> PeerAddresses {
        PeerAddresses { configured, ..PeerAddresses::default() }
    }

    /// Records an address reported for the peer, and ignores an empty one. An address that differs from the
    /// previous report suggests that the peer has moved, so it becomes the preferred address.
    pub(super) fn record(&mut self, source: AddressSource, address: &str) {
        if address.is_empty() {
            return;
        }
        let before = match source {
            AddressSource::PeerItself => self.self_advertised.as_ref().or(self.reported_by_others.as_ref()),
            AddressSource::OtherNodes => self.reported_by_others.as_ref(),
        };
        if before.is_some_and(|before| before != address) {
            self.preferred = Some(address.to_owned());
        }
        let slot = match source {
            AddressSource::PeerItself => &mut self.self_advertised,
            AddressSource::OtherNodes => &mut self.reported_by_others,
        };
        *slot = Some(address.to_owned());
    }

    /// Returns all addresses, the most likely one first. The list may contain duplicates.
    pub(super) fn in_dial_order(&self) -> impl Iterator<Item = &str> {
        [&self.preferred, &self.configured, &self.self_advertised, &self.reported_by_others]
            .into_iter()
            .filter_map(Option::as_deref)
    }

    /// Returns the distinct addresses at which a running process takes precedence over a new one, the strongest first.
    /// The configuration precedes the metadata, which on a copied disk has the addresses of the originals.
    pub(super) fn in_probe_order(&self) -> Vec<String> {
        let all = [&self.last_connected, &self.configured, &self.self_advertised, &self.reported_by_others];
        let distinct = all.iter().enumerate().filter(|(index, address)| !all[..*index].contains(address));
        distinct.filter_map(|(_, address)| (*address).clone()).collect()
    }

    pub(super) fn last_connected(&self) -> Option<String> {
        self.last_connected.clone()
    }

    /// Records a successful connection to `address` and makes it the preferred address. Returns the change if
    /// the peer was previously known at another address.
    pub(super) fn on_connected(&mut self, address: &str) -> Option<AddressChange> {
        let before =
            self.last_connected.as_ref().or(self.configured.as_ref()).or(self.reported_by_others.as_ref());
        let previous = before.filter(|before| *before != address).cloned();
        self.last_connected = Some(address.to_owned());
        self.preferred.clone_from(&self.last_connected);
        let is_misconfigured = self.configured.as_ref().is_some_and(|configured| configured != address);
        Some(AddressChange { previous: previous?, is_misconfigured })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn distinct_addresses(addresses: &PeerAddresses) -> Vec<&str> {
        let mut all: Vec<&str> = Vec::new();
        addresses.in_dial_order().for_each(|address| {
            if !all.contains(&address) {
                all.push(address);
            }
        });
        all
    }

    #[test]
    fn reachable_configured_address_stays_preferred() {
        let mut peer = PeerAddresses::new(Some("proxy:1".to_owned()));
        peer.record(AddressSource::PeerItself, "own:1");
        assert_eq!(distinct_addresses(&peer), ["proxy:1", "own:1"]);
        assert_eq!(peer.on_connected("proxy:1"), None);
        peer.record(AddressSource::OtherNodes, "own:1");
        peer.record(AddressSource::PeerItself, "own:1");
        assert_eq!(distinct_addresses(&peer), ["proxy:1", "own:1"], "the peer has not moved");
    }

    #[test]
    fn changed_address_is_tried_first_and_reported_once() {
        let mut peer = PeerAddresses::new(Some("old:1".to_owned()));
        peer.record(AddressSource::PeerItself, "old:1");
        assert_eq!(peer.on_connected("old:1"), None);
        peer.record(AddressSource::PeerItself, "new:1");
        assert_eq!(distinct_addresses(&peer), ["new:1", "old:1"]);
        let moved = AddressChange { previous: "old:1".to_owned(), is_misconfigured: true };
        assert_eq!(peer.on_connected("new:1"), Some(moved));
        assert_eq!(peer.on_connected("new:1"), None);
        // Stale metadata from the peer's previous incarnation does not make the old address preferred again.
        peer.record(AddressSource::OtherNodes, "old:1");
        assert_eq!(distinct_addresses(&peer)[0], "new:1");
    }

    #[test]
    fn metadata_address_is_the_fallback_for_a_stale_configuration() {
        let mut peer = PeerAddresses::new(Some("old:1".to_owned()));
        peer.record(AddressSource::OtherNodes, "new:1");
        assert_eq!(distinct_addresses(&peer), ["old:1", "new:1"]);
        assert!(peer.on_connected("new:1").is_some_and(|moved| moved.is_misconfigured));
        let mut unconfigured = PeerAddresses::new(None);
        unconfigured.record(AddressSource::OtherNodes, "new:1");
        assert_eq!(unconfigured.on_connected("new:1"), None);
        unconfigured.record(AddressSource::PeerItself, "newer:1");
        let moved = AddressChange { previous: "new:1".to_owned(), is_misconfigured: false };
        assert_eq!(unconfigured.on_connected("newer:1"), Some(moved));
        assert_eq!(unconfigured.on_connected("newer:1"), None);
    }

    #[test]
    fn empty_address_is_ignored() {
        let mut peer = PeerAddresses::new(None);
        peer.record(AddressSource::PeerItself, "");
        assert_eq!(distinct_addresses(&peer), Vec::<&str>::new());
    }
}
