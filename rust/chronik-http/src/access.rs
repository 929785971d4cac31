//! Decides whether a listener accepts a client, and under which principal. The web UI and the Schema Registry
//! share these rules.

use std::net::IpAddr;
use std::sync::Arc;

use chronik_broker::ForwardedClient;
use chronik_broker::security::{ANONYMOUS, SaslSettings};

use crate::authentication;
use crate::health::not_serving_reason;
use crate::node::{LocalNode, run_on_shard};
use crate::request::Request;
use crate::response::{HttpError, Status};

/// What is known about a client from its connection.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Peer<'a> {
    pub(crate) address: IpAddr,
    /// The name from the client's TLS certificate, if it presented one.
    pub(crate) certificate_name: Option<&'a str>,
}

/// What a request is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// The state of the nodes and partitions, which a super user needs most when there is no controller.
    Inspection,
    Data,
}

/// The access rules of one listener.
pub(crate) struct Access {
    /// The allowed domain names of the listener.
    pub(crate) hosts: Vec<String>,
    pub(crate) sasl: Option<Arc<SaslSettings>>,
}

impl Access {
    /// Checks that the client's address is allowed, and authenticates the client. Fails with 503 if its access
    /// depends on users or ACLs that the node cannot confirm.
    pub(crate) async fn identify(
        &self,
        request: &Request,
        Peer { address, certificate_name }: Peer<'_>,
        node: &dyn LocalNode,
        purpose: Purpose,
    ) -> Result<ForwardedClient, HttpError> {
        if node.state().settings().connections.max_connections_from(address) == 0 {
            let text =
                format!("connections from {address} are not allowed; see max.connections.per.ip.overrides");
            return Err(Status::FORBIDDEN.with_message(text));
        }
        let access = &node.state().access;
        let (principal, needs_confirmation, is_confirmed) = match &self.sasl {
            Some(settings) => {
                let message = authentication::read_credentials(request, settings)?;
                let is_confirmed = confirm_access(node).await;
                let (principal, is_stored) =
                    match authentication::verify(message, address, node, settings).await {
                        Ok(identity) => identity,
                        Err(error) if error.is_wrong_password() && !is_confirmed => {
                            return Err(unconfirmed_error(node));
                        }
                        Err(_) => {
                            let text = "authentication failed; check the user name and the password or token";
                            return Err(Status::UNAUTHORIZED.with_message(text));
                        }
                    };
                let needs_confirmation = access.depends_on_metadata(&principal, is_stored);
                (principal, needs_confirmation, is_confirmed)
            }
            None => {
                let principal = certificate_name.unwrap_or(ANONYMOUS).to_owned();
                let is_restricted = access.depends_on_metadata(&principal, false);
                (principal, is_restricted, is_restricted && confirm_access(node).await)
            }
        };
        if needs_confirmation
            && !is_confirmed
            && !(purpose == Purpose::Inspection && access.may_repair(&principal))
        {
            return Err(unconfirmed_error(node));
        }
        Ok(ForwardedClient { principal, address })
    }
}

async fn confirm_access(node: &dyn LocalNode) -> bool {
    run_on_shard(node, async |broker| broker.confirm_access().await).await == Some(true)
}

fn unconfirmed_error(node: &dyn LocalNode) -> HttpError {
    let cause = not_serving_reason(node.state()).unwrap_or_else(|| {
        format!("node {} cannot confirm that its users and ACLs are current", node.state().config.node)
    });
    Status::UNAVAILABLE.with_message(format!("{cause}; retry later, or use another node"))
}
