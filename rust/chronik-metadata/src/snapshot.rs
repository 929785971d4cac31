//! Encodes the controller's complete state as a snapshot, and decodes it.
//!
//! Equal states produce identical bytes, because all maps are ordered. Derived data, such as indexes and
//! counts, is omitted and recomputed on decoding, so it cannot be inconsistent with the rest of the snapshot.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::codec::DecodeError;
use chronik_wire::coded::{self, Coded, coded_struct};
use chronik_wire::level::Level;
use chronik_wire::types::{NodeId, Offset, PartitionIndex, TopicId};

use crate::apply::quotas::Quotas;
use crate::assignment::{Assignment, DisplacedReplica};
use crate::command::{
    Acl, BrokerRegistration, CommandId, DelegationToken, Endpoint, ScramCredential, ScramMechanism,
    UncleanElections,
};
use crate::deletion::PendingDeletion;
use crate::image::{MetaImage, Topic};
use crate::limits;
use crate::losses::Losses;
use crate::policy::ClusterPolicy;
use crate::quorum::QuorumMember;
use crate::reply::CommandReply;

/// The version byte of the base snapshot format. Each later version appends fields to the previous one. The
/// encoder uses the lowest version that can hold the state, so that earlier releases can read the snapshot.
const SNAPSHOT_VERSION: u8 = 6;
/// The version that appends the brokers' named listeners.
const SNAPSHOT_VERSION_WITH_LISTENERS: u8 = 7;
/// The version that appends SCRAM credentials after the listeners.
const SNAPSHOT_VERSION_WITH_CREDENTIALS: u8 = 8;
/// The version that appends delegation tokens after the credentials.
const SNAPSHOT_VERSION_WITH_TOKENS: u8 = 9;
/// The version from cluster level 2 on, which appends [`Level2Fields`] after the tokens.
const SNAPSHOT_VERSION_OF_LEVEL_2: u8 = 10;
/// The version that appends unclean elections, which exist from cluster level 4 on.
const SNAPSHOT_VERSION_WITH_ELECTIONS: u8 = 11;
/// The version that appends the cluster's policy, which exists from cluster level 7 on.
const SNAPSHOT_VERSION_WITH_POLICY: u8 = 12;
/// The version that appends the pending deletions of topics, which exist from cluster level 9 on.
const SNAPSHOT_VERSION_WITH_DELETIONS: u8 = 13;
/// The version that appends the accepted losses, which exist from cluster level 9 on.
const SNAPSHOT_VERSION_WITH_LOSSES: u8 = 14;

/// Advertised addresses by broker and listener name.
type Listeners = BTreeMap<NodeId, BTreeMap<String, Endpoint>>;
/// Credentials by user and mechanism.
type Credentials = BTreeMap<(String, ScramMechanism), ScramCredential>;
/// Delegation tokens by id.
type Tokens = BTreeMap<String, DelegationToken>;

/// Encodes the controller's state as a snapshot.
pub(crate) fn encode(image: &MetaImage, cursor: u64, replies: Vec<(CommandId, CommandReply)>) -> Vec<u8> {
    let (listeners, credentials) = (image.listeners(), &*image.scram_credentials);
    let elections = collect_elections(image);
    let version = match (listeners.is_empty(), credentials.is_empty()) {
        _ if image.losses.count > 0 => SNAPSHOT_VERSION_WITH_LOSSES,
        _ if !image.deletions.is_empty() => SNAPSHOT_VERSION_WITH_DELETIONS,
        _ if *image.policy != ClusterPolicy::default() => SNAPSHOT_VERSION_WITH_POLICY,
        _ if !elections.is_empty() => SNAPSHOT_VERSION_WITH_ELECTIONS,
        _ if image.level >= Level::V2 => SNAPSHOT_VERSION_OF_LEVEL_2,
        _ if !image.delegation_tokens.is_empty() => SNAPSHOT_VERSION_WITH_TOKENS,
        (_, false) => SNAPSHOT_VERSION_WITH_CREDENTIALS,
        (false, true) => SNAPSHOT_VERSION_WITH_LISTENERS,
        (true, true) => SNAPSHOT_VERSION,
    };
    let mut out = vec![version];
    BaseFields::from_image(image, cursor, replies).put(&mut out);
    if version >= SNAPSHOT_VERSION_WITH_LISTENERS {
        listeners.put(&mut out);
    }
    if version >= SNAPSHOT_VERSION_WITH_CREDENTIALS {
        credentials.put(&mut out);
    }
    if version >= SNAPSHOT_VERSION_WITH_TOKENS {
        image.delegation_tokens.put(&mut out);
    }
    if version >= SNAPSHOT_VERSION_OF_LEVEL_2 {
        Level2Fields::from_image(image).put(&mut out);
    }
    if version >= SNAPSHOT_VERSION_WITH_ELECTIONS {
        elections.put(&mut out);
    }
    if version >= SNAPSHOT_VERSION_WITH_POLICY {
        ClusterPolicy::put(&image.policy, &mut out);
    }
    if version >= SNAPSHOT_VERSION_WITH_DELETIONS {
        image.deletions.put(&mut out);
    }
    if version >= SNAPSHOT_VERSION_WITH_LOSSES {
        image.losses.put(&mut out);
    }
    out
}

fn collect_elections(image: &MetaImage) -> UncleanElections {
    let partitions = image.topics().flat_map(|topic| topic.keyed_partitions());
    partitions
        .filter_map(|(key, assignment)| Some(((key.topic, key.partition), assignment.unclean_election?)))
        .collect()
}

fn restore_elections(topics: &mut [Topic], mut elections: UncleanElections) -> Result<(), DecodeError> {
    let is_empty = elections.is_empty();
    for topic in topics {
        for (index, assignment) in (0..).zip(&mut topic.partitions) {
            assignment.unclean_election = elections.remove(&(topic.id, PartitionIndex(index)));
        }
    }
    if is_empty || !elections.is_empty() {
        return Err(DecodeError::inconsistent("unclean elections are empty or belong to no partition"));
    }
    Ok(())
}

/// The state that exists only from cluster level 2 on.
struct Level2Fields {
    level: Level,
    /// The records of the replicas that partitions lost to broker removals, by topic and partition index.
    /// Partitions without such records are omitted.
    displaced: BTreeMap<TopicId, BTreeMap<u32, Vec<DisplacedReplica>>>,
}
coded_struct!(Level2Fields { level: Level, displaced: BTreeMap<TopicId, BTreeMap<u32, Vec<DisplacedReplica>>> });

impl Level2Fields {
    fn from_image(image: &MetaImage) -> Self {
        let mut displaced = BTreeMap::<_, BTreeMap<_, _>>::new();
        for topic in image.topics() {
            for (index, assignment) in
                (0..).zip(&topic.partitions).filter(|(_, partition)| !partition.displaced.is_empty())
            {
                displaced.entry(topic.id).or_default().insert(index, assignment.displaced.clone());
            }
        }
        Level2Fields { level: image.level, displaced }
    }

    fn apply_to_image(self, image: &mut MetaImage) -> Result<(), DecodeError> {
        if self.level < Level::V2 {
            return Err(DecodeError::inconsistent("a snapshot of level 2 has a lower cluster level"));
        }
        image.level = self.level;
        let invalid = || DecodeError::inconsistent("displaced replicas are empty or belong to no partition");
        for (id, partitions) in self.displaced {
            let mut topic =
                Topic::clone(image.topic_by_id(id).filter(|_| !partitions.is_empty()).ok_or_else(invalid)?);
            for (index, displaced) in partitions {
                let assignment = topic.partitions.get_mut(index as usize).filter(|_| !displaced.is_empty());
                assignment.ok_or_else(invalid)?.displaced = displaced;
            }
            image.put_topic(topic);
        }
        Ok(())
    }
}

/// The controller state that was decoded from a snapshot.
pub(crate) struct DecodedSnapshot {
    pub(crate) image: MetaImage,
    pub(crate) cursor: u64,
    pub(crate) replies: Vec<(CommandId, CommandReply)>,
}

/// Decodes and validates a snapshot of any supported version.
pub(crate) fn decode(bytes: &Bytes) -> Result<DecodedSnapshot, DecodeError> {
    let (label, bytes_max) = ("snapshot", limits::SNAPSHOT_BYTES_MAX);
    let version = bytes.first().copied().unwrap_or(SNAPSHOT_VERSION);
    let mut stored: BaseFields;
    let (mut listeners, mut credentials, mut tokens) = (Listeners::new(), Credentials::new(), Tokens::new());
    let (mut level_2, mut policy) = (None, ClusterPolicy::default());
    let mut deletions = BTreeMap::<String, PendingDeletion>::new();
    let mut losses = Losses::default();
    match version {
        SNAPSHOT_VERSION_WITH_LOSSES => {
            let (fields, elections): (Level2Fields, UncleanElections);
            (
                (((((((stored, listeners), credentials), tokens), fields), elections), policy), deletions),
                losses,
            ) = coded::decode_versioned(bytes, version, label, bytes_max)?;
            if losses.count == 0 {
                return Err(DecodeError::inconsistent("the number of losses is 0"));
            }
            if !elections.is_empty() {
                restore_elections(&mut stored.topics, elections)?;
            }
            level_2 = Some(fields);
        }
        SNAPSHOT_VERSION_WITH_DELETIONS => {
            let (fields, elections): (Level2Fields, UncleanElections);
            (((((((stored, listeners), credentials), tokens), fields), elections), policy), deletions) =
                coded::decode_versioned(bytes, version, label, bytes_max)?;
            if deletions.is_empty() {
                return Err(DecodeError::inconsistent("the set of pending deletions is empty"));
            }
            if !elections.is_empty() {
                restore_elections(&mut stored.topics, elections)?;
            }
            level_2 = Some(fields);
        }
        SNAPSHOT_VERSION_WITH_POLICY => {
            let (fields, elections): (Level2Fields, UncleanElections);
            ((((((stored, listeners), credentials), tokens), fields), elections), policy) =
                coded::decode_versioned(bytes, version, label, bytes_max)?;
            if policy == ClusterPolicy::default() {
                return Err(DecodeError::inconsistent("the policy is empty"));
            }
            if !elections.is_empty() {
                restore_elections(&mut stored.topics, elections)?;
            }
            level_2 = Some(fields);
        }
        SNAPSHOT_VERSION_WITH_ELECTIONS => {
            let (fields, elections): (Level2Fields, UncleanElections);
            (((((stored, listeners), credentials), tokens), fields), elections) =
                coded::decode_versioned(bytes, version, label, bytes_max)?;
            restore_elections(&mut stored.topics, elections)?;
            level_2 = Some(fields);
        }
        SNAPSHOT_VERSION_OF_LEVEL_2 => {
            let fields: Level2Fields;
            ((((stored, listeners), credentials), tokens), fields) =
                coded::decode_versioned(bytes, version, label, bytes_max)?;
            level_2 = Some(fields);
        }
        SNAPSHOT_VERSION_WITH_TOKENS => {
            (((stored, listeners), credentials), tokens) =
                coded::decode_versioned(bytes, version, label, bytes_max)?;
        }
        SNAPSHOT_VERSION_WITH_CREDENTIALS => {
            ((stored, listeners), credentials) = coded::decode_versioned(bytes, version, label, bytes_max)?;
        }
        SNAPSHOT_VERSION_WITH_LISTENERS => {
            (stored, listeners) = coded::decode_versioned(bytes, version, label, bytes_max)?;
        }
        _ => stored = coded::decode_versioned(bytes, SNAPSHOT_VERSION, label, bytes_max)?,
    }
    if version == SNAPSHOT_VERSION_WITH_LISTENERS && listeners.is_empty()
        || listeners.values().any(BTreeMap::is_empty)
    {
        return Err(DecodeError::inconsistent("a broker has an empty set of named listeners"));
    }
    if version == SNAPSHOT_VERSION_WITH_CREDENTIALS && credentials.is_empty() {
        return Err(DecodeError::inconsistent("the set of credentials is empty"));
    }
    if version == SNAPSHOT_VERSION_WITH_TOKENS && tokens.is_empty() {
        return Err(DecodeError::inconsistent("the set of delegation tokens is empty"));
    }
    let (cursor, replies) = (stored.cursor, std::mem::take(&mut stored.replies));
    let mut image = stored.into_image()?;
    for (node, endpoints) in listeners {
        if !image.brokers.contains_key(&node) {
            return Err(DecodeError::inconsistent("a broker that is not registered has listeners"));
        }
        image.set_listeners(node, endpoints);
    }
    image.deletions = Arc::new(deletions);
    image.losses = Arc::new(losses);
    image.policy = Arc::new(policy);
    image.scram_credentials = Arc::new(credentials);
    image.delegation_tokens = Arc::new(tokens);
    if let Some(fields) = level_2 {
        fields.apply_to_image(&mut image)?;
    }
    Ok(DecodedSnapshot { image, cursor, replies })
}

/// The fields that every snapshot version contains.
struct BaseFields {
    offset: Offset,
    cluster_id: Option<String>,
    next_producer_id: i64,
    cursor: u64,
    brokers: Vec<BrokerRegistration>,
    broker_configs: BTreeMap<Option<NodeId>, BTreeMap<String, String>>,
    group_configs: BTreeMap<String, BTreeMap<String, String>>,
    topics: Vec<Topic>,
    quorum: BTreeMap<NodeId, QuorumMember>,
    draining: Vec<NodeId>,
    quotas: Quotas,
    acls: Vec<Acl>,
    replies: Vec<(CommandId, CommandReply)>,
}
coded_struct!(BaseFields {
    offset: Offset,
    cluster_id: Option<String>,
    next_producer_id: i64,
    cursor: u64,
    brokers: Vec<BrokerRegistration>,
    broker_configs: BTreeMap<Option<NodeId>, BTreeMap<String, String>>,
    group_configs: BTreeMap<String, BTreeMap<String, String>>,
    topics: Vec<Topic>,
    quorum: BTreeMap<NodeId, QuorumMember>,
    draining: Vec<NodeId>,
    quotas: Quotas,
    acls: Vec<Acl>,
    replies: Vec<(CommandId, CommandReply)>,
});

impl BaseFields {
    fn from_image(image: &MetaImage, cursor: u64, replies: Vec<(CommandId, CommandReply)>) -> Self {
        BaseFields {
            offset: image.offset,
            cluster_id: image.cluster_id.clone(),
            next_producer_id: image.next_producer_id,
            cursor,
            brokers: image.brokers.values().map(|broker| BrokerRegistration::clone(broker)).collect(),
            broker_configs: image.broker_configs().clone(),
            group_configs: image.group_configs().clone(),
            topics: image.topics().map(|topic| Topic::clone(topic)).collect(),
            quorum: image.quorum().clone(),
            draining: image.draining().iter().copied().collect(),
            quotas: Quotas::clone(&image.quotas),
            acls: image.acls.iter().cloned().collect(),
            replies,
        }
    }

    /// Rebuilds the image. Fails if a list is unsorted or has duplicates, an assignment is inconsistent, or a
    /// set of overrides or quotas is empty.
    fn into_image(self) -> Result<MetaImage, DecodeError> {
        let mut image = MetaImage::default();
        image.offset = self.offset;
        image.cluster_id = self.cluster_id;
        image.next_producer_id = self.next_producer_id;
        if !self.brokers.is_sorted_by(|a, b| a.id < b.id) {
            return Err(DecodeError::inconsistent("brokers are not in ascending order"));
        }
        image.brokers =
            Arc::new(self.brokers.into_iter().map(|broker| (broker.id, Arc::new(broker))).collect());
        if !self.topics.is_sorted_by(|a, b| a.name < b.name) {
            return Err(DecodeError::inconsistent("topics are not in ascending order"));
        }
        for topic in self.topics {
            if image.topic_by_id(topic.id).is_some() {
                return Err(DecodeError::inconsistent("two topics share one id"));
            }
            if !topic.partitions.iter().all(Assignment::is_consistent) {
                return Err(DecodeError::inconsistent("the replicas and members of a partition differ"));
            }
            image.put_topic(topic);
        }
        for (node, configs) in self.broker_configs {
            if configs.is_empty() {
                return Err(DecodeError::inconsistent("a broker has an empty set of overrides"));
            }
            image.set_broker_overrides(node, configs);
        }
        for (group, configs) in self.group_configs {
            if configs.is_empty() {
                return Err(DecodeError::inconsistent("a group has an empty set of overrides"));
            }
            image.set_group_overrides(group, configs);
        }
        if !self.draining.is_sorted_by(|a, b| a < b) {
            return Err(DecodeError::inconsistent("draining brokers are not in ascending order"));
        }
        let draining: BTreeSet<NodeId> = self.draining.into_iter().collect();
        image.restore_quorum(self.quorum, draining);
        if !self.acls.is_sorted_by(|a, b| a < b) {
            return Err(DecodeError::inconsistent("access control entries are not in ascending order"));
        }
        image.acls = Arc::new(self.acls.into_iter().collect());
        for (entity, quotas) in self.quotas {
            if quotas.is_empty() {
                return Err(DecodeError::inconsistent("an entity has an empty set of quotas"));
            }
            image.set_quotas(entity, quotas);
        }
        Ok(image)
    }
}
