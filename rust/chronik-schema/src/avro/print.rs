//! The stored and the normalized text of a valid schema.
//!
//! Both are rewritten from the JSON document rather than from the model, so that no attribute is lost. The order of
//! attributes is that of Java's `Schema.toString`, so a schema has the same id whichever client registers it.

use indexmap::IndexSet;

use super::model::{Model, Primitive};
use super::names;
use crate::value::Value;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// Names are relative to the enclosing namespace, and custom attributes keep their order.
    Stored,
    /// Names are full names, and custom attributes and aliases are sorted.
    Normalized,
}

type Members = Vec<(String, Value)>;

pub(super) struct Printer<'a> {
    model: &'a Model,
    style: Style,
}

impl<'a> Printer<'a> {
    pub(super) fn new(model: &'a Model, style: Style) -> Self {
        Self { model, style }
    }

    pub(super) fn print(&self, document: &Value) -> String {
        self.schema(document, "").to_json()
    }

    fn schema(&self, schema: &Value, namespace: &str) -> Value {
        if let Value::List(branches) = schema {
            return Value::List(branches.iter().map(|branch| self.schema(branch, namespace)).collect());
        }
        let Some(kind) = schema.get("type").and_then(Value::as_str) else {
            return self.type_name(schema.as_str().unwrap_or_default(), namespace);
        };
        let nested = match kind {
            "record" | "error" | "enum" | "fixed" => return self.definition(kind, schema, namespace),
            "array" => "items",
            "map" => "values",
            name => {
                let name = self.type_name(name, namespace);
                let custom = self.custom_attributes(schema, &["type"]);
                if custom.is_empty() {
                    return name;
                }
                return Value::Object([member("type", name)].into_iter().chain(custom).collect());
            }
        };
        let mut members = vec![member("type", string(kind))];
        members.extend(schema.get(nested).map(|ty| member(nested, self.schema(ty, namespace))));
        members.extend(self.custom_attributes(schema, &["type", nested]));
        Value::Object(members)
    }

    fn type_name(&self, name: &str, namespace: &str) -> Value {
        let index = self.model.resolve(name, namespace).filter(|_| Primitive::from_name(name).is_none());
        let Some(full_name) = index.map(|index| self.model.full_name(index)) else { return string(name) };
        let (own_namespace, simple) = names::split(full_name);
        let is_keyword = Primitive::from_name(simple).is_some()
            || matches!(simple, "record" | "error" | "enum" | "fixed" | "array" | "map");
        let is_relative = self.style == Style::Stored && own_namespace == namespace && !is_keyword;
        string(if is_relative { simple } else { full_name })
    }

    fn definition(&self, kind: &str, schema: &Value, enclosing: &str) -> Value {
        let full_name = names::of_definition(schema, enclosing).unwrap_or_default();
        let (namespace, simple) = names::split(&full_name);
        let mut members = vec![member("type", string(kind))];
        if self.style == Style::Normalized && !namespace.is_empty() {
            members.push(member("name", string(&full_name)));
        } else {
            members.push(member("name", string(simple)));
            members.extend((namespace != enclosing).then(|| member("namespace", string(namespace))));
        }
        let content: &[&str] = match kind {
            "enum" => &["symbols", "default"],
            "fixed" => &["size"],
            _ => &["fields"],
        };
        members.extend(doc(schema));
        for &key in content {
            members.extend(schema.get(key).map(|value| match (key, value) {
                ("fields", Value::List(fields)) => member(
                    key,
                    Value::List(fields.iter().map(|field| self.field(field, namespace)).collect()),
                ),
                _ => member(key, value.clone()),
            }));
        }
        let standard = [&["type", "name", "namespace", "doc", "aliases"], content].concat();
        members.extend(self.custom_attributes(schema, &standard));
        members.extend(self.aliases(schema, Some(namespace)));
        Value::Object(members)
    }

    fn field(&self, field: &Value, namespace: &str) -> Value {
        let order = field.get("order").and_then(Value::as_str).map(str::to_ascii_lowercase);
        let standard = [
            field.get("name").map(|name| member("name", name.clone())),
            field.get("type").map(|ty| member("type", self.schema(ty, namespace))),
            doc(field),
            field.get("default").map(|default| member("default", self.json(default))),
            order.filter(|order| order != "ascending").map(|order| member("order", Value::String(order))),
            self.aliases(field, None),
        ];
        let custom = self.custom_attributes(field, &["name", "type", "doc", "default", "order", "aliases"]);
        Value::Object(standard.into_iter().flatten().chain(custom).collect())
    }

    /// The aliases of a field, or those of a type relative to its `namespace`, without duplicates.
    fn aliases(&self, object: &Value, namespace: Option<&str>) -> Option<(String, Value)> {
        let Some(Value::List(written)) = object.get("aliases") else { return None };
        let mut aliases: IndexSet<&str> = (written.iter().filter_map(Value::as_str))
            .map(|alias| match names::split(alias) {
                (own, simple) if Some(own) == namespace => simple,
                _ => alias,
            })
            .collect();
        if self.style == Style::Normalized {
            aliases.sort_unstable();
        }
        (!aliases.is_empty())
            .then(|| member("aliases", Value::List(aliases.into_iter().map(string).collect())))
    }

    fn custom_attributes(&self, object: &Value, standard: &[&str]) -> Members {
        let Value::Object(members) = object else { return Vec::new() };
        let custom = members.iter().filter(|(key, _)| !standard.contains(&key.as_str()));
        let mut custom: Members = custom.map(|(key, value)| (key.clone(), self.json(value))).collect();
        if self.style == Style::Normalized {
            custom.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        }
        custom
    }

    /// A default or the value of a custom attribute.
    fn json(&self, value: &Value) -> Value {
        match value {
            Value::Object(_) => Value::Object(self.custom_attributes(value, &[])),
            Value::List(items) => Value::List(items.iter().map(|item| self.json(item)).collect()),
            other => other.clone(),
        }
    }
}

fn doc(object: &Value) -> Option<(String, Value)> {
    object.get("doc").filter(|doc| **doc != Value::Null).map(|doc| member("doc", doc.clone()))
}

fn member(key: &str, value: Value) -> (String, Value) {
    (key.to_owned(), value)
}

fn string(text: &str) -> Value {
    Value::String(text.to_owned())
}
