//! JoinGroup (key 11) joins a member to the next generation of a classic group.
//!
//! | version | change |
//! |---|---|
//! | 1 | rebalance timeout |
//! | 4 | a new member gets its id with MEMBER_ID_REQUIRED and must join again |
//! | 5 | static members |
//! | 7 | protocol type in the response |
//! | 8 | reason for joining |
//! | 9 | the group leader can be instructed to skip the assignment |

use bytes::Bytes;

use crate::error_code::ErrorCode;
use crate::error_response::ErrorResponse;

/// The first version in which the response's protocol name may be null.
const NULL_PROTOCOL_FROM: i16 = 7;

message! {
    pub struct JoinGroupRequest [0..=9, flexible 6..] {
        group_id: String [0..],
        /// The time without a heartbeat after which the coordinator removes the member.
        session_timeout_ms: i32 [0..],
        /// The time that the coordinator waits for the member to rejoin in a rebalance. -1 means the session
        /// timeout.
        rebalance_timeout_ms: i32 [1..] = -1,
        /// Empty if the member joins for the first time.
        member_id: String [0..],
        /// Null unless the member is static (KIP-345).
        group_instance_id: Option<String> [5..],
        /// `consumer` for consumer groups.
        protocol_type: String [0..],
        /// The protocols (assignors) that the member supports, in order of preference.
        protocols: Vec<JoinGroupRequestProtocol> [0..],
        /// A human-readable reason for joining.
        reason: Option<String> [8..],
    }

    pub struct JoinGroupRequestProtocol {
        name: String [0..],
        /// The member's input to the assignment. Consumers send a `ConsumerProtocolSubscription`.
        metadata: Bytes [0..],
    }

    pub struct JoinGroupResponse [0..=9, flexible 6..] {
        throttle_time_ms: i32 [2..],
        error_code: ErrorCode [0..],
        generation_id: i32 [0..] = -1,
        /// `consumer` for consumer groups.
        protocol_type: Option<String> [7..],
        /// The protocol that the coordinator selected.
        protocol_name: Option<String> [0.., nullable 7..],
        /// The member id of the group leader, which computes the assignment.
        leader: String [0..],
        /// If true, the group leader must keep the existing assignment instead of computing one.
        skip_assignment: bool [9..],
        member_id: String [0..],
        /// Empty unless the recipient is the group leader.
        members: Vec<JoinGroupResponseMember> [0..],
    }

    pub struct JoinGroupResponseMember {
        member_id: String [0..],
        /// Null unless the member is static (KIP-345).
        group_instance_id: Option<String> [5..],
        /// The metadata that the member sent for the selected protocol.
        metadata: Bytes [0..],
    }
}

impl ErrorResponse for JoinGroupRequest {
    fn error_response(self, version: i16, error_code: ErrorCode) -> Self::Response {
        JoinGroupResponse {
            error_code,
            // Older versions cannot represent null, so they use an empty name.
            protocol_name: (version < NULL_PROTOCOL_FROM).then(String::new),
            ..JoinGroupResponse::default()
        }
    }
}
