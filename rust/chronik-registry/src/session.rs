//! The state of one request, and its calls to the node's broker.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use chronik_broker::schemas::{RegistryClient, RegistryView, SchemaSource, SubjectAccess};
use chronik_broker::{Broker, ForwardedClient, LocalFuture, NodeState};
use chronik_coordinator::registry::{Command, Outcome, RegistryError, Version, code};
use chronik_schema::{ImportCache, Schema};
use tokio::sync::oneshot;

use crate::request::Parameters;

/// The node that serves a request.
pub trait Node {
    /// Returns the state that the node's shards share.
    fn state(&self) -> &Arc<NodeState>;
    /// Submits a task to the node's first shard. The shard drops the task if the node is not running.
    fn submit_task(&self, task: Box<dyn FnOnce(Rc<Broker>) -> LocalFuture<()> + Send>);
}

/// A request that has passed the read gate.
pub(crate) struct Session<'a> {
    node: &'a dyn Node,
    /// How much longer the request may wait for a majority. Parsing and comparing schemas does not count.
    remaining_ms: Cell<u64>,
    pub(crate) view: RegistryView,
    pub(crate) access: SubjectAccess,
    /// The context that the path names.
    pub(crate) context: String,
    pub(crate) parameters: Parameters,
}

impl<'a> Session<'a> {
    pub(crate) async fn open(
        node: &'a dyn Node,
        client: Option<&ForwardedClient>,
        (context, parameters): (String, Parameters),
        timeout_ms: u64,
    ) -> Result<Session<'a>, RegistryError> {
        let remaining_ms = Cell::new(timeout_ms);
        let view = call_client(node, &remaining_ms, RegistryClient::read).await?;
        let access = match client {
            Some(client) => SubjectAccess::for_client(node.state(), client),
            None => SubjectAccess::in_process(node.state()),
        };
        Ok(Session { node, remaining_ms, view, access, context, parameters })
    }

    /// Passes the read gate again, after the coordinator has reported that the view was stale.
    pub(crate) async fn read_again(&mut self) -> Result<(), RegistryError> {
        self.view = call_client(self.node, &self.remaining_ms, RegistryClient::read).await?;
        Ok(())
    }

    /// Executes a command, and returns once it is committed.
    pub(crate) async fn write(&self, command: Command) -> Result<Outcome, RegistryError> {
        if !self.access.may_alter_cluster_configs() {
            self.view.with(|state| state.check_reserves(&command))?;
        }
        call_client(self.node, &self.remaining_ms, async |client, deadline_ms| {
            client.write(command, deadline_ms).await
        })
        .await
    }

    pub(crate) fn imports(&self) -> &ImportCache {
        self.node.state().schemas.imports()
    }

    /// Parses a registered version, or returns it from the node's cache.
    pub(crate) fn parse_version(&self, version: &Version) -> Result<Arc<Schema>, RegistryError> {
        let source =
            self.view.with(|state| SchemaSource::resolve(state, version.context(), &version.definition))?;
        self.parse_source(version, &source)
    }

    /// Like [`Session::parse_version`], for a version that was selected before the request yielded. If it has been deleted
    /// permanently since, its references may name other schemas by now, so the error is retriable.
    pub(crate) fn parse_earlier_version(&self, version: &Version) -> Result<Arc<Schema>, RegistryError> {
        let Version { subject, number, guid, definition, .. } = version;
        let source = self.view.with(|state| {
            if state.version(subject, *number).is_none_or(|current| current.guid != *guid) {
                let message = format!(
                    "Version {number} of subject '{subject}' was deleted during the compatibility check."
                );
                return Err(RegistryError::new(code::STORE_FAILED, message).with_advice("Retry."));
            }
            SchemaSource::resolve(state, version.context(), definition)
        })?;
        self.parse_source(version, &source)
    }

    fn parse_source(&self, version: &Version, source: &SchemaSource) -> Result<Arc<Schema>, RegistryError> {
        self.node.state().schemas.parse(source).map_err(|error| {
            RegistryError::invalid_schema(format_args!(
                "the registered version {} of subject '{}' cannot be parsed: {error}",
                version.number, version.subject
            ))
            .with_advice("Delete that version.")
        })
    }
}

/// Returns the error for an outcome that the command cannot have.
pub(crate) fn unexpected_outcome(outcome: &Outcome) -> RegistryError {
    RegistryError::new(code::STORE_FAILED, format!("Unexpected reply from the coordinator: {outcome:?}."))
}

/// Calls the broker's client with a deadline that is `remaining_ms` away, and subtracts the time that the call takes.
async fn call_client<T: Send + 'static>(
    node: &dyn Node,
    remaining_ms: &Cell<u64>,
    call: impl AsyncFnOnce(&RegistryClient, u64) -> Result<T, RegistryError> + Send + 'static,
) -> Result<T, RegistryError> {
    let timeout_ms = remaining_ms.get();
    let (result, left_ms) = run_on_shard(node, async move |broker| {
        let client = broker.schemas();
        let deadline_ms = client.deadline_in(timeout_ms);
        let result = call(client, deadline_ms).await?;
        // Each call counts as at least 1 ms, so that a loop of retries ends.
        Ok((result, deadline_ms.saturating_sub(client.deadline_in(1))))
    })
    .await?;
    remaining_ms.set(left_ms);
    Ok(result)
}

async fn run_on_shard<T: Send + 'static>(
    node: &dyn Node,
    task: impl AsyncFnOnce(Rc<Broker>) -> Result<T, RegistryError> + Send + 'static,
) -> Result<T, RegistryError> {
    let (sender, result) = oneshot::channel();
    node.submit_task(Box::new(|broker| {
        Box::pin(async move {
            // The client may have given up while the shard was paused.
            if !sender.is_closed() {
                let _ = sender.send(task(broker).await);
            }
        })
    }));
    result.await.unwrap_or_else(|_| {
        let message = format!("Node {} is not running.", node.state().config.node);
        Err(RegistryError::new(code::LEADER_UNREACHABLE, message).with_advice("Use another node."))
    })
}
