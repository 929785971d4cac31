//! UnregisterBroker (key 64) removes the registration of a broker that has permanently left the cluster.

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    pub struct UnregisterBrokerRequest [0..=0, flexible 0..] {
        broker_id: i32 [0..],
    }

    pub struct UnregisterBrokerResponse [0..=0, flexible 0..] {
        throttle_time_ms: i32 [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
    }
}

impl_top_level_error_response!(UnregisterBrokerRequest);
