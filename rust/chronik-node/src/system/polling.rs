//! Keeps the timers and notifications that end a connection off the path of each message.

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

/// Awaits `future`, but polls it only when it has itself been woken. `select!` polls all its branches whenever one
/// of them is woken, which would repeat the locking of every timer and channel for each read or write.
pub(crate) async fn poll_only_when_woken<T>(future: impl Future<Output = T>) -> T {
    FuturesUnordered::from_iter([future]).select_next_some().await
}
