//! The [`ErrorResponse`] trait, which builds a response that fails an entire request and lists the topics
//! that a request refers to. Each implementation is in the file of its message.

use crate::codec::HasResponse;
use crate::error_code::ErrorCode;
use crate::types::TopicId;

/// Kafka's config resource type for topics.
const TOPIC_RESOURCE_TYPE: i8 = 2;

/// A topic as a request identifies it: by id in versions with topic ids, otherwise by name.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum TopicNameOrId {
    Name(String),
    Id(TopicId),
}

impl TopicNameOrId {
    /// Identifies the topic by `id` if `by_id` is set, otherwise by `name`.
    pub fn new(by_id: bool, name: &str, id: TopicId) -> TopicNameOrId {
        if by_id { TopicNameOrId::Id(id) } else { TopicNameOrId::Name(name.to_owned()) }
    }

    /// Returns the name to put in the response, which is empty if the request used an id.
    pub fn name(&self) -> String {
        match self {
            TopicNameOrId::Name(name) => name.clone(),
            TopicNameOrId::Id(_) => String::new(),
        }
    }

    /// Returns the id to put in the response, which is zero if the request used a name.
    pub fn id(&self) -> TopicId {
        match self {
            TopicNameOrId::Name(_) => TopicId::ZERO,
            TopicNameOrId::Id(id) => *id,
        }
    }

    /// Returns the error code for the case that this topic does not exist.
    pub fn unknown_topic_error(&self) -> ErrorCode {
        match self {
            TopicNameOrId::Name(_) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            TopicNameOrId::Id(_) => ErrorCode::UNKNOWN_TOPIC_ID,
        }
    }
}

/// The topics that a request refers to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestedTopics {
    NoTopics,
    AllTopics,
    Topics(Vec<TopicNameOrId>),
}

impl RequestedTopics {
    /// Collects topics by name.
    pub fn from_names<'a>(names: impl Iterator<Item = &'a String>) -> RequestedTopics {
        RequestedTopics::Topics(names.map(|name| TopicNameOrId::Name(name.clone())).collect())
    }

    /// Collects topics by name. A null list means all topics.
    pub fn from_names_or_all<'a>(names: Option<impl Iterator<Item = &'a String>>) -> RequestedTopics {
        names.map_or(RequestedTopics::AllTopics, RequestedTopics::from_names)
    }

    /// Collects the topics among config resources, which are given as pairs of resource type and name.
    pub fn from_config_resources<'a>(resources: impl Iterator<Item = (i8, &'a String)>) -> RequestedTopics {
        RequestedTopics::from_names(
            resources.filter(|(kind, _)| *kind == TOPIC_RESOURCE_TYPE).map(|(_, name)| name),
        )
    }
}

/// A request that can be failed as a whole with one error code.
pub trait ErrorResponse: HasResponse {
    /// Returns the topics that the request refers to. The default is none. Produce, Fetch and Metadata are
    /// among those that keep the default, because the broker extracts their topics itself.
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        RequestedTopics::NoTopics
    }

    /// Builds a response that reports `error_code` in the error fields that this version has.
    fn error_response(self, version: i16, error_code: ErrorCode) -> Self::Response;
}

/// Implements [`ErrorResponse`] for an API whose response has a top-level error code.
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

/// Implements [`ErrorResponse`] for AlterConfigs and IncrementalAlterConfigs, whose responses have an error
/// code per resource.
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
