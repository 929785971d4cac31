//! The scenarios with nodes that talk over TCP, as those on machines of their own do.
#![allow(clippy::unwrap_used)]

mod scenarios;
mod support;

use chronik_node::Transport;
use scenarios::{ScenarioSetup, scenarios};

const SETUP: ScenarioSetup = ScenarioSetup { transport: Transport::Tcp, shards: 1 };

scenarios!(SETUP, records: 300, disks: 50);
