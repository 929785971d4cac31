//! Runs the scenarios with the TCP transport, which separate servers use.
#![allow(clippy::unwrap_used)]

mod scenarios;
mod support;

use chronik_node::Transport;
use scenarios::{ScenarioSetup, scenarios};

const SETUP: ScenarioSetup = ScenarioSetup { transport: Transport::Tcp, shards: 1 };

scenarios!(SETUP, records: 300, disks: 50);
