//! End-to-end tests of the `chronik-server` binary: configuration handling and a single node. Clusters of
//! processes are tested in tests/server/test_processes.py and tests/server/test_membership.py.

mod common;
mod configuration;
mod single;
