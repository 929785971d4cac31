//! The values of options and defaults as `.proto` text.

use prost_reflect::{DynamicMessage, Kind, Value};

use super::names;

pub(super) fn string(text: &str) -> String {
    let escape = |c: char| match u8::try_from(c) {
        Ok(byte) if byte.is_ascii() => escaped(byte),
        _ => c.to_string(),
    };
    format!("\"{}\"", text.chars().map(escape).collect::<String>())
}

fn escaped(byte: u8) -> String {
    match byte {
        b'"' | b'\\' => format!("\\{}", char::from(byte)),
        b'\n' => "\\n".to_owned(),
        b' '..=b'~' => char::from(byte).to_string(),
        _ => format!("\\{byte:03o}"),
    }
}

/// One literal for a singular value, and one for each item of a list or a map.
pub(super) fn of_value(value: &Value, kind: &Kind) -> Vec<String> {
    let literal = match value {
        Value::List(items) => return items.iter().flat_map(|item| of_value(item, kind)).collect(),
        Value::Map(entries) => {
            let value_kind =
                kind.as_message().map_or(Kind::Bytes, |entry| entry.map_entry_value_field().kind());
            let mut entries: Vec<_> = entries.iter().collect();
            entries.sort_by_key(|(key, _)| *key);
            let entries = entries.into_iter().map(|(key, value)| {
                let key = of_value(&key.clone().into(), kind).concat();
                format!("{{ key: {key} value: {} }}", of_value(value, &value_kind).concat())
            });
            return entries.collect();
        }
        Value::Bool(value) => value.to_string(),
        Value::I32(value) => value.to_string(),
        Value::I64(value) => value.to_string(),
        Value::U32(value) => value.to_string(),
        Value::U64(value) => value.to_string(),
        Value::F32(value) => format!("{value:?}").to_ascii_lowercase(),
        Value::F64(value) => format!("{value:?}").to_ascii_lowercase(),
        Value::String(text) => string(text),
        Value::Bytes(bytes) => format!("\"{}\"", bytes.iter().copied().map(escaped).collect::<String>()),
        Value::EnumNumber(number) => {
            names::of_enum_value(kind, *number).unwrap_or_else(|| number.to_string())
        }
        Value::Message(message) => aggregate(message),
    };
    vec![literal]
}

/// A message in text format. The formatter of `prost-reflect` writes maps in random order.
fn aggregate(message: &DynamicMessage) -> String {
    let mut text = "{".to_owned();
    let mut write = |name: &str, value, kind: &Kind| {
        text.extend(of_value(value, kind).iter().map(|literal| format!(" {name}: {literal}")));
    };
    for (field, value) in message.fields() {
        let kind = field.kind();
        let group = kind.as_message().filter(|_| field.is_group());
        write(group.map_or(field.name(), |group| group.name()), value, &kind);
    }
    for (extension, value) in message.extensions() {
        write(&format!("[{}]", extension.full_name()), value, &extension.kind());
    }
    text + " }"
}
