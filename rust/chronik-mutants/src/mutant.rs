//! The list of mutants, with their command-line names.
//!
//! Each comment describes the injected bug and, after "Caught by", how a test detects it. Names in backticks
//! there, such as `stale-read`, are rules of the consistency checker in `chronik-history`.

macro_rules! mutants {
    ($($(#[$meta:meta])* $variant:ident = $name:literal,)*) => {
        /// A bug that a test can inject at run time.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Mutant {
            $($(#[$meta])* $variant,)*
        }

        impl Mutant {
            /// Every mutant, in declaration order.
            pub const ALL: &[Mutant] = &[$(Mutant::$variant,)*];

            /// Returns the mutant's name on the command line.
            pub fn name(self) -> &'static str {
                match self {
                    $(Mutant::$variant => $name,)*
                }
            }

            /// Returns the mutant with the given command-line name.
            pub fn by_name(name: &str) -> Option<Mutant> {
                Mutant::ALL.iter().copied().find(|mutant| mutant.name() == name)
            }
        }
    };
}

mutants! {
    // The read gate.
    /// Followers serve reads without passing the read gate. Caught by: `stale-read`, `false-empty`.
    FollowerUngated = "follower-ungated",
    /// Leaders serve reads without passing the read gate, even if they were deposed without knowing it.
    /// Caught by: `stale-read`.
    LeaderUngated = "leader-ungated",
    /// A hibernating replica skips the read gate, as if its group could not have changed. Caught by:
    /// `stale-read`.
    HibernatingUngated = "sleeper-ungated",
    /// ListOffsets returns the end of the log without passing the read gate. Caught by: `stale-read`,
    /// `end-went-back`.
    ListOffsetsUngated = "list-offsets-ungated",
    /// Fetches with `read_committed` skip the read gate, so they may see an outdated last stable offset.
    /// Caught by: `stale-read`, `false-empty`.
    CommittedReadsUngated = "committed-reads-ungated",
    /// A node skips the read gate of the metadata group, so it may report an existing topic as unknown.
    /// Caught by: `meta-regress`.
    MetadataUngated = "metadata-ungated",
    /// The read gate opens on the ReadIndex response, even if this replica has not applied that index. Caught
    /// by: `stale-read`.
    ApplyNotAwaited = "apply-not-awaited",
    /// The read gate opens if the read index is committed at this replica but not yet applied. Caught by:
    /// `false-empty`.
    CommittedNotApplied = "committed-not-applied",
    /// Leaders confirm reads with a time-based lease instead of a heartbeat quorum. Caught by: `stale-read`.
    LeaseReads = "lease-reads",
    /// A leader uses one read context for all ReadIndex rounds of its term, so an old heartbeat response
    /// confirms a new round. Caught by: `stale-read`.
    ContextReused = "context-reused",
    /// ReadIndex round ids cycle through four values and restart at zero in every incarnation, and read
    /// contexts do not identify their node. A response to an earlier round or incarnation can then open the
    /// read gate. Caught by: `stale-read`.
    RoundIdsRepeat = "round-ids-repeat",
    /// Any ReadIndex response completes the round in flight, even a response to an earlier round. Caught by:
    /// `stale-read`.
    ResponseMatchesAnyRound = "answer-to-any-round",
    /// A read joins the ReadIndex round in flight, whose index may predate the read. Caught by: `stale-read`.
    RoundInFlightJoined = "round-in-flight-joined",
    /// A new leader confirms reads before it has committed an entry in its own term. Caught by: `stale-read`.
    OwnTermNotAwaited = "own-term-not-awaited",
    /// Statuses that were requested just before a read arrived count as fresh for it. Caught by: `stale-read`.
    StatusPredatesRead = "status-predates-read",
    /// The leader's status confirms a read without a majority of the voters. Caught by: `stale-read`.
    StatusMajoritySkipped = "status-majority-skipped",
    /// A status confirms a read although it names another term or leader. Caught by: `stale-read`.
    StatusTermIgnored = "status-term-ignored",
    /// A status confirms a read although it names other voters, so the majority may be one of an outdated
    /// membership. Caught by: a stale read in a directed test.
    StatusVotersIgnored = "status-voters-ignored",
    /// A replica that is not a voter counts its own status toward the majority. Caught by: a stale read in a
    /// directed test.
    NonVoterCounted = "non-voter-counted",
    /// A replica whose disk was replaced or rolled back publishes a status. Caught by: a stale read in a directed
    /// test.
    LearnerHasStatus = "learner-has-status",
    /// A status is published only after the turn that applies its commit index. Caught by: a state machine that
    /// applies an entry above the published commit index.
    StatusPublishedLate = "status-published-late",
    /// The read index omits the writes that were acknowledged with `acks=1`. Caught by: `stale-read`, `false-empty`.
    AcknowledgedNotPublished = "acknowledged-not-published",
    /// A leader acknowledges a write with `acks=1` before its status covers it. Caught by: a producer that is woken
    /// while the status is behind.
    AcknowledgedPublishedLate = "acknowledged-published-late",
    /// A read reports the end of the log without waiting for the commit of a write with `acks=1`. Caught by:
    /// `stale-read`, `false-empty`.
    AcknowledgedNotAwaited = "acknowledged-not-awaited",
    /// A status response does not list withdrawn statuses. Caught by: a stale read in a directed test.
    StatusWithdrawalOmitted = "status-withdrawal-omitted",
    /// A status version from before a restart is taken for one of the new incarnation, so changes are missed.
    /// Caught by: a stale read in a directed test.
    StatusVersionOutlivesRestart = "status-version-outlives-restart",
    /// A restarted node accepts the response to a status request of its previous incarnation. Caught by: a stale
    /// read in a directed test.
    StatusResponseOutlivesRestart = "status-response-outlives-restart",
    /// A changed status of a peer does not mark its partition in fetch sessions. Caught by: `false-empty`.
    StatusChangeUnmarked = "status-change-unmarked",
    /// A fetch session omits its unchanged partitions without requesting fresh statuses. Caught by: `false-empty`.
    QuietPartitionsUnconfirmed = "quiet-partitions-unconfirmed",
    /// A continuing read reaches the end of the log without the gate. Caught by: a missing acknowledged record.
    EndServedUnconfirmed = "end-served-unconfirmed",
    /// A `read_committed` read continues up to the last stable offset. Caught by: a missing committed transaction.
    ContinuationIgnoresStableOffset = "continuation-ignores-stable-offset",
    /// A fetch of another offset continues a read. Caught by: a stale high watermark after a seek.
    SeekContinues = "seek-continues",
    /// A read continues however old its confirmation is. Caught by: a cut-off replica that serves a backlog.
    ContinuationNeverExpires = "continuation-never-expires",
    /// A node accepts a peer's message whose checksum does not match. Caught by: a flipped bit that is delivered.
    PeerChecksumIgnored = "peer-checksum-ignored",
    /// A response that leaves partitions out forgets their changes. Caught by: a record that a session never gets.
    LeftOutChangeForgotten = "left-out-change-forgotten",
    /// A fetch session does not revisit its unchanged partitions after a change of metadata or client. Caught by: a
    /// revoked ACL that has no effect.
    SessionIgnoresMetadata = "session-ignores-metadata",
    /// With consistency `local`, a fetch beyond the replica's high watermark skips the read gate. Caught by:
    /// OFFSET_OUT_OF_RANGE for a committed offset.
    LocalOutOfRangeUngated = "local-out-of-range-ungated",
    /// A leader redirects consumers to a follower that has just failed their reads. Caught by: a consumer that is
    /// sent back and forth.
    FailedReadsIgnored = "failed-reads-ignored",
    /// A fetch whose read gate times out gets an empty success response instead of an error. Caught by:
    /// `false-empty`, `stale-read`.
    EmptyOnTimeout = "empty-on-timeout",
    /// A fetch offset beyond this replica's high watermark is rejected as out of range before the read gate.
    /// Caught by: `wrong-code`.
    OutOfRangeWhenBehind = "out-of-range-when-behind",
    /// Once one partition of a fetch has a result, the others are read without waiting for their read gates.
    /// Caught by: `false-empty`.
    PendingGateSkipped = "pending-gate-answered",
    /// The high watermark includes uncommitted entries. Caught by: `phantom`, `end-went-back`.
    UncommittedVisible = "uncommitted-visible",

    // Acknowledgements.
    /// A produce with `acks=all` is acknowledged when only the leader has persisted the batch. Caught by:
    /// `lost-write`.
    AckBeforeQuorum = "ack-before-quorum",
    /// One of two voters acknowledges `acks=1` before its sync. Caught by: an acknowledgement while syncs hang.
    PairAcksBeforeSync = "pair-acks-before-sync",
    /// A proposal is matched to a committed entry by index without comparing terms, so a deposed leader
    /// acknowledges a batch that another entry replaced. Caught by: `lost-write`, `inconsistent-offset`.
    ProposalMatchedByIndex = "fate-by-index",
    /// A deposed leader reports its in-flight proposals as definitely failed, although they may still commit.
    /// Caught by: `wrong-code`.
    InFlightReportedFailed = "open-fate-called-failed",
    /// A duplicate of an in-flight batch is acknowledged before the original is. Caught by: `lost-write`.
    DuplicateAckedEarly = "repetition-acked-early",

    // Persistence.
    /// A follower acknowledges entries before they are synced. Caught by: `lost-write`.
    AckBeforeSync = "ack-before-sync",
    /// A vote is sent before it is synced. Caught by: two leaders in one term.
    VoteBeforeSync = "vote-before-sync",
    /// The term is persisted without the vote. Caught by: two leaders in one term.
    VoteForgotten = "vote-forgotten",
    /// Entries are reported to Raft as persisted when they are written but not synced. Caught by:
    /// `lost-write`.
    WrittenCountsAsPersisted = "written-counts-as-persisted",
    /// The directory is not synced after a segment is created, so a power cut loses the file and the entries
    /// synced to it. Caught by: `lost-write`, or a failed recovery.
    SegmentNamesNotSynced = "segment-names-not-synced",
    /// A checkpoint frees the journal's records without syncing their segments. Caught by: `lost-write`, or a failed
    /// recovery.
    CheckpointWithoutSync = "checkpoint-without-sync",
    /// A replay of the journal ignores its votes. Caught by: recovery.
    VoteNotReplayed = "vote-not-replayed",
    /// A truncated log keeps its records in the journal, so a replay overwrites the entries that replaced them. Caught by:
    /// a directed test, because the replacing entries are usually replayed too.
    JournalNotRevoked = "journal-not-revoked",
    /// Recovery truncates the log at any corruption, even if that removes synced entries. Caught by:
    /// `lost-write`.
    CorruptionTruncated = "damage-truncated",
    /// Recovery treats the whole log as committed. Caught by: `phantom`, `inconsistent-offset`.
    TailAssumedCommitted = "tail-taken-for-committed",
    /// Entries read from a file are not verified against their checksum. Caught by: `garbage`.
    PayloadsUnverified = "payloads-unverified",
    /// A segment's index file is used without checking that it still matches the segment. Caught by: entries
    /// that cannot be found.
    IndexFileUnverified = "index-file-believed",
    /// The files of dropped segments are deleted before the new start of the log is durable. Caught by: a log
    /// that fails to open after a power cut between the two steps.
    SegmentsDeletedEarly = "segments-go-first",
    /// A segment's index file omits the terms that begin in the segment, so a log opened from it loses them.
    /// Caught by: a replica that reports corruption on a healthy disk.
    IndexFileForgetsTerms = "index-file-forgets-terms",
    /// A non-blocking read of entries that are not cached is treated as corruption. Caught by: a replica that
    /// stops on a healthy disk.
    SlowReadIsCorruption = "slow-read-is-damage",
    /// Each log limits its cache of recent entries, but the total over all logs is not limited. Caught by: a
    /// node that exceeds its memory budget.
    TailsUnbounded = "tails-unbounded",
    /// A transient error, such as running out of file descriptors, stops a replica permanently. Caught by: a
    /// replica that stops on a healthy disk.
    TransientErrorStops = "passing-error-stops",
    /// A log whose directory cannot be listed because of a transient error is treated as new. Caught by: a
    /// replica that loses its vote or acknowledged entries, or that stops on a healthy disk.
    UnlistedLogIsEmpty = "unlisted-log-is-empty",
    /// A truncation leaves the removed entries in the in-memory cache. Caught by: `inconsistent-offset`,
    /// `replica-divergence`.
    CacheNotTruncated = "cache-not-truncated",
    /// A truncation leaves the removed terms in the term table. Caught by: a stopped replica, or stale leader
    /// epochs.
    TermsNotTruncated = "terms-not-truncated",

    // Membership.
    /// A node whose disk was wiped still votes, campaigns and acknowledges entries. Caught by: `lost-write`,
    /// or a stopped replica.
    WipedDiskVotes = "wiped-disk-votes",
    /// A node whose disk was restored from an older copy votes before it has caught up. Caught by:
    /// `lost-write`.
    RestoredDiskVotes = "restored-disk-votes",
    /// Followers accept a leader whose committed log differs from theirs. Caught by: `replica-divergence`.
    DivergenceIgnored = "divergence-ignored",
    /// After an unclean election, the new group still exchanges Raft messages with the old members. Caught by:
    /// an old member that reaches a term of the new group.
    OldMembersUnfenced = "old-members-unfenced",
    /// A restarted node campaigns before it knows of unclean elections. Caught by: old members that
    /// acknowledge a write.
    StaleMembersCampaign = "stale-members-campaign",
    /// A member's removal is not applied to the Raft configuration, so it remains a voter. Caught by: a
    /// replica that still participates after its removal.
    RemovedKeepsVote = "removed-keeps-vote",
    /// A new member is added as a voter instead of a learner, so it counts toward quorums before it has the
    /// log. Caught by: `lost-write`.
    JoiningMemberVotes = "joining-counts",
    /// The commit index is not synced with a membership change, so a replica can restart with an outdated
    /// membership. Caught by: two leaders, `lost-write`.
    MembersForgotten = "members-forgotten",
    /// A leader removes a voter although the remaining voters have no live majority. Caught by: a group that
    /// stops accepting writes.
    RemovalIgnoresMajority = "removal-ignores-majority",
    /// A leader applies a membership change when it proposes it, before it is committed. Caught by:
    /// `lost-write`, two leaders.
    MembersBeforeCommit = "members-before-commit",

    // Replicated state.
    /// A new leader assigns offsets from its high watermark instead of the end of its log. Caught by: a
    /// stopped replica, `lost-write`.
    OffsetsFromApplied = "offsets-from-applied",
    /// Snapshots omit the producer state. Caught by: `duplicate`.
    ProducersNotSaved = "producers-not-saved",
    /// A restarted replica treats committed entries as applied, so it does not rebuild the producer state
    /// from them. Caught by: `duplicate`.
    ProducersNotReplayed = "producers-not-replayed",
    /// Sequence numbers are validated only against applied batches, ignoring those in flight. Caught by:
    /// `duplicate`, `wrong-code`.
    SequenceIgnoresInFlight = "sequence-one-level",
    /// A metadata replica skips a command that it cannot decode.
    UnknownCommandSkipped = "unknown-command-skipped",
    /// A node starts writing the formats of a new cluster level before every peer has stored that level as
    /// required, which is what keeps older releases from running.
    LevelActiveBeforeAllRequireIt = "level-active-before-all-require-it",
    /// A Produce request overtakes an earlier one on the same connection that is waiting for its topic's
    /// metadata. Caught by: the rejection of a batch that was sent in order.
    ProducesOvertake = "produces-overtake",
    /// A batch is appended although the one before it on the connection has failed. Caught by: a record that is stored
    /// in the place of an earlier one.
    BatchFollowsFailedOne = "batch-follows-failed-one",
    /// A forwarded batch does not name the one before it. Caught by: a record that is stored in the place of a lost one.
    ForwardedBatchUnlinked = "forwarded-batch-unlinked",
    /// A node sends no probes behind a forwarded request. Caught by: a lost batch that waits for its whole timeout.
    LostCallUnnoticed = "lost-call-unnoticed",
    /// The leader advances its log start offset locally instead of through a Raft entry. Caught by:
    /// `end-went-back`, `replica-divergence`.
    LogStartMovedAlone = "log-start-moved-alone",

    // Transactions.
    /// The last stable offset equals the high watermark, so records of open transactions appear committed.
    /// Caught by: `g1a`, `precommitted`.
    OpenTransactionsVisible = "open-transactions-visible",
    /// A new leader loses the list of aborted transactions. Caught by: `g1a`.
    AbortedListLost = "aborted-list-lost",
    /// A duplicate transaction marker is appended, and may end the producer's next transaction. Caught by:
    /// `torn-txn`.
    MarkerRepeated = "marker-repeated",
    /// A batch that arrives after its transaction has ended opens a new transaction, which never ends. Caught
    /// by: a last stable offset that stops advancing.
    LateBatchOpens = "late-batch-opens",
    /// Snapshots omit open transactions. Caught by: `g1a`, `precommitted`.
    OpenTransactionsNotSaved = "open-transactions-not-saved",

    // Coordinators.
    /// A coordinator responds before its records are committed. Caught by: `offset-regress`.
    CoordinatorRespondsEarly = "commit-answered-early",
    /// A coordinator responds to a read-only request without confirming its leadership through the read gate.
    /// Caught by: `offset-regress`.
    CoordinatorUngated = "coordinator-ungated",
    /// Offset commits are accepted regardless of the member's generation or epoch. Caught by: `fencing`, and
    /// sooner by its directed test.
    OldGenerationCommits = "old-generation-commits",
    /// Session timeouts are ignored, so unresponsive members stay in their groups. Caught by: partitions that
    /// no member reads.
    SessionsNeverEnd = "sessions-never-end",
    /// OffsetFetch with `require_stable` returns offsets that an open transaction may still replace. Caught
    /// by: records that an exactly-once copy writes twice.
    UnstableOffsetsReturned = "unstable-offsets-told",
    /// The offsets of an aborted transaction are committed. Caught by: `offset-regress`, or records that an
    /// exactly-once copy skips.
    AbortedOffsetsKept = "aborted-offsets-kept",
    /// Snapshots omit committed offsets. Caught by: `offset-regress`.
    GroupSnapshotsForgetOffsets = "group-snapshots-forget-offsets",
    /// A fenced producer can end the transaction of its successor. Caught by: `zombie`.
    ZombieEndsTransaction = "zombie-ends-transaction",
    /// Transaction markers are written before the decision to commit or abort is replicated. Caught by:
    /// markers for a decision that the next coordinator does not know.
    MarkersBeforeDecision = "markers-before-decision",

    // Compaction.
    /// Compaction drops tombstones before their retention has expired. Caught by: a tombstone that is missing
    /// before `delete.retention.ms` has passed.
    TombstoneDroppedEarly = "tombstone-dropped-early",
    /// The retention of tombstones counts from the proposal of a compaction. Caught by: a tombstone that a slow replica
    /// removes together with its old value.
    TombstonesAgeFromProposal = "tombstones-age-from-proposal",
    /// A replica serves old values although their compaction is confirmed. Caught by: the same at a new replica.
    LateCompactionServes = "late-compaction-serves",
    /// Compaction drops the newest value of a key along with the older ones. Caught by: a lost key.
    NewestValueDropped = "newest-value-dropped",
    /// Compaction deletes the old files before it renames the new manifest into place. Caught by: a log that
    /// fails to open after a crash between the two steps.
    OldFilesDeletedEarly = "old-files-go-first",
    /// Fetch responses list aborted transactions whose markers compaction has removed. Caught by: a consumer
    /// that skips the producer's next transaction.
    CompactedAbortsReported = "compacted-aborts-told",

    // Limits.
    /// Snapshot chunks are concatenated in arrival order, ignoring their positions. Caught by: a follower
    /// that never catches up over a link that duplicates messages.
    SnapshotChunksUnordered = "snapshot-chunks-unordered",
    /// Coordinators accept writes regardless of the size of their state. Caught by: an offset commit that is
    /// accepted although the state exceeds its size limit.
    StateUnbounded = "state-unbounded",
    /// A pending change of the log start offset discards a compaction entry that is waiting to be proposed,
    /// and that compaction then counts as in flight permanently. Caught by: a topic with `retention.bytes`
    /// that is no longer compacted.
    CompactionDisplaced = "compaction-displaced",
    /// A transaction marker that compaction has emptied is served as a control batch. Caught by: a consumer
    /// that expects the batch to contain a control record.
    EmptyMarkerServed = "empty-marker-served",

    // Liveness.
    /// A leader hibernates although a live member outside the ISR has not confirmed its log. Caught by: a leader
/// that stops contacting that member.
MissingVoterHibernates = "missing-voter-hibernates",
    /// A leader whose disk is full keeps its leadership. Caught by: rejected writes while a majority has space.
    FullDiskKeepsLeadership = "full-disk-keeps-leadership",
    /// A leader whose disk has stalled keeps its leadership. Caught by: a probe of the simulator's liveness mode.
    StalledDiskKeepsLeadership = "stalled-disk-keeps-leadership",
    /// A follower's heartbeat responses wait for its syncs. Caught by: a probe of the simulator's liveness mode.
    HeartbeatsWaitForSync = "heartbeats-wait-for-sync",
    /// The election timeout does not grow on slow disks. Caught by: a probe of the simulator's liveness mode.
    ElectionTimeoutFixed = "election-timeout-fixed",
    /// A node seeks no detour to a peer behind a cut link. Caught by: a probe of the simulator's liveness mode.
    CutLinkHidesPeer = "cut-link-hides-peer",
    /// A node admits every process that has a peer's id, even while that peer is running. Caught by: a schedule with a
    /// cloned node.
    LivePeerDisplaced = "live-peer-displaced",
    /// Throttled moves occupy the same slots for new members as repairs. Caught by: a corrupt replica that is not
    /// replaced until the throttle is removed.
    RepairsWaitBehindMoves = "repairs-wait-behind-moves",

    // Authorization.
    /// A request that fails authorization gets an error response but is executed anyway. Caught by: a
    /// rejected record in the log.
    RejectedRequestServed = "refused-request-served",
    /// A starting node authenticates and authorizes clients before it has the cluster's current users and
    /// ACLs. Caught by: a rejected user whose credentials and ACLs have not changed.
    AuthorizedBeforeCatchingUp = "judged-before-catching-up",
    /// A node that has confirmed its users and ACLs once uses them forever. Caught by: access after a revocation.
    AccessLeaseNeverExpires = "access-lease-never-expires",
    /// A revocation waits only for the live nodes. Caught by: access after a revocation.
    RevocationSkipsLeases = "revocation-skips-leases",
    /// A connection outlives the credential with which it has authenticated. Caught by: access after a revocation.
    RevokedSessionContinues = "revoked-session-continues",

    // Deletion of topics.
    /// A deletion is complete although a majority of a partition's replicas has not applied it. Caught by: a read or write
    /// of a deleted topic.
    DeletionIgnoresReplicas = "deletion-ignores-replicas",

    // Failure detection.
    /// Peers never time out, so a peer counts as alive until it is explicitly reported as gone. Caught by: an
    /// unresponsive node that is never marked as down.
    UnresponsivePeerAlive = "silent-peer-alive",

    // Missing files.
    /// A replica whose directory was deleted is recreated empty and keeps its vote. Caught by: `lost-write`.
    MissingReplicaIsNew = "missing-replica-is-new",
    /// A sync does not record in the state file that the log has a new last segment, so the log opens even if
    /// that segment's file is missing. Caught by: `lost-write`.
    LastSegmentUnrecorded = "last-segment-unrecorded",
    /// A compacted log opens without its manifest, and deletes the compacted files. Caught by: `lost-write`.
    MissingManifestIgnored = "missing-manifest-ignored",

    // Repairs.
    /// A node deletes the directory of a replaced replica before its partition is fully replicated. Caught by: an
    /// acknowledged record that is on no disk.
    ReplacedDataDeleted = "replaced-data-deleted",
    /// After an unclean stop with durability `os`, a replica votes immediately. Caught by: `lost-write`.
    UncleanStopIgnored = "unclean-stop-ignored",
    /// After an unclean stop, a replica votes for a shorter log than one that it knows of. Caught by: `lost-write`.
    VoteFloorIgnored = "vote-floor-ignored",
    /// A replica votes again although a candidate may still count a vote that it has lost. Caught by: `lost-write`.
    LostVoteIgnored = "lost-vote-ignored",
    /// Scrubbing does not copy a corrupt entry from another replica. Caught by: replicas that stay corrupt.
    CorruptEntryNotRepaired = "corrupt-entry-not-repaired",
    /// Each node applies its own retention instead of the cluster's. Caught by: records that expire early.
    OwnPolicyApplies = "own-policy-applies",
    /// Retention trusts the leader's clock. Caught by: records that expire early.
    ExpiryByOwnClock = "expiry-by-own-clock",
    /// Retention does not confirm that its settings are current. Caught by: records that expire early.
    ExpiryWithStaleMetadata = "expiry-with-stale-metadata",

    // The Schema Registry.
    /// A replica of `__schemas` serves reads without passing the read gate. Caught by: an acknowledged schema that is
    /// not found.
    RegistryUngated = "registry-ungated",
    /// The registry's coordinator accepts a registration although the subject has changed since it was checked. Caught
    /// by: consecutive versions that are incompatible.
    RegistrationBasisIgnored = "registration-basis-ignored",

    // Late requests.
    /// A request runs after a later one of its sender. Caught by: a committed offset that goes back.
    OvertakenRequestRuns = "overtaken-request-runs",
    /// A request runs although another sender has changed its subject since. Caught by: a committed offset that
    /// goes back.
    StaleRequestRuns = "stale-request-runs",
    /// A leader accepts a fence from before its election. Caught by: a committed offset that goes back.
    FenceOutlivesLeader = "fence-outlives-leader",
    /// The requests of a closed connection get new fences. Caught by: a committed offset that goes back.
    ClosedConnectionRenewsFence = "closed-connection-renews-fence",
    /// A late transaction marker is written. Caught by: an aborted transaction that is committed.
    MarkerUnfenced = "marker-unfenced",
    /// A late batch from another node is appended. Caught by: records out of order.
    BatchUnfenced = "batch-unfenced",
    /// A late DeleteRecords request runs. Caught by: the loss of later records.
    DeletionUnfenced = "deletion-unfenced",
    /// A late EndTxn request runs. Caught by: the commit of the next transaction.
    TransactionRequestUnfenced = "transaction-request-unfenced",
    /// A late request changes the state of a share-partition. Caught by: a start offset that is lost.
    ShareStateUnfenced = "share-state-unfenced",
    /// The forwarded share sessions of a node have the same member id. Caught by: a late acknowledgement that applies to a
    /// later delivery.
    ShareAliasReused = "share-alias-reused",
    /// A forwarded share fetch counts as a delivery although its response is lost between the nodes. Caught by: a first
    /// delivery whose count is 2.
    UnreceivedRecordsCount = "unreceived-records-count",
    /// A producer's or member's newer connection does not fence the older ones. Caught by: a late EndTxn that ends the next
    /// transaction.
    OlderConnectionUnfenced = "older-connection-unfenced",
    /// A late command changes the Schema Registry. Caught by: a setting that goes back.
    RegistryWriteUnfenced = "registry-write-unfenced",
    /// A late command changes the metadata. Caught by: the deletion of a topic that was created again.
    ControllerCommandUnfenced = "controller-command-unfenced",

    // Responses that clients misunderstand.
    /// A node that cannot confirm its metadata lists a known topic without partitions. Caught by: `lost-partitions`.
    UnconfirmedTopicHasNoPartitions = "unconfirmed-topic-has-no-partitions",
    /// A redirect to a preferred read replica has watermarks of -1. Caught by: `wrong-code`.
    RedirectWithoutWatermarks = "redirect-without-watermarks",
    /// A fetch that gets no memory for its first batch is an empty success. Caught by: `false-empty`.
    EmptyWithoutMemory = "empty-without-memory",
    /// A replica that cannot confirm a read returns a code on which clients stay. Caught by: `stuck-consumer`.
    FormerLeaderKeepsClients = "former-leader-keeps-clients",

    // Topic ids.
    /// A recreated topic gets the id of the deleted one, and so inherits its files, read gate and fetch
    /// sessions. Caught by: `garbage`, `inconsistent-offset`.
    TopicIdReused = "topic-id-reused",

    // Backups.
    /// A backup reads a replica without passing its read gate. Caught by: a backup that lacks committed records.
    BackupUngated = "backup-ungated",
    /// A backup neither pauses nor detects the transaction commits during its cut. Caught by: a restored transaction
    /// whose records and committed offsets disagree.
    BackupIgnoresCommits = "backup-ignores-commits",
}

impl Mutant {
    /// Whether random simulator schedules trigger this mutant too rarely, so that a directed test must detect
    /// it instead. A test named `scenarios_kill_their_mutants` must list each such mutant.
    pub fn needs_directed_test(self) -> bool {
        matches!(
            self,
            Mutant::TermsNotTruncated
                | Mutant::ContextReused
                | Mutant::BackupUngated
                | Mutant::BackupIgnoresCommits
                | Mutant::StatusVotersIgnored
                | Mutant::NonVoterCounted
                | Mutant::LearnerHasStatus
                | Mutant::StatusPublishedLate
                | Mutant::AcknowledgedPublishedLate
                | Mutant::StatusWithdrawalOmitted
                | Mutant::StatusVersionOutlivesRestart
                | Mutant::StatusResponseOutlivesRestart
                | Mutant::SessionIgnoresMetadata
                | Mutant::EndServedUnconfirmed
                | Mutant::ContinuationIgnoresStableOffset
                | Mutant::SeekContinues
                | Mutant::PairAcksBeforeSync
                | Mutant::ContinuationNeverExpires
                | Mutant::LeftOutChangeForgotten
                | Mutant::FailedReadsIgnored
                | Mutant::JournalNotRevoked
                | Mutant::VoteNotReplayed
                | Mutant::PayloadsUnverified
                | Mutant::ProducesOvertake
                | Mutant::RevocationSkipsLeases
                | Mutant::DeletionIgnoresReplicas
                | Mutant::BatchFollowsFailedOne
                | Mutant::ForwardedBatchUnlinked
                | Mutant::LostCallUnnoticed
                | Mutant::UnconfirmedTopicHasNoPartitions
                | Mutant::RedirectWithoutWatermarks
                | Mutant::EmptyWithoutMemory
                | Mutant::FormerLeaderKeepsClients
                | Mutant::UnknownCommandSkipped
                | Mutant::LevelActiveBeforeAllRequireIt
                | Mutant::OpenTransactionsVisible
                | Mutant::AbortedListLost
                | Mutant::MarkerRepeated
                | Mutant::LateBatchOpens
                | Mutant::OpenTransactionsNotSaved
                | Mutant::RestoredDiskVotes
                | Mutant::DivergenceIgnored
                | Mutant::ReplacedDataDeleted
                | Mutant::UncleanStopIgnored
                | Mutant::VoteFloorIgnored
                | Mutant::LostVoteIgnored
                | Mutant::OwnPolicyApplies
                | Mutant::ExpiryByOwnClock
                | Mutant::ExpiryWithStaleMetadata
                | Mutant::CorruptEntryNotRepaired
                | Mutant::OldMembersUnfenced
                | Mutant::StaleMembersCampaign
                | Mutant::RemovedKeepsVote
                | Mutant::JoiningMemberVotes
                | Mutant::RemovalIgnoresMajority
                | Mutant::MembersBeforeCommit
                | Mutant::MembersForgotten
                | Mutant::CoordinatorUngated
                | Mutant::OldGenerationCommits
                | Mutant::SessionsNeverEnd
                | Mutant::MarkersBeforeDecision
                | Mutant::CompactionDisplaced
                | Mutant::EmptyMarkerServed
                | Mutant::MissingVoterHibernates
                | Mutant::FullDiskKeepsLeadership
                | Mutant::StalledDiskKeepsLeadership
                | Mutant::HeartbeatsWaitForSync
                | Mutant::ElectionTimeoutFixed
                | Mutant::CutLinkHidesPeer
                | Mutant::LivePeerDisplaced
                | Mutant::TombstoneDroppedEarly
                | Mutant::TombstonesAgeFromProposal
                | Mutant::LateCompactionServes
                | Mutant::NewestValueDropped
                | Mutant::OldFilesDeletedEarly
                | Mutant::SnapshotChunksUnordered
                | Mutant::StateUnbounded
                | Mutant::MissingReplicaIsNew
                | Mutant::LastSegmentUnrecorded
                | Mutant::MissingManifestIgnored
                | Mutant::IndexFileUnverified
                | Mutant::SegmentsDeletedEarly
                | Mutant::CompactedAbortsReported
                | Mutant::OvertakenRequestRuns
                | Mutant::StaleRequestRuns
                | Mutant::FenceOutlivesLeader
                | Mutant::ClosedConnectionRenewsFence
                | Mutant::MarkerUnfenced
                | Mutant::BatchUnfenced
                | Mutant::DeletionUnfenced
                | Mutant::TransactionRequestUnfenced
                | Mutant::ShareStateUnfenced
                | Mutant::ShareAliasReused
                | Mutant::OlderConnectionUnfenced
                | Mutant::UnreceivedRecordsCount
                | Mutant::RegistryWriteUnfenced
                | Mutant::ControllerCommandUnfenced
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn by_name_finds_every_mutant() {
        for mutant in Mutant::ALL {
            assert_eq!(Mutant::by_name(mutant.name()), Some(*mutant));
        }
        assert_eq!(Mutant::by_name("unknown"), None);
    }
}
