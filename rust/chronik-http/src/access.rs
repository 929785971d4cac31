//! Decides whether a listener accepts a client, and under which principal. The web UI and the Schema Registry
//! share these rules.

use std::net::IpAddr;
use std::sync::Arc;

use chronik_broker::ForwardedClient;
use chronik_broker::security::{ANONYMOUS, SaslSettings};

use crate::authentication;
use crate::node::LocalNode;
use crate::request::Request;
use crate::response::{HttpError, Status};

/// What is known about a client from its connection.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Peer<'a> {
    pub(crate) address: IpAddr,
    /// The name from the client's TLS certificate, if it presented one.
    pub(crate) certificate_name: Option<&'a str>,
}

/// The access rules of one listener.
pub(crate) struct Access {
    /// The allowed domain names of the listener.
    pub(crate) hosts: Vec<String>,
    pub(crate) sasl: Option<Arc<SaslSettings>>,
}

impl Access {
    /// Checks that the client's address is allowed, and authenticates the client.
    pub(crate) async fn identify(
        &self,
        request: &Request,
        Peer { address, certificate_name }: Peer<'_>,
        node: &dyn LocalNode,
    ) -> Result<ForwardedClient, HttpError> {
        if node.state().settings().connections.max_connections_from(address) == 0 {
            let text =
                format!("connections from {address} are not allowed; see max.connections.per.ip.overrides");
            return Err(Status::FORBIDDEN.with_message(text));
        }
        let principal = match &self.sasl {
            Some(settings) => authentication::authenticate_client(request, address, node, settings).await?,
            None => certificate_name.unwrap_or(ANONYMOUS).to_owned(),
        };
        Ok(ForwardedClient { principal, address })
    }
}
