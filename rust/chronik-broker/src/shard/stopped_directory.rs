//! Describes what the next start of a stopped node does with its corrupt data (see `startup_plan`), and which consent that
//! needs.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_log::journal::ReplayedDisk;
use chronik_log::{Disk, LogError, Salvage, is_marked_diverged, read_owner};
use chronik_metadata::{MetaImage, UNCONFIRMED_ACLS};
use chronik_wire::types::PartitionKey;

use crate::limits::PLAN_NAMES_MAX;
use crate::shard::directory_names::directory_name;
use crate::shard::metadata_repair::{LostMetadata, unless_corrupt};
use crate::shard::partitions::corrupt_replicas::REPLICAS_MIN;
use crate::shard::startup_findings::{Inspection, StoredReplica, corrupt_journal, count_nodes, verified_end};
use crate::shard::startup_plan::{self, Consent, Step};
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

    fn of_replica(replica: &StoredReplica, cure: Cure, plan: String) -> Fault {
        Fault { partition: Some((replica.topic.clone(), replica.key.partition.0)), cure, plan }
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
    let mut replayed = ReplayedDisk::open(Arc::clone(disk))?;
    let (is_replay_needed, journal_problem) = (replayed.is_replay_needed, replayed.corruption.take());
    let disk: &Arc<dyn Disk> = &(Arc::new(replayed) as _);
    let image = unless_corrupt(read_metadata(disk))?.unwrap_or_default();
    let is_replaceable = count_nodes(&**disk, &image)? >= REPLICAS_MIN;
    let beyond_repair = |cause: &str| {
        Ok(vec![Fault::of_node(
            Cure::None,
            format!("{cause} {}", if is_replaceable { REPLACE_DISK } else { RESTORE }),
        )])
    };
    let Some(node) = unless_corrupt(read_owner(&**disk))?.flatten() else {
        return beyond_repair("node/identity is missing or corrupt.");
    };
    let dir = directory_name(PartitionKey::META, 0);
    if is_marked_diverged(&**disk, &dir)? {
        return beyond_repair("The metadata log differs from that of the majority.");
    }
    let mut inspection = Inspection::of_metadata(disk, node, fsync)?;
    if journal_problem.is_some() {
        inspection.findings.journal = corrupt_journal(disk, true);
    }
    inspection.add_replicas(disk, node, fsync, on_progress)?;
    let plan = |consent| (consent, startup_plan::plan(&inspection.findings, consent));
    // A salvaged metadata log would vote, so a new disk is the better remedy wherever that is possible.
    let Some((consent, steps)) = startup_plan::required_consent(&inspection.findings)
        .map(plan)
        .filter(|(_, steps)| !(is_replaceable && steps.contains(&Step::SalvageMetadata)))
    else {
        return beyond_repair("The metadata log is missing or corrupt.");
    };
    let problem = journal_problem.as_deref().unwrap_or_default();
    let describe = |step| describe_step(step, consent, &inspection, problem, disk);
    let mut faults = steps.into_iter().map(describe).collect::<Result<Vec<_>, _>>()?;
    if is_replay_needed && journal_problem.is_none() {
        faults.insert(0, Fault::of_node(Cure::Start, "Replay the journal.".to_owned()));
    }
    if inspection.lost_metadata.is_none() && verified_end(&**disk, &dir, fsync)?.is_none() {
        let plan = "Replace the corrupt entries of the metadata log with its snapshot.";
        faults.push(Fault::of_node(Cure::Start, plan.to_owned()));
    }
    if consent == Consent::All {
        faults.extend(inspection.intact.iter().map(|(replica, end)| {
            let plan = format!("Acknowledged records from offset {end} on may be lost.");
            Fault::of_replica(replica, Cure::AcceptAll, plan)
        }));
    }
    Ok(faults)
}

fn describe_step(
    step: Step,
    consent: Consent,
    inspection: &Inspection,
    journal_problem: &str,
    disk: &Arc<dyn Disk>,
) -> Result<Fault, LogError> {
    const FROM_PEERS: &str = "Repair the corrupt replica from the others.";
    const IF_INTACT: &str = "Nothing is lost if one of them is intact.";
    let of_metadata = |describe: &dyn Fn(&LostMetadata) -> String| {
        Fault::of_node(Cure::AcceptLoss, inspection.lost_metadata.as_ref().map(describe).unwrap_or_default())
    };
    let of_replica = |index: usize, cure, plan| Fault::of_replica(&inspection.corrupt[index], cure, plan);
    let salvage = |index: usize| {
        Salvage::plan(disk, &inspection.corrupt[index].dir).map(|plan| describe_salvage(&plan))
    };
    Ok(match step {
        Step::CopyJournalFromPeers => Fault::of_node(
            Cure::CopyFromPeers,
            format!("{journal_problem}. Copy its records from the other nodes."),
        ),
        Step::SalvageJournal => {
            Fault::of_node(Cure::AcceptAll, format!("{journal_problem}. Replay it up to the corruption."))
        }
        Step::FetchMetadataEntries => Fault::of_node(
            Cure::CopyFromPeers,
            format!("Copy the corrupt entries of the metadata log from the other nodes. {IF_INTACT}"),
        ),
        Step::CopyMetadataFromPeers => Fault::of_node(
            Cure::CopyFromPeers,
            format!("Copy the metadata log from the other nodes. {IF_INTACT}"),
        ),
        Step::RebuildMetadata => of_metadata(&|lost| describe_rebuild(lost, &inspection.image)),
        Step::SalvageMetadata => of_metadata(&|lost| {
            format!(
                "Salvage the metadata log, and set aside the topics that it then lacks. {} To keep those topics, use \
                 `chronik-server restore` instead.",
                describe_salvage(&lost.salvage)
            )
        }),
        Step::RepairFromPeers(index) => {
            of_replica(index, Cure::CopyFromPeers, format!("{FROM_PEERS} {IF_INTACT}"))
        }
        Step::SalvageUnlessRepaired(index) => {
            let cure = if consent == Consent::All { Cure::AcceptAll } else { Cure::AcceptLoss };
            of_replica(
                index,
                cure,
                format!("{FROM_PEERS} If none is intact, salvage it. {}", salvage(index)?),
            )
        }
        Step::Salvage(index) => {
            of_replica(index, Cure::AcceptLoss, format!("Salvage the corrupt replica. {}", salvage(index)?))
        }
        Step::FailOnJournal | Step::FailOnMetadata | Step::LeaveOffline(_) => {
            unreachable!("the required consent leaves no fault")
        }
    })
}

/// Names what a single node keeps and loses if it rebuilds its metadata log as `image`.
fn describe_rebuild(lost: &LostMetadata, image: &MetaImage) -> String {
    let labelled: BTreeSet<&str> = lost.labels.iter().map(|label| &*label.name).collect();
    let mut unlabelled =
        image.topics().map(|topic| &*topic.name).filter(|name| !labelled.contains(name)).peekable();
    let users: BTreeSet<&str> = image.scram_credentials.keys().map(|(user, _)| user.as_str()).collect();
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
