//! The rules for arrays.

use std::rc::Rc;

use super::rules::{Result, Rules};
use crate::json::graph::NodeId;

impl Rules<'_> {
    pub(super) fn compare_arrays(&mut self) -> Result {
        self.compare_count("Items", |constraints| constraints.item_count);
        if self.reader.constraints.assertions.unique_items()
            && !self.any_writer(|writer| writer.assertions.unique_items())
        {
            self.fail_changed("UNIQUE_ITEMS_ADDED", "uniqueItems");
        }
        if let Some(schema) = self.reader.contains
            && !self.implies_contains(schema)?
        {
            self.fail_changed("CONTAINS_NARROWED", "contains");
        }
        // The index after the longest tuple stands for all later ones.
        let tuple = self.writers.iter().chain([&self.reader]).map(|node| node.prefix_items.len()).max();
        for index in 0..=tuple.unwrap_or(0) {
            self.spend(self.writers.len() as u64)?;
            let Some(schema) = self.reader.item(index) else { break };
            if self.any_writer(|writer| writer.item_count.max <= index as u64)
                || self
                    .writers
                    .iter()
                    .filter_map(|writer| writer.item(index))
                    .any(|id| self.writer_graph.types(id).is_empty())
            {
                break;
            }
            self.compare_item(schema, index)?;
        }
        Ok(())
    }

    fn compare_item(&mut self, schema: NodeId, index: usize) -> Result {
        let writers: Vec<NodeId> = self.writers.iter().filter_map(|writer| writer.item(index)).collect();
        let is_open = writers.is_empty();
        let refuted = self.check_member(schema, writers)?;
        if refuted.is_some() && self.forbids_everything(schema) {
            let reason = format!(
                "the writer's schema allows an item at index {index}, but the reader's schema does not"
            );
            self.fail("ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL", "", reason);
        } else if refuted.is_some() && is_open && index < self.reader.prefix_items.len() {
            let reason = format!(
                "the reader's schema constrains the item at index {index}, but the writer's tuple is open, so its \
                 records can have any value there; to add items compatibly, close the tuple with \"additionalItems\": \
                 false (\"items\": false in draft 2020-12) from the first version on"
            );
            self.fail("ITEM_ADDED_TO_OPEN_CONTENT_MODEL", "", reason);
        } else {
            self.report(refuted);
        }
        Ok(())
    }

    fn implies_contains(&mut self, schema: NodeId) -> Result<bool> {
        let count = self.reader.constraints.contains_count;
        for writer in Rc::clone(&self.writers).iter() {
            let Some(other) = writer.contains else { continue };
            let known = writer.constraints.contains_count;
            // A wider schema matches more items, which could exceed a maximum.
            let matches = if count.max == u64::MAX {
                self.check_member(schema, vec![other])?.is_none()
            } else {
                self.is_equal(schema, other)?
            };
            if matches && known.min >= count.min && known.max <= count.max {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
