//! Generates `docs/reference/settings.md` from the catalogue and tests that it is up to date.

use std::fmt::Write;
use std::path::Path;

use super::security::AUTHENTICATING_CLASSES;
use super::{
    ConfigEffect, ConfigKey, ConfigOwner, ConfigScope, ValueRule, broker_keys, broker_synonyms, group_bounds,
    group_keys, server_keys, topic_keys,
};

const INTRODUCTION: &str = "# Settings

chronik accepts every broker, topic and group setting of Apache Kafka 4.4, and a few of its own that begin with
`chronik.`. The tables describe the settings that have an effect. [The others](#settings-without-effect) are accepted so
that existing configurations keep working. An unknown name or an invalid value is an error.

Broker settings are given at startup:

- in a test, with `chronik.Cluster(config={...})`;
- on a server, in the `[config]` table of the configuration file, with `--set NAME=VALUE`, or in
  [Kafka's `server.properties` or `KAFKA_*` variables](../operating/kafka-configuration.md).

Topic settings, group settings and the broker settings marked as dynamic can be changed while the cluster runs, with
`chronik configs`, `kafka-configs.sh` or any admin client. A topic or group that does not set a value uses the
corresponding broker setting. A broker setting belongs either to its node or to
[the cluster](../concepts/retention.md#cluster-settings).

The defaults in the tables are Kafka's, with a few [differences](../concepts/differences.md).
Two environments override some of them:

- A [server](chronik-server.md#settings) has its own defaults for addresses, directories, the segment size and
  `min.insync.replicas`.
- A test cluster has [defaults that avoid waiting](test-defaults.md).

Some [limits](limits.md), such as those on batches, fetches and connections, apply even if a setting is higher.
";

const RESTRICTED: &str = "
## Settings that can prevent the start

chronik does not implement these settings, and ignoring them would be unsafe. \
A broker with any other value does not start,
and such a topic setting is rejected.

| Name | Applies to | Accepted values |
|---|---|---|
";

const WITHOUT_EFFECT: &str = "
## Settings without effect

chronik validates these settings, stores them and returns them from DescribeConfigs, \
but they do not change its behaviour.
It warns about a broker setting at startup, and about a topic setting in the broker's log. A server also reads
[the KRaft settings](../operating/kafka-configuration.md#node-id-and-peers) and `config.providers`.
";

fn render_page() -> String {
    let mut page = INTRODUCTION.to_owned();
    append_table(&mut page, "Topics", topic_keys(), false);
    append_table(&mut page, "Groups", group_keys(), false);
    append_table(&mut page, "Brokers", broker_keys(), true);
    let resource_types = [("Topics", topic_keys()), ("Groups", group_keys()), ("Brokers", broker_keys())];
    page.push_str(RESTRICTED);
    for (resource_type, keys) in resource_types {
        for key in without_effect(keys) {
            if let Some(values) = restriction(key) {
                let _ = writeln!(page, "| `{}` | {resource_type} | {values} |", key.name);
            }
        }
    }
    page.push_str(WITHOUT_EFFECT);
    for (resource_type, keys) in resource_types {
        let is_listed =
            |key: &&ConfigKey| restriction(key).is_none() && !server_keys::ALL.contains(&key.name);
        let names: Vec<_> = without_effect(keys).filter(is_listed).collect();
        let _ = write!(page, "\n{resource_type}:\n");
        let mut line = String::new();
        for (index, key) in names.iter().enumerate() {
            let end = if index + 1 == names.len() { "." } else { "," };
            let word = format!("`{}`{end}", key.name);
            if line.len() + word.len() > 119 {
                let _ = writeln!(page, "{line}");
                line.clear();
            }
            let _ = write!(line, "{}{word}", if line.is_empty() { "" } else { " " });
        }
        let _ = writeln!(page, "{line}");
    }
    page
}

fn without_effect(keys: &[ConfigKey]) -> impl Iterator<Item = &ConfigKey> {
    keys.iter().filter(|key| key.effect == ConfigEffect::None && !key.is_internal())
}

/// Returns the accepted values of a setting for which Apache Kafka accepts more.
fn restriction(key: &ConfigKey) -> Option<&'static str> {
    if matches!(key.rule, ValueRule::OnlyFalse(_)) {
        Some("`false`")
    } else {
        AUTHENTICATING_CLASSES.contains(&key.name).then_some("empty, or a class in `org.apache.kafka`")
    }
}

fn append_table(page: &mut String, title: &str, keys: &[ConfigKey], shows_scope: bool) {
    let (heading, rule) = if shows_scope { (" Dynamic | Belongs to |", "---|---|") } else { ("", "") };
    let _ = write!(
        page,
        "\n## {title}\n\n| Name | Description | Default | Values |{heading}\n|---|---|---|---|{rule}\n"
    );
    for key in keys.iter().filter(|key| key.effect == ConfigEffect::Implemented && !key.is_internal()) {
        let default = key.default.map_or_else(
            || "none".to_owned(),
            |default| match default {
                "" => "empty".to_owned(),
                default => format!("`{default}`"),
            },
        );
        let dynamic = match (shows_scope, key.scope) {
            (false, _) => "",
            (true, ConfigScope::ReadOnly) => " no |",
            (true, _) => " yes |",
        };
        let owner = match (shows_scope, key.owner) {
            (false, _) => "",
            (true, ConfigOwner::Node) => " node |",
            (true, ConfigOwner::Cluster(_)) => " cluster |",
        };
        let (name, values) = (key.name, uncapitalised(&key.describe_valid_values()));
        let description =
            describe(key).unwrap_or_else(|| panic!("{name} has an effect; describe it in its row"));
        let _ = writeln!(page, "| `{name}` | {description} | {default} | {values} |{dynamic}{owner}");
    }
}

/// If a broker setting is only the default or a bound of another setting, its description refers to that setting.
fn describe(key: &ConfigKey) -> Option<String> {
    let own = key.description.map(str::to_owned);
    own.or_else(|| describe_topic_default(key.name)).or_else(|| describe_group_default_or_bound(key.name))
}

fn describe_topic_default(name: &str) -> Option<String> {
    let key = topic_keys().iter().find(|key| broker_synonyms(key.name).any(|synonym| synonym == name))?;
    Some(format!("The default of the topic setting `{}`.", key.name))
}

fn describe_group_default_or_bound(name: &str) -> Option<String> {
    group_keys().iter().find_map(|key| {
        let bounds = group_bounds(key.name)?;
        let roles = [(Some(bounds.broker), "default"), (bounds.min, "minimum"), (bounds.max, "maximum")];
        let (_, role) = roles.into_iter().find(|(broker_key, _)| *broker_key == Some(name))?;
        Some(format!("The {role} of the group setting `{}`.", key.name))
    })
}

fn uncapitalised(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map(|first| first.to_ascii_lowercase()).into_iter().chain(letters).collect()
}

/// `UPDATE_DOCS=1 cargo test -p chronik-metadata page` regenerates the page.
#[test]
fn settings_page_matches_catalogue() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/settings.md");
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(&path, render_page()).expect("the page is written");
    }
    let written = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        written == render_page(),
        "docs/reference/settings.md is out of date; run UPDATE_DOCS=1 cargo test -p chronik-metadata page"
    );
}
