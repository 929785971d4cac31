//! Which differences between two texts make them different schemas. `avro_recorded.rs` has those of Java's printers.

use chronik_schema::{Dependency, Format, Schema};

/// Whether the texts are equivalent without and with `normalize`.
fn compare(format: Format, texts: [&str; 2], dependencies: &[Dependency<'_>]) -> [bool; 2] {
    let [first, second] = texts.map(|text| Schema::parse(format, text, dependencies).unwrap());
    let results = [false, true].map(|normalize| first.is_equivalent(&second, normalize));
    assert!(!results[1] || (first.may_be_equivalent(texts[1]) && second.may_be_equivalent(texts[0])));
    results
}

#[test]
fn avro_ignores_the_order_of_attributes_and_where_a_type_is_defined() {
    let state = r#"{"type":"enum","name":"State","namespace":"a","doc":"d","symbols":["A"]}"#;
    let record =
        |field: &str| format!(r#"{{"type":"record","name":"a.R","fields":[{{"name":"f",{field}}}]}}"#);
    let is_equivalent = |first: &str, second: &str| {
        let referencing =
            Schema::parse(Format::Avro, &record(first), &[Dependency { name: "a.State", text: state }]);
        referencing.unwrap().is_equivalent(&Schema::parse(Format::Avro, &record(second), &[]).unwrap(), false)
    };
    assert!(is_equivalent(r#""type":"State""#, &format!(r#""type":{state}"#)));
    assert!(!is_equivalent(r#""type":"State""#, &format!(r#""type":{}"#, state.replace("\"d\"", "\"e\""))));
    assert!(is_equivalent(
        r#""type":"int","x":1.0,"y":{"a":1,"b":2}"#,
        r#""y":{"b":2,"a":1},"x":1,"type":"int""#
    ));
    for other in [
        r#""type":"long""#,
        r#""type":{"type":"int","logicalType":"date"}"#,
        r#""type":"int","default":0"#,
        r#""type":"int","doc":"d""#,
        r#""type":"int","aliases":["g"]"#,
        r#""type":"int","order":"ignore""#,
        r#""type":"int","size":1"#,
    ] {
        assert!(!is_equivalent(r#""type":"int""#, other), "{other}");
    }
    let whole = record(r#""type":"int""#);
    assert_eq!(
        compare(Format::Avro, [r#""a.R""#, &whole], &[Dependency { name: "a.R", text: &whole }]),
        [true; 2]
    );
}

#[test]
fn protobuf_ignores_the_position_of_oneofs_and_nested_messages() {
    let (a, b, oneof) =
        ("int32 a = 1;", "map<string, int32> b = 4;", "oneof o { int32 c = 2; int32 d = 3; }");
    let (n, o) = ("message N {}", "message O {}");
    for (members, expected) in [
        ([n, oneof, a, o, b], [true, true]),
        ([b, a, oneof, n, o], [false, true]),
        ([a, b, "oneof o { int32 d = 3; int32 c = 2; }", n, o], [false, true]),
        ([a, b, oneof, o, n], [false, false]),
        (["int32 a = 1 [deprecated = true];", b, oneof, n, o], [false, false]),
    ] {
        let texts = [[a, b, oneof, n, o], members]
            .map(|all| format!("syntax = 'proto3'; message Outer {{ message M {{ {} }} }}", all.concat()));
        assert_eq!(compare(Format::Protobuf, [&texts[0], &texts[1]], &[]), expected, "{members:?}");
    }
}

#[test]
fn json_schema_ignores_how_numbers_and_strings_are_written() {
    let compare = |other| compare(Format::Json, [r#"{"title":"a:b","minimum":1.0}"#, other], &[]);
    assert_eq!(compare(r#"{"title":"a\u003ab","minimum":1}"#), [true, true]);
    assert_eq!(compare(r#"{"minimum":1,"title":"a:b"}"#), [false, true]);
    assert_eq!(compare(r#"{"title":"a:b","minimum":1.5}"#), [false, false]);
}

#[test]
fn a_version_without_the_newest_field_need_not_be_parsed() {
    for (format, field, text) in [
        (Format::Avro, r#"{"name":"added","type":"int"}"#, r#"{"type":"record","name":"R","fields":[@]}"#),
        (Format::Protobuf, "optional int32 added = 1;", "message M { @ }"),
        (Format::Json, r#""added":{}"#, r#"{"properties":{@}}"#),
    ] {
        let new = Schema::parse(format, &text.replace('@', field), &[]).unwrap();
        assert!(!new.may_be_equivalent(&text.replace('@', "")), "{format}");
    }
}
