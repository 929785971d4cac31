//! Tests that closing and deleting segments does not block a turn: the work that waits for the disk runs in
//! background tasks.

use std::sync::Arc;

use chronik_log::{Disk, LogConfig};
use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::types::Offset;

/// Returns a single node with several closed segments. Its background tasks are paused.
fn world_with_closed_segments(sync: SyncMode) -> World {
    let mut world = World::with_config(1, |config| HostConfig { sync, ..config });
    world.log_config = Arc::new(LogConfig { segment_bytes: 4 * 1024, ..LogConfig::default() });
    world.node(1).hold_compactions = true;
    world.node(1).hold_snapshots = true;
    world.create_on_all_nodes(KEY, TopicSettings::default());
    for _ in 0..30 {
        world.produce(1, batch(&[&"x".repeat(1_000)])).unwrap();
    }
    world
}

fn count_files(world: &mut World, suffix: &str) -> usize {
    let dir = world.host(1).replica(KEY).unwrap().log().dir_name().to_owned();
    world.node(1).disk.list(&dir).unwrap().iter().filter(|name| name.ends_with(suffix)).count()
}

fn run_short_tasks(world: &mut World) {
    world.node(1).hold_snapshots = false;
    world.settle();
    world.node(1).hold_snapshots = true;
}

#[test]
fn no_turn_waits_for_a_sync_or_a_removal_when_segments_are_closed_or_dropped() {
    // Entries are never synced in this mode, so any sync that is counted comes from closing or deleting a
    // segment.
    let mut world = world_with_closed_segments(SyncMode::Never);
    let segments = count_files(&mut world, ".log");
    assert!(segments > 5);
    assert_eq!(world.node(1).disk.sync_count(), 0);
    run_short_tasks(&mut world);
    assert_eq!(count_files(&mut world, ".bin"), segments - 1);

    let syncs = world.node(1).disk.sync_count();
    world.host(1).move_log_start(KEY, Offset(29)).unwrap();
    world.settle();
    assert_eq!(world.view(1).log_start, Offset(29));
    assert_eq!((world.node(1).disk.sync_count(), count_files(&mut world, ".log")), (syncs, segments));
    run_short_tasks(&mut world);
    assert_eq!((count_files(&mut world, ".log"), count_files(&mut world, ".bin")), (1, 1));
}

#[test]
fn segments_are_deleted_while_a_long_task_is_in_progress() {
    let mut world = world_with_closed_segments(SyncMode::Deferred);
    let _long = world.host(1).take_log_task(LogTaskKind::Long).expect("the closed segments need index files");
    world.host(1).move_log_start(KEY, Offset(29)).unwrap();
    run_short_tasks(&mut world);
    assert_eq!(count_files(&mut world, ".log"), 1);
}

#[test]
fn a_clean_shutdown_finishes_pending_segment_deletions() {
    let mut world = world_with_closed_segments(SyncMode::Deferred);
    world.host(1).move_log_start(KEY, Offset(29)).unwrap();
    world.settle();
    world.host(1).write_index_files(|| true);
    assert_eq!(count_files(&mut world, ".log"), 1);
}

#[test]
fn segment_deletions_interrupted_by_a_kill_finish_after_the_restart() {
    let mut world = world_with_closed_segments(SyncMode::Deferred);
    world.host(1).move_log_start(KEY, Offset(29)).unwrap();
    world.settle();
    let mut task = world.host(1).take_log_task(LogTaskKind::Short).unwrap();
    while task.step(u64::MAX).is_none() {}
    world.kill(1);
    world.restart(1);
    run_short_tasks(&mut world);
    assert_eq!(count_files(&mut world, ".log"), 1);
}
