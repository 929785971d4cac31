//! Authorization of requests that require a permission on the cluster, and of requests that any client may
//! send.

use chronik_security::Operation;
use chronik_wire::messages::*;

use crate::api::authorization::enforcement::AuthorizableRequest;
use crate::api::permissions::{AuthorizationResult, Permissions};

/// Lets requests of these types reach their handlers without any check.
macro_rules! allow_any_client {
    ($($request:ident)*) => { $(impl AuthorizableRequest for $request {})* };
}

/// Makes requests of these types require their API's operation on the cluster.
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
    // Their handlers authorize each topic or partition.
    FetchRequest MetadataRequest
    // Their handlers authorize each token.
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
