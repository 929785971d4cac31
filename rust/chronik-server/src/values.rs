//! Parses the text of a setting, whichever source it comes from. Each error states the value and what is expected.

use std::collections::BTreeMap;

use chronik_node::address::HostPort;
use chronik_node::{AutoReadmit, Durability, config_catalogue};

use crate::logging;

pub(crate) const LOOPBACK: &str = "127.0.0.1";
/// The maximum number of peers or join addresses. This is the largest practical number of voters in the
/// metadata group.
pub(crate) const PEERS_MAX: usize = 64;
/// Kafka's name for the segment size.
pub(crate) const KAFKA_SEGMENT_BYTES: &str = "log.segment.bytes";
/// No node fits in less, so a smaller value has probably lost its unit.
const MEMORY_LIMIT_BYTES_MIN: u64 = 32 << 20;
/// The maximum length of a rack name.
const RACK_BYTES_MAX: usize = 249;

/// Validates a single Kafka setting against the catalogue, so that each warning or error can be reported with
/// the location of that setting.
pub fn check_kafka_key(name: &str, value: &str) -> Result<Vec<String>, Vec<String>> {
    let config = BTreeMap::from([(name.to_owned(), value.to_owned())]);
    config_catalogue::check_broker_config(&config).map(|(_, warnings)| warnings)
}

pub(crate) fn parse_port(text: &str) -> Result<u16, String> {
    text.parse().map_err(|_| format!("\"{text}\" is not a valid port; expected a number from 0 to 65535"))
}

/// Parses a boolean. Accepts `true`, `1`, `yes` and `on`, and their opposites, in any case.
pub(crate) fn parse_bool(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "1" | "yes" | "on" => Ok(true),
        "false" | "0" | "no" | "off" => Ok(false),
        _ => Err(format!("\"{text}\" is not a boolean; expected true or false")),
    }
}

pub(crate) fn parse_node_id(text: &str) -> Result<i32, String> {
    match text.parse::<i32>() {
        Ok(id) if id >= 0 => Ok(id),
        _ => Err(format!("\"{text}\" is not a valid node id; expected a number from 0 to {}", i32::MAX)),
    }
}

pub(crate) fn parse_pod_ordinal(name: &str) -> Result<i32, String> {
    let ordinal = name.rsplit_once('-').and_then(|(_, ordinal)| parse_node_id(ordinal).ok());
    ordinal.ok_or_else(|| {
        format!(
            "\"{name}\" does not end in an ordinal; expected the name of a StatefulSet's pod, such as \
             chronik-0"
        )
    })
}

pub(crate) fn parse_auto_readmit(text: &str) -> Result<AutoReadmit, String> {
    let all = [AutoReadmit::Never, AutoReadmit::Safe, AutoReadmit::Always];
    let found = all.into_iter().find(|when| when.name().eq_ignore_ascii_case(text));
    found.ok_or_else(|| format!("\"{text}\" is not a valid value; expected never, safe or always"))
}

/// Parses a comma-separated list of `host:port` addresses.
pub(crate) fn parse_join_addresses(text: &str) -> Result<Vec<HostPort>, String> {
    let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
    let addresses: Vec<HostPort> = parts.map(parse_address).collect::<Result<_, _>>()?;
    match addresses.iter().find(|address| address.port == 0 || address.is_unspecified()) {
        Some(unroutable) => {
            Err(format!("{unroutable} is not a routable address; specify the Raft listener of a node"))
        }
        None if addresses.is_empty() => {
            Err("no address given; specify the Raft listener of a node".to_owned())
        }
        None if addresses.len() > PEERS_MAX => {
            Err(format!("too many addresses: {}; the limit is {PEERS_MAX}", addresses.len()))
        }
        None => Ok(addresses),
    }
}

pub(crate) fn parse_port_or_address(text: &str) -> Result<HostPort, String> {
    if text.contains(':') {
        return parse_address(text);
    }
    Ok(HostPort { host: LOOPBACK.to_owned(), port: parse_port(text)? })
}

pub(crate) fn parse_durability(text: &str) -> Result<Durability, String> {
    match text.to_ascii_lowercase().as_str() {
        "fsync" => Ok(Durability::Fsync),
        "os" => Ok(Durability::Os),
        _ => Err(format!("\"{text}\" is not a durability mode; expected fsync or os")),
    }
}

/// Parses a size into bytes. A KB is 1,024 bytes.
fn parse_size(text: &str) -> Result<u64, String> {
    parse_size::Config::new().with_binary().parse_size(text).map_err(|_| {
        format!(
            "\"{text}\" is not a valid size; expected a number of bytes, or a number followed by KB, MB or GB"
        )
    })
}

pub(crate) fn parse_memory_limit(text: &str) -> Result<usize, String> {
    match parse_size(text)? {
        ..MEMORY_LIMIT_BYTES_MIN => Err(format!(
            "memory limit {text} is too small; expected at least {}MiB",
            MEMORY_LIMIT_BYTES_MIN >> 20
        )),
        bytes => Ok(usize::try_from(bytes).unwrap_or(usize::MAX)),
    }
}

pub(crate) fn parse_segment_bytes(text: &str) -> Result<u64, String> {
    let bytes = parse_size(text)?;
    match check_kafka_key(KAFKA_SEGMENT_BYTES, &bytes.to_string()) {
        Ok(_) => Ok(bytes),
        Err(_) => Err(format!("segment size {text} is out of range; expected 1MB to 2047MB")),
    }
}

pub(crate) fn parse_apply_or_ignore(text: &str) -> Result<bool, String> {
    match text.to_lowercase().as_str() {
        "apply" => Ok(true),
        "ignore" => Ok(false),
        _ => Err(format!("\"{text}\" is not a valid value; expected apply or ignore")),
    }
}

pub(crate) fn parse_rack(text: &str) -> Result<String, String> {
    if text.is_empty() || text.len() > RACK_BYTES_MAX || text.chars().any(char::is_control) {
        return Err(format!(
            "\"{text}\" is not a valid rack name; use 1 to {RACK_BYTES_MAX} printable characters"
        ));
    }
    Ok(text.to_owned())
}

pub(crate) fn parse_text(text: &str) -> Result<String, String> {
    Ok(text.to_owned())
}

/// Parses an integer from 1 to `MAX`.
pub(crate) fn parse_count<const MAX: usize>(text: &str) -> Result<usize, String> {
    let count = text.parse().ok().filter(|count| (1..=MAX).contains(count));
    count.ok_or_else(|| format!("\"{text}\" is not an integer from 1 to {MAX}"))
}

pub(crate) fn parse_address(text: &str) -> Result<HostPort, String> {
    HostPort::parse(text).map_err(|error| error.to_string())
}

pub(crate) fn parse_host_or_address(text: &str) -> Result<(String, Option<u16>), String> {
    chronik_node::address::split_host_port(text).map_err(|error| error.to_string())
}

pub(crate) fn parse_names(text: &str) -> Result<Vec<String>, String> {
    Ok(text.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect())
}

pub(crate) fn parse_log_filter(text: &str) -> Result<String, String> {
    logging::parse_filter(text).map(|_| text.to_owned()).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_of_sizes_are_powers_of_1024() {
        let sizes = ["1048576", "64KB", "250 mb", "1GB", "1.5Gi", "0.1K"].map(parse_size);
        assert_eq!(sizes, [1 << 20, 64 << 10, 250 << 20, 1 << 30, 3 << 29, 102].map(Ok));
    }

    #[test]
    fn invalid_sizes_are_rejected() {
        for text in ["", "MB", ".G", "1.2.3G", "1,5G", "-1", "99999999999GB"] {
            assert!(parse_size(text).is_err(), "{text}");
        }
    }
}
