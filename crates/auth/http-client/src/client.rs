//! A single HTTP request and its response.
//!
//! It uses hyper directly because reqwest cannot connect through [`MailClient`], which applies the TLS policy and the
//! handshake timeout.

use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::{CONNECTION, HOST, USER_AGENT};
use http::{HeaderValue, Request, Response, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tls::MailClient;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinSet;

use crate::endpoint::Endpoint;
use crate::error::HttpError;

/// Maximum size of the response header.
const HEADER_BYTES_MAX: usize = 64 * 1024;
/// How long an unwanted response body is read, so that its connection can be used again.
const BODY_WAIT_MAX: Duration = Duration::from_secs(1);

/// Calls services over HTTP/1.1.
#[derive(Debug, Clone)]
pub struct HttpClient {
    /// Verifies server certificates.
    pub tls: MailClient,
    /// Maximum size of a response body.
    pub response_bytes_max: usize,
    /// TLS handshake timeout.
    pub handshake_max: Duration,
}

impl HttpClient {
    /// Sends a request on a new connection and returns the response, whatever its status. The request's path and `Host`
    /// are set from `endpoint`.
    ///
    /// # Errors
    /// Fails if there is no connection, no response, or the response exceeds the size limit.
    pub fn send<'a>(
        &'a self,
        endpoint: &'a Endpoint,
        request: Request<Bytes>,
    ) -> BoxFuture<'a, Result<Response<Bytes>, HttpError>> {
        Box::pin(async move {
            let request = addressed(request, endpoint)?;
            self.exchange(self.connect(endpoint).await?, request).await
        })
    }

    /// Sends the only request of a connection.
    async fn exchange(
        &self,
        mut connection: HttpConnection,
        mut request: Request<Bytes>,
    ) -> Result<Response<Bytes>, HttpError> {
        request.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        let response = connection.sender.send_request(request.map(Full::new)).await?;
        let (head, body) = response.into_parts();
        let body = Limited::new(body, self.response_bytes_max).collect().await;
        let body = body.map_err(|_| HttpError::ResponseBody(self.response_bytes_max))?;
        Ok(Response::from_parts(head, body.to_bytes()))
    }

    /// Sends a request and returns the response without its body. It uses the `idle` connection if that still works, and leaves
    /// one there if the service keeps it open. A request that fails on an idle connection is sent again.
    ///
    /// # Errors
    /// If the service is unreachable or does not speak HTTP.
    pub fn notify<'a>(
        &'a self,
        endpoint: &'a Endpoint,
        request: Request<Bytes>,
        idle: &'a mut Option<HttpConnection>,
    ) -> BoxFuture<'a, Result<Response<()>, HttpError>> {
        Box::pin(async move {
            let request = addressed(request, endpoint)?.map(Full::new);
            let mut answered = None;
            if let Some(mut connection) = idle.take()
                && connection.sender.ready().await.is_ok()
            {
                let response = connection.sender.send_request(request.clone()).await;
                answered = response.ok().map(|response| (connection, response));
            }
            let (connection, response) = match answered {
                Some(answered) => answered,
                None => {
                    let mut connection = self.connect(endpoint).await?;
                    let response = connection.sender.send_request(request).await?;
                    (connection, response)
                }
            };
            let (head, body) = response.into_parts();
            let rest =
                tokio::time::timeout(BODY_WAIT_MAX, Limited::new(body, self.response_bytes_max).collect());
            *idle = matches!(rest.await, Ok(Ok(_))).then_some(connection);
            Ok(Response::from_parts(head, ()))
        })
    }

    async fn connect(&self, endpoint: &Endpoint) -> Result<HttpConnection, HttpError> {
        let host = endpoint.host();
        let connected = bulkhead::connect(host, endpoint.port()).await;
        let connected = connected.and_then(|stream| stream.set_nodelay(true).map(|()| stream));
        let stream = connected.map_err(|source| HttpError::Connect { host: host.to_owned(), source })?;
        if !endpoint.is_secure() {
            return HttpConnection::on(stream).await;
        }
        let secured = self.tls.connect(stream, host, self.handshake_max).await;
        HttpConnection::on(secured.map_err(|error| HttpError::Tls(Box::new(error)))?).await
    }
}

/// A connection to a service. Dropping it closes it, whatever the peer does.
pub struct HttpConnection {
    sender: http1::SendRequest<Full<Bytes>>,
    _driver: JoinSet<hyper::Result<()>>,
}

impl HttpConnection {
    async fn on<IO: AsyncRead + AsyncWrite + Unpin + Send + 'static>(stream: IO) -> Result<Self, HttpError> {
        let mut builder = http1::Builder::new();
        builder.max_buf_size(HEADER_BYTES_MAX);
        let (sender, connection) = builder.handshake(TokioIo::new(stream)).await?;
        let mut driver = JoinSet::new();
        driver.spawn(connection);
        Ok(Self { sender, _driver: driver })
    }
}

/// Sets the request's path and headers for an endpoint.
fn addressed(mut request: Request<Bytes>, endpoint: &Endpoint) -> Result<Request<Bytes>, HttpError> {
    *request.uri_mut() = Uri::try_from(endpoint.path()).map_err(http::Error::from)?;
    let host = HeaderValue::try_from(endpoint.authority()).map_err(http::Error::from)?;
    let agent = concat!("Facteur/", env!("CARGO_PKG_VERSION"));
    let headers = request.headers_mut();
    headers.insert(HOST, host);
    headers.insert(USER_AGENT, HeaderValue::from_static(agent));
    Ok(request)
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
        HttpClient {
            tls: MailClient::trusting(trusted, OfferedVersions::All, Clock::fixed(now)).unwrap(),
            response_bytes_max: 16,
            handshake_max: Duration::from_secs(1),
        }
    }

    /// Sends a request to a mock that responds with `answer`. Returns the raw request and the result.
    async fn ask(request: Request<Bytes>, answer: &str) -> (String, Result<Response<Bytes>, HttpError>) {
        let endpoint = "https://id.example.org:8443/keys?v=1".parse().unwrap();
        let (near, mut far) = tokio::io::duplex(64 * 1024);
        let serve = async {
            let mut received = vec![0; 64 * 1024];
            let length = far.read(&mut received).await.unwrap();
            far.write_all(answer.as_bytes()).await.unwrap();
            String::from_utf8_lossy(&received[..length]).into_owned()
        };
        let client = client();
        let exchange =
            client.exchange(HttpConnection::on(near).await.unwrap(), addressed(request, &endpoint).unwrap());
        tokio::join!(serve, exchange)
    }

    #[tokio::test]
    async fn request_uses_endpoint_path() {
        let (received, answer) =
            ask(Request::default(), "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}").await;
        assert!(received.starts_with("GET /keys?v=1 HTTP/1.1\r\n"), "{received}");
        assert!(received.contains("host: id.example.org:8443\r\n"), "{received}");
        assert_eq!(answer.unwrap().body(), "{}");
        let request = Request::post("/").body(Bytes::from_static(b"x")).unwrap();
        let (received, _) = ask(request, "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await;
        assert!(received.starts_with("POST /keys?v=1 HTTP/1.1\r\n"), "{received}");
        assert!(received.ends_with("\r\n\r\nx"), "{received}");
    }

    #[tokio::test]
    async fn redirect_is_not_followed_and_size_is_limited() {
        let redirect = "HTTP/1.1 302 Found\r\nlocation: https://evil.example/\r\ncontent-length: 0\r\n\r\n";
        let (_, answer) = ask(Request::default(), redirect).await;
        assert_eq!(answer.unwrap().status(), 302);
        let long = format!("HTTP/1.1 200 OK\r\ncontent-length: 17\r\n\r\n{}", "x".repeat(17));
        let (_, answer) = ask(Request::default(), &long).await;
        assert!(matches!(answer, Err(HttpError::ResponseBody(16))));
        let (_, answer) = ask(Request::default(), "no HTTP\r\n\r\n").await;
        assert!(matches!(answer, Err(HttpError::Http(_))));
    }
}
