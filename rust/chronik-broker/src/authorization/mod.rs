//! What a client may do.
//!
//! Where `authorizer.class.name` names an authorizer, dispatch has every request pass [`authorize_and_handle`] before its
//! handler sees it: `table` says which operations each API asks for, `requests` where its resources stand and what a
//! client is answered that may not have them.
//! A request about several things loses only those that are refused. Fetches check partition by partition in their
//! handlers, since a session goes on with partitions that were asked for when the client still had the right.

mod access_control;
mod audit;
mod authorizer;
mod enforcement;
mod legacy_names;
mod operations;
mod permissions;
mod requests;
mod table;

pub use self::access_control::AccessControl;
pub(crate) use self::audit::AuditLog;
pub(crate) use self::enforcement::{AuthorizableRequest, authorize_and_handle};
pub(crate) use self::operations::{cluster_operations, group_operations, topic_operations};
pub(crate) use self::permissions::Permissions;
pub use self::table::required_permissions;
