//! A member of a consumer group that uses the classic protocol. Several members may share one connection.
//!
//! Sending a request and receiving its response are separate calls, so that one thread can drive any number
//! of members concurrently.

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

/// The highest versions used: the last non-flexible ones, and for LeaveGroup the last with a single member
/// id.
const JOIN_VERSION_MAX: i16 = 5;
const SYNC_VERSION_MAX: i16 = 3;
const HEARTBEAT_VERSION_MAX: i16 = 3;
const LEAVE_VERSION_MAX: i16 = 2;
const SESSION_TIMEOUT_MS: i32 = 30_000;
const REBALANCE_TIMEOUT_MS: i32 = 30_000;
/// The protocol metadata in JoinGroup. It is a placeholder, because the benchmark's group leader does not
/// read it.
const METADATA: &[u8] = b"topics";

/// The client-side state of one group member.
#[derive(Debug, Clone)]
pub struct ClassicMember {
    pub group: String,
    /// The member id. It is empty until the coordinator assigns one.
    pub id: String,
    /// The last generation that the member joined, or -1.
    pub generation: i32,
}

impl ClassicMember {
    /// Creates a member that has not joined yet.
    pub fn new(group: &str) -> ClassicMember {
        ClassicMember { group: group.into(), id: String::new(), generation: -1 }
    }

    /// Sends a JoinGroup request.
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

    /// Receives the JoinGroup response. On MEMBER_ID_REQUIRED (KIP-394), stores the assigned id and returns
    /// `None`; the caller must then send the request again.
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

    /// Sends a SyncGroup request. Only the group leader passes `assignments`.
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

    /// Receives the SyncGroup response and returns this member's assignment.
    pub fn receive_sync(&self, client: &mut Client) -> Result<Bytes, BenchError> {
        let version = client.negotiate_version::<SyncGroupRequest>(SYNC_VERSION_MAX)?;
        let response = client.receive_response::<SyncGroupRequest>(version)?;
        match response.error_code {
            ErrorCode::NONE => Ok(response.assignment),
            code => Err(response_error("SyncGroup", code)),
        }
    }

    /// Sends a Heartbeat request.
    pub fn send_heartbeat(&self, client: &mut Client) -> Result<(), BenchError> {
        let request = HeartbeatRequest {
            group_id: self.group.clone(),
            generation_id: self.generation,
            member_id: self.id.clone(),
            ..HeartbeatRequest::default()
        };
        client.send_request(client.negotiate_version::<HeartbeatRequest>(HEARTBEAT_VERSION_MAX)?, &request)
    }

    /// Receives the Heartbeat response. Returns false if the group is rebalancing and the member must rejoin.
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
