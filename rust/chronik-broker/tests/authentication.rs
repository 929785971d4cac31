//! Tests of SASL authentication. Only ApiVersions and the SASL APIs are served before it, a failure is
//! delayed and closes the connection, and credentials are valid at every node.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use chronik_broker::security::{KeySet, Mechanism, SaslSettings, Secret, TokenIssuer};
use chronik_broker::{CloseReason, Connection};
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::header::decode_response;
use chronik_wire::messages::*;
use chronik_wire::types::NodeId;

use crate::harness::{Options, TestCluster, new_connection};

const NODE: NodeId = NodeId(1);

pub(crate) fn sasl_settings() -> SaslSettings {
    SaslSettings {
        mechanisms: vec![Mechanism::Plain, Mechanism::ScramSha256],
        plain_users: BTreeMap::from([("alice".to_owned(), Secret::new("tiger"))]),
        token_rules: None,
        reauthentication_ms: BTreeMap::new(),
        failure_delay_ms: 100,
    }
}

pub(crate) fn sasl_connection(settings: SaslSettings) -> Connection {
    new_connection(false).with_sasl(Arc::new(settings))
}

pub(crate) fn sasl_handshake(
    cluster: &mut TestCluster,
    client: &Connection,
    mechanism: &str,
) -> Result<ErrorCode, CloseReason> {
    let request = SaslHandshakeRequest { mechanism: mechanism.to_owned() };
    let response = cluster.start_request_on(client, NODE, 1, &request);
    cluster.run(response).map(|response| response.expect("a response").error_code)
}

pub(crate) fn sasl_authenticate(
    cluster: &mut TestCluster,
    client: &Connection,
    token: &[u8],
) -> Result<SaslAuthenticateResponse, CloseReason> {
    let request = SaslAuthenticateRequest { auth_bytes: Bytes::copy_from_slice(token) };
    let response = cluster.start_request_on(client, NODE, 2, &request);
    cluster.run(response).map(|response| response.expect("a response"))
}

pub(crate) fn is_metadata_request_served(cluster: &mut TestCluster, client: &Connection) -> bool {
    let pending = cluster.start_request_on(client, NODE, 12, &MetadataRequest::default());
    match cluster.run(pending) {
        Ok(_) => true,
        Err(CloseReason::NotAuthenticated(ApiKey::Metadata) | CloseReason::AccessRevoked) => false,
        other => panic!("{other:?}"),
    }
}

#[test]
fn only_api_versions_and_sasl_are_served_before_authentication() {
    let mut cluster = TestCluster::start(3, &Options::default());
    let client = sasl_connection(sasl_settings());
    assert!(!is_metadata_request_served(&mut cluster, &client));
    let versions = cluster.start_request_on(&client, NODE, 4, &ApiVersionsRequest::from_software("test"));
    assert!(cluster.run(versions).is_ok());
    assert_eq!(sasl_handshake(&mut cluster, &client, "PLAIN"), Ok(ErrorCode::NONE));
    assert!(!is_metadata_request_served(&mut cluster, &client));
    assert_eq!(
        sasl_authenticate(&mut cluster, &client, b"\0alice\0tiger").map(|response| response.error_code),
        Ok(ErrorCode::NONE)
    );
    assert!(client.is_authenticated() && is_metadata_request_served(&mut cluster, &client));
    // The session does not expire, so re-authentication is not allowed.
    assert_eq!(sasl_handshake(&mut cluster, &client, "PLAIN"), Ok(ErrorCode::ILLEGAL_SASL_STATE));
}

#[test]
fn failed_authentication_is_delayed_reported_and_closes_the_connection() {
    let mut cluster = TestCluster::start(3, &Options::default());
    let unauthenticated = sasl_connection(sasl_settings());
    sasl_handshake(&mut cluster, &unauthenticated, "PLAIN").unwrap();
    let began_ms = cluster.now_ms();
    let Err(CloseReason::AuthenticationFailed { response }) =
        sasl_authenticate(&mut cluster, &unauthenticated, b"\0alice\0lion")
    else {
        panic!()
    };
    assert!(cluster.now_ms() >= began_ms + 100);
    let (_, response) = decode_response::<SaslAuthenticateRequest>(response.concat().into(), 2).unwrap();
    assert_eq!(response.error_code, ErrorCode::SASL_AUTHENTICATION_FAILED);
    assert_eq!(
        response.error_message.as_deref(),
        Some("Authentication failed: Invalid username or password")
    );
    let other = sasl_connection(sasl_settings());
    let rejected = sasl_handshake(&mut cluster, &other, "GSSAPI");
    assert!(matches!(rejected, Err(CloseReason::AuthenticationFailed { .. })), "{rejected:?}");
}

#[test]
fn handshake_v0_is_followed_by_raw_sasl_tokens() {
    let mut cluster = TestCluster::start(3, &Options::default());
    let old = sasl_connection(sasl_settings());
    let handshake = SaslHandshakeRequest { mechanism: "PLAIN".to_owned() };
    let response = cluster.start_request_on(&old, NODE, 0, &handshake);
    assert_eq!(cluster.run(response).unwrap().unwrap().error_code, ErrorCode::NONE);
    let broker = cluster.node(NODE).broker.clone();
    let (token, connection) = (Bytes::from_static(b"\0alice\0tiger"), old.clone());
    let response = cluster.run(async move { broker.handle(&connection, token).await });
    assert_eq!(response, Ok(Some(vec![Bytes::new()])));
    assert!(is_metadata_request_served(&mut cluster, &old));
}

#[test]
fn scram_credentials_set_at_one_node_apply_at_the_others() {
    let mut cluster = TestCluster::start(3, &Options::default());
    let upsertion = |iterations: i32| alter_user_scram_credentials::ScramCredentialUpsertion {
        name: "bob".to_owned(),
        mechanism: 1,
        iterations,
        salt: Bytes::from_static(b"salt"),
        // The SCRAM-SHA-256 salted password for "lion" with this salt and 4,096 iterations.
        salted_password: Bytes::from(chronik_broker::security::salted_password(
            Mechanism::ScramSha256,
            "lion",
            b"salt",
            4_096,
        )),
    };
    let alter = |cluster: &mut TestCluster, upsertions, deletions| {
        let request = AlterUserScramCredentialsRequest { upsertions, deletions };
        let results = cluster.call(NodeId(3), 0, &request).results;
        results.into_iter().map(|result| result.error_code).collect::<Vec<_>>()
    };
    let deletion =
        || alter_user_scram_credentials::ScramCredentialDeletion { name: "bob".to_owned(), mechanism: 1 };
    assert_eq!(alter(&mut cluster, vec![upsertion(4_095)], vec![]), [ErrorCode::UNACCEPTABLE_CREDENTIAL]);
    assert_eq!(alter(&mut cluster, vec![], vec![deletion()]), [ErrorCode::RESOURCE_NOT_FOUND]);
    assert_eq!(
        alter(&mut cluster, vec![upsertion(4_096)], vec![deletion()]),
        [ErrorCode::DUPLICATE_RESOURCE]
    );
    assert_eq!(alter(&mut cluster, vec![upsertion(4_096)], vec![]), [ErrorCode::NONE]);
    let described = cluster.call(NodeId(2), 0, &DescribeUserScramCredentialsRequest::default()).results;
    assert_eq!((described[0].user.as_str(), described[0].credential_infos[0].iterations), ("bob", 4_096));
    let bob = sasl_connection(sasl_settings());
    sasl_handshake(&mut cluster, &bob, "PLAIN").unwrap();
    assert!(sasl_authenticate(&mut cluster, &bob, b"\0bob\0lion").is_ok());
    assert_eq!(alter(&mut cluster, vec![], vec![deletion()]), [ErrorCode::NONE]);
    let late = sasl_connection(sasl_settings());
    sasl_handshake(&mut cluster, &late, "PLAIN").unwrap();
    assert!(sasl_authenticate(&mut cluster, &late, b"\0bob\0lion").is_err());
}

#[test]
fn oauthbearer_session_expires_with_its_token() {
    let mut cluster = TestCluster::start(3, &Options::default());
    let issuer = TokenIssuer::new().expect("random bytes");
    let config = [
        ("sasl.enabled.mechanisms", "OAUTHBEARER"),
        ("sasl.oauthbearer.jwks.endpoint.url", "the issuer"),
        ("sasl.oauthbearer.clock.skew.seconds", "0"),
    ];
    let config = config.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let oauth_settings = SaslSettings::from_config(&config, "X", &|_| {
        Ok(Arc::new(KeySet::parse(&issuer.public_jwks_json())?))
    })
    .expect("settings");
    let client = sasl_connection(oauth_settings);
    let authenticate = |cluster: &mut TestCluster, seconds: i64| {
        // The simulated wall clock, rounded down because token timestamps are in whole seconds.
        let now_ms = (1_700_000_000_000 + cluster.now_ms() as i64) / 1_000 * 1_000;
        let token = issuer.issue_token("alice", now_ms, now_ms + seconds * 1_000).expect("a token");
        assert_eq!(sasl_handshake(cluster, &client, "OAUTHBEARER"), Ok(ErrorCode::NONE));
        let auth_bytes = format!("n,,\u{1}auth=Bearer {token}\u{1}\u{1}").into();
        let pending = cluster.start_request_on(&client, NODE, 2, &SaslAuthenticateRequest { auth_bytes });
        cluster.run(pending).expect("open").expect("a response").session_lifetime_ms
    };
    let lifetime_ms = authenticate(&mut cluster, 10);
    assert!((9_000..=10_000).contains(&lifetime_ms), "{lifetime_ms}");
    assert!(is_metadata_request_served(&mut cluster, &client));
    cluster.advance_ms(lifetime_ms as u64);
    assert!(!is_metadata_request_served(&mut cluster, &client));
    authenticate(&mut cluster, 10);
    assert!(is_metadata_request_served(&mut cluster, &client));
}

#[test]
fn expired_session_can_reauthenticate_only_as_the_same_user() {
    let mut cluster = TestCluster::start(3, &Options::default());
    let users = [("alice", "tiger"), ("carol", "bear")];
    let plain_users = users.map(|(user, password)| (user.to_owned(), Secret::new(password))).into();
    let short_sessions = SaslSettings {
        reauthentication_ms: [(Mechanism::Plain, 1_000)].into(),
        plain_users,
        ..sasl_settings()
    };
    let client = sasl_connection(short_sessions);
    sasl_handshake(&mut cluster, &client, "PLAIN").unwrap();
    assert_eq!(
        sasl_authenticate(&mut cluster, &client, b"\0alice\0tiger").unwrap().session_lifetime_ms,
        1_000
    );
    assert!(is_metadata_request_served(&mut cluster, &client));
    cluster.advance_ms(1_000);
    assert!(!is_metadata_request_served(&mut cluster, &client));
    sasl_handshake(&mut cluster, &client, "PLAIN").unwrap();
    sasl_authenticate(&mut cluster, &client, b"\0alice\0tiger").unwrap();
    assert!(is_metadata_request_served(&mut cluster, &client));
    sasl_handshake(&mut cluster, &client, "PLAIN").unwrap();
    assert!(matches!(
        sasl_authenticate(&mut cluster, &client, b"\0carol\0bear"),
        Err(CloseReason::AuthenticationFailed { .. })
    ));
}
