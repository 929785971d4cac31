//! The connection of one client: one request at a time becomes a frame, and its answer a response.

use std::cell::Cell;
use std::rc::Rc;

use bytes::Bytes;
use chronik_history::Text;
use chronik_wire::api::Request;
use chronik_wire::header::{decode_response, request_frame};
use chronik_wire::types::NodeId;

use crate::environment::{CallError, Environment};

/// A connection that is replaced when it fails.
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

    /// A connection to a listener that asks for a login. It is of no use after a failure.
    pub(super) fn with_sasl(env: &Rc<Environment>, client_id: &Text) -> Connection {
        let connection = Connection::new(env, client_id);
        env.sasl_connections.borrow_mut().insert(connection.id.get(), None);
        connection
    }

    /// Sends a request and waits for its answer, for `timeout_us` at most. `pinned` says that it goes to the node's
    /// pinned address.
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
        let result = self.env.call(self.id.get(), node, pinned, frame, timeout_us).await;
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
