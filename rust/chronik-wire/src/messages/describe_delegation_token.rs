//! DescribeDelegationToken (key 41), versions 1-3: lists tokens. Versions: 2 flexible · 3 who asked for each.

use bytes::Bytes;

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    /// Asks about tokens.
    pub struct DescribeDelegationTokenRequest [1..=3, flexible 2..] {
        /// Whose; null for everybody's.
        owners: Option<Vec<DescribeDelegationTokenOwner>> [1..],
    }

    /// Somebody whose tokens are asked about.
    pub struct DescribeDelegationTokenOwner {
        /// The type, which is `User`.
        principal_type: String [1..],
        /// The name.
        principal_name: String [1..],
    }

    /// The tokens.
    pub struct DescribeDelegationTokenResponse [1..=3, flexible 2..] {
        /// An error of the request.
        error_code: ErrorCode [1..],
        /// Those that the client may see.
        tokens: Vec<DescribedDelegationToken> [1..],
        /// How long the client should wait before it sends again, in milliseconds.
        throttle_time_ms: i32 [1..],
    }

    /// One token.
    pub struct DescribedDelegationToken {
        /// The type of its owner.
        principal_type: String [1..],
        /// The name of its owner.
        principal_name: String [1..],
        /// The type of who asked for it.
        token_requester_principal_type: String [3..],
        /// The name of who asked for it.
        token_requester_principal_name: String [3..],
        /// When it was made.
        issue_timestamp: i64 [1..],
        /// When it expires unless it is renewed.
        expiry_timestamp: i64 [1..],
        /// When it expires at the latest.
        max_timestamp: i64 [1..],
        /// Its id, the user name of a login.
        token_id: String [1..],
        /// Its secret; in base64 the password of a login.
        hmac: Bytes [1..],
        /// Who else may renew it.
        renewers: Vec<DescribedDelegationTokenRenewer> [1..],
    }

    /// Somebody who may renew a token.
    pub struct DescribedDelegationTokenRenewer {
        /// The type, which is `User`.
        principal_type: String [1..],
        /// The name.
        principal_name: String [1..],
    }
}

impl_top_level_error_response!(DescribeDelegationTokenRequest);
