//! The top layer: everything that serves a request, and therefore needs [`parts::BrokerParts`] or a
//! [`request::Context`]. `dispatch` selects one of the `handlers`, and `execution` runs it. Code that several
//! handlers share is grouped by subject.

mod admin;
mod authentication;
pub(crate) mod authorization;
pub mod backup;
mod coordinator_routing;
pub(crate) mod dispatch;
mod execution;
pub(crate) mod features;
pub(crate) mod fetch;
mod handlers;
pub mod health;
pub(crate) mod holding;
pub mod inspection;
mod interception;
mod limit_errors;
mod metadata_view;
pub(crate) mod parts;
pub(crate) mod peer_messages;
mod permissions;
mod produce;
mod read_forwarding;
pub(crate) mod request;
pub(crate) mod required_permissions;
mod response_items;
mod revocation;
mod share_groups;
mod stalled_node;
mod topic_configs;
mod versions;
