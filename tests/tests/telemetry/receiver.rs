//! An in-process OTLP receiver for gRPC and HTTP, built on the official protobuf definitions.

use std::collections::HashMap;
use std::io::Read;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use cluster_tests::ServerOptions;
use http::{HeaderMap, Request, Response};
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use opentelemetry_proto::tonic::collector::logs::v1::ExportLogsServiceRequest;
use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::{KeyValue, any_value};
use opentelemetry_proto::tonic::logs::v1::ResourceLogs;
use opentelemetry_proto::tonic::metrics::v1::ResourceMetrics;
use opentelemetry_proto::tonic::trace::v1::span::SpanKind;
use opentelemetry_proto::tonic::trace::v1::status::StatusCode;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

/// Receives telemetry until it is dropped.
pub struct Receiver {
    pub address: SocketAddr,
    received: Requests,
    runtime: Option<Runtime>,
}

/// Requests with their protobuf messages.
#[derive(Clone, Default)]
struct Requests(Arc<Mutex<Vec<Request<Bytes>>>>);

impl Requests {
    async fn accept(self, listener: TcpListener, tls: Option<TlsAcceptor>) {
        let mut connections = JoinSet::new();
        while let Ok((stream, _)) = listener.accept().await {
            let Some(tls) = &tls else {
                connections.spawn(self.clone().serve(stream));
                continue;
            };
            // gRPC servers insist on ALPN.
            if let Ok(stream) = tls.accept(stream).await
                && stream.get_ref().1.alpn_protocol().is_some()
            {
                connections.spawn(self.clone().serve(stream));
            }
        }
    }

    async fn serve(self, stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
        let service = hyper::service::service_fn(move |request| self.clone().export(request));
        let _ =
            auto::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service).await;
    }

    async fn export(self, request: Request<Incoming>) -> hyper::Result<Response<BoxBody<Bytes, !>>> {
        let (head, body) = request.into_parts();
        let content_type = head.headers["content-type"].clone();
        // gRPC puts a flag and a length before each message. The response is an empty message.
        let prefix = if content_type == "application/grpc" { 5 } else { 0 };
        let mut message = body.collect().await?.to_bytes().slice(prefix..);
        if head.headers.contains_key("content-encoding") || head.headers.contains_key("grpc-encoding") {
            let mut plain = Vec::new();
            flate2::read::GzDecoder::new(&message[..]).read_to_end(&mut plain).expect("gzip");
            message = plain.into();
        }
        self.0.lock().expect("not poisoned").push(Request::from_parts(head, message));
        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-status", 0.into());
        let body =
            Full::new(Bytes::from(vec![0; prefix])).with_trailers(std::future::ready(Some(Ok(trailers))));
        Ok(Response::builder().header("content-type", content_type).body(body.boxed()).expect("a response"))
    }
}

impl Receiver {
    /// Starts on an ephemeral port.
    pub fn start() -> Self {
        Self::start_at(([127, 0, 0, 1], 0).into(), None)
    }

    pub fn start_at(address: SocketAddr, tls: Option<TlsAcceptor>) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .expect("a runtime");
        let listener = runtime.block_on(TcpListener::bind(address)).expect("a port");
        let (address, received) = (listener.local_addr().expect("an address"), Requests::default());
        // The task ends with the runtime.
        drop(runtime.spawn(received.clone().accept(listener, tls)));
        Self { address, received, runtime: Some(runtime) }
    }

    pub fn requests(&self) -> Vec<Request<Bytes>> {
        self.received.0.lock().expect("not poisoned").clone()
    }

    pub fn metrics(&self) -> Vec<ResourceMetrics> {
        let messages = self.messages::<ExportMetricsServiceRequest>("metrics", "metrics.v1.MetricsService");
        messages.into_iter().flat_map(|message| message.resource_metrics).collect()
    }

    pub fn logs(&self) -> Vec<ResourceLogs> {
        let messages = self.messages::<ExportLogsServiceRequest>("logs", "logs.v1.LogsService");
        messages.into_iter().flat_map(|message| message.resource_logs).collect()
    }

    fn messages<M: prost::Message + Default>(&self, signal: &str, service: &str) -> Vec<M> {
        let paths = [format!("/v1/{signal}"), format!("/opentelemetry.proto.collector.{service}/Export")];
        let mut requests = self.requests();
        requests.retain(|request| paths.iter().any(|path| path == request.uri().path()));
        requests.into_iter().map(|request| M::decode(request.into_body()).expect("OTLP")).collect()
    }

    /// Configures a process to export every span to this receiver.
    pub fn configure(&self, options: ServerOptions) -> ServerOptions {
        options
            .set("telemetry", "otlp_endpoint", &format!("\"http://{}\"", self.address))
            .set("telemetry", "trace_ratio", "1.0")
            .set("telemetry", "trace_queue_max", "1000000")
    }

    /// Returns the received spans. Call it after the processes have exited and flushed theirs.
    pub fn spans(&self) -> Spans {
        let received = self.messages::<ExportTraceServiceRequest>("traces", "trace.v1.TraceService");
        let resources = received.iter().flat_map(|request| &request.resource_spans);
        let mut spans = Vec::new();
        for resource in resources {
            let attributes = resource.resource.iter().flat_map(|resource| &resource.attributes);
            let process = value(attributes, "facteur.node").unwrap_or_default();
            for span in resource.scope_spans.iter().flat_map(|scope| &scope.spans) {
                spans.push(Span {
                    process: process.clone(),
                    name: span.name.clone(),
                    kind: span.kind(),
                    duration: Duration::from_nanos(span.end_time_unix_nano - span.start_time_unix_nano),
                    is_error: span.status.as_ref().is_some_and(|status| status.code() == StatusCode::Error),
                    trace: span.trace_id.clone(),
                    id: span.span_id.clone(),
                    parent: span.parent_span_id.clone(),
                    attributes: span.attributes.clone(),
                });
            }
        }
        let all = format!("{received:?}{:?}{:?}", self.logs(), self.metrics());
        Spans { spans, all }
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_timeout(Duration::from_secs(1));
        }
    }
}

/// A span, with the process that it came from.
pub struct Span {
    pub process: String,
    pub name: String,
    pub kind: SpanKind,
    pub is_error: bool,
    pub duration: Duration,
    pub trace: Vec<u8>,
    pub id: Vec<u8>,
    pub parent: Vec<u8>,
    pub attributes: Vec<KeyValue>,
}

impl Span {
    /// Returns a string attribute.
    pub fn attribute(&self, key: &str) -> Option<String> {
        value(&self.attributes, key)
    }
}

/// All received spans.
pub struct Spans {
    pub spans: Vec<Span>,
    /// Everything received, including logs and metrics, as text.
    pub all: String,
}

impl Spans {
    /// Returns the span and its ancestors, innermost first.
    pub fn ancestry<'a>(&'a self, span: &'a Span) -> Vec<&'a Span> {
        let known: HashMap<_, _> = self.spans.iter().map(|span| (span.id.as_slice(), span)).collect();
        let mut ancestry = vec![span];
        while let Some(parent) = ancestry.last().and_then(|span| known.get(span.parent.as_slice())) {
            ancestry.push(parent);
        }
        ancestry
    }

    /// Returns the number of spans per name, for failure messages.
    pub fn names(&self) -> String {
        let mut counts: HashMap<&str, u32> = HashMap::new();
        for span in &self.spans {
            *counts.entry(&span.name).or_default() += 1;
        }
        let mut shown: Vec<_> = counts.into_iter().collect();
        shown.sort_unstable();
        format!("{shown:?}")
    }
}

pub fn value<'a>(attributes: impl IntoIterator<Item = &'a KeyValue>, key: &str) -> Option<String> {
    let found = attributes.into_iter().find(|attribute| attribute.key == key)?;
    match found.value.as_ref()?.value.as_ref()? {
        any_value::Value::StringValue(text) => Some(text.clone()),
        _ => None,
    }
}
