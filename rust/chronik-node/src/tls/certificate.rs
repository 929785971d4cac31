//! The fields of an X.509 certificate that chronik checks itself. Signatures and chains are verified by rustls.

use std::time::Duration;

use x509_cert::der::Decode;
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::ext::pkix::{BasicConstraints, ExtendedKeyUsage};
use x509_cert::spki::SubjectPublicKeyInfoOwned;
use x509_cert::time::{Time, Validity};
use x509_cert::{TbsCertificate, Version};

use crate::limits;

pub(super) const SERVER_AUTH: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.1");
pub(super) const CLIENT_AUTH: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.2");

const DAY_SECONDS: u64 = 24 * 60 * 60;

/// A parsed certificate.
#[derive(Debug, Clone)]
pub(super) struct Certificate(TbsCertificate);

impl Certificate {
    /// Returns `None` if the encoding violates RFC 5280. rustls is more tolerant, so callers then leave the
    /// decision to rustls.
    pub(super) fn parse(der: &[u8]) -> Option<Certificate> {
        x509_cert::Certificate::from_der(der).ok().map(|parsed| Certificate(parsed.tbs_certificate().clone()))
    }

    /// Returns the subject, quoted and escaped for use in a message.
    pub(super) fn quoted_subject(&self) -> String {
        format!("{:?}", self.0.subject().to_string())
    }

    pub(super) fn public_key(&self) -> &SubjectPublicKeyInfoOwned {
        self.0.subject_public_key_info()
    }

    pub(super) fn validity(&self) -> Validity {
        *self.0.validity()
    }

    /// Whether this certificate's issuer name is the subject of `other`. The signature is not verified.
    pub(super) fn is_issued_by(&self, other: &Certificate) -> bool {
        self.0.issuer() == other.0.subject()
    }

    pub(super) fn is_self_issued(&self) -> bool {
        self.is_issued_by(self)
    }

    pub(super) fn has_ca_flag(&self) -> bool {
        matches!(self.0.get_extension::<BasicConstraints>(), Ok(Some((_, constraints))) if constraints.ca)
    }

    /// Whether this certificate may sign others. Certificates before version 3 have no extensions and so
    /// cannot carry the CA flag; they are all allowed to.
    pub(super) fn may_sign_certificates(&self) -> bool {
        self.has_ca_flag() || self.0.version() != Version::V3
    }

    /// Whether the extended key usage permits `purpose`. A certificate without that extension permits any
    /// purpose (RFC 5280, section 4.2.1.12).
    pub(super) fn allows_key_usage(&self, purpose: ObjectIdentifier) -> bool {
        let usage = self.0.get_extension::<ExtendedKeyUsage>();
        usage.is_ok_and(|usage| usage.is_none_or(|(_, purposes)| purposes.0.contains(&purpose)))
    }

    /// Checks that this is an X.509 version 3 certificate, the only version that rustls accepts for servers
    /// and clients.
    pub(super) fn check_version(&self) -> Result<(), String> {
        if self.0.version() == Version::V3 {
            return Ok(());
        }
        Err(format!(
            "the certificate {} is X.509 version {}, and only version 3 is supported; write a line such as \
             subjectAltName=DNS:HOST to a file EXTENSIONS and sign its request again with: openssl x509 -req \
             -in REQUEST -CA CA_CERT -CAkey CA_KEY -CAcreateserial -days 365 -extfile EXTENSIONS -out FILE",
            self.quoted_subject(),
            self.0.version() as u8 + 1
        ))
    }
}

/// The subject and expiry time of the certificate in a store that expires first.
#[derive(Debug, Clone)]
pub(super) struct Expiry {
    subject: String,
    not_after: Time,
}

impl Expiry {
    pub(super) fn earliest(certificates: &[impl AsRef<[u8]>]) -> Option<Expiry> {
        let parsed = certificates.iter().filter_map(|der| Certificate::parse(der.as_ref()));
        let first = parsed.min_by_key(|certificate| certificate.validity().not_after.to_unix_duration())?;
        Some(Expiry { subject: first.quoted_subject(), not_after: first.validity().not_after })
    }

    pub(super) fn unix_seconds(&self) -> u64 {
        self.not_after.to_unix_duration().as_secs()
    }

    /// Returns a warning if the certificate has expired or expires soon. `now` is the time since the Unix
    /// epoch.
    pub(super) fn warning_if_near_or_past(&self, store: &str, now: Duration) -> Option<String> {
        let Expiry { subject, not_after } = self;
        let state = match not_after.to_unix_duration().checked_sub(now) {
            None => format!("expired on {not_after}"),
            Some(remaining) if remaining <= limits::CERTIFICATE_EXPIRY_NOTICE => {
                format!("expires on {not_after}, within {} day(s)", remaining.as_secs().div_ceil(DAY_SECONDS))
            }
            Some(_) => return None,
        };
        Some(format!("the certificate {subject} in the {store} {state}; replace it"))
    }
}
