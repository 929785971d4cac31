//! The SASL credentials of a node, and the authentication state of a connection. The header of
//! `api::authentication` explains the exchange.

pub(crate) mod credentials;
pub(crate) mod state;
