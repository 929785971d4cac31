//! Checks that no node honours a password or an ACL after its revocation has been acknowledged.
//!
//! Each round has a new user, so that no late request of an earlier round can restore its access. The user connects to every
//! node, the operator revokes the password or the ACL, and the user immediately tries its open connections and new ones.

use chronik_wire::batch::BatchBuilder;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use chronik_wire::types::NodeId;

use super::operator::{grant_write, revoke_write, set_password};
use super::{PASSWORD, TIMEOUT_MS};
use crate::client::connection::Connections;
use crate::client::join_all::join_all;
use crate::client::requests::{PRODUCE_VERSION_TRANSACTION_V1, build_produce_request};
use crate::client::{Client, REQUEST_TIMEOUT_US, TopicPartition};
use crate::sockets::Listener;

/// The lease of the guarantees, and the time for which a revocation waits, in milliseconds of a node's clock.
const LEASE_MS: u64 = 3_000;
const REVOCATION_MS: u64 = 3_300;

pub(crate) async fn revoke_and_probe(client: Client, guarded: TopicPartition) {
    for round in 0.. {
        if client.is_closing() {
            return;
        }
        let user = &format!("{}-{round}", client.name);
        // After a request with an unknown result, the user could regain its access at any time.
        if set_password(&client, user, Some(PASSWORD)).await && grant_write(&client, user).await {
            Round { client: &client, user, guarded: &guarded }.run().await;
        }
        client.long_pause().await;
    }
}

struct Round<'a> {
    client: &'a Client,
    user: &'a str,
    guarded: &'a TopicPartition,
}

impl Round<'_> {
    async fn run(&self) {
        let Round { client, user, .. } = *self;
        let (nodes, open) = (client.workload.known_nodes().clone(), self.new_connections());
        let mut logins: Vec<_> = nodes.iter().map(|node| Box::pin(self.authenticate(&open, *node))).collect();
        let is_open = join_all(&mut logins).await;
        client.long_pause().await;
        let revokes_password = client.random.chance(500);
        while !match revokes_password {
            true => set_password(client, user, None).await,
            false => revoke_write(client, user).await,
        } {
            if client.is_closing() {
                return;
            }
            client.back_off().await;
        }
        client.sleep(self.drift_us()).await;
        client.workload.observations.record_rare_path("revocations_probed");
        let probe = async |node: NodeId, is_open: bool| {
            let new = self.new_connections();
            let has_access = (is_open && self.is_served(&open, node, revokes_password).await)
                || (self.authenticate(&new, node).await
                    && (revokes_password || self.is_served(&new, node, false).await));
            if has_access {
                let revoked = if revokes_password { "password" } else { "ACL" };
                client.report(
                    "revoked-access",
                    Vec::new(),
                    &format!("node {node} honours the revoked {revoked} of {user}"),
                );
            }
        };
        let mut probes: Vec<_> =
            nodes.iter().zip(is_open).map(|(node, is_open)| Box::pin(probe(*node, is_open))).collect();
        join_all(&mut probes).await;
    }

    /// The guarantee assumes that the rates of the clocks differ by at most a tenth. This is the time by which a lease on the
    /// plan's slowest clock outlasts a revocation on its fastest one, and is 0 if the assumption holds.
    fn drift_us(&self) -> u64 {
        let rates = || self.client.workload.cluster.clock_per_mille.iter().copied().chain([1_000]);
        let (slowest, fastest) = (rates().min().unwrap_or(1_000), rates().max().unwrap_or(1_000));
        (LEASE_MS * 1_000_000 / slowest).saturating_sub(REVOCATION_MS * 1_000_000 / fastest)
    }

    fn new_connections(&self) -> Connections {
        Connections::new(&self.client.workload.env, &self.client.name)
    }

    async fn authenticate(&self, connections: &Connections, node: NodeId) -> bool {
        let handshake = SaslHandshakeRequest { mechanism: "PLAIN".to_owned() };
        let login = SaslAuthenticateRequest { auth_bytes: format!("\0{}\0{PASSWORD}", self.user).into() };
        connections.send_request(REQUEST_TIMEOUT_US, node, Listener::Sasl, 1, &handshake).await.is_ok()
            && (connections.send_request(REQUEST_TIMEOUT_US, node, Listener::Sasl, 2, &login).await)
                .is_ok_and(|response| response.error_code.is_none())
    }

    /// Whether a node attempts a write. Even a denial counts with `is_deleted`, because that user may get no response at all.
    async fn is_served(&self, connections: &Connections, node: NodeId, is_deleted: bool) -> bool {
        let value = Some(self.user.as_bytes());
        let request =
            build_produce_request(self.guarded, BatchBuilder::new().record(0, value, value), TIMEOUT_MS);
        let response = connections.send_request(
            REQUEST_TIMEOUT_US,
            node,
            Listener::Sasl,
            PRODUCE_VERSION_TRANSACTION_V1,
            &request,
        );
        response.await.is_ok_and(|response| {
            is_deleted
                || response.responses[0].partition_responses[0].error_code
                    != ErrorCode::TOPIC_AUTHORIZATION_FAILED
        })
    }
}
