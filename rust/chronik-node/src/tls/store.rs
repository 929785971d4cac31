//! A key store, a trust store or a set of revocation lists: a file, or PEM text in the configuration.
//!
//! The format is detected from the contents. Kafka configurations often leave the type of a PKCS #12 store at its
//! default, JKS, because Java detects it too.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};

use super::decryption::Password;
use super::pem::{self, Pem};
use super::pkcs12::Pkcs12;
use crate::limits;

const JKS_MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const JCEKS_MAGIC: [u8; 4] = [0xce; 4];
const CERTIFICATE: &str = "CERTIFICATE";
/// The longest file name on common file systems.
const FILE_NAME_BYTES_MAX: usize = 255;

/// Where keys, certificates or revocation lists are stored.
pub(crate) struct Store {
    /// The setting that names the file or holds the text.
    setting: &'static str,
    source: Source,
    /// `None` where only PEM is expected.
    password: Option<Password>,
    /// The PEM file with the private key, if this store has only its certificates.
    separate_key: Option<Box<Store>>,
}

enum Source {
    Text(String),
    File(PathBuf),
}

enum Contents<'a> {
    Pem(Pem),
    Pkcs12(Pkcs12, &'a Password),
}

impl Store {
    pub(crate) fn from_text(setting: &'static str, text: &str) -> Store {
        Store { setting, source: Source::Text(text.to_owned()), password: None, separate_key: None }
    }

    /// Creates a store for a file in PEM format.
    pub(crate) fn from_file(setting: &'static str, path: &str) -> Store {
        Store { setting, source: Source::File(path.into()), password: None, separate_key: None }
    }

    /// Makes the store also accept the PKCS #12 format, with this password.
    pub(crate) fn with_pkcs12_password(self, password: Password) -> Store {
        Store { password: Some(password), ..self }
    }

    /// Makes the store take its private key from `key`, as with the `tls.key` and `tls.crt` of Kubernetes.
    pub(crate) fn with_separate_key(self, key: Option<Store>) -> Store {
        Store { separate_key: key.map(Box::new), ..self }
    }

    pub(super) fn path(&self) -> Option<PathBuf> {
        match &self.source {
            Source::Text(_) => None,
            Source::File(path) => Some(path.clone()),
        }
    }

    /// Returns the files that `key_and_chain` reads.
    pub(super) fn key_and_chain_paths(&self) -> Vec<PathBuf> {
        self.path().into_iter().chain(self.separate_key.as_ref().and_then(|key| key.path())).collect()
    }

    /// Returns the private key and its certificate chain. As in Kafka, the key of a PKCS #12 store has the
    /// store's password unless `key_password` is set.
    pub(super) fn key_and_chain(
        &self,
        key_password: &Password,
    ) -> Result<(PrivateKeyDer<'static>, Vec<CertificateDer<'static>>), String> {
        if let Some(store) = &self.separate_key {
            let key = store.with_contents(|contents| match contents {
                Contents::Pem(pem) => pem.private_key(key_password),
                Contents::Pkcs12(..) => Err("not in PEM format".to_owned()),
            })?;
            return Ok((key, self.trusted_certificates()?));
        }
        let (key, chain) = self.with_contents(|contents| match contents {
            Contents::Pem(pem) => Ok((pem.private_key(key_password)?, pem.decode_all(CERTIFICATE)?)),
            Contents::Pkcs12(store, password) => {
                store.key_and_chain(if key_password.is_set() { key_password } else { password })
            }
        })?;
        Ok((key, self.require_non_empty(chain, "certificate")?))
    }

    pub(super) fn trusted_certificates(&self) -> Result<Vec<CertificateDer<'static>>, String> {
        let certificates = self.with_contents(|contents| match contents {
            Contents::Pem(pem) => pem.decode_all(CERTIFICATE),
            Contents::Pkcs12(store, _) => Ok(store.into_trusted_certificates()),
        })?;
        self.require_non_empty(certificates, "certificate")
    }

    pub(super) fn revocation_lists(&self) -> Result<Vec<CertificateRevocationListDer<'static>>, String> {
        let lists = self.with_contents(|contents| match contents {
            Contents::Pem(pem) => pem.decode_all("X509 CRL"),
            Contents::Pkcs12(..) => Ok(Vec::new()),
        })?;
        self.require_non_empty(lists, "revocation list")
    }

    /// Prefixes a message with the store that it concerns.
    pub(super) fn prefix_message(&self, text: &str) -> String {
        match &self.source {
            Source::Text(_) => format!("{}: {text}", self.setting),
            Source::File(path) => format!("{}={}: {text}", self.setting, redacted_path(path)),
        }
    }

    fn require_non_empty<T>(&self, all: Vec<T>, kind: &str) -> Result<Vec<T>, String> {
        if all.is_empty() {
            Err(self.prefix_message(&format!("contains no {kind}; add one")))
        } else {
            Ok(all)
        }
    }

    fn with_contents<T>(&self, extract: impl FnOnce(Contents<'_>) -> Result<T, String>) -> Result<T, String> {
        self.read_contents().and_then(extract).map_err(|error| self.prefix_message(&error))
    }

    fn read_contents(&self) -> Result<Contents<'_>, String> {
        let bytes = match &self.source {
            Source::Text(text) => text.clone().into_bytes(),
            Source::File(path) => read_store_file(path)?,
        };
        if bytes.starts_with(&JKS_MAGIC) || bytes.starts_with(&JCEKS_MAGIC) {
            return Err("JKS and JCEKS stores are not supported; convert it with: keytool -importkeystore \
                        -srckeystore STORE -destkeystore FILE -deststoretype PKCS12"
                .to_owned());
        }
        let text = String::from_utf8_lossy(&bytes);
        if text.contains(pem::BEGIN) {
            return Pem::parse(&text).map(Contents::Pem);
        }
        let password = self.password.as_ref().ok_or("not in PEM format; expected a line with -----BEGIN")?;
        Pkcs12::parse(&bytes, password).map(|store| Contents::Pkcs12(store, password))
    }
}

fn read_store_file(path: &Path) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(limits::STORE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| error.to_string())?;
    if bytes.len() as u64 > limits::STORE_BYTES_MAX {
        return Err(format!("larger than {} MiB; check the path", limits::STORE_BYTES_MAX >> 20));
    }
    Ok(bytes)
}

/// Returns the value of a `*.location` setting for a message. A value that does not look like a path is hidden,
/// because it may be a misplaced password or the store itself in base64.
pub fn redacted_path(path: &Path) -> String {
    let has_extension = path.extension().is_some_and(|extension| (1..=10).contains(&extension.len()));
    let is_in_directory = path.parent().is_some_and(|parent| parent.parent().is_some() && parent.is_dir());
    let is_short = path.iter().all(|part| part.len() <= FILE_NAME_BYTES_MAX);
    if path.exists() || (is_short && (has_extension || is_in_directory)) {
        path.display().to_string()
    } else {
        "[hidden]".to_owned()
    }
}
