//! Runs the scenarios with the partitions spread over three shards.
#![allow(clippy::unwrap_used)]

mod scenarios;
mod support;

use chronik_node::Transport;
use scenarios::{ScenarioSetup, scenarios};

const SETUP: ScenarioSetup = ScenarioSetup { transport: Transport::InProcess, shards: 3 };

scenarios!(SETUP, records: 300, disks: 1000);
