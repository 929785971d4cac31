//! Tests of a cluster's lifecycle: it starts without warnings, and stops without leaking threads, descriptors
//! or memory. They read these figures from `/proc`.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used)]

mod support;

use std::net::TcpStream;
use std::time::Instant;

use chronik_node::{ClusterError, NodeId, Transport};

use support::{Client, TIMEOUT, assert_no_warnings, produce_acked, start_cluster, start_cluster_with_topic};

fn thread_count() -> usize {
    std::fs::read_dir("/proc/self/task").unwrap().count()
}

fn descriptor_count() -> usize {
    std::fs::read_dir("/proc/self/fd").unwrap().count()
}

fn resident_kib() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

/// Waits until the process has the `expected` numbers of threads and descriptors. The wait is needed because
/// the kernel still lists a thread briefly after it has been joined.
#[track_caller]
fn assert_resource_counts_return_to(expected: (usize, usize)) {
    let deadline = Instant::now() + TIMEOUT;
    while (thread_count(), descriptor_count()) != expected {
        assert!(
            Instant::now() < deadline,
            "{:?} threads and descriptors, not {expected:?}",
            (thread_count(), descriptor_count())
        );
        std::thread::yield_now();
    }
}

/// All checks are in one test because they count process-wide resources, which a concurrent test would
/// distort.
#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn clusters_start_and_stop_without_leaking_resources() {
    let threads = thread_count();
    check_every_node_lists_all_brokers_after_start(Transport::InProcess);
    check_every_node_lists_all_brokers_after_start(Transport::Tcp);
    check_dropped_cluster_releases_resources(threads);
    check_two_clusters_are_independent();
    check_repeated_starts_do_not_leak(threads);
}

fn check_every_node_lists_all_brokers_after_start(transport: Transport) {
    let cluster = start_cluster(|options| options.transport = transport);
    for node in cluster.node_ids() {
        let metadata = Client::connect_to_node(&cluster, node).metadata(&[]).unwrap();
        assert_eq!(metadata.brokers.len(), 3, "at node {node}");
        assert!(metadata.controller_id >= 0);
    }
    assert_no_warnings(&cluster);
    cluster.stop().unwrap();
    cluster.stop().unwrap();
    assert!(matches!(cluster.leader("t", 0), Err(ClusterError::NoLiveNode | ClusterError::Stopped)));
}

fn check_dropped_cluster_releases_resources(threads: usize) {
    let descriptors = descriptor_count();
    let cluster = start_cluster_with_topic(|_| {});
    let port = cluster.node(NodeId(1)).unwrap().port;
    produce_acked(&cluster, "t", b"x");
    drop(cluster);
    assert!(TcpStream::connect(("127.0.0.1", port)).is_err(), "the port is still open");
    assert_resource_counts_return_to((threads, descriptors));
}

fn check_two_clusters_are_independent() {
    let (first, second) = (start_cluster_with_topic(|_| {}), start_cluster(|_| {}));
    produce_acked(&first, "t", b"x");
    assert_eq!(second.topics(), Vec::<String>::new());
    assert_eq!(first.topics(), ["t"]);
    assert_eq!(second.stats()["batches_appended"], 0);
}

fn check_repeated_starts_do_not_leak(threads: usize) {
    let round = || start_cluster(|_| {}).stop().unwrap();
    // The first rounds warm up the allocator and lazily initialized tables.
    (0..20).for_each(|_| round());
    let (descriptors, resident) = (descriptor_count(), resident_kib());
    (0..200).for_each(|_| round());
    assert_resource_counts_return_to((threads, descriptors));
    let grown = resident_kib().saturating_sub(resident);
    assert!(grown < 4 << 10, "{grown} KiB more after 200 clusters");
}
