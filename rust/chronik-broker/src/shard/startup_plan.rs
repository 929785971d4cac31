//! Decides what a start does about the corrupt data of its directory. This module is pure: `startup_findings` reads the
//! disk, `data_directory` runs the steps, and `stopped_directory` describes them for `chronik-server repair`.

use crate::shard::metadata_repair::Source;
use crate::shard::partitions::corrupt_replicas::REPLICAS_MIN;

/// The data loss that the operator has accepted, according to the file `node/accept-data-loss`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Consent {
    None,
    /// The file is empty: accept loss only in partitions that have too few replicas to be repaired from peers.
    Irreplaceable,
    /// The file contains `all`: accept loss in every partition, and accept disk rollbacks and unclean stops.
    All,
}

/// What is wrong with a data directory. The default is an intact one.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) journal: Journal,
    pub(crate) metadata: Metadata,
    /// The number of nodes in the cluster, as far as the disk shows.
    pub(crate) nodes: usize,
    pub(crate) corrupt_replicas: Vec<CorruptReplica>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Journal {
    #[default]
    Intact,
    Corrupt {
        /// Whether every log on the disk has a replica on another node.
        is_replicated: bool,
    },
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Metadata {
    /// That includes corruption before a snapshot, which loses nothing and is left to scrubbing.
    #[default]
    Complete,
    Lost {
        source: Source,
        /// Whether the log can be opened, so that only single entries have to be fetched.
        can_fetch_entries: bool,
        has_readable_entries: bool,
        may_control_access: bool,
    },
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct CorruptReplica {
    /// The replicas of the partition, and those among them that no reassignment is removing.
    pub(crate) replicas: usize,
    pub(crate) target_replicas: usize,
}

/// One step of a start. A number is an index into [`Findings::corrupt_replicas`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Replay the readable part, and do not vote until the peers have sent the rest.
    CopyJournalFromPeers,
    SalvageJournal,
    /// The node does not start.
    FailOnJournal,
    FetchMetadataEntries,
    CopyMetadataFromPeers,
    RebuildMetadata,
    SalvageMetadata,
    /// The node does not start.
    FailOnMetadata,
    RepairFromPeers(usize),
    SalvageUnlessRepaired(usize),
    Salvage(usize),
    LeaveOffline(usize),
}

impl Step {
    fn leaves_fault(self) -> bool {
        matches!(self, Step::FailOnJournal | Step::FailOnMetadata | Step::LeaveOffline(_))
    }
}

/// Returns the steps of a start, in order.
pub(crate) fn plan(findings: &Findings, consent: Consent) -> Vec<Step> {
    let replicas = findings.corrupt_replicas.iter().enumerate().map(|(index, replica)| {
        let is_covered =
            consent == Consent::All || (consent > Consent::None && replica.target_replicas < REPLICAS_MIN);
        match (replica.replicas > 1, is_covered) {
            (true, false) => Step::RepairFromPeers(index),
            (true, true) => Step::SalvageUnlessRepaired(index),
            (false, true) => Step::Salvage(index),
            (false, false) => Step::LeaveOffline(index),
        }
    });
    plan_journal(findings.journal, consent)
        .into_iter()
        .chain(plan_metadata(findings, consent))
        .chain(replicas)
        .collect()
}

/// Returns the least consent with which a start leaves no fault, if there is any.
pub(crate) fn required_consent(findings: &Findings) -> Option<Consent> {
    let is_enough = |consent: &Consent| !plan(findings, *consent).into_iter().any(Step::leaves_fault);
    [Consent::None, Consent::Irreplaceable, Consent::All].into_iter().find(is_enough)
}

fn plan_journal(journal: Journal, consent: Consent) -> Option<Step> {
    let Journal::Corrupt { is_replicated } = journal else { return None };
    Some(match consent {
        Consent::All => Step::SalvageJournal,
        _ if is_replicated => Step::CopyJournalFromPeers,
        _ => Step::FailOnJournal,
    })
}

fn plan_metadata(findings: &Findings, consent: Consent) -> Option<Step> {
    let Metadata::Lost { source, can_fetch_entries, has_readable_entries, may_control_access } =
        findings.metadata
    else {
        return None;
    };
    // Without any metadata, the node could serve none of its partitions. A salvaged log could allow revoked access again,
    // and only a restore can mark its ACLs as unconfirmed.
    let can_salvage = has_readable_entries && !may_control_access;
    Some(match (source, consent) {
        (Source::Peers, Consent::None | Consent::Irreplaceable) if can_fetch_entries => {
            Step::FetchMetadataEntries
        }
        (Source::Peers, Consent::None | Consent::Irreplaceable) => Step::CopyMetadataFromPeers,
        (_, Consent::None) => Step::FailOnMetadata,
        (Source::Labels, _) => Step::RebuildMetadata,
        _ if can_salvage && (consent == Consent::All || findings.nodes < REPLICAS_MIN) => {
            Step::SalvageMetadata
        }
        _ => Step::FailOnMetadata,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lost(source: Source) -> Metadata {
        Metadata::Lost {
            source,
            can_fetch_entries: false,
            has_readable_entries: true,
            may_control_access: false,
        }
    }

    #[test]
    fn nothing_is_discarded_without_consent() {
        for source in [Source::Peers, Source::Labels, Source::None] {
            let findings = Findings {
                journal: Journal::Corrupt { is_replicated: false },
                metadata: lost(source),
                nodes: 2,
                corrupt_replicas: (1..=3)
                    .map(|replicas| CorruptReplica { replicas, target_replicas: replicas })
                    .collect(),
            };
            for step in plan(&findings, Consent::None) {
                let is_lossless = matches!(step, Step::CopyMetadataFromPeers | Step::RepairFromPeers(_));
                assert!(is_lossless || step.leaves_fault(), "{step:?}");
            }
        }
    }

    #[test]
    fn the_consent_for_one_replica_extends_only_to_those_without_a_majority() {
        let corrupt_replicas =
            (1..=3).map(|replicas| CorruptReplica { replicas, target_replicas: replicas }).collect();
        let findings = Findings { nodes: 3, corrupt_replicas, ..Findings::default() };
        assert_eq!(required_consent(&findings), Some(Consent::Irreplaceable));
        assert_eq!(
            plan(&findings, Consent::Irreplaceable),
            [Step::Salvage(0), Step::SalvageUnlessRepaired(1), Step::RepairFromPeers(2)]
        );
    }
}
