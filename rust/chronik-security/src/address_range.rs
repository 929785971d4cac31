//! The host of an ACL: an IP address, or a range of addresses in CIDR notation.

use std::net::IpAddr;

/// The addresses that share their first `prefix_bits` bits with `address`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AddressRange {
    address: IpAddr,
    prefix_bits: u32,
}

impl AddressRange {
    /// Parses a text such as `10.0.0.1` or `10.0.0.0/8`, with any spelling of an IPv6 address.
    pub fn parse(text: &str) -> Option<AddressRange> {
        let (host, prefix) = text.split_once('/').map_or((text, None), |(host, prefix)| (host, Some(prefix)));
        // Java appends the interface to a link-local address, as in `fe80:0:0:0:0:0:0:1%2`.
        let address = host.trim_matches(['[', ']']).split('%').next()?.parse::<IpAddr>().ok()?.to_canonical();
        let bits = if address.is_ipv4() { u32::BITS } else { u128::BITS };
        let prefix_bits = prefix.map_or(Ok(bits), str::parse).ok()?;
        (prefix_bits <= bits).then_some(AddressRange { address, prefix_bits })
    }

    pub(crate) fn contains(self, address: IpAddr) -> bool {
        let common_bits = match (self.address, address.to_canonical()) {
            (IpAddr::V4(own), IpAddr::V4(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros(),
            (IpAddr::V6(own), IpAddr::V6(other)) => (own.to_bits() ^ other.to_bits()).leading_zeros(),
            _ => return false,
        };
        common_bits >= self.prefix_bits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_contains_the_addresses_with_its_prefix() {
        let contains =
            |range, address: &str| Some(AddressRange::parse(range)?.contains(address.parse().unwrap()));
        assert_eq!(contains("10.0.0.0/9", "10.127.255.255"), Some(true));
        assert_eq!(contains("10.0.0.0/9", "10.128.0.0"), Some(false));
        assert_eq!(contains("0.0.0.0/0", "::ffff:1.2.3.4"), Some(true));
        assert_eq!(contains("::/0", "1.2.3.4"), Some(false));
        for invalid in ["10.0.0.0/33", "10.0.0.0/", "10.0.0/8", "host/8"] {
            assert_eq!(contains(invalid, "10.0.0.0"), None, "{invalid}");
        }
    }
}
