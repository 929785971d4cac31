//! The variables from which the Kafka images of Apache, Confluent and Bitnami read broker settings.

use chronik_node::config_catalogue::{
    ConfigEffect, SettingName, broker_key, broker_keys, nearest_among, server_keys,
};

const PREFIX: &str = "KAFKA_";
/// The prefix of Bitnami's image.
pub(crate) const BITNAMI_PREFIX: &str = "KAFKA_CFG_";

/// Bitnami's variables that are not named after their settings.
const ALIASES: [(&str, &str); 3] = [
    ("KAFKA_CERTIFICATE_PASSWORD", "ssl.keystore.password"),
    ("KAFKA_INITIAL_CONTROLLERS", server_keys::VOTERS),
    ("KAFKA_TLS_CLIENT_AUTH", "ssl.client.auth"),
];

/// The directory in which the images of Apache and Confluent look for the files in [`FILE_VARIABLES`].
pub(crate) const SECRETS_DIRECTORY: &str = "/etc/kafka/secrets";

/// A variable whose value is the name of a file in [`SECRETS_DIRECTORY`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct FileVariable {
    pub(crate) name: &'static str,
    /// The variable that it stands for.
    pub(crate) target: &'static str,
    /// Whether the value of `target` is the contents of the file instead of its path.
    pub(crate) is_contents: bool,
}

/// All variables that name a file.
pub(crate) const FILE_VARIABLES: [FileVariable; 5] = {
    const fn file(name: &'static str, target: &'static str, is_contents: bool) -> FileVariable {
        FileVariable { name, target, is_contents }
    }
    [
        file("KAFKA_SSL_KEYSTORE_FILENAME", "KAFKA_SSL_KEYSTORE_LOCATION", false),
        file("KAFKA_SSL_TRUSTSTORE_FILENAME", "KAFKA_SSL_TRUSTSTORE_LOCATION", false),
        file("KAFKA_SSL_KEYSTORE_CREDENTIALS", "KAFKA_SSL_KEYSTORE_PASSWORD", true),
        file("KAFKA_SSL_KEY_CREDENTIALS", "KAFKA_SSL_KEY_PASSWORD", true),
        file("KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "KAFKA_SSL_TRUSTSTORE_PASSWORD", true),
    ]
};

/// Returns the dotted name for a `KAFKA_*` variable, which need not be a setting, or `None` for any other name.
///
/// One underscore stands for a dot, two for an underscore, and three for a dash.
pub fn setting_name(variable: &str) -> Option<String> {
    if let Some((_, setting)) = ALIASES.iter().find(|(alias, _)| *alias == variable) {
        return Some((*setting).to_owned());
    }
    // Bitnami's variable for the client authentication of one listener.
    if let Some(listener) = variable.strip_circumfix("KAFKA_TLS_", "_CLIENT_AUTH") {
        return Some(format!("listener.name.{}.ssl.client.auth", listener.to_lowercase()));
    }
    let name = variable.strip_prefix(BITNAMI_PREFIX).or_else(|| variable.strip_prefix(PREFIX))?;
    if !name.bytes().all(|byte| matches!(byte, b'A'..=b'Z' | b'0'..=b'9' | b'_' | b'-')) {
        return None;
    }
    let parts: Vec<String> =
        name.replace("___", "-").split("__").map(|part| part.replace('_', ".")).collect();
    Some(parts.join("_").to_lowercase())
}

/// Returns why a broker ignores a variable, or `None` if its setting has an effect.
pub(crate) fn why_without_effect(variable: &str) -> Option<String> {
    let name = setting_name(variable);
    if let Some(key) = name.as_deref().and_then(|name| broker_key(SettingName::parse(name).key)) {
        return (key.effect == ConfigEffect::None).then(|| "it is accepted and ignored".to_owned());
    }
    let prefix = if variable.starts_with(BITNAMI_PREFIX) { BITNAMI_PREFIX } else { PREFIX };
    let name = name.unwrap_or_else(|| variable.to_lowercase().replace('_', "."));
    Some(why_unknown(&name, |setting| format!("{prefix}{}", setting.to_uppercase().replace('.', "_"))))
}

/// Explains a dotted name that is not a broker setting. `spell` writes a setting as the user would have to.
pub(crate) fn why_unknown(name: &str, spell: impl Fn(&str) -> String) -> String {
    let has_word = |words: &[&str]| name.split('.').any(|word| words.contains(&word));
    let reason = match name {
        _ if has_word(&["zookeeper"]) => "chronik does not use ZooKeeper",
        _ if has_word(&["opts", "jmx", "log4j"]) => "chronik does not run on a JVM",
        _ if has_word(&["confluent"]) => "it is a setting of Confluent's products",
        "cluster.id" | "kraft.cluster.id" => "chronik generates the cluster id",
        "inter.broker.protocol.version" | "log.message.format.version" => "Kafka 4.0 removed it",
        "port" | "host.name" => return format!("Kafka 3.0 removed it; use {}", spell("listeners")),
        "advertised.port" | "advertised.host.name" => {
            return format!("Kafka 3.0 removed it; use {}", spell("advertised.listeners"));
        }
        _ => match nearest_among(name, broker_keys().iter().map(|key| key.name)) {
            Some(nearest) => return format!("did you mean {}?", spell(nearest)),
            None => "it is not a broker setting",
        },
    };
    reason.to_owned()
}

/// Whether Kubernetes has set the variable because a Service's name begins with `kafka`.
pub(crate) fn is_kubernetes_service_variable(variable: &str, value: &str) -> bool {
    let is_link = ["tcp://", "udp://", "sctp://"].iter().any(|scheme| value.starts_with(scheme));
    let words: Vec<&str> = variable.split('_').collect();
    (is_link && variable.ends_with("_PORT"))
        || words.windows(2).any(|pair| matches!(pair, ["SERVICE", "HOST" | "PORT"]))
        || words.windows(3).any(|triple| matches!(triple, ["PORT", _, "TCP" | "UDP" | "SCTP"]))
}
