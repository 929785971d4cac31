//! Records the identifiers of subschemas, and resolves references to them. A URI is only a name; nothing is fetched.

use fluent_uri::{Uri, UriRef};
use percent_encoding::percent_decode_str;
use serde_json::{Map, Value as Json};

use super::builder::{Builder, Draft, Reference};
use crate::error::{SchemaError, quoted};
use crate::json::graph::NodeId;
use crate::limits::MAX_JSON_URI_BYTES;

/// The base URI of a document that has no `$id`.
const DEFAULT_BASE: &str = "json-schema:///";

impl<'a> Builder<'a> {
    pub(super) fn add_document(&mut self, document: usize) -> Result<NodeId, SchemaError> {
        let root = self.add_root(document)?;
        let name = split_fragment(self.documents[document].name.unwrap_or("")).0;
        self.names.roots.push(root);
        self.add_resource(root, resolve_uri(DEFAULT_BASE, name))?;
        Ok(root)
    }

    fn add_resource(&mut self, id: NodeId, uri: String) -> Result<(), SchemaError> {
        if uri.len() > MAX_JSON_URI_BYTES {
            let message =
                format!("the URI {} has more than {MAX_JSON_URI_BYTES} bytes; shorten it", quoted(&uri));
            return Err(self.error(id, "", message));
        }
        self.sources[id].resource = id;
        self.names.resources.entry((uri.clone(), self.sources[id].document)).or_insert(id);
        self.names.bases.insert(id, uri);
        Ok(())
    }

    /// Reads `$schema`, `$id` and the anchors, which determine how the node's other keywords are read.
    pub(super) fn read_identifiers(
        &mut self,
        id: NodeId,
        object: &'a Map<String, Json>,
    ) -> Result<(), SchemaError> {
        let string = |builder: &Self, keyword: &str| match object.get(keyword) {
            None => Ok(None),
            Some(Json::String(text)) => Ok(Some(text.as_str())),
            Some(_) => {
                Err(builder.error(id, &format!("/{keyword}"), format!("\"{keyword}\" must be a string")))
            }
        };
        let is_root = self.locations[id].parent.is_none();
        if let Some(draft) = string(self, "$schema")?.and_then(draft_of)
            && (is_root || object.contains_key("$id") || object.contains_key("id"))
        {
            self.sources[id].draft = draft;
        }
        let draft = self.sources[id].draft;
        let mut anchors = Vec::new();
        if let Some(identifier) = string(self, if draft == Draft::V4 { "id" } else { "$id" })?
            && (is_root || draft >= Draft::V2019 || !object.contains_key("$ref"))
        {
            let (uri, fragment) = split_fragment(identifier);
            if !uri.is_empty() {
                self.add_resource(id, resolve_uri(&self.names.bases[&self.sources[id].resource], uri))?;
            }
            anchors.push(fragment);
        }
        let resource = self.sources[id].resource;
        let dynamic_anchor = match draft {
            Draft::V2019 if resource == id && object.get("$recursiveAnchor") == Some(&Json::Bool(true)) => {
                Some("")
            }
            Draft::V2020 => string(self, "$dynamicAnchor")?,
            _ => None,
        };
        if let Some(name) = dynamic_anchor {
            self.names.dynamic_anchors.entry(name).or_default().entry(resource).or_insert(id);
            anchors.push(name);
        }
        if draft >= Draft::V2019 {
            anchors.extend(string(self, "$anchor")?);
        }
        for name in anchors {
            self.names.anchors.entry((resource, name)).or_insert(id);
        }
        Ok(())
    }

    pub(super) fn resolve(&mut self, reference: &Reference<'a>) -> Result<(), SchemaError> {
        let &Reference { from, keyword, text } = reference;
        let error = |builder: &Self, problem: &str| {
            builder.error(
                from,
                &format!("/{keyword}"),
                format!("cannot resolve {keyword} {}: {problem}", quoted(text)),
            )
        };
        let (uri, encoded_fragment) = split_fragment(text);
        let resource = self.find_resource(from, uri).ok_or_else(|| {
            let problem = "it is neither in this schema nor among its references, and schemas are never fetched from \
                           the network or from files; register the target and list it under this name in \
                           \"references\"";
            error(self, problem)
        })?;
        let fragment = percent_decode_str(encoded_fragment).decode_utf8_lossy();
        let target = if fragment.is_empty() {
            resource
        } else if fragment.starts_with('/') {
            let json = self.sources[resource].json.pointer(&fragment);
            let json = json.ok_or_else(|| error(self, "nothing is defined at this JSON Pointer"))?;
            self.subschema(resource, fragment.into_owned(), json)?
        } else {
            let anchor = self.names.anchors.get(&(resource, encoded_fragment));
            *anchor.ok_or_else(|| error(self, "no subschema has this anchor"))?
        };
        let dynamic_anchor =
            self.names.dynamic_anchors.get(encoded_fragment).and_then(|found| found.get(&resource));
        if keyword != "$ref" && dynamic_anchor == Some(&target) {
            self.names.dynamic_references.push((from, keyword, encoded_fragment));
        } else {
            self.nodes[from].all_of.push(target);
        }
        Ok(())
    }

    /// Searches the node's own document, then the names of the references, then their URIs. A document can only refer
    /// to those before it, and the closest one is its own if references of different documents have the same name.
    fn find_resource(&self, from: NodeId, uri: &str) -> Option<NodeId> {
        let source = self.sources[from];
        if uri.is_empty() {
            return Some(source.resource);
        }
        let absolute = resolve_uri(&self.names.bases[&source.resource], uri);
        let by_uri =
            self.names.resources.range((absolute.clone(), 0)..=(absolute, source.document)).next_back();
        let by_name = || {
            let earlier = &self.documents[..source.document];
            earlier
                .iter()
                .rposition(|document| document.name.is_some_and(|name| split_fragment(name).0 == uri))
        };
        match by_uri {
            Some(((_, document), id)) if *document == source.document => Some(*id),
            _ => by_name().map(|document| self.names.roots[document]).or(by_uri.map(|(_, id)| *id)),
        }
    }

    /// Resolves each dynamic reference to the outermost resource with its anchor. That must not depend on the record.
    pub(super) fn resolve_dynamic_references(&mut self, root: NodeId) -> Result<(), SchemaError> {
        for &(from, keyword, name) in &self.names.dynamic_references {
            let anchors = &self.names.dynamic_anchors[name];
            let Some(target) = anchors.get(&root).or(anchors.values().next().filter(|_| anchors.len() == 1))
            else {
                let message = format!(
                    "the target of {keyword} is ambiguous, because several schemas declare its anchor and the root \
                     schema does not; declare the anchor in the root schema, or use $ref"
                );
                return Err(self.error(from, &format!("/{keyword}"), message));
            };
            self.nodes[from].all_of.push(*target);
        }
        Ok(())
    }
}

fn draft_of(meta_schema: &str) -> Option<Draft> {
    let without_scheme = meta_schema.strip_prefix("http://").or(meta_schema.strip_prefix("https://"))?;
    match split_fragment(without_scheme).0.strip_circumfix("json-schema.org/", "/schema")? {
        "draft-04" => Some(Draft::V4),
        "draft-06" => Some(Draft::V6),
        "draft-07" => Some(Draft::V7),
        "draft/2019-09" => Some(Draft::V2019),
        "draft/2020-12" => Some(Draft::V2020),
        _ => None,
    }
}

fn split_fragment(uri: &str) -> (&str, &str) {
    uri.split_once('#').unwrap_or((uri, ""))
}

/// Resolves as in RFC 3986, section 5. A name that is not a URI reference, such as one with spaces, stands for itself.
pub(in crate::json) fn resolve_uri(base: &str, reference: &str) -> String {
    let resolve = |base: Uri<&str>, reference: &str| {
        UriRef::parse(reference).ok()?.resolve_against(&base).ok().map(|uri| uri.normalize())
    };
    let base = Uri::parse(DEFAULT_BASE).ok().and_then(|default| resolve(default, base));
    let resolved = base.and_then(|base| resolve(base.borrow(), reference));
    resolved.map_or_else(|| reference.to_owned(), Uri::into_string)
}
