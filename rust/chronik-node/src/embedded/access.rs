//! The security of an embedded cluster: its test CA and token issuer, and the calls that change users and
//! ACLs.

use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::thread;

use bytes::Bytes;
use chronik_broker::security::{
    EXPECTED_AUDIENCE, ITERATIONS, KEY_SET_URL, Mechanism, SecurityProtocol, TokenIssuer,
    resolve_listener_option, salted_password,
};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use chronik_wire::messages::create_acls::{AclCreation, CreateAclsRequest};
use chronik_wire::messages::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};

use super::error::ClusterError;
use super::options::{AclEntry, ClusterOptions};
use super::requests::{execute_request, kafka_error};
use super::shards::Shards;
use crate::client_security::{CertificateFlaw, ClientSecurity, PemKeyPair, TestCa};
use crate::network::kafka_listeners::kafka_listeners;
use crate::system::random::secret_random;

const ACLS_VERSION: i16 = 3;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const DENY: i8 = 2;
const ALLOW: i8 = 3;
const SCRAM_MECHANISMS: [Mechanism; 2] = [Mechanism::ScramSha256, Mechanism::ScramSha512];

/// The listeners' security settings, and the CA and token issuer that the cluster generated for itself.
pub(super) struct ClusterAccess {
    pub(super) security: Arc<ClientSecurity>,
    /// `None` if no listener uses TLS, or if the configuration provides a key store.
    ca: Option<TestCa>,
    /// Signs OAUTHBEARER tokens. `None` if no listener uses SASL, or if the configuration provides a key set.
    issuer: Option<TokenIssuer>,
    host: String,
}

impl ClusterAccess {
    /// Adds to `config` the security settings that a test may omit: the SASL mechanisms, an authorizer if
    /// `acls` is set, a key set for tokens, and certificates. Then reads the listeners' settings from it.
    pub(super) fn prepare(
        options: &ClusterOptions,
        config: &mut BTreeMap<String, String>,
    ) -> Result<ClusterAccess, ClusterError> {
        let mut set_default = |name: &str, value: String| {
            config.entry(name.to_owned()).or_insert(value);
        };
        set_default("sasl.enabled.mechanisms", Mechanism::ALL.map(Mechanism::name).join(","));
        if options.acls.is_some() {
            set_default(AUTHORIZER, STANDARD_AUTHORIZER.to_owned());
        }
        check_plain_is_enabled(options, config)?;
        let listeners = kafka_listeners(config).map_err(ClusterError::InvalidOption)?;
        let protocols =
            options.security.into_iter().chain(listeners.iter().map(|listener| listener.protocol));
        let protocols: Vec<SecurityProtocol> = protocols.collect();
        let has_tls = protocols.iter().any(|protocol| protocol.has_tls());
        let has_key_set = config.keys().any(|name| name.ends_with(KEY_SET_URL));
        let issuer = if protocols.iter().any(|protocol| protocol.has_sasl()) && !has_key_set {
            let issuer = TokenIssuer::new().ok_or_else(|| randomness_error("a signing key for tokens"))?;
            config.insert(KEY_SET_URL.to_owned(), format!("data:,{}", issuer.public_jwks_json()));
            // A listener that expects no audience rejects tokens that name one.
            let expects_audience =
                config.iter().any(|(name, value)| name.ends_with(EXPECTED_AUDIENCE) && !value.is_empty());
            Some(if expects_audience { issuer.with_audience("kafka") } else { issuer })
        } else {
            None
        };
        let has_key_store = config
            .keys()
            .filter(|name| !name.starts_with("chronik.raft."))
            .any(|name| name.ends_with("ssl.keystore.location") || name.ends_with("ssl.keystore.key"));
        let ca = if has_tls && !has_key_store {
            let ca = TestCa::new().map_err(|error| certificate_generation_error(&error))?;
            let node_certificate = ca
                .issue_node_certificate(&options.host, CertificateFlaw::None)
                .map_err(|error| certificate_generation_error(&error))?;
            // Prepend the generated values, so that CA certificates and CRLs from the configuration still
            // apply.
            let mut prepend = |name: &str, value: String| {
                config.entry(name.to_owned()).or_default().insert_str(0, &value);
            };
            prepend("ssl.keystore.certificate.chain", node_certificate.certificate);
            prepend("ssl.keystore.key", node_certificate.key);
            prepend("ssl.truststore.certificates", ca.certificate_pem());
            prepend(
                "chronik.ssl.crl",
                ca.revocation_list().map_err(|error| certificate_generation_error(&error))?,
            );
            // Without SASL, clients authenticate with a certificate, whose common name is the user name.
            if options.security == Some(SecurityProtocol::Ssl) {
                let mut set_default = |name: &str, value: &str| {
                    config.entry(name.to_owned()).or_insert_with(|| value.to_owned());
                };
                set_default("ssl.client.auth", "required");
                set_default("ssl.principal.mapping.rules", COMMON_NAME_RULE);
            }
            Some(ca)
        } else {
            if options.security == Some(SecurityProtocol::Ssl) {
                require_client_auth_if_truststore_is_set(config);
            }
            None
        };
        let security = ClientSecurity::read(config, options.security, &listeners);
        let security = Arc::new(security.map_err(ClusterError::InvalidOption)?);
        Ok(ClusterAccess { security, ca, issuer, host: options.host.clone() })
    }

    fn ca(&self) -> Result<&TestCa, ClusterError> {
        self.ca.as_ref().ok_or_else(|| {
            let text =
                "the cluster has no certificate authority of its own; pass security=\"SSL\" or \"SASL_SSL\"";
            ClusterError::InvalidOption(text.to_owned())
        })
    }

    /// Returns the CA certificate that clients must trust, in PEM format.
    pub(super) fn ca_certificate(&self) -> Result<String, ClusterError> {
        Ok(self.ca()?.certificate_pem())
    }

    /// Returns the CA's certificate revocation list in PEM format.
    pub(super) fn revocation_list(&self) -> Result<String, ClusterError> {
        self.ca()?.revocation_list().map_err(|error| certificate_generation_error(&error))
    }

    pub(super) fn issue_client_certificate(
        &self,
        user: &str,
        flaw: CertificateFlaw,
    ) -> Result<PemKeyPair, ClusterError> {
        self.ca()?.issue_client_certificate(user, flaw).map_err(|error| certificate_generation_error(&error))
    }

    /// Issues a token for `user` that is valid from `from_ms` to `to_ms`, in milliseconds since the Unix
    /// epoch.
    pub(super) fn issue_token(&self, user: &str, from_ms: i64, to_ms: i64) -> Result<String, ClusterError> {
        let issuer = self.issuer.as_ref().ok_or_else(|| {
            let text =
                "the cluster has no token issuer of its own; pass security=\"SASL_SSL\" or \"SASL_PLAINTEXT\"";
            ClusterError::InvalidOption(text.to_owned())
        })?;
        issuer.issue_token(user, from_ms, to_ms).ok_or_else(|| randomness_error("a token"))
    }

    /// Makes all nodes present a valid certificate again, if the cluster has its own CA.
    pub(super) fn reset_node_certificate(&self) -> Result<(), ClusterError> {
        if self.ca.is_some() { self.replace_node_certificate(CertificateFlaw::None) } else { Ok(()) }
    }

    /// Makes all nodes present a newly issued certificate with `flaw` to new connections.
    pub(super) fn replace_node_certificate(&self, flaw: CertificateFlaw) -> Result<(), ClusterError> {
        let node_certificate = self
            .ca()?
            .issue_node_certificate(&self.host, flaw)
            .map_err(|error| certificate_generation_error(&error))?;
        let tls = self
            .security
            .default_listener_tls()
            .map(|tls| tls.replace_certificate(&node_certificate.certificate, &node_certificate.key));
        tls.transpose().map(drop).map_err(ClusterError::InvalidOption)
    }
}

/// Defaults `ssl.client.auth` to `required` for the listeners for which the configuration provides a trust
/// store.
fn require_client_auth_if_truststore_is_set(config: &mut BTreeMap<String, String>) {
    for prefix in ["", "listener.name.ssl."] {
        let is_set =
            |key: &&str| config.get(&format!("{prefix}{key}")).is_some_and(|value| !value.is_empty());
        let has_truststore = ["ssl.truststore.location", "ssl.truststore.certificates"].iter().any(is_set);
        if has_truststore && !config.contains_key("ssl.client.auth") {
            config.entry(format!("{prefix}ssl.client.auth")).or_insert_with(|| "required".to_owned());
        }
    }
}

fn randomness_error(what: &str) -> ClusterError {
    ClusterError::InvalidOption(format!(
        "cannot generate {what}: the system's random number generator failed"
    ))
}

/// Checks that a default listener with SASL enables PLAIN. The Python package authenticates with PLAIN when
/// it connects to the nodes as a client.
fn check_plain_is_enabled(
    options: &ClusterOptions,
    config: &BTreeMap<String, String>,
) -> Result<(), ClusterError> {
    const ENABLED: &str = "sasl.enabled.mechanisms";
    let Some(protocol) = options.security.filter(|protocol| protocol.has_sasl()) else { return Ok(()) };
    let enabled = resolve_listener_option(config, &protocol.to_string(), ENABLED).unwrap_or_default();
    if enabled.split(',').any(|name| name.trim() == Mechanism::Plain.name()) {
        return Ok(());
    }
    let text =
        format!("{ENABLED}={enabled} must include PLAIN, which chronik uses for its own requests; add it");
    Err(ClusterError::InvalidOption(text))
}

/// A principal mapping rule that reduces a certificate's subject to its common name.
const COMMON_NAME_RULE: &str = "RULE:^CN=([^,]+).*$/$1/,DEFAULT";
pub(super) const AUTHORIZER: &str = "authorizer.class.name";
const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

fn certificate_generation_error(error: &dyn std::fmt::Display) -> ClusterError {
    ClusterError::InvalidOption(format!("cannot generate a certificate: {error}"))
}

/// Sets a user's password for both SCRAM mechanisms, or deletes the user if `password` is `None`. Returns
/// when every live node has applied the change.
pub(super) fn set_password(shards: &Shards, user: &str, password: Option<&str>) -> Result<(), ClusterError> {
    let number = |mechanism: Mechanism| mechanism.scram_number().unwrap_or_default();
    let salt = secret_random().into_bytes().to_vec();
    let upsertion = |mechanism: Mechanism, password: &str| ScramCredentialUpsertion {
        name: user.to_owned(),
        mechanism: number(mechanism),
        iterations: *ITERATIONS.start() as i32,
        salt: Bytes::from(salt.clone()),
        salted_password: salted_password(mechanism, password, &salt, *ITERATIONS.start()).into(),
    };
    let deletion =
        |mechanism| ScramCredentialDeletion { name: user.to_owned(), mechanism: number(mechanism) };
    let change = |mechanism| {
        let mut change = AlterUserScramCredentialsRequest::default();
        match password {
            Some(password) => change.upsertions.push(upsertion(mechanism, password)),
            None => change.deletions.push(deletion(mechanism)),
        }
        let response = execute_request(shards, &change, 0, "a password change")?;
        let results = response.results.into_iter().map(|result| (result.error_code, result.error_message));
        check_results(&format!("changing the password of {user:?}"), results)
    };
    // A request may name a user only once, so each mechanism needs its own. Each can take a lease to complete.
    thread::scope(|scope| {
        let changes = SCRAM_MECHANISMS.map(|mechanism| scope.spawn(move || change(mechanism)));
        changes.into_iter().try_for_each(|change| change.join().unwrap_or_else(|panic| resume_unwind(panic)))
    })
}

/// Creates the ACLs if `add` is true, and deletes them otherwise. Returns when every node enforces the change.
pub(super) fn create_or_delete_acls(
    shards: &Shards,
    entries: &[AclEntry],
    add: bool,
) -> Result<(), ClusterError> {
    let pattern = |entry: &AclEntry| if entry.is_prefix { PREFIXED } else { LITERAL };
    let permission = |entry: &AclEntry| if entry.denies { DENY } else { ALLOW };
    let principal = |entry: &AclEntry| format!("User:{}", entry.user);
    if add {
        let creation = |entry: &AclEntry| AclCreation {
            resource_type: entry.resource_type,
            resource_name: entry.resource_name.clone(),
            resource_pattern_type: pattern(entry),
            principal: principal(entry),
            host: entry.host.clone(),
            operation: entry.operation,
            permission_type: permission(entry),
        };
        let creations = entries.iter().map(creation).collect();
        let response =
            execute_request(shards, &CreateAclsRequest { creations }, ACLS_VERSION, "a CreateAcls request")?;
        let results = response.results.into_iter().map(|result| (result.error_code, result.error_message));
        return check_results("adding ACLs", results);
    }
    let filter = |entry: &AclEntry| DeleteAclsFilter {
        resource_type_filter: entry.resource_type,
        resource_name_filter: Some(entry.resource_name.clone()),
        pattern_type_filter: pattern(entry),
        principal_filter: Some(principal(entry)),
        host_filter: Some(entry.host.clone()),
        operation: entry.operation,
        permission_type: permission(entry),
    };
    let filters = entries.iter().map(filter).collect();
    let response =
        execute_request(shards, &DeleteAclsRequest { filters }, ACLS_VERSION, "a DeleteAcls request")?;
    let unmatched =
        response.filter_results.iter().zip(entries).find(|(result, _)| result.matching_acls.is_empty());
    if let Some((_, missing)) = unmatched.filter(|(result, _)| result.error_code == ErrorCode::NONE) {
        return Err(ClusterError::InvalidOption(format!(
            "cannot remove an ACL that does not exist: {missing:?}"
        )));
    }
    let results = response.filter_results.into_iter().map(|result| (result.error_code, result.error_message));
    check_results("removing ACLs", results)
}

/// Returns the first error among the per-item results of a response.
fn check_results(
    action: &str,
    mut results: impl Iterator<Item = (ErrorCode, Option<String>)>,
) -> Result<(), ClusterError> {
    let failure = results.find(|(code, _)| *code != ErrorCode::NONE);
    failure.map_or(Ok(()), |(code, message)| Err(kafka_error(action.to_owned(), code, message)))
}
