//! A text that is the same however a client prints a type, for comparisons. It is never stored.
//!
//! A named type appears only by its full name, so it does not matter whether it is inline or in a reference. Attributes
//! are sorted, and those that Java's parser discards are left out.

use std::collections::{BTreeMap, BTreeSet};

use super::model::{Model, Primitive};
use super::names;
use crate::value::Value;

/// Java keeps these only on the kinds of type for which they have a meaning.
const TYPE_ATTRIBUTES: [&str; 10] =
    ["type", "name", "namespace", "doc", "aliases", "fields", "symbols", "size", "items", "values"];

const FIELD_ATTRIBUTES: [&str; 6] = ["name", "type", "doc", "default", "order", "aliases"];

type Attributes<'a> = BTreeMap<&'a str, Value>;

/// The text of a valid type inside `namespace`.
pub(super) fn of_type(model: &Model, schema: &Value, namespace: &str) -> String {
    ty(model, schema, namespace).to_json()
}

/// The text of a valid record, enum or fixed, whose own namespace is `namespace`.
pub(super) fn of_definition(model: &Model, schema: &Value, namespace: &str) -> String {
    let mut attributes = custom_attributes(schema, &TYPE_ATTRIBUTES);
    // Java prints an alias in the null namespace like one in the namespace of its type.
    describe(&mut attributes, schema, |alias| names::qualify(alias.trim_start_matches('.'), namespace));
    attributes.extend(copy(schema, "type"));
    match schema.get("type").and_then(Value::as_str) {
        Some("enum") => {
            attributes.extend(copy(schema, "symbols"));
            attributes.retain(|key, value| *key != "default" || value.as_str().is_some());
        }
        Some("fixed") => attributes.extend(copy(schema, "size")),
        _ => {
            let fields = items(schema, "fields").iter().map(|each| field(model, each, namespace));
            attributes.insert("fields", Value::List(fields.collect()));
        }
    }
    object(attributes).to_json()
}

fn ty(model: &Model, schema: &Value, namespace: &str) -> Value {
    if let Value::List(branches) = schema {
        return Value::List(branches.iter().map(|branch| ty(model, branch, namespace)).collect());
    }
    let kind = schema.get("type").unwrap_or(schema).as_str().unwrap_or_default();
    let mut attributes = custom_attributes(schema, &TYPE_ATTRIBUTES);
    match (kind, schema) {
        ("record" | "error" | "enum" | "fixed", Value::Object(_)) => {
            return Value::String(names::of_definition(schema, namespace).unwrap_or_default());
        }
        ("array" | "map", Value::Object(_)) => {
            let key = if kind == "array" { "items" } else { "values" };
            attributes.extend(schema.get(key).map(|nested| (key, ty(model, nested, namespace))));
        }
        _ if Primitive::from_name(kind).is_some() => {}
        _ => {
            let index = model.resolve(kind, namespace);
            return Value::String(index.map_or(kind, |index| model.full_name(index)).to_owned());
        }
    }
    attributes.insert("type", Value::String(kind.to_owned()));
    object(attributes)
}

fn field(model: &Model, field: &Value, namespace: &str) -> Value {
    let mut attributes = custom_attributes(field, &FIELD_ATTRIBUTES);
    describe(&mut attributes, field, str::to_owned);
    attributes.extend(copy(field, "name"));
    let order = field.get("order").and_then(Value::as_str).unwrap_or("ascending");
    attributes.insert("order", Value::String(order.to_ascii_lowercase()));
    let ty = ty(model, field.get("type").unwrap_or(&Value::Null), namespace);
    if let Some(default) = field.get("default") {
        let is_float = matches!(ty.get("type").and_then(Value::as_str), Some("float" | "double"));
        let number =
            default.as_str().filter(|_| is_float).and_then(|text| text.parse().ok()).map(Value::Float);
        attributes.insert("default", number.as_ref().unwrap_or(default).canonical(true));
    }
    attributes.insert("type", ty);
    object(attributes)
}

/// Adds the documentation and the aliases.
fn describe(attributes: &mut Attributes<'_>, element: &Value, full_alias: impl Fn(&str) -> String) {
    attributes.extend(copy(element, "doc").filter(|(_, doc)| doc.as_str().is_some()));
    let aliases: BTreeSet<String> =
        items(element, "aliases").iter().filter_map(Value::as_str).map(full_alias).collect();
    if !aliases.is_empty() {
        attributes.insert("aliases", Value::List(aliases.into_iter().map(Value::String).collect()));
    }
}

fn custom_attributes<'a>(element: &'a Value, reserved: &[&str]) -> Attributes<'a> {
    let Value::Object(members) = element else { return Attributes::new() };
    let custom = members.iter().filter(|(key, _)| !reserved.contains(&key.as_str()));
    custom.map(|(key, value)| (key.as_str(), value.canonical(true))).collect()
}

fn copy<'a>(element: &Value, key: &'a str) -> Option<(&'a str, Value)> {
    element.get(key).map(|value| (key, value.clone()))
}

fn items<'a>(element: &'a Value, key: &str) -> &'a [Value] {
    match element.get(key) {
        Some(Value::List(items)) => items,
        _ => &[],
    }
}

fn object(attributes: Attributes<'_>) -> Value {
    Value::Object(attributes.into_iter().map(|(key, value)| (key.to_owned(), value)).collect())
}
