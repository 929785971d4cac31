//! Who may use a cluster in a test: its users and their rights, and the certificates that its nodes show.

use std::collections::BTreeMap;
use std::sync::Arc;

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
use super::options::ClusterOptions;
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

/// An access control entry, with Kafka's names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AclEntry {
    /// Kafka's number of the type of resource.
    pub resource_type: i8,
    /// The resource's name, or `*` for every one.
    pub resource_name: String,
    /// Whether it is about every name that begins so.
    pub is_prefix: bool,
    /// The user, without its type.
    pub user: String,
    /// The address it calls from, or `*`.
    pub host: String,
    /// Kafka's number of the operation.
    pub operation: i8,
    /// Whether it denies instead of allowing.
    pub denies: bool,
}

/// What the listeners ask of clients, and the authority whose certificates the nodes show.
pub(super) struct ClusterAccess {
    pub(super) security: Arc<ClientSecurity>,
    ca: Option<TestCa>,
    /// Whoever signs tokens, where clients log in.
    issuer: Option<TokenIssuer>,
    host: String,
}

impl ClusterAccess {
    /// Fills in what a test need not say: mechanisms, an authorizer where there are entries, and certificates.
    pub(super) fn prepare(
        options: &ClusterOptions,
        config: &mut BTreeMap<String, String>,
    ) -> Result<ClusterAccess, ClusterError> {
        let mut set_default = |name: &str, value: String| {
            config.entry(name.to_owned()).or_insert(value);
        };
        set_default("sasl.enabled.mechanisms", Mechanism::ALL.map(Mechanism::name).join(","));
        if options.acls.is_some() {
            set_default("authorizer.class.name", STANDARD_AUTHORIZER.to_owned());
            set_default("chronik.anonymous.super.user", "false".to_owned());
        }
        check_plain_is_enabled(options, config)?;
        let listeners = kafka_listeners(config).map_err(ClusterError::InvalidOption)?;
        let protocols =
            options.security.into_iter().chain(listeners.iter().map(|listener| listener.protocol));
        let protocols: Vec<SecurityProtocol> = protocols.collect();
        let has_tls = protocols.iter().any(|protocol| protocol.has_tls());
        let has_key_set = config.keys().any(|name| name.ends_with(KEY_SET_URL));
        let issuer = if protocols.iter().any(|protocol| protocol.has_sasl()) && !has_key_set {
            let issuer = TokenIssuer::new().ok_or_else(|| generation_error(&NO_RANDOMNESS))?;
            config.insert(KEY_SET_URL.to_owned(), format!("data:,{}", issuer.key_set()));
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
            let ca = TestCa::new().map_err(|error| generation_error(&error))?;
            let node_certificate = ca
                .issue_node_certificate(&options.host, CertificateFlaw::None)
                .map_err(|error| generation_error(&error))?;
            // Authorities and lists that the test has given count as well.
            let mut prepend = |name: &str, value: String| {
                config.entry(name.to_owned()).or_default().insert_str(0, &value);
            };
            prepend("ssl.keystore.certificate.chain", node_certificate.certificate);
            prepend("ssl.keystore.key", node_certificate.key);
            prepend("ssl.truststore.certificates", ca.certificate_pem());
            prepend("chronik.ssl.crl", ca.revocation_list().map_err(|error| generation_error(&error))?);
            // Where clients do not log in, they are whom the authority has certified.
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

    /// The certificate that clients have to trust.
    pub(super) fn ca_certificate(&self) -> Result<String, ClusterError> {
        Ok(self.ca()?.certificate_pem())
    }

    /// The list of the certificates that count no longer.
    pub(super) fn revocation_list(&self) -> Result<String, ClusterError> {
        self.ca()?.revocation_list().map_err(|error| generation_error(&error))
    }

    /// A certificate for a client.
    pub(super) fn issue_client_certificate(
        &self,
        user: &str,
        flaw: CertificateFlaw,
    ) -> Result<PemKeyPair, ClusterError> {
        self.ca()?.issue_client_certificate(user, flaw).map_err(|error| generation_error(&error))
    }

    /// A token by which a client is `user`.
    pub(super) fn issue_token(&self, user: &str, from_ms: i64, to_ms: i64) -> Result<String, ClusterError> {
        let issuer = self.issuer.as_ref().ok_or_else(|| {
            let text =
                "the cluster has no token issuer of its own; pass security=\"SASL_SSL\" or \"SASL_PLAINTEXT\"";
            ClusterError::InvalidOption(text.to_owned())
        })?;
        issuer.issue_token(user, from_ms, to_ms).ok_or_else(|| generation_error(&NO_RANDOMNESS))
    }

    /// Has all nodes show a good certificate again.
    pub(super) fn reset_node_certificate(&self) -> Result<(), ClusterError> {
        if self.ca.is_some() { self.replace_node_certificate(CertificateFlaw::None) } else { Ok(()) }
    }

    /// Has all nodes show another certificate to whoever comes from now on.
    pub(super) fn replace_node_certificate(&self, flaw: CertificateFlaw) -> Result<(), ClusterError> {
        let node_certificate =
            self.ca()?.issue_node_certificate(&self.host, flaw).map_err(|error| generation_error(&error))?;
        let tls = self
            .security
            .default_listener_tls()
            .map(|tls| tls.replace_certificate(&node_certificate.certificate, &node_certificate.key));
        tls.transpose().map(drop).map_err(ClusterError::InvalidOption)
    }
}

/// Makes client certificates the default for the listeners to which the test has given a truststore.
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

const NO_RANDOMNESS: &str = "the system's random number generator failed";

/// A cluster asks its own nodes, as clients do, for whatever tests wait for.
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

/// The rule by which a user is called what its certificate says, and no more.
const COMMON_NAME_RULE: &str = "RULE:^CN=([^,]+).*$/$1/,DEFAULT";
const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

fn generation_error(error: &dyn std::fmt::Display) -> ClusterError {
    ClusterError::InvalidOption(format!("cannot generate a certificate: {error}"))
}

/// Gives a user a password, or takes the user away. Every node knows it then.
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
    // A request may name a user once.
    SCRAM_MECHANISMS.into_iter().try_for_each(|mechanism| {
        let mut change = AlterUserScramCredentialsRequest::default();
        match password {
            Some(password) => change.upsertions.push(upsertion(mechanism, password)),
            None => change.deletions.push(deletion(mechanism)),
        }
        let response = execute_request(shards, &change, 0, "a password change")?;
        let results = response.results.into_iter().map(|result| (result.error_code, result.error_message));
        check_results(&format!("changing the password of {user:?}"), results)
    })
}

/// Adds entries, or removes them. Every node knows it then.
pub(super) fn change_acls(shards: &Shards, entries: &[AclEntry], add: bool) -> Result<(), ClusterError> {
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

/// The first failure among results.
fn check_results(
    action: &str,
    mut results: impl Iterator<Item = (ErrorCode, Option<String>)>,
) -> Result<(), ClusterError> {
    let failure = results.find(|(code, _)| *code != ErrorCode::NONE);
    failure.map_or(Ok(()), |(code, message)| Err(kafka_error(action.to_owned(), code, message)))
}
