//! The effective settings and their origins.

use std::fmt;

use crate::problem::Origin;

/// The effective value of one option.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Effective {
    /// The key, such as `limits.append_bytes_max`.
    pub key: &'static str,
    /// The value, as TOML.
    pub value: String,
    /// Where the value comes from.
    pub origin: Origin,
}

impl Effective {
    /// Returns the value to show. The path and the query of the webhook's URL often hold a token, and are left out.
    pub fn shown_value(&self) -> String {
        match self.key {
            "webhook.url" => format!("\"{}\"", without_path(self.value.trim_matches(['"', '\'']))),
            _ => self.value.clone(),
        }
    }
}

/// Reduces a URL, valid or not, to its scheme, host and port.
pub fn without_path(url: &str) -> String {
    let (scheme, rest) = url.split_at(url.find("://").map_or(0, |at| at + 3));
    let (authority, rest) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let host = authority.rsplit('@').next().unwrap_or_default();
    let rest = if rest.len() > 1 { "/[withheld]" } else { rest };
    [scheme, host, rest].concat()
}

impl fmt::Display for Effective {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} = {}  # {}", self.key, self.shown_value(), self.origin)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_in_the_webhook_url_is_not_shown() {
        for (url, shown) in [
            ("https://example.org/hook?token=x", "https://example.org/[withheld]"),
            ("https://example.org?token=x", "https://example.org/[withheld]"),
            ("https://ada:x@example.org:8443/", "https://example.org:8443/"),
            ("example.org/token", "example.org/[withheld]"),
            ("", ""),
        ] {
            let option = Effective { key: "webhook.url", value: format!("{url:?}"), origin: Origin::Default };
            assert_eq!(option.shown_value(), format!("{shown:?}"));
        }
    }
}
