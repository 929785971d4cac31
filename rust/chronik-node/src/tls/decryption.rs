//! Password-based decryption of private keys and of the contents of PKCS #12 stores.
//!
//! Current tools use PBES2 (RFC 8018). Java 8 and OpenSSL 1.1 use the schemes of RFC 7292, appendix C.

use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipher, BlockDecryptMut, InnerIvInit, KeyInit};
use chronik_broker::security::Secret;
use des::{TdesEde2, TdesEde3};
use pkcs8::PrivateKeyInfo;
use pkcs8::pkcs5::pbes2;
use pkcs12::kdf::{Pkcs12KeyType, derive_key};
use pkcs12::pbe_params::{EncryptedPrivateKeyInfo, Pkcs12PbeParams};
use rc2::Rc2;
use rustls::pki_types::PrivateKeyDer;
use sha1::Sha1;
use x509_cert::der::asn1::AnyRef;
use x509_cert::spki::AlgorithmIdentifierOwned;

use crate::limits;

/// The block size of DES and RC2.
const LEGACY_IV_BYTES: usize = 8;

/// Why data could not be decrypted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DecryptError {
    WrongPassword,
    /// The algorithm or its parameters are unknown, or the iteration count is too high.
    Unsupported,
}

/// An optional password, and the name of the setting that provides it.
#[derive(Clone)]
pub(crate) struct Password {
    pub(super) setting: &'static str,
    value: Option<Secret>,
}

impl Password {
    pub(crate) fn new(setting: &'static str, value: Option<&str>) -> Password {
        Password { setting, value: value.map(Secret::new) }
    }

    pub(super) fn is_set(&self) -> bool {
        self.value.is_some()
    }

    /// Returns the error message for `what` (a key or a store) if this password does not decrypt it.
    pub(super) fn decryption_failure_message(&self, what: &str) -> String {
        if self.is_set() {
            format!("cannot decrypt the {what} with this password; check {}", self.setting)
        } else {
            format!("the {what} is encrypted; set {}", self.setting)
        }
    }

    /// Returns the password. An unset password is treated as empty, because tools write unprotected stores
    /// with the empty password.
    fn reveal_or_empty(&self) -> &str {
        self.value.as_ref().map_or("", Secret::reveal)
    }

    /// Returns the password as a null-terminated BMPString (RFC 7292, appendix B.1).
    pub(super) fn bmp_string(&self) -> Vec<u8> {
        self.reveal_or_empty().encode_utf16().chain([0]).flat_map(u16::to_be_bytes).collect()
    }

    pub(super) fn decrypt_key(
        &self,
        key: &EncryptedPrivateKeyInfo,
    ) -> Result<PrivateKeyDer<'static>, DecryptError> {
        let plain = self.decrypt(&key.encryption_algorithm, key.encrypted_data.as_bytes())?;
        // One wrong password in 256 yields valid padding, so check that the result parses as a key.
        PrivateKeyInfo::try_from(plain.as_slice()).map_err(|_| DecryptError::WrongPassword)?;
        Ok(PrivateKeyDer::Pkcs8(plain.into()))
    }

    pub(super) fn decrypt(
        &self,
        algorithm: &AlgorithmIdentifierOwned,
        data: &[u8],
    ) -> Result<Vec<u8>, DecryptError> {
        let parameters = AnyRef::from(algorithm.parameters.as_ref().ok_or(DecryptError::Unsupported)?);
        match algorithm.oid {
            pbes2::PBES2_OID => {
                let scheme =
                    pbes2::Parameters::try_from(parameters).map_err(|_| DecryptError::Unsupported)?;
                if let Some(kdf) = scheme.kdf.pbkdf2() {
                    check_iterations(kdf.iteration_count.into())?;
                }
                scheme.decrypt(self.reveal_or_empty(), data).map_err(|_| DecryptError::WrongPassword)
            }
            pkcs12::PKCS_12_PBE_WITH_SHAAND3_KEY_TRIPLE_DES_CBC => {
                self.decrypt_legacy::<TdesEde3>(24, parameters, data)
            }
            pkcs12::PKCS_12_PBE_WITH_SHAAND2_KEY_TRIPLE_DES_CBC => {
                self.decrypt_legacy::<TdesEde2>(16, parameters, data)
            }
            pkcs12::PKCS_12_PBE_WITH_SHAAND128_BIT_RC2_CBC => {
                self.decrypt_legacy::<Rc2>(16, parameters, data)
            }
            pkcs12::PKCS_12_PBEWITH_SHAAND40_BIT_RC2_CBC => self.decrypt_legacy::<Rc2>(5, parameters, data),
            _ => Err(DecryptError::Unsupported),
        }
    }

    fn decrypt_legacy<C: BlockCipher + BlockDecryptMut + KeyInit>(
        &self,
        key_bytes: usize,
        parameters: AnyRef<'_>,
        data: &[u8],
    ) -> Result<Vec<u8>, DecryptError> {
        let Pkcs12PbeParams { salt, iterations } =
            parameters.decode_as().map_err(|_| DecryptError::Unsupported)?;
        check_iterations(iterations.into())?;
        let password = self.bmp_string();
        let derive = |kind, bytes| derive_key::<Sha1>(&password, salt.as_bytes(), kind, iterations, bytes);
        let iv = derive(Pkcs12KeyType::Iv, LEGACY_IV_BYTES);
        C::new_from_slice(&derive(Pkcs12KeyType::EncryptionKey, key_bytes))
            .and_then(|cipher| cbc::Decryptor::inner_iv_slice_init(cipher, &iv))
            .map_err(|_| DecryptError::Unsupported)?
            .decrypt_padded_vec_mut::<Pkcs7>(data)
            .map_err(|_| DecryptError::WrongPassword)
    }
}

/// Checks the iteration count of a key derivation. A corrupt count could otherwise block the thread that
/// reloads a store for hours.
pub(super) fn check_iterations(count: i64) -> Result<(), DecryptError> {
    if (1..=limits::KEY_DERIVATION_ITERATIONS_MAX).contains(&count) {
        Ok(())
    } else {
        Err(DecryptError::Unsupported)
    }
}
