//! The security protocol and SASL settings of a listener, read from Kafka's configuration keys.

use std::collections::BTreeMap;
use std::fmt;

use crate::jaas::parse_plain_users;
use crate::listener_options::{resolve_listener_option, resolve_mechanism_option};
use crate::mechanism::Mechanism;
use crate::secret::Secret;
use crate::token::{KeySourceOpener, TokenRules};

/// The security protocol of a listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SecurityProtocol {
    /// No encryption and no authentication.
    #[default]
    Plaintext,
    /// TLS without SASL.
    Ssl,
    /// SASL authentication without encryption.
    SaslPlaintext,
    /// SASL authentication over TLS.
    SaslSsl,
}

impl SecurityProtocol {
    const NAMES: [(&'static str, SecurityProtocol); 4] = [
        ("PLAINTEXT", SecurityProtocol::Plaintext),
        ("SSL", SecurityProtocol::Ssl),
        ("SASL_PLAINTEXT", SecurityProtocol::SaslPlaintext),
        ("SASL_SSL", SecurityProtocol::SaslSsl),
    ];

    /// Parses a protocol name such as `SASL_SSL`.
    pub fn from_name(name: &str) -> Option<SecurityProtocol> {
        SecurityProtocol::NAMES.iter().find(|(known, _)| *known == name).map(|(_, protocol)| *protocol)
    }

    /// Whether connections use TLS.
    pub fn has_tls(self) -> bool {
        matches!(self, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl)
    }

    /// Whether clients must authenticate with SASL.
    pub fn has_sasl(self) -> bool {
        matches!(self, SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl)
    }
}

impl fmt::Display for SecurityProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = SecurityProtocol::NAMES.iter().find(|(_, protocol)| protocol == self);
        f.write_str(name.map_or("", |(name, _)| name))
    }
}

/// The SASL settings of a listener.
#[derive(Debug, Clone)]
pub struct SaslSettings {
    /// The mechanisms in `sasl.enabled.mechanisms`.
    pub mechanisms: Vec<Mechanism>,
    /// The PLAIN users from `listener.name.LISTENER.plain.sasl.jaas.config`. PLAIN also accepts users that
    /// have SCRAM credentials in the cluster.
    pub plain_users: BTreeMap<String, Secret>,
    /// The rules for validating OAUTHBEARER tokens; `None` if that mechanism is not enabled.
    pub token_rules: Option<TokenRules>,
    /// `connections.max.reauth.ms` for each mechanism: the session lifetime in milliseconds. A missing entry
    /// or 0 sets no limit.
    pub reauthentication_ms: BTreeMap<Mechanism, u64>,
    /// `connection.failed.authentication.delay.ms`: how long the response to a failed authentication is
    /// delayed.
    pub failure_delay_ms: u64,
}

impl SaslSettings {
    /// Reads the SASL settings of a listener from the broker configuration.
    ///
    /// # Errors
    /// A setting is missing or invalid. The message explains how to fix it.
    pub fn from_config(
        config: &BTreeMap<String, String>,
        listener: &str,
        open_keys: KeySourceOpener<'_>,
    ) -> Result<SaslSettings, String> {
        let option = |key: &str| resolve_listener_option(config, listener, key);
        let names = option("sasl.enabled.mechanisms").unwrap_or_default();
        let names: Vec<&str> = names.split(',').map(str::trim).filter(|name| !name.is_empty()).collect();
        let supported = || Mechanism::ALL.map(Mechanism::name).join(", ");
        if names.is_empty() {
            return Err(format!(
                "listener {listener} uses SASL but sasl.enabled.mechanisms is empty; choose from {}",
                supported()
            ));
        }
        let mechanism = |name: &&str| {
            Mechanism::from_name(name).ok_or_else(|| {
                format!("sasl.enabled.mechanisms: {name} is not supported; choose from {}", supported())
            })
        };
        let mechanisms = names.iter().map(mechanism).collect::<Result<Vec<_>, _>>()?;
        let jaas_key = format!("listener.name.{}.plain.{}", listener.to_lowercase(), "sasl.jaas.config");
        let plain_users = match config.get(&jaas_key) {
            Some(jaas) => parse_plain_users(jaas).map_err(|error| format!("{jaas_key}: {error}"))?,
            None => BTreeMap::new(),
        };
        let has_oauthbearer = mechanisms.contains(&Mechanism::OauthBearer);
        let token_rules =
            has_oauthbearer.then(|| TokenRules::from_config(config, listener, open_keys)).transpose()?;
        let number =
            |key: &str, default: u64| option(key).and_then(|text| text.parse().ok()).unwrap_or(default);
        let lifetime = |mechanism: &Mechanism| {
            let ms = resolve_mechanism_option(config, listener, *mechanism, "connections.max.reauth.ms")?;
            Some((*mechanism, ms.parse().ok()?))
        };
        let reauthentication_ms = mechanisms.iter().filter_map(lifetime).collect();
        Ok(SaslSettings {
            mechanisms,
            plain_users,
            token_rules,
            reauthentication_ms,
            failure_delay_ms: number("connection.failed.authentication.delay.ms", 100),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    fn failing_key_source_opener(url: &str) -> Result<std::sync::Arc<dyn crate::KeySource>, String> {
        Err(format!("nothing is at {url}"))
    }

    #[test]
    fn listener_settings_override_broker_wide_settings() {
        let config = config(&[
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("listener.name.client.sasl.enabled.mechanisms", "SCRAM-SHA-256, PLAIN"),
            ("listener.name.client.plain.sasl.jaas.config", "x.PlainLoginModule required user_a=\"b\";"),
        ]);
        let client = SaslSettings::from_config(&config, "CLIENT", &failing_key_source_opener).unwrap();
        assert_eq!(client.mechanisms, [Mechanism::ScramSha256, Mechanism::Plain]);
        assert!(client.plain_users["a"].matches("b"));
        let other = SaslSettings::from_config(&config, "OTHER", &failing_key_source_opener).unwrap();
        assert_eq!((other.mechanisms, other.plain_users.len()), (vec![Mechanism::Plain], 0));
    }

    #[test]
    fn unsupported_or_missing_mechanisms_are_reported() {
        let read = |mechanisms| {
            SaslSettings::from_config(
                &config(&[("sasl.enabled.mechanisms", mechanisms)]),
                "X",
                &failing_key_source_opener,
            )
        };
        assert!(read("GSSAPI").unwrap_err().contains("GSSAPI is not supported"));
        assert!(read("").unwrap_err().contains("choose from PLAIN"));
    }

    #[test]
    fn protocols_have_kafkas_names() {
        for (name, protocol) in SecurityProtocol::NAMES {
            assert_eq!(SecurityProtocol::from_name(name), Some(protocol));
            assert_eq!(protocol.to_string(), name);
        }
    }
}
