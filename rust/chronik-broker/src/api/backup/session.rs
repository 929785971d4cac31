//! Executes the requests of one backup on one node. Dropping the session ends its pause and releases its logs.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use chronik_log::{DiskError, Index, PinnedLog};
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{GateError, GateErrorKind, GatePass, Host};
use chronik_wire::types::{Offset, PartitionKey};
use tokio::sync::oneshot;

use super::activity::Activity;
use super::messages::{BackupRequest, BackupResponse, METADATA_IMAGE_FILE, ReplicaPosition};
use crate::api::parts::BrokerParts;
use crate::limits;
use crate::shard::blocking;
use crate::state::backup_pause::PauseGuard;
use crate::state::runtime::timeout_at;

const STOPPING: &str = "the node is stopping";

/// The state that one backup has on one node.
pub struct BackupSession {
    broker: Rc<BrokerParts>,
    activity: Rc<Activity>,
    /// The timer of a pause takes the guard. Each pause has its own cell, so that an earlier timer cannot.
    pause: RefCell<Rc<RefCell<Option<PauseGuard>>>>,
    /// At most one log per replica of this node.
    logs: RefCell<BTreeMap<PartitionKey, Arc<PinnedLog>>>,
}

impl BackupSession {
    pub(crate) fn new(broker: Rc<BrokerParts>) -> BackupSession {
        BackupSession {
            activity: Activity::begin(&broker),
            broker,
            pause: RefCell::default(),
            logs: RefCell::default(),
        }
    }

    /// Executes one request.
    pub async fn handle(&self, request: BackupRequest) -> BackupResponse {
        let result = match request {
            BackupRequest::Ping => Ok(BackupResponse::Done),
            BackupRequest::Pause => Ok(self.pause().await),
            BackupRequest::Resume => match self.pause.take().take() {
                Some(_) => Ok(BackupResponse::Done),
                None => Err(format!("the pause ended after its limit of {} ms", limits::BACKUP_PAUSE_MS_MAX)),
            },
            BackupRequest::PassGates { keys, .. } if keys.len() > limits::BACKUP_PARTITIONS_MAX => Err(
                format!("{} partitions exceed the limit of {}", keys.len(), limits::BACKUP_PARTITIONS_MAX),
            ),
            BackupRequest::PassGates { keys, metadata_offset, pin } => {
                Ok(BackupResponse::Positions(self.pass_gates(&keys, metadata_offset, pin).await))
            }
            BackupRequest::ListFiles(key) => {
                self.read_log(key, PinnedLog::list).await.map(BackupResponse::Files)
            }
            BackupRequest::Read { length, .. } if length as usize > limits::BACKUP_READ_BYTES_MAX => Err(
                format!("a read of {length} bytes exceeds the limit of {}", limits::BACKUP_READ_BYTES_MAX),
            ),
            BackupRequest::Read { key, name, position, length } => {
                let read = move |log: &PinnedLog| log.read(&name, position, length as usize);
                self.activity.has_read.set(true);
                self.read_log(key, read).await.map(BackupResponse::Data)
            }
            BackupRequest::Finish { data_bytes, is_complete } => {
                self.activity.finish(&self.broker, data_bytes, is_complete);
                Ok(BackupResponse::Done)
            }
        };
        result.unwrap_or_else(BackupResponse::Failed)
    }

    /// Returns a pinned log, for a caller in the same process.
    pub fn pinned_log(&self, key: PartitionKey) -> Option<Arc<PinnedLog>> {
        self.logs.borrow().get(&key).cloned()
    }

    /// Ends the pause and releases the logs. Unlike dropping the session, this frees the space of their removed
    /// files on another thread.
    pub async fn release(&self) {
        drop(self.pause.take());
        let logs = self.logs.take();
        blocking::run(&*self.broker.runtime, move || drop(logs)).await;
    }

    async fn pause(&self) -> BackupResponse {
        self.release().await;
        let BrokerParts { node, runtime, .. } = &*self.broker;
        let pause = Rc::new(RefCell::new(Some(node.backup_pause.begin())));
        let (expiring, timer) =
            (Rc::downgrade(&pause), runtime.sleep_until(runtime.now_ms() + limits::BACKUP_PAUSE_MS_MAX));
        runtime.spawn(Box::pin(async move {
            timer.await;
            drop(expiring.upgrade().map(|pause| pause.take()));
        }));
        self.pause.replace(pause);
        // A commit that is still in flight afterwards either stays prepared during the cut, or makes the backup retry.
        let deadline_ms = runtime.now_ms() + limits::BACKUP_DRAIN_MS_MAX;
        timeout_at(&**runtime, deadline_ms, node.backup_pause.wait_for_commits()).await;
        BackupResponse::Done
    }

    /// Passes the gates concurrently. A replica that is not open yet, or whose gate fails, is tried again until the
    /// deadline.
    async fn pass_gates(
        &self,
        keys: &[PartitionKey],
        metadata_offset: Offset,
        pin: bool,
    ) -> Vec<Result<ReplicaPosition, String>> {
        let BrokerParts { node, hosts, runtime, .. } = &*self.broker;
        let deadline_ms = runtime.now_ms() + limits::BACKUP_GATE_MS_MAX;
        let mut results = vec![Err(STOPPING.to_owned()); keys.len()];
        let mut pending: Vec<_> = keys.iter().enumerate().map(|(index, key)| (index, *key, *key)).collect();
        loop {
            let enter = move |host: &mut Host, key| host.enter_gate(key, deadline_ms);
            let mut passed = Vec::new();
            for (index, gate) in hosts.run_per_shard(std::mem::take(&mut pending), enter).await {
                let (Ok(gate), key) = (gate, keys[index]) else { continue };
                let kind = match wait_at_gate(gate).await {
                    Ok(read_index) => {
                        passed.push((index, key, (key, read_index)));
                        continue;
                    }
                    Err(kind) => kind,
                };
                results[index] = Err(describe_gate_failure(kind).to_owned());
                let image = node.image();
                let is_assigned =
                    image.assignment(key).is_some_and(|found| found.member(node.config.node).is_some());
                let may_pass = is_assigned || key == PartitionKey::META || image.offset < metadata_offset;
                pending.extend((may_pass && kind != GateErrorKind::Stopped).then_some((index, key, key)));
            }
            let read = move |host: &mut Host, (key, read_index)| read_position(host, key, read_index, pin);
            for (index, read) in hosts.run_per_shard(passed, read).await {
                let Ok(read) = read else { continue };
                results[index] = read.map(|(position, mut log)| {
                    if pin && keys[index] == PartitionKey::META {
                        log.insert(METADATA_IMAGE_FILE, node.metadata.snapshot());
                    }
                    self.logs.borrow_mut().extend(pin.then(|| (keys[index], Arc::new(log))));
                    position
                });
            }
            let retry_ms = runtime.now_ms() + limits::BACKUP_GATE_RETRY_MS;
            if pending.is_empty() || retry_ms >= deadline_ms {
                return results;
            }
            runtime.sleep_until(retry_ms).await;
        }
    }

    async fn read_log<T: Send + 'static>(
        &self,
        key: PartitionKey,
        read: impl FnOnce(&PinnedLog) -> Result<T, DiskError> + Send + 'static,
    ) -> Result<T, String> {
        let log = self.pinned_log(key).ok_or("the backup's session has ended; try again")?;
        let result = blocking::run(&*self.broker.runtime, move || read(&log)).await;
        result.ok_or(STOPPING)?.map_err(|error| error.to_string())
    }
}

async fn wait_at_gate(gate: oneshot::Receiver<Result<GatePass, GateError>>) -> Result<Index, GateErrorKind> {
    if is_injected(Mutant::BackupUngated) {
        return Ok(Index::ZERO);
    }
    gate.await.map_err(|_| GateErrorKind::Removed)?.map(|pass| pass.index).map_err(|error| error.kind)
}

/// Returns the position of a replica that has passed its gate. With `pin`, also returns its log up to that position.
fn read_position(
    host: &Host,
    key: PartitionKey,
    read_index: Index,
    pin: bool,
) -> Result<(ReplicaPosition, PinnedLog), String> {
    // An empty replica may have replaced the one that passed the gate.
    let replica = host.replica(key).filter(|replica| replica.applied_index() >= read_index);
    let replica = replica.ok_or(describe_gate_failure(GateErrorKind::Removed))?;
    if let Some(reason) = replica.stop_reason() {
        return Err(format!("the replica has stopped: {reason}"));
    }
    let position = ReplicaPosition {
        term: replica.term().0,
        leader: replica.leader(),
        log_start: replica.log().log_start(),
        high_watermark: replica.high_watermark(),
    };
    let log = match pin && key != PartitionKey::META {
        true => replica.log().pin(replica.applied_index()).map_err(|error| error.to_string())?,
        false => PinnedLog::default(),
    };
    Ok((position, log))
}

fn describe_gate_failure(kind: GateErrorKind) -> &'static str {
    match kind {
        GateErrorKind::Behind => "the replica is behind, or cannot reach a majority",
        GateErrorKind::NoLeader => "the partition has no leader",
        GateErrorKind::Removed => "the replica is not open",
        GateErrorKind::Stopped => "the replica has stopped; the node's log has the cause",
    }
}
