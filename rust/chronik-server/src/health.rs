//! `chronik-server health`: checks through its Kafka listener whether the configured node is ready, or safe to stop.
//!
//! The node runs the same code as for `/readyz` and `/safe-to-stop`, so the command needs no HTTP listener and
//! always agrees with those endpoints. One check takes at most [`TIMEOUT`].
//!
//! The check uses a `PLAINTEXT` listener, because it has no credentials and because certificate expiry must
//! not make a node unhealthy.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};
use std::{panic, thread};

use chronik_broker::security::SecurityProtocol;
use chronik_node::address::HostPort;
use chronik_node::kafka_client::{ClientError, ClientOptions, KafkaClient};
use chronik_wire::api::Request;
use chronik_wire::frame::FrameLimits;
use chronik_wire::messages::describe_cluster::{DescribeClusterRequest, HealthCheck};
use clap::Args;
use thiserror::Error;

use crate::layers::Source;
use crate::output;
use crate::settings::Settings;

/// The timeout of one check. A node without a quorum responds within 3.6 seconds.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The pause between the checks of `--wait`.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
const CLIENT_OPTIONS: ClientOptions = ClientOptions {
    client_id: HealthCheck::CLIENT_ID,
    // Longer than `TIMEOUT`, so that an unresponsive node is always reported as `HealthError::TimedOut`.
    timeout: TIMEOUT.saturating_mul(2),
    frame_limits: FrameLimits::HEALTH_CHECK,
};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Args)]
pub(crate) struct HealthOptions {
    /// Check instead whether every partition and the metadata quorum would keep a majority without this node
    #[arg(long)]
    pub(crate) safe_to_stop: bool,
    /// Repeat the check until it passes, for at most this long
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    pub(crate) wait: u32,
}

/// Why a node is not ready or cannot be checked.
#[derive(Debug, Error)]
pub(crate) enum HealthError {
    /// The thread that allows the request to time out could not be started.
    #[error("cannot create a timer: {0}")]
    System(#[source] io::Error),
    /// Every listener requires TLS or SASL.
    #[error(
        "every listener requires TLS or SASL, which the health check does not support; add a loopback \
         listener for it: HEALTH://127.0.0.1:9099 in listeners, HEALTH://localhost:9099 in \
         advertised.listeners, HEALTH:PLAINTEXT in listener.security.protocol.map"
    )]
    NoPlaintextListener,
    /// The configured port is 0, so only the running node knows the actual port.
    #[error(
        "the Kafka port is 0 (assigned by the operating system); specify the actual port with --kafka-port"
    )]
    UnknownPort,
    /// The connection failed, or the request on it did.
    #[error("cannot reach node {node} at {address}: {source}")]
    Unreachable { node: i32, address: HostPort, source: ClientError },
    /// The node did not respond within [`TIMEOUT`].
    #[error("node {node} at {address} did not respond within {} seconds", TIMEOUT.as_secs())]
    TimedOut { node: i32, address: HostPort },
    /// The listener belongs to another node.
    #[error("expected node {node} at {address}, but found node {found}; check --node-id and the address")]
    WrongNode { node: i32, address: HostPort, found: i32 },
    /// The broker has ignored the check in the request.
    #[error("the broker at {0} has no health check; check that the address is that of a chronik node")]
    Unsupported(HostPort),
    /// The node ran the check and reported this problem.
    #[error("{0}")]
    Failed(String),
}

/// The node to check.
pub(crate) struct Target {
    pub(crate) node: i32,
    /// Without a configured id, the address alone selects the node.
    pub(crate) is_id_configured: bool,
    pub(crate) address: HostPort,
}

impl Target {
    /// Returns the node that runs with these settings.
    pub(crate) fn of(settings: &Settings) -> Result<Target, HealthError> {
        let address = connectable_address(&plaintext_listener(settings)?);
        if address.port == 0 {
            return Err(HealthError::UnknownPort);
        }
        let is_id_configured = settings.node_id.source != Source::Default;
        Ok(Target { node: settings.node_id.value, is_id_configured, address })
    }
}

/// Returns the node's id if the check passes within the time that `options` allows. Prints each new reason for waiting.
pub(crate) fn run(target: &Target, options: HealthOptions) -> Result<i32, HealthError> {
    let check = if options.safe_to_stop { HealthCheck::SafeToStop } else { HealthCheck::Ready };
    let deadline = Instant::now() + Duration::from_secs(options.wait.into());
    let mut printed = String::new();
    loop {
        let error = match check_once(target, check) {
            Ok(node) => return Ok(node),
            Err(error) => error,
        };
        let is_permanent = matches!(error, HealthError::WrongNode { .. } | HealthError::Unsupported(_));
        if is_permanent || Instant::now() >= deadline {
            return Err(error);
        }
        let reason = error.to_string();
        if reason != printed {
            output::write_stderr_line(format_args!("waiting: {reason}"));
            printed = reason;
        }
        thread::sleep(RETRY_PAUSE);
    }
}

fn check_once(target: &Target, check: HealthCheck) -> Result<i32, HealthError> {
    let Target { node, is_id_configured, .. } = *target;
    let (address, response) =
        send_to(target, HealthCheck::VERSION, DescribeClusterRequest::for_check(check))?;
    match response.checked_by {
        ..0 => Err(HealthError::Unsupported(address)),
        found if found != node && is_id_configured => Err(HealthError::WrongNode { node, address, found }),
        found if response.health_problem.is_empty() => Ok(found),
        _ => Err(HealthError::Failed(response.health_problem)),
    }
}

/// Sends one request to the node's Kafka listener. Returns the address that was used, and the response.
pub(crate) fn send_request<R: Request<Response: Send> + Send + 'static>(
    settings: &Settings,
    version: i16,
    request: R,
) -> Result<(HostPort, R::Response), HealthError> {
    send_to(&Target::of(settings)?, version, request)
}

fn send_to<R: Request<Response: Send> + Send + 'static>(
    target: &Target,
    version: i16,
    request: R,
) -> Result<(HostPort, R::Response), HealthError> {
    let (node, address) = (target.node, target.address.clone());
    // Name resolution cannot be interrupted, so the request runs on a thread that is abandoned at the timeout.
    let (sender, receiver) = mpsc::channel();
    let target = address.clone();
    let worker = thread::Builder::new()
        .spawn(move || drop(sender.send(connect_and_call(&target, version, &request))))
        .map_err(HealthError::System)?;
    match receiver.recv_timeout(TIMEOUT) {
        Ok(Ok(response)) => Ok((address, response)),
        Ok(Err(source)) => Err(HealthError::Unreachable { node, address, source }),
        Err(RecvTimeoutError::Timeout) => Err(HealthError::TimedOut { node, address }),
        Err(RecvTimeoutError::Disconnected) => {
            panic::resume_unwind(worker.join().expect_err("the thread sends its result unless it panics"))
        }
    }
}

/// Returns the bind address of the first `PLAINTEXT` listener.
///
/// The address of the node's first listener comes from the resolved settings, not from Kafka's `listeners`.
fn plaintext_listener(settings: &Settings) -> Result<HostPort, HealthError> {
    let config =
        settings.kafka_config.iter().map(|(name, value)| (name.clone(), value.value.clone())).collect();
    // The listeners were already validated with the other settings.
    let listeners = chronik_node::kafka_listeners(&config).unwrap_or_default();
    match listeners.iter().position(|listener| listener.protocol == SecurityProtocol::Plaintext) {
        Some(0) => Ok(settings.kafka.value.clone()),
        Some(index) => Ok(listeners[index].bind.clone()),
        None if listeners.is_empty() => Ok(settings.kafka.value.clone()),
        None => Err(HealthError::NoPlaintextListener),
    }
}

/// Returns the address to connect to, which is loopback if the listener is bound to all interfaces.
fn connectable_address(listener: &HostPort) -> HostPort {
    let host = match listener.host.parse() {
        Ok(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.to_string(),
        _ if listener.is_unspecified() => Ipv6Addr::LOCALHOST.to_string(),
        _ => listener.host.clone(),
    };
    HostPort { host, port: listener.port }
}

fn connect_and_call<R: Request>(
    address: &HostPort,
    version: i16,
    request: &R,
) -> Result<R::Response, ClientError> {
    let mut client = KafkaClient::connect((address.host.as_str(), address.port), CLIENT_OPTIONS)?;
    client.send(version, request)?;
    Ok(client.receive::<R>(version)?.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connectable_address_of(text: &str) -> String {
        connectable_address(&HostPort::parse(text).unwrap()).to_string()
    }

    #[test]
    fn wildcard_listener_is_checked_on_loopback() {
        assert_eq!(connectable_address_of("0.0.0.0:9092"), "127.0.0.1:9092");
        assert_eq!(connectable_address_of("[::]:9092"), "[::1]:9092");
        assert_eq!(connectable_address_of("10.0.0.1:9093"), "10.0.0.1:9093");
        assert_eq!(connectable_address_of("node1:9092"), "node1:9092");
    }
}
