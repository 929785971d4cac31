//! The memory of a parsed schema follows what it uses, not what it imports.

use chronik_schema::{Dependency, Format, ImportCache, Schema, Value};

fn joined(count: usize, separator: &str, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect::<Vec<_>>().join(separator)
}

/// A reference with 100 types, a schema that uses one of them, and a schema that uses all.
fn texts(format: Format) -> [String; 3] {
    match format {
        Format::Avro => {
            let fields = joined(9, ",", |n| format!(r#"{{"name":"f{n}","type":"int","default":0}}"#));
            let types =
                joined(100, ",", |n| format!(r#"{{"type":"record","name":"T{n}","fields":[{fields}]}}"#));
            let user = |count| {
                let fields = joined(count, ",", |n| format!(r#"{{"name":"t{n}","type":"T{n}"}}"#));
                format!(r#"{{"type":"record","name":"Event","fields":[{fields}]}}"#)
            };
            [format!("[{types}]"), user(1), user(100)]
        }
        Format::Protobuf => {
            let fields = joined(9, " ", |n| format!("int32 f{n} = {};", n + 1));
            let types = joined(100, " ", |n| format!("message T{n} {{ {fields} }}"));
            let user = |count| {
                let fields = joined(count, " ", |n| format!("common.T{n} t{n} = {};", n + 1));
                format!("syntax = 'proto3'; import 'common'; message Event {{ {fields} }}")
            };
            [format!("syntax = 'proto3'; package common; {types}"), user(1), user(100)]
        }
        Format::Json => {
            let fields = joined(9, ",", |n| format!(r#""f{n}":{{"type":"integer"}}"#));
            let types = joined(100, ",", |n| format!(r#""T{n}":{{"properties":{{{fields}}}}}"#));
            let user = |count| {
                let fields = joined(count, ",", |n| format!(r#""t{n}":{{"$ref":"common#/$defs/T{n}"}}"#));
                format!(r#"{{"properties":{{{fields}}}}}"#)
            };
            [format!(r#"{{"$defs":{{{types}}}}}"#), user(1), user(100)]
        }
    }
}

#[test]
fn a_schema_keeps_only_the_imported_types_that_it_uses() {
    for format in Format::ALL {
        let ([common, one, all], cache) = (texts(format), ImportCache::default());
        let dependencies = [Dependency { name: "common", text: &common }];
        let one = Schema::parse_with(format, &one, &dependencies, &cache).unwrap();
        let cached = cache.memory_bytes();
        let all = Schema::parse_with(format, &all, &dependencies, &cache).unwrap();
        assert_eq!((cache.memory_bytes(), cached > 0), (cached, format != Format::Json));
        assert!(10 * one.memory_bytes() < all.memory_bytes(), "{format}: {}", one.memory_bytes());

        let encode = |json| one.encode(None, &Value::from_json(json).unwrap());
        encode(r#"{"t0":{"f8":1}}"#).unwrap();
        assert!(encode(r#"{"t0":{"f8":"text"}}"#).unwrap_err().to_string().contains("t0.f8"));
    }
}

#[test]
fn options_and_extensions_of_imports_work_after_unused_types_are_dropped() {
    let common = "package common; message Base { extensions 10 to 20; } message Unused {} \
                  message Holder { enum E { A = 0; B = 1; } extend Base { optional E e = 10; } }";
    let text = "import 'common'; import 'confluent/meta.proto'; \
                message Event { optional common.Base base = 1 [(confluent.field_meta).doc = 'text']; }";
    let schema =
        Schema::parse(Format::Protobuf, text, &[Dependency { name: "common", text: common }]).unwrap();
    assert_eq!(
        schema.decode(&[0], b"\x0a\x02\x50\x01").unwrap().to_json(),
        r#"{"base":{"[common.Holder.e]":"B"}}"#
    );
    assert!(schema.normalized_text().contains(r#"{ doc: "text" }"#));
    assert!(schema.memory_bytes() < 50_000, "{}", schema.memory_bytes());
}
