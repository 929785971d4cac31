//! A secret that the nodes of a cluster share: before the hellos, each side proves to the other that it knows it.
//!
//! The caller sends a number that nobody can foresee, the listener answers with another and its proof, the caller with
//! its own proof. Of a stranger nothing else is read. A cluster gets its secret node by node: while it is not required,
//! nodes that do not have it yet are called, and heard, as before.

use chronik_broker::security::SharedSecret;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};

use super::HandshakeError;
use super::stream::write_and_flush;
use crate::system::random::secret_random;

/// What a proof begins with; as the length of a hello it is absurd, so that older nodes hang up.
const MAGIC: u32 = 0x4348_5253;
const NONCE_BYTES: usize = 32;
const DIALER_ROLE: &str = "caller";
const LISTENER_ROLE: &str = "listener";

/// The secret, and whether nodes without it are borne.
#[derive(Debug, Clone)]
pub(crate) struct PeerSecret {
    pub(crate) secret: SharedSecret,
    pub(crate) is_required: bool,
}

/// Who has called.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum DialerAuthentication {
    /// Somebody who knows the secret.
    Authenticated,
    /// Somebody who began with a hello, of this length.
    Skipped(u32),
}

impl PeerSecret {
    /// Proves to a listener that this node knows the secret, and has it prove the same.
    pub(super) async fn authenticate_as_dialer(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    ) -> Result<(), HandshakeError> {
        let own = nonce();
        write_and_flush(stream, &[&MAGIC.to_be_bytes()[..], &own].concat()).await?;
        let (mut theirs, mut proof) = ([0; NONCE_BYTES], [0; SharedSecret::PROOF_BYTES]);
        stream.read_exact(&mut theirs).await?;
        stream.read_exact(&mut proof).await?;
        let nonces = [own, theirs].concat();
        if !self.secret.verify_proof(LISTENER_ROLE, &nonces, &proof) {
            return Err(HandshakeError::BadSecret);
        }
        Ok(write_and_flush(stream, &self.secret.compute_proof(DIALER_ROLE, &nonces)).await?)
    }

    /// Has a caller prove that it knows the secret.
    pub(super) async fn authenticate_as_listener(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    ) -> Result<DialerAuthentication, HandshakeError> {
        let first = stream.read_u32().await?;
        if first != MAGIC {
            return if self.is_required {
                Err(HandshakeError::BadSecret)
            } else {
                Ok(DialerAuthentication::Skipped(first))
            };
        }
        let (mut theirs, own) = ([0; NONCE_BYTES], nonce());
        stream.read_exact(&mut theirs).await?;
        let nonces = [theirs, own].concat();
        write_and_flush(stream, &[&own[..], &self.secret.compute_proof(LISTENER_ROLE, &nonces)].concat())
            .await?;
        let mut proof = [0; SharedSecret::PROOF_BYTES];
        stream.read_exact(&mut proof).await?;
        if self.secret.verify_proof(DIALER_ROLE, &nonces, &proof) {
            Ok(DialerAuthentication::Authenticated)
        } else {
            Err(HandshakeError::BadSecret)
        }
    }
}

fn nonce() -> [u8; NONCE_BYTES] {
    let mut nonce = [0; NONCE_BYTES];
    nonce.chunks_exact_mut(16).for_each(|part| part.copy_from_slice(&secret_random().into_bytes()));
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
        PeerSecret { secret: SharedSecret::new(text), is_required }
    }

    #[test]
    fn authentication_succeeds_only_with_the_same_secret() {
        run(async {
            for (theirs, is_correct) in [("tiger", true), ("lion", false)] {
                let (mut near, mut far) = duplex(1_024);
                let (dialer, listener) = (secret(theirs, true), secret("tiger", true));
                // Whoever refuses hangs up.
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
            // A listener that has no secret yet is called as before, and nobody else's is believed.
            let unsecured_node = TestNode::start(BTreeMap::new()).await;
            let address = unsecured_node.address.to_string();
            assert!(dial::dial(&address, &own, &optional).await.is_ok());
            assert!(dial::dial(&address, &own, &required).await.is_err());
            unsecured_node.scope.end().await;
            // One that has it hears those without, until it is required.
            let optional_node = TestNode::start_with_security(optional.clone()).await;
            let (_, _stream) = optional_node.connect_as_peer(peer_handshake(6)).await;
            wait_until(|| optional_node.peers.known.borrow().contains_key(&PEER)).await;
            assert!(dial::dial(&optional_node.address.to_string(), &own, &required).await.is_ok());
            optional_node.scope.end().await;
            let required_node = TestNode::start_with_security(required.clone()).await;
            assert!(dial::dial(&required_node.address.to_string(), &own, &required).await.is_ok());
            let mut unauthenticated = tokio::net::TcpStream::connect(required_node.address).await.unwrap();
            peer_handshake(7).send(&mut unauthenticated).await.unwrap();
            let read_result = unauthenticated.read(&mut [0]).await;
            assert!(matches!(read_result, Ok(0) | Err(_)), "an unauthenticated peer gets no response");
            required_node.scope.end().await;
        });
    }
}
