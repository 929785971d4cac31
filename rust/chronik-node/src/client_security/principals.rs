//! Maps client certificates to principals by a listener's `ssl.principal.mapping.rules`.

use chronik_broker::security::{DistinguishedName, MappingError, PrincipalRules};

/// Why a trusted certificate has no principal.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PrincipalError {
    #[error("the subject of the client certificate is not valid DER; issue a new certificate")]
    Subject,
    #[error(transparent)]
    Mapping(#[from] MappingError),
}

/// Returns the principal of a DER-encoded certificate, as `User:name`.
pub(super) fn map_certificate(rules: &PrincipalRules, certificate: &[u8]) -> Result<String, PrincipalError> {
    let subject = DistinguishedName::from_certificate(certificate).ok_or(PrincipalError::Subject)?;
    Ok(rules.map_formatted_name(&subject.to_string())?)
}
