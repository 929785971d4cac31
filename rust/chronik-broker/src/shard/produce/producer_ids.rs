//! Allocates producer ids from blocks that the controller reserves for this node.
//!
//! The unused part of a block is discarded on restart, so an id is never allocated twice.

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use chronik_metadata::{Action, ReplyBody};
use tokio::sync::Mutex;

use crate::shard::internal_rpc::controller::{ControllerClient, ControllerError};
use crate::state::config::BrokerConfig;

/// The producer id allocator of one shard.
pub(crate) struct ProducerIdAllocator {
    config: Arc<BrokerConfig>,
    controller: Rc<ControllerClient>,
    /// The unused ids of the current block.
    block: RefCell<Range<i64>>,
    /// Is held while a new block is requested, so that concurrent callers share one request to the
    /// controller.
    refill: Mutex<()>,
}

impl ProducerIdAllocator {
    pub(crate) fn new(config: Arc<BrokerConfig>, controller: Rc<ControllerClient>) -> ProducerIdAllocator {
        ProducerIdAllocator { config, controller, block: RefCell::default(), refill: Mutex::default() }
    }

    /// Returns an unused producer id. Reserves a new block at the controller if the current one is exhausted.
    pub(crate) async fn allocate(&self, deadline_ms: u64) -> Result<i64, ControllerError> {
        loop {
            let next = self.block.borrow_mut().next();
            if let Some(id) = next {
                return Ok(id);
            }
            let _guard = self.refill.lock().await;
            if !self.block.borrow().is_empty() {
                continue;
            }
            let reserve = Action::AllocateProducerIds { broker: self.config.node };
            match self.controller.call(reserve, deadline_ms).await?.body {
                ReplyBody::ProducerIds { first, count } => {
                    let block = self.config.producer_id_base.claim_ids_of_block(first, count);
                    let previous = self.block.replace(block.clone());
                    assert!(
                        !block.is_empty() && previous.end <= block.start,
                        "producer id block {block:?} is empty or not above the previous block {previous:?}"
                    );
                }
                other => return Err(ControllerError::from_unexpected_reply(&other)),
            }
        }
    }
}
