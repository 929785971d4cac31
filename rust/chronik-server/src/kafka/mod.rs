//! The syntax of Apache Kafka's configuration: properties files, the variables of its container images, JAAS files and
//! config providers. Nothing here performs I/O or knows the server's own settings.
//!
//! Test clusters use the public modules too, so that a variable means the same in a test as on a server.

pub mod jaas;
pub(crate) mod properties;
pub(crate) mod providers;
pub mod variables;
