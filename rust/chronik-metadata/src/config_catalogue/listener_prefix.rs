//! The prefixes with which Kafka applies a broker setting to one listener, or to one SASL mechanism of a listener.

const MECHANISMS: [&str; 4] = ["plain", "scram-sha-256", "scram-sha-512", "oauthbearer"];

/// The parts of a name such as `listener.name.internal.plain.sasl.jaas.config`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SettingName<'a> {
    /// The listener, as it is spelled in the name.
    pub listener: Option<&'a str>,
    /// The SASL mechanism, in lowercase.
    pub mechanism: Option<&'a str>,
    /// The name without its prefixes.
    pub key: &'a str,
}

impl<'a> SettingName<'a> {
    /// Splits a setting name into its prefixes and key. The key does not have to be a known one.
    pub fn parse(name: &'a str) -> SettingName<'a> {
        let Some((listener, rest)) =
            name.strip_prefix("listener.name.").and_then(|rest| rest.split_once('.'))
        else {
            return SettingName { listener: None, mechanism: None, key: name };
        };
        match rest.split_once('.').filter(|(mechanism, _)| MECHANISMS.contains(mechanism)) {
            Some((mechanism, key)) => {
                SettingName { listener: Some(listener), mechanism: Some(mechanism), key }
            }
            None => SettingName { listener: Some(listener), mechanism: None, key: rest },
        }
    }
}
