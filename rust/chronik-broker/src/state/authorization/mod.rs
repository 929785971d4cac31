//! The authorizer and the audit log. The header of `api::authorization` explains how requests are authorized.

pub(crate) mod access_control;
pub(crate) mod audit;
mod authorizer;
