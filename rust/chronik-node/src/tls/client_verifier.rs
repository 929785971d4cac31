//! Verifies client certificates. rustls verifies certificate chains; in addition, a self-signed certificate
//! is accepted if it is in the trust store.

use std::io;
use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{VerifierBuilderError, WebPkiClientVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, SignatureScheme,
};

use super::certificate::{CLIENT_AUTH, Certificate};
use super::crypto_provider;
use super::trust::{RevocationLists, Trust};

/// The reason for rejecting a certificate, with its remedy. rustls would print it in debug format, so
/// [`explain_handshake_error`] unwraps it.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct CertificateRejection(String);

#[derive(Debug)]
pub(super) struct ClientVerifier {
    trust: Arc<Trust>,
    /// `None` if the trust store holds no CA certificate.
    chain_verifier: Option<Arc<dyn ClientCertVerifier>>,
    subjects: Vec<DistinguishedName>,
    is_mandatory: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ClientVerifier {
    pub(super) fn new(
        trust: &Arc<Trust>,
        revoked: &RevocationLists,
        is_mandatory: bool,
    ) -> Result<ClientVerifier, VerifierBuilderError> {
        let chain_verifier = (!trust.issuers.is_empty()).then(|| {
            WebPkiClientVerifier::builder_with_provider(Arc::clone(&trust.issuers), crypto_provider())
                .with_crls(revoked.clone())
                .allow_unknown_revocation_status()
                .build()
        });
        Ok(ClientVerifier {
            trust: Arc::clone(trust),
            chain_verifier: chain_verifier.transpose()?,
            subjects: trust.subjects(),
            is_mandatory,
            algorithms: crypto_provider().signature_verification_algorithms,
        })
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let chain_result = match &self.chain_verifier {
            Some(chain_verifier) => chain_verifier.verify_client_cert(end_entity, intermediates, now),
            None => Err(CertificateError::UnknownIssuer.into()),
        };
        let Err(error) = chain_result else { return chain_result };
        let Some(certificate) = Certificate::parse(end_entity) else { return Err(error) };
        certificate.check_version().map_err(rejection_error)?;
        if error == CertificateError::Revoked.into() || !certificate.is_self_issued() {
            return Err(error);
        }
        if !self.trust.trusts_self_signed(end_entity) {
            let subject = certificate.quoted_subject();
            return Err(rejection_error(format!(
                "the self-signed certificate {subject} is not in the trust store (UnknownIssuer); add it there"
            )));
        }
        // The client proves possession of the key by its handshake signature, which is verified next.
        verify_self_signed(&certificate, now).map(|()| ClientCertVerified::assertion()).map_err(Error::from)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn verify_self_signed(certificate: &Certificate, now: UnixTime) -> Result<(), CertificateError> {
    let validity = certificate.validity();
    if now.as_secs() < validity.not_before.to_unix_duration().as_secs() {
        Err(CertificateError::NotValidYet)
    } else if now.as_secs() > validity.not_after.to_unix_duration().as_secs() {
        Err(CertificateError::Expired)
    } else if !certificate.allows_key_usage(CLIENT_AUTH) {
        Err(CertificateError::InvalidPurpose)
    } else {
        Ok(())
    }
}

fn rejection_error(text: String) -> Error {
    CertificateError::Other(OtherError(Arc::new(CertificateRejection(text)))).into()
}

/// Describes a failed handshake, with the remedy where the cause is a certificate that Java would accept.
pub(crate) fn explain_handshake_error(error: &io::Error) -> String {
    match error.get_ref().and_then(|cause| cause.downcast_ref::<Error>()) {
        Some(Error::InvalidCertificate(CertificateError::Other(other)))
            if other.0.is::<CertificateRejection>() =>
        {
            other.0.to_string()
        }
        Some(Error::InvalidCertificate(
            CertificateError::UnsupportedSignatureAlgorithmContext { .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
        )) => {
            "the client certificate is signed with an unsupported algorithm, such as SHA-1 or P-521; reissue \
               it with SHA-256 or SHA-384 and an RSA, P-256, P-384 or Ed25519 key"
                .to_owned()
        }
        // A client also sends no certificate if it cannot sign with any algorithm that the node offers.
        Some(Error::NoCertificatesPresented) => {
            "the client sent no certificate; it needs one from a trusted \
             CA, with an RSA, P-256, P-384 or Ed25519 key (P-521 and DSA are not supported)"
                .to_owned()
        }
        _ => error.to_string(),
    }
}
