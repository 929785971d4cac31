//! Tests of the admin APIs. They check the response and that the change takes effect, whichever node receives
//! the request.

mod acls;
mod configs;
mod elections;
mod features;
mod log_dirs;
mod partitions;
mod quorum;
mod quotas;
mod records;
