//! Mutual authentication of nodes with a shared secret, which runs before the handshake.
//!
//! 1. The dialer sends a random nonce.
//! 2. The listener responds with its own nonce and its proof, an HMAC over its role and both nonces.
//! 3. The dialer verifies that proof and sends its own.
//!
//! Nothing else is read from a peer that fails to authenticate. To allow a rolling rollout, the secret can be
//! optional: a node then still connects to nodes that do not have it yet, and accepts their connections.
//!
//! While the secret is being replaced, a node also knows the previous one. As a listener it then proves the previous
//! secret, which the nodes that have not been restarted expect, and the dialer responds with the secret that matched.
//! The nodes that have dropped the previous secret reject that proof, and request the current one with [`MAGIC_CURRENT`].

use chronik_broker::security::SharedSecret;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};

use super::HandshakeError;
use super::stream::write_and_flush;
use crate::system::random::secret_random;

/// The first four bytes of the exchange. Read as the length of a handshake, the value is far too large, so a
/// node without a secret closes the connection.
const MAGIC: u32 = 0x4348_5253;
/// Like [`MAGIC`], but asks for a proof of the listener's current secret.
const MAGIC_CURRENT: u32 = 0x4348_5254;
const NONCE_BYTES: usize = 32;
const DIALER_ROLE: &str = "caller";
const LISTENER_ROLE: &str = "listener";

/// The shared secret, and whether peers without it are rejected.
#[derive(Debug, Clone)]
pub(crate) struct PeerSecret {
    pub(crate) secret: SharedSecret,
    pub(crate) previous: Option<SharedSecret>,
    pub(crate) is_required: bool,
}

/// The result of authenticating an inbound connection.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum DialerAuthentication {
    /// The dialer proved that it knows the secret, or this node has no secret.
    Authenticated,
    /// The secret is optional, and the dialer started directly with a handshake. Holds the handshake's length
    /// prefix, which has already been read.
    Skipped(u32),
}

impl PeerSecret {
    /// Runs the dialer's side of the exchange: verifies the listener's proof, then sends this node's.
    pub(super) async fn authenticate_as_dialer(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    ) -> Result<(), HandshakeError> {
        self.challenge(MAGIC, stream).await
    }

    /// Like `authenticate_as_dialer`, for a listener whose first proof may have been that of its previous secret.
    pub(super) async fn authenticate_with_current_secret(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    ) -> Result<(), HandshakeError> {
        self.challenge(MAGIC_CURRENT, stream).await.map_err(|_| HandshakeError::BadSecret)
    }

    async fn challenge(
        &self,
        magic: u32,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    ) -> Result<(), HandshakeError> {
        let own = generate_nonce();
        write_and_flush(stream, &[&magic.to_be_bytes()[..], &own].concat()).await?;
        let (mut theirs, mut proof) = ([0; NONCE_BYTES], [0; SharedSecret::PROOF_BYTES]);
        stream.read_exact(&mut theirs).await?;
        stream.read_exact(&mut proof).await?;
        let nonces = [own, theirs].concat();
        let secret = std::iter::once(&self.secret)
            .chain(&self.previous)
            .find(|secret| secret.verify_proof(LISTENER_ROLE, &nonces, &proof))
            .ok_or(HandshakeError::BadSecret)?;
        Ok(write_and_flush(stream, &secret.compute_proof(DIALER_ROLE, &nonces)).await?)
    }

    /// Runs the listener's side of the exchange: sends this node's proof, then verifies the dialer's.
    pub(super) async fn authenticate_as_listener(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    ) -> Result<DialerAuthentication, HandshakeError> {
        let first = stream.read_u32().await?;
        let secret = match first {
            MAGIC => self.previous.as_ref().unwrap_or(&self.secret),
            MAGIC_CURRENT => &self.secret,
            _ if self.is_required => return Err(HandshakeError::BadSecret),
            _ => return Ok(DialerAuthentication::Skipped(first)),
        };
        let (mut theirs, own) = ([0; NONCE_BYTES], generate_nonce());
        stream.read_exact(&mut theirs).await?;
        let nonces = [theirs, own].concat();
        write_and_flush(stream, &[&own[..], &secret.compute_proof(LISTENER_ROLE, &nonces)].concat()).await?;
        let mut proof = [0; SharedSecret::PROOF_BYTES];
        stream.read_exact(&mut proof).await?;
        if secret.verify_proof(DIALER_ROLE, &nonces, &proof) {
            Ok(DialerAuthentication::Authenticated)
        } else {
            Err(HandshakeError::BadSecret)
        }
    }
}

fn generate_nonce() -> [u8; NONCE_BYTES] {
    let mut nonce = [0; NONCE_BYTES];
    nonce.as_chunks_mut().0.fill_with(|| secret_random().into_bytes());
    nonce
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use tokio::io::duplex;

    use super::super::testing::{PEER, TestNode, peer_handshake, run, wait_until};
    use super::super::{Handshake, PeerSecurity, dial};
    use super::*;

    fn secret(text: &str, is_required: bool) -> PeerSecret {
        PeerSecret { secret: SharedSecret::new(text), previous: None, is_required }
    }

    #[test]
    fn nodes_connect_in_both_directions_if_they_share_a_current_or_previous_secret() {
        run(async {
            let security = |(current, previous): (&str, Option<&str>)| {
                let secret =
                    PeerSecret { previous: previous.map(SharedSecret::new), ..secret(current, true) };
                PeerSecurity { secret: Some(secret), tls: None }
            };
            let stages = [("old", None), ("new", Some("old")), ("new", None)];
            let own = Handshake { from: PEER, ..peer_handshake(5) };
            for (listener_stage, listener) in stages.into_iter().enumerate() {
                let node = TestNode::start_with_security(security(listener)).await;
                let address = node.address.to_string();
                for (dialer_stage, dialer) in stages.into_iter().enumerate() {
                    let result = dial::dial(&address, &own, &security(dialer)).await.map(|_| ());
                    match listener_stage.abs_diff(dialer_stage) {
                        2 => assert!(matches!(result, Err(HandshakeError::BadSecret)), "{result:?}"),
                        _ => assert!(result.is_ok(), "{dialer:?} to {listener:?}: {result:?}"),
                    }
                }
                assert!(dial::dial(&address, &own, &security(("other", Some("another")))).await.is_err());
                node.scope.abort_all_and_wait().await;
            }
        });
    }

    #[test]
    fn authentication_succeeds_only_with_the_same_secret() {
        run(async {
            for (theirs, is_correct) in [("tiger", true), ("lion", false)] {
                let (mut near, mut far) = duplex(1_024);
                let (dialer, listener) = (secret(theirs, true), secret("tiger", true));
                // Each future owns its stream, so the side that rejects the proof also closes the connection.
                let dialer_result = async move { dialer.authenticate_as_dialer(&mut near).await };
                let listener_result = async move { listener.authenticate_as_listener(&mut far).await };
                let (dialer_result, listener_result) = tokio::join!(dialer_result, listener_result);
                assert_eq!(
                    (dialer_result.is_ok(), listener_result.is_ok()),
                    (is_correct, is_correct),
                    "{dialer_result:?} {listener_result:?}"
                );
            }
            let (mut near, mut far) = duplex(1_024);
            peer_handshake(5).send(&mut near).await.unwrap();
            let result = secret("tiger", true).authenticate_as_listener(&mut far).await;
            assert!(matches!(result, Err(HandshakeError::BadSecret)), "{result:?}");
        });
    }

    #[test]
    fn secret_can_be_enabled_by_rolling_restart() {
        run(async {
            let own = Handshake { from: PEER, ..peer_handshake(5) };
            let [optional, required] = [false, true]
                .map(|is_required| PeerSecurity { secret: Some(secret("tiger", is_required)), tls: None });
            // A listener without a secret can be dialed only while the secret is optional.
            let unsecured_node = TestNode::start(BTreeMap::new()).await;
            let address = unsecured_node.address.to_string();
            assert!(dial::dial(&address, &own, &optional).await.is_ok());
            assert!(dial::dial(&address, &own, &required).await.is_err());
            unsecured_node.scope.abort_all_and_wait().await;
            // A listener with a secret accepts dialers without one only while the secret is optional.
            let optional_node = TestNode::start_with_security(optional.clone()).await;
            let (_, _stream) = optional_node.connect_as_peer(peer_handshake(6)).await;
            wait_until(|| optional_node.peers.known.borrow().contains_key(&PEER)).await;
            assert!(dial::dial(&optional_node.address.to_string(), &own, &required).await.is_ok());
            optional_node.scope.abort_all_and_wait().await;
            let required_node = TestNode::start_with_security(required.clone()).await;
            assert!(dial::dial(&required_node.address.to_string(), &own, &required).await.is_ok());
            let mut unauthenticated = tokio::net::TcpStream::connect(required_node.address).await.unwrap();
            peer_handshake(7).send(&mut unauthenticated).await.unwrap();
            let read_result = unauthenticated.read(&mut [0]).await;
            assert!(matches!(read_result, Ok(0) | Err(_)), "an unauthenticated peer gets no response");
            required_node.scope.abort_all_and_wait().await;
        });
    }
}
