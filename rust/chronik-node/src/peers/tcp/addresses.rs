//! Where a peer may be called: where the configuration says, where it says itself, and where others say.
//!
//! None of them is right for sure. A configuration grows old when a node moves; what a node says of itself may not hold
//! for those who reach it by another way. So all are tried, the most likely one first. Pure.

/// Who says where a peer is called.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    /// The peer itself, when it called.
    Itself,
    /// Other nodes: the metadata, or one that was asked.
    Others,
}

/// The addresses of one peer, as `host:port`.
#[derive(Debug, Default)]
pub(super) struct Addresses {
    configured: Option<String>,
    by_itself: Option<String>,
    by_others: Option<String>,
    /// Where it has answered last, or has just moved.
    likely: Option<String>,
    last_connected: Option<String>,
}

/// A peer answers where it did not before.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Move {
    /// Where it was called before.
    pub(super) former: String,
    /// Whether the configuration says something else.
    pub(super) is_misconfigured: bool,
}

impl Addresses {
    /// A peer with this address in the configuration, if any.
    pub(super) fn new(configured: Option<String>) -> Addresses {
        Addresses { configured, ..Addresses::default() }
    }

    /// Somebody says where the peer is called. An address that is new has a reason, and is tried first.
    pub(super) fn record(&mut self, source: Source, address: &str) {
        if address.is_empty() {
            return;
        }
        let before = match source {
            Source::Itself => self.by_itself.as_ref().or(self.by_others.as_ref()),
            Source::Others => self.by_others.as_ref(),
        };
        if before.is_some_and(|before| before != address) {
            self.likely = Some(address.to_owned());
        }
        let slot = match source {
            Source::Itself => &mut self.by_itself,
            Source::Others => &mut self.by_others,
        };
        *slot = Some(address.to_owned());
    }

    /// All addresses, the most likely one first.
    pub(super) fn all(&self) -> impl Iterator<Item = &str> {
        [&self.likely, &self.configured, &self.by_itself, &self.by_others]
            .into_iter()
            .filter_map(Option::as_deref)
    }

    /// The peer has answered there. What has changed, if it was called elsewhere before.
    pub(super) fn on_connected(&mut self, address: &str) -> Option<Move> {
        let before = self.last_connected.as_ref().or(self.configured.as_ref()).or(self.by_others.as_ref());
        let former = before.filter(|before| *before != address).cloned();
        self.last_connected = Some(address.to_owned());
        self.likely.clone_from(&self.last_connected);
        let is_misconfigured = self.configured.as_ref().is_some_and(|configured| configured != address);
        Some(Move { former: former?, is_misconfigured })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_order(addresses: &Addresses) -> Vec<&str> {
        let mut all: Vec<&str> = Vec::new();
        addresses.all().for_each(|address| {
            if !all.contains(&address) {
                all.push(address);
            }
        });
        all
    }

    #[test]
    fn a_configured_address_that_answers_stays() {
        let mut peer = Addresses::new(Some("proxy:1".to_owned()));
        peer.record(Source::Itself, "own:1");
        assert_eq!(in_order(&peer), ["proxy:1", "own:1"]);
        assert_eq!(peer.on_connected("proxy:1"), None);
        peer.record(Source::Others, "own:1");
        peer.record(Source::Itself, "own:1");
        assert_eq!(in_order(&peer), ["proxy:1", "own:1"], "it has not moved");
    }

    #[test]
    fn a_peer_that_has_moved_is_called_there_first_and_it_is_told_once() {
        let mut peer = Addresses::new(Some("old:1".to_owned()));
        peer.record(Source::Itself, "old:1");
        assert_eq!(peer.on_connected("old:1"), None);
        peer.record(Source::Itself, "new:1");
        assert_eq!(in_order(&peer), ["new:1", "old:1"]);
        let moved = Move { former: "old:1".to_owned(), is_misconfigured: true };
        assert_eq!(peer.on_connected("new:1"), Some(moved));
        assert_eq!(peer.on_connected("new:1"), None);
        // The metadata of its former incarnation does not bring it back.
        peer.record(Source::Others, "old:1");
        assert_eq!(in_order(&peer)[0], "new:1");
    }

    #[test]
    fn metadata_knows_what_an_old_configuration_does_not() {
        let mut peer = Addresses::new(Some("old:1".to_owned()));
        peer.record(Source::Others, "new:1");
        assert_eq!(in_order(&peer), ["old:1", "new:1"]);
        assert!(peer.on_connected("new:1").is_some_and(|moved| moved.is_misconfigured));
        let mut unconfigured = Addresses::new(None);
        unconfigured.record(Source::Others, "new:1");
        assert_eq!(unconfigured.on_connected("new:1"), None);
        unconfigured.record(Source::Itself, "newer:1");
        let moved = Move { former: "new:1".to_owned(), is_misconfigured: false };
        assert_eq!(unconfigured.on_connected("newer:1"), Some(moved));
        assert_eq!(unconfigured.on_connected("newer:1"), None);
    }

    #[test]
    fn a_peer_that_names_no_address_changes_nothing() {
        let mut peer = Addresses::new(None);
        peer.record(Source::Itself, "");
        assert_eq!(in_order(&peer), Vec::<&str>::new());
    }
}
