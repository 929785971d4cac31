//! The transaction coordinator. It decides which producer owns a transactional ID, and commits or aborts that
//! producer's transactions.
//!
//! The hard state is [`TransactionsState`], built from the records of one partition of `__transaction_state`
//! in Kafka's layout. The leader runs [`TransactionCoordinator`]. Once a commit or abort is in the log, its
//! markers are written to every partition, even across changes of leader. The producer receives a successful
//! response only after that.
//!
//! | module | contents |
//! |---|---|
//! | `transaction` | the state of one transactional ID and its transitions |
//! | `record`, `state` | the log records, and the hard state that every replica builds from them |
//! | `machine`, `timer_queue` | the active coordinator: request dispatch, deadlines and record writes |
//! | `markers` | pending markers and the requests that wait for them |
//! | `init`, `add`, `end`, `query` | the request handlers |
//!
//! This module must not read a clock, use randomness or allocate producer IDs. The broker passes in a fresh
//! producer ID with the request that needs one.

mod add;
mod config;
mod end;
mod init;
pub mod limits;
mod machine;
mod markers;
mod query;
pub(crate) mod record;
mod request;
mod state;
mod timer_queue;
mod transaction;

pub use crate::coordinator::partition_for;
pub use config::TransactionsConfig;
pub use machine::TransactionCoordinator;
pub use request::{TransactionReply, TransactionRequest};
pub use state::TransactionsState;
pub use transaction::{Transaction, TransactionStatus};
