//! Ends a connection when the certificate chain of its remote end expires. TLS checks the chain only in the handshake.

use std::future::pending;
use std::pin::Pin;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustls::pki_types::CertificateDer;
use x509_cert::der::asn1::AnyRef;
use x509_cert::der::{self, Decode};
use x509_cert::time::Validity;

use crate::limits;
use crate::system::polling::poll_only_when_woken;

/// The first moment at which a certificate of a verified chain is no longer valid. `None` without a certificate.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ChainExpiry(Option<SystemTime>);

impl ChainExpiry {
    /// Returns the expiry of the chain that a handshake has verified. A certificate that had expired before the
    /// handshake began is ignored: the verified path cannot include it, and clients often send obsolete CA certificates.
    pub(crate) fn of(chain: Option<&[CertificateDer<'_>]>, handshake_began: SystemTime) -> ChainExpiry {
        let expiries = chain.into_iter().flatten().filter_map(|certificate| expiry_of(certificate));
        ChainExpiry(expiries.filter(|expiry| *expiry > handshake_began).min())
    }

    /// Runs `work` until it completes, or returns `None` when the chain expires. The caller pins `work`, so that the
    /// task of each connection stores it only once.
    pub(crate) async fn limit<T>(self, work: Pin<&mut impl Future<Output = T>>) -> Option<T> {
        tokio::select! {
            biased;
            () = poll_only_when_woken(self.wait()) => None,
            result = work => Some(result),
        }
    }

    /// Completes when the chain has expired.
    pub(crate) async fn wait(self) {
        let Some(expiry) = self.0 else { return pending().await };
        while let Ok(remaining) = expiry.duration_since(SystemTime::now()) {
            tokio::time::sleep(remaining.min(limits::CERTIFICATE_EXPIRY_CHECK_INTERVAL)).await;
        }
    }
}

/// Decodes only the validity, because rustls accepts certificates that `Certificate::parse` rejects.
fn expiry_of(certificate: &[u8]) -> Option<SystemTime> {
    // The version, serial number, signature algorithm and issuer precede it (RFC 5280, section 4.1).
    const VALIDITY_INDEX: usize = 4;
    let parts: der::Result<Vec<AnyRef<'_>>> = Decode::from_der(certificate);
    let fields: Vec<AnyRef<'_>> = parts.ok()?.first()?.decode_as().ok()?;
    let validity: Validity = fields.get(VALIDITY_INDEX)?.decode_as().ok()?;
    // The validity period includes its last second.
    Some(UNIX_EPOCH + validity.not_after.to_unix_duration() + Duration::from_secs(1))
}
