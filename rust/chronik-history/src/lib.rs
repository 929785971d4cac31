//! Client histories in JSON lines, and a checker that verifies them against the broker's consistency
//! guarantees.
//!
//! A [`History`] is a list of [`Event`]s, such as sends and fetches, each with the times of its invocation
//! and its return. Histories are recorded by the simulator, by clients of real server processes, and by
//! tests. [`check`] verifies a history against every [`Rule`] and explains the anomalies that it finds. The
//! crate does not depend on the broker's code; it checks responses only against the guarantees of the
//! protocol.
//!
//! In this example, a lagging follower reports an end offset of 0 after a record has been acknowledged:
//!
//! ```text
//! use chronik_history::{History, Rule, check};
//!
//! let lines = r#"
//! {"t_inv_ns": 1, "t_ret_ns": 2, "key": "t/0", "op": "send", "args": {"values": ["a"]}, "result": {"offset": 0}, "status": "ok"}
//! {"t_inv_ns": 3, "t_ret_ns": 4, "key": "t/0", "op": "list", "args": {"timestamp": -1}, "result": {"offset": 0}, "status": "ok"}
//! "#;
//! let report = check(&History::read(lines.as_bytes())?);
//! assert_eq!(report.count(Rule::StaleRead), 1);
//! println!("{report}");
//! ```
//!
//! The types [`Event`] and [`Operation`] document each field of the schema. `corpus/bad` has at least one
//! violating history for each rule, and `corpus/good` has histories that look suspicious but are correct.

mod check;
mod event;
mod json;
pub mod limits;
pub mod model;
mod operation;
mod report;
mod text;
pub mod timeline;

pub use check::{CheckOptions, check, check_with, describe};
pub use event::{Event, History, Role, Status};
pub use json::{ReadError, Reader, write_event};
pub use operation::*;
pub use report::{Anomaly, CheckReport, Rule, Statistics};
pub use text::Text;
