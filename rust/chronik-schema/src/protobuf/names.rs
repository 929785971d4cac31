//! Chooses how the printer writes the name of a type or an option, so that it resolves to the same declaration.

use std::collections::HashSet;

use prost_reflect::{DescriptorPool, Kind};

/// Words that the parser would not take as the start of a type name.
const KEYWORDS: &str = "bool bytes double enum extend extensions fixed32 fixed64 float group int32 int64 map message \
    oneof option optional repeated required reserved sfixed32 sfixed64 sint32 sint64 stream string uint32 uint64";

pub(super) fn join(scope: &str, name: &str) -> String {
    if scope.is_empty() { name.to_owned() } else { format!("{scope}.{name}") }
}

/// The keyword of a scalar type, or the full name of a message or an enum.
pub(super) fn of_kind(kind: &Kind) -> &str {
    match kind {
        Kind::Double => "double",
        Kind::Float => "float",
        Kind::Int32 => "int32",
        Kind::Int64 => "int64",
        Kind::Uint32 => "uint32",
        Kind::Uint64 => "uint64",
        Kind::Sint32 => "sint32",
        Kind::Sint64 => "sint64",
        Kind::Fixed32 => "fixed32",
        Kind::Fixed64 => "fixed64",
        Kind::Sfixed32 => "sfixed32",
        Kind::Sfixed64 => "sfixed64",
        Kind::Bool => "bool",
        Kind::String => "string",
        Kind::Bytes => "bytes",
        Kind::Message(message) => message.full_name(),
        Kind::Enum(enumeration) => enumeration.full_name(),
    }
}

/// The first name of an enum's number, which is the canonical one if it has aliases.
pub(super) fn of_enum_value(kind: &Kind, number: i32) -> Option<String> {
    let enumeration = kind.as_enum()?;
    if alias_search_steps(kind) == 0 {
        return enumeration.get_value(number).map(|value| value.name().to_owned());
    }
    let mut values = enumeration.enum_descriptor_proto().value.iter();
    values.find(|value| value.number() == number).map(|value| value.name().to_owned())
}

/// The values that [`of_enum_value`] may scan. The index of `prost-reflect` returns an arbitrary alias.
pub(super) fn alias_search_steps(kind: &Kind) -> usize {
    let proto = kind.as_enum().map(|enumeration| enumeration.enum_descriptor_proto());
    let has_aliases =
        proto.filter(|proto| proto.options.as_ref().is_some_and(|options| options.allow_alias()));
    has_aliases.map_or(0, |proto| proto.value.len())
}

/// The camel-case form of a field name, which is its default JSON name.
pub(super) fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |result, word| result + &capitalized(word))
}

/// The name of the message that a map field declares.
pub(super) fn of_map_entry(field: &str) -> String {
    capitalized(&camel_case(field)) + "Entry"
}

fn capitalized(word: &str) -> String {
    word.split_at_checked(1)
        .map_or_else(|| word.to_owned(), |(first, rest)| first.to_ascii_uppercase() + rest)
}

/// A scope and the scopes around it, from the innermost to the root, which is empty.
fn scopes(scope: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(scope), |scope| {
        (!scope.is_empty()).then(|| scope.rsplit_once('.').map_or("", |(outer, _)| outer))
    })
}

/// The full names of all declarations that can shadow a name in an outer scope.
pub(super) struct Symbols(HashSet<String>);

impl Symbols {
    pub(super) fn new(pool: &DescriptorPool) -> Self {
        let mut names = HashSet::new();
        for file in pool.files() {
            names.extend(scopes(file.package_name()).map(str::to_owned));
        }
        for message in pool.all_messages() {
            names.insert(message.full_name().to_owned());
            names.extend(message.fields().map(|field| field.full_name().to_owned()));
        }
        for service in pool.services() {
            names.insert(service.full_name().to_owned());
            names.extend(service.methods().map(|method| method.full_name().to_owned()));
        }
        names.extend(pool.all_enums().map(|enumeration| enumeration.full_name().to_owned()));
        names.extend(pool.all_extensions().map(|extension| extension.full_name().to_owned()));
        Self(names)
    }

    /// The shortest name for the type `full_name` within `scope`. A type of another package keeps its package.
    pub(super) fn relative(&self, full_name: &str, package: &str, scope: &str) -> String {
        scopes(scope)
            .filter(|base| !base.is_empty() && base.len() >= package.len())
            .find_map(|base| {
                let name = full_name.strip_prefix(base)?.strip_prefix('.')?;
                self.resolves_in(base, name, scope).then(|| name.to_owned())
            })
            .unwrap_or_else(|| self.absolute(full_name, scope))
    }

    /// The full name, with a leading dot only where it needs one.
    pub(super) fn absolute(&self, full_name: &str, scope: &str) -> String {
        if self.resolves_in("", full_name, scope) { full_name.to_owned() } else { format!(".{full_name}") }
    }

    /// Whether a search for `name` that starts in `scope` reaches `base` without finding something else.
    fn resolves_in(&self, base: &str, name: &str, scope: &str) -> bool {
        let first = name.split('.').next().unwrap_or_default();
        KEYWORDS.split(' ').all(|keyword| keyword != first)
            && scopes(scope)
                .take_while(|inner| *inner != base)
                .all(|inner| !self.0.contains(&join(inner, first)))
    }
}
