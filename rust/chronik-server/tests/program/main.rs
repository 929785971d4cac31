//! End-to-end tests of the `chronik-server` binary: configuration handling, a single node, a three-node
//! cluster, membership changes and killed processes.

mod cluster;
mod common;
mod configuration;
mod membership;
mod single;
