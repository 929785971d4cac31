//! The coordinator of transactions: which producer may write under a transactional id, and what becomes of what it
//! wrote.
//!
//! Hard state is [`TransactionsState`], from the records of one partition of `__transaction_state` in Kafka's layout;
//! the leader's machine is [`TransactionCoordinator`]. The promise: a decision, once in the log, is carried out in every
//! partition whoever leads; a producer is told only when it has been.
//!
//! | file | what it holds |
//! |---|---|
//! | `transaction` | one transactional id, and the steps it can take |
//! | `record`, `state` | its record; all of them, as every replica has them |
//! | `machine` | the leader: deadlines, and how a step becomes a record |
//! | `markers` | the markers under way, and who waits for them |
//! | `init`, `add`, `end`, `query` | the requests |
//!
//! What must not happen here: reading a clock, drawing randomness, making a producer id (a fresh one comes in with the
//! request that needs it).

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
