//! Fuzzes the parser and the compatibility check of JSON Schema. The input is one or two schemas, separated by a zero
//! byte. The second can refer to the first as `first.json`.

use chronik_schema::{Dependency, Format, Schema};

use crate::FuzzOutcome;

/// Checks that printing and parsing again changes nothing, and that both directions of the comparison end.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let text = String::from_utf8_lossy(data);
    let (first_text, second_text) = text.split_once('\0').unwrap_or((&*text, "true"));
    let Ok(first) = Schema::parse(Format::Json, first_text, &[]) else { return FuzzOutcome::Rejected };
    for printed in [first.text(), &first.normalized_text()] {
        let again = Schema::parse(Format::Json, printed, &[]).expect("the printed schema is valid");
        assert_eq!(again.text(), printed);
        assert_eq!(again.incompatibilities(&first), []);
    }
    let reference = Dependency { name: "first.json", text: first_text };
    let Ok(second) = Schema::parse(Format::Json, second_text, &[reference]) else {
        return FuzzOutcome::Rejected;
    };
    first.incompatibilities(&second);
    second.incompatibilities(&first);
    FuzzOutcome::Accepted
}

/// Schemas that use most keywords, each with a record that it accepts.
pub(super) const EXAMPLES: [(&str, &str); 4] = [
    (
        r##"{"properties":{"a":{"anyOf":[{"$ref":"#"},{"type":"null"}]},"b":{"enum":[1,"x"],"default":1}},
            "patternProperties":{"^c(?!d)":{"pattern":"^a+$"}},"additionalProperties":false,"required":["b"]}"##,
        r#"{"a":{"a":null,"b":"x"},"b":1,"c":"aa"}"#,
    ),
    (
        r##"{"$schema":"http://json-schema.org/draft-04/schema#","items":[{"$ref":"#n"}],"uniqueItems":true,
            "definitions":{"n":{"id":"#n","minimum":1,"exclusiveMinimum":true,"multipleOf":0.5}}}"##,
        "[1.5,[],{}]",
    ),
    (
        r##"{"$schema":"https://json-schema.org/draft/2020-12/schema","$dynamicAnchor":"t","maxContains":2,
            "prefixItems":[{"$dynamicRef":"#t"}],"contains":{"const":2},"unevaluatedItems":{"maxLength":3}}"##,
        r#"[[2],2,"abc"]"#,
    ),
    (
        r#"{"if":{"required":["a"]},"then":{"oneOf":[{"minProperties":2},false]},"not":{"type":"string"},
            "allOf":[{"dependencies":{"a":["b"],"b":{"propertyNames":{"minLength":1}}}}]}"#,
        r#"{"a":1,"b":2}"#,
    ),
];

/// Returns each example paired with itself, so that a mutation makes a small difference, and with a reference to it.
pub fn seeds() -> Vec<Vec<u8>> {
    let pairs = |schema| {
        [schema, r#"{"$ref":"first.json"}"#].map(|second| format!("{schema}\0{second}").into_bytes())
    };
    EXAMPLES.into_iter().flat_map(|(schema, _)| pairs(schema)).collect()
}
