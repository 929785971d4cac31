//! The principals of a listener's client certificates.

use std::collections::BTreeSet;

use chronik_broker::security::{DistinguishedName, LegacyPrincipal, MappingError, PrincipalRules, Printable};
use parking_lot::Mutex;

use crate::limits;

/// Why a trusted certificate has no principal.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PrincipalError {
    #[error("the subject of the client certificate is not valid DER; issue a new certificate")]
    Subject,
    #[error(transparent)]
    Mapping(#[from] MappingError),
}

/// Maps certificates to principals, and warns where the result is not that of release 0.1.
pub(super) struct Principals {
    rules: PrincipalRules,
    /// The subjects that were compared with release 0.1.
    compared: Mutex<BTreeSet<String>>,
}

impl Principals {
    pub(super) fn new(rules: PrincipalRules) -> Principals {
        Principals { rules, compared: Mutex::default() }
    }

    /// The principal of a DER certificate, as `User:name`.
    pub(super) fn of(&self, certificate: &[u8]) -> Result<String, PrincipalError> {
        let subject = DistinguishedName::of_certificate(certificate).ok_or(PrincipalError::Subject)?;
        let principal = self.rules.principal(&subject)?;
        let (text, legacy_text) = (subject.to_string(), subject.to_legacy_string());
        if text != legacy_text && self.is_new(&text) {
            self.warn_of_changes(&text, &legacy_text, &principal);
        }
        Ok(principal)
    }

    fn is_new(&self, subject: &str) -> bool {
        let mut compared = self.compared.lock();
        if compared.len() >= limits::SUBJECTS_REMEMBERED_MAX {
            compared.clear();
        }
        compared.insert(subject.to_owned())
    }

    fn warn_of_changes(&self, subject: &str, legacy_subject: &str, principal: &str) {
        if !self.rules.map(subject).is_ok_and(|in_kafka| in_kafka == principal) {
            tracing::warn!(
                "a rule in ssl.principal.mapping.rules matches {} only in the form of release 0.1; rewrite it for \
                 {}, the form that Apache Kafka uses",
                Printable(legacy_subject),
                Printable(subject)
            );
        }
        let kept =
            LegacyPrincipal::of(principal, true).filter(|legacy| legacy.grants).map(|legacy| legacy.name);
        if let Ok(before) = self.rules.map(legacy_subject)
            && before != principal
            && Some(&before) != kept.as_ref()
        {
            tracing::warn!(
                "the certificate {} is {}, as in Apache Kafka; release 0.1 mapped it to {}, whose ACLs it no \
                 longer gets; if it should, add them for the new name",
                Printable(subject),
                Printable(principal),
                Printable(&before)
            );
        }
    }
}
