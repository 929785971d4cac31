//! Apache Kafka's configuration: properties files, the variables of its container images, JAAS files and
//! config providers. Nothing here performs I/O or knows the server's own settings.
//!
//! Servers and test clusters both call `translation::translate`, so that a variable means the same in each.

pub(crate) mod jaas;
pub mod listeners;
pub(crate) mod providers;
pub(crate) mod translation;
pub mod variables;
