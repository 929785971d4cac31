//! The context of one HTTP request: the serving node, the client's principal and ACLs, and a way to send
//! Kafka requests on the client's behalf.

use std::sync::Arc;

use bytes::Bytes;
use chronik_broker::inspection::Visibility;
use chronik_broker::{ForwardedClient, NodeState};
use chronik_metadata::{MetaImage, Topic};
use chronik_wire::api::Request;
use chronik_wire::codec::EncodeError;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::header::{decode_response, request_frame};
use chronik_wire::messages::describe_log_dirs::{
    DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsResponse,
};
use chronik_wire::types::NodeId;

use crate::node::{LocalNode, run_on_shard};
use crate::response::{HttpError, Status};
use crate::{health, limits};

const CLIENT_ID: Option<&str> = Some("chronik-http");
const FRAME_LENGTH_BYTES: usize = 4;
const LOG_DIRS_VERSION: i16 = 4;

pub(crate) struct RequestContext<'a> {
    pub(crate) node: &'a dyn LocalNode,
    pub(crate) client: ForwardedClient,
    pub(crate) visibility: Visibility,
    /// The node's local metadata image. It may be stale: it is read without waiting for a Raft ReadIndex,
    /// because the web UI is needed most when there is no quorum.
    pub(crate) image: Arc<MetaImage>,
}

impl<'a> RequestContext<'a> {
    pub(crate) fn new(node: &'a dyn LocalNode, client: ForwardedClient) -> RequestContext<'a> {
        let state = node.state();
        RequestContext {
            node,
            visibility: Visibility::for_client(state, &client),
            client,
            image: state.image(),
        }
    }

    /// Returns the context for another node of this process. It keeps the ACLs that this node has confirmed.
    pub(crate) fn at_node<'b>(&self, node: &'b dyn LocalNode) -> RequestContext<'b> {
        let (client, visibility) = (self.client.clone(), self.visibility.clone());
        RequestContext { node, client, visibility, image: node.state().image() }
    }

    pub(crate) fn state(&self) -> &NodeState {
        self.node.state()
    }

    pub(crate) fn node_id(&self) -> NodeId {
        self.state().config.node
    }

    pub(crate) fn live_nodes(&self) -> Vec<NodeId> {
        self.state().with_cluster_view(|view| view.live_nodes())
    }

    /// Returns the topics that the client is authorized to describe, ordered by name.
    pub(crate) fn visible_topics(&self) -> impl Iterator<Item = &Topic> {
        self.image.topics().map(Arc::as_ref).filter(|topic| self.visibility.may_describe_topic(&topic.name))
    }

    /// Returns a topic if the client is authorized to describe it. Authorization is checked first, so an
    /// unauthorized client cannot find out whether the topic exists.
    pub(crate) fn authorized_topic(&self, name: &str) -> Result<&Topic, HttpError> {
        let found = if self.visibility.authorize_topic(name) {
            self.image.topic(name).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
        } else {
            Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED)
        };
        found.map(Arc::as_ref).map_err(|code| self.http_error(code, &format!("topic {name}")))
    }

    /// Returns an HTTP error if `code` is a Kafka error. `what` names the requested resource in the message.
    pub(crate) fn check_error_code(&self, code: ErrorCode, what: &str) -> Result<(), HttpError> {
        if code.is_error() { Err(self.http_error(code, what)) } else { Ok(()) }
    }

    pub(crate) fn http_error(&self, code: ErrorCode, what: &str) -> HttpError {
        match code {
            ErrorCode::TOPIC_AUTHORIZATION_FAILED
            | ErrorCode::GROUP_AUTHORIZATION_FAILED
            | ErrorCode::CLUSTER_AUTHORIZATION_FAILED => Status::FORBIDDEN.with_message(format!(
                "{} is not authorized to access {what}; add an ACL that allows it",
                self.client.principal
            )),
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            | ErrorCode::INVALID_TOPIC_EXCEPTION
            | ErrorCode::GROUP_ID_NOT_FOUND => Status::NOT_FOUND
                .with_message(format!("{what} not found; check the name, or select it from the list")),
            _ => Status::UNAVAILABLE
                .with_message(format!("the request for {what} failed with {code}; retry later")),
        }
    }

    /// Sends a Kafka request to a node, which authorizes it with the client's ACLs.
    pub(crate) async fn send_request<Q: Request>(
        &self,
        to: NodeId,
        version: i16,
        request: &Q,
    ) -> Result<Q::Response, HttpError> {
        let response_frame = self
            .send_frame(to, Some(self.client.clone()), request_frame(version, 0, CLIENT_ID, request))
            .await?;
        decode_response::<Q>(response_frame, version)
            .map(|(_, response)| response)
            .map_err(|_| unresponsive_node_error(to))
    }

    /// Requests the state of the given replicas and the progress of background tasks from a node. The request
    /// bypasses the client's ACLs, so the caller must filter the result.
    pub(crate) async fn describe_log_dirs(
        &self,
        to: NodeId,
        topics: Vec<DescribableLogDirTopic>,
    ) -> Option<DescribeLogDirsResponse> {
        let request =
            DescribeLogDirsRequest { topics: Some(topics), include_progress: true, ..Default::default() };
        let response_frame =
            self.send_frame(to, None, request_frame(LOG_DIRS_VERSION, 0, CLIENT_ID, &request)).await.ok()?;
        Some(decode_response::<DescribeLogDirsRequest>(response_frame, LOG_DIRS_VERSION).ok()?.1)
    }

    async fn send_frame(
        &self,
        to: NodeId,
        client: Option<ForwardedClient>,
        frame: Result<Vec<Bytes>, EncodeError>,
    ) -> Result<Bytes, HttpError> {
        let frame = frame.map_err(|error| Status::BAD_REQUEST.with_message(error.to_string()))?;
        let frame = Bytes::from(frame.concat()).split_off(FRAME_LENGTH_BYTES);
        if !self.state().with_cluster_view(|view| view.is_alive(to)) {
            return Err(unresponsive_node_error(to));
        }
        let response_frame = run_on_shard(self.node, async move |broker| {
            broker.send_request(to, client, frame, limits::KAFKA_TIMEOUT_MS).await
        });
        response_frame
            .await
            .ok_or_else(|| health::unavailable_error(self.state()))?
            .ok_or_else(|| unresponsive_node_error(to))
    }
}

fn unresponsive_node_error(node: NodeId) -> HttpError {
    Status::UNAVAILABLE.with_message(format!(
        "node {node} is not responding; check that it is running and connected to the other nodes"
    ))
}
