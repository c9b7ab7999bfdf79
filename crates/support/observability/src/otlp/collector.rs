//! The address of a collector, and the files with which a process authenticates it and itself.

use std::path::{Path, PathBuf};
use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue};
use http_client::Endpoint;
use tls::{CertificateFiles, Clock, MailClient};

use crate::error::Error;

/// Where one signal is sent.
#[derive(Clone, Debug)]
pub struct Collector {
    /// The URL; for HTTP, including the signal's path.
    pub url: String,
    /// Whether to use gRPC instead of HTTP.
    pub is_grpc: bool,
    /// Timeout of one export.
    pub timeout: Duration,
    /// The CAs to trust for an `https` URL.
    pub ca_file: PathBuf,
    /// The client certificate for an `https` URL.
    pub certificate: Option<CertificateFiles>,
    /// Headers to send, one on each line.
    pub headers_file: Option<PathBuf>,
}

/// The contents of a collector's files.
#[derive(Debug)]
pub(super) struct Credentials {
    pub(super) tls: MailClient,
    pub(super) headers: HeaderMap,
}

impl Collector {
    /// Checks the URL and reads the files, without connecting.
    ///
    /// # Errors
    ///
    /// Returns what would keep the export from starting.
    pub fn check(&self) -> Result<(), Error> {
        self.read_credentials().map(drop)
    }

    pub(super) fn endpoint(&self) -> Result<Endpoint, Error> {
        let endpoint = Endpoint::within_site(&self.url).map_err(|_| Error::CollectorUrl)?;
        // Otherwise a mistyped port would become the default one.
        let uri = endpoint.uri();
        let has_port = uri.authority().map(http::uri::Authority::as_str) != uri.host();
        if has_port && uri.port().is_none() { Err(Error::CollectorUrl) } else { Ok(endpoint) }
    }

    pub(super) fn read_credentials(&self) -> Result<Credentials, Error> {
        let is_secure = self.endpoint()?.is_secure();
        if self.certificate.is_some() && !is_secure {
            return Err(Error::CertificateWithoutTls);
        }
        let authorities = is_secure.then_some(self.ca_file.as_path());
        let protocol = if self.is_grpc { "h2" } else { "http/1.1" };
        let client = |certificate, what, path: &Path| {
            let client = MailClient::for_service(authorities, certificate, protocol, Clock::system());
            client.map_err(|error| file_error(what, path, log_lines::with_causes(&error)))
        };
        let mut tls = client(None, "CA file", &self.ca_file)?;
        if let Some(files) = &self.certificate {
            tls = client(Some(files), "client certificate or the key for", &files.chain)?;
        }
        let mut headers = HeaderMap::new();
        if let Some(path) = &self.headers_file {
            let file =
                bounded_file::read(path, bounded_file::SECRET_BYTES_MAX).map_err(|error| error.to_string());
            let parsed = file.and_then(|file| parse_headers(&file));
            headers = parsed.map_err(|problem| file_error("headers file", path, problem))?;
        }
        Ok(Credentials { tls, headers })
    }
}

fn file_error(what: &'static str, path: &Path, problem: String) -> Error {
    Error::CollectorFile { what, path: path.to_owned(), problem }
}

/// Parses lines of `name: value` or `name=value`. An error does not quote its line, which may hold a secret.
fn parse_headers(file: &[u8]) -> Result<HeaderMap, String> {
    let parse = |line: &str| {
        let (name, value) = line.split_once([':', '='])?;
        let mut value = HeaderValue::try_from(value.trim()).ok().filter(|value| value.to_str().is_ok())?;
        value.set_sensitive(true);
        Some((HeaderName::try_from(name.trim()).ok()?, value))
    };
    let text = text_encoding::decode(file).map_err(|error| error.to_string())?;
    let mut headers = HeaderMap::new();
    for (line, number) in text.lines().map(str::trim).zip(1..) {
        if !line.is_empty() && !line.starts_with('#') {
            let added = parse(line).and_then(|(name, value)| headers.try_append(name, value).ok());
            added.ok_or_else(|| format!("line {number} is not `name: value` in ASCII"))?;
        }
    }
    Ok(headers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_are_read_as_people_save_them() {
        for text in [
            "authorization: Basic YQ==\nx-tenant: a:b",
            "\u{feff}# For the collector\r\n\r\nAuthorization=Basic YQ== \r\n X-Tenant = a:b\r\n",
            "authorization:Basic YQ==\rx-tenant:a:b\r",
        ] {
            let headers = parse_headers(text.as_bytes()).expect(text);
            assert_eq!(headers.len(), 2);
            assert!(headers["authorization"] == "Basic YQ==" && headers["x-tenant"] == "a:b", "{text}");
        }
    }

    #[test]
    fn invalid_header_is_named_by_its_line_only() {
        for line in ["Bearer secret", "Bearer secret==", ": secret", "key: “secret”"] {
            let problem = parse_headers(format!("a: b\r\n{line}").as_bytes()).expect_err(line);
            assert_eq!(problem, "line 2 is not `name: value` in ASCII");
        }
        assert!(parse_headers(b"k\0e\0y\0:\0").is_err_and(|problem| problem.contains("UTF-16")));
    }
}
