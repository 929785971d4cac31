//! How the commands reach a cluster, and the encoding of their requests.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use chronik_wire::api::{ApiKey, Request};
use chronik_wire::codec::{DecodeError, Message, Reader, Writer};
use chronik_wire::messages::metadata::MetadataResponseBroker;

use crate::error::{Error, Result};

/// Carries Kafka requests to the nodes of a cluster.
pub trait Transport {
    /// Sends a request to `node`, or else to the known nodes in turn until one responds. Returns the version that was
    /// sent, and the part of the response frame that follows the correlation id. `timeout` replaces the transport's
    /// own response timeout.
    ///
    /// # Errors
    /// [`Error::Unavailable`] if a retry may succeed.
    fn call(
        &mut self,
        node: Option<i32>,
        request: &EncodedRequest,
        timeout: Option<Duration>,
    ) -> Result<(i16, Bytes)>;

    /// Returns the nodes that the transport can reach even if no Metadata response lists them.
    fn members(&self) -> Vec<i32> {
        Vec::new()
    }

    /// Reports the running nodes of the latest Metadata response.
    ///
    /// # Errors
    /// [`Error::Aborted`].
    fn set_brokers(&mut self, _brokers: &[MetadataResponseBroker]) -> Result {
        Ok(())
    }
}

/// A request in every version, because only the transport knows which versions a node supports.
#[derive(Debug)]
pub struct EncodedRequest {
    pub api: ApiKey,
    /// The part of the frame that follows the client id, by version.
    pub bodies: BTreeMap<i16, Bytes>,
}

impl EncodedRequest {
    pub(crate) fn new<R: Request>(request: &R) -> Result<EncodedRequest> {
        let mut bodies = BTreeMap::new();
        for version in R::KEY.versions() {
            let mut writer = Writer::new();
            if R::KEY.request_header_version(version) >= 2 {
                // The header has no tagged fields.
                writer.put_unsigned_varint(0);
            }
            let encoded = request.encode(&mut writer, version);
            encoded.map_err(|error| Error::Failed(format!("cannot encode the request: {error}")))?;
            bodies.insert(version, writer.finish().concat().into());
        }
        Ok(EncodedRequest { api: R::KEY, bodies })
    }
}

/// Decodes what [`Transport::call`] has returned.
pub(crate) fn decode_response<R: Request>((version, body): (i16, Bytes)) -> Result<R::Response> {
    let mut reader = Reader::new(body);
    let mut decode = || {
        if R::KEY.response_header_version(version) >= 1 {
            reader.skip_tagged_fields()?;
        }
        R::Response::decode(&mut reader, version)
    };
    decode().map_err(|error: DecodeError| Error::Failed(format!("cannot decode the response: {error}")))
}
