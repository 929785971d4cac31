//! The broker's side of the Schema Registry, whose state is the only partition of the internal topic `__schemas`.
//! `chronik-coordinator` has the state machine, and `chronik-registry` the REST API.
//!
//! A **read** (`RegistryClient::read`) returns a `RegistryView` that contains every write acknowledged before the
//! read began. It takes one of three paths, and fails if the node cannot prove that its state is current:
//!
//! - A node with a replica passes the partition's read gate, and reads the replica's state.
//! - A node without a replica keeps a copy of the state. It requests the changes to its copy from the leader, which
//!   passes the read gate before it responds.
//! - If the topic does not exist, the node passes the metadata read gate before it reports an empty registry.
//!
//! A **write** (`RegistryClient::write`) goes to the coordinator on the partition's leader. The first one creates the
//! topic, so a cluster that does not use the registry has no partition for it.

pub(crate) mod client;
pub(crate) mod view;
