//! Authenticates HTTP clients with a password or a bearer token if the Kafka listener uses SASL. Without
//! SASL, `access` takes the principal from the client's certificate, as the Kafka listener does.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use chronik_broker::inspection::authenticate;
use chronik_broker::security::{AuthenticationError, Mechanism, SaslSettings};

use crate::node::LocalNode;
use crate::request::Request;
use crate::response::{HttpError, Status};

/// Returns the SASL mechanism and message that stand for the request's `Authorization` header.
pub(crate) fn read_credentials(
    request: &Request,
    settings: &SaslSettings,
) -> Result<(Mechanism, Vec<u8>), HttpError> {
    let message =
        request.header("authorization").and_then(|header| to_sasl_message(header, &settings.mechanisms));
    message.ok_or_else(|| {
        Status::UNAUTHORIZED
            .with_message("authentication required; send a Kafka user's name and password, or a bearer token")
    })
}

/// Returns the client's principal, and whether its credential is stored in the metadata. A failure is logged and delayed.
pub(crate) async fn verify(
    (mechanism, token): (Mechanism, Vec<u8>),
    client: IpAddr,
    node: &dyn LocalNode,
    settings: &Arc<SaslSettings>,
) -> Result<(String, bool), AuthenticationError> {
    let result = authenticate(node.state(), settings, (mechanism, &token), node.wall_ms());
    if let Err(error) = &result {
        tracing::info!(%client, %error, "HTTP authentication failed");
        tokio::time::sleep(Duration::from_millis(settings.failure_delay_ms)).await;
    }
    result
}

/// Converts an `Authorization` header into the equivalent SASL mechanism and client message. Returns `None`
/// if the header is malformed or no enabled mechanism supports its scheme.
fn to_sasl_message(header: &str, enabled: &[Mechanism]) -> Option<(Mechanism, Vec<u8>)> {
    let (scheme, credentials) = header.split_once(' ')?;
    if scheme.eq_ignore_ascii_case("bearer") && enabled.contains(&Mechanism::OauthBearer) {
        return Some((
            Mechanism::OauthBearer,
            format!("n,,\x01auth=Bearer {}\x01\x01", credentials.trim()).into(),
        ));
    }
    // Browsers do not support SCRAM, so a password is always verified as PLAIN, which checks it against the
    // credentials of all enabled mechanisms.
    if !scheme.eq_ignore_ascii_case("basic")
        || enabled.iter().all(|mechanism| *mechanism == Mechanism::OauthBearer)
    {
        return None;
    }
    let decoded = String::from_utf8(STANDARD.decode(credentials.trim()).ok()?).ok()?;
    let (user, password) = decoded.split_once(':')?;
    Some((Mechanism::Plain, format!("\0{user}\0{password}").into()))
}
