//! Whether a reader's schema can read everything that a writer's schema can write: the specification's schema
//! resolution, with the results and the names of the rules of Java's `SchemaCompatibility`.

use std::collections::HashMap;

use indexmap::{IndexMap, IndexSet};

use super::model::{Body, Field, Model, Primitive, Type, abbreviated};
use super::names;
use crate::budget::{Budget, Exhausted};
use crate::error::Incompatibility;
use crate::limits::{MAX_COMPARISON_DEPTH, MAX_COMPARISON_STEPS, MAX_INCOMPATIBILITIES};

pub(super) fn check(reader: (&Model, &Type), writer: (&Model, &Type)) -> Vec<Incompatibility> {
    let mut checker = Checker {
        reader: reader.0,
        writer: writer.0,
        budget: Budget::new(MAX_COMPARISON_STEPS),
        assumed: IndexSet::new(),
        failed: HashMap::new(),
        path: Vec::new(),
        reporting: true,
        found: Vec::new(),
    };
    if checker.can_read(reader.1, writer.1).is_err() {
        checker.found.push(Incompatibility::too_complex());
    }
    checker.found
}

/// The indexes of a named type of the reader and one of the writer.
type Pair = (usize, usize);

struct Checker<'a> {
    reader: &'a Model,
    writer: &'a Model,
    budget: Budget,
    /// The pairs that are compatible, provided that those still being compared are. This ends the recursion.
    assumed: IndexSet<Pair>,
    /// The incompatible pairs, and whether their reasons have been reported.
    failed: HashMap<Pair, bool>,
    /// The reader's field names, with `[]` for the items of an array and `{}` for the values of a map.
    path: Vec<&'a str>,
    /// False while trying one of several branches of a union, whose failure is not yet an incompatibility.
    reporting: bool,
    found: Vec<Incompatibility>,
}

impl<'a> Checker<'a> {
    /// Reports an incompatibility at the current path, and returns false.
    fn reject(&mut self, kind: &'static str, reason: impl FnOnce() -> String) -> bool {
        if self.reporting && self.found.len() < MAX_INCOMPATIBILITIES {
            let path = self.path.join(".").replace(".[", "[").replace(".{", "{");
            self.found.push(Incompatibility::new(kind, path, reason()));
        }
        false
    }

    fn can_read_at(
        &mut self,
        segment: &'a str,
        reader: &'a Type,
        writer: &'a Type,
    ) -> Result<bool, Exhausted> {
        if self.path.len() == MAX_COMPARISON_DEPTH {
            return Err(Exhausted);
        }
        self.path.push(segment);
        let compatible = self.can_read(reader, writer);
        self.path.pop();
        compatible
    }

    /// Every branch of the writer must be readable by some branch of the reader.
    fn can_read(&mut self, reader: &'a Type, writer: &'a Type) -> Result<bool, Exhausted> {
        let mut compatible = true;
        for written in writer.branches() {
            self.budget.spend(1 + reader.branches().len() as u64)?;
            let candidates: Vec<&Type> =
                reader.branches().iter().filter(|read| self.matches(read, written)).collect();
            compatible &= match candidates[..] {
                [only] => self.can_read_content(only, written)?,
                _ => self.can_any_read(&candidates, written)? || self.reject_type(reader, written),
            };
        }
        Ok(compatible)
    }

    fn can_any_read(&mut self, candidates: &[&'a Type], writer: &'a Type) -> Result<bool, Exhausted> {
        let reporting = std::mem::replace(&mut self.reporting, false);
        let outcome =
            candidates.iter().map(|reader| self.can_read_content(reader, writer)).find(|r| *r != Ok(false));
        self.reporting = reporting;
        outcome.unwrap_or(Ok(false))
    }

    fn reject_type(&mut self, reader: &Type, writer: &Type) -> bool {
        let (kind, remedy) = match (reader, writer) {
            (Type::Union(_), _) => ("MISSING_UNION_BRANCH", "; add a branch for it to the reader's union"),
            (Type::Named(read), Type::Named(written)) if self.have_same_kind((*read, *written)) => {
                ("NAME_MISMATCH", "; add the writer's full name to the reader's \"aliases\"")
            }
            _ => ("TYPE_MISMATCH", ""),
        };
        let (readers, writers) = (self.reader, self.writer);
        self.reject(kind, || {
            let (reader, writer) = (readers.describe(reader), writers.describe(writer));
            format!("the reader's type {reader} cannot read the writer's type {writer}{remedy}")
        })
    }

    /// Whether two types, neither of them a union, agree in kind and name. Logical types do not count.
    fn matches(&self, reader: &Type, writer: &Type) -> bool {
        use Primitive::{Bytes, Double, Float, Int, Long, String};

        match (reader, writer) {
            (Type::Primitive(read, _), Type::Primitive(written, _)) => {
                read == written
                    || matches!(
                        (written, read),
                        (Int, Long | Float | Double)
                            | (Long, Float | Double)
                            | (Float, Double)
                            | (String, Bytes)
                            | (Bytes, String)
                    )
            }
            (Type::Array(_), Type::Array(_)) | (Type::Map(_), Type::Map(_)) => true,
            (Type::Named(read), Type::Named(written)) => {
                self.have_same_kind((*read, *written)) && self.names_match((*read, *written))
            }
            _ => false,
        }
    }

    fn have_same_kind(&self, (reader, writer): Pair) -> bool {
        std::mem::discriminant(&self.reader.definition(reader).body)
            == std::mem::discriminant(&self.writer.definition(writer).body)
    }

    /// Names match without their namespaces, but an alias must match the writer's full name.
    fn names_match(&self, (reader, writer): Pair) -> bool {
        let aliases = &self.reader.definition(reader).aliases;
        let written = self.writer.full_name(writer);
        let (reader_namespace, reader_name) = names::split(self.reader.full_name(reader));
        let (writer_namespace, writer_name) = names::split(written);
        if reader_name == writer_name || aliases.is_empty() {
            return reader_name == writer_name;
        }
        (reader_namespace == writer_namespace && aliases.contains(writer_name))
            || (!writer_namespace.is_empty() && aliases.contains(written))
 // A leading dot denotes the null namespace. Java honors it only in a type of that namespace.
 || (reader_namespace.is_empty() && writer_namespace.is_empty() && aliases.contains(&format!(".{written}")))
    }

    /// Compares what is inside two types that [match](Self::matches).
    fn can_read_content(&mut self, reader: &'a Type, writer: &'a Type) -> Result<bool, Exhausted> {
        match (reader, writer) {
            (Type::Array(read), Type::Array(written)) => self.can_read_at("[]", read, written),
            (Type::Map(read), Type::Map(written)) => self.can_read_at("{}", read, written),
            (Type::Named(read), Type::Named(written)) => self.can_read_named((*read, *written)),
            _ => Ok(true),
        }
    }

    fn can_read_named(&mut self, pair: Pair) -> Result<bool, Exhausted> {
        if self.assumed.contains(&pair) {
            return Ok(true);
        }
        if self.failed.get(&pair).is_some_and(|reported| *reported || !self.reporting) {
            return Ok(false);
        }
        let (position, _) = self.assumed.insert_full(pair);
        let compatible = self.can_read_body(pair)?;
        if !compatible {
            // The pairs that were accepted in the meantime may have relied on this one.
            while self.assumed.len() > position {
                self.assumed.pop();
            }
            self.failed.insert(pair, self.reporting);
        }
        Ok(compatible)
    }

    fn can_read_body(&mut self, (reader, writer): Pair) -> Result<bool, Exhausted> {
        let name = self.reader.full_name(reader);
        Ok(match (&self.reader.definition(reader).body, &self.writer.definition(writer).body) {
            (Body::Record(read), Body::Record(written)) => {
                let mut compatible = true;
                for (name, field) in read {
                    compatible &= self.can_read_field(name, field, written)?;
                }
                compatible
            }
            (Body::Enum { symbols: read, has_default }, Body::Enum { symbols: written, .. }) => {
                self.budget.spend(written.len() as u64)?;
                *has_default
                    || written.is_subset(read)
                    || self.reject("MISSING_ENUM_SYMBOLS", || {
                        let missing = abbreviated(written.difference(read).map(String::as_str));
                        format!(
                            "the reader's enum {name} lacks the writer's symbols {missing}; add them, or give the \
                             enum a \"default\""
                        )
                    })
            }
            (Body::Fixed { size: read, .. }, Body::Fixed { size: written, .. }) => {
                read == written || self.reject("FIXED_SIZE_MISMATCH", || {
                    format!(
                        "fixed {name} has {read} bytes in the reader's schema and {written} in the writer's"
                    )
                })
            }
            _ => unreachable!("matching types are of the same kind"),
        })
    }

    fn can_read_field(
        &mut self,
        name: &'a String,
        field: &'a Field,
        written: &'a IndexMap<String, Field>,
    ) -> Result<bool, Exhausted> {
        self.budget.spend(1 + field.aliases.len() as u64)?;
        let aliases = field.aliases.iter().filter(|alias| *alias != name);
        let mut sources = std::iter::once(name).chain(aliases).filter_map(|name| written.get_key_value(name));
        let (kind, reason) = match (sources.next(), sources.next()) {
            (Some((_, source)), None) => return self.can_read_at(name, &field.ty, &source.ty),
            (None, _) if field.default.is_some() => return Ok(true),
            (None, _) => (
                "READER_FIELD_MISSING_DEFAULT_VALUE",
                "is not in the writer's schema and has no default; give it a \"default\"".to_owned(),
            ),
            (Some((first, _)), Some((second, _))) => (
                "AMBIGUOUS_FIELD_ALIAS",
                format!("matches both \"{first}\" and \"{second}\" in the writer's schema; remove an alias"),
            ),
        };
        self.path.push(name);
        self.reject(kind, || format!("the reader's field \"{name}\" {reason}"));
        self.path.pop();
        Ok(false)
    }
}
