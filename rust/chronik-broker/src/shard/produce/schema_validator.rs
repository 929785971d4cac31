//! Validates produced batches against the Schema Registry, for the topics that enable it.
//!
//! A batch is validated against a read of the registry that began after its request arrived. That read has passed the
//! read gate, so it has every registration and deletion that was acknowledged before the request, at any node.
//!
//! The pipelined requests of a connection are validated one at a time. They share reads: a request uses the shard's
//! latest read if that began while the request was waiting. Reads that overlap share their pass of the read gate.
//!
//! Validation runs on other threads. Topics that check only ids have their own queue, and each topic gets only a share
//! of its queue's threads, so slow records delay only their own topic.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use chronik_coordinator::registry::RegistryError;
use chronik_metadata::SchemaValidation;
use chronik_wire::batch::{BatchView, Compression, HEADER_BYTES};
use chronik_wire::error_code::ErrorCode;
use tokio::sync::oneshot;

use crate::limits::{VALIDATED_RECORD_BYTES_USUAL, VALIDATIONS_MAX, VALIDATIONS_PER_TOPIC_MAX};
use crate::shard::produce::record_rules::BatchRejection;
use crate::shard::produce::schema_rules::{CheckError, SchemaRules};
use crate::shard::schemas::client::RegistryClient;
use crate::shard::schemas::view::RegistryView;
use crate::state::fair_budget::{FairBudget, Reservation};
use crate::state::node_state::NodeState;
use crate::state::runtime::{Runtime, timeout_at};
use crate::state::schemas::node::NodeSchemas;

/// Numbers a shard's reads of the registry in the order in which they begin.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ReadNumber(u64);

/// A shard's validator.
pub(crate) struct SchemaValidator {
    client: Rc<RegistryClient>,
    schemas: Arc<NodeSchemas>,
    runtime: Rc<dyn Runtime>,
    next_read: Cell<ReadNumber>,
    /// The successful read with the highest number.
    latest_read: RefCell<Option<(ReadNumber, RegistryView)>>,
    /// A lock per topic.
    forwarded_order: FairBudget,
    id_checks: FairBudget,
    parsed_checks: FairBudget,
}

/// The validation of one request. Its batches share at most one read of the registry.
pub(crate) struct RequestValidation<'a> {
    validator: &'a SchemaValidator,
    node: &'a NodeState,
    oldest_read: ReadNumber,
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
            next_read: Cell::default(),
            latest_read: RefCell::new(None),
            forwarded_order: FairBudget::per_key(1),
            id_checks: FairBudget::new(VALIDATIONS_MAX, VALIDATIONS_PER_TOPIC_MAX),
            parsed_checks: FairBudget::new(VALIDATIONS_MAX, VALIDATIONS_PER_TOPIC_MAX),
        }
    }

    /// Returns the number of the first read that begins after this call.
    pub(crate) fn next_read(&self) -> ReadNumber {
        self.next_read.get()
    }

    /// `oldest_read` is the result of [`Self::next_read`] at the request's arrival.
    pub(crate) fn begin_request<'a>(
        &'a self,
        node: &'a NodeState,
        oldest_read: ReadNumber,
        deadline_ms: u64,
    ) -> RequestValidation<'a> {
        RequestValidation { validator: self, node, oldest_read, deadline_ms, read: None }
    }

    /// Waits until the earlier forwarded batches of a topic are submitted. Each forwarded request has one batch and a
    /// connection of its own, whose write order lock does not order it after the client's earlier requests.
    pub(crate) async fn lock_forwarded_order(&self, topic: &str) -> Reservation {
        self.forwarded_order.reserve(topic, 1).await
    }

    /// Returns the view of the latest read, unless that read began before `oldest`.
    fn view_since(&self, oldest: ReadNumber) -> Option<RegistryView> {
        let latest = self.latest_read.borrow();
        latest.as_ref().filter(|(number, _)| *number >= oldest).map(|(_, view)| view.clone())
    }

    /// Returns the view of the read `oldest` or of a later one, and starts a read if none has finished.
    async fn read_view(&self, oldest: ReadNumber, deadline_ms: u64) -> Result<RegistryView, RegistryError> {
        if let Some(view) = self.view_since(oldest) {
            return Ok(view);
        }
        let number = self.next_read.replace(ReadNumber(self.next_read().0 + 1));
        let view = self.client.read(deadline_ms).await?;
        if self.view_since(number).is_none() {
            self.latest_read.replace(Some((number, view.clone())));
        }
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
        let read = match self.read.take() {
            Some(read) => read,
            None => validator.read_view(self.oldest_read, self.deadline_ms).await,
        };
        let registry = self.read.insert(read).as_ref().map_err(registry_unavailable)?.clone();
        let schemas = Arc::clone(&validator.schemas);
        self.check(SchemaRules { topic: Arc::clone(topic), settings, registry, schemas }, batch).await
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
