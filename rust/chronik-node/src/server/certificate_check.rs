//! Reports renewed TLS files that cannot be loaded. The node continues with the previous ones until they expire.

use std::sync::Arc;

use chronik_broker::NodeState;
use chronik_wire::messages::describe_log_dirs::Finding;

use crate::limits;
use crate::tls::TlsContext;

/// Checks the files periodically until the task is dropped.
pub(super) async fn run(node: Arc<NodeState>, contexts: Vec<Arc<TlsContext>>) {
    while !contexts.is_empty() {
        tokio::time::sleep(limits::CERTIFICATE_CHECK_INTERVAL).await;
        let problem = contexts.iter().find_map(|context| context.reload_error()).map(|error| {
            format!(
                "cannot load its renewed TLS files: {error}; correct the files, which the node then reloads"
            )
        });
        node.readiness.set_io_problem(Finding::UNUSABLE_CERTIFICATE, problem);
    }
}
