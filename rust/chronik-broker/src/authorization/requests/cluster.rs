//! Requests about the cluster as a whole, and those that anybody may send.

use chronik_security::Operation;
use chronik_wire::messages::*;

use crate::authorization::enforcement::AuthorizableRequest;
use crate::authorization::permissions::{AuthorizationResult, Permissions};

/// Anybody may ask.
macro_rules! allow_any_client {
    ($($request:ident)*) => { $(impl AuthorizableRequest for $request {})* };
}

/// Needs an operation on the cluster.
macro_rules! authorize_on_cluster {
    ($($request:ident)*) => { $(
        impl AuthorizableRequest for $request {
            fn authorize(&self, _version: i16, permissions: &Permissions) -> AuthorizationResult {
                permissions.authorize_cluster()
            }
        }
    )* };
}

allow_any_client! {
    ApiVersionsRequest SaslHandshakeRequest SaslAuthenticateRequest DescribeClusterRequest
    // Partition by partition, in their handlers.
    FetchRequest MetadataRequest
    // Token by token, in their handlers.
    CreateDelegationTokenRequest RenewDelegationTokenRequest ExpireDelegationTokenRequest DescribeDelegationTokenRequest
}

authorize_on_cluster! {
    DescribeAclsRequest DescribeLogDirsRequest DescribeQuorumRequest DescribeUserScramCredentialsRequest
    ListPartitionReassignmentsRequest DescribeClientQuotasRequest ListConfigResourcesRequest
    AlterPartitionReassignmentsRequest AlterReplicaLogDirsRequest AlterUserScramCredentialsRequest CreateAclsRequest
    DeleteAclsRequest ElectLeadersRequest UnregisterBrokerRequest UpdateFeaturesRequest AlterClientQuotasRequest
    InitializeShareGroupStateRequest ReadShareGroupStateRequest WriteShareGroupStateRequest
    DeleteShareGroupStateRequest ReadShareGroupStateSummaryRequest
}

impl AuthorizableRequest for WriteTxnMarkersRequest {
    fn authorize(&self, _version: i16, permissions: &Permissions) -> AuthorizationResult {
        if permissions.allows_on_cluster(Operation::Alter) {
            return Ok(());
        }
        permissions.authorize_cluster()
    }
}
