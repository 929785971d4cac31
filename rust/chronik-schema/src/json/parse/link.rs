//! Completes the graph: rejects cycles that consume no input, and derives what follows from a node's subschemas.

use super::builder::Builder;
use crate::error::SchemaError;
use crate::json::graph::{Graph, NodeId};
use crate::json::types::Types;

#[derive(Clone, Copy, PartialEq)]
enum Visit {
    NotStarted,
    Started,
    Finished,
}

impl Builder<'_> {
    pub(super) fn link(mut self, root: NodeId) -> Result<Graph, SchemaError> {
        self.resolve_dynamic_references(root)?;
        // A depth-first search, in which each node is on the stack once to be entered and once to be left.
        let mut visits = vec![Visit::NotStarted; self.nodes.len()];
        let mut stack: Vec<(NodeId, bool)> = (0..self.nodes.len()).rev().map(|id| (id, false)).collect();
        while let Some((id, is_leaving)) = stack.pop() {
            match visits[id] {
                Visit::NotStarted => {
                    visits[id] = Visit::Started;
                    stack.push((id, true));
                    stack.extend(self.nodes[id].in_place().map(|child| (child, false)));
                }
                Visit::Started if is_leaving => {
                    visits[id] = Visit::Finished;
                    self.simplify(id);
                }
                Visit::Started => {
                    let message = "this subschema refers to itself in a cycle of $ref that never reaches a property \
                                   or an item; move the recursion under \"properties\" or \"items\"";
                    return Err(self.error(id, "", message));
                }
                Visit::Finished => {}
            }
        }
        Ok(Graph { nodes: self.nodes, locations: self.locations, root }.pruned())
    }

    /// Requires that the subschemas that apply to the same value have been simplified.
    fn simplify(&mut self, id: NodeId) {
        let node = &self.nodes[id];
        let types_of = |id: &NodeId| self.nodes[*id].constraints.types;
        let of_branches = node.branches.iter().map(types_of).reduce(|a, b| a | b).unwrap_or(Types::ALL);
        let types = node.all_of.iter().map(types_of).fold(types_of(&id) & of_branches, |a, b| a & b);
        let has_default = node.has_default || node.all_of.iter().any(|id| self.nodes[*id].has_default);
        let stands_alone = node.in_place().next().is_none();

        let node = &mut self.nodes[id];
        node.constraints.types = types;
        node.has_default = has_default;
        // Without other subschemas, "unevaluated" means "additional", which can be compared.
        if stands_alone {
            node.additional_properties = node.additional_properties.or(node.unevaluated_properties.take());
            if node.contains.is_none() {
                node.additional_items = node.additional_items.or(node.unevaluated_items.take());
            }
        }
    }
}
