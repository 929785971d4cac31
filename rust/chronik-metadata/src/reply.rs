//! The replies to commands, with a Kafka error code and message for each item that failed.
//!
//! A reply is returned to the proposer and is also stored in the controller's reply cache.

use bytes::Bytes;
use chronik_wire::codec::{DecodeError, EncodeError};
use chronik_wire::coded::{self, coded_enum, coded_struct};
use chronik_wire::types::{Offset, TopicId};

use crate::command::{Acl, ConfigResource, TopicRef};
use crate::item_error::ItemError;
use crate::limits;

/// The version byte that prefixes every encoded reply.
const REPLY_VERSION: u8 = 1;

/// The controller's reply to one command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommandReply {
    /// The offset of the command in the metadata log, or [`Offset::UNKNOWN`] for a dry run.
    pub offset: Offset,
    pub body: ReplyBody,
}
coded_struct!(CommandReply { offset: Offset, body: ReplyBody });

impl CommandReply {
    /// Encodes the reply, prefixed with its version byte.
    ///
    /// # Errors
    /// [`EncodeError::TooLong`] if the reply exceeds [`limits::REPLY_BYTES_MAX`].
    pub fn encode(&self) -> Result<Bytes, EncodeError> {
        coded::encode_versioned(self, REPLY_VERSION, limits::REPLY_BYTES_MAX)
    }

    /// Decodes a reply that [`encode`](Self::encode) produced.
    ///
    /// # Errors
    /// The bytes are not a valid reply.
    pub fn decode(bytes: &Bytes) -> Result<CommandReply, DecodeError> {
        coded::decode_versioned(bytes, REPLY_VERSION, "reply", limits::REPLY_BYTES_MAX)
    }
}

/// The outcome of a command. Lists of results have the same order as the items of the command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReplyBody {
    /// The command was rejected as a whole.
    Rejected(ItemError),
    /// The command succeeded and has no result.
    Done,
    /// The effective cluster id.
    ClusterId(String),
    /// One result per topic, with the topic's name.
    TopicsCreated(Vec<(String, Result<CreatedTopic, ItemError>)>),
    /// One result per topic, with the name or id that the command used.
    TopicsDeleted(Vec<(TopicRef, Result<DeletedTopic, ItemError>)>),
    /// One result per resource.
    ConfigsAltered(Vec<(ConfigResource, Result<(), ItemError>)>),
    /// One result per partition.
    ReassignmentsAltered(Vec<Result<(), ItemError>>),
    /// One result per topic, which holds the topic's id on success.
    PartitionsCreated(Vec<Result<TopicId, ItemError>>),
    /// One result per quota entity.
    QuotasAltered(Vec<Result<(), ItemError>>),
    /// One result per ACL.
    AclsCreated(Vec<Result<(), ItemError>>),
    /// The ACLs that each filter deleted.
    AclsDeleted(Vec<Vec<Acl>>),
    /// One result per credential change.
    ScramCredentialsAltered(Vec<Result<(), ItemError>>),
    /// A block of producer ids.
    ProducerIds {
        /// The first id of the block.
        first: i64,
        /// The number of ids in the block.
        count: i32,
    },
}

impl ReplyBody {
    /// Returns the number of items that the reply counts toward the item limit of the reply cache. It is at
    /// least 1.
    pub(crate) fn item_count(&self) -> usize {
        match self {
            ReplyBody::TopicsCreated(items) => items.len().max(1),
            ReplyBody::TopicsDeleted(items) => items.len().max(1),
            ReplyBody::ConfigsAltered(items) => items.len().max(1),
            ReplyBody::ReassignmentsAltered(items)
            | ReplyBody::QuotasAltered(items)
            | ReplyBody::AclsCreated(items)
            | ReplyBody::ScramCredentialsAltered(items) => items.len().max(1),
            ReplyBody::AclsDeleted(items) => items.len() + items.iter().map(Vec::len).sum::<usize>().max(1),
            ReplyBody::PartitionsCreated(items) => items.len().max(1),
            ReplyBody::Rejected(_)
            | ReplyBody::Done
            | ReplyBody::ClusterId(_)
            | ReplyBody::ProducerIds { .. } => 1,
        }
    }
}

coded_enum!(ReplyBody, "reply" {
    0 => Rejected(error),
    1 => Done,
    2 => ClusterId(id),
    3 => TopicsCreated(items),
    4 => TopicsDeleted(items),
    5 => ConfigsAltered(items),
    6 => ProducerIds { first, count },
    7 => ReassignmentsAltered(items),
    8 => PartitionsCreated(items),
    9 => QuotasAltered(items),
    10 => AclsCreated(items),
    11 => AclsDeleted(items),
    12 => ScramCredentialsAltered(items),
});

/// A topic that was created, or that would be created in a dry run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreatedTopic {
    pub id: TopicId,
    /// The number of partitions.
    pub partitions: i32,
    /// The number of replicas per partition.
    pub replication_factor: i16,
}
coded_struct!(CreatedTopic { id: TopicId, partitions: i32, replication_factor: i16 });

/// A topic that was deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeletedTopic {
    pub name: String,
    pub id: TopicId,
}
coded_struct!(DeletedTopic { name: String, id: TopicId });
