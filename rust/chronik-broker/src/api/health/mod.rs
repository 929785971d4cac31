//! The checks on which an orchestrator relies: whether this node is ready (`readiness`), whether it can be
//! stopped (`safe_to_stop`), and whether a node's new disk can replace its lost one (`readmission`). `diagnosis`
//! reports the details to an operator.
//!
//! The checks use one test of whether a replica counts toward its partition's majority (`replicas`). It reads
//! only local state, so no check wakes a hibernating partition.
//!
//! Nodes query each other with tagged fields of DescribeCluster (`peers`). Older releases ignore unknown tags, so
//! the checks also work during a rolling upgrade, before the cluster level is raised.

pub(crate) mod diagnosis;
mod peers;
mod problem;
pub(crate) mod readiness;
pub(crate) mod readmission;
pub(crate) mod replicas;
pub(crate) mod safe_to_stop;

pub use problem::HealthProblem;
pub use readiness::{not_ready_reason, not_serving_reason};
