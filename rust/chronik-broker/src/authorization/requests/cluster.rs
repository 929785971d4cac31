//! Requests about the cluster as a whole, and those that anybody may send.

use chronik_security::Operation;
use chronik_wire::messages::*;

use crate::authorization::permissions::{Allowed, Permissions};
use crate::authorization::screen::Authorized;

/// Anybody may ask.
macro_rules! open_to_all {
    ($($request:ident)*) => { $(impl Authorized for $request {})* };
}

/// Needs an operation on the cluster.
macro_rules! of_the_cluster {
    ($($request:ident)*) => { $(
        impl Authorized for $request {
            fn check(&self, _version: i16, permissions: &Permissions) -> Allowed {
                permissions.cluster()
            }
        }
    )* };
}

open_to_all! {
    ApiVersionsRequest SaslHandshakeRequest SaslAuthenticateRequest DescribeClusterRequest
    // Partition by partition, in their handlers.
    FetchRequest MetadataRequest
    // Token by token, in their handlers.
    CreateDelegationTokenRequest RenewDelegationTokenRequest ExpireDelegationTokenRequest DescribeDelegationTokenRequest
}

of_the_cluster! {
    DescribeAclsRequest DescribeLogDirsRequest DescribeQuorumRequest DescribeUserScramCredentialsRequest
    ListPartitionReassignmentsRequest DescribeClientQuotasRequest ListConfigResourcesRequest
    AlterPartitionReassignmentsRequest AlterReplicaLogDirsRequest AlterUserScramCredentialsRequest CreateAclsRequest
    DeleteAclsRequest ElectLeadersRequest UnregisterBrokerRequest UpdateFeaturesRequest AlterClientQuotasRequest
    InitializeShareGroupStateRequest ReadShareGroupStateRequest WriteShareGroupStateRequest
    DeleteShareGroupStateRequest ReadShareGroupStateSummaryRequest
}

impl Authorized for WriteTxnMarkersRequest {
    fn check(&self, _version: i16, permissions: &Permissions) -> Allowed {
        if permissions.include_cluster(Operation::Alter) {
            return Ok(());
        }
        permissions.cluster()
    }
}
