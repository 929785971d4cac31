//! Prevents other websites from reading or changing data through the browser of a user who can reach this server, whether
//! by cross-origin requests or by DNS rebinding.

use std::net::IpAddr;

use crate::request::Request;
use crate::response::{HttpError, Status};

/// Rejects a request that another website may have caused. `hosts` are the allowed domain names of this
/// server; IP addresses and names without a dot are always allowed.
pub(crate) fn check_same_origin(request: &Request, hosts: &[String]) -> Result<(), HttpError> {
    let authority = request.header("host").unwrap_or_default();
    let host = without_port(authority);
    // DNS rebinding: an attacker can make their own domain resolve to this address, and the browser then
    // treats both as the same origin.
    if may_be_public_domain(host) && !hosts.iter().any(|known| known.eq_ignore_ascii_case(host)) {
        let text = format!(
            "host name {host} is not allowed; use the node's IP address, or start it with --http-hosts {host}"
        );
        return Err(Status::FORBIDDEN.with_message(text));
    }
    let is_cross_origin = match request.header("sec-fetch-site") {
        Some(site) => !matches!(site, "same-origin" | "none"),
        None => request.header("origin").is_some_and(|origin| origin.split("://").nth(1) != Some(authority)),
    };
    // Other sites may link to the index page, because it contains no data.
    if is_cross_origin && request.path() != "/" {
        return Err(
            Status::FORBIDDEN.with_message("cross-origin requests are not allowed; open the URL directly")
        );
    }
    Ok(())
}

/// Like [`check_same_origin`], but accepts any host name from a client that is not a browser. Applications
/// reach the Schema Registry under names that the node does not know, such as that of a Kubernetes service.
pub(crate) fn check_api_request(request: &Request, hosts: &[String]) -> Result<(), HttpError> {
    if may_be_from_browser(request) { check_same_origin(request, hosts) } else { Ok(()) }
}

/// A web page cannot hide its browser: the Fetch standard adds `Origin` to every request that is not GET or
/// HEAD, and `Accept-Language` to every request that lacks it.
///
/// Node's `fetch()` adds `Accept-Language` too, and `Sec-Fetch-Mode` without `Sec-Fetch-Site`. A browser sends both of
/// those headers or neither, and a page cannot set them.
fn may_be_from_browser(request: &Request) -> bool {
    let has = |name| request.header(name).is_some();
    has("origin")
        || has("sec-fetch-site")
        || (has("accept-language") && !has("sec-fetch-mode"))
        || request.header("user-agent").is_some_and(|agent| agent.starts_with("Mozilla/"))
}

fn without_port(authority: &str) -> &str {
    match authority.strip_prefix('[') {
        Some(bracketed) => bracketed.split(']').next(),
        None => authority.split(':').next(),
    }
    .unwrap_or_default()
}

/// Whether the host could be a public domain name that an attacker controls. A name without a dot is
/// `localhost`, a container or a service.
fn may_be_public_domain(host: &str) -> bool {
    host.contains('.') && host.parse::<IpAddr>().is_err()
}
