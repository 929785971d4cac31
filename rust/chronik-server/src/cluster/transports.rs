//! The two ways in which `chronik-server cluster` reaches a cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{BufMut, Bytes};
use chronik_admin::{EncodedRequest, Error, Result, Transport};
use chronik_node::kafka_client::{ClientError, ClientOptions, KafkaClient};
use chronik_node::{ADMIN_APIS, AdminCallError, AdminClient, HostPort, NodeId};
use chronik_wire::frame::FrameLimits;
use chronik_wire::messages::{ApiVersionsRequest, ApiVersionsResponse};

use crate::health::{self, HealthError};
use crate::settings::Settings;
use crate::{level, serve};

/// How long a command waits for one node's response before it retries or tries another node.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
const CLIENT_ID: &str = "chronik-server";
const CORRELATION_ID_BYTES: usize = 4;

/// Finds the nodes of the configured cluster. `timeout` is that of the command.
pub(super) fn connect(settings: &Settings, timeout: Duration) -> Result<Box<dyn Transport>> {
    let (options, timeout) = (serve::node_options(settings), timeout.min(RESPONSE_TIMEOUT));
    let addresses = level::raft_addresses(settings, &options);
    if addresses.is_empty() {
        return Ok(Box::new(KafkaListener::connect(settings, timeout)?));
    }
    let mut client =
        AdminClient::new(&addresses, &options).map_err(|error| Error::Usage(error.to_string()))?;
    let members = client.fetch_members().map_err(Error::Failed)?;
    Ok(Box::new(RaftListeners { client, members, responder: None, timeout }))
}

struct RaftListeners {
    client: AdminClient,
    members: BTreeMap<NodeId, String>,
    /// The node that has served the latest request for any node. It is tried first.
    responder: Option<NodeId>,
    timeout: Duration,
}

impl Transport for RaftListeners {
    fn members(&self) -> Vec<i32> {
        self.members.keys().map(|node| node.0).collect()
    }

    fn call(
        &mut self,
        node: Option<i32>,
        request: &EncodedRequest,
        timeout: Option<Duration>,
    ) -> Result<(i16, Bytes)> {
        let (version, timeout) = (admin_version(request), timeout.unwrap_or(self.timeout));
        let frame = encode_frame(request, version);
        let response = match node {
            Some(node) => self.call_node(NodeId(node), &frame, timeout),
            None => self.call_any(&frame, timeout),
        };
        Ok((version, skip_correlation_id(response?)))
    }
}

impl RaftListeners {
    fn call_any(&mut self, frame: &Bytes, timeout: Duration) -> Result<Bytes> {
        let mut nodes: Vec<NodeId> = self.members.keys().copied().collect();
        nodes.sort_by_key(|node| Some(*node) != self.responder);
        let mut errors = Vec::new();
        for node in nodes {
            match self.call_node(node, frame, timeout) {
                Ok(response) => {
                    self.responder = Some(node);
                    return Ok(response);
                }
                Err(error) => errors.push(error),
            }
        }
        let problems = errors.iter().map(Error::to_string).collect::<Vec<_>>().join("; ");
        let may_recover = errors.iter().any(|error| matches!(error, Error::Unavailable(_)));
        Err(if may_recover { Error::Unavailable(problems) } else { Error::Failed(problems) })
    }

    fn call_node(&mut self, node: NodeId, frame: &Bytes, timeout: Duration) -> Result<Bytes> {
        if !self.members.contains_key(&node) {
            // The node has joined since the command started.
            self.members.extend(self.client.fetch_members().map_err(Error::Unavailable)?);
        }
        let address = self.members.get(&node);
        let address =
            address.ok_or_else(|| Error::Unavailable(format!("node {node} has no known Raft address")))?;
        self.client.call_kafka(node, address, frame, timeout).map_err(|error| {
            let message = format!("node {node} at {address}: {error}");
            match error {
                AdminCallError::Unavailable(_) => Error::Unavailable(message),
                AdminCallError::Unsupported(_) => Error::Failed(message),
            }
        })
    }
}

/// The plaintext listener of a single node. Requests are anonymous, so ACLs apply to them.
struct KafkaListener {
    address: HostPort,
    versions: ApiVersionsResponse,
    timeout: Duration,
}

impl KafkaListener {
    fn connect(settings: &Settings, timeout: Duration) -> Result<KafkaListener> {
        match health::send_request(settings, 0, ApiVersionsRequest::default()) {
            Ok((address, versions)) => Ok(KafkaListener { address, versions, timeout }),
            Err(HealthError::NoPlaintextListener) => Err(Error::Failed(
                "this node has neither a Raft listener nor a plaintext Kafka listener; start it with --raft-addr, or \
                 use the `chronik` command of the Python package"
                    .to_owned(),
            )),
            Err(error) => Err(Error::Failed(error.to_string())),
        }
    }

    fn exchange(&self, frame: &Bytes, timeout: Duration) -> std::result::Result<Bytes, ClientError> {
        let options = ClientOptions { client_id: CLIENT_ID, timeout, frame_limits: FrameLimits::DEFAULT };
        let mut client = KafkaClient::connect((self.address.host.as_str(), self.address.port), options)?;
        client.send_frame(&[&(frame.len() as u32).to_be_bytes()[..], frame].concat())?;
        client.receive_frame().map(Bytes::copy_from_slice)
    }
}

impl Transport for KafkaListener {
    fn call(
        &mut self,
        _node: Option<i32>,
        request: &EncodedRequest,
        timeout: Option<Duration>,
    ) -> Result<(i16, Bytes)> {
        // The node may present an older Kafka release.
        let Some(offered) = self.versions.api_keys.iter().find(|api| api.api_key == request.api as i16)
        else {
            let (address, api) = (&self.address, request.api);
            return Err(Error::Failed(format!(
                "{address} does not support {api}; raise chronik.kafka.version"
            )));
        };
        let version = admin_version(request).min(offered.max_version).max(*request.api.versions().start());
        let response = self.exchange(&encode_frame(request, version), timeout.unwrap_or(self.timeout));
        let response = response.map_err(|error| Error::Unavailable(format!("{}: {error}", self.address)))?;
        Ok((version, skip_correlation_id(response)))
    }
}

fn admin_version(request: &EncodedRequest) -> i16 {
    ADMIN_APIS.iter().find(|(api, _)| *api == request.api).expect("the commands use only the admin APIs").1
}

/// Returns the request's frame without its length. Each request has its own connection, so its correlation id is 0.
fn encode_frame(request: &EncodedRequest, version: i16) -> Bytes {
    let mut frame = Vec::new();
    frame.put_i16(request.api as i16);
    frame.put_i16(version);
    frame.put_i32(0);
    frame.put_i16(CLIENT_ID.len() as i16);
    frame.put_slice(CLIENT_ID.as_bytes());
    frame.put_slice(&request.bodies[&version]);
    frame.into()
}

fn skip_correlation_id(mut response: Bytes) -> Bytes {
    response.split_off(CORRELATION_ID_BYTES.min(response.len()))
}
