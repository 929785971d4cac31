//! A node's HTTP endpoints: the web UI and its JSON API, metrics, health checks and the Schema Registry.
//!
//! A [`Site`] routes the requests that `connection` reads. `origin` rejects cross-origin requests, `access`
//! determines the client's principal, and `assets`, `api` or `metrics` produces the response. The health
//! checks in `health` skip the first two steps. For data that is not in the metadata image, the handlers send
//! Kafka requests on the client's behalf (see `context`), so the broker applies the same ACLs as for a Kafka
//! client.
//!
//! Only `registry` may modify the cluster, and it has a port of its own. This crate must not open a socket or
//! start a thread. The I/O layer provides the streams and the [`LocalNodes`].

mod access;
mod api;
mod assets;
mod authentication;
mod body;
mod budget;
mod connection;
mod context;
mod groups;
mod health;
mod leaders;
mod limits;
mod metrics;
mod node;
mod origin;
mod partitions;
mod registry;
mod request;
mod response;
mod site;

pub use connection::{Activity, Stream};
pub use node::{BrokerTask, LocalNode, LocalNodes, WorkerTask};
pub use site::{Endpoints, Site};
