//! The broker's integration tests, which run against the in-memory cluster of `harness`.
//!
//! They form a single test binary, because each separate binary would take as long to build as the broker
//! itself.

mod harness;

mod administration;
mod apis;
mod authentication;
mod authorization;
mod backups;
mod balancing;
mod batch_order;
mod configs;
mod convergence;
mod costs;
mod cut_links;
mod delegation_tokens;
mod distant_reads;
mod expiry;
mod follower_reads;
mod forwarded_reads;
mod groups;
mod health;
mod holding;
mod interception;
mod last_copies;
mod late_requests;
mod leader_acks;
mod levels;
mod log_lifecycle;
mod metadata;
mod metadata_repair;
mod missing_files;
mod multi_partition;
mod offset_queries;
mod peer_messages;
mod produce;
mod producer_ids;
mod read_your_writes;
mod reassignments;
mod record_rules;
mod restarts;
mod restored_disks;
mod schemas;
mod scrubbing;
mod share_fetches;
mod share_groups;
mod share_state;
mod streams_groups;
mod time_bounds;
mod topics;
mod transaction_coordinators;
mod transactions;
mod unclean_elections;
mod wide_fetches;
mod wiped_disks;
