//! The JSON Web Key Sets (JWKS) against which OAUTHBEARER tokens are verified.
//!
//! A key set comes from a `data:` URL, from a file that is reloaded when it changes, or from the issuer's
//! HTTP endpoint, which a background thread polls.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::time::{Duration, Instant};

use chronik_broker::security::{KeySet, KeySource, Mechanism, Printable, resolve_mechanism_option};
use parking_lot::Mutex;
use ureq::http::Uri;
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::{Agent, Proxy};

use crate::tls::reloadable::Reloadable;
use crate::{limits, tls};

/// Opens the key set at `url` for a listener.
///
/// # Errors
/// The URL is not supported, or the key set is unavailable, is malformed or has no usable key.
pub(super) fn open_key_source(
    config: &BTreeMap<String, String>,
    listener: &str,
    url: &str,
) -> Result<Arc<dyn KeySource>, String> {
    let duration_option = |name: &str, default_ms: u64| {
        let ms = resolve_mechanism_option(config, listener, Mechanism::OauthBearer, name)
            .and_then(|text| text.parse().ok());
        Duration::from_millis(ms.unwrap_or(default_ms)).max(limits::KEY_SET_REFRESH_INTERVAL_MIN)
    };
    let source: Arc<dyn KeySource> = match url.split_once(':') {
        // The URL itself contains the key set (RFC 2397).
        Some(("data", text)) => Arc::new(KeySet::parse(text.trim_start_matches(','))?),
        Some(("file", path)) => {
            let path = crate::platform::path_from_url(path.trim_prefix("//"));
            Arc::new(FileKeySource {
                keys: Reloadable::read(listener, vec![path.clone()], || read_key_file(&path))?,
                path,
            })
        }
        Some(("http" | "https", _)) => {
            let (proxy_variable, proxy) = proxy_for(url)?.unzip();
            Arc::new(HttpKeySource::start(JwksEndpoint {
                agent: build_http_agent(proxy),
                url: url.to_owned(),
                proxy_variable,
                refresh_interval: duration_option("sasl.oauthbearer.jwks.endpoint.refresh.ms", 3_600_000),
                backoff: duration_option("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", 10_000),
            })?)
        }
        _ => return Err(format!("{url} is not a supported URL; expected https://HOST/PATH or file:///PATH")),
    };
    // At startup, a set without usable keys is a configuration error. After a reload, such a set revokes the
    // previous keys.
    source.current_keys().check_usable().map_err(|error| format!("the key set {error}"))?;
    Ok(source)
}

/// Logs a warning if a reloaded key set has no usable key, and returns the set unchanged.
fn warn_if_unusable(keys: KeySet) -> KeySet {
    if let Err(error) = keys.check_usable() {
        tracing::warn!(
            "the new JWKS {error}; all signed tokens are rejected until the issuer publishes a key"
        );
    }
    keys
}

#[derive(Debug)]
struct FileKeySource {
    path: PathBuf,
    keys: Reloadable<KeySet>,
}

impl KeySource for FileKeySource {
    fn current_keys(&self) -> KeySet {
        self.keys.get(|| read_key_file(&self.path).map(warn_if_unusable)).current_keys()
    }
}

fn read_key_file(path: &Path) -> Result<KeySet, String> {
    let text = std::fs::read_to_string(path).map_err(|error| error.to_string());
    text.and_then(|text| KeySet::parse(&text)).map_err(|error| format!("{}: {error}", path.display()))
}

/// A key set that a background thread downloads periodically. The thread exits when this value is dropped.
#[derive(Debug)]
struct HttpKeySource {
    keys: Arc<Mutex<KeySet>>,
    refresh_sender: SyncSender<()>,
}

impl HttpKeySource {
    fn start(endpoint: JwksEndpoint) -> Result<HttpKeySource, String> {
        let keys = Arc::new(Mutex::new(endpoint.download()?));
        let (refresh_sender, refresh_receiver) = mpsc::sync_channel(1);
        let shared_keys = Arc::clone(&keys);
        let thread = std::thread::Builder::new().name("chronik-keys".to_owned());
        thread
            .spawn(move || endpoint.run_refresh_loop(&shared_keys, &refresh_receiver))
            .map_err(|error| format!("cannot start the JWKS refresh thread: {error}"))?;
        Ok(HttpKeySource { keys, refresh_sender })
    }
}

impl KeySource for HttpKeySource {
    fn current_keys(&self) -> KeySet {
        self.keys.lock().clone()
    }

    fn on_unknown_key(&self) {
        // If the channel is full, an early refresh has already been requested.
        let _ = self.refresh_sender.try_send(());
    }
}

/// The HTTP endpoint at which an issuer publishes its keys.
struct JwksEndpoint {
    agent: Agent,
    url: String,
    /// The environment variable that names the proxy, if one is used.
    proxy_variable: Option<&'static str>,
    /// The time between two downloads.
    refresh_interval: Duration,
    /// The time between two downloads after a failure or a token with an unknown key. It keeps
    /// unauthenticated clients from making the node flood the issuer.
    backoff: Duration,
}

impl JwksEndpoint {
    fn download(&self) -> Result<KeySet, String> {
        let url = &self.url;
        let failed = |error: ureq::Error| match self.proxy_variable {
            Some(variable) => format!(
                "{url}: {error}; the request went through the proxy in {variable}; check the proxy and the URL, or \
                 add the host to NO_PROXY"
            ),
            None => format!(
                "{url}: {error}; check the URL, and that this machine can reach the server and trusts its \
                 certificate"
            ),
        };
        let mut response = self.agent.get(url).call().map_err(failed)?;
        if response.status().is_redirection() {
            let location = response.headers().get("location").and_then(|location| location.to_str().ok());
            return Err(format!(
                "{url} redirects to {} (HTTP {}), and redirects are not followed; configure the final URL",
                Printable(location.unwrap_or("an unknown location")),
                response.status().as_u16()
            ));
        }
        let body = response.body_mut().with_config().limit(limits::KEY_SET_BYTES_MAX);
        let text = body.read_to_string().map_err(failed)?;
        KeySet::parse(&text).map_err(|error| format!("{url}: {error}"))
    }

    /// Refreshes `keys` until the sender is dropped. A message on `refresh_receiver` shortens the current
    /// wait to `backoff`.
    fn run_refresh_loop(&self, keys: &Mutex<KeySet>, refresh_receiver: &Receiver<()>) {
        let (mut last_download, mut pause) = (Instant::now(), self.refresh_interval);
        loop {
            while let Some(remaining) = pause.checked_sub(last_download.elapsed()) {
                match refresh_receiver.recv_timeout(remaining) {
                    Ok(()) => pause = pause.min(self.backoff),
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => return,
                }
            }
            pause = match self.download() {
                Ok(new) => {
                    *keys.lock() = warn_if_unusable(new);
                    self.refresh_interval
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot refresh the JWKS; continuing with the previous keys");
                    self.backoff.min(self.refresh_interval)
                }
            };
            last_download = Instant::now();
        }
    }
}

/// Returns the environment variable that names the proxy for the scheme of `url`, and that proxy. Loopback
/// addresses and hosts in `NO_PROXY` use no proxy.
fn proxy_for(url: &str) -> Result<Option<(&'static str, Proxy)>, String> {
    let uri: Uri = url.parse().map_err(|error| format!("{url} is not a valid URL: {error}"))?;
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_loopback =
        host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    // `try_from_env` is the only way to make `ureq` read NO_PROXY. The proxy that it selects is not used,
    // because the selection ignores the scheme.
    if is_loopback || Proxy::try_from_env().is_some_and(|proxy| proxy.is_no_proxy(&uri)) {
        return Ok(None);
    }
    let scheme_variables =
        if url.starts_with("https:") { ["HTTPS_PROXY", "https_proxy"] } else { ["HTTP_PROXY", "http_proxy"] };
    let value = |variable: &'static str| {
        Some((variable, std::env::var(variable).ok().filter(|value| !value.is_empty())?))
    };
    let Some((variable, value)) =
        scheme_variables.into_iter().chain(["ALL_PROXY", "all_proxy"]).find_map(value)
    else {
        return Ok(None);
    };
    // The error omits the value, because it can contain a password.
    let proxy = Proxy::new(&value)
        .map_err(|_| format!("{variable} is not a valid proxy; expected http://HOST:PORT"))?;
    Ok(Some((variable, proxy)))
}

/// Builds an HTTP client that trusts the system's CA certificates. It follows no redirects, because a
/// redirect could lead to a URL without TLS.
fn build_http_agent(proxy: Option<Proxy>) -> Agent {
    let roots = rustls_native_certs::load_native_certs().certs;
    let roots: Vec<_> = roots.iter().map(|root| Certificate::from_der(root).to_owned()).collect();
    let tls = TlsConfig::builder()
        .root_certs(RootCerts::new_with_certs(&roots))
        .unversioned_rustls_crypto_provider(tls::crypto_provider());
    Agent::config_builder()
        .tls_config(tls.build())
        .proxy(proxy)
        .max_redirects(0)
        .max_idle_connections(0)
        .timeout_global(Some(limits::KEY_SET_TIMEOUT))
        .build()
        .into()
}
