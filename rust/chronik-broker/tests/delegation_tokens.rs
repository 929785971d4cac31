//! Tests of delegation tokens (KIP-48). A token created at one node authenticates its bearer as the owner at
//! any other node, until it expires.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use chronik_broker::Connection;
use chronik_broker::security::{Mechanism, salted_password};
use chronik_wire::api::Request;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::*;
use chronik_wire::types::NodeId;
use ring::{digest, hmac};

use crate::authentication::{
    is_metadata_request_served, sasl_authenticate, sasl_connection, sasl_handshake, sasl_settings,
};
use crate::harness::{Options, TestCluster, new_connection};

fn cluster_with_tokens_enabled() -> TestCluster {
    let config = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
        ("delegation.token.secret.key", "tiger"),
        ("chronik.delegation.token.max.per.user", "3"),
        ("delegation.token.expiry.time.ms", "2000"),
        ("delegation.token.expiry.check.interval.ms", "1000"),
    ];
    let config = config.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    TestCluster::start(3, &Options { config, ..Options::default() })
}

fn connection_as_user(name: &str) -> Connection {
    new_connection(false).with_certificate_principal(&format!("User:{name}"))
}

/// Sends the newest version of a request to node 3. Clients authenticate at node 1, so tokens must be
/// replicated to work.
fn call_as<R: Request>(cluster: &mut TestCluster, client: &Connection, request: &R) -> R::Response {
    let pending = cluster.start_request_on(client, NodeId(3), *R::KEY.decodable_versions().end(), request);
    cluster.run(pending).expect("open").expect("a response")
}

/// Creates a token that alice owns and bob may renew, with a maximum lifetime of three seconds.
pub(crate) fn create_token(cluster: &mut TestCluster) -> CreateDelegationTokenResponse {
    let bob = create_delegation_token::CreatableRenewers {
        principal_type: "User".to_owned(),
        principal_name: "bob".to_owned(),
    };
    let request =
        CreateDelegationTokenRequest { renewers: vec![bob], max_lifetime_ms: 3_000, ..Default::default() };
    let token = call_as(cluster, &connection_as_user("alice"), &request);
    assert_eq!(token.error_code, ErrorCode::NONE);
    token
}

/// Authenticates a new connection with a token over SCRAM-SHA-256. Returns `None` if authentication fails.
pub(crate) fn authenticate_with_token(
    cluster: &mut TestCluster,
    token: &CreateDelegationTokenResponse,
) -> Option<Connection> {
    let bearer = sasl_connection(sasl_settings());
    sasl_handshake(cluster, &bearer, "SCRAM-SHA-256").expect("SCRAM");
    let first = format!("n={},r=nonce,tokenauth=true", token.token_id);
    let challenge =
        sasl_authenticate(cluster, &bearer, format!("n,,{first}").as_bytes()).expect("SCRAM").auth_bytes;
    let challenge = std::str::from_utf8(&challenge).expect("SCRAM");
    let fields: Vec<&str> = challenge.split(',').map(|field| &field[2..]).collect();
    let (salt, iterations) = (BASE64.decode(fields[1]).expect("SCRAM"), fields[2].parse().expect("SCRAM"));
    let salted = salted_password(Mechanism::ScramSha256, &BASE64.encode(&token.hmac), &salt, iterations);
    let sign = |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes());
    let (key, last) = (sign(&salted, "Client Key"), format!("c=biws,r={}", fields[0]));
    let signature =
        sign(digest::digest(&digest::SHA256, key.as_ref()).as_ref(), &format!("{first},{challenge},{last}"));
    let proof: Vec<u8> = key
        .as_ref()
        .iter()
        .zip(signature.as_ref())
        .map(|(key_byte, signature_byte)| key_byte ^ signature_byte)
        .collect();
    sasl_authenticate(cluster, &bearer, format!("{last},p={}", BASE64.encode(proof)).as_bytes())
        .ok()
        .map(|_| bearer)
}

#[test]
fn bearer_acts_as_owner_until_expiry_but_cannot_create_tokens() {
    let mut cluster = cluster_with_tokens_enabled();
    let token = create_token(&mut cluster);
    let bearer = authenticate_with_token(&mut cluster, &token).expect("the token is valid");
    assert!(is_metadata_request_served(&mut cluster, &bearer));
    let other = call_as(&mut cluster, &bearer, &CreateDelegationTokenRequest::default());
    assert_eq!(
        (other.error_code, &*other.principal_name),
        (ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, "alice")
    );
    let forged = CreateDelegationTokenResponse { hmac: vec![0; 64].into(), ..token.clone() };
    assert!(authenticate_with_token(&mut cluster, &forged).is_none());
    cluster.advance_ms(2_000);
    assert!(
        !is_metadata_request_served(&mut cluster, &bearer)
            && authenticate_with_token(&mut cluster, &token).is_none()
    );
}

#[test]
fn renewer_can_extend_a_token_up_to_its_max_lifetime() {
    let mut cluster = cluster_with_tokens_enabled();
    let token = create_token(&mut cluster);
    let renew = RenewDelegationTokenRequest { hmac: token.hmac.clone(), renew_period_ms: -1 };
    cluster.advance_ms(1_500);
    assert_eq!(
        call_as(&mut cluster, &connection_as_user("eve"), &renew).error_code,
        ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH
    );
    assert_eq!(
        call_as(&mut cluster, &connection_as_user("bob"), &renew).expiry_timestamp_ms,
        token.issue_timestamp_ms + 3_000
    );
    cluster.advance_ms(1_000);
    assert!(authenticate_with_token(&mut cluster, &token).is_some());
    for code in [ErrorCode::DELEGATION_TOKEN_EXPIRED, ErrorCode::DELEGATION_TOKEN_NOT_FOUND] {
        cluster.advance_ms(1_000);
        assert_eq!(call_as(&mut cluster, &connection_as_user("bob"), &renew).error_code, code);
    }
}

#[test]
fn token_is_visible_to_owner_and_renewers_until_it_is_expired() {
    let mut cluster = cluster_with_tokens_enabled();
    let token = create_token(&mut cluster);
    let seen_by = |cluster: &mut TestCluster| {
        let all = DescribeDelegationTokenRequest { owners: None };
        ["alice", "bob", "eve"].map(|name| call_as(cluster, &connection_as_user(name), &all).tokens.len())
    };
    assert_eq!(seen_by(&mut cluster), [1, 1, 0]);
    let expire = ExpireDelegationTokenRequest { hmac: token.hmac.clone(), expiry_time_period_ms: -1 };
    assert_eq!(call_as(&mut cluster, &connection_as_user("alice"), &expire).error_code, ErrorCode::NONE);
    assert_eq!(seen_by(&mut cluster), [0, 0, 0]);
    assert!(authenticate_with_token(&mut cluster, &token).is_none());
}

#[test]
fn token_creation_requires_authentication_and_a_secret_key() {
    let mut cluster = TestCluster::start(3, &Options::default());
    let mut create =
        |client| call_as(&mut cluster, &client, &CreateDelegationTokenRequest::default()).error_code;
    assert_eq!(create(new_connection(false)), ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED);
    assert_eq!(create(connection_as_user("alice")), ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED);
}

#[test]
fn concurrent_requests_do_not_exceed_the_limit_of_one_user() {
    let mut cluster = cluster_with_tokens_enabled();
    let request = CreateDelegationTokenRequest::default();
    let [a, b, c, d, e] =
        [(); 5].map(|()| cluster.start_request_on(&connection_as_user("alice"), NodeId(3), 3, &request));
    let responses: [_; 5] = cluster.run(async { tokio::join!(a, b, c, d, e) }).into();
    let all = responses.into_iter().map(|response| response.expect("open").expect("a response"));
    let (created, rejected): (Vec<_>, Vec<_>) = all.partition(|token| token.error_code == ErrorCode::NONE);
    assert_eq!(created.len(), 3);
    assert!(rejected.iter().all(|token| token.error_code == ErrorCode::POLICY_VIOLATION));
    assert_eq!(call_as(&mut cluster, &connection_as_user("bob"), &request).error_code, ErrorCode::NONE);
    let expire = ExpireDelegationTokenRequest { hmac: created[0].hmac.clone(), expiry_time_period_ms: -1 };
    assert_eq!(call_as(&mut cluster, &connection_as_user("alice"), &expire).error_code, ErrorCode::NONE);
    assert_eq!(call_as(&mut cluster, &connection_as_user("alice"), &request).error_code, ErrorCode::NONE);
}
