//! Runs the scenarios with the TCP transport, which separate servers use.

use chronik_node::Transport;

use crate::scenarios::{ScenarioSetup, scenarios};

const SETUP: ScenarioSetup = ScenarioSetup { transport: Transport::Tcp, shards: 1 };

scenarios!(SETUP, records: 300, disks: 50);
