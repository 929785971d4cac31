//! What executes the requests of a connection.

use std::rc::Rc;

use bytes::Bytes;
use chronik_broker::{Broker, Connection, RequestClass};

use super::RequestFuture;

/// Executes the requests of a connection. The broker implements it in production, and an echo service in
/// tests.
pub trait Service {
    /// Returns the request's class, which determines whether it may overlap with other requests.
    fn request_class(&self, frame: &Bytes) -> RequestClass;
    /// Whether the client has authenticated, or does not need to. Until then, its frames are limited to the
    /// SASL frame size and the authentication timeout applies.
    fn is_authenticated(&self) -> bool {
        true
    }
    /// Returns a future that executes one request.
    fn execute(&self, frame: Bytes) -> RequestFuture;
    /// Returns how many bytes of the last response are still to come.
    fn remaining_response_bytes(&self) -> usize {
        0
    }
    /// Returns a future for the next part of those bytes.
    fn continue_response(&self) -> RequestFuture {
        Box::pin(std::future::ready(Ok(None)))
    }
    /// Reports that a read has found nothing. `is_open` checks whether the socket is still open and empty.
    fn on_drained(&self, _is_open: &dyn Fn() -> bool) {}
    /// Reports whether the client has sent requests that the connection has not read or started yet.
    fn set_backlog(&self, _has_backlog: bool) {}
    /// Reports that the client has disconnected, so that its requests stop waiting.
    fn on_disconnect(&self) {}
}

/// Passes the requests of one connection to the node's broker.
pub struct BrokerService<F> {
    broker: Rc<Broker>,
    connection: Rc<Connection>,
    observe: F,
}

impl<F: Fn(&Rc<Connection>, &Bytes) -> G, G: 'static> BrokerService<F> {
    /// `observe` is called when a request starts. Its result is dropped when the request ends or is cancelled.
    pub fn new(broker: Rc<Broker>, connection: Connection, observe: F) -> BrokerService<F> {
        broker.on_connection_accepted(&connection);
        BrokerService { broker, connection: Rc::new(connection), observe }
    }
}

impl<F> Drop for BrokerService<F> {
    fn drop(&mut self) {
        self.broker.on_connection_closed(&self.connection);
    }
}

impl<F: Fn(&Rc<Connection>, &Bytes) -> G, G: 'static> Service for BrokerService<F> {
    fn request_class(&self, frame: &Bytes) -> RequestClass {
        Broker::request_class(frame)
    }

    fn is_authenticated(&self) -> bool {
        self.connection.is_authenticated()
    }

    fn execute(&self, frame: Bytes) -> RequestFuture {
        let observation = (self.observe)(&self.connection, &frame);
        let (broker, connection) = (Rc::clone(&self.broker), Rc::clone(&self.connection));
        Box::pin(async move {
            let _observation = observation;
            broker.handle(&connection, frame).await
        })
    }

    fn remaining_response_bytes(&self) -> usize {
        self.connection.remaining_response_bytes()
    }

    fn continue_response(&self) -> RequestFuture {
        let (broker, connection) = (Rc::clone(&self.broker), Rc::clone(&self.connection));
        Box::pin(async move { Ok(Some(broker.continue_response(&connection).await)) })
    }

    fn on_drained(&self, is_open: &dyn Fn() -> bool) {
        self.broker.on_connection_drained(&self.connection, is_open);
    }

    fn set_backlog(&self, has_backlog: bool) {
        self.connection.set_backlog(has_backlog);
    }

    fn on_disconnect(&self) {
        self.connection.on_disconnect();
    }
}
