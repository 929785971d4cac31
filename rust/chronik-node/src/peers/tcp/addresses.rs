//! Where a peer may be called: where the configuration says, where it says itself, and where others say.
//!
//! None of them is right for sure. A configuration grows old when a node moves; what a node says of itself may not hold
//! for those who reach it by another way. So all are tried, the most likely one first. Pure.

/// Who says where a peer is called.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AddressSource {
    /// The peer itself, when it called.
    PeerItself,
    /// Other nodes: the metadata, or one that was asked.
    OtherNodes,
}

/// The addresses of one peer, as `host:port`.
#[derive(Debug, Default)]
pub(super) struct PeerAddresses {
    configured: Option<String>,
    self_advertised: Option<String>,
    reported_by_others: Option<String>,
    /// Where it has answered last, or has just moved.
    preferred: Option<String>,
    last_connected: Option<String>,
}

/// A peer answers where it did not before.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct AddressChange {
    /// Where it was called before.
    pub(super) previous: String,
    /// Whether the configuration says something else.
    pub(super) is_misconfigured: bool,
}

impl PeerAddresses {
    /// A peer with this address in the configuration, if any.
    pub(super) fn new(configured: Option<String>) -> PeerAddresses {
        PeerAddresses { configured, ..PeerAddresses::default() }
    }

    /// Somebody says where the peer is called. An address that is new has a reason, and is tried first.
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

    /// All addresses, the most likely one first.
    pub(super) fn all(&self) -> impl Iterator<Item = &str> {
        [&self.preferred, &self.configured, &self.self_advertised, &self.reported_by_others]
            .into_iter()
            .filter_map(Option::as_deref)
    }

    /// The peer has answered there. What has changed, if it was called elsewhere before.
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

    fn in_order(addresses: &PeerAddresses) -> Vec<&str> {
        let mut all: Vec<&str> = Vec::new();
        addresses.all().for_each(|address| {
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
        assert_eq!(in_order(&peer), ["proxy:1", "own:1"]);
        assert_eq!(peer.on_connected("proxy:1"), None);
        peer.record(AddressSource::OtherNodes, "own:1");
        peer.record(AddressSource::PeerItself, "own:1");
        assert_eq!(in_order(&peer), ["proxy:1", "own:1"], "the peer has not moved");
    }

    #[test]
    fn changed_address_is_tried_first_and_reported_once() {
        let mut peer = PeerAddresses::new(Some("old:1".to_owned()));
        peer.record(AddressSource::PeerItself, "old:1");
        assert_eq!(peer.on_connected("old:1"), None);
        peer.record(AddressSource::PeerItself, "new:1");
        assert_eq!(in_order(&peer), ["new:1", "old:1"]);
        let moved = AddressChange { previous: "old:1".to_owned(), is_misconfigured: true };
        assert_eq!(peer.on_connected("new:1"), Some(moved));
        assert_eq!(peer.on_connected("new:1"), None);
        // The metadata of its former incarnation does not bring it back.
        peer.record(AddressSource::OtherNodes, "old:1");
        assert_eq!(in_order(&peer)[0], "new:1");
    }

    #[test]
    fn metadata_address_is_the_fallback_for_a_stale_configuration() {
        let mut peer = PeerAddresses::new(Some("old:1".to_owned()));
        peer.record(AddressSource::OtherNodes, "new:1");
        assert_eq!(in_order(&peer), ["old:1", "new:1"]);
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
        assert_eq!(in_order(&peer), Vec::<&str>::new());
    }
}
