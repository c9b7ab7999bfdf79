//! Connects the SDK's exporters to a collector, with the process's TLS policy and with files that may be renewed.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use async_trait::async_trait;
use http::{Request, Response, Uri};
use http_client::{Endpoint, HttpClient};
use hyper_util::rt::TokioIo;
use opentelemetry_http::{Bytes, HttpError};
use parking_lot::Mutex;
use tls::TlsStream;
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio_util::either::Either;
use tonic::metadata::MetadataMap;
use tonic::service::Interceptor;
use tonic::transport::Channel;

use super::collector::{Collector, Credentials};
use crate::error::Error;

/// Interval at which the certificates and headers are read again.
const RELOAD_INTERVAL: Duration = Duration::from_secs(60);
/// Interval between pings, which detect a connection that was dropped silently. gRPC servers refuse more frequent ones.
const PING_INTERVAL: Duration = Duration::from_secs(300);
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;

/// The way to one collector.
#[derive(Clone, Debug)]
pub struct Transport(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    collector: Collector,
    endpoint: Endpoint,
    credentials: ArcSwap<Credentials>,
    loaded: Mutex<Instant>,
    /// The SDK reports every such error as "network error".
    http_error: Mutex<Option<String>>,
    /// The SDK's threads have no runtime of their own.
    runtime: Handle,
}

impl Transport {
    pub fn new(collector: &Collector) -> Result<Self, Error> {
        Ok(Self(Arc::new(Shared {
            collector: collector.clone(),
            endpoint: collector.endpoint()?,
            credentials: ArcSwap::from_pointee(collector.read_credentials()?),
            loaded: Mutex::new(Instant::now()),
            http_error: Mutex::default(),
            runtime: Handle::current(),
        })))
    }

    /// Returns the host and port. The rest of the URL may hold a secret.
    pub fn address(&self) -> String {
        format!("{}:{}", self.0.endpoint.host(), self.0.endpoint.port())
    }

    /// Reads the files again if that is due. After an error, their previous contents stay in use. Blocks.
    pub fn reload_if_due(&self) -> Result<(), Error> {
        let mut loaded = self.0.loaded.lock();
        if loaded.elapsed() >= RELOAD_INTERVAL {
            *loaded = Instant::now();
            self.0.credentials.store(Arc::new(self.0.collector.read_credentials()?));
        }
        Ok(())
    }

    /// Returns why the last HTTP request got no response.
    pub fn take_http_error(&self) -> Option<String> {
        self.0.http_error.lock().take()
    }

    /// Returns a gRPC channel that connects when it is first used.
    pub fn channel(&self) -> Channel {
        let transport = self.clone();
        let timeout = self.0.collector.timeout;
        let connector = tower::service_fn(move |_: Uri| {
            let transport = transport.clone();
            async move { tokio::time::timeout(timeout, transport.connect()).await?.map(TokioIo::new) }
        });
        Channel::builder(self.0.endpoint.uri().clone())
            .timeout(timeout)
            .http2_keep_alive_interval(PING_INTERVAL)
            .connect_with_connector_lazy(connector)
    }

    async fn connect(&self) -> io::Result<Either<TcpStream, TlsStream<TcpStream>>> {
        let Shared { endpoint, collector, credentials, .. } = &*self.0;
        let stream = bulkhead::connect(endpoint.host(), endpoint.port()).await?;
        stream.set_nodelay(true)?;
        if !endpoint.is_secure() {
            return Ok(Either::Left(stream));
        }
        let credentials = credentials.load_full();
        let secured = credentials.tls.connect(stream, endpoint.host(), collector.timeout).await;
        secured.map(Either::Right).map_err(io::Error::other)
    }

    async fn post(self, mut request: Request<Bytes>) -> Result<Response<Bytes>, String> {
        let credentials = self.0.credentials.load_full();
        let timeout = self.0.collector.timeout;
        request.headers_mut().extend(credentials.headers.clone());
        let client = HttpClient::new(&credentials.tls, RESPONSE_BYTES_MAX, timeout);
        match tokio::time::timeout(timeout, client.send(&self.0.endpoint, request)).await {
            Ok(response) => response.map_err(|error| log_lines::with_causes(&error)),
            Err(_) => Err(format!("no response within {timeout:?}")),
        }
    }
}

/// Adds the headers here, because those given to the SDK would yield to the environment's.
impl Interceptor for Transport {
    fn call(&mut self, mut request: tonic::Request<()>) -> Result<tonic::Request<()>, tonic::Status> {
        let mut headers = std::mem::take(request.metadata_mut()).into_headers();
        headers.extend(self.0.credentials.load().headers.clone());
        *request.metadata_mut() = MetadataMap::from_headers(headers);
        Ok(request)
    }
}

#[async_trait]
impl opentelemetry_http::HttpClient for Transport {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let mut task = JoinSet::new();
        task.spawn_on(self.clone().post(request), &self.0.runtime);
        let response = task.join_next().await.expect("invariant: a task was spawned")?;
        *self.0.http_error.lock() = response.as_ref().err().cloned();
        Ok(response?)
    }
}
