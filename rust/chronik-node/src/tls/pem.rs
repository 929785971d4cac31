//! Parses PEM text (RFC 7468), with or without line breaks. A value that is continued over several lines of a
//! `server.properties` file arrives as one line.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use pkcs12::pbe_params::EncryptedPrivateKeyInfo;
use rustls::pki_types::PrivateKeyDer;
use x509_cert::der::Decode;

use super::decryption::{DecryptError, Password};

pub(super) const BEGIN: &str = "-----BEGIN ";
const DASHES: &str = "-----";
/// The header of a key in OpenSSL's traditional encrypted format.
const TRADITIONAL_ENCRYPTION: &str = "Proc-Type:";
const CORRUPT: &str = "a PEM section is truncated or corrupt; copy it again";
const UNSUPPORTED_ENCRYPTION: &str = "the key is encrypted in an unsupported format; convert it with: openssl \
     pkcs8 -topk8 -v2 aes256 -in KEY -out FILE";

/// The sections of a text, each with its label and its undecoded body.
pub(super) struct Pem(Vec<(String, String)>);

impl Pem {
    pub(super) fn parse(text: &str) -> Result<Pem, String> {
        // Editors put a byte order mark at the start of a file, and `cat` moves it to the middle. Environment files
        // spell a line break as `\n`.
        let text = text.replace('\u{feff}', "").replace("\\n", "\n");
        // A certificate that is commented out must not be trusted.
        let text: String =
            text.split_inclusive('\n').filter(|line| !line.trim_start().starts_with('#')).collect();
        let section = |text: &str| {
            let (label, rest) = text.split_once(DASHES)?;
            let (body, _) = rest.split_once(&format!("{DASHES}END {label}{DASHES}"))?;
            Some((label.to_owned(), body.to_owned()))
        };
        text.split(BEGIN)
            .skip(1)
            .map(section)
            .collect::<Option<_>>()
            .map(Pem)
            .ok_or_else(|| CORRUPT.to_owned())
    }

    /// Decodes every section with this label.
    pub(super) fn decode_all<T: From<Vec<u8>>>(&self, label: &str) -> Result<Vec<T>, String> {
        self.0.iter().filter(|(found, _)| found == label).map(|(_, body)| decode(body).map(T::from)).collect()
    }

    /// Returns the first private key, decrypted if necessary.
    pub(super) fn private_key(&self, password: &Password) -> Result<PrivateKeyDer<'static>, String> {
        let found = self.0.iter().find(|(label, _)| label.ends_with("PRIVATE KEY"));
        let (label, body) = found.ok_or("contains no private key; add one")?;
        if body.contains(TRADITIONAL_ENCRYPTION) {
            return Err(UNSUPPORTED_ENCRYPTION.to_owned());
        }
        let der = decode(body)?;
        match label.as_str() {
            "RSA PRIVATE KEY" => Ok(PrivateKeyDer::Pkcs1(der.into())),
            "EC PRIVATE KEY" => Ok(PrivateKeyDer::Sec1(der.into())),
            "ENCRYPTED PRIVATE KEY" => {
                let encrypted = EncryptedPrivateKeyInfo::from_der(&der).map_err(|_| CORRUPT)?;
                password.decrypt_key(&encrypted).map_err(|error| match error {
                    DecryptError::WrongPassword => password.decryption_failure_message("key"),
                    DecryptError::Unsupported => UNSUPPORTED_ENCRYPTION.to_owned(),
                })
            }
            _ => Ok(PrivateKeyDer::Pkcs8(der.into())),
        }
    }
}

fn decode(body: &str) -> Result<Vec<u8>, String> {
    let digits: Vec<u8> = body.bytes().filter(|byte| !byte.is_ascii_whitespace() && *byte != b'\\').collect();
    STANDARD.decode(digits).map_err(|_| CORRUPT.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn certificates(text: &str) -> Result<Vec<Vec<u8>>, String> {
        Pem::parse(text)?.decode_all("CERTIFICATE")
    }

    #[test]
    fn line_breaks_are_optional() {
        for separator in ["\n", "\r\n", " ", "", "\\n", " \\\n  "] {
            let lines = ["-----BEGIN CERTIFICATE-----", "AQID", "BA==", "-----END CERTIFICATE-----", ""];
            assert_eq!(
                certificates(&lines.join(separator).repeat(2)),
                Ok(vec![vec![1, 2, 3, 4]; 2]),
                "{separator:?}"
            );
        }
    }

    #[test]
    fn a_commented_section_is_skipped_and_a_truncated_one_is_an_error() {
        assert_eq!(
            certificates("# -----BEGIN CERTIFICATE-----\nAQID\n-----END CERTIFICATE-----"),
            Ok(vec![])
        );
        let truncated = "-----BEGIN CERTIFICATE-----\nAQID\n";
        assert_eq!(certificates(truncated), Err(CORRUPT.to_owned()));
        assert!(certificates(&format!("{truncated}{truncated}-----END CERTIFICATE-----")).is_err());
    }
}
