//! One member of a classic group, on a connection of its own or on one that it shares.
//!
//! Requests are posted and their answers collected apart, so that one thread plays any number of members at a time.

use bytes::Bytes;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::join_group::JoinGroupRequestProtocol;
use chronik_wire::messages::sync_group::SyncGroupRequestAssignment;
use chronik_wire::messages::{
    HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, SyncGroupRequest,
};

use crate::client::Client;
use crate::coordinators::response_error;
use crate::error::BenchError;

/// Highest versions used: the last in the old encoding, and for leaving the last with one member.
const JOIN_VERSION_MAX: i16 = 5;
const SYNC_VERSION_MAX: i16 = 3;
const HEARTBEAT_VERSION_MAX: i16 = 3;
const LEAVE_VERSION_MAX: i16 = 2;
const SESSION_TIMEOUT_MS: i32 = 30_000;
const REBALANCE_TIMEOUT_MS: i32 = 30_000;
/// What members tell each other: nothing that a broker looks into.
const METADATA: &[u8] = b"topics";

/// A member.
#[derive(Debug, Clone)]
pub struct ClassicMember {
    /// Its group.
    pub group: String,
    /// What the coordinator calls it; empty before that.
    pub id: String,
    /// The generation that it was in last.
    pub generation: i32,
}

impl ClassicMember {
    /// One that the group does not know yet.
    pub fn new(group: &str) -> ClassicMember {
        ClassicMember { group: group.into(), id: String::new(), generation: -1 }
    }

    /// Asks for a place in the next generation.
    pub fn send_join(&self, client: &mut Client) -> Result<(), BenchError> {
        let request = JoinGroupRequest {
            group_id: self.group.clone(),
            session_timeout_ms: SESSION_TIMEOUT_MS,
            rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
            member_id: self.id.clone(),
            protocol_type: "consumer".into(),
            protocols: vec![JoinGroupRequestProtocol {
                name: "range".into(),
                metadata: Bytes::from_static(METADATA),
            }],
            ..JoinGroupRequest::default()
        };
        client.send_request(client.negotiate_version::<JoinGroupRequest>(JOIN_VERSION_MAX)?, &request)
    }

    /// Takes the answer. The coordinator gives a name to whom it does not know, and wants to be asked again: `None`
    /// then.
    pub fn receive_join(&mut self, client: &mut Client) -> Result<Option<JoinGroupResponse>, BenchError> {
        let version = client.negotiate_version::<JoinGroupRequest>(JOIN_VERSION_MAX)?;
        let response = client.receive_response::<JoinGroupRequest>(version)?;
        match response.error_code {
            ErrorCode::NONE => {
                (self.id, self.generation) = (response.member_id.clone(), response.generation_id);
                Ok(Some(response))
            }
            ErrorCode::MEMBER_ID_REQUIRED => {
                self.id = response.member_id;
                Ok(None)
            }
            code => Err(response_error("JoinGroup", code)),
        }
    }

    /// Asks for its part; a leader brings everybody's.
    pub fn send_sync(
        &self,
        client: &mut Client,
        assignments: Vec<SyncGroupRequestAssignment>,
    ) -> Result<(), BenchError> {
        let request = SyncGroupRequest {
            group_id: self.group.clone(),
            generation_id: self.generation,
            member_id: self.id.clone(),
            assignments,
            ..SyncGroupRequest::default()
        };
        client.send_request(client.negotiate_version::<SyncGroupRequest>(SYNC_VERSION_MAX)?, &request)
    }

    /// Takes its part.
    pub fn receive_sync(&self, client: &mut Client) -> Result<Bytes, BenchError> {
        let version = client.negotiate_version::<SyncGroupRequest>(SYNC_VERSION_MAX)?;
        let response = client.receive_response::<SyncGroupRequest>(version)?;
        match response.error_code {
            ErrorCode::NONE => Ok(response.assignment),
            code => Err(response_error("SyncGroup", code)),
        }
    }

    /// Says that it lives.
    pub fn send_heartbeat(&self, client: &mut Client) -> Result<(), BenchError> {
        let request = HeartbeatRequest {
            group_id: self.group.clone(),
            generation_id: self.generation,
            member_id: self.id.clone(),
            ..HeartbeatRequest::default()
        };
        client.send_request(client.negotiate_version::<HeartbeatRequest>(HEARTBEAT_VERSION_MAX)?, &request)
    }

    /// Takes the answer: whether all is well, or the group wants everybody to join again.
    pub fn receive_heartbeat(&self, client: &mut Client) -> Result<bool, BenchError> {
        let version = client.negotiate_version::<HeartbeatRequest>(HEARTBEAT_VERSION_MAX)?;
        match client.receive_response::<HeartbeatRequest>(version)?.error_code {
            ErrorCode::NONE => Ok(true),
            ErrorCode::REBALANCE_IN_PROGRESS => Ok(false),
            code => Err(response_error("Heartbeat", code)),
        }
    }

    /// Leaves the group.
    pub fn leave(&self, client: &mut Client) -> Result<(), BenchError> {
        let request = LeaveGroupRequest {
            group_id: self.group.clone(),
            member_id: self.id.clone(),
            ..LeaveGroupRequest::default()
        };
        let version = client.negotiate_version::<LeaveGroupRequest>(LEAVE_VERSION_MAX)?;
        match client.call(version, &request)?.error_code {
            ErrorCode::NONE => Ok(()),
            code => Err(response_error("LeaveGroup", code)),
        }
    }
}
