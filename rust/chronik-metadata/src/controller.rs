//! The controller: the state machine of the `__meta` Raft group. It applies commands in log order and
//! produces replies and metadata images.
//!
//! The controller is deterministic. The same commands produce the same state, byte for byte, on every replica
//! and after every restart. The state consists of the image, the placement cursor and a bounded cache of
//! recent replies. The cache is replicated state because it determines whether a retried command is applied
//! or deduplicated.
//!
//! Applying a command never fails. A command that cannot be carried out produces a reply with an error code.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::codec::DecodeError;
use chronik_wire::coded::encoded_bytes;
use chronik_wire::types::Offset;

use crate::apply;
use crate::command::{Action, Command, CommandId};
use crate::controller_state::ControllerState;
use crate::image::MetaImage;
use crate::item_error::ItemError;
use crate::limits;
use crate::old_rules;
use crate::reply::{CommandReply, ReplyBody};
use crate::{size, snapshot};

/// The replicated state machine that owns the cluster metadata.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Controller {
    pub(crate) state: ControllerState,
    published: Arc<MetaImage>,
    replies: ReplyCache,
}

impl Controller {
    /// Creates a controller that has not applied any command.
    pub fn new() -> Controller {
        Controller::default()
    }

    /// Creates a controller that continues from `image` and has no cached replies.
    pub fn from_image(image: MetaImage) -> Controller {
        let (published, cursor) = (Arc::new(image.clone()), image.partition_count() as u64);
        Controller { state: ControllerState { image, cursor }, published, replies: ReplyCache::default() }
    }

    /// Applies the command at `offset`, which must be greater than the offset of the previous command. If the
    /// command's id is still in the reply cache, the command is not applied again and its original reply is
    /// returned.
    pub fn apply(&mut self, command: &Command, offset: Offset) -> CommandReply {
        self.advance_offset(offset);
        if let Some(reply) = self.replies.get(command.id) {
            let reply = reply.clone();
            self.publish_image();
            return reply;
        }
        let body = apply::apply_action(&mut self.state, &command.action);
        self.publish_image();
        let reply = CommandReply { offset, body };
        self.replies.push(command.id, reply.clone());
        if !old_rules::caches_replies_of_any_size(self.state.image.level) {
            self.replies.enforce_byte_limit();
        }
        reply
    }

    /// Decodes and applies one record of the metadata log.
    ///
    /// # Errors
    /// The bytes are not a valid command. The state is unchanged, and the caller must not apply later
    /// records, because a replica that runs another release may have applied this one.
    pub fn apply_bytes(&mut self, command: &Bytes, offset: Offset) -> Result<CommandReply, DecodeError> {
        Ok(self.apply(&Command::decode(command)?, offset))
    }

    /// Advances past the record at `offset` without applying it. A record may be skipped only if
    /// [`Command::is_oversized_string_error`] is true for its decode error.
    pub fn skip_record(&mut self, offset: Offset) {
        self.advance_offset(offset);
        self.publish_image();
    }

    /// Returns the reply that applying `action` would produce now, without changing the state.
    pub fn dry_run(&self, action: &Action) -> CommandReply {
        let body = match self.check_size_limit(action, limits::SETTINGS_BYTES_MAX) {
            Ok(()) => apply::apply_action(&mut self.state.clone(), action),
            Err(error) => ReplyBody::Rejected(error),
        };
        CommandReply { offset: Offset::UNKNOWN, body }
    }

    /// Checks that `action` would not exceed the metadata size limit. The leader calls this before it appends
    /// a command.
    ///
    /// # Errors
    /// POLICY_VIOLATION if the action would grow the total size of configuration overrides, ACLs, quotas,
    /// credentials and tokens beyond `settings_bytes_max`.
    pub fn check_size_limit(&self, action: &Action, settings_bytes_max: usize) -> Result<(), ItemError> {
        size::check_size_limit(&self.state, action, settings_bytes_max)
    }

    /// Returns the image as of the last applied command.
    pub fn image(&self) -> Arc<MetaImage> {
        self.published.clone()
    }

    /// Returns the reply to a command, if it is still in the reply cache.
    pub fn cached_reply(&self, id: CommandId) -> Option<&CommandReply> {
        self.replies.get(id)
    }

    /// Encodes the complete state. Equal states produce identical bytes.
    pub fn snapshot(&self) -> Bytes {
        snapshot::encode(&self.state.image, self.state.cursor, self.replies.to_vec()).into()
    }

    /// Restores a controller from a snapshot.
    ///
    /// # Errors
    /// The snapshot is malformed or internally inconsistent.
    pub fn restore(snapshot: &Bytes) -> Result<Controller, DecodeError> {
        let snapshot::DecodedSnapshot { image, cursor, replies } = snapshot::decode(snapshot)?;
        let replies = ReplyCache::from_vec(replies)?;
        let published = Arc::new(image.clone());
        Ok(Controller { state: ControllerState { image, cursor }, published, replies })
    }

    fn advance_offset(&mut self, offset: Offset) {
        assert!(offset > self.state.image.offset, "commands are applied once each, in log order");
        self.state.image.offset = offset;
    }

    fn publish_image(&mut self) {
        self.published = Arc::new(self.state.image.clone());
    }
}

/// The most recent replies, oldest first. The cache is limited by the number of replies, by their total
/// number of items and by their encoded size.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct ReplyCache {
    order: VecDeque<CommandId>,
    by_id: BTreeMap<CommandId, CommandReply>,
    items: usize,
    bytes: usize,
}

impl ReplyCache {
    fn get(&self, id: CommandId) -> Option<&CommandReply> {
        self.by_id.get(&id)
    }

    fn push(&mut self, id: CommandId, reply: CommandReply) {
        self.items += reply.body.item_count();
        self.bytes += encoded_bytes(&reply);
        self.order.push_back(id);
        let replaced = self.by_id.insert(id, reply);
        assert!(replaced.is_none(), "a command in the reply cache must not be applied again");
        while self.order.len() > limits::CACHED_REPLIES_MAX
            || (self.items > limits::CACHED_REPLY_ITEMS_MAX && self.order.len() > 1)
        {
            self.evict_oldest();
        }
        assert_eq!(self.order.len(), self.by_id.len(), "the queue and its index must hold the same replies");
    }

    fn enforce_byte_limit(&mut self) {
        while self.bytes > limits::CACHED_REPLY_BYTES_MAX && self.order.len() > 1 {
            self.evict_oldest();
        }
    }

    fn evict_oldest(&mut self) {
        if let Some(evicted) = self.order.pop_front().and_then(|oldest| self.by_id.remove(&oldest)) {
            self.items -= evicted.body.item_count();
            self.bytes -= encoded_bytes(&evicted);
        }
    }

    fn to_vec(&self) -> Vec<(CommandId, CommandReply)> {
        self.order.iter().filter_map(|id| self.by_id.get(id).map(|reply| (*id, reply.clone()))).collect()
    }

    fn from_vec(replies: Vec<(CommandId, CommandReply)>) -> Result<Self, DecodeError> {
        let mut cache = ReplyCache::default();
        let count = replies.len();
        for (id, reply) in replies {
            if cache.by_id.contains_key(&id) {
                return Err(DecodeError::inconsistent("two replies share one command id"));
            }
            cache.push(id, reply);
        }
        if cache.order.len() != count {
            return Err(DecodeError::inconsistent("the replies exceed the limits of the reply cache"));
        }
        Ok(cache)
    }
}

impl ReplyBody {
    /// Returns the error if the command was rejected as a whole. Errors of individual items are not reported.
    pub fn rejection(&self) -> Option<&crate::ItemError> {
        match self {
            ReplyBody::Rejected(error) => Some(error),
            _ => None,
        }
    }
}
