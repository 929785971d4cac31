//! Classifies and validates security settings: which settings enable a protection, which values would leave a
//! protection disabled, and which values must not be displayed.
//!
//! These rules apply only at startup. The controller does not use them.

use super::key::{ConfigEffect, ConfigKey};
use super::{SettingName, broker_key, broker_keys};

/// Prefixes of the settings that control encryption, authentication or authorization.
const SECURITY_PREFIXES: [&str; 8] = [
    "allow.everyone.",
    "authorizer.",
    "chronik.raft.",
    "chronik.ssl.",
    "connections.max.reauth.",
    "sasl.",
    "ssl.",
    "super.users",
];

/// The current and former authorizer classes of Apache Kafka. They make the same decisions as the built-in
/// authorizer.
const AUTHORIZERS: [&str; 4] = [
    "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "kafka.security.authorizer.AclAuthorizer",
    "kafka.security.auth.SimpleAclAuthorizer",
    "StandardAuthorizer",
];

/// Settings that name a Java class that takes part in authenticating clients.
pub(super) const AUTHENTICATING_CLASSES: [&str; 4] = [
    "principal.builder.class",
    "sasl.oauthbearer.jwt.validator.class",
    "sasl.server.callback.handler.class",
    "ssl.engine.factory.class",
];

/// Settings that enable a check when they are set. An empty value is rejected, because it usually comes from
/// an unset environment variable.
const NEVER_EMPTY: [&str; 7] = [
    "chronik.raft.secret",
    "chronik.raft.ssl.crl.location",
    "chronik.raft.ssl.keystore.location",
    "chronik.ssl.crl",
    "chronik.ssl.crl.location",
    "sasl.oauthbearer.expected.audience",
    "sasl.oauthbearer.expected.issuer",
];

/// Whether ignoring this broker setting could leave encryption, authentication or authorization off.
pub fn is_security_critical(name: &str, value: &str) -> bool {
    let Some(key) = broker_key(SettingName::parse(name).key) else { return false };
    if ["listeners", "listener.security.protocol.map"].contains(&key.name) {
        let value = value.to_uppercase();
        return value.contains("SSL") || value.contains("SASL");
    }
    let is_security = SECURITY_PREFIXES.iter().any(|prefix| key.name.starts_with(prefix));
    // The type of a keystore or truststore enables no protection, and a setting with its default value
    // changes nothing, so neither is critical.
    is_security
        && key.effect == ConfigEffect::Implemented
        && !key.name.ends_with("store.type")
        && key.default != Some(value.trim())
}

/// Rejects a value that would leave the node less protected than its configuration implies.
pub(super) fn check_security_value(key: &ConfigKey, value: &str) -> Result<(), String> {
    let problem = match key.name {
        name if value.is_empty() && NEVER_EMPTY.contains(&name) => {
            "the value is empty, which would switch this check off; set a value, or remove the setting"
        }
        _ if value.is_empty() => return Ok(()),
        _ if key.sensitive && has_placeholder(value) => {
            "the value contains a ${...} placeholder, which chronik does not expand and would use as the secret; \
             replace it with the secret itself"
        }
        "authorizer.class.name" if !AUTHORIZERS.contains(&value) => {
            return Err(format!(
                "chronik cannot load Java classes, so this authorizer's rules would not apply; use {} and ACLs",
                AUTHORIZERS[0]
            ));
        }
        name if AUTHENTICATING_CLASSES.contains(&name) && !value.starts_with("org.apache.kafka.") => {
            "chronik cannot load Java classes, so this class would not check clients; remove the setting to use \
             the built-in authentication"
        }
        _ => return Ok(()),
    };
    Err(problem.to_owned())
}

/// Whether a value contains a reference to a Kafka config provider (KIP-297), such as `${env:NAME}`, or
/// whether the value or a quoted string in it is an unexpanded variable, such as `${NAME}`.
fn has_placeholder(value: &str) -> bool {
    let is_provider_char = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    let is_provider_reference = |rest: &str| {
        rest.split_once(':').is_some_and(|(provider, path)| {
            !provider.is_empty() && provider.chars().all(is_provider_char) && path.contains('}')
        })
    };
    let is_variable = |text: &str| text.starts_with("${") && text.ends_with('}');
    is_variable(value)
        || value.split(['"', '\'']).any(is_variable)
        || value.split("${").skip(1).any(is_provider_reference)
}

/// Whether the value of a setting that is shown in logs and by DescribeConfigs looks like a misplaced secret.
pub(super) fn contains_secret(value: &str) -> bool {
    let is_assigned_in_value = |key: &ConfigKey| {
        value.split(key.name).skip(1).any(|rest| rest.trim_start_matches([' ', '"']).starts_with(['=', ':']))
    };
    value.contains("-----BEGIN")
        || value.contains("LoginModule ")
        || broker_keys().iter().filter(|key| key.sensitive).any(is_assigned_in_value)
}

pub(super) fn remedy_for_secret(key: &ConfigKey) -> &'static str {
    match key.name {
        "ssl.keystore.location" => "give a path, or use ssl.keystore.key and ssl.keystore.certificate.chain",
        "ssl.truststore.location" => "give a path, or use ssl.truststore.certificates",
        name if name.ends_with(".location") => "give the path of a file",
        _ => "move it to its own setting",
    }
}

/// Returns the leading part of a setting's name that is safe to include in a message. If the user wrote a
/// separator other than `=`, the rest is the value and may be a secret.
pub fn displayable_name(name: &str) -> &str {
    let is_name_char = |letter: char| letter.is_alphanumeric() || "._-".contains(letter);
    name.split(|letter| !is_name_char(letter)).next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::super::check_broker_config;
    use super::*;

    fn validation_error_text(name: &str, value: &str) -> String {
        check_broker_config(&[(name.to_owned(), value.to_owned())].into()).err().unwrap_or_default().concat()
    }

    #[test]
    fn values_that_would_disable_a_check_are_rejected() {
        for name in NEVER_EMPTY {
            assert!(validation_error_text(name, " ").contains("the value is empty"), "{name}");
        }
        for name in AUTHENTICATING_CLASSES.into_iter().chain(["authorizer.class.name"]) {
            assert!(
                validation_error_text(name, "com.example.Custom").contains("cannot load Java classes"),
                "{name}"
            );
            assert_eq!(validation_error_text(name, ""), "");
        }
        assert!(
            AUTHORIZERS.iter().all(|class| validation_error_text("authorizer.class.name", class).is_empty())
        );
    }

    #[test]
    fn a_misplaced_secret_is_rejected_and_not_shown() {
        for (name, value) in [
            ("ssl.keystore.location", "-----BEGIN PRIVATE KEY----- tiger"),
            ("sasl.enabled.mechanisms", "PlainLoginModule required user_a=tiger;"),
            ("super.users", "User:a ssl.key.password=tiger"),
            ("chronik.raft.secret.required", "tiger"),
            ("chronik.raft.secret: tiger", "="),
        ] {
            let error = validation_error_text(name, value);
            assert!(error.contains(displayable_name(name)) && !error.contains("tiger"), "{error}");
        }
    }

    #[test]
    fn a_placeholder_is_rejected_only_in_a_secret() {
        for value in ["${tiger}", "a${file:/tiger:key}b", "required user_a='${tiger}';"] {
            let error = validation_error_text("sasl.jaas.config", value);
            assert!(error.contains("placeholder") && !error.contains("tiger"), "{error}");
        }
        for value in ["a${b}c", "${a:b", "$a:{b}"] {
            assert_eq!(validation_error_text("ssl.key.password", value), "");
        }
        assert_eq!(validation_error_text("ssl.principal.mapping.rules", "${name}"), "");
    }

    #[test]
    fn only_settings_that_enable_a_protection_are_security_critical() {
        assert!(is_security_critical("listener.name.x.ssl.client.auth", "required"));
        assert!(is_security_critical("listeners", "sasl_ssl://:9092"));
        for (name, value) in [
            ("ssl.client.auth", "none"),
            ("listeners", "PLAINTEXT://:9092"),
            ("ssl.protocol", "TLS"),
            ("x", ""),
        ] {
            assert!(!is_security_critical(name, value), "{name}");
        }
    }
}
