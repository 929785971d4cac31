//! Parses the addresses in a configuration: `host:port`, `[v6]:port`, or a bare host if the port comes from
//! another setting.
//!
//! This module does not resolve names or open sockets.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};

use thiserror::Error;

/// An unresolved host and a port.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostPort {
    /// A host name or an IP address. IPv6 addresses are stored without brackets.
    pub host: String,
    /// The port. When binding, 0 lets the operating system choose one.
    pub port: u16,
}

/// The reason why a string is not a valid address. Each variant holds the string.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum AddressError {
    /// The host is empty.
    #[error("\"{0}\" has no host; expected host:port")]
    NoHost(String),
    /// The port is missing or empty.
    #[error("\"{0}\" has no port; expected host:port")]
    NoPort(String),
    /// The port is not a number from 0 to 65535.
    #[error("\"{0}\" has an invalid port; expected a number from 0 to 65535")]
    BadPort(String),
    /// An IPv6 address lacks its brackets, or the brackets do not enclose a valid IPv6 address.
    #[error("\"{0}\" has too many colons; put an IPv6 address in brackets, as in [::1]:9092")]
    BadBrackets(String),
    /// The address has a protocol prefix other than `PLAINTEXT://`.
    #[error(
        "\"{0}\" specifies a protocol other than PLAINTEXT; use host:port here, and configure other \
         protocols with the `listeners` setting"
    )]
    Protocol(String),
    /// The host contains a character that is not valid in a host name.
    #[error("\"{0}\" contains a character that is not valid in a host name; expected host:port")]
    BadHost(String),
}

impl HostPort {
    /// Parses `host:port` or `[v6]:port`.
    pub fn parse(text: &str) -> Result<HostPort, AddressError> {
        match split_host_port(text)? {
            (host, Some(port)) => Ok(HostPort { host, port }),
            (_, None) => Err(AddressError::NoPort(text.to_owned())),
        }
    }

    /// Whether the host is `localhost` or a loopback address.
    pub fn is_loopback(&self) -> bool {
        is_loopback(&self.host)
    }

    /// Whether the host is the wildcard address (`0.0.0.0` or `::`).
    pub fn is_unspecified(&self) -> bool {
        self.host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified())
    }

    /// Whether listeners on this address and on `other` would compete for the same port.
    pub fn collides_with(&self, other: &HostPort) -> bool {
        self.port != 0
            && self.port == other.port
            && (self.is_unspecified() || other.is_unspecified() || self.normalized() == other.normalized())
    }

    /// Returns the address in a form suitable for comparison: the host is lowercased, and `localhost` becomes
    /// `127.0.0.1`.
    pub fn normalized(&self) -> (String, u16) {
        (listen_host(&self.host).to_lowercase(), self.port)
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// Splits an address into its host and optional port. Accepts `node1`, `node1:9092`, `::1`, `[::1]` and
/// `[::1]:9092`.
pub fn split_host_port(text: &str) -> Result<(String, Option<u16>), AddressError> {
    let text = strip_protocol(text.trim())?;
    if text.parse::<Ipv6Addr>().is_ok() {
        return Ok((text.to_owned(), None));
    }
    let (host, port) = match text.strip_prefix('[') {
        Some(rest) => {
            let (host, after) =
                rest.split_once(']').ok_or_else(|| AddressError::BadBrackets(text.to_owned()))?;
            if host.parse::<Ipv6Addr>().is_err() {
                return Err(AddressError::BadBrackets(text.to_owned()));
            }
            match after.strip_prefix(':') {
                Some(port) => (host, Some(port)),
                None if after.is_empty() => (host, None),
                None => return Err(AddressError::BadPort(text.to_owned())),
            }
        }
        None if text.matches(':').count() > 1 => return Err(AddressError::BadBrackets(text.to_owned())),
        None => match text.split_once(':') {
            Some((host, port)) => (host, Some(port)),
            None => (text, None),
        },
    };
    if host.is_empty() {
        return Err(AddressError::NoHost(text.to_owned()));
    }
    if host.contains(|character: char| !character.is_alphanumeric() && !".-_:".contains(character)) {
        return Err(AddressError::BadHost(text.to_owned()));
    }
    let port = match port {
        None => None,
        Some("") => return Err(AddressError::NoPort(text.to_owned())),
        Some(port) => Some(port.parse().map_err(|_| AddressError::BadPort(text.to_owned()))?),
    };
    Ok((host.to_owned(), port))
}

/// Removes the optional `PLAINTEXT://` prefix that Kafka configurations use, and rejects any other protocol.
fn strip_protocol(text: &str) -> Result<&str, AddressError> {
    match text.split_once("://") {
        Some((protocol, address)) if protocol.eq_ignore_ascii_case("PLAINTEXT") => Ok(address),
        Some(_) => Err(AddressError::Protocol(text.to_owned())),
        None => Ok(text),
    }
}

/// Splits an element of an address list at its colons, keeping a bracketed IPv6 host intact. For example,
/// `[::1]:9092:5001` has three parts.
pub fn split_at_colons(text: &str) -> Vec<&str> {
    let text = strip_protocol(text.trim()).unwrap_or(text);
    match text.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((host, after)) => {
            let mut parts = vec![host];
            if !after.is_empty() {
                parts.extend(after.trim_prefix(':').split(':'));
            }
            parts
        }
        None => text.split(':').collect(),
    }
}

/// Whether `host` is `localhost` or a loopback address.
pub fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// Returns the host to bind for an advertised host. `localhost` becomes `127.0.0.1`, because it may resolve
/// to `::1` first, and clients that try only `127.0.0.1` could then not connect.
pub fn listen_host(host: &str) -> &str {
    if host.eq_ignore_ascii_case("localhost") { "127.0.0.1" } else { host }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(host: &str, port: u16) -> HostPort {
        HostPort { host: host.into(), port }
    }

    #[test]
    fn host_name_ipv4_and_ipv6_addresses_round_trip() {
        for (text, host, port) in [
            ("localhost:9092", "localhost", 9092),
            ("10.0.0.1:0", "10.0.0.1", 0),
            ("[::1]:9092", "::1", 9092),
        ] {
            let parsed = HostPort::parse(text).unwrap();
            assert_eq!(parsed, address(host, port));
            assert_eq!(parsed.to_string(), text);
        }
        assert_eq!(HostPort::parse("PLAINTEXT://node1:9092").unwrap(), address("node1", 9092));
        assert_eq!(split_host_port("::1").unwrap(), ("::1".into(), None));
        assert_eq!(split_host_port("[::1]").unwrap(), ("::1".into(), None));
        assert_eq!(split_host_port("node1").unwrap(), ("node1".into(), None));
    }

    #[test]
    fn malformed_addresses_return_specific_errors() {
        let reason = |text: &str| HostPort::parse(text).unwrap_err();
        assert_eq!(reason("node1"), AddressError::NoPort("node1".into()));
        assert_eq!(reason("node1:"), AddressError::NoPort("node1:".into()));
        assert_eq!(reason(":9092"), AddressError::NoHost(":9092".into()));
        assert_eq!(reason("node1:65536"), AddressError::BadPort("node1:65536".into()));
        assert_eq!(reason("node1:kafka"), AddressError::BadPort("node1:kafka".into()));
        assert_eq!(reason("::1:9092:x"), AddressError::BadBrackets("::1:9092:x".into()));
        assert_eq!(reason("[node1]:9092"), AddressError::BadBrackets("[node1]:9092".into()));
        assert_eq!(reason("[::1]9092"), AddressError::BadPort("[::1]9092".into()));
        assert_eq!(reason("PLAINTEXT://node1"), AddressError::NoPort("PLAINTEXT://node1".into()));
        assert_eq!(reason("SSL://node1:9092"), AddressError::Protocol("SSL://node1:9092".into()));
        for text in ["a b:1", "localhost;:1", "\"localhost:1", "${HOST}:1", "user@host:1"] {
            assert_eq!(reason(text), AddressError::BadHost(text.into()));
        }
    }

    #[test]
    fn collision_check_handles_localhost_and_wildcard_addresses() {
        assert!(address("localhost", 9092).collides_with(&address("127.0.0.1", 9092)));
        assert!(address("0.0.0.0", 9092).collides_with(&address("10.0.0.1", 9092)));
        assert!(!address("10.0.0.2", 9092).collides_with(&address("10.0.0.1", 9092)));
        assert!(!address("0.0.0.0", 0).collides_with(&address("0.0.0.0", 0)));
    }

    #[test]
    fn list_elements_split_at_their_colons() {
        assert_eq!(split_at_colons("node1:9092:5001"), ["node1", "9092", "5001"]);
        assert_eq!(split_at_colons("[::1]:9092:9291:5001"), ["::1", "9092", "9291", "5001"]);
        assert_eq!(split_at_colons("[::1]"), ["::1"]);
        assert_eq!(split_at_colons("PLAINTEXT://node1:9092:5001"), ["node1", "9092", "5001"]);
    }
}
