//! The highest version of each API that each Apache Kafka release offers to clients.
//!
//! Generated from Kafka's message definitions by `python -m tests.tools.kafka_releases`. Do not edit.

/// From the release `(major, minor)` on, the highest version is the third number; -1 means that the API is not offered.
pub(super) type Change = (u8, u8, i16);

/// The changes of each API in release order, indexed by API key.
#[rustfmt::skip]
pub(super) static CHANGES: &[&[Change]] = &[
    // 0: Produce
    &[(2, 1, 7), (2, 4, 8), (2, 8, 9), (3, 7, 10), (3, 8, 11), (4, 0, 12), (4, 1, 13)],
    // 1: Fetch
    &[(2, 1, 10), (2, 3, 11), (2, 7, 12), (3, 1, 13), (3, 5, 15), (3, 7, 16), (3, 9, 17), (4, 1, 18)],
    // 2: ListOffsets
    &[(2, 1, 4), (2, 2, 5), (2, 8, 6), (3, 0, 7), (3, 5, 8), (3, 9, 9), (4, 0, 10), (4, 2, 11)],
    // 3: Metadata
    &[(2, 1, 7), (2, 3, 8), (2, 4, 9), (2, 8, 11), (3, 1, 12), (4, 0, 13)],
    // 4: LeaderAndIsr
    &[(2, 1, 1), (2, 2, 2), (2, 4, 4), (2, 8, 5), (3, 2, 6), (3, 3, -1)],
    // 5: StopReplica
    &[(2, 1, 0), (2, 2, 1), (2, 4, 2), (2, 6, 3), (3, 3, -1)],
    // 6: UpdateMetadata
    &[(2, 1, 4), (2, 2, 5), (2, 4, 6), (2, 8, 7), (3, 3, -1)],
    // 7: ControlledShutdown
    &[(2, 1, 1), (2, 2, 2), (2, 4, 3), (3, 3, -1)],
    // 8: OffsetCommit
    &[(2, 1, 6), (2, 3, 7), (2, 4, 8), (3, 7, 9), (4, 2, 10)],
    // 9: OffsetFetch
    &[(2, 1, 5), (2, 4, 6), (2, 5, 7), (3, 0, 8), (3, 7, 9), (4, 2, 10)],
    // 10: FindCoordinator
    &[(2, 1, 2), (2, 4, 3), (3, 0, 4), (3, 8, 5), (3, 9, 6)],
    // 11: JoinGroup
    &[(2, 1, 3), (2, 2, 4), (2, 3, 5), (2, 4, 6), (2, 5, 7), (3, 2, 9)],
    // 12: Heartbeat
    &[(2, 1, 2), (2, 3, 3), (2, 4, 4)],
    // 13: LeaveGroup
    &[(2, 1, 2), (2, 4, 4), (3, 2, 5)],
    // 14: SyncGroup
    &[(2, 1, 2), (2, 3, 3), (2, 4, 4), (2, 5, 5)],
    // 15: DescribeGroups
    &[(2, 1, 2), (2, 3, 3), (2, 4, 5), (4, 0, 6)],
    // 16: ListGroups
    &[(2, 1, 2), (2, 4, 3), (2, 6, 4), (3, 8, 5)],
    // 17: SaslHandshake
    &[(2, 1, 1)],
    // 18: ApiVersions
    &[(2, 1, 2), (2, 4, 3), (3, 9, 4), (4, 4, 5)],
    // 19: CreateTopics
    &[(2, 1, 3), (2, 4, 5), (2, 7, 6), (2, 8, 7)],
    // 20: DeleteTopics
    &[(2, 1, 3), (2, 4, 4), (2, 7, 5), (2, 8, 6)],
    // 21: DeleteRecords
    &[(2, 1, 1), (2, 6, 2)],
    // 22: InitProducerId
    &[(2, 1, 1), (2, 4, 2), (2, 5, 3), (2, 7, 4), (3, 8, 5)],
    // 23: OffsetForLeaderEpoch
    &[(2, 1, 2), (2, 3, 3), (2, 8, 4)],
    // 24: AddPartitionsToTxn
    &[(2, 1, 1), (2, 7, 2), (2, 8, 3), (3, 6, 4), (3, 8, 5)],
    // 25: AddOffsetsToTxn
    &[(2, 1, 1), (2, 7, 2), (2, 8, 3), (3, 8, 4)],
    // 26: EndTxn
    &[(2, 1, 1), (2, 7, 2), (2, 8, 3), (3, 8, 4), (4, 0, 5)],
    // 27: WriteTxnMarkers
    &[(2, 1, 0), (2, 8, 1), (4, 2, 2)],
    // 28: TxnOffsetCommit
    &[(2, 1, 2), (2, 5, 3), (3, 8, 4), (4, 0, 5), (4, 4, 6)],
    // 29: DescribeAcls
    &[(2, 1, 1), (2, 5, 2), (3, 3, 3)],
    // 30: CreateAcls
    &[(2, 1, 1), (2, 5, 2), (3, 3, 3)],
    // 31: DeleteAcls
    &[(2, 1, 1), (2, 5, 2), (3, 3, 3)],
    // 32: DescribeConfigs
    &[(2, 1, 2), (2, 6, 3), (2, 8, 4)],
    // 33: AlterConfigs
    &[(2, 1, 1), (2, 8, 2)],
    // 34: AlterReplicaLogDirs
    &[(2, 1, 1), (2, 8, 2)],
    // 35: DescribeLogDirs
    &[(2, 1, 1), (2, 6, 2), (3, 2, 3), (3, 3, 4), (4, 3, 5)],
    // 36: SaslAuthenticate
    &[(2, 1, 0), (2, 2, 1), (2, 5, 2)],
    // 37: CreatePartitions
    &[(2, 1, 1), (2, 5, 2), (2, 7, 3)],
    // 38: CreateDelegationToken
    &[(2, 1, 1), (2, 4, 2), (3, 3, -1), (3, 6, 3)],
    // 39: RenewDelegationToken
    &[(2, 1, 1), (2, 5, 2), (3, 3, -1), (3, 6, 2)],
    // 40: ExpireDelegationToken
    &[(2, 1, 1), (2, 5, 2), (3, 3, -1), (3, 6, 2)],
    // 41: DescribeDelegationToken
    &[(2, 1, 1), (2, 5, 2), (3, 3, -1), (3, 6, 3)],
    // 42: DeleteGroups
    &[(2, 1, 1), (2, 4, 2), (4, 4, 3)],
    // 43: ElectLeaders
    &[(2, 2, 0), (2, 4, 2)],
    // 44: IncrementalAlterConfigs
    &[(2, 3, 0), (2, 4, 1)],
    // 45: AlterPartitionReassignments
    &[(2, 4, 0), (4, 1, 1)],
    // 46: ListPartitionReassignments
    &[(2, 4, 0)],
    // 47: OffsetDelete
    &[(2, 4, 0)],
    // 48: DescribeClientQuotas
    &[(2, 6, 0), (2, 8, 1)],
    // 49: AlterClientQuotas
    &[(2, 6, 0), (2, 8, 1)],
    // 50: DescribeUserScramCredentials
    &[(2, 7, 0), (3, 3, -1), (3, 5, 0)],
    // 51: AlterUserScramCredentials
    &[(2, 7, 0), (3, 3, -1), (3, 5, 0)],
    // 52: Vote
    &[],
    // 53: BeginQuorumEpoch
    &[],
    // 54: EndQuorumEpoch
    &[],
    // 55: DescribeQuorum
    &[(3, 3, 1), (3, 9, 2)],
    // 56: AlterPartition
    &[(2, 7, 0), (3, 2, 1), (3, 3, -1)],
    // 57: UpdateFeatures
    &[(2, 7, 0), (3, 3, 1), (4, 0, 2)],
    // 58: Envelope
    &[],
    // 59: FetchSnapshot
    &[],
    // 60: DescribeCluster
    &[(2, 8, 0), (3, 7, 1), (4, 0, 2)],
    // 61: DescribeProducers
    &[(2, 8, 0)],
    // 62: BrokerRegistration
    &[],
    // 63: BrokerHeartbeat
    &[],
    // 64: UnregisterBroker
    &[(3, 3, 0)],
    // 65: DescribeTransactions
    &[(3, 0, 0)],
    // 66: ListTransactions
    &[(3, 0, 0), (3, 8, 1), (4, 1, 2)],
    // 67: AllocateProducerIds
    &[(3, 0, 0), (3, 3, -1)],
    // 68: ConsumerGroupHeartbeat
    &[(3, 7, 0), (4, 0, 1)],
    // 69: ConsumerGroupDescribe
    &[(3, 8, 0), (4, 0, 1)],
    // 70: ControllerRegistration
    &[],
    // 71: GetTelemetrySubscriptions
    &[(3, 7, 0)],
    // 72: PushTelemetry
    &[(3, 7, 0)],
    // 73: AssignReplicasToDirs
    &[],
    // 74: ListConfigResources
    &[(3, 7, 0), (4, 1, 1)],
    // 75: DescribeTopicPartitions
    &[(3, 8, 0)],
    // 76: ShareGroupHeartbeat
    &[(4, 1, 1)],
    // 77: ShareGroupDescribe
    &[(4, 1, 1)],
    // 78: ShareFetch
    &[(4, 1, 1), (4, 2, 2)],
    // 79: ShareAcknowledge
    &[(4, 1, 1), (4, 2, 2)],
    // 80: AddRaftVoter
    &[(3, 9, 0), (4, 2, 1)],
    // 81: RemoveRaftVoter
    &[(3, 9, 0)],
    // 82: UpdateRaftVoter
    &[],
    // 83: InitializeShareGroupState
    &[(4, 1, 0)],
    // 84: ReadShareGroupState
    &[(4, 1, 0)],
    // 85: WriteShareGroupState
    &[(4, 1, 0), (4, 2, 1)],
    // 86: DeleteShareGroupState
    &[(4, 1, 0)],
    // 87: ReadShareGroupStateSummary
    &[(4, 1, 0), (4, 2, 1)],
    // 88: StreamsGroupHeartbeat
    &[(4, 2, 0), (4, 4, 1)],
    // 89: StreamsGroupDescribe
    &[(4, 2, 0), (4, 4, 1)],
    // 90: DescribeShareGroupOffsets
    &[(4, 1, 0), (4, 2, 1)],
    // 91: AlterShareGroupOffsets
    &[(4, 1, 0)],
    // 92: DeleteShareGroupOffsets
    &[(4, 1, 0)],
    // 93: StreamsGroupTopologyDescriptionUpdate
    &[(4, 4, 0)],
    // 94: UnregisterController
    &[(4, 4, 0)],
];
