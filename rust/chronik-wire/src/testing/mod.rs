//! Test support for this crate and others: a generator of sample messages, macros that enumerate all
//! messages, and an allocation counter. It is compiled only for tests and with the `testing` feature.

pub mod allocation;
pub mod sample;

/// Calls `$check!(RequestName, ResponseName)` for every API, with the type names from
/// [`messages`](crate::messages). A test in this crate checks that the list is complete.
#[macro_export]
macro_rules! for_each_api {
    ($check:ident) => {
        $crate::for_each_api!(@each $check:
            ProduceRequest ProduceResponse,
            FetchRequest FetchResponse,
            ListOffsetsRequest ListOffsetsResponse,
            MetadataRequest MetadataResponse,
            OffsetCommitRequest OffsetCommitResponse,
            OffsetFetchRequest OffsetFetchResponse,
            FindCoordinatorRequest FindCoordinatorResponse,
            JoinGroupRequest JoinGroupResponse,
            HeartbeatRequest HeartbeatResponse,
            LeaveGroupRequest LeaveGroupResponse,
            SyncGroupRequest SyncGroupResponse,
            DescribeGroupsRequest DescribeGroupsResponse,
            ListGroupsRequest ListGroupsResponse,
            SaslHandshakeRequest SaslHandshakeResponse,
            ApiVersionsRequest ApiVersionsResponse,
            CreateTopicsRequest CreateTopicsResponse,
            DeleteTopicsRequest DeleteTopicsResponse,
            DeleteRecordsRequest DeleteRecordsResponse,
            InitProducerIdRequest InitProducerIdResponse,
            OffsetForLeaderEpochRequest OffsetForLeaderEpochResponse,
            AddPartitionsToTxnRequest AddPartitionsToTxnResponse,
            AddOffsetsToTxnRequest AddOffsetsToTxnResponse,
            EndTxnRequest EndTxnResponse,
            WriteTxnMarkersRequest WriteTxnMarkersResponse,
            TxnOffsetCommitRequest TxnOffsetCommitResponse,
            DescribeAclsRequest DescribeAclsResponse,
            CreateAclsRequest CreateAclsResponse,
            DeleteAclsRequest DeleteAclsResponse,
            DescribeConfigsRequest DescribeConfigsResponse,
            AlterConfigsRequest AlterConfigsResponse,
            AlterReplicaLogDirsRequest AlterReplicaLogDirsResponse,
            DescribeLogDirsRequest DescribeLogDirsResponse,
            SaslAuthenticateRequest SaslAuthenticateResponse,
            CreatePartitionsRequest CreatePartitionsResponse,
            CreateDelegationTokenRequest CreateDelegationTokenResponse,
            RenewDelegationTokenRequest RenewDelegationTokenResponse,
            ExpireDelegationTokenRequest ExpireDelegationTokenResponse,
            DescribeDelegationTokenRequest DescribeDelegationTokenResponse,
            DeleteGroupsRequest DeleteGroupsResponse,
            ElectLeadersRequest ElectLeadersResponse,
            IncrementalAlterConfigsRequest IncrementalAlterConfigsResponse,
            AlterPartitionReassignmentsRequest AlterPartitionReassignmentsResponse,
            ListPartitionReassignmentsRequest ListPartitionReassignmentsResponse,
            OffsetDeleteRequest OffsetDeleteResponse,
            DescribeClientQuotasRequest DescribeClientQuotasResponse,
            AlterClientQuotasRequest AlterClientQuotasResponse,
            DescribeUserScramCredentialsRequest DescribeUserScramCredentialsResponse,
            AlterUserScramCredentialsRequest AlterUserScramCredentialsResponse,
            DescribeQuorumRequest DescribeQuorumResponse,
            UpdateFeaturesRequest UpdateFeaturesResponse,
            DescribeClusterRequest DescribeClusterResponse,
            DescribeProducersRequest DescribeProducersResponse,
            UnregisterBrokerRequest UnregisterBrokerResponse,
            DescribeTransactionsRequest DescribeTransactionsResponse,
            ListTransactionsRequest ListTransactionsResponse,
            ConsumerGroupHeartbeatRequest ConsumerGroupHeartbeatResponse,
            ConsumerGroupDescribeRequest ConsumerGroupDescribeResponse,
            ListConfigResourcesRequest ListConfigResourcesResponse,
            DescribeTopicPartitionsRequest DescribeTopicPartitionsResponse,
            ShareGroupHeartbeatRequest ShareGroupHeartbeatResponse,
            ShareGroupDescribeRequest ShareGroupDescribeResponse,
            ShareFetchRequest ShareFetchResponse,
            ShareAcknowledgeRequest ShareAcknowledgeResponse,
            InitializeShareGroupStateRequest InitializeShareGroupStateResponse,
            ReadShareGroupStateRequest ReadShareGroupStateResponse,
            WriteShareGroupStateRequest WriteShareGroupStateResponse,
            DeleteShareGroupStateRequest DeleteShareGroupStateResponse,
            ReadShareGroupStateSummaryRequest ReadShareGroupStateSummaryResponse,
            StreamsGroupHeartbeatRequest StreamsGroupHeartbeatResponse,
            StreamsGroupDescribeRequest StreamsGroupDescribeResponse,
            DescribeShareGroupOffsetsRequest DescribeShareGroupOffsetsResponse,
            AlterShareGroupOffsetsRequest AlterShareGroupOffsetsResponse,
            DeleteShareGroupOffsetsRequest DeleteShareGroupOffsetsResponse,
        )
    };
    (@each $check:ident: $($request:ident $response:ident,)*) => { $($check!($request, $response);)* };
}

/// Calls `$function::<Message>(arguments)` for the request and the response of every API.
#[macro_export]
macro_rules! for_each_message {
    ($function:ident($($argument:expr),*)) => {{
        macro_rules! both {
            ($request:ident, $response:ident) => {
                $function::<$request>($($argument),*);
                $function::<$response>($($argument),*);
            };
        }
        $crate::for_each_api!(both);
    }};
}
