//! The table of Kafka APIs: the key, name, request and response types and advertised versions of each.
//!
//! The ApiVersions response, request dispatch and the choice of header version are all derived from this
//! table. The versions of each row are checked at compile time against those of its two messages, so the
//! table cannot drift from the declarations.

use std::fmt;
use std::ops::RangeInclusive;

use crate::codec::{Field, HasResponse, Kind, Message};
use crate::messages::*;

/// A request body, with its API key.
pub trait Request: HasResponse {
    const KEY: ApiKey;
}

/// Generates [`ApiKey`] and the [`Request`] implementations from rows of this form:
///
/// ```text
/// Name = key, advertised versions, layouts <first decodable version>, Request => Response;
/// ```
macro_rules! apis {
    ($(
        $(#[$meta:meta])*
        $name:ident = $key:literal, $advertised:expr, layouts $layouts:expr, $request:ident => $response:ident;
    )*) => {
        /// A Kafka API whose messages this crate can encode and decode.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i16)]
        pub enum ApiKey {
            $($(#[$meta])* $name = $key,)*
        }

        impl ApiKey {
            /// All APIs, in ascending order of their keys.
            pub const ALL: &[ApiKey] = &[$(ApiKey::$name),*];

            /// Returns the API with this key, or `None` if the key is not in the table.
            pub const fn from_i16(key: i16) -> Option<ApiKey> {
                match key {
                    $($key => Some(ApiKey::$name),)*
                    _ => None,
                }
            }

            /// Returns Kafka's name for the API.
            pub const fn name(self) -> &'static str {
                match self {
                    $(ApiKey::$name => stringify!($name),)*
                }
            }

            /// Returns the versions that the ApiVersions response advertises.
            pub const fn versions(self) -> RangeInclusive<i16> {
                match self {
                    $(ApiKey::$name => $advertised,)*
                }
            }

            /// Returns the versions that can be encoded and decoded. They equal the advertised versions,
            /// except for Produce: clients expect versions 0-2 to be advertised but do not send them.
            pub const fn decodable_versions(self) -> RangeInclusive<i16> {
                match self {
                    $(ApiKey::$name => <$request as Message>::VERSIONS,)*
                }
            }

            /// Returns the first version that uses the flexible encoding (KIP-482).
            pub const fn flexible_from(self) -> i16 {
                match self {
                    $(ApiKey::$name => <$request as Message>::FLEXIBLE_FROM,)*
                }
            }

            /// Returns the schemas of the request body and of the response body.
            pub const fn body_kinds(self) -> (Kind, Kind) {
                match self {
                    $(ApiKey::$name => (<$request as Field>::KIND, <$response as Field>::KIND),)*
                }
            }
        }

        $(
            impl Request for $request {
                const KEY: ApiKey = ApiKey::$name;
            }

            impl HasResponse for $request {
                type Response = $response;
            }

            const _: () = {
                let (request, response) = (<$request as Message>::VERSIONS, <$response as Message>::VERSIONS);
                assert!(*request.start() == $layouts && *response.start() == $layouts);
                assert!(*request.end() == *($advertised).end() && *response.end() == *($advertised).end());
                assert!(<$request as Message>::FLEXIBLE_FROM == <$response as Message>::FLEXIBLE_FROM);
            };
        )*
    };
}

apis! {
    /// Appends record batches.
    Produce = 0, 0..=13, layouts 3, ProduceRequest => ProduceResponse;
    /// Reads record batches.
    Fetch = 1, 4..=18, layouts 4, FetchRequest => FetchResponse;
    /// Finds offsets by timestamp.
    ListOffsets = 2, 1..=11, layouts 1, ListOffsetsRequest => ListOffsetsResponse;
    /// Describes brokers and topics.
    Metadata = 3, 0..=13, layouts 0, MetadataRequest => MetadataResponse;
    /// Commits the offsets of a consumer group.
    OffsetCommit = 8, 2..=10, layouts 2, OffsetCommitRequest => OffsetCommitResponse;
    /// Fetches the committed offsets of consumer groups.
    OffsetFetch = 9, 1..=10, layouts 1, OffsetFetchRequest => OffsetFetchResponse;
    /// Finds the coordinator of a group, transactional id or share partition.
    FindCoordinator = 10, 0..=6, layouts 0, FindCoordinatorRequest => FindCoordinatorResponse;
    /// Joins a classic group.
    JoinGroup = 11, 0..=9, layouts 0, JoinGroupRequest => JoinGroupResponse;
    /// Keeps a member of a classic group alive.
    Heartbeat = 12, 0..=4, layouts 0, HeartbeatRequest => HeartbeatResponse;
    /// Removes members from a classic group.
    LeaveGroup = 13, 0..=5, layouts 0, LeaveGroupRequest => LeaveGroupResponse;
    /// Distributes the assignment of a classic group.
    SyncGroup = 14, 0..=5, layouts 0, SyncGroupRequest => SyncGroupResponse;
    /// Describes classic groups.
    DescribeGroups = 15, 0..=6, layouts 0, DescribeGroupsRequest => DescribeGroupsResponse;
    /// Lists groups.
    ListGroups = 16, 0..=5, layouts 0, ListGroupsRequest => ListGroupsResponse;
    /// Negotiates the SASL mechanism.
    SaslHandshake = 17, 0..=1, layouts 0, SaslHandshakeRequest => SaslHandshakeResponse;
    /// Lists the APIs and versions that the broker supports.
    ApiVersions = 18, 0..=5, layouts 0, ApiVersionsRequest => ApiVersionsResponse;
    /// Creates topics.
    CreateTopics = 19, 2..=7, layouts 2, CreateTopicsRequest => CreateTopicsResponse;
    /// Deletes topics.
    DeleteTopics = 20, 1..=6, layouts 1, DeleteTopicsRequest => DeleteTopicsResponse;
    /// Advances the log start offset of partitions.
    DeleteRecords = 21, 0..=2, layouts 0, DeleteRecordsRequest => DeleteRecordsResponse;
    /// Allocates a producer id or bumps its epoch.
    InitProducerId = 22, 0..=5, layouts 0, InitProducerIdRequest => InitProducerIdResponse;
    /// Finds the end offset of a leader epoch.
    OffsetForLeaderEpoch = 23, 2..=4, layouts 2, OffsetForLeaderEpochRequest => OffsetForLeaderEpochResponse;
    /// Adds partitions to a transaction.
    AddPartitionsToTxn = 24, 0..=5, layouts 0, AddPartitionsToTxnRequest => AddPartitionsToTxnResponse;
    /// Adds a group to a transaction.
    AddOffsetsToTxn = 25, 0..=4, layouts 0, AddOffsetsToTxnRequest => AddOffsetsToTxnResponse;
    /// Commits or aborts a transaction.
    EndTxn = 26, 0..=5, layouts 0, EndTxnRequest => EndTxnResponse;
    /// Writes commit and abort markers to partitions.
    WriteTxnMarkers = 27, 1..=2, layouts 1, WriteTxnMarkersRequest => WriteTxnMarkersResponse;
    /// Commits offsets within a transaction.
    TxnOffsetCommit = 28, 0..=6, layouts 0, TxnOffsetCommitRequest => TxnOffsetCommitResponse;
    /// Lists ACLs.
    DescribeAcls = 29, 1..=3, layouts 1, DescribeAclsRequest => DescribeAclsResponse;
    /// Creates ACLs.
    CreateAcls = 30, 1..=3, layouts 1, CreateAclsRequest => CreateAclsResponse;
    /// Deletes ACLs.
    DeleteAcls = 31, 1..=3, layouts 1, DeleteAclsRequest => DeleteAclsResponse;
    /// Describes the configuration of resources.
    DescribeConfigs = 32, 1..=4, layouts 1, DescribeConfigsRequest => DescribeConfigsResponse;
    /// Replaces the entire configuration of resources.
    AlterConfigs = 33, 0..=2, layouts 0, AlterConfigsRequest => AlterConfigsResponse;
    /// Moves replicas between log directories.
    AlterReplicaLogDirs = 34, 1..=2, layouts 1, AlterReplicaLogDirsRequest => AlterReplicaLogDirsResponse;
    /// Describes log directories and their replicas.
    DescribeLogDirs = 35, 1..=5, layouts 1, DescribeLogDirsRequest => DescribeLogDirsResponse;
    /// Exchanges SASL authentication tokens.
    SaslAuthenticate = 36, 0..=2, layouts 0, SaslAuthenticateRequest => SaslAuthenticateResponse;
    /// Adds partitions to topics.
    CreatePartitions = 37, 0..=3, layouts 0, CreatePartitionsRequest => CreatePartitionsResponse;
    /// Creates a delegation token.
    CreateDelegationToken = 38, 1..=3, layouts 1,
        CreateDelegationTokenRequest => CreateDelegationTokenResponse;
    /// Extends the expiry time of a delegation token.
    RenewDelegationToken = 39, 1..=2, layouts 1,
        RenewDelegationTokenRequest => RenewDelegationTokenResponse;
    /// Expires a delegation token.
    ExpireDelegationToken = 40, 1..=2, layouts 1,
        ExpireDelegationTokenRequest => ExpireDelegationTokenResponse;
    /// Lists delegation tokens.
    DescribeDelegationToken = 41, 1..=3, layouts 1,
        DescribeDelegationTokenRequest => DescribeDelegationTokenResponse;
    /// Deletes empty groups.
    DeleteGroups = 42, 0..=3, layouts 0, DeleteGroupsRequest => DeleteGroupsResponse;
    /// Elects preferred leaders.
    ElectLeaders = 43, 0..=2, layouts 0, ElectLeadersRequest => ElectLeadersResponse;
    /// Changes individual configuration entries.
    IncrementalAlterConfigs = 44, 0..=1, layouts 0,
        IncrementalAlterConfigsRequest => IncrementalAlterConfigsResponse;
    /// Starts or cancels partition reassignments.
    AlterPartitionReassignments = 45, 0..=1, layouts 0,
        AlterPartitionReassignmentsRequest => AlterPartitionReassignmentsResponse;
    /// Lists the reassignments in progress.
    ListPartitionReassignments = 46, 0..=0, layouts 0,
        ListPartitionReassignmentsRequest => ListPartitionReassignmentsResponse;
    /// Deletes committed offsets.
    OffsetDelete = 47, 0..=0, layouts 0, OffsetDeleteRequest => OffsetDeleteResponse;
    /// Lists client quotas.
    DescribeClientQuotas = 48, 0..=1, layouts 0, DescribeClientQuotasRequest => DescribeClientQuotasResponse;
    /// Sets and removes client quotas.
    AlterClientQuotas = 49, 0..=1, layouts 0, AlterClientQuotasRequest => AlterClientQuotasResponse;
    /// Lists SCRAM credentials.
    DescribeUserScramCredentials = 50, 0..=0, layouts 0,
        DescribeUserScramCredentialsRequest => DescribeUserScramCredentialsResponse;
    /// Changes SCRAM credentials.
    AlterUserScramCredentials = 51, 0..=0, layouts 0,
        AlterUserScramCredentialsRequest => AlterUserScramCredentialsResponse;
    /// Describes the quorum of the metadata log.
    DescribeQuorum = 55, 0..=2, layouts 0, DescribeQuorumRequest => DescribeQuorumResponse;
    /// Changes finalized feature levels.
    UpdateFeatures = 57, 0..=2, layouts 0, UpdateFeaturesRequest => UpdateFeaturesResponse;
    /// Describes the cluster.
    DescribeCluster = 60, 0..=2, layouts 0, DescribeClusterRequest => DescribeClusterResponse;
    /// Describes the producers of partitions.
    DescribeProducers = 61, 0..=0, layouts 0, DescribeProducersRequest => DescribeProducersResponse;
    /// Removes a broker's registration.
    UnregisterBroker = 64, 0..=0, layouts 0, UnregisterBrokerRequest => UnregisterBrokerResponse;
    /// Describes transactions.
    DescribeTransactions = 65, 0..=0, layouts 0, DescribeTransactionsRequest => DescribeTransactionsResponse;
    /// Lists transactions.
    ListTransactions = 66, 0..=2, layouts 0, ListTransactionsRequest => ListTransactionsResponse;
    /// Joins, stays in or leaves a consumer group (KIP-848).
    ConsumerGroupHeartbeat = 68, 0..=1, layouts 0, ConsumerGroupHeartbeatRequest => ConsumerGroupHeartbeatResponse;
    /// Describes consumer groups (KIP-848).
    ConsumerGroupDescribe = 69, 0..=1, layouts 0, ConsumerGroupDescribeRequest => ConsumerGroupDescribeResponse;
    /// Lists the resources that have configuration.
    ListConfigResources = 74, 0..=1, layouts 0, ListConfigResourcesRequest => ListConfigResourcesResponse;
    /// Describes topics and partitions, with pagination.
    DescribeTopicPartitions = 75, 0..=0, layouts 0, DescribeTopicPartitionsRequest => DescribeTopicPartitionsResponse;
    /// Joins, stays in or leaves a share group (KIP-932).
    ShareGroupHeartbeat = 76, 1..=1, layouts 1, ShareGroupHeartbeatRequest => ShareGroupHeartbeatResponse;
    /// Describes share groups.
    ShareGroupDescribe = 77, 1..=1, layouts 1, ShareGroupDescribeRequest => ShareGroupDescribeResponse;
    /// Acquires records for a member of a share group.
    ShareFetch = 78, 1..=2, layouts 1, ShareFetchRequest => ShareFetchResponse;
    /// Acknowledges records that a member of a share group has acquired.
    ShareAcknowledge = 79, 1..=2, layouts 1, ShareAcknowledgeRequest => ShareAcknowledgeResponse;
    /// Initializes the state of share partitions.
    InitializeShareGroupState = 83, 0..=0, layouts 0,
        InitializeShareGroupStateRequest => InitializeShareGroupStateResponse;
    /// Reads the state of share partitions.
    ReadShareGroupState = 84, 0..=0, layouts 0, ReadShareGroupStateRequest => ReadShareGroupStateResponse;
    /// Persists the state of share partitions.
    WriteShareGroupState = 85, 0..=1, layouts 0, WriteShareGroupStateRequest => WriteShareGroupStateResponse;
    /// Deletes the state of share partitions.
    DeleteShareGroupState = 86, 0..=0, layouts 0, DeleteShareGroupStateRequest => DeleteShareGroupStateResponse;
    /// Reads the start offsets and epochs of share partitions.
    ReadShareGroupStateSummary = 87, 0..=1, layouts 0,
        ReadShareGroupStateSummaryRequest => ReadShareGroupStateSummaryResponse;
    /// Joins, stays in or leaves a streams group (KIP-1071).
    StreamsGroupHeartbeat = 88, 0..=1, layouts 0, StreamsGroupHeartbeatRequest => StreamsGroupHeartbeatResponse;
    /// Describes streams groups.
    StreamsGroupDescribe = 89, 0..=1, layouts 0, StreamsGroupDescribeRequest => StreamsGroupDescribeResponse;
    /// Describes the start offsets and lag of share groups.
    DescribeShareGroupOffsets = 90, 0..=1, layouts 0,
        DescribeShareGroupOffsetsRequest => DescribeShareGroupOffsetsResponse;
    /// Resets the start offsets of a share group.
    AlterShareGroupOffsets = 91, 0..=0, layouts 0, AlterShareGroupOffsetsRequest => AlterShareGroupOffsetsResponse;
    /// Deletes the start offsets of a share group.
    DeleteShareGroupOffsets = 92, 0..=0, layouts 0, DeleteShareGroupOffsetsRequest => DeleteShareGroupOffsetsResponse;
}

impl ApiKey {
    /// Returns the version of the request header: 2 for flexible API versions, otherwise 1.
    pub const fn request_header_version(self, version: i16) -> i16 {
        if version >= self.flexible_from() { 2 } else { 1 }
    }

    /// Returns the version of the response header: 1 for flexible API versions, otherwise 0. ApiVersions
    /// always uses 0, because the client does not yet know which versions the broker supports.
    pub const fn response_header_version(self, version: i16) -> i16 {
        let flexible = version >= self.flexible_from() && !matches!(self, ApiKey::ApiVersions);
        if flexible { 1 } else { 0 }
    }
}

impl fmt::Display for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
