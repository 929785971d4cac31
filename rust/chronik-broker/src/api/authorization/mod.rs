//! Authorizes requests against the cluster's ACLs.
//!
//! Every request passes through `authorize_and_handle`, which calls its handler. Unless authorization is
//! disabled (`authorizer.class.name` is not set) or the client is a super user, it takes these steps:
//!
//! 1. It authorizes the request as a whole. A denial fails the whole request.
//! 2. It removes the denied items from a request that lists several resources, and passes the rest to the
//!    handler.
//! 3. It removes from the handler's response whatever the client may not see.
//! 4. It adds an error for each denied item to the response.
//!
//! For example, if a client produces to topics `a` and `b` but may write only to `a`, the handler sees only
//! `a`, and the response reports TOPIC_AUTHORIZATION_FAILED for `b`.
//!
//! `required_permissions` lists the operations that each API requires, and `requests` implements the steps for
//! each request type. Fetch handlers authorize each partition themselves, because a fetch session keeps partitions that
//! were added before a permission was revoked.

pub(crate) mod enforcement;
pub(crate) mod operations;
mod requests;
pub(crate) mod subjects;
