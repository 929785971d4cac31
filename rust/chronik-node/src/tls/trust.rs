//! The certificates that a port trusts, and the revocation lists that it checks.

use std::sync::Arc;

use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{DistinguishedName, RootCertStore};
use x509_cert::crl::CertificateList;
use x509_cert::der::Decode;

use super::certificate::{Certificate, Expiry};
use super::crypto_provider;
use super::settings::{PortRole, TlsSettings};

pub(super) type RevocationLists = Vec<CertificateRevocationListDer<'static>>;

/// The contents of a port's trust stores.
#[derive(Debug)]
pub(super) struct Trust {
    /// Every certificate in the stores.
    anchors: Arc<RootCertStore>,
    /// The certificates that may sign others.
    pub(super) issuers: Arc<RootCertStore>,
    /// The self-signed certificates, which are accepted when a client presents an identical certificate.
    self_signed: Vec<CertificateDer<'static>>,
    pub(super) expiry: Option<Expiry>,
}

impl Trust {
    pub(super) fn read(settings: &TlsSettings) -> Result<Trust, String> {
        let (mut anchors, mut issuers) = (RootCertStore::empty(), RootCertStore::empty());
        let (mut all, mut self_signed) = (Vec::new(), Vec::new());
        for store in &settings.trust_stores {
            let corrupt = |error| {
                store.prefix_message(&format!("contains a corrupt certificate ({error}); copy it again"))
            };
            for der in store.trusted_certificates()? {
                anchors.add(der.clone()).map_err(corrupt)?;
                let parsed = Certificate::parse(&der);
                // As in Java, the holder of a trusted client certificate cannot sign certificates for other users.
                // Nodes have equal privileges, so they need no such rule.
                if settings.role == PortRole::Peer
                    || parsed.as_ref().is_none_or(Certificate::may_sign_certificates)
                {
                    issuers.add(der.clone()).map_err(corrupt)?;
                }
                if parsed.is_some_and(|parsed| parsed.is_self_issued()) {
                    self_signed.push(der.clone());
                }
                all.push(der);
            }
        }
        let expiry = Expiry::earliest(&all);
        Ok(Trust { anchors: Arc::new(anchors), issuers: Arc::new(issuers), self_signed, expiry })
    }

    /// Returns the subjects that are sent to a client as a hint for choosing its certificate.
    pub(super) fn subjects(&self) -> Vec<DistinguishedName> {
        self.anchors.subjects()
    }

    pub(super) fn trusts_self_signed(&self, certificate: &CertificateDer<'_>) -> bool {
        self.self_signed.iter().any(|trusted| trusted.as_ref() == certificate.as_ref())
    }

    /// Reads the revocation lists, newest first, because rustls consults only the first list of each CA.
    pub(super) fn read_revocation_lists(&self, settings: &TlsSettings) -> Result<RevocationLists, String> {
        let mut all = Vec::new();
        for store in &settings.revocation_lists {
            let lists = store.revocation_lists()?;
            // rustls parses a list only when it builds a verifier.
            WebPkiClientVerifier::builder_with_provider(Arc::clone(&self.anchors), crypto_provider())
                .with_crls(lists.clone())
                .build()
                .map_err(|error| store.prefix_message(&format!("{error}; provide lists of version 2")))?;
            all.extend(lists);
        }
        all.sort_by_cached_key(|list| {
            <CertificateList>::from_der(list)
                .ok()
                .map(|list| list.tbs_cert_list.this_update.to_unix_duration())
        });
        all.reverse();
        Ok(all)
    }
}
