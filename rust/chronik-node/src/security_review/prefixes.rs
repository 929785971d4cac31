//! Settings whose listener or mechanism prefix keeps them from being read.

use chronik_metadata::config_catalogue::{Effect, SettingName, broker_key, is_guard};

use super::review::Review;
use crate::network::kafka_listeners::controllers;

const JAAS: &str = "sasl.jaas.config";
const REAUTHENTICATION: &str = "connections.max.reauth.ms";

impl Review<'_> {
    pub(super) fn check_prefixes(&mut self) {
        let config = self.config;
        for (name, value) in config {
            let parsed = SettingName::parse(name);
            // The catalogue has already warned about keys that have no effect anywhere.
            if broker_key(parsed.key).is_none_or(|key| key.effect == Effect::None) {
                continue;
            }
            let is_of_controllers = |listener: &str| controllers(config).contains(&listener.to_uppercase());
            if parsed.listener.is_some_and(is_of_controllers) {
                let reason =
                    "chronik has no controller listener; secure the Raft port with chronik.raft.secret";
                self.unused(name, false, reason);
            } else if let Some(reason) = self.why_unread(parsed) {
                self.unused(name, is_guard(name, value), &reason);
            } else if parsed.key == JAAS && parsed.mechanism.is_none() {
                // Users that are not read cannot authenticate, so nothing is left open.
                self.unused(name, false, &format!("define PLAIN users in listener.name.NAME.plain.{JAAS}"));
            }
        }
    }

    fn why_unread(&self, SettingName { listener, mechanism, key }: SettingName<'_>) -> Option<String> {
        let prefix = listener?;
        let Some(listener) = self.listeners.iter().find(|one| one.name.eq_ignore_ascii_case(prefix)) else {
            let known: Vec<String> = self.listeners.iter().map(|one| one.name.to_lowercase()).collect();
            return Some(format!(
                "there is no listener named {prefix}; use one of {}, or remove the setting",
                known.join(", ")
            ));
        };
        let lowercase = prefix.to_lowercase();
        if prefix != lowercase {
            return Some(format!(
                "the listener's name must be in lowercase; write listener.name.{lowercase}"
            ));
        }
        let general = key.strip_prefix("chronik.").unwrap_or(key);
        let (feature, is_used) = if general.starts_with("ssl.") {
            ("TLS", listener.protocol.has_tls())
        } else if general.starts_with("sasl.")
            || [REAUTHENTICATION, "connection.failed.authentication.delay.ms"].contains(&key)
        {
            ("SASL", listener.protocol.has_sasl())
        } else {
            return Some(format!("{key} applies to all listeners; remove the prefix"));
        };
        if !is_used {
            return Some(format!(
                "listener {} uses {}, which has no {feature}; change listener.security.protocol.map, or remove \
                 the setting",
                listener.name, listener.protocol
            ));
        }
        let mechanism = mechanism?;
        let is_of_mechanism = [JAAS, REAUTHENTICATION].contains(&key)
            || (mechanism == "oauthbearer" && general.starts_with("sasl.oauthbearer."));
        (!is_of_mechanism)
            .then(|| format!("{key} is not a setting of {mechanism}; write listener.name.{prefix}.{key}"))
    }
}
