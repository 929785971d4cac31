//! The types of an Avro schema, without what affects neither compatibility nor records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use indexmap::{IndexMap, IndexSet};

use super::logical::Logical;
use super::names;
use crate::memory;
use crate::value::Value;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Primitive {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
}

impl Primitive {
    pub(super) fn from_name(name: &str) -> Option<Self> {
        [
            Self::Null,
            Self::Boolean,
            Self::Int,
            Self::Long,
            Self::Float,
            Self::Double,
            Self::Bytes,
            Self::String,
        ]
        .into_iter()
        .find(|primitive| primitive.name() == name)
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Int => "int",
            Self::Long => "long",
            Self::Float => "float",
            Self::Double => "double",
            Self::Bytes => "bytes",
            Self::String => "string",
        }
    }
}

#[derive(Debug, PartialEq)]
pub(super) enum Type {
    Primitive(Primitive, Option<Logical>),
    Array(Box<Type>),
    Map(Box<Type>),
    Union(Vec<Type>),
    /// An index into the [`Model`]. Only named types can be recursive.
    Named(usize),
}

impl Type {
    /// The branches of a union, or the type itself.
    pub(super) fn branches(&self) -> &[Self] {
        match self {
            Self::Union(branches) => branches,
            other => std::slice::from_ref(other),
        }
    }

    /// The types that are written inside this one.
    fn children(&self) -> &[Self] {
        match self {
            Self::Array(child) | Self::Map(child) => std::slice::from_ref(child),
            Self::Union(branches) => branches,
            Self::Primitive(..) | Self::Named(_) => &[],
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        2 * size_of::<Self>() + self.children().iter().map(Self::memory_bytes).sum::<usize>()
    }
}

#[derive(Debug, PartialEq)]
pub(super) struct Field {
    pub(super) ty: Type,
    /// The default in its JSON form.
    pub(super) default: Option<Value>,
    pub(super) aliases: BTreeSet<String>,
}

#[derive(Debug)]
pub(super) enum Body {
    Record(IndexMap<String, Field>),
    Enum { symbols: IndexSet<String>, has_default: bool },
    Fixed { size: usize, logical: Option<Logical> },
}

/// Not derived, because the order of fields and symbols matters and `IndexMap` ignores it.
impl PartialEq for Body {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Record(a), Self::Record(b)) => a.iter().eq(b),
            (Self::Enum { symbols: a, .. }, Self::Enum { symbols: b, .. }) => a.iter().eq(b),
            (Self::Fixed { size, logical }, Self::Fixed { size: other_size, logical: other_logical }) => {
                (size, logical) == (other_size, other_logical)
            }
            _ => false,
        }
    }
}

/// A record, enum or fixed.
#[derive(Debug)]
pub(super) struct Definition {
    pub(super) body: Body,
    /// As written: an alias without a dot is in the namespace of the definition.
    pub(super) aliases: BTreeSet<String>,
    /// The [`super::canonical`] text, which has all attributes.
    pub(super) canonical: String,
}

impl Definition {
    fn memory_bytes(&self) -> usize {
        let field = |(name, field): (&String, &Field)| {
            let default = field.default.as_ref().map_or(0, memory::of_value);
            size_of::<Field>()
                + memory::of_text(name)
                + memory::of_set(&field.aliases)
                + field.ty.memory_bytes()
                + default
        };
        let body = match &self.body {
            Body::Record(fields) => fields.iter().map(field).sum(),
            Body::Enum { symbols, .. } => symbols.iter().map(|symbol| memory::of_text(symbol)).sum(),
            Body::Fixed { .. } => 0,
        };
        size_of::<Self>() + self.canonical.capacity() + memory::of_set(&self.aliases) + body
    }
}

/// The named types of a schema and its dependencies, by full name.
///
/// A type is declared before it is defined, so that it can refer to itself and to later types. Once a document is
/// parsed, all of its types are defined.
#[derive(Debug, Clone, Default)]
pub(super) struct Model {
    types: IndexMap<String, Option<Arc<Definition>>>,
}

impl Model {
    /// Returns the index of the type, which is new unless the name is already declared.
    pub(super) fn declare(&mut self, full_name: String) -> usize {
        let entry = self.types.entry(full_name);
        let index = entry.index();
        entry.or_default();
        index
    }

    /// Returns false if the type already has a different definition.
    pub(super) fn define(&mut self, index: usize, definition: Definition) -> bool {
        if let Some(existing) = &self.types[index] {
            return existing.body == definition.body;
        }
        self.types[index] = Some(Arc::new(definition));
        true
    }

    /// The type that `name` refers to inside `namespace`. As in Java, a type in the null namespace is also found, once
    /// its definition is complete.
    pub(super) fn resolve(&self, name: &str, namespace: &str) -> Option<usize> {
        if name.contains('.') {
            return self.types.get_index_of(name);
        }
        let defined = || self.types.get_index_of(name).filter(|index| self.types[*index].is_some());
        self.types.get_index_of(&names::qualify(name, namespace)).or_else(defined)
    }

    /// Drops the definitions that a value of the type `root` cannot contain. Their names keep their indexes.
    pub(super) fn retain_used_by(&mut self, root: &Type) {
        let mut is_used = vec![false; self.types.len()];
        let mut pending = vec![root];
        while let Some(ty) = pending.pop() {
            pending.extend(ty.children());
            if let Type::Named(index) = ty
                && !std::mem::replace(&mut is_used[*index], true)
                && let Body::Record(fields) = &self.definition(*index).body
            {
                pending.extend(fields.values().map(|field| &field.ty));
            }
        }
        for (definition, is_used) in self.types.values_mut().zip(is_used) {
            definition.take_if(|_| !is_used);
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let definitions = self.types.values().flatten().map(|definition| definition.memory_bytes());
        self.types.keys().map(|name| memory::of_text(name)).chain(definitions).sum()
    }

    /// The canonical text of each definition, by full name.
    pub(super) fn canonical_texts(&self) -> BTreeMap<&str, &str> {
        let texts = self
            .types
            .iter()
            .filter_map(|(name, found)| Some((name.as_str(), found.as_ref()?.canonical.as_str())));
        texts.collect()
    }

    /// The aliases such as `.A` of the types that have a namespace, each after the type's full name.
    pub(super) fn null_namespace_aliases(&self) -> BTreeSet<(&str, &str)> {
        let types = self.types.iter().filter(|(name, _)| name.contains('.'));
        let aliases = types.flat_map(|(name, found)| {
            found.iter().flat_map(|found| &found.aliases).map(move |alias| (name.as_str(), alias.as_str()))
        });
        aliases.filter(|(_, alias)| alias.starts_with('.')).collect()
    }

    pub(super) fn full_name(&self, index: usize) -> &str {
        self.types.get_index(index).expect("the index comes from this model").0
    }

    pub(super) fn definition(&self, index: usize) -> &Definition {
        self.types[index].as_ref().expect("the parser defines every type that it declares")
    }

    /// The name that identifies a type among the branches of a union.
    pub(super) fn name_of(&self, ty: &Type) -> &str {
        match ty {
            Type::Primitive(primitive, _) => primitive.name(),
            Type::Array(_) => "array",
            Type::Map(_) => "map",
            Type::Union(_) => "union",
            Type::Named(index) => self.full_name(*index),
        }
    }

    /// A type for an error message, such as `record shop.Order` or `[null, string]`.
    pub(super) fn describe(&self, ty: &Type) -> String {
        match ty {
            Type::Primitive(primitive, Some(logical)) => {
                format!("{} ({})", primitive.name(), logical.describe())
            }
            Type::Union(branches) => {
                format!("[{}]", abbreviated(branches.iter().map(|branch| self.name_of(branch))))
            }
            Type::Named(index) => match (&self.definition(*index).body, self.full_name(*index)) {
                (Body::Record(_), name) => format!("record {name}"),
                (Body::Enum { .. }, name) => format!("enum {name}"),
                (Body::Fixed { size, .. }, name) => format!("fixed {name} of {size} bytes"),
            },
            other => self.name_of(other).to_owned(),
        }
    }
}

/// The first few names, separated by commas.
pub(super) fn abbreviated<'a>(mut names: impl Iterator<Item = &'a str>) -> String {
    let mut shown: Vec<&str> = names.by_ref().take(10).collect();
    shown.extend(names.next().map(|_| "..."));
    shown.join(", ")
}
