//! A node's HTTP endpoints: the web UI and its JSON API, metrics and health checks.
//!
//! A [`Site`] serves one `request` on each connection: `origin` turns other sites away, `authentication` finds out who asks,
//! and `assets`, `api`, `metrics` or `health` answers. What the metadata does not know they learn by Kafka requests in
//! the name of who asks (`context`), so rights are judged where those of every client are.
//!
//! Must not: change anything, or open a socket or a thread. The I/O layer brings streams and [`LocalNodes`].

mod api;
mod assets;
mod authentication;
mod context;
mod groups;
mod health;
mod leaders;
mod limits;
mod metrics;
mod node;
mod origin;
mod partitions;
mod request;
mod response;
mod site;

pub use node::{BrokerTask, LocalNode, LocalNodes};
pub use site::{Endpoints, Site, Stream};
