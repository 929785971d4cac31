//! Runs the scenarios with the partitions spread over three shards.

use chronik_node::Transport;

use crate::scenarios::{ScenarioSetup, scenarios};

const SETUP: ScenarioSetup = ScenarioSetup { transport: Transport::InProcess, shards: 3 };

scenarios!(SETUP, records: 300, disks: 1000);
