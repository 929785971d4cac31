//! Finds the corrupt data of a stopped node without changing it, and predicts what its next start does with that data
//! (see `data_directory`).

use std::sync::Arc;

use chronik_log::{
    Disk, LogError, PartitionLog, ReplicaRegistry, Salvage, directory_bytes, is_marked_diverged, journal,
    read_identity, read_owner,
};
use chronik_metadata::{MetaImage, UNCONFIRMED_ACLS};
use chronik_sorted::SortedSet;
use chronik_wire::types::{NodeId, Offset, PartitionKey};

use crate::limits::PLAN_NAMES_MAX;
use crate::shard::data_directory::is_replicated_elsewhere;
use crate::shard::directory_names::directory_name;
use crate::shard::metadata_repair::{LostMetadata, Source, unless_corrupt};
use crate::shard::partitions::corrupt_replicas::REPLICAS_MIN;
use crate::shard::stored::read_metadata;

const REPLACE_DISK: &str = "If the node does not start, move its data directory aside and start it on an \
    empty one with --join. If no majority is left, use `chronik-server restore`.";
const RESTORE: &str =
    "Make a new cluster with `chronik-server restore`, from a backup or another node's data directory.";

/// What cures a fault, from the least to the most drastic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cure {
    /// The node repairs the fault when it runs.
    Start,
    /// The same, but only if another node has an intact copy, which a stopped node cannot know.
    CopyFromPeers,
    /// An empty `node/accept-data-loss`.
    AcceptLoss,
    /// That file with the content `all`.
    AcceptAll,
    /// The directory cannot be repaired.
    None,
}

impl Cure {
    /// Whether starting the node is enough.
    pub fn is_automatic(self) -> bool {
        self <= Cure::CopyFromPeers
    }
}

/// One corrupt part of a data directory.
#[derive(Debug)]
pub struct Fault {
    /// The topic and the index, unless the fault affects the whole node.
    pub partition: Option<(String, i32)>,
    pub cure: Cure,
    /// What the cure keeps and loses.
    pub plan: String,
}

impl Fault {
    fn of_node(cure: Cure, plan: String) -> Fault {
        Fault { partition: None, cure, plan }
    }
}

/// Verifies every log of the disk. `fsync` is whether its node syncs. `on_progress` receives the verified bytes and the total.
///
/// # Errors
/// The disk fails.
pub fn find_faults(
    disk: &Arc<dyn Disk>,
    fsync: bool,
    on_progress: &mut dyn FnMut(u64, u64),
) -> Result<Vec<Fault>, LogError> {
    let mut faults = Vec::new();
    let mut image = unless_corrupt(read_metadata(disk))?.unwrap_or_default();
    let identity = unless_corrupt(read_identity(&**disk))?.flatten();
    let mut nodes: SortedSet<NodeId> = image.brokers.keys().copied().collect();
    nodes.extend(identity.iter().flat_map(|(_, members)| members.keys()));
    nodes.retain(|node| !image.is_removed_from_cluster(*node));
    let is_replaceable = nodes.len() >= REPLICAS_MIN;
    let beyond_repair = |cause: &str| {
        Ok(vec![Fault::of_node(
            Cure::None,
            format!("{cause} {}", if is_replaceable { REPLACE_DISK } else { RESTORE }),
        )])
    };
    let Some(node) = unless_corrupt(read_owner(&**disk))?.flatten() else {
        return beyond_repair("node/identity is missing or corrupt.");
    };
    match journal::is_replay_needed(&**disk) {
        Ok(false) => {}
        // The logs cannot be verified while they lack the journal's records.
        Ok(true) => {
            return Ok(vec![Fault::of_node(
                Cure::Start,
                "Replay the journal. The logs were not verified.".to_owned(),
            )]);
        }
        Err(LogError::CorruptJournal { problem }) => faults.push(match is_replicated_elsewhere(disk) {
            Ok(true) => Fault::of_node(
                Cure::CopyFromPeers,
                format!("{problem}. Copy its records from the other nodes."),
            ),
            _ => Fault::of_node(
                Cure::AcceptAll,
                format!(
                    "{problem}. Replay it up to the corruption, which may restore some of the records below."
                ),
            ),
        }),
        Err(error) => return Err(error),
    }
    let dir = directory_name(PartitionKey::META, 0);
    if is_marked_diverged(&**disk, &dir)? {
        return beyond_repair("The metadata log differs from that of the majority.");
    }
    match LostMetadata::find(disk, node, fsync)? {
        // `all` would salvage the log instead, and let it vote.
        Some(lost)
            if lost.source == Source::Peers && faults.iter().all(|fault| fault.cure < Cure::AcceptAll) =>
        {
            let plan =
                "Copy the metadata log from the other nodes. Nothing is lost if one of them is intact.";
            faults.push(Fault::of_node(Cure::CopyFromPeers, plan.to_owned()));
            image = Arc::new(lost.readable.with_labelled_topics(lost.labels, node));
        }
        Some(lost) if lost.source == Source::Labels => {
            image = Arc::new(lost.rebuilt_image(node));
            faults.push(Fault::of_node(Cure::AcceptLoss, describe_rebuild(&lost, &image)));
        }
        Some(lost)
            if is_replaceable
                || lost.salvage.kept_offsets().end == Offset::ZERO
                || lost.readable.may_control_access() =>
        {
            return beyond_repair("The metadata log is missing or corrupt.");
        }
        Some(lost) => {
            let plan = format!(
                "Salvage the metadata log, and set aside the topics that it then lacks. {} To keep those topics, use \
                 `chronik-server restore` instead.",
                describe_salvage(&lost.salvage)
            );
            faults.push(Fault::of_node(Cure::AcceptLoss, plan));
        }
        None if verified_end(&**disk, &dir, fsync)?.is_none() => {
            let plan = "Replace the corrupt entries of the metadata log with its snapshot.";
            faults.push(Fault::of_node(Cure::Start, plan.to_owned()));
        }
        None => {}
    }
    add_partition_faults(disk, &image, node, fsync, &mut faults, on_progress)?;
    Ok(faults)
}

fn add_partition_faults(
    disk: &Arc<dyn Disk>,
    image: &MetaImage,
    node: NodeId,
    fsync: bool,
    faults: &mut Vec<Fault>,
    on_progress: &mut dyn FnMut(u64, u64),
) -> Result<(), LogError> {
    let registry = unless_corrupt(ReplicaRegistry::read(&**disk))?;
    let mut replicas = Vec::new();
    for (key, topic, assignment) in image.partitions_on_node(node) {
        let Some(member) = assignment.member(node) else { continue };
        let dir = directory_name(key, member.generation);
        let was_created =
            registry.as_ref().is_none_or(|registry| registry.contains(&(key, member.generation)));
        if was_created && !is_marked_diverged(&**disk, &dir)? {
            replicas.push((
                directory_bytes(&**disk, &dir).unwrap_or(0),
                dir,
                (topic.name.to_string(), key.partition.0),
                assignment,
            ));
        }
    }
    let loses_journal = faults.iter().any(|fault| fault.cure == Cure::AcceptAll);
    let (mut done, total, mut with_peers) = (0, replicas.iter().map(|(bytes, ..)| bytes).sum(), Vec::new());
    for (bytes, dir, partition, assignment) in replicas {
        on_progress(done, total);
        done += bytes;
        let (cure, plan) = match verified_end(&**disk, &dir, fsync)? {
            Some(end) if loses_journal => {
                (Cure::AcceptAll, format!("Acknowledged records from offset {end} on may be lost."))
            }
            Some(_) => continue,
            None if assignment.replicas.len() > 1 => {
                with_peers.push((dir, partition, assignment));
                continue;
            }
            None => (
                Cure::AcceptLoss,
                format!("Salvage the corrupt replica. {}", describe_salvage(&Salvage::plan(disk, &dir)?)),
            ),
        };
        faults.push(Fault { partition: Some(partition), cure, plan });
    }
    // These need no consent, but the consent that another fault needs can extend to them.
    let needed = faults.iter().map(|fault| fault.cure).fold(Cure::CopyFromPeers, Cure::max);
    for (dir, partition, assignment) in with_peers {
        let is_covered = loses_journal || assignment.target_members().count() < REPLICAS_MIN;
        let cure = if is_covered { needed } else { Cure::CopyFromPeers };
        let mut plan = "Repair the corrupt replica from the others.".to_owned();
        if cure.is_automatic() {
            plan += " Nothing is lost if one of them is intact.";
        } else {
            plan +=
                &format!(" If none is intact, salvage it. {}", describe_salvage(&Salvage::plan(disk, &dir)?));
        }
        faults.push(Fault { partition: Some(partition), cure, plan });
    }
    Ok(())
}

/// Returns the end offset of a log, or `None` if the log is missing or corrupt.
fn verified_end(disk: &dyn Disk, dir: &str, fsync: bool) -> Result<Option<Offset>, LogError> {
    unless_corrupt(
        PartitionLog::open_frozen(disk, dir, fsync).and_then(|log| log.verify_all().map(|()| log.log_end())),
    )
}

/// Names what a single node keeps and loses if it rebuilds its metadata log as `image`.
fn describe_rebuild(lost: &LostMetadata, image: &MetaImage) -> String {
    let labelled: SortedSet<&str> = lost.labels.iter().map(|label| &*label.name).collect();
    let mut unlabelled =
        image.topics().map(|topic| &*topic.name).filter(|name| !labelled.contains(name)).peekable();
    let users: SortedSet<&str> = image.scram_credentials.keys().map(|(user, _)| user.as_str()).collect();
    let nodes = [None].into_iter().chain(image.brokers.keys().copied().map(Some));
    let settings = nodes.flat_map(|node| image.broker_overrides(node).keys().map(String::as_str));
    let mut lines = vec![
        "Rebuild the metadata log from its readable entries and from the directories of the topics."
            .to_owned(),
        format!("Topics that keep their records and settings: {}.", list_names(labelled.iter().copied())),
    ];
    if unlabelled.peek().is_some() {
        lines.push(format!(
            "Topics whose settings, including retention, may be outdated: {}.",
            list_names(unlabelled)
        ));
    }
    lines.extend([
        format!(
            "Changes to ACLs, users, quotas, and broker and group settings from metadata offset {} on may be lost.",
            lost.salvage.kept_offsets().end
        ),
        format!("ACLs that are kept: {}.", image.acls.len()),
        format!("SCRAM users that are kept: {}.", list_names(users.into_iter())),
        format!("Dynamic broker settings that are kept: {}.", list_names(settings)),
        "All others are lost.".to_owned(),
        format!("If the node has an authorizer, SCRAM users or delegation tokens, {UNCONFIRMED_ACLS}."),
        "A directory that does not name its topic is set aside, unless the log still has that topic.".to_owned(),
    ]);
    lines.join("\n")
}

pub(crate) fn list_names<'a>(mut names: impl Iterator<Item = &'a str>) -> String {
    let listed = names.by_ref().take(PLAN_NAMES_MAX).collect::<Vec<_>>().join(", ");
    match names.count() {
        0 if listed.is_empty() => "none".to_owned(),
        0 => listed,
        more => format!("{listed} and {more} more"),
    }
}

/// Returns sentences with the offsets that a salvage keeps and loses.
pub(crate) fn describe_salvage(salvage: &Salvage) -> String {
    let (kept, lost) = (salvage.kept_offsets(), salvage.lost_first_offsets());
    let mut text = match kept.is_empty() {
        true => "No record is kept.".to_owned(),
        false => format!("Offsets {} to {} are kept.", kept.start, kept.end.0 - 1),
    };
    if !lost.is_empty() {
        text += &format!(" Offsets {} to {} are lost.", lost.start, lost.end.0 - 1);
    }
    if salvage.loses_last_entries() {
        text += &format!(" Any records from offset {} on are lost.", kept.end);
    }
    text
}
