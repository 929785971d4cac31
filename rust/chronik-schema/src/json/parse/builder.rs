//! The graph under construction, and the source of each of its nodes.

use std::collections::{BTreeMap, VecDeque};

use serde_json::Value as Json;

use crate::error::SchemaError;
use crate::json::graph::{Location, Node, NodeId};
use crate::json::pattern::PatternCompiler;
use crate::limits::MAX_JSON_SUBSCHEMAS;

/// The schema itself, which has no name, or one of its references.
pub(super) struct Document<'a> {
    pub(super) name: Option<&'a str>,
    pub(super) text: &'a str,
    pub(super) json: Json,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Draft {
    V4,
    V6,
    V7,
    V2019,
    V2020,
}

#[derive(Clone, Copy)]
pub(super) struct Source<'a> {
    pub(super) json: &'a Json,
    pub(super) document: usize,
    pub(super) draft: Draft,
    /// The closest enclosing node that has a URI. References and anchors are relative to it.
    pub(super) resource: NodeId,
}

/// A use of `$ref`, `$recursiveRef` or `$dynamicRef`.
pub(super) struct Reference<'a> {
    pub(super) from: NodeId,
    pub(super) keyword: &'static str,
    pub(super) text: &'a str,
}

/// The names by which references find nodes. Of nodes with the same name, the first one counts.
#[derive(Default)]
pub(super) struct Names<'a> {
    /// The root of each document.
    pub(super) roots: Vec<NodeId>,
    /// The base URI of each resource.
    pub(super) bases: BTreeMap<NodeId, String>,
    /// The resources by URI and document.
    pub(super) resources: BTreeMap<(String, usize), NodeId>,
    /// The anchors by resource and name.
    pub(super) anchors: BTreeMap<(NodeId, &'a str), NodeId>,
    /// The dynamic anchors by name and resource. `$recursiveAnchor` has the empty name.
    pub(super) dynamic_anchors: BTreeMap<&'a str, BTreeMap<NodeId, NodeId>>,
    /// The references to dynamic anchors, with the anchor's name.
    pub(super) dynamic_references: Vec<(NodeId, &'static str, &'a str)>,
}

pub(super) struct Builder<'a> {
    pub(super) documents: &'a [Document<'a>],
    pub(super) nodes: Vec<Node>,
    pub(super) locations: Vec<Location>,
    pub(super) sources: Vec<Source<'a>>,
    pub(super) unread: VecDeque<NodeId>,
    pub(super) unresolved: VecDeque<Reference<'a>>,
    pub(super) names: Names<'a>,
    pub(super) patterns: PatternCompiler,
    /// The bytes of `enum` and `const` that may still be copied. References into such values could multiply them.
    pub(super) value_bytes_left: usize,
    by_address: BTreeMap<*const Json, NodeId>,
}

impl<'a> Builder<'a> {
    pub(super) fn new(documents: &'a [Document<'a>]) -> Self {
        Self {
            documents,
            nodes: Vec::new(),
            locations: Vec::new(),
            sources: Vec::new(),
            unread: VecDeque::new(),
            unresolved: VecDeque::new(),
            names: Names::default(),
            patterns: PatternCompiler::default(),
            // The canonical text of a number such as `1e18` is longer than its source.
            value_bytes_left: documents.iter().map(|document| 5 * document.text.len()).sum(),
            by_address: BTreeMap::new(),
        }
    }

    /// Adds a node for the root of a document.
    pub(super) fn add_root(&mut self, document: usize) -> Result<NodeId, SchemaError> {
        let Document { name, json, .. } = &self.documents[document];
        let source = Source { json, document, draft: Draft::V7, resource: self.nodes.len() };
        let id =
            self.add_node(source, Location { parent: None, suffix: format!("{}#", name.unwrap_or("")) })?;
        self.by_address.insert(json, id);
        self.unread.push_back(id);
        Ok(id)
    }

    /// The node for the subschema `json`, which is at the JSON Pointer `suffix` below `parent`.
    pub(super) fn subschema(
        &mut self,
        parent: NodeId,
        suffix: String,
        json: &'a Json,
    ) -> Result<NodeId, SchemaError> {
        if let Some(id) = self.by_address.get(&std::ptr::from_ref(json)) {
            return Ok(*id);
        }
        let id = self
            .add_node(Source { json, ..self.sources[parent] }, Location { parent: Some(parent), suffix })?;
        self.by_address.insert(json, id);
        self.unread.push_back(id);
        Ok(id)
    }

    pub(super) fn add_node(&mut self, source: Source<'a>, location: Location) -> Result<NodeId, SchemaError> {
        if self.nodes.len() == MAX_JSON_SUBSCHEMAS {
            return Err(SchemaError::new(format!(
                "the schema and its references have more than {MAX_JSON_SUBSCHEMAS} subschemas; remove unused \
                 definitions, and replace repeated ones with $ref"
            )));
        }
        self.nodes.push(Node::default());
        self.sources.push(source);
        self.locations.push(location);
        Ok(self.nodes.len() - 1)
    }

    /// An error at the JSON Pointer `suffix` below a node.
    pub(super) fn error(&self, id: NodeId, suffix: &str, message: impl Into<String>) -> SchemaError {
        let document = &self.documents[self.sources[id].document];
        let pointer = Location::suffixes(&self.locations, id)[1..].concat() + suffix;
        let error = SchemaError::new(message).at_pointer(document.text, &pointer);
        match document.name {
            Some(name) => error.in_dependency(name),
            None => error,
        }
    }
}
