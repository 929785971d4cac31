//! The controller of `__meta`: commands in log order in, replies and images out.
//!
//! Role: one deterministic machine. Equal commands give equal states, byte for byte, on every
//! replica and after every restart. Owns the image, the placement cursor and a bounded ring of
//! recent replies, which is part of the state because it decides whether a command is applied.
//!
//! Must not: fail. A command that cannot be carried out becomes a reply with an error code.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::codec::DecodeError;
use chronik_wire::level::Level;
use chronik_wire::types::Offset;

use crate::apply;
use crate::codec::encoded_bytes;
use crate::command::{Action, Command, CommandId};
use crate::image::MetaImage;
use crate::limits;
use crate::reply::{CommandReply, ItemError, ReplyBody};
use crate::{size, snapshot};

/// What an action changes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ControllerState {
    /// The image that everybody reads.
    pub(crate) image: MetaImage,
    /// Counts the partitions ever placed; see `placement`.
    pub(crate) cursor: u64,
}

/// The replicated controller.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Controller {
    state: ControllerState,
    published: Arc<MetaImage>,
    replies: ReplyCache,
}

impl Controller {
    /// A controller before its first command.
    pub fn new() -> Controller {
        Controller::default()
    }

    /// Applies the command at offset `offset`; offsets ascend. A command whose id is still in the ring is
    /// not applied again: its first reply is the answer.
    pub fn apply(&mut self, command: &Command, offset: Offset) -> CommandReply {
        self.advance(offset);
        if let Some(reply) = self.replies.get(command.id) {
            let reply = reply.clone();
            self.publish();
            return reply;
        }
        let body = apply::apply_action(&mut self.state, &command.action);
        self.publish();
        let reply = CommandReply { offset, body };
        self.replies.push(command.id, reply.clone());
        // Level 1 must remember exactly the commands that release 0.1 remembers.
        if self.state.image.level >= Level::V2 {
            self.replies.enforce_byte_limit();
        }
        reply
    }

    /// Decodes and applies one record's bytes.
    ///
    /// # Errors
    /// The bytes are not a command. Nothing changes, and the caller must not apply later records: a replica that runs
    /// another release may have applied this one.
    pub fn apply_bytes(&mut self, command: &Bytes, offset: Offset) -> Result<CommandReply, DecodeError> {
        Ok(self.apply(&Command::decode(command)?, offset))
    }

    /// Passes over the record at `offset`, which must be one that [`Command::is_oversized`] describes.
    pub fn skip_record(&mut self, offset: Offset) {
        self.advance(offset);
        self.publish();
    }

    /// What applying the action would answer now; changes nothing.
    pub fn dry_run(&self, action: &Action) -> CommandReply {
        let body = match self.check_size_limit(action, limits::SETTINGS_BYTES_MAX) {
            Ok(()) => apply::apply_action(&mut self.state.clone(), action),
            Err(error) => ReplyBody::Rejected(error),
        };
        CommandReply { offset: Offset::UNKNOWN, body }
    }

    /// Checks, before an action is appended, that the metadata has room for it.
    ///
    /// # Errors
    /// The action grows the settings beyond `settings_bytes_max`.
    pub fn check_size_limit(&self, action: &Action, settings_bytes_max: usize) -> Result<(), ItemError> {
        size::check_size_limit(&self.state, action, settings_bytes_max)
    }

    /// The image as of the last command.
    pub fn image(&self) -> Arc<MetaImage> {
        self.published.clone()
    }

    /// The reply to a recent command.
    pub fn reply(&self, id: CommandId) -> Option<&CommandReply> {
        self.replies.get(id)
    }

    /// The whole state as bytes; equal states give equal bytes.
    pub fn snapshot(&self) -> Bytes {
        snapshot::encode(&self.state.image, self.state.cursor, self.replies.to_vec()).into()
    }

    /// The controller that wrote the snapshot.
    ///
    /// # Errors
    /// Any [`DecodeError`], for any bytes; nothing is believed that contradicts itself.
    pub fn restore(snapshot: &Bytes) -> Result<Controller, DecodeError> {
        let snapshot::DecodedSnapshot { image, cursor, replies } = snapshot::decode(snapshot)?;
        let replies = ReplyCache::from_vec(replies)?;
        let published = Arc::new(image.clone());
        Ok(Controller { state: ControllerState { image, cursor }, published, replies })
    }

    fn advance(&mut self, offset: Offset) {
        assert!(offset > self.state.image.offset, "commands are applied once each, in log order");
        self.state.image.offset = offset;
    }

    fn publish(&mut self) {
        self.published = Arc::new(self.state.image.clone());
    }
}

/// The last replies, oldest first, bounded in number and in items.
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
            return Err(DecodeError::inconsistent("there are more replies than are kept"));
        }
        Ok(cache)
    }
}

impl ReplyBody {
    /// The error of a command refused as a whole.
    pub fn rejection(&self) -> Option<&crate::ItemError> {
        match self {
            ReplyBody::Rejected(error) => Some(error),
            _ => None,
        }
    }
}
