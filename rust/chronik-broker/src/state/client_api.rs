//! The APIs that clients call, as interceptions and the timeline identify them.

use chronik_wire::api::ApiKey;

/// The API of a client's request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientApi {
    /// An API of the Kafka protocol.
    Kafka(ApiKey),
    /// The REST API of the Schema Registry.
    SchemaRegistry,
}

impl ClientApi {
    /// Returns the name by which users refer to the API.
    pub fn name(self) -> &'static str {
        match self {
            ClientApi::Kafka(api) => api.name(),
            ClientApi::SchemaRegistry => "SchemaRegistry",
        }
    }
}

impl From<ApiKey> for ClientApi {
    fn from(api: ApiKey) -> ClientApi {
        ClientApi::Kafka(api)
    }
}
