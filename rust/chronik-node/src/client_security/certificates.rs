//! The certificates of a test: an authority of its own, in memory, that signs what nodes and clients show.

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, DistinguishedName,
    DnType, ExtendedKeyUsagePurpose, IsCa, KeyIdMethod, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
    RevokedCertParams, date_time_ymd,
};

/// The serial number of every revoked certificate, so that one list serves for good. Others have that of their key.
const REVOKED_SERIAL_NUMBER: u64 = 1;

/// What is wrong with a certificate, if anything.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum CertificateFlaw {
    /// It is good.
    #[default]
    None,
    /// Its time has passed.
    Expired,
    /// It is somebody else's.
    WrongHost,
    /// Its authority has withdrawn it.
    Revoked,
}

/// A certificate and its key, both in PEM.
#[derive(Clone)]
pub struct PemKeyPair {
    /// The certificate.
    pub certificate: String,
    /// Its private key.
    pub key: String,
}

/// Signs certificates. Its own key is made with it and never leaves it.
pub(crate) struct TestCa(CertifiedIssuer<'static, KeyPair>);

impl TestCa {
    pub(crate) fn new() -> Result<TestCa, rcgen::Error> {
        let mut params = CertificateParams::default();
        params.distinguished_name = common_name("chronik test authority");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        Ok(TestCa(CertifiedIssuer::self_signed(params, new_key()?)?))
    }

    /// The authority's certificate, for those who are to trust it.
    pub(crate) fn certificate_pem(&self) -> String {
        self.0.pem()
    }

    /// The authority's revocation list, in PEM.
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

    /// What a node shows that is reached as `host`.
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
        params.distinguished_name = common_name(host);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        self.sign(params, flaw)
    }

    /// What a client shows that is `user`.
    pub(crate) fn issue_client_certificate(
        &self,
        user: &str,
        flaw: CertificateFlaw,
    ) -> Result<PemKeyPair, rcgen::Error> {
        let mut params = CertificateParams::default();
        params.distinguished_name = common_name(user);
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
        // Python insists on it since 3.13.
        params.use_authority_key_identifier_extension = true;
        let key = new_key()?;
        let certificate = params.signed_by(&key, &self.0)?;
        Ok(PemKeyPair { certificate: certificate.pem(), key: key.serialize_pem() })
    }
}

fn common_name(name: &str) -> DistinguishedName {
    let mut distinguished_name = DistinguishedName::new();
    distinguished_name.push(DnType::CommonName, name);
    distinguished_name
}

/// A key on the curve that every client is quick with: others cost some of them ten times as much at each connection.
fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}
