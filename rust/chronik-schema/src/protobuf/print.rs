//! Prints a linked file as `.proto` text. The text is part of a schema's identity (its guid), so a change of the
//! layout gives registered schemas new versions.
//!
//! Messages keep their indexes, by which records refer to them. Maps and groups declare a message implicitly, so the
//! explicit messages of a scope are interleaved with its fields.

use std::cell::OnceCell;
use std::collections::{HashSet, VecDeque};

use prost_reflect::prost_types::FieldDescriptorProto;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::{
    DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor, Kind, MessageDescriptor,
    OneofDescriptor, ServiceDescriptor, Syntax, Value,
};

use super::link::LinkedFile;
use super::literals;
use super::names::{self, Symbols};

const LAST_FIELD_NUMBER: i32 = (1 << 29) - 1;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// Declarations in the order given, with the shortest type names.
    Stored,
    /// Imports, options, fields and ranges sorted, with fully qualified type names.
    Normalized,
    /// For comparisons only: normalized, with extensions sorted and with the explicit messages after all fields. That
    /// can change the indexes of messages, but Java clients print every file so.
    Canonical,
}

pub(super) fn print(linked: &LinkedFile, style: Style) -> String {
    let symbols = Symbols::new(linked.file.parent_pool());
    let mut printer =
        Printer { linked, style, symbols, descriptor: OnceCell::new(), text: String::new(), depth: 0 };
    printer.file();
    printer.text
}

/// A field or an extension.
struct Field {
    proto: FieldDescriptorProto,
    kind: Kind,
    options: DynamicMessage,
    default: Option<Value>,
    oneof: Option<OneofDescriptor>,
    /// The message that the field declares, if it is a map or a group.
    declares: Option<MessageDescriptor>,
}

impl Field {
    fn of_member(field: &FieldDescriptor) -> Self {
        let (proto, kind) = (field.field_descriptor_proto().clone(), field.kind());
        let is_own_entry = |entry: &MessageDescriptor| {
            field.is_map()
                && entry.full_name()
                    == names::join(field.parent_message().full_name(), &names::of_map_entry(field.name()))
        };
        Self {
            declares: kind.as_message().filter(|message| field.is_group() || is_own_entry(message)).cloned(),
            default: proto.default_value.is_some().then(|| field.default_value()),
            oneof: field.containing_oneof().filter(|_| !proto.proto3_optional()),
            options: field.options(),
            proto,
            kind,
        }
    }

    fn of_extension(field: &ExtensionDescriptor) -> Self {
        let (proto, kind) = (field.field_descriptor_proto().clone(), field.kind());
        Self {
            declares: kind.as_message().filter(|_| field.is_group()).cloned(),
            default: proto.default_value.is_some().then(|| field.default_value()),
            oneof: None,
            options: field.options(),
            proto,
            kind,
        }
    }
}

/// Declarations that are printed as one unit.
enum Block {
    Field(Box<Field>),
    Oneof(OneofDescriptor, Vec<Field>),
    Extend(Vec<Field>),
}

impl Block {
    fn declared(&self) -> impl Iterator<Item = &MessageDescriptor> {
        let fields = match self {
            Self::Field(field) => std::slice::from_ref(&**field),
            Self::Oneof(_, fields) | Self::Extend(fields) => fields.as_slice(),
        };
        fields.iter().filter_map(|field| field.declares.as_ref())
    }

    /// Groups adjacent extensions of the same message. A group gets its own block, so that messages can precede it.
    fn of_extensions(extensions: impl Iterator<Item = ExtensionDescriptor>, style: Style) -> Vec<Self> {
        let mut extensions: Vec<_> = extensions.map(|extension| Field::of_extension(&extension)).collect();
        if style == Style::Canonical {
            extensions.sort_by_cached_key(|field| (field.proto.extendee.clone(), field.proto.number));
        }
        let mut blocks = Vec::new();
        for field in extensions {
            match blocks.last_mut() {
                Some(Self::Extend(fields))
                    if fields[0].proto.extendee == field.proto.extendee && field.declares.is_none() =>
                {
                    fields.push(field);
                }
                _ => blocks.push(Self::Extend(vec![field])),
            }
        }
        blocks
    }

    /// The index of the first message that the block declares.
    fn first_index(&self) -> Option<i32> {
        self.declared().next().and_then(|message| message.path().last().copied())
    }
}

struct Printer<'a> {
    linked: &'a LinkedFile,
    style: Style,
    symbols: Symbols,
    /// Needed only for the options of extension ranges, for which `prost-reflect` has no accessor.
    descriptor: OnceCell<DynamicMessage>,
    text: String,
    depth: usize,
}

impl Printer<'_> {
    fn line(&mut self, line: &str) {
        self.text.extend(std::iter::repeat_n("  ", self.depth).chain([line, "\n"]));
    }

    /// Separates top-level sections.
    fn gap(&mut self) {
        if self.depth == 0 {
            self.text.push('\n');
        }
    }

    fn braces(&mut self, head: &str, body: impl FnOnce(&mut Self)) {
        self.gap();
        self.line(&format!("{head} {{"));
        self.depth += 1;
        body(self);
        self.depth -= 1;
        self.line("}");
    }

    fn sorted<T: Ord>(&self, items: impl Iterator<Item = T>) -> Vec<T> {
        let mut items: Vec<T> = items.collect();
        if self.style != Style::Stored {
            items.sort();
        }
        items
    }

    fn file(&mut self) {
        let LinkedFile { file, imports, public_imports } = self.linked;
        let package = file.package_name();
        self.line(if file.syntax() == Syntax::Proto3 {
            r#"syntax = "proto3";"#
        } else {
            r#"syntax = "proto2";"#
        });
        if !package.is_empty() {
            self.line(&format!("package {package};"));
        }
        if !imports.is_empty() {
            self.gap();
        }
        for (name, index) in self.sorted(imports.iter().zip(0..)) {
            let modifier = if public_imports.contains(&index) {
                "public "
            } else if file.file_descriptor_proto().weak_dependency.contains(&index) {
                "weak "
            } else {
                ""
            };
            self.line(&format!("import {modifier}{};", literals::string(name)));
        }
        self.option_statements(&file.options(), package);
        self.blocks_and_messages(
            package,
            Block::of_extensions(file.extensions(), self.style),
            file.messages(),
        );
        file.enums().for_each(|enumeration| self.enumeration(&enumeration));
        file.services().for_each(|service| self.service(&service));
    }

    /// Each option as `name = value`.
    fn options(&self, options: &DynamicMessage, scope: &str) -> Vec<String> {
        let standard = options.fields().map(|(field, value)| (field.name().to_owned(), field.kind(), value));
        let custom = options.extensions().map(|(extension, value)| {
            (format!("({})", self.symbols.absolute(extension.full_name(), scope)), extension.kind(), value)
        });
        let mut options: Vec<_> = standard.chain(custom).collect();
        if self.style != Style::Stored {
            options.sort_by(|a, b| a.0.cmp(&b.0));
        }
        let assignments = options.into_iter().flat_map(|(name, kind, value)| {
            // The parser accepts an infinite option only as a number that overflows.
            literals::of_value(value, &kind).into_iter().map(move |literal| match literal.as_str() {
                "inf" | "-inf" if kind.as_enum().is_none() => {
                    format!("{name} = {}", literal.replace("inf", "1e999"))
                }
                _ => format!("{name} = {literal}"),
            })
        });
        assignments.collect()
    }

    fn option_statements(&mut self, options: &DynamicMessage, scope: &str) {
        let options = self.options(options, scope);
        if !options.is_empty() {
            self.gap();
        }
        options.iter().for_each(|option| self.line(&format!("option {option};")));
    }

    fn type_name(&self, kind: &Kind, scope: &str) -> String {
        let name = names::of_kind(kind);
        if matches!(kind, Kind::Message(_) | Kind::Enum(_)) {
            self.reference(name, scope)
        } else {
            name.to_owned()
        }
    }

    fn reference(&self, full_name: &str, scope: &str) -> String {
        match self.style {
            Style::Stored => self.symbols.relative(full_name, self.linked.file.package_name(), scope),
            Style::Normalized | Style::Canonical => format!(".{full_name}"),
        }
    }

    fn blocks_and_messages(
        &mut self,
        scope: &str,
        blocks: Vec<Block>,
        messages: impl Iterator<Item = MessageDescriptor>,
    ) {
        let implicit: HashSet<&str> =
            blocks.iter().flat_map(Block::declared).map(MessageDescriptor::name).collect();
        let mut explicit: VecDeque<_> =
            messages.enumerate().filter(|(_, message)| !implicit.contains(message.name())).collect();
        let mut next_index = 0;
        for block in &blocks {
            let declared = if self.style == Style::Canonical { 0 } else { block.declared().count() };
            while declared > 0
                && let Some((_, message)) = explicit.pop_front_if(|(index, _)| *index <= next_index)
            {
                self.message(&message);
                next_index += 1;
            }
            next_index += declared;
            match block {
                Block::Field(field) => self.field(field, scope),
                Block::Oneof(oneof, fields) => self.braces(&format!("oneof {}", oneof.name()), |printer| {
                    printer.option_statements(&oneof.options(), scope);
                    fields.iter().for_each(|field| printer.field(field, scope));
                }),
                Block::Extend(fields) => {
                    let extendee = self.reference(fields[0].proto.extendee().trim_start_matches('.'), scope);
                    self.braces(&format!("extend {extendee}"), |printer| {
                        fields.iter().for_each(|field| printer.field(field, scope));
                    });
                }
            }
        }
        explicit.iter().for_each(|(_, message)| self.message(message));
    }

    fn message(&mut self, message: &MessageDescriptor) {
        self.braces(&format!("message {}", message.name()), |printer| printer.message_body(message));
    }

    fn message_body(&mut self, message: &MessageDescriptor) {
        let (scope, proto) = (message.full_name(), message.descriptor_proto());
        self.option_statements(&message.options(), scope);
        let ranges = proto.reserved_range.iter().map(|range| (range.start(), range.end() - 1));
        self.reserved(ranges, LAST_FIELD_NUMBER, &proto.reserved_name);
        let ranges = proto
            .extension_range
            .iter()
            .enumerate()
            .map(|(index, range)| (range.start(), range.end() - 1, index));
        for (first, last, index) in self.sorted(ranges) {
            let options = proto.extension_range[index]
                .options
                .as_ref()
                .and_then(|_| self.range_options(message, index));
            let options = options.map(|options| self.options(&options, scope)).unwrap_or_default();
            self.line(&format!(
                "extensions {}{};",
                range(first, last, LAST_FIELD_NUMBER),
                brackets(&options)
            ));
        }
        self.blocks_and_messages(scope, self.blocks(message), message.child_messages());
        message.child_enums().for_each(|enumeration| self.enumeration(&enumeration));
    }

    /// The fields, with each oneof in the place of its first field, and the extensions.
    fn blocks(&self, message: &MessageDescriptor) -> Vec<Block> {
        let numbers =
            self.sorted(message.descriptor_proto().field.iter().map(|field| field.number().unsigned_abs()));
        let mut blocks = Vec::new();
        let mut oneof_blocks = vec![None; message.oneofs().len()];
        for field in numbers.into_iter().filter_map(|number| message.get_field(number)) {
            let field = Field::of_member(&field);
            let Some(oneof) = field.oneof.clone() else {
                blocks.push(Block::Field(Box::new(field)));
                continue;
            };
            let at = *oneof_blocks[field.proto.oneof_index() as usize].get_or_insert(blocks.len());
            match blocks.get_mut(at) {
                Some(Block::Oneof(_, fields)) => fields.push(field),
                _ => blocks.push(Block::Oneof(oneof, vec![field])),
            }
        }
        // An extension that is a group goes before the fields that declare later messages.
        let mut extensions =
            Block::of_extensions(message.child_extensions(), self.style).into_iter().collect::<VecDeque<_>>();
        let mut merged = Vec::new();
        for block in blocks {
            if let Some(index) = block.first_index().filter(|_| self.style == Style::Stored) {
                let last =
                    extensions.iter().rposition(|block| block.first_index().is_some_and(|own| own < index));
                merged.extend(extensions.drain(..last.map_or(0, |last| last + 1)));
            }
            merged.push(block);
        }
        merged.extend(extensions);
        merged
    }

    fn range_options(&self, message: &MessageDescriptor, index: usize) -> Option<DynamicMessage> {
        let mut element = self.descriptor.get_or_init(|| self.linked.descriptor());
        let steps = message.path().chunks(2).map(|step| (step[0].unsigned_abs(), step[1] as usize));
        // 5 is the number of `DescriptorProto.extension_range`.
        for (number, index) in steps.chain([(5, index)]) {
            element = element
                .fields()
                .find(|(field, _)| field.number() == number)?
                .1
                .as_list()?
                .get(index)?
                .as_message()?;
        }
        element.get_field_by_name("options")?.as_message().cloned()
    }

    fn field(&mut self, field: &Field, scope: &str) {
        let proto = &field.proto;
        let is_proto2 = self.linked.file.syntax() == Syntax::Proto2;
        let label = match proto.label() {
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional if field.oneof.is_none() && (is_proto2 || proto.proto3_optional()) => "optional ",
            Label::Optional => "",
        };
        let mut options = Vec::new();
        if let Some(default) = &field.default {
            options.push(format!("default = {}", literals::of_value(default, &field.kind).concat()));
        }
        if proto.extendee.is_none()
            && proto.json_name.as_ref().is_some_and(|name| *name != names::camel_case(proto.name()))
        {
            options.push(format!("json_name = {}", literals::string(proto.json_name())));
        }
        options.extend(self.options(&field.options, scope));
        let (name, tail) = (proto.name(), format!("= {}{}", proto.number(), brackets(&options)));
        match &field.declares {
            Some(group) if proto.r#type() == Type::Group => {
                self.braces(&format!("{label}group {} {tail}", group.name()), |printer| {
                    printer.message_body(group)
                });
            }
            Some(entry) => {
                let key = self.type_name(&entry.map_entry_key_field().kind(), scope);
                let value = self.type_name(&entry.map_entry_value_field().kind(), entry.full_name());
                self.line(&format!("map<{key}, {value}> {name} {tail};"));
            }
            None => self.line(&format!("{label}{} {name} {tail};", self.type_name(&field.kind, scope))),
        }
    }

    /// `ranges` are inclusive.
    fn reserved(&mut self, ranges: impl Iterator<Item = (i32, i32)>, max: i32, names: &[String]) {
        let ranges: Vec<_> =
            self.sorted(ranges).into_iter().map(|(first, last)| range(first, last, max)).collect();
        let names = self.sorted(names.iter().map(|name| literals::string(name)));
        for items in [ranges, names].iter().filter(|items| !items.is_empty()) {
            self.line(&format!("reserved {};", items.join(", ")));
        }
    }

    /// Values keep their order even when normalized, because the first is the default.
    fn enumeration(&mut self, enumeration: &EnumDescriptor) {
        let (scope, proto) = (enumeration.full_name(), enumeration.enum_descriptor_proto());
        self.braces(&format!("enum {}", enumeration.name()), |printer| {
            printer.option_statements(&enumeration.options(), scope);
            let ranges = proto.reserved_range.iter().map(|range| (range.start(), range.end()));
            printer.reserved(ranges, i32::MAX, &proto.reserved_name);
            for value in proto.value.iter().filter_map(|value| enumeration.get_value_by_name(value.name())) {
                let options = brackets(&printer.options(&value.options(), scope));
                printer.line(&format!("{} = {}{options};", value.name(), value.number()));
            }
        });
    }

    fn service(&mut self, service: &ServiceDescriptor) {
        let scope = service.full_name();
        self.braces(&format!("service {}", service.name()), |printer| {
            printer.option_statements(&service.options(), scope);
            for method in service.methods() {
                let [input, output] = [
                    (method.is_client_streaming(), method.input()),
                    (method.is_server_streaming(), method.output()),
                ]
                .map(|(is_stream, message)| {
                    format!(
                        "{}{}",
                        if is_stream { "stream " } else { "" },
                        printer.reference(message.full_name(), scope)
                    )
                });
                let head = format!("rpc {}({input}) returns ({output})", method.name());
                if printer.options(&method.options(), scope).is_empty() {
                    printer.line(&format!("{head};"));
                } else {
                    printer.braces(&head, |printer| printer.option_statements(&method.options(), scope));
                }
            }
        });
    }
}

fn range(first: i32, last: i32, max: i32) -> String {
    if first == last {
        first.to_string()
    } else if last == max || last > max && last == i32::MAX - 1 {
        // A message set allows larger field numbers, so its keyword `max` stands for `i32::MAX - 1`.
        format!("{first} to max")
    } else {
        format!("{first} to {last}")
    }
}

fn brackets(options: &[String]) -> String {
    if options.is_empty() { String::new() } else { format!(" [{}]", options.join(", ")) }
}
