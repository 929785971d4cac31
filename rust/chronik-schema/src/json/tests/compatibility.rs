//! One case for each rule of compatibility.

use serde_json::json;

use super::*;

/// Each case is a narrow schema, a wide one, and the reason why the narrow one cannot read the wide one.
fn assert_widenings(cases: &[(Json, Json, &str)]) {
    for (narrow, wide, kind) in cases {
        assert_eq!(kinds(wide, narrow), [""; 0], "{wide} reads {narrow}");
        assert!(kinds(narrow, wide).contains(kind), "{narrow} reads {wide}: {:?}", kinds(narrow, wide));
    }
}

fn closed(properties: &Json) -> Json {
    json!({"properties": properties, "additionalProperties": false})
}

fn of(name: &str) -> Json {
    json!({"type": name})
}

#[test]
fn bounds_can_only_loosen() {
    for noun in ["imum", "Length", "Items", "Properties"] {
        let (min, max) = (format!("min{noun}"), format!("max{noun}"));
        assert_widenings(&[
            (json!({&min: 2}), json!({&min: 1}), "BOUND_NARROWED"),
            (json!({&max: 1}), json!({&max: 2}), "BOUND_NARROWED"),
            (json!({&min: 1}), json!({}), "BOUND_NARROWED"),
            (json!({&max: 1}), json!({}), "BOUND_NARROWED"),
        ]);
    }
    assert_widenings(&[
        (json!({"exclusiveMinimum": 1}), json!({"minimum": 1.0}), "BOUND_NARROWED"),
        (json!({"maximum": 0.5}), json!({"exclusiveMaximum": 1}), "BOUND_NARROWED"),
        (
            json!({"$schema": DRAFT_4, "maximum": 1, "exclusiveMaximum": true}),
            json!({"maximum": 1}),
            "BOUND_NARROWED",
        ),
        (json!({"maximum": i64::MAX - 1}), json!({"maximum": i64::MAX}), "BOUND_NARROWED"),
    ]);
}

#[test]
fn scalars() {
    assert_widenings(&[
        (of("integer"), of("number"), "TYPE_NARROWED"),
        (of("string"), json!({"type": ["string", "null"]}), "TYPE_NARROWED"),
        (json!(false), json!(true), "TYPE_NARROWED"),
        (json!({"enum": [1]}), json!({"enum": [2, 1.0]}), "ENUM_NARROWED"),
        (json!({"const": "a"}), json!({"enum": ["a", "b"]}), "ENUM_NARROWED"),
        (
            json!({"enum": ["ab"]}),
            json!({"type": "string", "maxLength": 2, "pattern": "^a"}),
            "ENUM_NARROWED",
        ),
        (json!({"pattern": "a"}), json!({}), "PATTERN_CHANGED"),
        (json!({"format": "date"}), json!({}), "FORMAT_CHANGED"),
        (json!({"contentEncoding": "base64"}), json!({}), "FORMAT_CHANGED"),
        (json!({"multipleOf": 6}), json!({"multipleOf": 3}), "MULTIPLE_OF_CHANGED"),
        (json!({"multipleOf": 0.3}), json!({"multipleOf": 0.1}), "MULTIPLE_OF_CHANGED"),
    ]);
    assert_eq!(kinds(&json!({"pattern": "a"}), &json!({"pattern": "b"})), ["PATTERN_CHANGED"]);
}

#[test]
fn objects() {
    let (string, integer) = (of("string"), of("integer"));
    assert_widenings(&[
        (json!({"properties": {"a": string}}), json!({}), "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"),
        (closed(&json!({})), closed(&json!({"a": string})), "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"),
        (closed(&json!({"a": integer})), closed(&json!({"a": of("number")})), "TYPE_NARROWED"),
        (closed(&json!({})), json!({"additionalProperties": string}), "ADDITIONAL_PROPERTIES_NARROWED"),
        (json!({"additionalProperties": string}), json!({}), "ADDITIONAL_PROPERTIES_NARROWED"),
        (
            json!({"additionalProperties": integer}),
            json!({"properties": {"a": of("number")}, "additionalProperties": integer}),
            "TYPE_NARROWED",
        ),
        (
            json!({"patternProperties": {"^a": integer}}),
            json!({"properties": {"ab": integer}}),
            "PATTERN_PROPERTY_ADDED",
        ),
        (json!({"required": ["a", "b"]}), json!({"required": ["b"]}), "REQUIRED_PROPERTY_ADDED"),
        (
            json!({"dependencies": {"a": ["b", "c"]}}),
            json!({"dependencies": {"a": ["b"]}}),
            "DEPENDENCY_ADDED",
        ),
        (
            json!({"dependencies": {"a": {"maxProperties": 1}}}),
            json!({"dependencies": {"a": {"maxProperties": 2}}}),
            "BOUND_NARROWED",
        ),
        (
            json!({"propertyNames": {"maxLength": 1}}),
            json!({"propertyNames": {"maxLength": 2}}),
            "BOUND_NARROWED",
        ),
        (
            json!({"$schema": DRAFT_2020, "unevaluatedProperties": false}),
            json!({"$schema": DRAFT_2020, "properties": {"a": string}, "unevaluatedProperties": false}),
            "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
        ),
        (
            json!({"$schema": DRAFT_2020, "allOf": [{"properties": {"a": true}}], "unevaluatedProperties": false}),
            json!({"$schema": DRAFT_2020, "allOf": [{"properties": {"a": true}}]}),
            "UNEVALUATED_CHANGED",
        ),
    ]);
    assert!(kinds(&json!({"properties": {"a": {"description": "anything"}}}), &json!({})).is_empty());
    let with_default = json!({"properties": {"a": {"type": "string", "default": ""}}, "required": ["a"]});
    assert!(kinds(&with_default, &closed(&json!({}))).is_empty());
}

#[test]
fn arrays() {
    let tuple = |items: Json| json!({"items": items, "additionalItems": false});
    let contains = |max: u64| json!({"$schema": DRAFT_2019, "contains": of("null"), "maxContains": max});
    assert_widenings(&[
        (json!({"items": of("integer")}), json!({"items": of("number")}), "TYPE_NARROWED"),
        (json!({"uniqueItems": true}), json!({"uniqueItems": false}), "UNIQUE_ITEMS_ADDED"),
        (json!({"items": [true, of("null")]}), json!({"items": [true]}), "ITEM_ADDED_TO_OPEN_CONTENT_MODEL"),
        (tuple(json!([true])), tuple(json!([true, of("null")])), "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL"),
        (
            tuple(json!([of("null")])),
            json!({"$schema": DRAFT_2020, "prefixItems": [true], "items": false}),
            "TYPE_NARROWED",
        ),
        (json!({"contains": of("integer")}), json!({"contains": of("number")}), "CONTAINS_NARROWED"),
        (contains(1), contains(2), "CONTAINS_NARROWED"),
    ]);
}

#[test]
fn combinators() {
    let (a, b, c) = (json!({"required": ["a"]}), json!({"required": ["b"]}), json!({"required": ["c"]}));
    let both = json!({"required": ["a", "b"]});
    assert_widenings(&[
        (json!({"anyOf": [a, b]}), json!({"anyOf": [c, b, a]}), "BRANCH_MISSING"),
        (json!({"oneOf": [a, b]}), json!({"oneOf": [c, b, a]}), "BRANCH_MISSING"),
        (json!({"oneOf": [a, b]}), json!({"anyOf": [a, b]}), "COMBINATOR_CHANGED"),
        // The first branch must give up the partner that it finds first.
        (json!({"anyOf": [both, a]}), json!({"anyOf": [a, b]}), "BRANCH_MISSING"),
        (json!({"allOf": [a, b]}), json!({"allOf": [b]}), "REQUIRED_PROPERTY_ADDED"),
        (of("string"), json!({"oneOf": [of("null"), of("string")]}), "TYPE_NARROWED"),
        (json!({"not": of("number")}), json!({"not": of("integer")}), "NOT_EXTENDED"),
        (json!({"if": a, "then": b}), json!({}), "CONDITION_CHANGED"),
        (json!({"if": c, "else": both}), json!({"if": c, "else": a}), "REQUIRED_PROPERTY_ADDED"),
    ]);
    let (list, union) = (json!({"type": ["string", "null"]}), json!({"anyOf": [of("null"), of("string")]}));
    assert!(kinds(&list, &union).is_empty() && kinds(&union, &list).is_empty());
}

#[test]
fn annotations_do_not_count() {
    let annotated = json!({"$id": "urn:a", "title": "A", "description": "d", "default": 1, "javaType": "A"});
    assert!(kinds(&annotated, &json!(true)).is_empty() && kinds(&json!(true), &annotated).is_empty());
}

#[test]
fn recursive_schemas_and_references_are_followed() {
    let list = |name| closed(&json!({"next": {"anyOf": [{"$ref": "#"}, of("null")]}, "value": of(name)}));
    assert_widenings(&[(list("integer"), list("number"), "TYPE_NARROWED")]);

    let with =
        |name| parse_with(&json!({"items": {"$ref": "list.json"}}), &[("list.json", list(name))]).unwrap();
    assert!(with("number").incompatibilities(&with("integer")).is_empty());
    let found = with("integer").incompatibilities(&with("number"));
    assert_eq!(
        found.last().unwrap().to_string(),
        "TYPE_NARROWED at list.json#/properties/value: the writer's schema allows number, but the reader's schema \
         allows integer"
    );
}

#[test]
fn a_new_property_in_an_open_object_has_a_remedy() {
    let found = parse(&json!({"properties": {"a": of("string")}})).incompatibilities(&parse(&json!({})));
    assert_eq!(found[0].path, "#/properties/a");
    assert!(found[0].reason.contains(r#""additionalProperties": false"#));
}

#[test]
fn a_large_union_can_be_reordered() {
    let branches: Vec<Json> = (0..150).map(|number| json!({"const": number})).collect();
    let reversed: Vec<&Json> = branches.iter().rev().collect();
    assert_eq!(kinds(&json!({"oneOf": reversed}), &json!({"oneOf": branches})), [""; 0]);
    assert_eq!(kinds(&json!({"oneOf": branches[1..]}), &json!({"oneOf": branches})), ["BRANCH_MISSING"]);
}
