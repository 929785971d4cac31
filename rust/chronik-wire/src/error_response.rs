//! The response of each API that says nothing but an error, and the topics that a request concerns. Each stands beside
//! its message.

use crate::api::Request;
use crate::error_code::ErrorCode;
use crate::types::TopicId;

/// Kafka's number of a topic as a resource with configuration.
const TOPIC: i8 = 2;

/// A topic as a request names it: by id where the version has ids, else by name.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum TopicName {
    /// By name.
    Name(String),
    /// By id.
    Id(TopicId),
}

impl TopicName {
    /// What a request of the given kind names.
    pub fn new(by_id: bool, name: &str, id: TopicId) -> TopicName {
        if by_id { TopicName::Id(id) } else { TopicName::Name(name.to_owned()) }
    }

    /// The name to answer with, empty when an id was asked for.
    pub fn name(&self) -> String {
        match self {
            TopicName::Name(name) => name.clone(),
            TopicName::Id(_) => String::new(),
        }
    }

    /// The id to answer with, zero when a name was asked for.
    pub fn id(&self) -> TopicId {
        match self {
            TopicName::Name(_) => TopicId::ZERO,
            TopicName::Id(id) => *id,
        }
    }

    /// The code for "does not exist".
    pub fn unknown(&self) -> ErrorCode {
        match self {
            TopicName::Name(_) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            TopicName::Id(_) => ErrorCode::UNKNOWN_TOPIC_ID,
        }
    }
}

/// The topics a request concerns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Named {
    /// None.
    Nothing,
    /// All there are.
    AllTopics,
    /// These.
    Topics(Vec<TopicName>),
}

impl Named {
    /// Those with these names.
    pub fn names<'a>(names: impl Iterator<Item = &'a String>) -> Named {
        Named::Topics(names.map(|name| TopicName::Name(name.clone())).collect())
    }

    /// Those with these names, or all if the list is absent.
    pub fn names_or_all<'a>(names: Option<impl Iterator<Item = &'a String>>) -> Named {
        names.map_or(Named::AllTopics, Named::names)
    }

    /// The topics among the resources of a request about configuration.
    pub fn among_resources<'a>(resources: impl Iterator<Item = (i8, &'a String)>) -> Named {
        Named::names(resources.filter(|(kind, _)| *kind == TOPIC).map(|(_, name)| name))
    }
}

/// A request that can be refused as a whole.
pub trait ErrorResponse: Request {
    /// The topics it concerns.
    fn topics_named(&self, _version: i16) -> Named {
        Named::Nothing
    }

    /// The response that says `error_code` wherever its layout has room for an error.
    fn error_response(self, version: i16, error_code: ErrorCode) -> Self::Response;
}

/// A response with one error for the whole request.
macro_rules! error_of_the_whole {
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
macro_rules! error_of_each_resource {
    ($request:ident => $response:ident) => {
        impl $crate::error_response::ErrorResponse for $request {
            fn topics_named(&self, _version: i16) -> $crate::error_response::Named {
                let resources = self.resources.iter();
                $crate::error_response::Named::among_resources(
                    resources.map(|resource| (resource.resource_type, &resource.resource_name)),
                )
            }

            fn error_response(
                self,
                _version: i16,
                error_code: $crate::error_code::ErrorCode,
            ) -> Self::Response {
                let resource = |asked: AlterConfigsResource| AlterConfigsResourceResponse {
                    error_code,
                    error_message: None,
                    resource_type: asked.resource_type,
                    resource_name: asked.resource_name,
                };
                $response {
                    responses: self.resources.into_iter().map(resource).collect(),
                    ..$response::default()
                }
            }
        }
    };
}

pub(crate) use {error_of_each_resource, error_of_the_whole};
