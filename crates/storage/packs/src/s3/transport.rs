//! The HTTP client below `object_store`.
//!
//! It replaces the default client for two reasons. That one limits the total time of a request, or the time until the
//! response starts, and either limit fails a large upload on a slow link; here a request fails only when no data moves.
//! And Object Lock requires a checksum on uploads: `object_store` offers only `x-amz-checksum-*`, which some services
//! reject, whereas `Content-MD5` is part of the original S3 API.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use http::{HeaderValue, Method};
use http_body_util::BodyExt;
use md5::{Digest, Md5};
use object_store::ClientOptions;
use object_store::aws::{AwsAuthorizer, AwsCredential, AwsCredentialProvider};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody,
    HttpService,
};
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use tokio::sync::Notify;

use super::{S3Location, describe, is_header_value};
use crate::error::{Error, Result};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// An upload makes progress each time the connection takes a chunk of this size.
const CHUNK_BYTES: usize = 16 * 1024;

type HttpResult<T> = std::result::Result<T, HttpError>;

/// Whether the proxy variables of the environment apply.
#[derive(Clone, Copy)]
pub(super) enum Route {
    Proxied,
    /// For link-local credential services, which a proxy would resolve to those of its own host.
    Direct,
}

#[derive(Clone, Debug)]
pub(super) struct Transport {
    client: reqwest::Client,
    stall_timeout: Duration,
    /// Credentials and region, for requests to S3 itself.
    signer: Option<(AwsCredentialProvider, String)>,
}

impl Transport {
    pub(super) fn new(location: &S3Location, route: Route) -> Result<Self> {
        let mut builder = reqwest::Client::builder()
            .user_agent(concat!("facteur/", env!("CARGO_PKG_VERSION")))
            .http1_only()
            .dns_resolver(Resolver)
            // Only configured addresses are contacted.
            .redirect(reqwest::redirect::Policy::none())
            .connect_timeout(CONNECT_TIMEOUT);
        #[cfg(target_os = "linux")]
        {
            builder = builder.tcp_user_timeout(location.stall_timeout);
        }
        if let Some(pem) = &location.ca_pem {
            let certificates = reqwest::Certificate::from_pem_bundle(pem);
            let certificates =
                certificates.map_err(|_| Error::InvalidDestination("the S3 CA file is not valid PEM"))?;
            builder = builder.tls_certs_merge(certificates);
        }
        let builder = match route {
            Route::Proxied => builder,
            Route::Direct => builder.no_proxy(),
        };
        let client = builder.build().map_err(|error| {
            location.error(object_store::Error::Generic { store: "S3", source: http_error(error).into() })
        })?;
        Ok(Self { client, stall_timeout: location.stall_timeout, signer: None })
    }

    /// Signs every request with Signature Version 4.
    pub(super) fn signing(self, credentials: AwsCredentialProvider, region: &str) -> Self {
        let signer = Some((credentials, region.to_owned()));
        Self { signer, ..self }
    }

    async fn signed(&self, request: HttpRequest) -> HttpResult<HttpRequest> {
        let Some((credentials, region)) = self.signer.clone() else {
            return Ok(request);
        };
        let credential = credentials.get_credential().await;
        let credential = credential
            .map_err(|error| failure(format!("failed to obtain credentials: {}", describe(&error))))?;
        // Hashing a pack takes too long for the executor.
        let signing = tokio::task::spawn_blocking(move || sign(request, &credential, &region));
        signing.await.map_err(|error| failure(error.to_string()))?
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

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> HttpResult<HttpResponse> {
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        let request = self.signed(HttpRequest::from_parts(head, body.clone().into())).await?;
        let progress = Arc::new(Notify::new());
        let request = request.map(|_| {
            if body.len() > CHUNK_BYTES {
                reqwest::Body::wrap_stream(chunks(body, Arc::clone(&progress)).map(Ok::<_, !>))
            } else {
                body.into()
            }
        });
        let sending = self.client.execute(request.try_into().map_err(http_error)?);
        let response = while_progressing(sending, &progress, self.stall_timeout).await?;
        let (head, body) = http::Response::from(response.map_err(http_error)?).into_parts();
        let frames = http_body_util::BodyStream::new(body.map_err(http_error));
        let body = http_body_util::StreamBody::new(while_flowing(frames, self.stall_timeout));
        Ok(HttpResponse::from_parts(head, HttpResponseBody::new(body)))
    }
}

/// Adds `Content-MD5` to an upload, then the signature, which must cover that header.
fn sign(mut request: HttpRequest, credential: &AwsCredential, region: &str) -> HttpResult<HttpRequest> {
    if !is_header_value(&credential.key_id) || !credential.token.as_deref().is_none_or(is_header_value) {
        return Err(failure("the access key ID or session token contains a control character".to_owned()));
    }
    if let (&Method::PUT, Some(body)) = (request.method(), request.body().as_bytes()) {
        let checksum = HeaderValue::try_from(STANDARD.encode(Md5::digest(body)));
        let checksum = checksum.expect("Base64 is a valid header value");
        request.headers_mut().insert("content-md5", checksum);
    }
    let signed = AwsAuthorizer::new(credential, "s3", region).try_authorize(&mut request, None);
    signed.map_err(|error| failure(error.to_string()))?;
    Ok(request)
}

/// Splits an upload into chunks, and signals each one that is taken.
fn chunks(body: Bytes, progress: Arc<Notify>) -> impl Stream<Item = Bytes> {
    stream::iter((0..body.len()).step_by(CHUNK_BYTES)).map(move |start| {
        progress.notify_one();
        body.slice(start..body.len().min(start + CHUNK_BYTES))
    })
}

/// Waits for `work`, and fails when `progress` is not signalled for `timeout`.
async fn while_progressing<T>(
    work: impl Future<Output = T>,
    progress: &Notify,
    timeout: Duration,
) -> HttpResult<T> {
    let mut work = pin!(work);
    loop {
        // Both are cancel safe: `work` is only borrowed, and `Notify` keeps an unconsumed signal.
        tokio::select! {
            biased;
            done = &mut work => return Ok(done),
            moved = tokio::time::timeout(timeout, progress.notified()) => moved.map_err(|_| stalled(timeout))?,
        }
    }
}

/// Passes a download on, and fails when its next item does not arrive within `timeout`.
fn while_flowing<T, S>(items: S, timeout: Duration) -> impl Stream<Item = HttpResult<T>>
where
    S: Stream<Item = HttpResult<T>> + Unpin,
{
    stream::try_unfold(items, move |mut items| async move {
        let next = tokio::time::timeout(timeout, items.try_next()).await;
        Ok(next.map_err(|_| stalled(timeout))??.map(|item| (item, items)))
    })
}

fn stalled(timeout: Duration) -> HttpError {
    let text = format!("no data was transferred for {timeout:?}");
    HttpError::new(HttpErrorKind::Timeout, io::Error::other(text))
}

/// Returns an error that is not retried.
fn failure(text: String) -> HttpError {
    HttpError::new(HttpErrorKind::Unknown, io::Error::other(text))
}

/// Spells out the causes, such as a refused connection or an unknown CA. Drops the URL, which for STS contains the token.
fn http_error(error: reqwest::Error) -> HttpError {
    let kind = if error.is_connect() {
        HttpErrorKind::Connect
    } else if error.is_builder() {
        HttpErrorKind::Unknown
    } else {
        // Retried if the request is idempotent, which all of ours are.
        HttpErrorKind::Interrupted
    };
    let text = log_lines::with_causes(&error.without_url());
    HttpError::new(kind, io::Error::other(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);
    /// Time to send a chunk at 10 Mbit/s.
    const CHUNK_TIME: Duration = Duration::from_micros(13_107);

    /// Uploads 68 MB to a peer that stops reading after so many chunks, and returns the bytes that it received.
    async fn upload(chunks_read: usize) -> HttpResult<usize> {
        let progress = Arc::new(Notify::new());
        let mut body = chunks(vec![0; 68_000_000].into(), Arc::clone(&progress)).enumerate();
        let peer = async {
            let mut received = 0;
            while let Some((number, chunk)) = body.next().await {
                if number == chunks_read {
                    std::future::pending::<()>().await;
                }
                received += chunk.len();
                tokio::time::sleep(CHUNK_TIME).await;
            }
            received
        };
        while_progressing(peer, &progress, TIMEOUT).await
    }

    #[tokio::test(start_paused = true)]
    async fn slow_upload_outlasts_the_timeout_and_stalled_upload_fails() {
        assert_eq!(upload(usize::MAX).await.expect("uploaded"), 68_000_000);
        assert_eq!(upload(3000).await.expect_err("stalled").kind(), HttpErrorKind::Timeout);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_download_outlasts_the_timeout_and_stalled_download_fails() {
        let slow = stream::iter(0..10).then(|number| async move {
            tokio::time::sleep(TIMEOUT / 2).await;
            Ok(number)
        });
        let mut download = pin!(while_flowing(slow.chain(stream::pending()).boxed(), TIMEOUT));
        for number in 0..10 {
            assert_eq!(download.try_next().await.expect("received"), Some(number));
        }
        assert_eq!(download.try_next().await.expect_err("stalled").kind(), HttpErrorKind::Timeout);
    }

    #[test]
    fn upload_carries_a_signed_checksum() {
        let credential =
            AwsCredential { key_id: "id".to_owned(), secret_key: "secret".to_owned(), token: None };
        let request = http::Request::put("http://127.0.0.1:9/mail/key").body("abc".to_owned().into());
        let signed = sign(request.expect("a request"), &credential, "us-east-1").expect("signed");
        // The digest of "abc" in the test suite of MD5.
        assert_eq!(signed.headers()["content-md5"], "kAFQmDzST7DWlj99KOF/cg==");
        let authorization = signed.headers()["authorization"].to_str().expect("text");
        assert!(authorization.contains("SignedHeaders=content-md5;host;"), "{authorization}");
    }
}
