//! The HTTP server for autoconfiguration documents.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::header::{ALLOW, CONTENT_TYPE};
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use http_server::{HttpOptions, HttpServer};
use listener::{ConnectionLimits, Connections, Limit};
use opentelemetry::metrics::Meter;
use percent_encoding::percent_decode_str;

use crate::advertised::AdvertisedServers;
use crate::{apple, outlook, thunderbird};

/// The protocol name in metrics and logs.
const PROTOCOL: &str = "autoconfig";
/// Maximum duration of a connection, which carries a single request.
const CONNECTION_MAX: Duration = Duration::from_secs(30);
/// Maximum size of the head of a request, and of the body of Outlook's.
const REQUEST_BYTES_MAX: usize = 64 * 1024;
/// Maximum length of an address that is echoed back (RFC 5321 §4.5.3.1).
const ADDRESS_BYTES_MAX: usize = 320;
const XML: &str = "text/xml; charset=utf-8";

/// Configuration of the autoconfig role.
#[derive(Clone, Debug)]
pub struct AutoconfigOptions {
    /// The servers to advertise.
    pub offers: AdvertisedServers,
    /// Connection limits.
    pub connections: ConnectionLimits,
    /// TLS handshake timeout.
    pub handshake_max: Duration,
}

/// Returns the server of the documents.
#[must_use]
pub fn server(options: AutoconfigOptions, meter: &Meter) -> HttpServer {
    let router = Router::new()
        .fallback(handle_request)
        .layer(DefaultBodyLimit::max(REQUEST_BYTES_MAX))
        .with_state(Arc::new(options.offers));
    let http = HttpOptions {
        protocol: PROTOCOL,
        handshake_max: options.handshake_max,
        head_bytes_max: REQUEST_BYTES_MAX,
        keeps_alive: false,
        connection_age_max: CONNECTION_MAX,
        // The client can retry against the next process.
        last_request_max: Duration::ZERO,
        refusal,
    };
    let connections = Connections::new(options.connections, usize::MAX);
    HttpServer::new(http, router, Arc::new(connections), meter)
}

fn refusal(_: Limit) -> Vec<u8> {
    b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\nConnection: close\r\n\r\n".to_vec()
}

/// Handles a request. Paths are case-insensitive, because clients vary in case.
async fn handle_request(
    State(offers): State<Arc<AdvertisedServers>>,
    method: Method,
    uri: Uri,
    request: Bytes,
) -> Response {
    let path = uri.path().to_ascii_lowercase();
    let address = address_in(uri.query().unwrap_or_default());
    let (allowed, document) = match path.as_str() {
        "/.well-known/autoconfig/mail/config-v1.1.xml" | "/mail/config-v1.1.xml" => {
            let domain = address.as_deref().and_then(|address| address.rsplit_once('@'));
            let domain = domain.map_or(offers.host.as_str(), |(_, domain)| domain);
            ("GET", Ok((XML, thunderbird::document(&offers, domain))))
        }
        "/autodiscover/autodiscover.xml" => {
            let address = outlook::address_in(&String::from_utf8_lossy(&request));
            let document =
                address.and_then(checked).map(|address| (XML, outlook::document(&offers, &address)));
            ("POST", document.ok_or(StatusCode::BAD_REQUEST))
        }
        path if path.ends_with(".mobileconfig") => {
            let profile = match &address {
                Some(address) => apple::document(&offers, address).ok_or(StatusCode::NOT_FOUND),
                None => Err(StatusCode::BAD_REQUEST),
            };
            let profile = profile.map(|profile| ("application/x-apple-aspen-config", profile));
            ("GET", profile)
        }
        _ => return StatusCode::NOT_FOUND.into_response(),
    };
    let is_allowed = method.as_str() == allowed || (method == Method::HEAD && allowed == "GET");
    match document {
        _ if !is_allowed => (StatusCode::METHOD_NOT_ALLOWED, [(ALLOW, allowed)]).into_response(),
        Ok((kind, document)) => ([(CONTENT_TYPE, kind)], document).into_response(),
        Err(status) => status.into_response(),
    }
}

/// Extracts the address from `emailaddress=anna%40example.org`. A plus sign is literal, since addresses contain no
/// spaces.
fn address_in(query: &str) -> Option<String> {
    let mut fields = query.split('&').filter_map(|field| field.split_once('='));
    let (_, address) = fields.find(|(name, _)| name.eq_ignore_ascii_case("emailaddress"))?;
    let address = percent_decode_str(address).decode_utf8().ok()?;
    checked(address.into_owned())
}

/// Returns the address if it is plausible. It is validated because it is echoed back to the client.
fn checked(address: String) -> Option<String> {
    let (user, domain) = address.trim().rsplit_once('@')?;
    let is_address = !user.is_empty() && !domain.is_empty() && address.len() <= ADDRESS_BYTES_MAX;
    (is_address && !address.contains(char::is_control)).then(|| address.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use listener::{Peer, Security};
    use testkit::dialogue::Client;

    use super::*;
    use crate::advertised::example;

    /// Sends a request on a new connection and returns the response.
    async fn fetch(request: &str) -> String {
        let options = AutoconfigOptions {
            offers: example(),
            connections: ConnectionLimits::default(),
            handshake_max: Duration::from_secs(5),
        };
        let role = server(options, &opentelemetry::global::meter("test"));
        let (mut client, stream) = Client::connect();
        let peer = Peer::Network("192.0.2.1".parse().expect("an address"));
        let served = role.serve(Box::new(stream), peer, Security::Plain);
        let exchange = async {
            client.send(request.as_bytes()).await;
            client.receive().await
        };
        let (served, (heard, is_over)) = tokio::join!(served, exchange);
        assert!(served.is_ok() && is_over, "{heard}");
        heard
    }

    #[tokio::test(start_paused = true)]
    async fn serves_document_for_each_client() {
        let get = |path: &str| format!("GET {path} HTTP/1.1\r\nHost: autoconfig.example.org\r\n\r\n");
        let thunderbird = get("/mail/config-v1.1.xml?emailaddress=anna%2Bx%40example.org");
        let heard = fetch(&thunderbird).await;
        assert!(
            heard.starts_with("HTTP/1.1 200") && heard.contains("<domain>example.org</domain>"),
            "{heard}"
        );
        let heard = fetch(&get("/.well-known/autoconfig/mail/config-v1.1.xml")).await;
        assert!(heard.contains("<domain>mail.example.org</domain>"), "{heard}");
        let request = "<Request><EMailAddress>anna@example.org</EMailAddress></Request>";
        let outlook = format!(
            "POST /Autodiscover/Autodiscover.xml HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n{request}",
            request.len()
        );
        let heard = fetch(&outlook).await;
        assert!(heard.contains("<LoginName>anna@example.org</LoginName>"), "{heard}");
        let heard = fetch(&get("/mail.mobileconfig?emailaddress=anna%40example.org")).await;
        assert!(heard.contains("x-apple-aspen-config"), "{heard}");
    }

    #[tokio::test(start_paused = true)]
    async fn invalid_requests_are_refused() {
        let long = "x".repeat(REQUEST_BYTES_MAX + 1);
        let length = long.len();
        let too_long = format!(
            "POST /autodiscover/autodiscover.xml HTTP/1.1\r\nHost: x\r\nContent-Length: {length}\r\n\r\n{long}"
        );
        for (request, status) in [
            ("GET / HTTP/1.1\r\nHost: x\r\n\r\n", 404),
            ("GET /autodiscover/autodiscover.xml HTTP/1.1\r\nHost: x\r\n\r\n", 405),
            ("GET /mail.mobileconfig HTTP/1.1\r\nHost: x\r\n\r\n", 400),
            (too_long.as_str(), 413),
        ] {
            let heard = fetch(request).await;
            assert!(heard.starts_with(&format!("HTTP/1.1 {status}")), "{status}: {heard}");
        }
    }

    #[test]
    fn address_is_validated_before_echoing() {
        let check = |query: &str, expected: Option<&str>| {
            assert_eq!(address_in(query).as_deref(), expected, "{query}");
        };
        check("x=1&EmailAddress=a%40b.example", Some("a@b.example"));
        check("emailaddress=a+c@b.example", Some("a+c@b.example"));
        for none in ["", "emailaddress=", "emailaddress=a", "emailaddress=a%00%40b", "emailaddress=%ff%40b"] {
            check(none, None);
        }
    }
}
