//! Password-based decryption of private keys and of the contents of PKCS #12 stores.
//!
//! Current tools use PBES2 (RFC 8018). Java 8 and OpenSSL 1.1 use the schemes of RFC 7292, appendix C.

use aes::{Aes128, Aes192, Aes256};
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, InnerIvInit, KeyInit};
use chronik_broker::security::Secret;
use des::{TdesEde2, TdesEde3};
use pbkdf2::pbkdf2_hmac;
use pkcs8::PrivateKeyInfoRef;
use pkcs12::kdf::{Pkcs12KeyType, derive_key};
use pkcs12::pbe_params::{EncryptedPrivateKeyInfo, Pbes2Params, Pkcs12PbeParams};
use rc2::Rc2;
use rustls::pki_types::PrivateKeyDer;
use sha1::Sha1;
use sha2::{Sha224, Sha256, Sha384, Sha512};
use x509_cert::der::asn1::{AnyRef, OctetStringRef};
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::der::oid::db::{rfc5911, rfc6268};
use x509_cert::der::{self, Decode, Reader};
use x509_cert::spki::{AlgorithmIdentifierOwned, AlgorithmIdentifierRef};

use crate::limits;

const PBES2: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.5.13");
const SCRYPT: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.4.1.11591.4.11");
const HMAC_WITH_SHA_1: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.2.7");

/// The block size of DES and RC2.
const LEGACY_IV_BYTES: usize = 8;

/// Why data could not be decrypted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DecryptError {
    WrongPassword,
    /// The algorithm or its parameters are unknown, or the iteration count is too high.
    Unsupported,
}

/// Any encoding error means an unsupported or a corrupt key or store.
impl From<der::Error> for DecryptError {
    fn from(_: der::Error) -> DecryptError {
        DecryptError::Unsupported
    }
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

    /// Returns the forms in which a store may have encoded the password. RFC 7292, appendix B.1, specifies a
    /// null-terminated BMPString, but OpenSSL encodes a missing password as no bytes at all.
    pub(super) fn bmp_strings(&self) -> impl Iterator<Item = Vec<u8>> {
        let text = self.reveal_or_empty();
        let terminated = text.encode_utf16().chain([0]).flat_map(u16::to_be_bytes).collect();
        std::iter::once(terminated).chain(text.is_empty().then(Vec::new))
    }

    pub(super) fn decrypt_key(
        &self,
        key: &EncryptedPrivateKeyInfo,
    ) -> Result<PrivateKeyDer<'static>, DecryptError> {
        let plain = self.decrypt(&key.encryption_algorithm, key.encrypted_data.as_bytes())?;
        // One wrong password in 256 yields valid padding, so check that the result parses as a key.
        PrivateKeyInfoRef::try_from(plain.as_slice()).map_err(|_| DecryptError::WrongPassword)?;
        Ok(PrivateKeyDer::Pkcs8(plain.into()))
    }

    pub(super) fn decrypt(
        &self,
        algorithm: &AlgorithmIdentifierOwned,
        data: &[u8],
    ) -> Result<Vec<u8>, DecryptError> {
        let parameters = parameters_of(algorithm)?;
        match algorithm.oid {
            PBES2 => self.decrypt_pbes2(&parameters.decode_as()?, data),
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

    /// The `pkcs5` crate implements PBES2 too, but rejects salts of more than 32 bytes, which RFC 8018 allows.
    fn decrypt_pbes2(&self, scheme: &Pbes2Params, data: &[u8]) -> Result<Vec<u8>, DecryptError> {
        type Decrypt = fn(&[u8], &[u8], &[u8]) -> Result<Vec<u8>, DecryptError>;
        let (key_bytes, decrypt): (usize, Decrypt) = match scheme.encryption.oid {
            rfc5911::ID_AES_128_CBC => (16, decrypt_cbc::<Aes128>),
            rfc5911::ID_AES_192_CBC => (24, decrypt_cbc::<Aes192>),
            rfc5911::ID_AES_256_CBC => (32, decrypt_cbc::<Aes256>),
            rfc5911::DES_EDE_3_CBC => (24, decrypt_cbc::<TdesEde3>),
            _ => return Err(DecryptError::Unsupported),
        };
        let derive = match scheme.kdf.oid {
            rfc5911::ID_PBKDF_2 => derive_with_pbkdf2,
            SCRYPT => derive_with_scrypt,
            _ => return Err(DecryptError::Unsupported),
        };
        let iv: &OctetStringRef = parameters_of(&scheme.encryption)?.decode_as()?;
        let mut key = vec![0; key_bytes];
        derive(self.reveal_or_empty().as_bytes(), parameters_of(&scheme.kdf)?, &mut key)?;
        decrypt(&key, iv.as_bytes(), data)
    }

    fn decrypt_legacy<C: BlockCipherDecrypt + KeyInit>(
        &self,
        key_bytes: usize,
        parameters: AnyRef<'_>,
        data: &[u8],
    ) -> Result<Vec<u8>, DecryptError> {
        let Pkcs12PbeParams { salt, iterations } = parameters.decode_as()?;
        check_iterations(iterations.into())?;
        for password in self.bmp_strings() {
            let derive =
                |kind, bytes| derive_key::<Sha1>(&password, salt.as_bytes(), kind, iterations, bytes);
            let key = derive(Pkcs12KeyType::EncryptionKey, key_bytes)?;
            match decrypt_cbc::<C>(&key, &derive(Pkcs12KeyType::Iv, LEGACY_IV_BYTES)?, data) {
                // A wrong password can yield valid padding by chance.
                Ok(plain) if AnyRef::from_der(&plain).is_ok() => return Ok(plain),
                Ok(_) | Err(DecryptError::WrongPassword) => {}
                Err(error) => return Err(error),
            }
        }
        Err(DecryptError::WrongPassword)
    }
}

fn parameters_of(algorithm: &AlgorithmIdentifierOwned) -> Result<AnyRef<'_>, DecryptError> {
    algorithm.parameters.as_ref().map(AnyRef::from).ok_or(DecryptError::Unsupported)
}

/// Fills `key` according to `PBKDF2-params` (RFC 8018, appendix A.2).
fn derive_with_pbkdf2(password: &[u8], parameters: AnyRef<'_>, key: &mut [u8]) -> Result<(), DecryptError> {
    parameters.sequence(|fields| {
        let (salt, iterations): (&OctetStringRef, u32) = (fields.decode()?, fields.decode()?);
        let _key_length: Option<u32> = fields.decode()?;
        let function: Option<AlgorithmIdentifierRef<'_>> = fields.decode()?;
        check_iterations(iterations.into())?;
        let derive = match function.map_or(HMAC_WITH_SHA_1, |function| function.oid) {
            HMAC_WITH_SHA_1 => pbkdf2_hmac::<Sha1>,
            rfc6268::ID_HMAC_WITH_SHA_224 => pbkdf2_hmac::<Sha224>,
            rfc6268::ID_HMAC_WITH_SHA_256 => pbkdf2_hmac::<Sha256>,
            rfc6268::ID_HMAC_WITH_SHA_384 => pbkdf2_hmac::<Sha384>,
            rfc6268::ID_HMAC_WITH_SHA_512 => pbkdf2_hmac::<Sha512>,
            _ => return Err(DecryptError::Unsupported),
        };
        derive(password, salt.as_bytes(), iterations, key);
        Ok(())
    })
}

/// Fills `key` according to `scrypt-params` (RFC 7914, section 7.1).
fn derive_with_scrypt(password: &[u8], parameters: AnyRef<'_>, key: &mut [u8]) -> Result<(), DecryptError> {
    parameters.sequence(|fields| {
        let (salt, cost): (&OctetStringRef, u32) = (fields.decode()?, fields.decode()?);
        let (block_size, parallelism): (u32, u32) = (fields.decode()?, fields.decode()?);
        let _key_length: Option<u32> = fields.decode()?;
        // This product bounds both the time and the memory, which is up to 128 bytes for each unit.
        check_iterations(
            [cost, block_size, parallelism].map(i64::from).into_iter().fold(1, i64::saturating_mul),
        )?;
        let parameters = scrypt::Params::new(cost.ilog2() as u8, block_size, parallelism)
            .map_err(|_| DecryptError::Unsupported)?;
        scrypt::scrypt(password, salt.as_bytes(), &parameters, key).map_err(|_| DecryptError::Unsupported)
    })
}

fn decrypt_cbc<C: BlockCipherDecrypt + KeyInit>(
    key: &[u8],
    iv: &[u8],
    data: &[u8],
) -> Result<Vec<u8>, DecryptError> {
    C::new_from_slice(key)
        .and_then(|cipher| cbc::Decryptor::inner_iv_slice_init(cipher, iv))
        .map_err(|_| DecryptError::Unsupported)?
        .decrypt_padded_vec::<Pkcs7>(data)
        .map_err(|_| DecryptError::WrongPassword)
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
