//! A client's connections to the nodes. They encode requests and decode responses.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_history::Text;
use chronik_wire::api::Request;
use chronik_wire::header::{decode_response, request_frame};
use chronik_wire::types::NodeId;

use crate::environment::Environment;
use crate::sockets::{CallError, ClientEnd, Listener};

/// One connection for each address that a client has used.
pub(super) struct Connections {
    env: Rc<Environment>,
    client_id: Text,
    open: RefCell<BTreeMap<(NodeId, Listener), Rc<ClientEnd>>>,
}

impl Connections {
    pub(super) fn new(env: &Rc<Environment>, client_id: &Text) -> Connections {
        Connections { env: Rc::clone(env), client_id: client_id.clone(), open: RefCell::default() }
    }

    /// Sends a request and waits up to `timeout_us` for the response.
    pub(super) async fn send_request<R: Request>(
        &self,
        timeout_us: u64,
        node: NodeId,
        listener: Listener,
        version: i16,
        request: &R,
    ) -> Result<R::Response, CallError> {
        let chunks = request_frame(version, 7, Some(&self.client_id), request)
            .expect("the client's request can be encoded");
        let frame = self.get_or_connect(node, listener).call(chunks.concat().into(), timeout_us).await?;
        Ok(decode_response::<R>(frame, version).expect("the broker's response can be decoded").1)
    }

    /// Replaces a closed connection, unless the new one would have to authenticate first.
    pub(super) fn get_or_connect(&self, node: NodeId, listener: Listener) -> Rc<ClientEnd> {
        let connect = || Rc::new(ClientEnd::connect(&self.env, node, listener));
        let mut open = self.open.borrow_mut();
        let connection = open.entry((node, listener)).or_insert_with(connect);
        if connection.is_closed() && listener != Listener::Sasl {
            *connection = connect();
        }
        Rc::clone(connection)
    }
}
