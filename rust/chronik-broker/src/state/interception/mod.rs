//! Fault injection between clients and brokers: a test counts, delays or rejects requests, fails or drops their
//! responses, or makes the cluster unreachable for a client.
//!
//! `rule` describes what a test requests, `registry` holds the active rules of a cluster, `subject` extracts the
//! fields that rules filter by, and `api::interception` applies the resulting `faults` to a request. Most requests are
//! intercepted in `execution`, between decoding and authorization. Produce, Fetch and Metadata are intercepted by their
//! handlers, because clients put several topics into one request and a rule for one topic must not affect the others.
//! `schema_registry` applies the same rules to HTTP requests, and `holding` lets a test decide about each request
//! while it waits. Without a rule or a holder, each check costs one atomic load.
//!
//! Only requests of clients are intercepted. A request that one node forwards to another is intercepted once, at the
//! node that received it from the client.

pub(crate) mod delay;
pub(crate) mod faults;
pub(crate) mod holding;
pub(crate) mod registry;
pub(crate) mod rule;
pub(crate) mod schema_registry;
pub(crate) mod subject;
