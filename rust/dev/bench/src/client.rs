//! A blocking connection to any Kafka broker, with version negotiation and access to raw frames.
//!
//! It uses one socket on the calling thread and no async runtime, to add as few wake-ups to a measurement as
//! possible. Hot loops send pre-encoded frames and check only a few bytes of each response. Other code uses
//! [`Client::call`].

use std::time::Duration;

use bytes::Bytes;
use chronik_node::kafka_client::{ClientError, ClientOptions, KafkaClient};
use chronik_wire::api::Request;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::frame::FrameLimits;
use chronik_wire::header::request_frame;
use chronik_wire::messages::ApiVersionsRequest;
use chronik_wire::messages::api_versions::ApiVersion;

use crate::error::BenchError;

/// The client id in every request of the load generator.
pub const CLIENT_ID: &str = "chronik-bench";
const OPTIONS: ClientOptions = ClientOptions {
    client_id: CLIENT_ID,
    // Longer than every long poll of the scenarios.
    timeout: Duration::from_secs(60),
    frame_limits: FrameLimits { max_frame_bytes: 256 << 20 },
};

/// A [`KafkaClient`] with version negotiation.
pub struct Client {
    connection: KafkaClient,
    /// The correlation id of the last response, not counting raw frames.
    last_correlation_id: i32,
    versions: Vec<ApiVersion>,
}

impl Client {
    /// Connects and requests the broker's API versions.
    pub fn connect(address: &str) -> Result<Client, BenchError> {
        let connection = KafkaClient::connect(address, OPTIONS).map_err(|error| match error {
            ClientError::Connect(source) => BenchError::io(format!("connecting to {address}"))(source),
            other => other.into(),
        })?;
        let mut client = Client { connection, last_correlation_id: 0, versions: Vec::new() };
        // Every broker supports version 0.
        let response = client.call(0, &ApiVersionsRequest::default())?;
        if response.error_code != ErrorCode::NONE {
            return Err(BenchError::ErrorResponse { what: "ApiVersions".into(), code: response.error_code });
        }
        client.versions = response.api_keys;
        Ok(client)
    }

    /// Returns the highest version of `R` that both sides support, up to `max_version`.
    pub fn negotiate_version<R: Request>(&self, max_version: i16) -> Result<i16, BenchError> {
        let (from, to) = (*R::VERSIONS.start(), max_version.min(*R::VERSIONS.end()));
        let unsupported = BenchError::Version { api: R::NAME, from, to };
        let Some(offered) = self.versions.iter().find(|offered| offered.api_key == R::KEY as i16) else {
            return Err(unsupported);
        };
        let version = to.min(offered.max_version);
        if version >= from.max(offered.min_version) { Ok(version) } else { Err(unsupported) }
    }

    /// Sends a request and waits for its response.
    pub fn call<R: Request>(&mut self, version: i16, body: &R) -> Result<R::Response, BenchError> {
        self.send_request(version, body)?;
        self.receive_response::<R>(version)
    }

    /// Sends a request without waiting. [`receive_response`](Self::receive_response) returns the responses in
    /// request order.
    pub fn send_request<R: Request>(&mut self, version: i16, body: &R) -> Result<(), BenchError> {
        self.connection.send(version, body)?;
        Ok(())
    }

    /// Waits for the response to the oldest request in flight.
    pub fn receive_response<R: Request>(&mut self, version: i16) -> Result<R::Response, BenchError> {
        self.last_correlation_id = self.last_correlation_id.wrapping_add(1);
        let (received, response) = self.connection.receive::<R>(version)?;
        if received != self.last_correlation_id {
            return Err(ClientError::Correlation { expected: self.last_correlation_id, received }.into());
        }
        Ok(response)
    }

    /// Sends a frame that already includes its length prefix.
    pub fn send_frame(&mut self, frame: &[u8]) -> Result<(), BenchError> {
        Ok(self.connection.send_frame(frame)?)
    }

    /// Waits for a frame and returns it without its length prefix.
    pub fn receive_frame(&mut self) -> Result<&[u8], BenchError> {
        Ok(self.connection.receive_frame()?)
    }
}

/// Encodes a request into one buffer, so that a hot loop writes it with one call.
pub fn encode<R: Request>(version: i16, correlation_id: i32, body: &R) -> Result<Bytes, BenchError> {
    Ok(request_frame(version, correlation_id, Some(CLIENT_ID), body)?.concat().into())
}
