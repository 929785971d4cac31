//! Tests that no node honours an ACL, a password or a delegation token once its revocation has been acknowledged.

use std::pin::pin;

use bytes::Bytes;
use chronik_broker::limits::{ACCESS_LEASE_MS, ACCESS_RENEWAL_MS};
use chronik_broker::security::{Mechanism, Operation, ResourceType, salted_password};
use chronik_broker::{CloseReason, Connection};
use chronik_log::Disk;
use chronik_wire::api::Request;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::alter_user_scram_credentials::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use chronik_wire::messages::*;
use chronik_wire::types::{NodeId, PartitionKey};

use crate::authentication::{sasl_authenticate, sasl_handshake, sasl_settings};
use crate::authorization::{add_acl_for, cluster_with_authorizer, delete_all_acls};
use crate::delegation_tokens::{authenticate_with_token, create_token};
use crate::harness::client::{FETCH_VERSION, PRODUCE_VERSION, fetch_request, produce_request, single_record};
use crate::harness::{TestCluster, new_connection};

/// The node of the clients. The administrator uses another one, except for ACLs.
const NODE: NodeId = NodeId(1);
const OTHER: NodeId = NodeId(2);
const ALLOW: i8 = 3;

/// Bob has a SCRAM credential and may use `orders`. Root is a super user with one.
fn secured_cluster() -> TestCluster {
    let config = [("super.users", "User:root;User:ANONYMOUS"), ("delegation.token.secret.key", "tiger")];
    let mut cluster = cluster_with_authorizer(&config);
    for operation in [Operation::Read, Operation::Write] {
        add_acl_for(&mut cluster, "User:bob", (operation, ResourceType::Topic), "orders", ALLOW);
    }
    set_password(&mut cluster, "bob", Some("lion"));
    set_password(&mut cluster, "root", Some("lion"));
    cluster
}

fn set_password(cluster: &mut TestCluster, user: &str, password: Option<&str>) {
    let (name, mut request) = (user.to_owned(), AlterUserScramCredentialsRequest::default());
    match password {
        None => request.deletions.push(ScramCredentialDeletion { name, mechanism: 1 }),
        Some(password) => request.upsertions.push(ScramCredentialUpsertion {
            name,
            mechanism: 1,
            iterations: 4_096,
            salt: Bytes::from_static(b"salt"),
            salted_password: salted_password(Mechanism::ScramSha256, password, b"salt", 4_096).into(),
        }),
    }
    assert_eq!(cluster.call(OTHER, 0, &request).results[0].error_code, ErrorCode::NONE);
}

fn authenticate(cluster: &mut TestCluster, user: &str, password: &str) -> Result<Connection, CloseReason> {
    let connection = new_connection(true).with_sasl(sasl_settings().into());
    sasl_handshake(cluster, &connection, "PLAIN")?;
    sasl_authenticate(cluster, &connection, format!("\0{user}\0{password}").as_bytes())?;
    Ok(connection)
}

fn call<R: Request>(
    cluster: &mut TestCluster,
    (node, client): (NodeId, &Connection),
    version: i16,
    request: &R,
) -> Result<R::Response, CloseReason> {
    let pending = cluster.start_request_on(client, node, version, request);
    cluster.run(pending).map(|response| response.expect("a response"))
}

fn read(cluster: &mut TestCluster, node: NodeId, client: &Connection) -> Result<ErrorCode, CloseReason> {
    let response = call(cluster, (node, client), FETCH_VERSION, &fetch_request("orders", 0, 0))?;
    Ok(response.responses[0].partitions[0].error_code)
}

/// Keeps the metadata from a node whose partitions continue to work, as a stalled disk does.
fn cut_off_metadata(cluster: &mut TestCluster, node: NodeId) {
    cluster.cut_raft_group_at(PartitionKey::META, node);
}

#[test]
fn a_node_without_the_revocation_rejects_open_and_new_connections() {
    let mut cluster = secured_cluster();
    let bob = authenticate(&mut cluster, "bob", "lion").unwrap();
    assert_eq!(read(&mut cluster, NODE, &bob), Ok(ErrorCode::NONE));
    cluster.isolate(NODE);
    set_password(&mut cluster, "bob", None);
    assert_eq!(read(&mut cluster, NODE, &bob), Err(CloseReason::AccessUnconfirmed));
    assert_eq!(authenticate(&mut cluster, "bob", "lion").err(), Some(CloseReason::AccessUnconfirmed));

    // A new user must not get a final error either.
    set_password(&mut cluster, "carol", Some("lion"));
    assert_eq!(authenticate(&mut cluster, "carol", "lion").err(), Some(CloseReason::AccessUnconfirmed));
    cluster.heal_links();
    cluster.advance_ms(2_000);
    assert!(authenticate(&mut cluster, "carol", "lion").is_ok());
    assert!(matches!(
        authenticate(&mut cluster, "bob", "lion"),
        Err(CloseReason::AuthenticationFailed { .. })
    ));
}

#[test]
fn a_node_that_only_lacks_the_metadata_does_not_honour_a_deleted_acl() {
    let (mut cluster, stale) = (secured_cluster(), NodeId(3));
    let bob = new_connection(true).with_certificate_principal("User:bob");
    assert_eq!(read(&mut cluster, stale, &bob), Ok(ErrorCode::NONE));
    cut_off_metadata(&mut cluster, stale);
    delete_all_acls(&mut cluster);
    assert_eq!(read(&mut cluster, stale, &bob), Err(CloseReason::AccessUnconfirmed));
    assert_eq!(
        read(&mut cluster, stale, &new_connection(true)),
        Ok(ErrorCode::NONE),
        "a super user is served"
    );
}

#[test]
fn a_revocation_waits_for_no_timer_if_every_node_applies_it() {
    let mut cluster = secured_cluster();
    let started_ms = cluster.now_ms();
    delete_all_acls(&mut cluster);
    assert!(cluster.now_ms() - started_ms < 100);
}

#[test]
fn an_active_client_survives_an_election_of_the_controller() {
    let mut cluster = secured_cluster();
    let controller = cluster.leader(PartitionKey::META).unwrap();
    let node = if controller == NODE { OTHER } else { NODE };
    let (bob, acls) =
        (new_connection(false).with_certificate_principal("User:bob"), ListGroupsRequest::default());
    assert!(call(&mut cluster, (node, &bob), 0, &acls).is_ok());
    cluster.kill(controller);
    for _ in 0..2 * ACCESS_LEASE_MS / ACCESS_RENEWAL_MS {
        assert!(call(&mut cluster, (node, &bob), 0, &acls).is_ok());
        cluster.advance_ms(ACCESS_RENEWAL_MS);
    }
}

#[test]
fn deleting_a_user_closes_its_connections_but_a_new_password_does_not() {
    let mut cluster = secured_cluster();
    for user in ["bob", "root"] {
        let [first, second] = [(); 2].map(|()| authenticate(&mut cluster, user, "lion").unwrap());
        set_password(&mut cluster, user, Some("tiger"));
        assert_eq!(read(&mut cluster, NODE, &first), Ok(ErrorCode::NONE));
        set_password(&mut cluster, user, None);
        assert_eq!(read(&mut cluster, NODE, &first), Err(CloseReason::AccessRevoked));
        set_password(&mut cluster, user, Some("lion"));
        assert_eq!(read(&mut cluster, NODE, &second), Err(CloseReason::AccessRevoked));
    }
}

#[test]
fn deleting_a_user_ends_its_tokens_and_their_connections() {
    let mut cluster = secured_cluster();
    set_password(&mut cluster, "alice", Some("lion"));
    let token = create_token(&mut cluster);
    let bearer = authenticate_with_token(&mut cluster, &token).unwrap();
    set_password(&mut cluster, "bob", None);
    set_password(&mut cluster, "alice", Some("tiger"));
    assert!(read(&mut cluster, NODE, &bearer).is_ok());
    set_password(&mut cluster, "alice", None);
    assert_eq!(read(&mut cluster, NODE, &bearer), Err(CloseReason::AccessRevoked));
    assert!(authenticate_with_token(&mut cluster, &token).is_none());
}

#[test]
fn a_waiting_fetch_gets_no_record_that_follows_the_revocation() {
    let revocations: [fn(&mut TestCluster); 2] =
        [delete_all_acls, |cluster| set_password(cluster, "bob", None)];
    for revoke in revocations {
        let mut cluster = secured_cluster();
        let bob = authenticate(&mut cluster, "bob", "lion").unwrap();
        let mut fetch =
            pin!(cluster.start_request_on(&bob, NODE, FETCH_VERSION, &fetch_request("orders", 0, 60_000)));
        assert!(cluster.run_for_ms(100, fetch.as_mut()).is_none());
        revoke(&mut cluster);
        cluster.produce_value("orders", "secret");
        assert_eq!(cluster.run(fetch).err(), Some(CloseReason::AccessRevoked));
    }
}

#[test]
fn a_waiting_fetch_is_served_after_a_change_of_other_acls() {
    let mut cluster = secured_cluster();
    let bob = authenticate(&mut cluster, "bob", "lion").unwrap();
    let mut fetch =
        pin!(cluster.start_request_on(&bob, NODE, FETCH_VERSION, &fetch_request("orders", 0, 60_000)));
    assert!(cluster.run_for_ms(2 * ACCESS_LEASE_MS, fetch.as_mut()).is_none());
    add_acl_for(&mut cluster, "User:carol", (Operation::Read, ResourceType::Topic), "orders", ALLOW);
    cluster.produce_value("orders", "public");
    assert!(!cluster.run(fetch).unwrap().unwrap().responses[0].partitions[0].records.is_empty());
}

#[test]
fn the_leader_checks_the_client_of_a_forwarded_batch() {
    let mut cluster = secured_cluster();
    let leader = cluster.leader(cluster.partition_key("orders", 0)).unwrap();
    let pinned = if leader == NodeId(3) { OTHER } else { NodeId(3) };
    let bob = new_connection(true).with_certificate_principal("User:bob");
    assert_eq!(read(&mut cluster, pinned, &bob), Ok(ErrorCode::NONE));
    cluster.hold_link(pinned, leader);
    let request = produce_request("orders", 0, single_record("late"), -1, 30_000);
    let mut write = pin!(cluster.start_request_on(&bob, pinned, PRODUCE_VERSION, &request));
    assert!(cluster.run_for_ms(10, write.as_mut()).is_none());
    delete_all_acls(&mut cluster);
    cluster.release_link(pinned, leader);
    assert!(cluster.run(write).unwrap().unwrap().responses[0].partition_responses[0].error_code.is_error());
    assert_eq!(cluster.produce_value("orders", "first"), 0);
}

#[test]
fn without_a_controller_only_super_users_can_inspect_the_cluster() {
    let mut cluster = secured_cluster();
    cluster.kill(NodeId(2));
    cluster.kill(NodeId(3));
    cluster.advance_ms(ACCESS_LEASE_MS);
    assert_eq!(authenticate(&mut cluster, "bob", "lion").err(), Some(CloseReason::AccessUnconfirmed));
    let root = authenticate(&mut cluster, "root", "lion").unwrap();
    let directories = call(&mut cluster, (NODE, &root), 4, &DescribeLogDirsRequest::default()).unwrap();
    assert_eq!(directories.error_code, ErrorCode::NONE);
    // The node cannot know whether this user still exists.
    assert_eq!(read(&mut cluster, NODE, &root), Err(CloseReason::AccessUnconfirmed));
}

/// Revokes Bob's access, and then restores older copies of two disks and loses the third.
fn cluster_that_lost_a_revocation() -> TestCluster {
    let mut cluster = secured_cluster();
    let copies = [NODE, OTHER].map(|node| (node, cluster.node(node).disk.capture_image()));
    delete_all_acls(&mut cluster);
    cluster.advance_ms(3_000);
    for (node, copy) in copies {
        cluster.kill(node);
        cluster.stopped_disk(node).restore_image(&copy);
    }
    cluster.kill(NodeId(3));
    cluster
}

#[test]
fn an_accepted_loss_of_metadata_does_not_restore_revoked_access() {
    let mut cluster = cluster_that_lost_a_revocation();
    for node in [NODE, OTHER] {
        cluster.stopped_disk(node).create("node", "accept-data-loss").unwrap().write_at(0, b"all").unwrap();
        cluster.restart(node);
    }
    cluster.advance_ms(3_000);
    let bob = new_connection(true).with_certificate_principal("User:bob");
    assert_eq!(read(&mut cluster, NODE, &bob), Ok(ErrorCode::TOPIC_AUTHORIZATION_FAILED));
    assert_eq!(
        read(&mut cluster, NODE, &new_connection(true)),
        Ok(ErrorCode::NONE),
        "a super user is served"
    );
}

/// Checks that each scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use crate::harness::assert_mutant_killed as kills;
    use chronik_mutants::Mutant;

    kills(Mutant::AccessLeaseNeverExpires, a_node_that_only_lacks_the_metadata_does_not_honour_a_deleted_acl);
    kills(Mutant::RevocationSkipsLeases, a_node_without_the_revocation_rejects_open_and_new_connections);
    kills(
        Mutant::RevokedSessionContinues,
        deleting_a_user_closes_its_connections_but_a_new_password_does_not,
    );
}
