//! A client's simulated connection, which encodes requests and decodes responses.

use std::cell::Cell;
use std::rc::Rc;

use bytes::Bytes;
use chronik_history::Text;
use chronik_wire::api::Request;
use chronik_wire::header::{decode_response, request_frame};
use chronik_wire::types::NodeId;

use crate::environment::{CallError, Environment};

/// A connection that reconnects after every failure.
pub(super) struct Connection {
    env: Rc<Environment>,
    client_id: Text,
    id: Cell<u64>,
}

impl Connection {
    pub(super) fn new(env: &Rc<Environment>, client_id: &Text) -> Connection {
        let id = Cell::new(env.allocate_id());
        Connection { env: Rc::clone(env), client_id: client_id.clone(), id }
    }

    /// Opens a connection to a listener that requires SASL authentication. The caller must discard it after a
    /// failure, because it reconnects without SASL.
    pub(super) fn with_sasl(env: &Rc<Environment>, client_id: &Text) -> Connection {
        let connection = Connection::new(env, client_id);
        env.sasl_connections.borrow_mut().insert(connection.id.get(), None);
        connection
    }

    /// Sends a request and waits up to `timeout_us` for the response. If `pinned` is true, the request goes
    /// to the node's pinned address, where the node serves reads itself and forwards writes to the leader.
    pub(super) async fn send_request<R: Request>(
        &self,
        timeout_us: u64,
        node: NodeId,
        pinned: bool,
        version: i16,
        request: &R,
    ) -> Result<Option<R::Response>, CallError> {
        let chunks = request_frame(version, 7, Some(&self.client_id), request)
            .expect("the client's request can be encoded");
        let frame = Bytes::from(chunks.concat()).slice(4..);
        let result = self.env.send_request(self.id.get(), node, pinned, frame, timeout_us).await;
        match result {
            Ok(None) => Ok(None),
            Ok(Some(frame)) => {
                let (_, response) =
                    decode_response::<R>(frame, version).expect("the broker's response can be decoded");
                Ok(Some(response))
            }
            Err(error) => {
                self.env.disconnect(self.id.get());
                self.id.set(self.env.allocate_id());
                Err(error)
            }
        }
    }
}
