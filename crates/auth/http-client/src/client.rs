//! A single HTTP request and its response.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::CONNECTION;
use http::{HeaderValue, Request, Response};
use http_body_util::{BodyExt, Limited};
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use tls::MailClient;

use crate::endpoint::Endpoint;
use crate::error::HttpError;

/// How long an unwanted response body is read, so that its connection can be used again.
const BODY_WAIT_MAX: Duration = Duration::from_secs(1);

/// Calls services over HTTP/1.1, without a proxy and without following redirects.
#[derive(Debug, Clone)]
pub struct HttpClient {
    client: reqwest::Client,
    response_bytes_max: usize,
}

impl HttpClient {
    /// Returns a client that verifies servers with `tls`. `connect_timeout` includes the lookup and the TLS handshake.
    #[must_use]
    pub fn new(tls: &MailClient, response_bytes_max: usize, connect_timeout: Duration) -> Self {
        let client = reqwest::Client::builder()
            .user_agent(concat!("Facteur/", env!("CARGO_PKG_VERSION")))
            .tls_backend_preconfigured(Arc::unwrap_or_clone(tls.config()))
            .dns_resolver(Resolver)
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .http1_only()
            .connect_timeout(connect_timeout)
            .build()
            .expect("invariant: reqwest uses the same version of rustls");
        Self { client, response_bytes_max }
    }

    /// Sends a request to `endpoint` and returns the response, whatever its status. The connection is not used again.
    ///
    /// # Errors
    /// Fails if there is no connection, no response, or the response exceeds the size limit.
    pub fn send<'a>(
        &'a self,
        endpoint: &'a Endpoint,
        mut request: Request<Bytes>,
    ) -> BoxFuture<'a, Result<Response<Bytes>, HttpError>> {
        // Callers do not retry, and the service may close an idle connection just as a request is sent.
        request.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        Box::pin(async move {
            let (head, body) = self.execute(endpoint, request).await?.into_parts();
            let body = Limited::new(body, self.response_bytes_max).collect().await;
            let body = body.map_err(|_| HttpError::ResponseBody(self.response_bytes_max))?;
            Ok(Response::from_parts(head, body.to_bytes()))
        })
    }

    /// Sends a request and returns the response without its body. The connection is used again if the service keeps it open.
    ///
    /// # Errors
    /// If the service is unreachable or does not speak HTTP.
    pub fn notify<'a>(
        &'a self,
        endpoint: &'a Endpoint,
        request: Request<Bytes>,
    ) -> BoxFuture<'a, Result<Response<()>, HttpError>> {
        Box::pin(async move {
            let (head, body) = self.execute(endpoint, request).await?.into_parts();
            // A body that is too long or too slow only costs the connection.
            let _ =
                tokio::time::timeout(BODY_WAIT_MAX, Limited::new(body, self.response_bytes_max).collect())
                    .await;
            Ok(Response::from_parts(head, ()))
        })
    }

    async fn execute(
        &self,
        endpoint: &Endpoint,
        mut request: Request<Bytes>,
    ) -> Result<Response<reqwest::Body>, HttpError> {
        let failed = |error: reqwest::Error| {
            // The path and the query may hold a secret.
            let source = error.without_url();
            if source.is_connect() {
                HttpError::Connect { host: endpoint.host().to_owned(), source }
            } else {
                HttpError::Http(source)
            }
        };
        *request.uri_mut() = endpoint.uri().clone();
        let request = reqwest::Request::try_from(request).map_err(failed)?;
        Ok(self.client.execute(request).await.map_err(failed)?.into())
    }
}

/// Keeps lookups out of the runtime's blocking pool.
struct Resolver;

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        Box::pin(async move {
            let addresses: Addrs = Box::new(bulkhead::resolve(name.as_str(), 0).await?.into_iter());
            Ok(addresses)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::{SystemTime, UNIX_EPOCH};

    use tls::{Clock, OfferedVersions};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    fn client() -> HttpClient {
        let now: SystemTime = UNIX_EPOCH + Duration::from_secs(1_767_225_600);
        let validity = tls::pki::Validity { issued: now, lasts: Duration::from_secs(86_400) };
        let authority = tls::pki::CertificateAuthority::create("test", validity).unwrap();
        let trusted = authority.certificate_pem().as_bytes();
        let tls = MailClient::trusting(trusted, OfferedVersions::All, Clock::fixed(now)).unwrap();
        HttpClient::new(&tls, 16, Duration::from_secs(60))
    }

    /// Sends a request to a mock that responds with `answer`. Returns the raw request and the result.
    async fn ask(request: Request<Bytes>, answer: &str) -> (String, Result<Response<Bytes>, HttpError>) {
        // tidy: allow(test-code): reqwest connects by itself, so the mock needs a port
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let endpoint: Endpoint = format!("http://localhost:{port}/keys?v=1").parse().unwrap();
        let end = [b"\r\n\r\n".as_slice(), &request.body()[..]].concat();
        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut received = Vec::new();
            while !received.ends_with(&end) {
                received.push(stream.read_u8().await.unwrap());
            }
            stream.write_all(answer.as_bytes()).await.unwrap();
            String::from_utf8_lossy(&received).into_owned()
        };
        let client = client();
        tokio::join!(serve, client.send(&endpoint, request))
    }

    #[tokio::test]
    async fn request_uses_endpoint_path() {
        let (received, answer) =
            ask(Request::default(), "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}").await;
        assert!(received.starts_with("GET /keys?v=1 HTTP/1.1\r\n"), "{received}");
        assert!(received.contains("host: localhost:"), "{received}");
        assert_eq!(answer.unwrap().body(), "{}");
        let request = Request::post("/").body(Bytes::from_static(b"x")).unwrap();
        let (received, _) = ask(request, "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await;
        assert!(received.starts_with("POST /keys?v=1 HTTP/1.1\r\n"), "{received}");
        assert!(received.ends_with("\r\n\r\nx"), "{received}");
    }

    #[tokio::test]
    async fn redirect_is_not_followed_and_size_is_limited() {
        let redirect = "HTTP/1.1 302 Found\r\nlocation: /elsewhere\r\ncontent-length: 0\r\n\r\n";
        let (_, answer) = ask(Request::default(), redirect).await;
        assert_eq!(answer.unwrap().status(), 302);
        let long = format!("HTTP/1.1 200 OK\r\ncontent-length: 17\r\n\r\n{}", "x".repeat(17));
        let (_, answer) = ask(Request::default(), &long).await;
        assert!(matches!(answer, Err(HttpError::ResponseBody(16))));
        let (_, answer) = ask(Request::default(), "no HTTP\r\n\r\n").await;
        assert!(matches!(answer, Err(HttpError::Http(_))));
        assert!(!format!("{answer:?}").contains("keys"), "the URL may hold a secret: {answer:?}");
    }
}
