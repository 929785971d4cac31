//! The response of each API that says nothing but an error, and the topics that a request concerns. Each stands beside
//! its message.

use crate::api::Request;
use crate::error_code::ErrorCode;
use crate::types::TopicId;

/// Kafka's number of a topic as a resource with configuration.
const TOPIC_RESOURCE_TYPE: i8 = 2;

/// A topic as a request names it: by id where the version has ids, else by name.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum TopicNameOrId {
    /// By name.
    Name(String),
    /// By id.
    Id(TopicId),
}

impl TopicNameOrId {
    /// What a request of the given kind names.
    pub fn new(by_id: bool, name: &str, id: TopicId) -> TopicNameOrId {
        if by_id { TopicNameOrId::Id(id) } else { TopicNameOrId::Name(name.to_owned()) }
    }

    /// The name to answer with, empty when an id was asked for.
    pub fn name(&self) -> String {
        match self {
            TopicNameOrId::Name(name) => name.clone(),
            TopicNameOrId::Id(_) => String::new(),
        }
    }

    /// The id to answer with, zero when a name was asked for.
    pub fn id(&self) -> TopicId {
        match self {
            TopicNameOrId::Name(_) => TopicId::ZERO,
            TopicNameOrId::Id(id) => *id,
        }
    }

    /// The code for "does not exist".
    pub fn unknown_topic_error(&self) -> ErrorCode {
        match self {
            TopicNameOrId::Name(_) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            TopicNameOrId::Id(_) => ErrorCode::UNKNOWN_TOPIC_ID,
        }
    }
}

/// The topics a request concerns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestedTopics {
    /// None.
    NoTopics,
    /// All there are.
    AllTopics,
    /// These.
    Topics(Vec<TopicNameOrId>),
}

impl RequestedTopics {
    /// Those with these names.
    pub fn from_names<'a>(names: impl Iterator<Item = &'a String>) -> RequestedTopics {
        RequestedTopics::Topics(names.map(|name| TopicNameOrId::Name(name.clone())).collect())
    }

    /// Those with these names, or all if the list is absent.
    pub fn from_names_or_all<'a>(names: Option<impl Iterator<Item = &'a String>>) -> RequestedTopics {
        names.map_or(RequestedTopics::AllTopics, RequestedTopics::from_names)
    }

    /// The topics among the resources of a request about configuration.
    pub fn from_config_resources<'a>(resources: impl Iterator<Item = (i8, &'a String)>) -> RequestedTopics {
        RequestedTopics::from_names(
            resources.filter(|(kind, _)| *kind == TOPIC_RESOURCE_TYPE).map(|(_, name)| name),
        )
    }
}

/// A request that can be refused as a whole.
pub trait ErrorResponse: Request {
    /// The topics it concerns.
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        RequestedTopics::NoTopics
    }

    /// The response that says `error_code` wherever its layout has room for an error.
    fn error_response(self, version: i16, error_code: ErrorCode) -> Self::Response;
}

/// A response with one error for the whole request.
macro_rules! impl_top_level_error_response {
    ($request:ident) => {
        impl $crate::error_response::ErrorResponse for $request {
            fn error_response(
                self,
                _version: i16,
                error_code: $crate::error_code::ErrorCode,
            ) -> Self::Response {
                let mut response = Self::Response::default();
                response.error_code = error_code;
                response
            }
        }
    };
}

/// The response of either way to alter configuration, with an error at every resource.
macro_rules! impl_per_resource_error_response {
    ($request:ident => $response:ident) => {
        impl $crate::error_response::ErrorResponse for $request {
            fn requested_topics(&self, _version: i16) -> $crate::error_response::RequestedTopics {
                let resources = self.resources.iter();
                $crate::error_response::RequestedTopics::from_config_resources(
                    resources.map(|resource| (resource.resource_type, &resource.resource_name)),
                )
            }

            fn error_response(
                self,
                _version: i16,
                error_code: $crate::error_code::ErrorCode,
            ) -> Self::Response {
                let resource = |requested: AlterConfigsResource| AlterConfigsResourceResponse {
                    error_code,
                    error_message: None,
                    resource_type: requested.resource_type,
                    resource_name: requested.resource_name,
                };
                $response {
                    responses: self.resources.into_iter().map(resource).collect(),
                    ..$response::default()
                }
            }
        }
    };
}

pub(crate) use {impl_per_resource_error_response, impl_top_level_error_response};
