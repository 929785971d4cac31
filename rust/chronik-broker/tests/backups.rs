//! Tests of a node's backup session. The simulator and tests/server/test_backup.py test whole backups.

use std::pin::Pin;
use std::task::{Context, Waker};

use chronik_broker::backup::{BackupRequest, BackupResponse, BackupSession, ReplicaPosition};
use chronik_broker::limits::{BACKUP_PARTITIONS_MAX, BACKUP_PAUSE_MS_MAX, BACKUP_READ_BYTES_MAX};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::DeleteRecordsRequest;
use chronik_wire::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsTopic};
use chronik_wire::messages::end_txn::EndTxnRequest;
use chronik_wire::types::{NodeId, Offset, PartitionKey};

use crate::harness::{Options, TestCluster};

fn cluster_with_topic(nodes: i32) -> (TestCluster, PartitionKey) {
    let mut cluster = TestCluster::start(nodes, &Options::default());
    cluster.create_topic("t", 1, &[]);
    cluster.produce_value("t", "first");
    let key = cluster.partition_key("t", 0);
    (cluster, key)
}

fn pin(
    cluster: &mut TestCluster,
    session: &BackupSession,
    key: PartitionKey,
) -> Result<ReplicaPosition, String> {
    let request = BackupRequest::PassGates { keys: vec![key], metadata_offset: Offset::ZERO, pin: true };
    match cluster.run(session.handle(request)) {
        BackupResponse::Positions(mut positions) => positions.remove(0),
        other => panic!("{other:?}"),
    }
}

/// Polls `future` for 100 ms of simulated time.
fn stays_pending(cluster: &mut TestCluster, mut future: Pin<&mut impl Future>) -> bool {
    (0..10).all(|_| {
        cluster.advance_ms(10);
        future.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending()
    })
}

#[test]
fn replica_that_is_behind_is_not_pinned() {
    let (mut cluster, key) = cluster_with_topic(3);
    let follower =
        [NodeId(2), NodeId(3)].into_iter().find(|node| cluster.leader(key) != Some(*node)).unwrap();
    let session = cluster.node(follower).broker.open_backup_session();
    cluster.cut_raft_group_at(key, follower);
    cluster.produce_value("t", "second");
    assert!(pin(&mut cluster, &session, key).is_err());
    assert!(session.pinned_log(key).is_none());
    cluster.heal_links();
    let position = (0..10).find_map(|_| pin(&mut cluster, &session, key).ok());
    assert_eq!(position.map(|position| position.high_watermark), Some(Offset(2)));
}

#[test]
fn pause_delays_commits_and_purges_until_it_is_resumed_expires_or_loses_its_session() {
    for ending in ["resume", "expiry", "drop"] {
        let ((mut cluster, _), node) = (cluster_with_topic(1), NodeId(1));
        let session = cluster.node(node).broker.open_backup_session();
        assert_eq!(cluster.run(session.handle(BackupRequest::Pause)), BackupResponse::Done);
        let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: 1 }];
        let topics = vec![DeleteRecordsTopic { name: "t".to_owned(), partitions }];
        let purge = DeleteRecordsRequest { topics, timeout_ms: 1_000 };
        let end =
            |committed| EndTxnRequest { transactional_id: "id".to_owned(), committed, ..Default::default() };
        let mut purge = Box::pin(cluster.start_request(node, false, 2, &purge));
        let mut commit = Box::pin(cluster.start_request(node, false, 3, &end(true)));
        cluster.call(node, 3, &end(false));
        cluster.produce_value("t", "second");
        assert!(stays_pending(&mut cluster, purge.as_mut()) && stays_pending(&mut cluster, commit.as_mut()));
        let paused_until_ms = cluster.now_ms();
        match ending {
            "resume" => assert_eq!(cluster.run(session.handle(BackupRequest::Resume)), BackupResponse::Done),
            "expiry" => {
                cluster.advance_ms(BACKUP_PAUSE_MS_MAX);
                assert!(matches!(
                    cluster.run(session.handle(BackupRequest::Resume)),
                    BackupResponse::Failed(_)
                ));
            }
            _ => drop(session),
        }
        let purged = cluster.run(purge).unwrap().unwrap();
        assert_eq!(purged.topics[0].partitions[0].error_code, ErrorCode::NONE, "{ending}");
        assert!(
            ending == "expiry" || cluster.now_ms() < paused_until_ms + BACKUP_PAUSE_MS_MAX / 2,
            "{ending}"
        );
        cluster.run(commit).unwrap();
    }
}

#[test]
fn only_bounded_ranges_of_pinned_files_are_read() {
    let (mut cluster, key) = cluster_with_topic(1);
    let session = cluster.node(NodeId(1)).broker.open_backup_session();
    let read =
        |name: &str, position, length| BackupRequest::Read { key, name: name.to_owned(), position, length };
    assert!(matches!(cluster.run(session.handle(read("state", 0, 1))), BackupResponse::Failed(_)));
    pin(&mut cluster, &session, key).unwrap();
    assert!(matches!(cluster.run(session.handle(read("state", 0, 1))), BackupResponse::Data(_)));
    let keys = vec![key; BACKUP_PARTITIONS_MAX + 1];
    for (request, reason) in [
        (read("../node/identity", 0, 1), "does not exist"),
        (read("state", u64::MAX, 1), "cannot read"),
        (read("state", 0, BACKUP_READ_BYTES_MAX as u32 + 1), "limit"),
        (BackupRequest::PassGates { keys, metadata_offset: Offset::ZERO, pin: false }, "limit"),
    ] {
        let response = cluster.run(session.handle(request));
        assert!(matches!(&response, BackupResponse::Failed(text) if text.contains(reason)), "{response:?}");
    }
}

#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    crate::harness::assert_mutant_killed(
        chronik_mutants::Mutant::BackupUngated,
        replica_that_is_behind_is_not_pinned,
    );
}
