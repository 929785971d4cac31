//! The handshake of a peer connection, in which both sides identify themselves before any message is
//! accepted.
//!
//! A connection is set up in this order:
//!
//! 1. The TLS handshake and the proof of the shared secret run, if they are configured (see `security` and
//!    `secret`).
//! 2. The dialer sends its [`Handshake`].
//! 3. The listener sends its own handshake, even if it is about to reject the dialer, so that the dialer can
//!    report the mismatch too.
//! 4. Each side validates the other's cluster, the expected node ID and the cluster level, and checks that the
//!    other process is not a duplicate (see `claims`).
//!
//! After that, only the dialer sends messages. The exception is a handshake addressed to [`ANY_NODE`], which
//! is followed by one admin request and its response (see `admin`).

use std::io;

use chronik_log::StoredLevels;
use chronik_transport::peers::Framing;
use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::coded::formats::{Short, Trailing};
use chronik_wire::coded::{Coded, coded_enum, coded_struct};
use chronik_wire::level::{Level, LevelSupport, ReleaseVersion};
use chronik_wire::types::{DirectoryId, NodeId};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};

use super::stream::write_and_flush;
use crate::limits;

const MAGIC: u32 = 0x4348_524b;
/// The version of the peer protocol. Nodes with different versions reject each other, so releases use cluster
/// levels for compatible changes instead.
const PROTOCOL_VERSION: u16 = 2;

const UPGRADE_REMEDY: &str = "for a rolling upgrade, first run release 0.8 on every node and raise the level with its \
     `chronik-server level --raise`; otherwise stop all nodes, and then start them with this release";

/// The target node ID for a dialer that accepts whichever node is at the address. Such a connection carries
/// an admin request instead of peer messages.
pub(crate) const ANY_NODE: NodeId = NodeId(-1);

/// The first frame that each side of a peer connection sends to identify itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Handshake {
    /// The sender's `PeersConfig::cluster_key`. Nodes with different keys reject each other.
    pub(crate) cluster_key: u128,
    /// The hash ([`hash_identifier`]) of the cluster ID in the metadata, or 0 if the sender does not know the
    /// ID yet.
    pub(crate) cluster_id: u128,
    /// The sender's node ID.
    pub(crate) from: NodeId,
    /// The node that the sender expects at the other end, or [`ANY_NODE`].
    pub(crate) to: NodeId,
    /// The sender's incarnation.
    pub(crate) incarnation: u64,
    /// The `host:port` of the sender's peer listener, or empty if it has none.
    pub(crate) address: String,
    pub(crate) admission: Admission,
    /// The cluster levels that the sender's binary supports.
    pub(crate) support: LevelSupport,
    /// The cluster level stored on the sender's disk.
    pub(crate) levels: StoredLevels,
    /// The first disk with which the sender's cluster was bootstrapped. Unlike the cluster ID, it is known before
    /// the metadata log is applied, so it keeps a restarting member of a lost cluster out of the recovered one. It
    /// is encoded only if it is known.
    pub(crate) origin: Option<DirectoryId>,
    /// The dialer's shard, if the connection is a lane. It requires `origin`.
    pub(crate) lane: Option<u16>,
}

coded_struct!(Handshake {
    admission: Admission,
    cluster_key: u128,
    cluster_id: u128,
    from: NodeId,
    to: NodeId,
    incarnation: u64,
    address: String as Short,
    support: LevelSupport,
    levels: StoredLevels,
    origin: Option<DirectoryId> as Trailing,
    lane: Option<u16> as Trailing,
});

/// The listener's decision about the dialer's process. A dialer always sends `Accepted`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admission {
    Accepted,
    /// The dialer has been removed from the cluster and should shut down.
    Removed,
    /// See [`chronik_broker::ClaimDecision`] for this value and the next.
    Deferred,
    Duplicate,
}

coded_enum!(Admission, "admission" {
    0 => Accepted,
    1 => Removed,
    2 => Deferred,
    3 => Duplicate,
});

/// Hashes a cluster name or ID with 128-bit FNV-1a. The hash only has to be the same on every node, so it is
/// not cryptographic.
pub(crate) fn hash_identifier(text: &str) -> u128 {
    let hash = |key: u128, byte: u8| {
        (key ^ u128::from(byte)).wrapping_mul(0x0000_0000_0100_0000_0000_0000_0000_013b)
    };
    text.bytes().fold(0x6c62_272e_07bb_0142_62b8_2175_6295_c58d, hash)
}

/// The reason why a peer connection could not be established.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    /// A socket operation failed or timed out.
    #[error("{0}")]
    Socket(#[source] io::Error),
    /// The DNS lookup of the peer's host name failed.
    #[error("cannot resolve {address}: {source}")]
    Unresolved { address: String, source: io::Error },
    /// The TLS handshake failed, usually because one side rejected the other's certificate.
    #[error(
        "TLS handshake between nodes failed: {0}; each node needs a certificate for the host of its Raft \
         address, signed by a CA in chronik.raft.ssl.truststore.location"
    )]
    Tls(String),
    /// The dialer connected in plaintext, but TLS is required.
    #[error("the connecting node does not use TLS; set chronik.raft.ssl.keystore.location on all nodes")]
    NoTls,
    /// The remote end does not use the peer protocol.
    #[error("the remote end does not use the peer protocol; check that the address is a Raft address")]
    NotAPeer,
    /// The remote end did not prove that it knows the cluster secret.
    #[error(
        "the remote end does not have the cluster secret; set chronik.raft.secret to the same value on all \
         nodes"
    )]
    BadSecret,
    /// The peer uses a different version of the peer protocol.
    #[error(
        "the peer uses version {theirs} of the peer protocol, but this node uses version \
         {PROTOCOL_VERSION}; run the same release on both"
    )]
    Version {
        /// The peer's protocol version.
        theirs: u16,
    },
    /// The peer does not support the level that this node requires.
    #[error("the cluster requires level {required}, but node {from} runs {support}; upgrade node {from}")]
    PeerOutdated {
        from: NodeId,
        /// The levels that the peer supports.
        support: LevelSupport,
        /// The level that this node requires.
        required: Level,
    },
    /// The peer runs at a lower level than this release speaks.
    #[error(
        "node {from} runs release {release} at cluster level {level}, but this release needs level {}; \
         {UPGRADE_REMEDY}",
        Level::OLDEST
    )]
    PeerAtLowerLevel { from: NodeId, release: ReleaseVersion, level: Level },
    /// The handshake ends before the levels.
    #[error("the peer reports no cluster level, as in release 0.1; {UPGRADE_REMEDY}")]
    NoLevel,
    /// This node does not support the level that the peer requires.
    #[error("the cluster requires level {required}, but this is {support}; upgrade this binary")]
    Outdated {
        /// The levels that this node supports.
        support: LevelSupport,
        /// The level that the peer requires.
        required: Level,
    },
    /// The peer has a different cluster name or cluster ID.
    #[error(
        "node {from} belongs to another cluster; check the peer addresses and the data directories of both"
    )]
    ForeignCluster { from: NodeId },
    /// The peer reports that this node has been removed from the cluster.
    #[error("this node has been removed from the cluster")]
    Removed,
    /// The dialer has been removed from the cluster.
    #[error(
        "node {from} has been removed from the cluster; stop it, or start it with an empty data directory \
         to rejoin"
    )]
    PeerRemoved { from: NodeId },
    /// Another running process has the dialer's node ID.
    #[error("node {from} is already running at {address}; give each node a unique id")]
    IdInUse {
        from: NodeId,
        /// The address of the other process.
        address: String,
    },
    /// The dialer is not a member, and advertises no address at which it could be reached.
    #[error("node {from} is not a member and did not advertise a Raft address")]
    UnknownNode { from: NodeId },
    /// The limit on concurrently joining nodes has been reached.
    #[error("too many nodes are joining at the same time (the limit is {0})")]
    TooManyJoiningNodes(usize),
    /// The node at the address is not the one that the dialer expected.
    #[error("expected node {expected} at this address, but found node {theirs}; check the peer addresses")]
    WrongNode {
        expected: NodeId,
        /// The node that is actually at the address.
        theirs: NodeId,
    },
}

/// Separates TLS errors from socket errors. A dialer finishes its part of the TLS handshake before the
/// listener checks its certificate, so a rejection only surfaces as an I/O error on the next read.
impl From<io::Error> for HandshakeError {
    fn from(error: io::Error) -> HandshakeError {
        let is_tls_error = error.get_ref().is_some_and(|cause| cause.is::<rustls::Error>());
        if is_tls_error { HandshakeError::Tls(error.to_string()) } else { HandshakeError::Socket(error) }
    }
}

/// A frame that cannot be decoded is assumed to come from something other than a chronik node.
impl From<DecodeError> for HandshakeError {
    fn from(_: DecodeError) -> HandshakeError {
        HandshakeError::NotAPeer
    }
}

impl HandshakeError {
    /// Returns the more informative of two errors: `self`, unless it is only a socket or DNS error, and
    /// otherwise `later`.
    pub(crate) fn or_more_specific(self, later: HandshakeError) -> HandshakeError {
        if matches!(self, HandshakeError::Socket(_) | HandshakeError::Unresolved { .. }) {
            later
        } else {
            self
        }
    }
}

impl Handshake {
    /// Writes the handshake as one length-prefixed frame and flushes the stream.
    pub(crate) async fn send(&self, stream: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        write_and_flush(stream, &encode_frame(&((MAGIC, PROTOCOL_VERSION), self.clone()))).await
    }

    /// Reads the other side's handshake. The frame size is checked before any memory is allocated for it.
    pub(crate) async fn receive(stream: &mut (impl AsyncRead + Unpin)) -> Result<Handshake, HandshakeError> {
        let length = stream.read_u32().await?;
        Handshake::receive_body(length, stream).await
    }

    /// Reads a handshake whose length prefix has already been consumed.
    pub(super) async fn receive_body(
        length: u32,
        stream: &mut (impl AsyncRead + Unpin),
    ) -> Result<Handshake, HandshakeError> {
        let length = length as usize;
        if length > limits::PEER_HANDSHAKE_BYTES_MAX {
            return Err(HandshakeError::NotAPeer);
        }
        let mut frame = vec![0; length];
        stream.read_exact(&mut frame).await?;
        let mut frame = Reader::new(frame.into());
        if frame.read_u32()? != MAGIC {
            return Err(HandshakeError::NotAPeer);
        }
        let theirs = frame.read_u16()?;
        if theirs != PROTOCOL_VERSION {
            return Err(HandshakeError::Version { theirs });
        }
        let handshake = Handshake::get(&mut frame);
        handshake.map_err(|_| {
            if frame.remaining() == 0 { HandshakeError::NoLevel } else { HandshakeError::NotAPeer }
        })
    }

    /// Validates the other side's handshake against this one: cluster name and ID, removal flag, target node
    /// and cluster levels.
    pub(crate) fn validate(&self, theirs: &Handshake) -> Result<(), HandshakeError> {
        let both_have_ids = self.cluster_id != 0 && theirs.cluster_id != 0;
        if theirs.cluster_key != self.cluster_key
            || (both_have_ids && theirs.cluster_id != self.cluster_id)
            || theirs.has_other_origin(self.origin)
        {
            return Err(HandshakeError::ForeignCluster { from: theirs.from });
        }
        if theirs.admission == Admission::Removed {
            return Err(HandshakeError::Removed);
        }
        if theirs.to != self.from && theirs.to != ANY_NODE {
            return Err(HandshakeError::WrongNode { expected: theirs.to, theirs: self.from });
        }
        if theirs.levels.required > self.support.max {
            return Err(HandshakeError::Outdated { support: self.support, required: theirs.levels.required });
        }
        // An admin request from an outdated binary is rejected in the response instead, because its command
        // shows that reason to the operator.
        if theirs.to == ANY_NODE { Ok(()) } else { self.check_level_support(theirs) }
    }

    /// Returns the format of the messages to and from the sender.
    pub(super) fn framing(&self) -> Framing {
        Framing::with_peer(self.support)
    }

    /// Whether the sender's cluster is known to have been bootstrapped with another disk than `own`.
    pub(super) fn has_other_origin(&self, own: Option<DirectoryId>) -> bool {
        self.origin.zip(own).is_some_and(|(theirs, own)| theirs != own)
    }

    /// Checks that the sender does not run below [`Level::OLDEST`].
    pub(crate) fn check_not_at_lower_level(&self) -> Result<(), HandshakeError> {
        let Handshake {
            from,
            support: LevelSupport { release, max, .. },
            levels: StoredLevels { active: level, .. },
            ..
        } = *self;
        // A new disk of release 0.8 is at level 1 until it has learned the level of its cluster.
        let is_new = level == Level::V1 && self.cluster_id == 0 && max >= Level::OLDEST;
        (level >= Level::OLDEST || is_new).ok_or(HandshakeError::PeerAtLowerLevel { from, release, level })
    }

    /// Checks that the other side supports the cluster level that this side requires.
    pub(super) fn check_level_support(&self, theirs: &Handshake) -> Result<(), HandshakeError> {
        theirs.check_not_at_lower_level()?;
        let required = self.levels.required;
        if theirs.support.max < required {
            return Err(HandshakeError::PeerOutdated {
                from: theirs.from,
                support: theirs.support,
                required,
            });
        }
        Ok(())
    }
}

/// Encodes a value with a 32-bit length prefix.
pub(super) fn encode_frame(value: &impl Coded) -> Vec<u8> {
    let mut body = Vec::new();
    value.put(&mut body);
    [&(body.len() as u32).to_be_bytes()[..], &body].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn handshake(from: i32, to: i32) -> Handshake {
        Handshake {
            cluster_key: 7,
            cluster_id: 0,
            from: NodeId(from),
            to: NodeId(to),
            incarnation: 3,
            address: "host:5001".to_owned(),
            admission: Admission::Accepted,
            support: LevelSupport::CURRENT,
            levels: StoredLevels::at(Level::OLDEST),
            origin: None,
            lane: None,
        }
    }

    fn decode(bytes: &[u8]) -> Result<Handshake, HandshakeError> {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(Handshake::receive(&mut &bytes[..]))
    }

    fn encode(handshake: &Handshake) -> Vec<u8> {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let mut bytes = Vec::new();
        runtime.block_on(handshake.send(&mut bytes)).unwrap();
        bytes
    }

    #[test]
    fn handshake_round_trips() {
        for address in ["", "host:5001", "[::1]:5001"] {
            let original = Handshake {
                address: address.to_owned(),
                cluster_id: hash_identifier("id"),
                ..handshake(1, 2)
            };
            assert_eq!(decode(&encode(&original)).unwrap(), original);
        }
    }

    #[test]
    fn handshake_wire_format_is_stable() {
        let bytes = encode(&Handshake { cluster_id: 8, admission: Admission::Removed, ..handshake(1, 2) });
        assert_eq!(bytes[..11], *b"\0\0\0\x50CHRK\0\x02\x01", "length, magic, version, removed");
        assert_eq!(bytes[11..43], *[7_u128.to_be_bytes(), 8_u128.to_be_bytes()].as_flattened());
        assert_eq!(bytes[43..70], *b"\0\0\0\x01\0\0\0\x02\0\0\0\0\0\0\0\x03\0\x09host:5001");
        assert_eq!(bytes[70 + LevelSupport::BYTES_MIN..], [0, 8, 0, 8], "required and active level");
    }

    #[test]
    fn a_handshake_that_ends_after_the_address_is_that_of_release_0_1() {
        let mut bytes = encode(&handshake(2, 1))[..70].to_vec();
        bytes[3] = 66;
        assert!(matches!(decode(&bytes), Err(HandshakeError::NoLevel)));
    }

    fn previous_release(level: Level) -> Handshake {
        let support = LevelSupport { max: Level::OLDEST, ..LevelSupport::CURRENT };
        Handshake { support, levels: StoredLevels::at(level), cluster_id: 8, ..handshake(2, 1) }
    }

    #[test]
    fn a_peer_below_the_oldest_level_is_rejected_unless_its_disk_is_new() {
        let validate = |theirs| handshake(1, 2).validate(&theirs);
        for level in [Level::V1, Level::V7] {
            assert!(matches!(
                validate(previous_release(level)),
                Err(HandshakeError::PeerAtLowerLevel { .. })
            ));
        }
        assert!(validate(Handshake { cluster_id: 0, ..previous_release(Level::V1) }).is_ok());
    }

    #[test]
    fn the_previous_release_is_accepted_until_the_level_rises() {
        let old = previous_release(Level::OLDEST);
        assert!(handshake(1, 2).validate(&old).is_ok());
        let raised = Handshake { levels: StoredLevels::at(Level::LATEST), ..handshake(1, 2) };
        assert!(matches!(raised.validate(&old), Err(HandshakeError::PeerOutdated { from: NodeId(2), .. })));
        assert!(matches!(old.validate(&raised), Err(HandshakeError::Outdated { .. })));
        assert!(
            raised.validate(&handshake(2, 1)).is_ok(),
            "a node with an empty disk learns the level later"
        );
    }

    #[test]
    fn validation_detects_foreign_cluster_wrong_node_and_removal() {
        let (me, reply) = (handshake(1, 2), handshake(2, 1));
        assert!(me.validate(&reply).is_ok());
        let foreign = Handshake { cluster_key: 8, ..reply.clone() };
        assert!(matches!(me.validate(&foreign), Err(HandshakeError::ForeignCluster { from: NodeId(2) })));
        let misaddressed = Handshake { to: NodeId(3), ..reply.clone() };
        assert!(matches!(
            me.validate(&misaddressed),
            Err(HandshakeError::WrongNode { expected: NodeId(3), .. })
        ));
        let removed = Handshake { admission: Admission::Removed, ..reply };
        assert!(matches!(me.validate(&removed), Err(HandshakeError::Removed)));
    }

    #[test]
    fn cluster_ids_must_match_once_both_nodes_know_theirs() {
        let with = |from, to, id: &str| Handshake { cluster_id: hash_identifier(id), ..handshake(from, to) };
        assert!(with(1, 2, "a").validate(&with(2, 1, "a")).is_ok());
        assert!(
            with(1, 2, "a").validate(&handshake(2, 1)).is_ok(),
            "the peer does not know the cluster ID yet"
        );
        assert!(handshake(1, 2).validate(&with(2, 1, "a")).is_ok());
        assert!(with(1, 2, "a").validate(&with(2, 1, "b")).is_err());
    }

    #[test]
    fn origins_must_match_even_before_the_cluster_id_is_known() {
        let with = |from, to, disk| Handshake { origin: Some(DirectoryId(disk)), ..handshake(from, to) };
        let theirs = decode(&encode(&with(2, 1, 5))).unwrap();
        assert!(with(1, 2, 5).validate(&theirs).is_ok() && handshake(1, 2).validate(&theirs).is_ok());
        assert!(matches!(with(1, 2, 6).validate(&theirs), Err(HandshakeError::ForeignCluster { .. })));
    }

    #[test]
    fn other_protocols_and_versions_are_rejected() {
        assert!(matches!(decode(b"GET / HTTP/1.1\r\n\r\n"), Err(HandshakeError::NotAPeer)));
        assert!(matches!(decode(&[0, 0, 0, 40]), Err(HandshakeError::Socket(_))));
        let mut without_levels = encode(&handshake(1, 2));
        without_levels[3] -= 4;
        assert!(matches!(decode(&without_levels), Err(HandshakeError::NoLevel)));
        let mut newer = encode(&handshake(1, 2));
        newer[9] = 9;
        assert!(matches!(decode(&newer), Err(HandshakeError::Version { theirs: 9 })));
        let mut longer = encode(&handshake(1, 2));
        let at = 70 - "host:5001".len() - 1;
        longer[at] = 200;
        assert!(matches!(decode(&longer), Err(HandshakeError::NotAPeer)));
    }
}
