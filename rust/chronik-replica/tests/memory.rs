//! Measures the memory use of an idle replica, with a thousand partitions of three replicas each in one
//! process.
//!
//! This test has its own binary, because it measures the memory of the whole process.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "test code")]

use chronik_replica::testing::*;
use chronik_replica::*;

/// Returns the anonymous resident memory of this process in bytes, which excludes the mapped executable.
fn resident_bytes() -> i64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
    line.trim().strip_suffix(" kB").unwrap().parse::<i64>().unwrap() * 1024
}

#[test]
fn an_idle_replica_costs_about_eight_kilobytes() {
    const PARTITIONS: i32 = 1_000;
    let mut world = World::new(3);
    let before = resident_bytes();
    for partition in 0..PARTITIONS {
        world.create_on_all_nodes(key(partition), TopicSettings::default());
    }
    world.tick_until("all groups hibernate", |world| {
        world.nodes.values().all(|node| !node.host.as_ref().unwrap().needs_ticks())
    });
    let per_replica = (resident_bytes() - before) / (3 * i64::from(PARTITIONS));
    println!("{per_replica} resident bytes per idle replica, its log in memory included");
    // About 7 KB stay allocated per replica; the rest is allocator overhead and memory freed after the election.
    assert!(per_replica <= 9 * 1024, "{per_replica} bytes");
}
