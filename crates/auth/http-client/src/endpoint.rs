//! Service URLs.

use std::fmt;
use std::str::FromStr;

use http::Uri;

use crate::error::HttpError;

/// A validated service URL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    uri: Uri,
    /// Without the brackets of an IPv6 address.
    host: String,
    is_secure: bool,
}

impl Endpoint {
    /// Parses the URL of an internal service, for which unencrypted HTTP is allowed although it can be eavesdropped.
    ///
    /// # Errors
    /// Fails if the URL is invalid or contains a user name.
    pub fn within_site(text: &str) -> Result<Self, HttpError> {
        Self::read(text, |_| true)
            .ok_or_else(|| HttpError::Endpoint(without_secrets(text), "on the internal network"))
    }

    fn read(text: &str, allows_plain: impl FnOnce(&str) -> bool) -> Option<Self> {
        let uri: Uri = text.parse().ok()?;
        let host = uri.host().filter(|host| !host.is_empty())?;
        let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        let authority = uri.authority()?.as_str();
        // `Uri` ignores a port that is out of range.
        let has_bad_port = uri.port().is_none() && Some(authority) != uri.host();
        let is_invalid = authority.contains('@') || has_bad_port;
        let is_secure = uri.scheme_str() == Some("https");
        let is_plain = uri.scheme_str() == Some("http") && allows_plain(&host);
        (!is_invalid && (is_secure || is_plain)).then_some(Self { uri, host, is_secure })
    }

    /// Returns the host name or IP address.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Returns the whole URL.
    pub fn uri(&self) -> &Uri {
        &self.uri
    }

    /// Returns the port, or that of the scheme.
    pub fn port(&self) -> u16 {
        let usual = if self.is_secure { 443 } else { 80 };
        self.uri.port_u16().unwrap_or(usual)
    }

    /// Returns whether the scheme is `https`.
    pub fn is_secure(&self) -> bool {
        self.is_secure
    }
}

impl FromStr for Endpoint {
    type Err = HttpError;

    /// Parses a URL that uses either TLS or a loopback host.
    fn from_str(text: &str) -> Result<Self, HttpError> {
        Self::read(text, tls::is_loopback_host)
            .ok_or_else(|| HttpError::Endpoint(without_secrets(text), "on this machine"))
    }
}

/// Replaces the parts of a URL, valid or not, that may hold a password or a token.
#[must_use]
pub fn without_secrets(url: &str) -> String {
    let (scheme, rest) = url.split_at(url.find("://").map_or(0, |at| at + 3));
    let (user, rest) = rest.rsplit_once('@').map_or(("", rest), |(_, rest)| ("...@", rest));
    let (rest, query) = rest.split_once('?').map_or((rest, ""), |(rest, _)| (rest, "?..."));
    [scheme, user, rest, query].concat()
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&without_secrets(&self.uri.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_and_queries_are_not_shown() {
        for url in [
            "https://u:SECRET@id.example/keys?t=SECRET",
            "u:SECRET@id.example",
            "https://id.example/?t=SECRET",
        ] {
            let shown = url
                .parse::<Endpoint>()
                .map_or_else(|error| error.to_string(), |endpoint| endpoint.to_string());
            assert!(shown.contains("id.example") && !shown.contains("SECRET"), "{shown}");
        }
    }

    #[test]
    fn endpoint_requires_tls_or_loopback() {
        let check = |text: &str, host: &str, port: u16, path: &str| {
            let endpoint: Endpoint = text.parse().unwrap();
            assert_eq!((endpoint.host(), endpoint.port()), (host, port));
            assert!(endpoint.uri().to_string().ends_with(path), "{text}");
        };
        check(
            "https://id.example.org/realms/mail/certs?x=1",
            "id.example.org",
            443,
            "/realms/mail/certs?x=1",
        );
        check("https://id.example.org:8443", "id.example.org", 8443, "/");
        check("http://127.0.0.1:8080/keys", "127.0.0.1", 8080, "/keys");
        check("http://127.0.0.1:8080?x=1", "127.0.0.1", 8080, "/?x=1");
        check("http://[::1]/keys", "::1", 80, "/keys");
        for refused in [
            "",
            "id.example.org",
            "/keys",
            "http://id.example.org/keys",
            "http://192.0.2.1/keys",
            "ftp://id.example.org/keys",
            "https://user:password@id.example.org/keys",
            "https://id.example.org:99999/keys",
            "https:///keys",
        ] {
            assert!(refused.parse::<Endpoint>().is_err(), "{refused}");
        }
        let within_site = |text| Endpoint::within_site(text).is_ok();
        assert!(within_site("http://rspamd:11334/learnspam") && within_site("https://192.0.2.1"));
        assert!(!within_site("http://user@rspamd") && !within_site("rspamd:11334"));
    }
}
