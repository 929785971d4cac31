//! The private key and the certificate chain that a node presents.

use std::sync::Arc;

use pkcs8::PrivateKeyInfoRef;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use x509_cert::der::asn1::Any;
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::der::{Decode, Encode, Tag, TagNumber};

use super::certificate::{CLIENT_AUTH, Certificate, Expiry, SERVER_AUTH};
use super::crypto_provider;
use super::settings::{PortRole, TlsSettings};
use super::store::Store;

const P_256: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.3.1.7");
const P_384: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.132.0.34");

const MISMATCH: &str =
    "the private key does not match the certificate; provide the key of the first certificate in the chain";
const UNSUPPORTED_KEY: &str = "the private key is corrupt or of an unsupported type; use an RSA key of 2048 to \
     4096 bits, an EC key on P-256 or P-384, or an Ed25519 key";

/// A private key and its certificate chain, verified to match each other.
pub(super) struct Identity {
    pub(super) resolver: Arc<SingleCertAndKey>,
    pub(super) expiry: Option<Expiry>,
}

impl Identity {
    pub(super) fn read(store: &Store, settings: &TlsSettings) -> Result<Identity, String> {
        let (key, chain) = store.key_and_chain(&settings.key_password)?;
        let fail = |text: &str| store.prefix_message(text);
        let leaf = chain.first().and_then(|der| Certificate::parse(der));
        if let Some(leaf) = &leaf {
            leaf.check_version()
                .and_then(|()| check_usable_for_peers(leaf, &settings.role))
                .map_err(|text| fail(&text))?;
        }
        let loader = crypto_provider().key_provider;
        let signer = match leaf.as_ref().and_then(|leaf| add_ec_public_key(&key, leaf)) {
            Some(completed) => loader.load_private_key(completed).map_err(|_| fail(MISMATCH))?,
            None => loader.load_private_key(key).map_err(|_| fail(UNSUPPORTED_KEY))?,
        };
        let expiry = Expiry::earliest(&chain);
        let certified = CertifiedKey::new(chain, signer);
        certified.keys_match().map_err(|error| match error {
            rustls::Error::InconsistentKeys(_) => fail(MISMATCH),
            other => fail(&format!("cannot use the first certificate ({other}); reissue it")),
        })?;
        Ok(Identity { resolver: Arc::new(certified.into()), expiry })
    }
}

/// Rejects a certificate that the other nodes would reject in every handshake.
fn check_usable_for_peers(leaf: &Certificate, role: &PortRole) -> Result<(), String> {
    if *role != PortRole::Peer {
        return Ok(());
    }
    if !(leaf.allows_key_usage(SERVER_AUTH) && leaf.allows_key_usage(CLIENT_AUTH)) {
        return Err(format!(
            "the extended key usage of the certificate {} lacks serverAuth or clientAuth, and a node both \
             accepts and opens connections; reissue it with extendedKeyUsage=serverAuth,clientAuth",
            leaf.quoted_subject()
        ));
    }
    if leaf.has_ca_flag() {
        return Err(format!(
            "the certificate {} is a CA certificate, which other nodes reject; reissue it with \
             basicConstraints=CA:FALSE",
            leaf.quoted_subject()
        ));
    }
    Ok(())
}

/// Returns an EC key with the public key of its certificate, or `None` for a key of another type.
///
/// The public key is optional in an `ECPrivateKey` (RFC 5915), and keytool omits it. ring requires it, and verifies
/// that it belongs to the private key.
fn add_ec_public_key(key: &PrivateKeyDer<'_>, leaf: &Certificate) -> Option<PrivateKeyDer<'static>> {
    let public = leaf.public_key();
    let curve: ObjectIdentifier = public.algorithm.parameters.as_ref()?.decode_as().ok()?;
    if ![P_256, P_384].contains(&curve) {
        return None;
    }
    let encoded = match key {
        PrivateKeyDer::Pkcs8(key) => {
            PrivateKeyInfoRef::try_from(key.secret_pkcs8_der()).ok()?.private_key.as_bytes()
        }
        PrivateKeyDer::Sec1(key) => key.secret_sec1_der(),
        _ => return None,
    };
    let mut fields = Vec::<Any>::from_der(encoded).ok()?;
    // Keep only the version and the private key.
    fields.truncate(2);
    let tag = Tag::ContextSpecific { constructed: true, number: TagNumber(1) };
    fields.push(Any::new(tag, public.subject_public_key.to_der().ok()?).ok()?);
    Some(PrivateKeyDer::Sec1(fields.to_der().ok()?.into()))
}
