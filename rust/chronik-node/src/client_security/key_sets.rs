//! The keys that tokens are checked by: from a file or from their issuer, and renewed from there.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::time::{Duration, Instant};

use chronik_broker::security::{KeySet, KeySource, Mechanism, Printable, mechanism_option_of};
use parking_lot::Mutex;
use ureq::http::Uri;
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::{Agent, Proxy};

use crate::tls::renewed::Renewed;
use crate::{limits, tls};

/// The key set of a listener behind an address.
///
/// # Errors
/// It is not to be had now, is no key set, or has no usable key.
pub(super) fn open(
    config: &BTreeMap<String, String>,
    listener: &str,
    url: &str,
) -> Result<Arc<dyn KeySource>, String> {
    let time = |name: &str, default_ms: u64| {
        let ms = mechanism_option_of(config, listener, Mechanism::OauthBearer, name)
            .and_then(|text| text.parse().ok());
        Duration::from_millis(ms.unwrap_or(default_ms)).max(limits::KEY_SET_PAUSE_MIN)
    };
    let source: Arc<dyn KeySource> = match url.split_once(':') {
        // The key set stands in the address itself (RFC 2397).
        Some(("data", text)) => Arc::new(KeySet::read(text.trim_start_matches(','))?),
        Some(("file", path)) => {
            let path = PathBuf::from(path.strip_prefix("//").unwrap_or(path));
            Arc::new(KeyFile { keys: Renewed::read(listener, vec![path.clone()], || read(&path))?, path })
        }
        Some(("http" | "https", _)) => {
            let (proxy_variable, proxy) = proxy_for(url)?.unzip();
            Arc::new(Downloaded::start(Endpoint {
                agent: agent(proxy),
                url: url.to_owned(),
                proxy_variable,
                refresh: time("sasl.oauthbearer.jwks.endpoint.refresh.ms", 3_600_000),
                backoff: time("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", 10_000),
            })?)
        }
        _ => return Err(format!("{url} is not a supported URL; expected https://HOST/PATH or file:///PATH")),
    };
    // At the start, a set without usable keys is a configuration error. Later, it withdraws the previous keys.
    source.current().check_usable().map_err(|error| format!("the key set {error}"))?;
    Ok(source)
}

/// Warns if a set that replaces another has no usable key.
fn replacement(keys: KeySet) -> KeySet {
    if let Err(error) = keys.check_usable() {
        tracing::warn!(
            "the new JWKS {error}; all signed tokens are rejected until the issuer publishes a key"
        );
    }
    keys
}

#[derive(Debug)]
struct KeyFile {
    path: PathBuf,
    keys: Renewed<KeySet>,
}

impl KeySource for KeyFile {
    fn current(&self) -> KeySet {
        self.keys.get(|| read(&self.path).map(replacement)).current()
    }
}

fn read(path: &Path) -> Result<KeySet, String> {
    let text = std::fs::read_to_string(path).map_err(|error| error.to_string());
    text.and_then(|text| KeySet::read(&text)).map_err(|error| format!("{}: {error}", path.display()))
}

/// Keys that a thread downloads again for as long as this lives.
#[derive(Debug)]
struct Downloaded {
    keys: Arc<Mutex<KeySet>>,
    hurry: SyncSender<()>,
}

impl Downloaded {
    fn start(endpoint: Endpoint) -> Result<Downloaded, String> {
        let keys = Arc::new(Mutex::new(endpoint.download()?));
        let (hurry, hurried) = mpsc::sync_channel(1);
        let renewed = Arc::clone(&keys);
        let thread = std::thread::Builder::new().name("chronik-keys".to_owned());
        thread
            .spawn(move || endpoint.renew(&renewed, &hurried))
            .map_err(|error| format!("cannot start the JWKS refresh thread: {error}"))?;
        Ok(Downloaded { keys, hurry })
    }
}

impl KeySource for Downloaded {
    fn current(&self) -> KeySet {
        self.keys.lock().clone()
    }

    fn on_unknown_key(&self) {
        // If there is no room, the thread has been told already.
        let _ = self.hurry.try_send(());
    }
}

/// Where an issuer publishes its keys.
struct Endpoint {
    agent: Agent,
    url: String,
    /// The environment variable that names the proxy, if one is used.
    proxy_variable: Option<&'static str>,
    /// Pause between two downloads.
    refresh: Duration,
    /// The same after a failure or an unknown key: strangers must not make a node flood the issuer.
    backoff: Duration,
}

impl Endpoint {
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
        KeySet::read(&text).map_err(|error| format!("{url}: {error}"))
    }

    fn renew(&self, keys: &Mutex<KeySet>, hurried: &Receiver<()>) {
        let (mut last, mut pause) = (Instant::now(), self.refresh);
        loop {
            while let Some(left) = pause.checked_sub(last.elapsed()) {
                match hurried.recv_timeout(left) {
                    Ok(()) => pause = pause.min(self.backoff),
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => return,
                }
            }
            pause = match self.download() {
                Ok(new) => {
                    *keys.lock() = replacement(new);
                    self.refresh
                }
                Err(error) => {
                    tracing::warn!(mistake = %error, "cannot refresh the JWKS; continuing with the previous keys");
                    self.backoff.min(self.refresh)
                }
            };
            last = Instant::now();
        }
    }
}

/// The proxy for the scheme of `url`, and the environment variable that names it. Loopback addresses have none.
fn proxy_for(url: &str) -> Result<Option<(&'static str, Proxy)>, String> {
    let uri: Uri = url.parse().map_err(|error| format!("{url} is not a valid URL: {error}"))?;
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_loopback =
        host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    // This is the only way to have `ureq` read NO_PROXY. Its own choice of a proxy ignores the scheme.
    if is_loopback || Proxy::try_from_env().is_some_and(|proxy| proxy.is_no_proxy(&uri)) {
        return Ok(None);
    }
    let own =
        if url.starts_with("https:") { ["HTTPS_PROXY", "https_proxy"] } else { ["HTTP_PROXY", "http_proxy"] };
    let value = |variable: &'static str| {
        Some((variable, std::env::var(variable).ok().filter(|value| !value.is_empty())?))
    };
    let Some((variable, value)) = own.into_iter().chain(["ALL_PROXY", "all_proxy"]).find_map(value) else {
        return Ok(None);
    };
    // The value can contain a password.
    let proxy = Proxy::new(&value)
        .map_err(|_| format!("{variable} is not a valid proxy; expected http://HOST:PORT"))?;
    Ok(Some((variable, proxy)))
}

/// A client that trusts the machine's authorities. It follows no redirection, which could lead away from TLS.
fn agent(proxy: Option<Proxy>) -> Agent {
    let roots = rustls_native_certs::load_native_certs().certs;
    let roots: Vec<_> = roots.iter().map(|root| Certificate::from_der(root).to_owned()).collect();
    let tls = TlsConfig::builder()
        .root_certs(RootCerts::new_with_certs(&roots))
        .unversioned_rustls_crypto_provider(tls::provider());
    Agent::config_builder()
        .tls_config(tls.build())
        .proxy(proxy)
        .max_redirects(0)
        .max_idle_connections(0)
        .timeout_global(Some(limits::KEY_SET_TIMEOUT))
        .build()
        .into()
}
