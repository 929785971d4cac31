use base64::Engine as _;
use prost::Message as _;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto};

use super::{from_base64, proto3, recorded, try_parse};
use crate::Dependency;

#[track_caller]
fn assert_rejected(text: &str, dependencies: &[Dependency<'_>], expected: &str) {
    let error = try_parse(text, dependencies).map(drop).expect_err(expected).to_string();
    assert!(error.contains(expected), "expected {expected:?} in {error:?}");
}

#[test]
fn errors_have_a_position() {
    for (body, expected) in [
        ("message M { int32 a = ; }", "(line 2, column 23)"),
        ("message M {\n  Missing a = 1;\n}", "'Missing' is not defined (line 3, column 3)"),
        ("message M {\n int32 a = 1;\n int32 b = 1; }", "(line 4, column 12)"),
        (
            "import \"Cargo.toml\";",
            "not found; register that file and add a reference with this name (line 2, column 1)",
        ),
        ("enum E { A = 1; }", "the first value of a proto3 enum must be 0 (line 2, column 1, at E)"),
        ("option (unknown) = 1;", "(line 2, column 1)"),
        ("message M { reserved 1 to 5, 5; }", "the range 5 to 5 is empty or overlaps"),
        ("message M { option map_entry = true; }", "a map entry must have only the fields"),
        ("package google.protobuf; message FileOptions {}", "cannot redefine an options type"),
        ("message M {", "line 2"),
    ] {
        assert_rejected(&proto3(body), &[], expected);
    }
    assert_rejected("// comment\nedition = \"2023\";", &[], "editions are not supported");
    assert_rejected(" ", &[], "the schema is empty");
    assert_rejected("nonsense", &[], "neither .proto text nor a base64 FileDescriptorProto");
}

#[test]
fn errors_in_references_name_the_reference() {
    let dependencies = [
        Dependency { name: "a", text: "import 'b';" },
        Dependency { name: "b", text: "import public 'a';" },
        Dependency { name: "c", text: "\nmessage" },
    ];
    assert_rejected("import 'a';", &dependencies, r#"import "a" is cyclic"#);
    assert_rejected("import 'c';", &dependencies, r#"in reference "c", line 2"#);
}

#[test]
fn nesting_and_size_are_bounded() {
    let option = "import 'google/protobuf/descriptor.proto'; message R { optional R r = 1; } \
                  extend google.protobuf.FileOptions { optional R r = 5000; } option (r)";
    let repeat = |count: usize, item: fn(usize) -> String| (1..=count).map(item).collect::<String>();
    for (text, expected) in [
        ("message M {".repeat(10_000), "nested more than 31"),
        (format!("{option} = {{ {} {} }};", "r {".repeat(10_000), "}".repeat(10_000)), "an option is nested"),
        (format!("{option} = {{ {} }};", "r <".repeat(10_000)), "an option is nested"),
        (format!("{option}{} = {{}};", ".r".repeat(10_000)), "an option is nested"),
        (format!("message {} {{}}", "M".repeat(513)), "longer than 512 bytes"),
        (format!("package a{};", ".a".repeat(32)), "more than 32 parts"),
        (
            format!("message M {{ {} }}", repeat(1_001, |n| format!("reserved {n};"))),
            "more than 1000 reserved",
        ),
        (
            format!("extend M {{ {} }}", repeat(1_001, |n| format!("optional M f{n} = {n};"))),
            "1000 extension fields",
        ),
        (
            format!("enum E {{\n{} }}", repeat(20_000, |n| format!("V{n} = {n};\n"))),
            "more than 20000 declarations",
        ),
    ] {
        assert_rejected(&text, &[], expected);
    }
    let files: Vec<_> = (0..40).map(|n| (n.to_string(), format!("import '{}';", n + 1))).collect();
    let chain: Vec<_> = files.iter().map(|(name, text)| Dependency { name, text }).collect();
    assert_rejected("import '0';", &chain, "32 levels of imports");

    let deepest = format!("{}{}", "message M {".repeat(31), "}".repeat(31));
    let schema = super::parse(&format!("{option}{} = {{}}; {deepest}", ".r".repeat(31)));
    assert_eq!(super::parse(&schema.serialized()).text(), schema.text());
}

#[test]
fn descriptors_that_no_compiler_makes_are_rejected() {
    type Change = fn(&mut FileDescriptorProto);
    let changes: [(Change, &str); 8] = [
        (|file| file.syntax = Some("editions".into()), "editions are not supported"),
        (|file| file.message_type[0].name = Some("A {} message B".into()), "invalid name"),
        (|file| file.public_dependency = vec![-1], "out of range"),
        (|file| file.message_type[0].field[0].oneof_index = Some(7), "oneof"),
        (|file| file.message_type[0].field[0].set_label(Label::Required), "cannot be written as .proto text"),
        (|file| file.message_type[0].field[0].set_type(Type::Group), "the type of a group"),
        (|file| file.message_type[0].field[0].number = Some(-1), "invalid field number"),
        (
            |file| {
                let outer = |inner| DescriptorProto {
                    name: Some("M".into()),
                    nested_type: inner,
                    ..Default::default()
                };
                file.message_type = (0..60).fold(Vec::new(), |inner, _| vec![outer(inner)]);
            },
            "nested more than 32",
        ),
    ];
    for (change, expected) in changes {
        let mut file =
            FileDescriptorProto::decode(from_base64(&recorded("common.proto")).as_slice()).unwrap();
        change(&mut file);
        assert_rejected(
            &base64::engine::general_purpose::STANDARD.encode(file.encode_to_vec()),
            &[],
            expected,
        );
    }
}
