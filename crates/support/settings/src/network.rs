//! IP address ranges in CIDR notation.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::value::{Value, quoted};

/// A single address is a range of one.
impl Value for IpNet {
    fn form() -> String {
        "address or CIDR range, such as \"192.0.2.7\" or \"2001:db8::/32\"".to_owned()
    }

    fn from_unquoted(words: &str) -> Result<Self, String> {
        let words = words.trim();
        let range = words.parse::<Self>();
        let range = range.or_else(|_| words.parse::<IpAddr>().map(Self::from));
        range
            .map(|range| range.trunc())
            .map_err(|_| format!("`{words}` is invalid; expected: {}", Self::form()))
    }

    fn to_toml(&self) -> String {
        let alone = self.prefix_len() == self.max_prefix_len();
        quoted(&if alone { self.addr().to_string() } else { self.to_string() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_and_addresses_round_trip() {
        let check = |words, written: &str| {
            let range = IpNet::from_unquoted(words).expect("valid");
            assert_eq!(range.to_toml(), format!("\"{written}\""));
        };
        check("192.0.2.0/24", "192.0.2.0/24");
        check(" 192.0.2.7/24 ", "192.0.2.0/24");
        check("192.0.2.7", "192.0.2.7");
        check("2001:db8::/32", "2001:db8::/32");
        check("::1", "::1");
        for bad in ["", "x", "192.0.2.0/33", "::/129", "192.0.2.0/", "192.0.2/24"] {
            assert!(IpNet::from_unquoted(bad).is_err(), "{bad}");
        }
    }
}
