//! The Kafka wire protocol: frames, headers, messages and record batches. This crate contains no broker
//! logic.
//!
//! # The path of a request
//!
//! ```text
//! connection bytes --frame::next_frame--> frame --header::RequestHeader::read--> api, version, correlation id
//!     --header::decode_request::<FetchRequest>--> request body --(broker)--> response body
//!     --header::response_frame or response_chunks--> Vec<Bytes>, for a vectored write
//! ```
//!
//! A client uses [`header::request_frame`] and [`header::decode_response`].
//!
//! # Modules
//!
//! - [`types`]: offsets, epochs and ids, shared by all crates.
//! - [`frame`]: splits a byte stream into frames, and rejects invalid lengths, HTTP and TLS before
//!   allocating.
//! - [`header`]: request and response headers, and complete frames.
//! - [`api`]: [`api::ApiKey`] is the table of keys, versions and header versions; [`api::Request`] links a
//!   request to its API key and response type.
//! - [`messages`]: one file per API, with one declaration per structure. [`codec::Message`] provides `decode`
//!   and `encode`. All fields are public, and `Default` gives Kafka's default values.
//! - [`codec`]: [`codec::Reader`], [`codec::Writer`], [`codec::Records`], the encodings of the primitive
//!   types, and [`codec::Schema`], which describes a message at run time.
//! - [`coded`]: chronik's own encoding, for peer messages, metadata commands and snapshots.
//! - [`batch`]: [`batch::BatchView`], [`batch::validate_produced`], [`batch::stamp`],
//!   [`batch::BatchBuilder`].
//! - [`error_code`]: [`error_code::ErrorCode`] with Kafka's names.
//! - [`error_response`]: [`error_response::ErrorResponse`] builds the error response of each API.
//! - [`level`]: [`level::Level`], which gates new formats during a rolling upgrade.
//! - [`limits`]: all size and count limits.
//!
//! # Guarantees
//!
//! - Input from a peer never causes a panic, and decoding a message allocates at most 16 times the size of
//!   its frame plus a constant.
//! - Record data is not copied: a Produce request holds slices of its frame, and a Fetch response holds
//!   shared chunks. Only byte strings below [`limits::ZERO_COPY_MIN_BYTES`] are copied when written.
//! - Null and empty are distinct. The exception is [`codec::Records`], which is never written as null.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod api;
pub mod batch;
pub mod codec;
pub mod coded;
pub mod crc;
pub mod error_code;
pub mod error_response;
pub mod frame;
pub mod header;
pub mod level;
pub mod limits;
pub mod messages;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod types;

#[cfg(test)]
mod tests;
