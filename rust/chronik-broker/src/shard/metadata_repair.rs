//! Repairs a metadata log that is corrupt or missing when its node starts. The node keeps its other replicas.
//!
//! - If other nodes have the log, the replica starts with its corrupt entries and fetches them, as any replica does (see
//!   `scrub`). It has forgotten nothing, so it votes.
//! - If the log cannot be opened, or no peer has such an entry, the log is set aside and cut to its readable part, and Raft
//!   sends the rest again. The replica has then lost acknowledgements and perhaps a vote, as on a disk that was restored
//!   from an older copy. It recovers in the same way (see `cluster::rollback_recovery`), and needs no consent.
//! - A single node rebuilds the log from its readable entries and from the labels of the replica directories (see
//!   `partitions::labels`). That can lose changes to ACLs and users, so the operator must accept it, and then confirm
//!   the ACLs.
//!
//! Corruption that precedes a snapshot loses nothing, and is left to scrubbing.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_log::{
    Disk, DiskHistory, LogError, PartitionLog, Salvage, Term, is_marked_diverged, read_identity, read_levels,
    unclean_stop,
};
use chronik_metadata::{Controller, MetaImage, TopicLabel, UNCONFIRMED_ACLS};
use chronik_replica::OfflineReplica;
use chronik_wire::level::Level;
use chronik_wire::types::{NodeId, Offset, PartitionKey};

use crate::limits;
use crate::shard::directory_names::directory_name;
use crate::shard::partitions::corrupt_replicas::REPLICAS_MIN;
use crate::shard::stored::{metadata_state_machine, read_labels, read_metadata};

/// The directory and the name of the rebuilt metadata, from before the log is cut until it holds that metadata.
const REBUILT: (&str, &str) = ("node", "rebuilt-metadata");
const REBUILT_TEMPORARY: &str = "rebuilt-metadata.tmp";

/// A metadata log that lacks entries or its vote.
pub(crate) struct LostMetadata {
    disk: Arc<dyn Disk>,
    fsync: bool,
    pub(crate) cause: LogError,
    pub(crate) salvage: Salvage,
    /// The result of the readable entries.
    pub(crate) readable: Arc<MetaImage>,
    pub(crate) labels: Vec<TopicLabel>,
    pub(crate) source: Source,
}

/// Where the lost entries can come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source {
    Peers,
    Labels,
    /// Neither applies after the membership changes of this cluster.
    None,
}

impl LostMetadata {
    /// Verifies the metadata log of a disk that has had one, without changing it.
    pub(crate) fn find(
        disk: &Arc<dyn Disk>,
        node: NodeId,
        fsync: bool,
    ) -> Result<Option<LostMetadata>, LogError> {
        let dir = directory_name(PartitionKey::META, 0);
        if is_marked_diverged(&**disk, &dir)? {
            return Ok(None);
        }
        let (cause, end) = match PartitionLog::open_frozen(&**disk, &dir, fsync) {
            Ok(log) => (log.verify_all().err(), Some(log.log_end())),
            Err(error) => (Some(error), None),
        };
        let Some(cause) = cause else { return Ok(None) };
        if cause.corrupt_file().is_none() {
            return Err(cause);
        }
        let salvage = Salvage::plan(disk, &dir)?;
        if end == Some(salvage.kept_offsets().end) {
            return Ok(None);
        }
        let readable = unless_corrupt(read_metadata(disk))?.unwrap_or_default();
        let labels = read_labels(&**disk)?;
        let source = choose_source(&**disk, node, &readable, &labels)?;
        Ok(Some(LostMetadata { disk: Arc::clone(disk), fsync, cause, salvage, readable, labels, source }))
    }

    /// Cuts the log to its readable part, after recording that its replica must not vote yet.
    pub(crate) fn prepare_copy_from_peers(self, node: NodeId) -> Result<(), LogError> {
        unclean_stop::set_metadata_cut(&*self.disk, true)?;
        // Release 0.8 does not know that marker, so the whole disk counts as rolled back while it could still run.
        if read_levels(&*self.disk)?.is_none_or(|levels| levels.required < Level::V9) {
            let mut history = unless_corrupt(DiskHistory::load(&*self.disk))?.unwrap_or_default();
            history.is_recovering = true;
            history.store(&*self.disk)?;
        }
        let copy = self.salvage.apply()?;
        tracing::warn!(node = node.0, error = %self.cause, copy,
            "the metadata log is corrupt or missing, and its files are set aside; this node copies it from the other \
             nodes, and does not vote in the metadata quorum until it has caught up");
        Ok(())
    }

    /// Whether the replica can run and fetch its corrupt entries, and has not failed to do so before.
    pub(crate) fn can_fetch_entries(&self) -> Result<bool, LogError> {
        let dir = directory_name(PartitionKey::META, 0);
        Ok(!unclean_stop::is_metadata_cut(&*self.disk)?
            && unless_corrupt(PartitionLog::open_frozen_for_replica(&*self.disk, &dir, self.fsync))?
                .is_some())
    }

    /// Returns the metadata with which a single node continues.
    pub(crate) fn rebuilt_image(&self, node: NodeId) -> MetaImage {
        let mut image = self.readable.with_labelled_topics(self.labels.clone(), node);
        image.level = image.level.max(Level::OLDEST);
        image.skip_lost_producer_ids();
        image
    }

    /// Stores the rebuilt metadata for [`finish_rebuild`].
    pub(crate) fn begin_rebuild(self, node: NodeId, has_authorizer: bool) -> Result<(), LogError> {
        let mut image = self.rebuilt_image(node);
        if has_authorizer || image.has_credentials() {
            image.mark_acls_unconfirmed();
        }
        let ((dir, name), disk) = (REBUILT, &*self.disk);
        let file = disk.create_or_replace(dir, REBUILT_TEMPORARY)?;
        file.append(&[metadata_state_machine(image).snapshot()])?;
        file.sync()?;
        disk.rename(dir, REBUILT_TEMPORARY, name)?;
        Ok(disk.sync_dir(dir)?)
    }
}

/// Replaces the metadata log with the rebuilt metadata, if there is any. An interrupted call is repeated at the next start.
pub(crate) fn finish_rebuild(disk: &Arc<dyn Disk>, node: NodeId) -> Result<(), LogError> {
    let ((dir, name), log_dir) = (REBUILT, directory_name(PartitionKey::META, 0));
    if !disk.list(dir)?.iter().any(|found| found == name) {
        return Ok(());
    }
    let file = disk.open(dir, name)?;
    let bytes = file.read_at(0, file.len() as usize, file.len() as usize)?;
    let image = Controller::restore(&bytes)
        .map_err(|error| LogError::Corrupt {
            file: format!("{dir}/{name}"),
            position: 0,
            reason: error.to_string(),
        })?
        .image();
    let copy = Salvage::plan(disk, &log_dir)?.apply()?;
    let log = PartitionLog::open(Arc::clone(disk), &log_dir, Arc::default())?;
    let term = Term(log.hard_state().term.0 + limits::LOST_TERMS_MAX);
    let end = log.log_end().max(Offset(image.offset.0 + 1));
    let topics = image.topic_count();
    OfflineReplica::replace_with_snapshot(
        log,
        node,
        metadata_state_machine(MetaImage::clone(&image)),
        term,
        end,
    )?;
    tracing::warn!(
        node = node.0,
        topics,
        copy,
        "accepting data loss: rebuilt the metadata log, and set its old files aside"
    );
    if image.has_unconfirmed_acls() {
        tracing::warn!(node = node.0, "{UNCONFIRMED_ACLS}");
    }
    disk.remove(dir, name)?;
    Ok(disk.sync_dir(dir)?)
}

fn choose_source(
    disk: &dyn Disk,
    node: NodeId,
    readable: &MetaImage,
    labels: &[TopicLabel],
) -> Result<Source, LogError> {
    let founders: BTreeSet<NodeId> =
        read_identity(disk)?.into_iter().flat_map(|(_, members)| members.into_keys()).collect();
    let mut nodes = founders.clone();
    nodes.extend(readable.brokers.keys().chain(labels.iter().flat_map(TopicLabel::replicas)).copied());
    nodes.retain(|node| !readable.is_removed_from_cluster(*node));
    let has_met_peers = unless_corrupt(DiskHistory::load(disk))?.is_some_and(|history| history.has_peers());
    // The cut log may lack membership changes. That is harmless if the others can elect a leader without this node.
    Ok(if nodes.len() >= REPLICAS_MIN || (nodes.len() == 2 && nodes == founders) {
        Source::Peers
    } else if nodes == founders && nodes == [node].into() && !has_met_peers {
        Source::Labels
    } else {
        Source::None
    })
}

pub(super) fn unless_corrupt<T>(result: Result<T, LogError>) -> Result<Option<T>, LogError> {
    match result {
        Err(error) if error.corrupt_file().is_some() => Ok(None),
        result => result.map(Some),
    }
}
