//! Reads the configuration file into a flat map from each key to its text and line number. The file is TOML, or a
//! properties file of Kafka's.
//!
//! In TOML, three layouts are accepted: top-level keys, keys under `[cluster]`, and the tables `[bind]` and
//! `[advertise]`. The prefix `cluster.` is dropped from every key, so the layouts can be mixed. The values
//! are parsed later, in `settings`, together with flags and environment variables.

use std::collections::BTreeMap;

use chronik_node::config_catalogue;
use chronik_node::config_catalogue::{did_you_mean, misspelt_among, nearest_among};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::findings::Findings;
use crate::properties::{self, MalformedEscape, Property};
use crate::{catalogue, misplaced};

/// Keys of a `[[peers]]` table.
const PEER_KEYS: &[&str] = &["id", "addr", "raft_port", "kafka", "raft"];

/// A value in the configuration file, and its location.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FileValue {
    /// The value without quotes.
    pub(crate) text: String,
    /// The location, as `file:line`.
    pub(crate) location: String,
}

/// One `[[peers]]` table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PeerTable {
    /// The location of the table header, as `file:line`.
    pub(crate) location: String,
    /// The values of the supported keys.
    pub(crate) values: BTreeMap<&'static str, FileValue>,
}

/// The recognized contents of a configuration file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ConfigFile {
    /// The values of the keys in the catalogue. A list is joined with commas.
    pub(crate) values: BTreeMap<&'static str, FileValue>,
    /// The values of keys in a variant spelling, such as `node-id` or `nodeId`, by their canonical key.
    pub(crate) variant_spellings: BTreeMap<&'static str, FileValue>,
    /// The members of the cluster.
    pub(crate) peers: Vec<PeerTable>,
    /// The `[config]` table: broker settings under their Kafka names.
    pub(crate) kafka_config: BTreeMap<String, FileValue>,
    /// The entries of a properties file, in order. All other fields are then empty.
    pub(crate) properties: Vec<(String, FileValue)>,
    /// Whether the file has a syntax error, so that its contents are unknown.
    pub(crate) is_malformed: bool,
}

impl ConfigFile {
    /// Parses `text`. `name` is the file name to use in messages. Syntax errors and keys that are duplicate,
    /// misspelt or misplaced are recorded as errors, and other unknown keys as warnings.
    pub(crate) fn parse(name: &str, text: &str, findings: &mut Findings) -> ConfigFile {
        let (table, errors) = DeTable::parse_recoverable(text);
        if is_properties_file(name, text, !errors.is_empty()) {
            return ConfigFile::parse_properties(name, text, findings);
        }
        if !errors.is_empty() && looks_like_kafka_properties(text) {
            let remedy = "give it the extension .properties, or put its settings into a [config] table";
            findings.error(name, format!("this looks like Kafka's server.properties; {remedy}"));
        }
        let reader = TomlReader { name, text };
        for error in &errors {
            let offset = error.span().map_or(0, |span| span.start);
            let cause =
                reader.diagnose_pasted_character(offset).unwrap_or_else(|| first_line(error.message()));
            findings.error(reader.location(offset), format!("not valid TOML: {cause}"));
        }
        let mut file = ConfigFile { is_malformed: !errors.is_empty(), ..ConfigFile::default() };
        if errors.is_empty() {
            reader.read_table("", table.get_ref(), &mut file, findings);
            reader.reject_misplaced_security_settings("", table.get_ref(), findings);
        }
        for (key, variant) in &file.variant_spellings {
            if let Some(canonical) = file.values.get(key) {
                findings.error(
                    &variant.location,
                    format!("{key} is already set at {}; keep only one", canonical.location),
                );
            }
        }
        file
    }

    fn parse_properties(name: &str, text: &str, findings: &mut Findings) -> ConfigFile {
        let entry = |Property { name: key, value, line }| {
            (key, FileValue { text: value, location: format!("{name}:{line}") })
        };
        match properties::parse(text) {
            Ok(entries) => {
                ConfigFile { properties: entries.into_iter().map(entry).collect(), ..ConfigFile::default() }
            }
            Err(MalformedEscape { line }) => {
                findings.error(format!("{name}:{line}"), MalformedEscape::MESSAGE);
                ConfigFile { is_malformed: true, ..ConfigFile::default() }
            }
        }
    }
}

/// Decides the format by the extension, and without a known one by the contents. Earlier releases read TOML under
/// any name, so valid TOML with the server's own keys stays TOML.
fn is_properties_file(name: &str, text: &str, has_toml_errors: bool) -> bool {
    match name.rsplit_once('.').map(|(_, extension)| extension.to_lowercase()).as_deref() {
        Some("toml") => false,
        Some("properties") => has_toml_errors || !has_own_keys(text),
        _ => has_toml_errors && looks_like_kafka_properties(text),
    }
}

fn looks_like_kafka_properties(text: &str) -> bool {
    !has_own_keys(text) && leading_words(text).any(|word| config_catalogue::broker_key(word).is_some())
}

/// Whether a line is a table header or sets one of the server's own keys.
fn has_own_keys(text: &str) -> bool {
    leading_words(text)
        .any(|word| word.starts_with('[') || find_key_in_any_spelling(word, catalogue::keys()).is_some())
}

fn leading_words(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter_map(|line| line.trim_start().split(['=', ':', ' ', '\t']).next())
}

struct TomlReader<'a> {
    name: &'a str,
    text: &'a str,
}

impl TomlReader<'_> {
    fn location(&self, offset: usize) -> String {
        let before = self.text.get(..offset).unwrap_or(self.text);
        format!("{}:{}", self.name, before.matches('\n').count() + 1)
    }

    /// Returns an explanation if the line at `offset` contains an invisible space or a typographic quote.
    /// Such characters come from text that was pasted from a web page or a word processor.
    fn diagnose_pasted_character(&self, offset: usize) -> Option<&'static str> {
        let start = self.text.get(..offset)?.rfind('\n').map_or(0, |end| end + 1);
        let line = first_line(&self.text[start..]);
        line.split('#').next()?.chars().find_map(|character| match character {
            '\u{a0}' | '\u{202f}' | '\u{200b}' => {
                Some("the line contains a non-breaking or zero-width space; retype it")
            }
            '“' | '”' | '„' | '‘' | '’' => {
                Some("the line contains typographic quotes; use straight quotes")
            }
            _ => None,
        })
    }

    fn read_table(&self, prefix: &str, table: &DeTable<'_>, file: &mut ConfigFile, findings: &mut Findings) {
        for (key, value) in table {
            let full_key = format!("{prefix}{}", key.get_ref());
            // Apart from `[config]`, supported tables are one level deep. Deeper tables are reported as
            // unknown keys.
            let location = self.location(key.span().start);
            match value.get_ref() {
                DeValue::Table(inner) if full_key == "cluster" => self.read_table("", inner, file, findings),
                DeValue::Table(inner) if full_key == "config" => {
                    self.read_kafka_config("", inner, file, findings)
                }
                DeValue::Table(inner) if ["bind", "advertise", "defaults"].contains(&full_key.as_str()) => {
                    self.read_table(&format!("{full_key}."), inner, file, findings);
                }
                DeValue::Array(peers) if full_key == "peers" => {
                    if !file.peers.is_empty() {
                        findings.error(&location, "peers are listed twice; keep one of the lists");
                    }
                    for peer in peers.iter() {
                        self.read_peer(peer, file, findings);
                    }
                }
                _ if ["bind", "advertise"].contains(&full_key.as_str()) => {
                    let remedy = format!("write [{full_key}], and kafka = \"HOST:PORT\" below it");
                    findings.error(location, format!("{full_key} must be a table; {remedy}"));
                }
                _ if full_key == "peers" => {
                    findings.error(location, "peers must be [[peers]] tables, one per node");
                }
                raw_value => self.read_value(full_key, location, raw_value, file, findings),
            }
        }
    }

    /// Rejects security settings outside `[config]`, because ignoring them would leave a protection disabled.
    fn reject_misplaced_security_settings(&self, prefix: &str, table: &DeTable<'_>, findings: &mut Findings) {
        for (key, value) in table {
            let (path, value) = (format!("{prefix}{}", key.get_ref()), value.get_ref());
            if let Some(text) = scalar_text(value).or_else(|| array_as_comma_list(value)) {
                if let Some(name) = misplaced::find_security_setting(&path, &text) {
                    let location = self.location(key.span().start);
                    findings.warnings.retain(|warning| warning.location != location);
                    findings.errors.retain(|error| error.location != location);
                    findings.error(
                        location,
                        format!("{name} is a security setting; move it to the [config] table"),
                    );
                }
            } else if path.trim_start_matches("cluster.") != "config" {
                let elements =
                    value.as_array().into_iter().flat_map(|array| array.iter().map(Spanned::get_ref));
                for inner in elements.chain([value]).filter_map(DeValue::as_table) {
                    self.reject_misplaced_security_settings(&format!("{path}."), inner, findings);
                }
            }
        }
    }

    /// Returns the Kafka setting names, with their locations, that match a key or the keys nested under it.
    /// TOML parses an unquoted name with dots as nested tables.
    fn find_kafka_settings(
        &self,
        name: String,
        location: String,
        value: &DeValue<'_>,
    ) -> Vec<(String, String)> {
        let DeValue::Table(inner) = value else {
            return config_catalogue::broker_key(&name).map(|_| (name, location)).into_iter().collect();
        };
        let search_entry = |(key, value): (&Spanned<_>, &Spanned<DeValue<'_>>)| {
            let location = self.location(key.span().start);
            self.find_kafka_settings(format!("{name}.{}", key.get_ref()), location, value.get_ref())
        };
        inner.iter().flat_map(search_entry).collect()
    }

    fn read_value(
        &self,
        key: String,
        location: String,
        value: &DeValue<'_>,
        file: &mut ConfigFile,
        findings: &mut Findings,
    ) {
        let known = catalogue::keys().find(|known| *known == key);
        if known.is_none() || value.is_table() {
            let misplaced = self.find_kafka_settings(key.clone(), location.clone(), value);
            if !misplaced.is_empty() {
                for (name, location) in misplaced {
                    findings
                        .error(location, format!("{name} is a Kafka setting; move it to the [config] table"));
                }
                return;
            }
        }
        let text_of = |known| {
            let is_list = catalogue::rows().any(|row| row.is_list && row.names.key == Some(known));
            scalar_text(value).or_else(|| array_as_comma_list(value).filter(|_| is_list))
        };
        let Some(known) = known else {
            if let Some((known, text)) = find_key_in_any_spelling(&key, catalogue::keys())
                .and_then(|known| Some((known, text_of(known)?)))
            {
                file.variant_spellings.insert(known, FileValue { text, location });
            } else {
                let all = catalogue::keys().chain(["peers", "cluster", "config", "bind", "advertise"]);
                report_unknown_key(&key, all, location, findings);
            }
            return;
        };
        match text_of(known) {
            Some(text) => {
                let earlier = file.values.insert(known, FileValue { text, location: location.clone() });
                if let Some(earlier) = earlier {
                    findings.error(
                        location,
                        format!("{key} is already set at {}; keep only one", earlier.location),
                    );
                }
            }
            None => findings
                .error(location, format!("{key} must be a single value, but is a TOML {}", value.type_str())),
        }
    }

    fn read_peer(&self, peer: &Spanned<DeValue<'_>>, file: &mut ConfigFile, findings: &mut Findings) {
        let location = self.location(peer.span().start);
        let Some(table) = peer.get_ref().as_table() else {
            findings.error(location, "a peer must be a table with id, addr and raft_port");
            return;
        };
        let mut peer_table = PeerTable { location, values: BTreeMap::new() };
        for (key, value) in table {
            let location = self.location(key.span().start);
            let key = key.get_ref().as_ref();
            match (find_key_in_any_spelling(key, PEER_KEYS.iter().copied()), scalar_text(value.get_ref())) {
                (Some(known), Some(text)) if known == key || !peer_table.values.contains_key(known) => {
                    peer_table.values.insert(known, FileValue { text, location });
                }
                (Some(known), None) if known == key => {
                    findings.error(location, format!("{known} of a peer must be a single value"));
                }
                _ => report_unknown_peer_key(key, location, findings),
            }
        }
        file.peers.push(peer_table);
    }

    /// Reads the `[config]` table. TOML parses the dots in an unquoted Kafka name as nested tables, so the
    /// quoted and the unquoted form are flattened to the same name.
    fn read_kafka_config(
        &self,
        prefix: &str,
        table: &DeTable<'_>,
        file: &mut ConfigFile,
        findings: &mut Findings,
    ) {
        for (key, value) in table {
            let name = format!("{prefix}{}", key.get_ref());
            let location = self.location(key.span().start);
            if let DeValue::Table(inner) = value.get_ref() {
                self.read_kafka_config(&format!("{name}."), inner, file, findings);
                continue;
            }
            match scalar_text(value.get_ref()).or_else(|| array_as_comma_list(value.get_ref())) {
                Some(text) => {
                    let earlier = file
                        .kafka_config
                        .insert(name.clone(), FileValue { text, location: location.clone() });
                    if let Some(earlier) = earlier {
                        findings.error(
                            location,
                            format!("{name} is already set at {}; keep only one", earlier.location),
                        );
                    }
                }
                None => findings.error(location, format!("{name} must be a value or a list of values")),
            }
        }
    }
}

/// Returns a string, boolean or number as text, or `None` for any other type.
fn scalar_text(value: &DeValue<'_>) -> Option<String> {
    match value {
        DeValue::String(text) => Some(text.to_string()),
        DeValue::Boolean(boolean) => Some(boolean.to_string()),
        DeValue::Float(number) => Some(number.as_str().to_owned()),
        // A number that does not fit in 64 bits is kept as written, so that the setting's parser can quote it
        // in its error.
        DeValue::Integer(number) => Some(match i64::from_str_radix(number.as_str(), number.radix()) {
            Ok(parsed) => parsed.to_string(),
            Err(_) => number.as_str().to_owned(),
        }),
        DeValue::Datetime(_) | DeValue::Array(_) | DeValue::Table(_) => None,
    }
}

/// Returns an array of scalars as a comma-separated list, which is Kafka's list format.
fn array_as_comma_list(value: &DeValue<'_>) -> Option<String> {
    let elements: Option<Vec<String>> =
        value.as_array()?.iter().map(|element| scalar_text(element.get_ref())).collect();
    elements.map(|elements| elements.join(","))
}

/// Returns the known key that equals `key` if case, underscores and dashes are ignored. For example,
/// `node-id`, `nodeId` and `NODE_ID` all match `node_id`.
fn find_key_in_any_spelling(
    key: &str,
    mut known: impl Iterator<Item = &'static str>,
) -> Option<&'static str> {
    let normalize = |key: &str| key.replace(['_', '-'], "").to_ascii_lowercase();
    known.find(|known| normalize(known) == normalize(key))
}

fn report_unknown_peer_key(key: &str, location: String, findings: &mut Findings) {
    if find_key_in_any_spelling(key, catalogue::keys()).is_some() {
        findings.error(
            location,
            format!("{key} follows [[peers]] and belongs to that peer; move it above the first table"),
        );
    } else if ["host", "hostname", "address", "port"].contains(&key) {
        findings.warn(location, format!("unknown key {key:?} is ignored; use addr = \"host:port\""));
    } else {
        report_unknown_key(key, PEER_KEYS.iter().copied(), location, findings);
    }
}

/// A misspelling is an error, because ignoring it would leave the setting at its default.
fn report_unknown_key<'a>(
    key: &str,
    known: impl Iterator<Item = &'a str>,
    location: String,
    findings: &mut Findings,
) {
    let known: Vec<&str> = known.collect();
    let suggestion = did_you_mean(nearest_among(key, known.iter().copied()));
    match misspelt_among(key, known) {
        Some(_) => findings.error(location, format!("unknown key {key:?}{suggestion}")),
        None => findings.warn(location, format!("unknown key {key:?} is ignored{suggestion}")),
    }
}

fn first_line(text: &str) -> &str {
    text.lines().next().unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::findings::Finding;

    fn read(text: &str) -> (ConfigFile, Findings) {
        let mut findings = Findings::default();
        let file = ConfigFile::parse("node.toml", text, &mut findings);
        (file, findings)
    }

    fn value<'a>(file: &'a ConfigFile, key: &str) -> (&'a str, &'a str) {
        let entry = &file.values[key];
        (&entry.text, &entry.location)
    }

    #[test]
    fn flat_and_cluster_layouts_are_equivalent() {
        let flat = "node_id = 1\n[[peers]]\nid = 1\naddr = \"localhost:9092\"\nraft_port = 5001\n";
        let nested = "[cluster]\nnode_id = 1\n[[cluster.peers]]\nid = 1\naddr = \"localhost:9092\"\nraft_port = 5001\n";
        let ((flat, flat_findings), (nested, nested_findings)) = (read(flat), read(nested));
        assert_eq!((flat_findings, nested_findings), (Findings::default(), Findings::default()));
        assert_eq!(value(&flat, "node_id"), ("1", "node.toml:1"));
        assert_eq!(value(&nested, "node_id"), ("1", "node.toml:2"));
        for file in [&flat, &nested] {
            assert_eq!(file.peers[0].values["addr"].text, "localhost:9092");
            assert_eq!(file.peers[0].values["raft_port"].text, "5001");
        }
    }

    #[test]
    fn bind_and_advertise_become_dotted_keys_and_unknown_keys_only_warn() {
        let (file, findings) = read(
            "data_dir = \"/var/lib/chronik\"\n[bind]\nkafka = \"0.0.0.0:9092\"\nwal = \"0.0.0.0:9291\"\n\
             [advertise]\nkafka = \"node1:9092\"\n[gossip]\nport = 7946\n",
        );
        assert!(findings.errors.is_empty(), "{findings:?}");
        let mut locations: Vec<_> =
            findings.warnings.iter().map(|warning| warning.location.as_str()).collect();
        locations.sort_unstable();
        assert_eq!(locations, ["node.toml:4", "node.toml:7"]);
        assert_eq!(value(&file, "bind.kafka"), ("0.0.0.0:9092", "node.toml:3"));
        assert_eq!(value(&file, "advertise.kafka").0, "node1:9092");
    }

    #[test]
    fn kafka_names_may_be_quoted_or_dotted_and_lists_are_joined() {
        let (file, findings) = read(
            "[config]\n\"num.partitions\" = 3\nauto.create.topics.enable = false\n\"log.cleanup.policy\" = \
             [\"delete\", \"compact\"]\n",
        );
        assert_eq!(findings, Findings::default());
        let texts: Vec<_> =
            file.kafka_config.iter().map(|(name, value)| (name.as_str(), value.text.as_str())).collect();
        assert_eq!(
            texts,
            [
                ("auto.create.topics.enable", "false"),
                ("log.cleanup.policy", "delete,compact"),
                ("num.partitions", "3")
            ]
        );
    }

    #[test]
    fn misspelt_and_misplaced_keys_are_errors_and_other_unknown_keys_are_warnings() {
        let (_, findings) = read("nod_id = 1\n\n[[peers]]\ndata_dir = 1\nraft_prt = 5001\n[zebra]\nx = 1\n");
        let texts = |found: &[Finding]| found.iter().map(ToString::to_string).collect::<Vec<_>>();
        assert_eq!(
            texts(&findings.errors),
            [
                "node.toml:1: unknown key \"nod_id\"; did you mean \"node_id\"?",
                "node.toml:4: data_dir follows [[peers]] and belongs to that peer; move it above the first table",
                "node.toml:5: unknown key \"raft_prt\"; did you mean \"raft_port\"?",
            ]
        );
        assert_eq!(texts(&findings.warnings), ["node.toml:6: unknown key \"zebra\" is ignored"]);
    }

    #[test]
    fn a_value_in_place_of_a_table_is_explained() {
        let (_, findings) = read("bind = \"127.0.0.1\"\n");
        assert!(
            findings.errors[0].to_string().starts_with("node.toml:1: bind must be a table; write [bind]")
        );
    }

    #[test]
    fn invalid_toml_and_wrong_value_types_are_errors_with_line_numbers() {
        let (_, findings) = read("node_id = 1\ndata_dir = \n");
        assert_eq!(findings.errors[0].location, "node.toml:2");
        assert!(findings.errors[0].message.starts_with("not valid TOML: "), "{findings:?}");
        let (_, findings) = read("node_id = [1]\npeers = 3\n[cluster]\nrack = \"a\"\nenabled = { x = 1 }\n");
        let locations: Vec<&str> = findings.errors.iter().map(|error| error.location.as_str()).collect();
        assert_eq!(locations.len(), 3);
        for location in ["node.toml:1", "node.toml:2", "node.toml:5"] {
            assert!(locations.contains(&location), "{location} in {locations:?}");
        }
    }

    #[test]
    fn kafka_settings_outside_the_config_table_are_reported() {
        let (file, findings) = read(
            "log.retention.hours = 24\n\"num.partitions\" = 3\n[cluster]\nauto.create.topics.enable = false\n",
        );
        assert_eq!(file, ConfigFile::default());
        let texts = |found: &[Finding]| found.iter().map(ToString::to_string).collect::<Vec<_>>();
        let misplaced = |line: u32, name: &str| {
            format!("node.toml:{line}: {name} is a Kafka setting; move it to the [config] table")
        };
        let mut errors = texts(&findings.errors);
        errors.sort_unstable();
        let expected = [(1, "log.retention.hours"), (2, "num.partitions"), (4, "auto.create.topics.enable")];
        assert_eq!(errors, expected.map(|(line, name)| misplaced(line, name)));
    }

    #[test]
    fn key_set_both_at_top_level_and_under_cluster_is_an_error() {
        let (_, findings) = read("node_id = 1\n[cluster]\nnode_id = 2\n");
        assert_eq!(findings.errors.len(), 1);
        assert!(findings.errors[0].message.contains("node_id is already set at node.toml:"));
    }
}
