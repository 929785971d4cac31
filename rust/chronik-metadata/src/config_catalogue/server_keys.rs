//! Kafka's settings that `chronik-server` translates into its own before it starts a node.
//!
//! A broker does not read them, so the catalogue lists them as without effect, which is true in a test cluster.

pub const VOTERS: &str = "controller.quorum.voters";
pub const BOOTSTRAP_SERVERS: &str = "controller.quorum.bootstrap.servers";
pub const ROLES: &str = "process.roles";
pub const CONFIG_PROVIDERS: &str = "config.providers";

/// All of the above.
pub const ALL: [&str; 4] = [VOTERS, BOOTSTRAP_SERVERS, ROLES, CONFIG_PROVIDERS];

/// The server only checks that the Raft port is not less protected than the listener that these two select.
pub const INTER_BROKER_LISTENER: &str = "inter.broker.listener.name";
pub const INTER_BROKER_PROTOCOL: &str = "security.inter.broker.protocol";
