//! The Schema Registry's REST API.
