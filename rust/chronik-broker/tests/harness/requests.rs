//! A sample request for every API, for tests that must cover all of them. Requests that need a resource
//! mostly name the topic `orders` or the group `g`.

/// Invokes `$act!(request)` once for each API. `$topic_id` is the id of the topic `orders`.
macro_rules! each_request {
    ($act:ident, $topic_id:expr) => {{
        use chronik_wire::messages::*;
        use $crate::harness::client::{fetch_request, produce_request, single_record};
        fn named<T>(item: T) -> Vec<T> {
            vec![item]
        }
        const TOPIC: &str = "orders";
        let topic_id = $topic_id;
        let name = || TOPIC.to_owned();
        // Mostly APIs whose response has one top-level error code.
        $act!(ApiVersionsRequest::from_software("test"));
        $act!(JoinGroupRequest::default());
        $act!(SyncGroupRequest::default());
        $act!(HeartbeatRequest::default());
        $act!(LeaveGroupRequest::default());
        $act!(ListGroupsRequest::default());
        $act!(InitProducerIdRequest::default());
        $act!(AddOffsetsToTxnRequest::default());
        $act!(EndTxnRequest::default());
        $act!(ListTransactionsRequest::default());
        $act!(ConsumerGroupHeartbeatRequest::default());
        $act!(ShareGroupHeartbeatRequest::default());
        $act!(StreamsGroupHeartbeatRequest::default());
        $act!(AlterShareGroupOffsetsRequest::default());
        $act!(DeleteShareGroupOffsetsRequest::default());
        $act!(DescribeAclsRequest::default());
        $act!(DescribeClientQuotasRequest::default());
        $act!(DescribeClusterRequest::default());
        $act!(DescribeUserScramCredentialsRequest::default());
        $act!(CreateDelegationTokenRequest::default());
        $act!(RenewDelegationTokenRequest::default());
        $act!(ExpireDelegationTokenRequest::default());
        $act!(DescribeDelegationTokenRequest::default());
        $act!(ListConfigResourcesRequest::default());
        $act!(UnregisterBrokerRequest::default());
        $act!(UpdateFeaturesRequest::default());
        $act!(DescribeQuorumRequest::default());
        $act!(OffsetDeleteRequest::default());
        $act!(AlterPartitionReassignmentsRequest::default());
        $act!(ListPartitionReassignmentsRequest::default());
        $act!(DescribeLogDirsRequest::default());
        $act!(FindCoordinatorRequest {
            coordinator_keys: named("g".to_owned()),
            ..FindCoordinatorRequest::default()
        });
        // Mostly APIs whose response has an error code for each item of the request.
        $act!({
            let mut request = produce_request(TOPIC, 0, single_record("v"), -1, 1_000);
            request.topic_data[0].topic_id = topic_id;
            request
        });
        $act!({
            let mut request = fetch_request(TOPIC, 0, 0);
            request.topics[0].topic_id = topic_id;
            request
        });
        $act!(ListOffsetsRequest {
            topics: named(list_offsets::ListOffsetsTopic {
                name: name(),
                partitions: named(Default::default())
            }),
            ..ListOffsetsRequest::default()
        });
        $act!(MetadataRequest {
            topics: Some(named(metadata::MetadataRequestTopic { name: Some(name()), ..Default::default() })),
            ..MetadataRequest::default()
        });
        $act!(OffsetForLeaderEpochRequest {
            topics: named(offset_for_leader_epoch::OffsetForLeaderTopic {
                topic: name(),
                partitions: named(Default::default()),
            }),
            ..OffsetForLeaderEpochRequest::default()
        });
        $act!(DeleteRecordsRequest {
            topics: named(delete_records::DeleteRecordsTopic {
                name: name(),
                partitions: named(Default::default())
            }),
            ..DeleteRecordsRequest::default()
        });
        $act!(DescribeProducersRequest {
            topics: named(describe_producers::TopicRequest { name: name(), partition_indexes: named(0) }),
        });
        $act!(DescribeTopicPartitionsRequest {
            topics: named(describe_topic_partitions::TopicRequest { name: name() }),
            ..DescribeTopicPartitionsRequest::default()
        });
        $act!(WriteTxnMarkersRequest {
            markers: named(write_txn_markers::WritableTxnMarker {
                topics: named(write_txn_markers::WritableTxnMarkerTopic {
                    name: name(),
                    partition_indexes: named(0)
                }),
                ..Default::default()
            }),
        });
        $act!(OffsetCommitRequest {
            topics: named(offset_commit::OffsetCommitRequestTopic {
                name: name(),
                topic_id,
                partitions: named(Default::default()),
            }),
            ..OffsetCommitRequest::default()
        });
        $act!(TxnOffsetCommitRequest {
            topics: named(txn_offset_commit::TxnOffsetCommitRequestTopic {
                topic_id,
                name: name(),
                partitions: named(Default::default()),
            }),
            ..TxnOffsetCommitRequest::default()
        });
        $act!(OffsetFetchRequest {
            topics: Some(named(offset_fetch::OffsetFetchRequestTopic {
                name: name(),
                partition_indexes: named(0)
            })),
            groups: named(Default::default()),
            ..OffsetFetchRequest::default()
        });
        $act!(AddPartitionsToTxnRequest {
            v3_and_below_topics: named(add_partitions_to_txn::AddPartitionsToTxnTopic {
                name: name(),
                partitions: named(0),
            }),
            ..AddPartitionsToTxnRequest::default()
        });
        $act!(DescribeGroupsRequest { groups: named("g".to_owned()), ..DescribeGroupsRequest::default() });
        $act!(ConsumerGroupDescribeRequest {
            group_ids: named("g".to_owned()),
            ..ConsumerGroupDescribeRequest::default()
        });
        $act!(ShareGroupDescribeRequest {
            group_ids: named("g".to_owned()),
            ..ShareGroupDescribeRequest::default()
        });
        $act!(StreamsGroupDescribeRequest {
            group_ids: named("g".to_owned()),
            ..StreamsGroupDescribeRequest::default()
        });
        $act!(DescribeShareGroupOffsetsRequest { groups: named(Default::default()) });
        $act!(DeleteGroupsRequest { groups_names: named("g".to_owned()) });
        $act!(DescribeTransactionsRequest { transactional_ids: named("t".to_owned()) });
        $act!(CreateTopicsRequest {
            topics: named(create_topics::CreatableTopic { name: "new".to_owned(), ..Default::default() }),
            ..CreateTopicsRequest::default()
        });
        $act!(DeleteTopicsRequest {
            topics: named(delete_topics::DeleteTopicState { name: Some(name()), ..Default::default() }),
            topic_names: named(name()),
            ..DeleteTopicsRequest::default()
        });
        $act!(CreatePartitionsRequest {
            topics: named(create_partitions::CreatePartitionsTopic { name: name(), ..Default::default() }),
            ..CreatePartitionsRequest::default()
        });
        $act!(DescribeConfigsRequest {
            resources: named(Default::default()),
            ..DescribeConfigsRequest::default()
        });
        $act!(AlterConfigsRequest { resources: named(Default::default()), ..AlterConfigsRequest::default() });
        $act!(IncrementalAlterConfigsRequest {
            resources: named(Default::default()),
            ..IncrementalAlterConfigsRequest::default()
        });
        $act!(CreateAclsRequest { creations: named(Default::default()) });
        $act!(DeleteAclsRequest { filters: named(Default::default()) });
        $act!(AlterClientQuotasRequest {
            entries: named(Default::default()),
            ..AlterClientQuotasRequest::default()
        });
        $act!(AlterReplicaLogDirsRequest {
            dirs: named(alter_replica_log_dirs::AlterReplicaLogDir {
                topics: named(alter_replica_log_dirs::AlterReplicaLogDirTopic {
                    name: name(),
                    partitions: named(0)
                }),
                ..Default::default()
            }),
        });
        $act!(ElectLeadersRequest {
            topic_partitions: Some(named(elect_leaders::TopicPartitions {
                topic: name(),
                partitions: named(0)
            })),
            ..ElectLeadersRequest::default()
        });
        $act!(ShareFetchRequest::default());
        $act!(ShareAcknowledgeRequest::default());
        $act!(InitializeShareGroupStateRequest {
            topics: named(initialize_share_group_state::InitializeStateData {
                topic_id,
                partitions: named(Default::default()),
            }),
            ..InitializeShareGroupStateRequest::default()
        });
        $act!(ReadShareGroupStateRequest {
            topics: named(read_share_group_state::ReadStateData {
                topic_id,
                partitions: named(Default::default())
            }),
            ..ReadShareGroupStateRequest::default()
        });
        $act!(WriteShareGroupStateRequest {
            topics: named(write_share_group_state::WriteStateData {
                topic_id,
                partitions: named(Default::default())
            }),
            ..WriteShareGroupStateRequest::default()
        });
        $act!(DeleteShareGroupStateRequest {
            topics: named(delete_share_group_state::DeleteStateData {
                topic_id,
                partitions: named(Default::default())
            }),
            ..DeleteShareGroupStateRequest::default()
        });
        $act!(ReadShareGroupStateSummaryRequest {
            topics: named(read_share_group_state_summary::ReadStateSummaryData {
                topic_id,
                partitions: named(Default::default()),
            }),
            ..ReadShareGroupStateSummaryRequest::default()
        });
        $act!(SaslHandshakeRequest::default());
        $act!(SaslAuthenticateRequest::default());
        $act!(AlterUserScramCredentialsRequest {
            deletions: named(alter_user_scram_credentials::ScramCredentialDeletion {
                name: "u".to_owned(),
                mechanism: 1,
            }),
            ..AlterUserScramCredentialsRequest::default()
        });
    }};
}

pub(crate) use each_request;
