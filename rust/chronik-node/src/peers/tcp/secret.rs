//! A secret that the nodes of a cluster share: before the hellos, each side proves to the other that it knows it.
//!
//! The caller sends a number that nobody can foresee, the listener answers with another and its proof, the caller with
//! its own proof. Of a stranger nothing else is read. A cluster gets its secret node by node: while it is not required,
//! nodes that do not have it yet are called, and heard, as before.

use chronik_broker::security::SharedSecret;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};

use super::HandshakeError;
use super::stream::send;
use crate::system::random::secret_random;

/// What a proof begins with; as the length of a hello it is absurd, so that older nodes hang up.
const MAGIC: u32 = 0x4348_5253;
const NONCE_BYTES: usize = 32;
const DIALER_ROLE: &str = "caller";
const LISTENER: &str = "listener";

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
    Proved,
    /// Somebody who began with a hello, of this length.
    Plain(u32),
}

impl PeerSecret {
    /// Proves to a listener that this node knows the secret, and has it prove the same.
    pub(super) async fn prove(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    ) -> Result<(), HandshakeError> {
        let own = nonce();
        send(stream, &[&MAGIC.to_be_bytes()[..], &own].concat()).await?;
        let (mut theirs, mut proof) = ([0; NONCE_BYTES], [0; SharedSecret::PROOF_BYTES]);
        stream.read_exact(&mut theirs).await?;
        stream.read_exact(&mut proof).await?;
        let nonces = [own, theirs].concat();
        if !self.secret.accepts(LISTENER, &nonces, &proof) {
            return Err(HandshakeError::BadSecret);
        }
        Ok(send(stream, &self.secret.proof(DIALER_ROLE, &nonces)).await?)
    }

    /// Has a caller prove that it knows the secret.
    pub(super) async fn check(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    ) -> Result<DialerAuthentication, HandshakeError> {
        let first = stream.read_u32().await?;
        if first != MAGIC {
            return if self.is_required {
                Err(HandshakeError::BadSecret)
            } else {
                Ok(DialerAuthentication::Plain(first))
            };
        }
        let (mut theirs, own) = ([0; NONCE_BYTES], nonce());
        stream.read_exact(&mut theirs).await?;
        let nonces = [theirs, own].concat();
        send(stream, &[&own[..], &self.secret.proof(LISTENER, &nonces)].concat()).await?;
        let mut proof = [0; SharedSecret::PROOF_BYTES];
        stream.read_exact(&mut proof).await?;
        if self.secret.accepts(DIALER_ROLE, &nonces, &proof) {
            Ok(DialerAuthentication::Proved)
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

    use super::super::testing::{Listening, PEER, peer_handshake, run, settled};
    use super::super::{Handshake, PeerSecurity, dial};
    use super::*;

    fn secret(text: &str, is_required: bool) -> PeerSecret {
        PeerSecret { secret: SharedSecret::new(text), is_required }
    }

    #[test]
    fn only_who_knows_the_secret_is_heard_and_believed() {
        run(async {
            for (theirs, is_known) in [("tiger", true), ("lion", false)] {
                let (mut near, mut far) = duplex(1_024);
                let (dialer, listener) = (secret(theirs, true), secret("tiger", true));
                // Whoever refuses hangs up.
                let called = async move { dialer.prove(&mut near).await };
                let listener_result = async move { listener.check(&mut far).await };
                let (called, listener_result) = tokio::join!(called, listener_result);
                assert_eq!(
                    (called.is_ok(), listener_result.is_ok()),
                    (is_known, is_known),
                    "{called:?} {listener_result:?}"
                );
            }
            let (mut near, mut far) = duplex(1_024);
            peer_handshake(5).send(&mut near).await.unwrap();
            let result = secret("tiger", true).check(&mut far).await;
            assert!(matches!(result, Err(HandshakeError::BadSecret)), "{result:?}");
        });
    }

    #[test]
    fn a_cluster_gets_its_secret_node_by_node() {
        run(async {
            let own = Handshake { from: PEER, ..peer_handshake(5) };
            let [first, all] = [false, true]
                .map(|is_required| PeerSecurity { secret: Some(secret("tiger", is_required)), tls: None });
            // A listener that has no secret yet is called as before, and nobody else's is believed.
            let without = Listening::start(BTreeMap::new()).await;
            let address = without.address.to_string();
            assert!(dial::call(&address, &own, &first).await.is_ok());
            assert!(dial::call(&address, &own, &all).await.is_err());
            without.scope.end().await;
            // One that has it hears those without, until it is required.
            let bears = Listening::start_guarded(first.clone()).await;
            let (_, _stream) = bears.meet(peer_handshake(6)).await;
            settled(|| bears.peers.known.borrow().contains_key(&PEER)).await;
            assert!(dial::call(&bears.address.to_string(), &own, &all).await.is_ok());
            bears.scope.end().await;
            let demands = Listening::start_guarded(all.clone()).await;
            assert!(dial::call(&demands.address.to_string(), &own, &all).await.is_ok());
            let mut unauthenticated = tokio::net::TcpStream::connect(demands.address).await.unwrap();
            peer_handshake(7).send(&mut unauthenticated).await.unwrap();
            let read_result = unauthenticated.read(&mut [0]).await;
            assert!(matches!(read_result, Ok(0) | Err(_)), "a stranger gets no answer");
            demands.scope.end().await;
        });
    }
}
