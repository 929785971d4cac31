//! The topic settings that make a broker validate produced records against the Schema Registry.

/// Which parts of a topic's records are validated, and how.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SchemaValidation {
    /// The strategy for keys, or `None` if keys are not validated.
    pub key: Option<SubjectNameStrategy>,
    /// The strategy for values, or `None` if values are not validated.
    pub value: Option<SubjectNameStrategy>,
    /// Whether the data must also match its schema. Otherwise only the schema id is checked.
    pub checks_content: bool,
}

/// How the subject of a key or value is named.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SubjectNameStrategy {
    /// `TOPIC-key` or `TOPIC-value`.
    Topic,
    /// The full name of the record type.
    Record,
    /// The topic, a hyphen, and the full name of the record type.
    TopicRecord,
}

impl SchemaValidation {
    /// Parses the settings, whose effective values `text` returns. Returns `None` if nothing is validated.
    pub(crate) fn resolve(text: impl Fn(&str) -> Option<String>) -> Option<SchemaValidation> {
        let is_on = |name: &str| text(name).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
        let strategy = |name: &str| SubjectNameStrategy::from_class_name(&text(name).unwrap_or_default());
        let key =
            is_on("confluent.key.schema.validation").then(|| strategy("confluent.key.subject.name.strategy"));
        let value = is_on("confluent.value.schema.validation")
            .then(|| strategy("confluent.value.subject.name.strategy"));
        key.or(value)?;
        Some(SchemaValidation { key, value, checks_content: is_on("chronik.schema.validation.content") })
    }
}

impl SubjectNameStrategy {
    /// Parses the name of a Java class, with or without its package.
    fn from_class_name(name: &str) -> SubjectNameStrategy {
        match name.trim().rsplit('.').next() {
            Some("RecordNameStrategy") => SubjectNameStrategy::Record,
            Some("TopicRecordNameStrategy") => SubjectNameStrategy::TopicRecord,
            _ => SubjectNameStrategy::Topic,
        }
    }
}
