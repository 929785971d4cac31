//! The operation that each API requires on each type of resource, as listed in Kafka's documentation under
//! "Operations and Resources on Protocols".
//!
//! Tests: tests/authorization.rs exercises every entry; tests/broker/test_parity.py compares them with Apache
//! Kafka's behaviour.

use chronik_security::Operation::{self, *};
use chronik_security::ResourceType::{self, *};
use chronik_wire::api::ApiKey as Api;

/// Returns the operation that an API requires on each type of resource that its requests can name.
pub fn required_permissions(api: Api) -> &'static [(Operation, ResourceType)] {
    match api {
        Api::Produce => &[(Write, TransactionalId), (Write, Topic)],
        Api::Fetch | Api::DescribeProducers => &[(Read, Topic)],
        Api::ListOffsets | Api::Metadata | Api::OffsetForLeaderEpoch | Api::DescribeTopicPartitions => {
            &[(Describe, Topic)]
        }
        Api::CreateTopics => &[(Create, Topic)],
        Api::DeleteTopics | Api::DeleteRecords => &[(Delete, Topic)],
        Api::CreatePartitions => &[(Alter, Topic)],
        Api::DescribeConfigs => {
            &[(DescribeConfigs, Topic), (DescribeConfigs, Group), (DescribeConfigs, Cluster)]
        }
        Api::AlterConfigs | Api::IncrementalAlterConfigs => {
            &[(AlterConfigs, Topic), (AlterConfigs, Group), (AlterConfigs, Cluster)]
        }
        Api::FindCoordinator => &[(Describe, Group), (Describe, TransactionalId), (ClusterAction, Cluster)],
        Api::JoinGroup | Api::Heartbeat | Api::LeaveGroup | Api::SyncGroup => &[(Read, Group)],
        Api::ConsumerGroupHeartbeat | Api::ShareGroupHeartbeat | Api::StreamsGroupHeartbeat => {
            &[(Read, Group), (Describe, Topic)]
        }
        Api::DescribeGroups
        | Api::ConsumerGroupDescribe
        | Api::ShareGroupDescribe
        | Api::StreamsGroupDescribe => &[(Describe, Group)],
        Api::DeleteGroups => &[(Delete, Group)],
        Api::OffsetCommit | Api::ShareFetch | Api::ShareAcknowledge | Api::AlterShareGroupOffsets => {
            &[(Read, Group), (Read, Topic)]
        }
        Api::OffsetFetch | Api::DescribeShareGroupOffsets => &[(Describe, Group), (Describe, Topic)],
        Api::OffsetDelete | Api::DeleteShareGroupOffsets => &[(Delete, Group), (Read, Topic)],
        Api::InitProducerId => &[(Write, TransactionalId), (IdempotentWrite, Cluster)],
        Api::AddPartitionsToTxn => &[(Write, TransactionalId), (Write, Topic), (ClusterAction, Cluster)],
        Api::AddOffsetsToTxn => &[(Write, TransactionalId), (Read, Group)],
        Api::TxnOffsetCommit => &[(Write, TransactionalId), (Read, Group), (Read, Topic)],
        Api::EndTxn => &[(Write, TransactionalId)],
        Api::DescribeTransactions => &[(Describe, TransactionalId)],
        Api::CreateDelegationToken => &[(CreateTokens, User)],
        Api::DescribeAcls
        | Api::DescribeLogDirs
        | Api::DescribeQuorum
        | Api::DescribeUserScramCredentials
        | Api::ListPartitionReassignments => &[(Describe, Cluster)],
        Api::DescribeClientQuotas | Api::ListConfigResources => &[(DescribeConfigs, Cluster)],
        Api::AlterClientQuotas => &[(AlterConfigs, Cluster)],
        Api::CreateAcls
        | Api::DeleteAcls
        | Api::AlterReplicaLogDirs
        | Api::ElectLeaders
        | Api::AlterPartitionReassignments
        | Api::AlterUserScramCredentials
        | Api::UpdateFeatures
        | Api::UnregisterBroker => &[(Alter, Cluster)],
        Api::WriteTxnMarkers
        | Api::InitializeShareGroupState
        | Api::ReadShareGroupState
        | Api::WriteShareGroupState
        | Api::DeleteShareGroupState
        | Api::ReadShareGroupStateSummary => &[(ClusterAction, Cluster)],
        // Any client may send these. What is listed or changed depends on the client's identity and
        // permissions.
        Api::ApiVersions
        | Api::SaslHandshake
        | Api::SaslAuthenticate
        | Api::DescribeCluster
        | Api::ListGroups
        | Api::ListTransactions
        | Api::RenewDelegationToken
        | Api::ExpireDelegationToken
        | Api::DescribeDelegationToken => &[],
    }
}
