//! Serves Schema Registry requests on a simulated node, without HTTP. A request frame is a line with the method and the
//! target, followed by the body; a response frame is the status as two bytes, followed by the body.

use std::net::Ipv4Addr;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use chronik_broker::{Broker, ForwardedClient, LocalFuture, NodeState};
use chronik_registry::{Request, limits};
use chronik_wire::types::NodeId;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::engine::TaskOwner;
use crate::environment::Environment;
use crate::sockets::NodeEnd;

/// The registry of one incarnation of a node.
pub(crate) struct RegistryEndpoint {
    pub(crate) id: NodeId,
    pub(crate) broker: Rc<Broker>,
    pub(crate) env: Rc<Environment>,
}

impl RegistryEndpoint {
    /// Serves the only request of a connection.
    pub(crate) async fn serve(&self, mut stream: NodeEnd) -> std::io::Result<()> {
        let mut frame = vec![0; stream.read_u32().await? as usize];
        stream.read_exact(&mut frame).await?;
        let response = self.respond(&frame).await;
        stream.write_all(&with_length(&response)).await
    }

    async fn respond(&self, frame: &[u8]) -> Vec<u8> {
        let text = String::from_utf8_lossy(frame);
        let (head, body) = text.split_once('\n').expect("a request has a first line");
        let (method, target) = head.split_once(' ').expect("a request has a method");
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let request = Request { method, path, query, body: body.as_bytes(), ..Request::default() };
        let client =
            ForwardedClient { principal: "User:ANONYMOUS".to_owned(), address: Ipv4Addr::LOCALHOST.into() };
        let response = chronik_registry::handle(self, &client, &request, limits::REQUEST_TIMEOUT_MS).await;
        [&response.status.to_be_bytes()[..], &response.body].concat()
    }
}

/// Prepends the length of a frame.
pub(crate) fn with_length(frame: &[u8]) -> Bytes {
    [&(frame.len() as u32).to_be_bytes(), frame].concat().into()
}

impl chronik_registry::Node for RegistryEndpoint {
    fn state(&self) -> &Arc<NodeState> {
        self.broker.node()
    }

    fn submit_task(&self, task: Box<dyn FnOnce(Rc<Broker>) -> LocalFuture<()> + Send>) {
        self.env.tasks.borrow().spawn(TaskOwner::Node(self.id), task(Rc::clone(&self.broker)));
    }
}
