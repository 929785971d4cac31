//! PKCS #12 stores (RFC 7292), as keytool and OpenSSL write them.

use cms::content_info::ContentInfo;
use cms::encrypted_data::EncryptedData;
use hmac::digest::block_api::BlockSizeUser;
use hmac::digest::{Digest, FixedOutputReset};
use hmac::{KeyInit, Mac, SimpleHmac};
use pkcs12::kdf::{Pkcs12KeyType, derive_key};
use pkcs12::pfx::Pfx;
use pkcs12::safe_bag::{SafeBag, SafeContents};
use pkcs12::{CertBag, MacData, PKCS_12_CERT_BAG_OID, PKCS_12_KEY_BAG_OID, PKCS_12_PKCS8_KEY_BAG_OID};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use x509_cert::der::asn1::{Any, AnyRef, OctetStringRef};
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::der::{self, Decode};

use super::certificate::Certificate;
use super::decryption::{DecryptError, Password, check_iterations};

const DATA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.7.1");
const ENCRYPTED_DATA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.7.6");
const SHA_1: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.14.3.2.26");
const SHA_256: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.16.840.1.101.3.4.2.1");
const SHA_384: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.16.840.1.101.3.4.2.2");
const SHA_512: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.16.840.1.101.3.4.2.3");
/// The attribute that links a private key to its certificate.
const LOCAL_KEY_ID: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.9.21");
/// The attribute with which Java marks a trusted certificate entry.
const TRUSTED_KEY_USAGE: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.16.840.1.113894.746875.1.1");

const UNREADABLE: &str = "neither PEM nor a supported PKCS #12 store; if it is an intact PKCS #12 store, \
     convert it to PEM with: openssl pkcs12 -in STORE -legacy -nodes -out FILE";

/// The contents of a store. Private keys are still encrypted, because a trust store needs none of them.
pub(super) struct Pkcs12 {
    keys: Vec<SafeBag>,
    certificates: Vec<StoredCertificate>,
}

struct StoredCertificate {
    der: CertificateDer<'static>,
    key_id: Option<Any>,
    is_trusted_entry: bool,
}

impl Pkcs12 {
    pub(super) fn parse(bytes: &[u8], password: &Password) -> Result<Pkcs12, String> {
        Pkcs12::decode(bytes, password).map_err(|error| describe_error(error, password, "store"))
    }

    fn decode(bytes: &[u8], password: &Password) -> Result<Pkcs12, DecryptError> {
        let pfx = Pfx::from_der(bytes)?;
        let content = pfx.auth_safe.content.decode_as::<&OctetStringRef>()?.as_bytes();
        if let Some(mac) = &pfx.mac_data {
            verify_mac(mac, password, content)?;
        }
        let mut store = Pkcs12 { keys: Vec::new(), certificates: Vec::new() };
        for safe in Vec::<ContentInfo>::from_der(content)? {
            for bag in decode_bags(&safe, password)? {
                match bag.bag_id {
                    PKCS_12_KEY_BAG_OID | PKCS_12_PKCS8_KEY_BAG_OID => store.keys.push(bag),
                    PKCS_12_CERT_BAG_OID => store.certificates.push(StoredCertificate {
                        der: CertBag::from_der(bag_value(&bag)?)?.cert_value.as_bytes().to_vec().into(),
                        key_id: find_attribute(&bag, LOCAL_KEY_ID).cloned(),
                        is_trusted_entry: find_attribute(&bag, TRUSTED_KEY_USAGE).is_some(),
                    }),
                    _ => {}
                }
            }
        }
        Ok(store)
    }

    /// Returns the only private key and its certificate chain.
    pub(super) fn key_and_chain(
        &self,
        password: &Password,
    ) -> Result<(PrivateKeyDer<'static>, Vec<CertificateDer<'static>>), String> {
        let bag = match self.keys.as_slice() {
            [] => return Err("contains no private key; add one".to_owned()),
            [bag] => bag,
            several => {
                return Err(format!(
                    "contains {} private keys; copy one to a new store with: keytool -importkeystore \
                     -srckeystore STORE -srcalias ALIAS -destkeystore FILE -deststoretype PKCS12",
                    several.len()
                ));
            }
        };
        let key = decode_key(bag, password).map_err(|error| describe_error(error, password, "key"))?;
        Ok((key, self.build_chain(find_attribute(bag, LOCAL_KEY_ID))))
    }

    /// Returns the chain of the certificate with `key_id`. A store does not order its certificates and may
    /// hold unrelated ones, so the chain follows the issuer names.
    fn build_chain(&self, key_id: Option<&Any>) -> Vec<CertificateDer<'static>> {
        let mut rest: Vec<&StoredCertificate> = self.certificates.iter().collect();
        // If two CAs have the same name, prefer the one that was stored with the key over a trusted entry.
        rest.sort_by_key(|stored| stored.is_trusted_entry);
        let mut next = rest.iter().position(|stored| stored.key_id.as_ref() == key_id);
        let mut chain = Vec::new();
        while let Some(index) = next {
            let der = &rest.remove(index).der;
            chain.push(der.clone());
            next = Certificate::parse(der).filter(|last| !last.is_self_issued()).and_then(|last| {
                rest.iter()
                    .position(|other| Certificate::parse(&other.der).is_some_and(|ca| last.is_issued_by(&ca)))
            });
        }
        chain
    }

    /// Returns the certificates that Java trusts: trusted entries and the certificate of a key, but not the
    /// CAs in that key's chain. In a store with only certificates, as OpenSSL writes it, none is marked and
    /// all are trusted.
    pub(super) fn into_trusted_certificates(self) -> Vec<CertificateDer<'static>> {
        let is_marked = |stored: &StoredCertificate| stored.is_trusted_entry || stored.key_id.is_some();
        let trusts_all = self.keys.is_empty() && !self.certificates.iter().any(is_marked);
        self.certificates
            .into_iter()
            .filter(|stored| trusts_all || is_marked(stored))
            .map(|stored| stored.der)
            .collect()
    }
}

fn describe_error(error: DecryptError, password: &Password, what: &str) -> String {
    match error {
        DecryptError::WrongPassword => password.decryption_failure_message(what),
        DecryptError::Unsupported => UNREADABLE.to_owned(),
    }
}

/// Checks the store's MAC, which fails for a wrong password and for altered contents.
fn verify_mac(mac: &MacData, password: &Password, content: &[u8]) -> Result<(), DecryptError> {
    fn mac_matches<D: Digest + FixedOutputReset + BlockSizeUser>(
        mac: &MacData,
        password: &[u8],
        content: &[u8],
    ) -> bool {
        let (salt, bytes) = (mac.mac_salt.as_bytes(), <D as Digest>::output_size());
        let key = derive_key::<D>(password, salt, Pkcs12KeyType::Mac, mac.iterations, bytes);
        let hmac = key.ok().and_then(|key| SimpleHmac::<D>::new_from_slice(&key).ok());
        hmac.is_some_and(|hmac| hmac.chain_update(content).verify_slice(mac.mac.digest.as_bytes()).is_ok())
    }
    check_iterations(mac.iterations.into())?;
    let matches = match mac.mac.algorithm.oid {
        SHA_1 => mac_matches::<sha1::Sha1>,
        SHA_256 => mac_matches::<sha2::Sha256>,
        SHA_384 => mac_matches::<sha2::Sha384>,
        SHA_512 => mac_matches::<sha2::Sha512>,
        _ => return Err(DecryptError::Unsupported),
    };
    if password.bmp_strings().any(|password| matches(mac, &password, content)) {
        Ok(())
    } else {
        Err(DecryptError::WrongPassword)
    }
}

fn decode_bags(safe: &ContentInfo, password: &Password) -> Result<SafeContents, DecryptError> {
    match safe.content_type {
        DATA => Ok(SafeContents::from_der(safe.content.decode_as::<&OctetStringRef>()?.as_bytes())?),
        ENCRYPTED_DATA => {
            let info = safe.content.decode_as::<EncryptedData>()?.enc_content_info;
            let Some(data) = info.encrypted_content else { return Ok(Vec::new()) };
            Ok(SafeContents::from_der(&password.decrypt(&info.content_enc_alg, data.as_bytes())?)?)
        }
        _ => Err(DecryptError::Unsupported),
    }
}

fn decode_key(bag: &SafeBag, password: &Password) -> Result<PrivateKeyDer<'static>, DecryptError> {
    if bag.bag_id == PKCS_12_KEY_BAG_OID {
        return Ok(PrivateKeyDer::Pkcs8(bag_value(bag)?.to_vec().into()));
    }
    password.decrypt_key(&Decode::from_der(bag_value(bag)?)?)
}

/// Returns the value of a bag without its explicit ASN.1 tag.
fn bag_value(bag: &SafeBag) -> der::Result<&[u8]> {
    AnyRef::from_der(&bag.bag_value).map(AnyRef::value)
}

fn find_attribute(bag: &SafeBag, oid: ObjectIdentifier) -> Option<&Any> {
    bag.bag_attributes.as_ref()?.iter().find(|attribute| attribute.oid == oid)?.values.get(0)
}
