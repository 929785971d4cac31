//! Finds settings that are never read because of their listener prefix or mechanism prefix.

use chronik_metadata::config_catalogue::{ConfigEffect, SettingName, broker_key, is_security_critical};

use super::review::SecurityReview;
use crate::network::kafka_listeners::controller_listener_names;

const JAAS: &str = "sasl.jaas.config";
const REAUTHENTICATION: &str = "connections.max.reauth.ms";

impl SecurityReview<'_> {
    pub(super) fn check_listener_prefixes(&mut self) {
        let config = self.config;
        for (name, value) in config {
            let parsed = SettingName::parse(name);
            // The catalogue has already warned about keys that have no effect anywhere.
            if broker_key(parsed.key).is_none_or(|key| key.effect == ConfigEffect::None) {
                continue;
            }
            let is_controller_listener =
                |listener: &str| controller_listener_names(config).contains(&listener.to_uppercase());
            if parsed.listener.is_some_and(is_controller_listener) {
                let reason =
                    "chronik has no controller listener; secure the Raft port with chronik.raft.secret";
                self.report_unused(name, false, reason);
            } else if let Some(reason) = self.unused_prefix_reason(parsed) {
                self.report_unused(name, is_security_critical(name, value), &reason);
            } else if parsed.key == JAAS && parsed.mechanism.is_none() {
                // Without a mechanism prefix, the JAAS setting is ignored. This is only a warning: the users
                // that it defines cannot authenticate, so no protection is lost.
                self.report_unused(
                    name,
                    false,
                    &format!("define PLAIN users in listener.name.NAME.plain.{JAAS}"),
                );
            }
        }
    }

    /// Returns why a setting with a listener prefix is never read, or `None` if it is read or has no such
    /// prefix.
    fn unused_prefix_reason(
        &self,
        SettingName { listener, mechanism, key }: SettingName<'_>,
    ) -> Option<String> {
        let prefix = listener?;
        let Some(listener) =
            self.listeners.iter().find(|candidate| candidate.name.eq_ignore_ascii_case(prefix))
        else {
            let known: Vec<String> =
                self.listeners.iter().map(|candidate| candidate.name.to_lowercase()).collect();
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
        let unprefixed_key = key.trim_prefix("chronik.");
        let (feature, is_used) = if unprefixed_key.starts_with("ssl.") {
            ("TLS", listener.protocol.has_tls())
        } else if unprefixed_key.starts_with("sasl.")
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
        let is_mechanism_setting = [JAAS, REAUTHENTICATION].contains(&key)
            || (mechanism == "oauthbearer" && unprefixed_key.starts_with("sasl.oauthbearer."));
        (!is_mechanism_setting)
            .then(|| format!("{key} is not a setting of {mechanism}; write listener.name.{prefix}.{key}"))
    }
}
