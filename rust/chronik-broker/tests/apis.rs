//! Tests of request dispatch: every advertised API version is served, and unsupported or malformed requests
//! are rejected. Also covers requests for unknown topics.

use crate::harness::client::{fetch_request, produce_request, single_record};
use crate::harness::{Options, TestCluster};
use bytes::Bytes;
use chronik_broker::{CloseReason, Connection};
use chronik_wire::api::{ApiKey, Request};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::header::{decode_response, request_frame};
use chronik_wire::messages::*;

use chronik_wire::types::NodeId;

const NODE: NodeId = NodeId(1);

fn cluster_with_topic() -> TestCluster {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    cluster
}

/// Sends a request in every decodable version of its API, and checks that each response decodes in the same
/// version. Adds the API key to `called_keys`.
fn call_every_version<R: Request>(
    cluster: &mut TestCluster,
    called_keys: &mut Vec<i16>,
    request: impl Fn(i16) -> R,
) {
    for version in R::KEY.decodable_versions() {
        let outcome = cluster.start_request(NODE, false, version, &request(version));
        let outcome = cluster.run(outcome);
        assert!(matches!(outcome, Ok(Some(_))), "{} version {version}: {outcome:?}", R::KEY);
    }
    called_keys.push(R::KEY as i16);
}

#[test]
fn every_advertised_api_version_is_served() {
    let mut cluster = cluster_with_topic();
    let topic = cluster.partition_key("t", 0).topic;
    let mut called_keys = Vec::new();
    let keys = &mut called_keys;
    call_every_version(&mut cluster, keys, |_| {
        let mut request = produce_request("t", 0, single_record("v"), -1, 1_000);
        request.topic_data[0].topic_id = topic;
        request
    });
    call_every_version(&mut cluster, keys, |_| {
        let mut request = fetch_request("t", 0, 0);
        request.topics[0].topic_id = topic;
        request
    });
    call_every_version(&mut cluster, keys, |_| ListOffsetsRequest::default());
    call_every_version(&mut cluster, keys, |_| MetadataRequest::default());
    call_every_version(&mut cluster, keys, |_| FindCoordinatorRequest::default());
    call_every_version(&mut cluster, keys, |_| ApiVersionsRequest::from_software("test"));
    call_every_version(&mut cluster, keys, |_| CreateTopicsRequest {
        timeout_ms: 1_000,
        ..CreateTopicsRequest::default()
    });
    call_every_version(&mut cluster, keys, |_| DeleteTopicsRequest {
        timeout_ms: 1_000,
        ..DeleteTopicsRequest::default()
    });
    call_every_version(&mut cluster, keys, |_| InitProducerIdRequest::default());
    call_every_version(&mut cluster, keys, |_| OffsetForLeaderEpochRequest::default());
    call_every_version(&mut cluster, keys, |_| WriteTxnMarkersRequest::default());
    call_every_version(&mut cluster, keys, |_| DescribeProducersRequest::default());
    call_every_version(&mut cluster, keys, |_| DescribeConfigsRequest::default());
    call_every_version(&mut cluster, keys, |_| DescribeClusterRequest {
        endpoint_type: 1,
        ..DescribeClusterRequest::default()
    });
    call_every_version(&mut cluster, keys, |_| DescribeTopicPartitionsRequest::default());
    call_every_version(&mut cluster, keys, |_| DeleteRecordsRequest::default());
    call_every_version(&mut cluster, keys, |_| AlterConfigsRequest::default());
    call_every_version(&mut cluster, keys, |_| AlterReplicaLogDirsRequest::default());
    call_every_version(&mut cluster, keys, |_| DescribeLogDirsRequest::default());
    call_every_version(&mut cluster, keys, |_| CreatePartitionsRequest::default());
    call_every_version(&mut cluster, keys, |_| ElectLeadersRequest::default());
    call_every_version(&mut cluster, keys, |_| IncrementalAlterConfigsRequest::default());
    call_every_version(&mut cluster, keys, |_| DescribeClientQuotasRequest::default());
    call_every_version(&mut cluster, keys, |_| AlterClientQuotasRequest::default());
    call_every_version(&mut cluster, keys, |_| DescribeQuorumRequest::default());
    call_every_version(&mut cluster, keys, |_| DescribeAclsRequest::default());
    call_every_version(&mut cluster, keys, |_| CreateAclsRequest::default());
    call_every_version(&mut cluster, keys, |_| DeleteAclsRequest::default());
    call_every_version(&mut cluster, keys, |_| DescribeUserScramCredentialsRequest::default());
    call_every_version(&mut cluster, keys, |_| AlterUserScramCredentialsRequest::default());
    call_every_version(&mut cluster, keys, |_| CreateDelegationTokenRequest::default());
    call_every_version(&mut cluster, keys, |_| RenewDelegationTokenRequest::default());
    call_every_version(&mut cluster, keys, |_| ExpireDelegationTokenRequest::default());
    call_every_version(&mut cluster, keys, |_| DescribeDelegationTokenRequest::default());
    call_every_version(&mut cluster, keys, |_| SaslHandshakeRequest::default());
    call_every_version(&mut cluster, keys, |_| SaslAuthenticateRequest::default());
    call_every_version(&mut cluster, keys, |_| UpdateFeaturesRequest::default());
    call_every_version(&mut cluster, keys, |_| UnregisterBrokerRequest::default());
    call_every_version(&mut cluster, keys, |_| ListConfigResourcesRequest::default());
    call_every_version(&mut cluster, keys, |_| OffsetCommitRequest::default());
    call_every_version(&mut cluster, keys, |_| OffsetFetchRequest::default());
    call_every_version(&mut cluster, keys, |_| JoinGroupRequest::default());
    call_every_version(&mut cluster, keys, |_| HeartbeatRequest::default());
    call_every_version(&mut cluster, keys, |_| LeaveGroupRequest::default());
    call_every_version(&mut cluster, keys, |_| SyncGroupRequest::default());
    call_every_version(&mut cluster, keys, |_| DescribeGroupsRequest::default());
    call_every_version(&mut cluster, keys, |_| ListGroupsRequest::default());
    call_every_version(&mut cluster, keys, |_| AddPartitionsToTxnRequest::default());
    call_every_version(&mut cluster, keys, |_| AddOffsetsToTxnRequest::default());
    call_every_version(&mut cluster, keys, |_| EndTxnRequest::default());
    call_every_version(&mut cluster, keys, |_| TxnOffsetCommitRequest::default());
    call_every_version(&mut cluster, keys, |_| DeleteGroupsRequest::default());
    call_every_version(&mut cluster, keys, |_| AlterPartitionReassignmentsRequest::default());
    call_every_version(&mut cluster, keys, |_| ListPartitionReassignmentsRequest::default());
    call_every_version(&mut cluster, keys, |_| OffsetDeleteRequest::default());
    call_every_version(&mut cluster, keys, |_| DescribeTransactionsRequest::default());
    call_every_version(&mut cluster, keys, |_| ListTransactionsRequest::default());
    call_every_version(&mut cluster, keys, |_| ConsumerGroupHeartbeatRequest::default());
    call_every_version(&mut cluster, keys, |_| ConsumerGroupDescribeRequest::default());
    call_every_version(&mut cluster, keys, |_| ShareFetchRequest::default());
    call_every_version(&mut cluster, keys, |_| ShareAcknowledgeRequest::default());
    call_every_version(&mut cluster, keys, |_| InitializeShareGroupStateRequest::default());
    call_every_version(&mut cluster, keys, |_| ReadShareGroupStateRequest::default());
    call_every_version(&mut cluster, keys, |_| WriteShareGroupStateRequest::default());
    call_every_version(&mut cluster, keys, |_| DeleteShareGroupStateRequest::default());
    call_every_version(&mut cluster, keys, |_| ReadShareGroupStateSummaryRequest::default());
    call_every_version(&mut cluster, keys, |_| ShareGroupHeartbeatRequest::default());
    call_every_version(&mut cluster, keys, |_| ShareGroupDescribeRequest::default());
    call_every_version(&mut cluster, keys, |_| StreamsGroupHeartbeatRequest::default());
    call_every_version(&mut cluster, keys, |_| StreamsGroupDescribeRequest::default());
    call_every_version(&mut cluster, keys, |_| DescribeShareGroupOffsetsRequest::default());
    call_every_version(&mut cluster, keys, |_| AlterShareGroupOffsetsRequest::default());
    call_every_version(&mut cluster, keys, |_| DeleteShareGroupOffsetsRequest::default());
    let advertised = cluster.call(NODE, 4, &ApiVersionsRequest::from_software("test")).api_keys;
    let advertised: Vec<i16> = advertised.iter().map(|api| api.api_key).collect();
    called_keys.sort_unstable();
    assert_eq!(called_keys, advertised, "every advertised key is covered once");
}

fn handle_frame(cluster: &mut TestCluster, frame: Bytes) -> Result<Option<Vec<Bytes>>, CloseReason> {
    let broker = cluster.node(NODE).broker.clone();
    let peer = std::net::SocketAddr::from(([127, 0, 0, 1], 1));
    cluster.run(async move { broker.handle(&Connection::new(1, peer, false), frame).await })
}

#[test]
fn unknown_api_versions_version_gets_unsupported_version_in_v0_format() {
    let mut cluster = cluster_with_topic();
    let mut frame =
        request_frame(4, 77, None, &ApiVersionsRequest::from_software("test")).expect("encodes").concat();
    frame[6..8].copy_from_slice(&99_i16.to_be_bytes());
    let chunks =
        handle_frame(&mut cluster, Bytes::from(frame).slice(4..)).expect("open").expect("a response");
    let (correlation, response) =
        decode_response::<ApiVersionsRequest>(Bytes::from(chunks.concat()), 0).expect("version 0 layout");
    assert_eq!((correlation, response.error_code), (77, ErrorCode::UNSUPPORTED_VERSION));
    assert!(response.api_keys.iter().any(|api| api.api_key == ApiKey::ApiVersions as i16));
}

#[test]
fn unknown_keys_and_versions_close_the_connection() {
    let mut cluster = cluster_with_topic();
    let metadata = request_frame(4, 1, None, &MetadataRequest::default()).expect("encodes").concat();
    let mut unknown_version = metadata.clone();
    unknown_version[6..8].copy_from_slice(&99_i16.to_be_bytes());
    let rejected = handle_frame(&mut cluster, Bytes::from(unknown_version).slice(4..));
    assert_eq!(rejected, Err(CloseReason::Unsupported { api_key: 3, version: 99 }));
    let mut unknown_key = metadata.clone();
    unknown_key[4..6].copy_from_slice(&999_i16.to_be_bytes());
    let rejected = handle_frame(&mut cluster, Bytes::from(unknown_key).slice(4..));
    assert_eq!(rejected, Err(CloseReason::Unsupported { api_key: 999, version: 4 }));
}

#[test]
fn trailing_bytes_in_a_request_frame_are_ignored() {
    let mut cluster = cluster_with_topic();
    let metadata = request_frame(4, 1, None, &MetadataRequest::default()).expect("encodes").concat();
    let exact = handle_frame(&mut cluster, Bytes::from(metadata[4..].to_vec()));
    let surplus = handle_frame(&mut cluster, [&metadata[4..], b"!"].concat().into());
    assert!(surplus.is_ok());
    assert_eq!(surplus, exact);
}

#[test]
fn metadata_request_with_a_huge_array_length_is_malformed() {
    let mut cluster = cluster_with_topic();
    let header = request_frame(
        9,
        1,
        None,
        &MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() },
    )
    .expect("encodes")
    .concat();
    // The header of a flexible Metadata request, followed by an array length of almost 2^32 topics.
    let mut frame = header[4..15].to_vec();
    frame.extend([0xff, 0xff, 0xff, 0xff, 0x0f, 0, 0]);
    assert!(matches!(handle_frame(&mut cluster, frame.into()), Err(CloseReason::Malformed(_))));
}

#[test]
fn isolated_node_does_not_report_a_topic_as_unknown() {
    let mut cluster = cluster_with_topic();
    let unknown = cluster.fetch(NODE, "nope", 0, 0);
    assert_eq!(unknown.error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    cluster.isolate(NODE);
    let unconfirmed = cluster.fetch(NODE, "nope", 0, 0);
    assert_eq!(
        unconfirmed.error_code,
        ErrorCode::NOT_LEADER_OR_FOLLOWER,
        "reporting a topic as unknown requires the read gate"
    );
}

#[test]
fn fetch_with_the_old_id_of_a_recreated_topic_gets_unknown_topic_id() {
    let mut cluster = cluster_with_topic();
    let old = cluster.partition_key("t", 0).topic;
    cluster.produce_value("t", "old");
    let request =
        DeleteTopicsRequest { topic_names: vec!["t".to_owned()], timeout_ms: 1_000, ..Default::default() };
    let deleted = cluster.call(NODE, 5, &request);
    assert_eq!(deleted.responses[0].error_code, ErrorCode::NONE);
    cluster.create_topic("t", 1, &[]);
    let mut request = fetch_request("t", 0, 0);
    request.topics[0].topic_id = old;
    let data = cluster.fetch_with_version(NODE, 13, request);
    assert_eq!(data.error_code, ErrorCode::UNKNOWN_TOPIC_ID);
    assert_eq!(cluster.fetch(NODE, "t", 0, 0).high_watermark, 0, "the new topic is empty");
}

/// Checks that the scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use crate::harness::assert_mutant_killed;
    use chronik_mutants::Mutant;

    assert_mutant_killed(Mutant::MetadataUngated, isolated_node_does_not_report_a_topic_as_unknown);
}
