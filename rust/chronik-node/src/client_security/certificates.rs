//! An in-memory certificate authority (CA) for test clusters, which issues node and client certificates.

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, DistinguishedName,
    DnType, ExtendedKeyUsagePurpose, IsCa, KeyIdMethod, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
    RevokedCertParams, date_time_ymd,
};

/// The serial number of every revoked certificate, so that the revocation list never has to change. Other
/// certificates get a serial number derived from their key.
const REVOKED_SERIAL_NUMBER: u64 = 1;

/// A deliberate defect in a generated certificate, for testing how it is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum CertificateFlaw {
    /// The certificate is valid.
    #[default]
    None,
    /// The validity period has ended.
    Expired,
    /// The certificate is issued for another host name. Has no effect on client certificates.
    WrongHost,
    /// The certificate is on the CA's revocation list.
    Revoked,
}

/// A certificate and its private key, both in PEM format.
#[derive(Clone)]
pub struct PemKeyPair {
    pub certificate: String,
    pub key: String,
}

/// A self-signed CA. Its private key is generated at construction and is never exported.
pub(crate) struct TestCa(CertifiedIssuer<'static, KeyPair>);

impl TestCa {
    pub(crate) fn new() -> Result<TestCa, rcgen::Error> {
        let mut params = CertificateParams::default();
        params.distinguished_name = subject_with_common_name("chronik test authority");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        Ok(TestCa(CertifiedIssuer::self_signed(params, generate_key_pair()?)?))
    }

    /// Returns the CA certificate, which nodes and clients must trust.
    pub(crate) fn certificate_pem(&self) -> String {
        self.0.pem()
    }

    /// Returns the CA's certificate revocation list (CRL) in PEM format.
    pub(crate) fn revocation_list(&self) -> Result<String, rcgen::Error> {
        let since = date_time_ymd(2020, 1, 1);
        let revoked = RevokedCertParams {
            serial_number: REVOKED_SERIAL_NUMBER.into(),
            revocation_time: since,
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: since,
            next_update: date_time_ymd(4000, 1, 1),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: vec![revoked],
            key_identifier_method: KeyIdMethod::Sha256,
        };
        list.signed_by(&self.0)?.pem()
    }

    /// Issues a server certificate that is valid for `host` and for the loopback addresses.
    pub(crate) fn issue_node_certificate(
        &self,
        host: &str,
        flaw: CertificateFlaw,
    ) -> Result<PemKeyPair, rcgen::Error> {
        let valid_hosts = ["localhost", "127.0.0.1", "::1", host].map(str::to_owned);
        let hosts = if flaw == CertificateFlaw::WrongHost {
            vec!["elsewhere.invalid".to_owned()]
        } else {
            valid_hosts.to_vec()
        };
        let mut params = CertificateParams::new(hosts)?;
        params.distinguished_name = subject_with_common_name(host);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        self.sign(params, flaw)
    }

    /// Issues a client certificate whose common name is `user`.
    pub(crate) fn issue_client_certificate(
        &self,
        user: &str,
        flaw: CertificateFlaw,
    ) -> Result<PemKeyPair, rcgen::Error> {
        let mut params = CertificateParams::default();
        params.distinguished_name = subject_with_common_name(user);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.sign(params, flaw)
    }

    fn sign(&self, mut params: CertificateParams, flaw: CertificateFlaw) -> Result<PemKeyPair, rcgen::Error> {
        match flaw {
            CertificateFlaw::Expired => {
                (params.not_before, params.not_after) =
                    (date_time_ymd(2020, 1, 1), date_time_ymd(2020, 1, 2));
            }
            CertificateFlaw::Revoked => params.serial_number = Some(REVOKED_SERIAL_NUMBER.into()),
            CertificateFlaw::None | CertificateFlaw::WrongHost => {}
        }
        // Python 3.13 and later reject certificates without this extension.
        params.use_authority_key_identifier_extension = true;
        let key = generate_key_pair()?;
        let certificate = params.signed_by(&key, &self.0)?;
        Ok(PemKeyPair { certificate: certificate.pem(), key: key.serialize_pem() })
    }
}

fn subject_with_common_name(name: &str) -> DistinguishedName {
    let mut distinguished_name = DistinguishedName::new();
    distinguished_name.push(DnType::CommonName, name);
    distinguished_name
}

/// Generates a P-256 key. All clients are fast with this curve; other key types cost some clients ten times
/// as much per connection.
fn generate_key_pair() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}
