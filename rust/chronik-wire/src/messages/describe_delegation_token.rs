//! DescribeDelegationToken (key 41) lists delegation tokens.
//!
//! Version 3 adds the principal that requested each token.

use bytes::Bytes;

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    pub struct DescribeDelegationTokenRequest [1..=3, flexible 2..] {
        /// Null requests the tokens of all owners.
        owners: Option<Vec<DescribeDelegationTokenOwner>> [1..],
    }

    pub struct DescribeDelegationTokenOwner {
        /// `User` is the only supported type.
        principal_type: String [1..],
        principal_name: String [1..],
    }

    pub struct DescribeDelegationTokenResponse [1..=3, flexible 2..] {
        error_code: ErrorCode [1..],
        /// Only the tokens that the client is authorized to see.
        tokens: Vec<DescribedDelegationToken> [1..],
        throttle_time_ms: i32 [1..],
    }

    pub struct DescribedDelegationToken {
        /// The principal type of the token's owner.
        principal_type: String [1..],
        /// The principal name of the token's owner.
        principal_name: String [1..],
        token_requester_principal_type: String [3..],
        token_requester_principal_name: String [3..],
        /// In milliseconds since the Unix epoch.
        issue_timestamp: i64 [1..],
        /// When the token expires unless it is renewed, in milliseconds since the Unix epoch.
        expiry_timestamp: i64 [1..],
        /// The time beyond which the token cannot be renewed, in milliseconds since the Unix epoch.
        max_timestamp: i64 [1..],
        /// The user name with which a client authenticates.
        token_id: String [1..],
        /// The token's secret. Encoded in base64, it is the password with which a client authenticates.
        hmac: Bytes [1..],
        /// The principals that may renew the token in addition to its owner.
        renewers: Vec<DescribedDelegationTokenRenewer> [1..],
    }

    pub struct DescribedDelegationTokenRenewer {
        /// `User` is the only supported type.
        principal_type: String [1..],
        principal_name: String [1..],
    }
}

impl_top_level_error_response!(DescribeDelegationTokenRequest);
