//! Validates produced batches against the Schema Registry, for the topics that enable it.
//!
//! A batch is *accepted* on a view of the registry that passed the read gate within the last second. It is *rejected*
//! only on a view that passed the gate after the request arrived, so a schema that was registered at any node before
//! the request is never reported as unknown.
//!
//! Validation runs on other threads. Topics that check only ids have their own queue, and each topic gets only a share
//! of its queue's threads, so slow records delay only their own topic.
//!
//! The cached view belongs to one run of the node. Restoring a snapshot restarts the nodes, and so discards it.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use chronik_coordinator::registry::RegistryError;
use chronik_metadata::SchemaValidation;
use chronik_wire::batch::{BatchView, Compression, HEADER_BYTES};
use chronik_wire::error_code::ErrorCode;
use tokio::sync::oneshot;

use crate::limits::{
    SCHEMA_VIEW_AGE_MS_MAX, VALIDATED_RECORD_BYTES_USUAL, VALIDATIONS_MAX, VALIDATIONS_PER_TOPIC_MAX,
};
use crate::shard::produce::record_rules::BatchRejection;
use crate::shard::produce::schema_rules::{CheckError, SchemaRules};
use crate::shard::schemas::client::RegistryClient;
use crate::shard::schemas::view::RegistryView;
use crate::state::fair_budget::{FairBudget, Reservation};
use crate::state::node_state::NodeState;
use crate::state::runtime::{Runtime, timeout_at};
use crate::state::schemas::node::NodeSchemas;

/// A shard's validator.
pub(crate) struct SchemaValidator {
    client: Rc<RegistryClient>,
    schemas: Arc<NodeSchemas>,
    runtime: Rc<dyn Runtime>,
    /// The last view that was read, and the time at which it expires.
    cached: RefCell<Option<(RegistryView, u64)>>,
    /// A lock per topic.
    forwarded_order: FairBudget,
    id_checks: FairBudget,
    parsed_checks: FairBudget,
}

/// The validation of one request. Its batches share at most one read of the registry.
pub(crate) struct RequestValidation<'a> {
    validator: &'a SchemaValidator,
    node: &'a NodeState,
    deadline_ms: u64,
    read: Option<Result<RegistryView, RegistryError>>,
}

impl SchemaValidator {
    pub(crate) fn new(
        client: Rc<RegistryClient>,
        schemas: Arc<NodeSchemas>,
        runtime: Rc<dyn Runtime>,
    ) -> SchemaValidator {
        SchemaValidator {
            client,
            schemas,
            runtime,
            cached: RefCell::new(None),
            forwarded_order: FairBudget::per_key(1),
            id_checks: FairBudget::new(VALIDATIONS_MAX, VALIDATIONS_PER_TOPIC_MAX),
            parsed_checks: FairBudget::new(VALIDATIONS_MAX, VALIDATIONS_PER_TOPIC_MAX),
        }
    }

    pub(crate) fn begin_request<'a>(
        &'a self,
        node: &'a NodeState,
        deadline_ms: u64,
    ) -> RequestValidation<'a> {
        RequestValidation { validator: self, node, deadline_ms, read: None }
    }

    /// Waits until the earlier forwarded batches of a topic are submitted. Each forwarded request has one batch and a
    /// connection of its own, whose write order lock does not order it after the client's earlier requests.
    pub(crate) async fn lock_forwarded_order(&self, topic: &str) -> Reservation {
        self.forwarded_order.reserve(topic, 1).await
    }

    fn cached_view(&self) -> Option<RegistryView> {
        self.cached
            .borrow()
            .clone()
            .filter(|(_, end_ms)| self.runtime.now_ms() < *end_ms)
            .map(|(view, _)| view)
    }

    async fn read_view(&self, deadline_ms: u64) -> Result<RegistryView, RegistryError> {
        let end_ms = self.runtime.now_ms() + SCHEMA_VIEW_AGE_MS_MAX;
        let view = self.client.read(deadline_ms).await?;
        self.cached.replace(Some((view.clone(), end_ms)));
        Ok(view)
    }
}

impl RequestValidation<'_> {
    /// Validates one batch. The error is INVALID_RECORD for invalid records, and retriable if the registry cannot be
    /// read or the deadline passes.
    pub(crate) async fn validate(
        &mut self,
        topic: &Arc<str>,
        settings: SchemaValidation,
        batch: &BatchView,
    ) -> Result<(), BatchRejection> {
        let validator = self.validator;
        let rules = |registry| SchemaRules {
            topic: Arc::clone(topic),
            settings,
            registry,
            schemas: Arc::clone(&validator.schemas),
        };
        if self.read.is_none()
            && let Some(view) = validator.cached_view()
        {
            match self.check(rules(view), batch).await {
                Err(rejection) if rejection.code == ErrorCode::INVALID_RECORD => {}
                outcome => return outcome,
            }
        }
        let read = match self.read.take() {
            Some(read) => read,
            None => validator.read_view(self.deadline_ms).await,
        };
        let view = self.read.insert(read).as_ref().map_err(registry_unavailable)?.clone();
        self.check(rules(view), batch).await
    }

    /// Checks a batch with memory for ordinary records, and again with more if that is too little.
    async fn check(&self, rules: SchemaRules, batch: &BatchView) -> Result<(), BatchRejection> {
        let batch_bytes = batch.bytes().len();
        let largest = self.node.config.memory.record_bytes_max(batch_bytes);
        for record_bytes_max in [VALIDATED_RECORD_BYTES_USUAL.max(batch_bytes), largest] {
            match self.check_off_shard(rules.clone(), batch, record_bytes_max).await {
                Ok(()) => return Ok(()),
                Err(CheckError::Rejected(rejection)) => return Err(rejection),
                Err(CheckError::RecordTooLarge) => {}
            }
        }
        let message = format!(
            "A record is larger than {largest} bytes after decompression, which is the limit of schema validation \
             on this node. Send smaller records."
        );
        Err(BatchRejection { message: Some(message), ..ErrorCode::INVALID_RECORD.into() })
    }

    /// Decompresses and decodes on another thread, so that an expensive batch does not delay the shard's replicas. The
    /// work stops at the next record once the deadline has passed or the request is dropped.
    async fn check_off_shard(
        &self,
        rules: SchemaRules,
        batch: &BatchView,
        record_bytes_max: usize,
    ) -> Result<(), CheckError> {
        let (runtime, batch) = (&*self.validator.runtime, batch.clone());
        let memory_bytes = match batch.header().attributes.compression()? {
            Compression::None => 0,
            codec => codec.window_bytes(&batch.bytes()[HEADER_BYTES..]) + record_bytes_max,
        };
        let (sender, mut receiver) = oneshot::channel();
        let queue =
            if rules.parses_schemas() { &self.validator.parsed_checks } else { &self.validator.id_checks };
        let work = async {
            let thread = queue.reserve(&rules.topic, 1).await;
            let memory = self.node.batch_workers.reserve(&rules.topic, memory_bytes).await;
            let check = move || {
                // These last until the work ends, even if the request has stopped waiting.
                let _reserved = (thread, memory);
                let outcome = rules.check(&batch, record_bytes_max, || sender.is_closed());
                let _ = sender.send(outcome);
            };
            runtime.run_blocking(Box::new(check)).await;
        };
        if timeout_at(runtime, self.deadline_ms, work).await.is_none() {
            let message =
                "Schema validation did not finish within the request's timeout. Send smaller batches.";
            return Err(CheckError::Rejected(BatchRejection {
                message: Some(message.to_owned()),
                ..ErrorCode::REQUEST_TIMED_OUT.into()
            }));
        }
        receiver
            .try_recv()
            .unwrap_or_else(|_| Err(CheckError::Rejected(ErrorCode::UNKNOWN_SERVER_ERROR.into())))
    }
}

/// Every client retries NOT_ENOUGH_REPLICAS, and knows that the batch was not appended. Kafka uses it in the same way
/// when it cannot verify a transaction.
fn registry_unavailable(error: &RegistryError) -> BatchRejection {
    let message = format!("Unable to read the Schema Registry to validate the records. {error}");
    BatchRejection { message: Some(message), ..ErrorCode::NOT_ENOUGH_REPLICAS.into() }
}
