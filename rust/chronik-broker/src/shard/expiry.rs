//! Runs the retention and compaction of one shard's replicas, each time with new evidence, and logs the deletions.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use chronik_metadata::ConfigSource;
use chronik_replica::{ExpiredRecords, Host};
use chronik_wire::types::PartitionKey;

use crate::shard::context::ShardContext;
use crate::shard::expiry_evidence::ExpiryEvidence;
use crate::shard::single_task::SingleTask;

pub(crate) struct Expiry {
    pub(crate) evidence: ExpiryEvidence,
    /// The partitions that have exceeded `retention.bytes`.
    oversized: RefCell<BTreeSet<PartitionKey>>,
    size_task: SingleTask,
    retention_task: SingleTask,
    compaction_task: SingleTask,
}

impl Expiry {
    pub(crate) fn new(evidence: ExpiryEvidence) -> Rc<Expiry> {
        let (size_task, retention_task, compaction_task) = Default::default();
        Rc::new(Expiry {
            evidence,
            oversized: RefCell::default(),
            size_task,
            retention_task,
            compaction_task,
        })
    }

    pub(crate) fn start_retention(&self) {
        self.start_check(&self.retention_task, Host::run_retention);
    }

    pub(crate) fn start_compaction(&self) {
        self.start_check(&self.compaction_task, Host::run_compaction);
    }

    fn start_check(&self, task: &SingleTask, check: fn(&mut Host, i64)) {
        let evidence = self.evidence.clone();
        evidence.context.hosts.own_host().borrow_mut().run_housekeeping();
        task.spawn_if_idle(&*self.evidence.context.runtime, async move {
            if let Some(time_ms) = evidence.confirm_time().await {
                let ShardContext { hosts, node, runtime, .. } = &evidence.context;
                let mut host = hosts.own_host().borrow_mut();
                host.set_wall_clock(node.clock.now_ms(&**runtime).max(time_ms));
                check(&mut host, time_ms);
            }
        });
    }

    /// Handles what the replicas have reported during a turn.
    pub(crate) fn process_reports(self: &Rc<Self>) {
        let context = &self.evidence.context;
        let mut reports = context.hosts.own_host().borrow_mut().take_retention_reports();
        reports.expired.iter().for_each(|expired| self.log_deletion(expired));
        if !reports.oversized.is_empty() {
            self.oversized.borrow_mut().append(&mut reports.oversized);
            self.size_task.spawn_if_idle(&*context.runtime, Rc::clone(self).enforce_sizes());
        }
    }

    async fn enforce_sizes(self: Rc<Self>) {
        while !self.oversized.borrow().is_empty() {
            let keys = self.oversized.take();
            if self.evidence.confirm_metadata().await {
                let mut host = self.evidence.context.hosts.own_host().borrow_mut();
                keys.into_iter().for_each(|key| host.enforce_retention_bytes(key));
            }
        }
    }

    fn log_deletion(&self, ExpiredRecords { key, offsets, setting, limit }: &ExpiredRecords) {
        let node = &self.evidence.context.node;
        let (image, config) = (node.image(), &node.config);
        let Some(topic) = image.topic_by_id(key.topic) else { return };
        let Some(resolved) = image.resolve_topic_config(topic, setting, config.node, &config.broker_config)
        else {
            return;
        };
        let name = resolved.synonyms.first().map_or(*setting, |synonym| &synonym.name);
        let source = match resolved.source {
            ConfigSource::DynamicTopic | ConfigSource::DynamicGroup => "set on the topic".to_owned(),
            ConfigSource::DynamicBroker | ConfigSource::DynamicDefaultBroker => {
                format!("from the dynamic setting {name}")
            }
            ConfigSource::StaticBroker => format!("from the startup setting {name}"),
            ConfigSource::Default => "the default".to_owned(),
        };
        tracing::info!(node = config.node.0, topic = %topic.name, partition = key.partition.0,
            "deleting offsets {} to {} because of {setting}={limit} ({source})", offsets.start, offsets.end.0 - 1);
    }
}
