//! Charges a response to the node's memory while it is being built. A request can name thousands of groups, topics or
//! partitions, and each of them can have megabytes of state.

use chronik_replica::{Charge, MemoryBudget, MemoryUse::Responses};
use chronik_wire::codec::{Field, Layout, Writer};

use super::request::Context;
use crate::limits;
use crate::state::connection::CloseReason;

/// The memory of the items of one response. It is released when the handler returns, and the connection then charges the
/// encoded response.
pub(super) struct ResponseItems<'a> {
    memory: &'a MemoryBudget,
    layout: Layout,
    /// `None` for a response with one item, which is not worth encoding twice.
    charge: Option<Charge>,
}

impl<'a> ResponseItems<'a> {
    pub(super) fn new(context: &'a Context, count: usize) -> ResponseItems<'a> {
        let memory = &context.broker.node.config.memory;
        let charge = (count > 1).then(|| memory.charge(Responses, 0));
        ResponseItems { memory, layout: Layout::new(context.version, 0), charge }
    }

    /// Counts `item` and returns it. Fails if the response is large, and all responses together far exceed their share.
    pub(super) fn admit<T: Field>(&mut self, item: T) -> Result<T, CloseReason> {
        let Some(charge) = &mut self.charge else { return Ok(item) };
        let mut encoded = Writer::new();
        // An error is reported when the response itself is encoded.
        let _ = item.write(&mut encoded, self.layout);
        charge.set(charge.bytes() + encoded.len() * limits::RESPONSE_ITEM_MEMORY_FACTOR);
        if charge.bytes() > limits::RESPONSE_ITEMS_GUARANTEED_BYTES
            && self.memory.used(Responses) > limits::RESPONSE_MEMORY_FACTOR * self.memory.share(Responses)
        {
            return Err(CloseReason::TooManyItems(
                "the response does not fit into the memory limit; request fewer items, or raise --memory-limit",
            ));
        }
        Ok(item)
    }
}
