//! Validates the JSON form of a schema and builds its types. The recursion is bounded by the depth of the JSON text.

use std::collections::{BTreeSet, HashSet};
use std::fmt::{Display, Write as _};

use indexmap::{IndexMap, IndexSet};

use super::defaults::DefaultChecker;
use super::logical::Logical;
use super::model::{Body, Definition, Field, Model, Primitive, Type};
use super::{canonical, names};
use crate::error::{SchemaError, quoted};
use crate::limits::MAX_AVRO_NAME_BYTES;
use crate::value::Value;

type Result<T> = std::result::Result<T, SchemaError>;

/// Adds the named types of `document`, which was parsed from `text`, to `model`, and returns its top-level type.
/// Also returns the first invalid name or default, which does not keep the schema from being used.
pub(super) fn add_document(
    model: &mut Model,
    text: &str,
    document: &Value,
) -> Result<(Type, Option<SchemaError>)> {
    let mut parser = Parser { model, text, pointer: String::new(), records: Vec::new(), invalid_name: None };
    parser.declare_names(document, "");
    let root = parser.parse_type(document, "")?;
    Ok((root, parser.invalid_name.take().or_else(|| parser.check_defaults().err())))
}

struct Parser<'a> {
    model: &'a mut Model,
    text: &'a str,
    /// The JSON Pointer of the value that is being parsed.
    pointer: String,
    /// The index and the pointer of each record. Defaults can only be checked once all types are defined.
    records: Vec<(usize, String)>,
    invalid_name: Option<SchemaError>,
}

impl Parser<'_> {
    fn error(&self, message: impl Into<String>) -> SchemaError {
        SchemaError::new(message).at_pointer(self.text, &self.pointer)
    }

    /// Runs `parse` with the pointer at a child of the current value.
    fn within<T>(&mut self, token: impl Display, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let length = self.pointer.len();
        write!(self.pointer, "/{token}").expect("writing to a string cannot fail");
        let parsed = parse(self);
        self.pointer.truncate(length);
        parsed
    }

    /// Parses a required attribute of `object`, which `owner` describes.
    fn attribute<'v, T>(
        &mut self,
        object: &'v Value,
        owner: &str,
        key: &str,
        parse: impl FnOnce(&mut Self, &'v Value) -> Result<T>,
    ) -> Result<T> {
        let value =
            object.get(key).ok_or_else(|| self.error(format!("{owner} requires the attribute \"{key}\"")))?;
        self.within(key, |parser| parse(parser, value))
    }

    fn each_item<'v>(
        &mut self,
        list: &'v Value,
        mut parse: impl FnMut(&mut Self, &'v Value) -> Result<()>,
    ) -> Result<()> {
        let Value::List(items) = list else {
            return Err(self.error(format!("expected a list, found {}", list.describe())));
        };
        items
            .iter()
            .enumerate()
            .try_for_each(|(index, item)| self.within(index, |parser| parse(parser, item)))
    }

    fn string<'v>(&self, value: &'v Value) -> Result<&'v str> {
        value.as_str().ok_or_else(|| self.error(format!("expected a string, found {}", value.describe())))
    }

    /// Checks that each of the `parts` of `name` is a valid simple name. Only one that cannot be printed is an error.
    fn check_name<'n>(&mut self, name: &str, parts: impl Iterator<Item = &'n str>) -> Result<()> {
        if name.len() > MAX_AVRO_NAME_BYTES {
            return Err(
                self.error(format!("name {} is longer than {MAX_AVRO_NAME_BYTES} bytes", quoted(name)))
            );
        }
        for part in parts.filter(|part| !names::is_valid(part)) {
            let error = || {
                self.error(format!(
                    "invalid name {}; a name must start with a letter or _ and contain only letters, digits and _",
                    quoted(name)
                ))
            };
            if part.is_empty() || part.contains(char::is_control) {
                return Err(error());
            }
            if self.invalid_name.is_none() {
                self.invalid_name = Some(error());
            }
        }
        Ok(())
    }

    fn simple_name<'v>(&mut self, value: &'v Value) -> Result<&'v str> {
        let name = self.string(value)?;
        self.check_name(name, std::iter::once(name)).map(|()| name)
    }

    /// Declares the types that `schema` defines. Skips what is malformed, which [`Self::parse_type`] then reports.
    fn declare_names(&mut self, schema: &Value, namespace: &str) {
        if let Value::List(branches) = schema {
            branches.iter().for_each(|branch| self.declare_names(branch, namespace));
        }
        match schema.get("type").and_then(Value::as_str) {
            Some("array") => self.declare_names(schema.get("items").unwrap_or(&Value::Null), namespace),
            Some("map") => self.declare_names(schema.get("values").unwrap_or(&Value::Null), namespace),
            Some(kind @ ("record" | "error" | "enum" | "fixed")) => {
                let name = names::of_definition(schema, namespace);
                let Some(name) = name.filter(|name| name.len() <= MAX_AVRO_NAME_BYTES) else { return };
                if let ("record" | "error", Some(Value::List(fields))) = (kind, schema.get("fields")) {
                    for ty in fields.iter().filter_map(|field| field.get("type")) {
                        self.declare_names(ty, names::split(&name).0);
                    }
                }
                self.model.declare(name);
            }
            _ => {}
        }
    }

    fn parse_type(&mut self, schema: &Value, namespace: &str) -> Result<Type> {
        let nested = |parser: &mut Self, schema: &Value| parser.parse_type(schema, namespace).map(Box::new);
        match schema {
            Value::String(name) => self.parse_type_name(name, schema, namespace),
            Value::List(_) => self.parse_union(schema, namespace),
            Value::Object(_) => {
                match self.attribute(schema, "a schema", "type", |parser, kind| parser.string(kind))? {
                    "array" => self.attribute(schema, "an array", "items", nested).map(Type::Array),
                    "map" => self.attribute(schema, "a map", "values", nested).map(Type::Map),
                    kind @ ("record" | "error" | "enum" | "fixed") => {
                        self.parse_definition(kind, schema, namespace)
                    }
                    name => self.within("type", |parser| parser.parse_type_name(name, schema, namespace)),
                }
            }
            other => {
                Err(self
                    .error(format!("expected a type name, an object or a union, found {}", other.describe())))
            }
        }
    }

    fn parse_type_name(&self, name: &str, schema: &Value, namespace: &str) -> Result<Type> {
        if let Some(primitive) = Primitive::from_name(name) {
            return Ok(Type::Primitive(primitive, Logical::of(schema, name)));
        }
        self.model.resolve(name, namespace).map(Type::Named).ok_or_else(|| {
            let remedy = match name {
                "array" | "map" | "record" | "enum" | "fixed" => {
                    format!("write a complex type as an object, {{\"type\": \"{name}\", ...}}")
                }
                _ => "use a primitive type, define the type in this schema, or add a reference to it"
                    .to_owned(),
            };
            self.error(format!("unknown type {}; {remedy}", quoted(name)))
        })
    }

    fn parse_union(&mut self, schema: &Value, namespace: &str) -> Result<Type> {
        let mut branches = Vec::new();
        let mut seen = HashSet::new();
        self.each_item(schema, |parser, branch| {
            let branch = parser.parse_type(branch, namespace)?;
            if matches!(branch, Type::Union(_)) {
                return Err(
                    parser.error("a union cannot directly contain another union; merge their branches")
                );
            }
            let name = parser.model.name_of(&branch);
            if !seen.insert(name.to_owned()) {
                return Err(parser.error(format!("duplicate type {} in a union", quoted(name))));
            }
            branches.push(branch);
            Ok(())
        })?;
        Ok(Type::Union(branches))
    }

    fn parse_definition(&mut self, kind: &str, schema: &Value, enclosing: &str) -> Result<Type> {
        let name = self.attribute(schema, &format!("type \"{kind}\""), "name", |parser, name| {
            parser.string(name)?;
            let name = names::of_definition(schema, enclosing).unwrap_or_default();
            parser.check_name(&name, name.split('.'))?;
            if Primitive::from_name(&name).is_some() {
                return Err(parser.error(format!("name \"{name}\" is reserved for a primitive type")));
            }
            Ok(name)
        })?;
        let index = self.model.declare(name.clone());
        let body = match kind {
            "enum" => self.parse_enum(schema)?,
            "fixed" => self.parse_fixed(schema)?,
            _ => {
                self.records.push((index, self.pointer.clone()));
                self.parse_record(schema, names::split(&name).0)?
            }
        };
        let aliases = self.parse_aliases(schema, true)?;
        let canonical = canonical::of_definition(self.model, schema, names::split(&name).0);
        if !self.model.define(index, Definition { body, aliases, canonical }) {
            return Err(self.error(format!(
                "type \"{name}\" is already defined differently; refer to it by name, or rename one of the two"
            )));
        }
        Ok(Type::Named(index))
    }

    /// Like Java, this accepts any alias for a field, and any namespace in the alias of a type.
    fn parse_aliases(&mut self, object: &Value, is_type: bool) -> Result<BTreeSet<String>> {
        let mut aliases = BTreeSet::new();
        if let Some(list) = object.get("aliases") {
            self.within("aliases", |parser| {
                parser.each_item(list, |parser, alias| {
                    let alias = parser.string(alias)?;
                    aliases.insert(alias.to_owned());
                    parser.check_name(alias, is_type.then(|| names::split(alias).1).into_iter())
                })
            })?;
        }
        Ok(aliases)
    }

    fn parse_record(&mut self, schema: &Value, namespace: &str) -> Result<Body> {
        let mut fields = IndexMap::new();
        self.attribute(schema, "a record", "fields", |parser, list| {
            parser.each_item(list, |parser, field| {
                let name =
                    parser.attribute(field, "a field", "name", |parser, name| parser.simple_name(name))?;
                match fields.insert(name.to_owned(), parser.parse_field(field, namespace)?) {
                    Some(_) => Err(parser.error(format!("duplicate field \"{name}\""))),
                    None => Ok(()),
                }
            })
        })?;
        fields.shrink_to_fit();
        Ok(Body::Record(fields))
    }

    fn parse_field(&mut self, field: &Value, namespace: &str) -> Result<Field> {
        let ty = self.attribute(field, "a field", "type", |parser, ty| parser.parse_type(ty, namespace))?;
        if let Some(order) = field.get("order") {
            self.within("order", |parser| match parser.string(order)?.to_ascii_lowercase().as_str() {
                "ascending" | "descending" | "ignore" => Ok(()),
                _ => Err(parser
                    .error(format!("expected ascending, descending or ignore, found {}", order.describe()))),
            })?;
        }
        Ok(Field { ty, default: field.get("default").cloned(), aliases: self.parse_aliases(field, false)? })
    }

    fn parse_enum(&mut self, schema: &Value) -> Result<Body> {
        let mut symbols = IndexSet::new();
        self.attribute(schema, "an enum", "symbols", |parser, list| {
            parser.each_item(list, |parser, symbol| {
                let symbol = parser.simple_name(symbol)?;
                if !symbols.insert(symbol.to_owned()) {
                    return Err(parser.error(format!("duplicate enum symbol \"{symbol}\"")));
                }
                Ok(())
            })
        })?;
        // Java ignores a default that is not a string, and `"default": null` is common.
        let default = schema.get("default").and_then(Value::as_str);
        if let Some(unknown) = default.filter(|default| !symbols.contains(*default)) {
            let message = format!("the enum's default {} is not one of its symbols", quoted(unknown));
            return self.within("default", |parser| Err(parser.error(message)));
        }
        Ok(Body::Enum { symbols, has_default: default.is_some() })
    }

    fn parse_fixed(&mut self, schema: &Value) -> Result<Body> {
        let size = self.attribute(schema, "a fixed type", "size", |parser, size| match size {
            Value::Int(size @ 0..=0x7fff_ffff) => Ok(*size as usize),
            other => Err(parser.error(format!(
                "expected a size from 0 to {}, found {}",
                i32::MAX,
                other.describe()
            ))),
        })?;
        let logical = Logical::of(schema, "fixed").filter(|logical| *logical != Logical::Uuid || size == 16);
        Ok(Body::Fixed { size, logical })
    }

    fn check_defaults(&self) -> Result<()> {
        let mut checker = DefaultChecker::new(self.model);
        for (index, pointer) in &self.records {
            let Body::Record(fields) = &self.model.definition(*index).body else { continue };
            for (position, (name, field)) in fields.iter().enumerate() {
                checker.check(field).map_err(|reason| {
                    SchemaError::new(format!("invalid default for field \"{name}\": {reason}"))
                        .at_pointer(self.text, &format!("{pointer}/fields/{position}/default"))
                })?;
            }
        }
        Ok(())
    }
}
