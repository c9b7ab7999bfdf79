//! Export of traces, metrics and logs over OTLP.
//!
//! Each signal has a bounded queue and a thread of the SDK, so a collector that is slow or away costs telemetry and never
//! delays mail. The SDK reads the `OTEL_*` variables for batching, compression, headers and temporality itself.

mod collector;
mod exporter;
mod probe;
mod transport;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use opentelemetry::KeyValue;
use opentelemetry::metrics::Meter;
use opentelemetry_otlp::{
    LogExporter, MetricExporter, Protocol, SpanExporter, WithExportConfig, WithHttpConfig, WithTonicConfig,
};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::logs::SdkLoggerProvider;
use opentelemetry_sdk::metrics::{MeterProviderBuilder, PeriodicReader, SdkMeterProvider};
use opentelemetry_sdk::resource::TelemetryResourceDetector;
use opentelemetry_sdk::trace::{BatchConfigBuilder, BatchSpanProcessor, SpanProcessor};

use crate::error::Error;
pub use collector::Collector;
pub use exporter::Failures;
use exporter::ReportingExporter;
use transport::Transport;

/// What is exported, and where to. The default exports nothing.
#[derive(Clone, Debug, Default)]
pub struct OtlpOptions {
    /// Receives the traces.
    pub traces: Option<Collector>,
    /// Receives the metrics.
    pub metrics: Option<Collector>,
    /// Receives the general log.
    pub logs: Option<Collector>,
    /// The fraction of the traces that start here which is exported.
    pub trace_ratio: f64,
    /// Maximum number of queued spans; `None` leaves it to the SDK.
    pub trace_queue_max: Option<usize>,
    /// Interval between exports of the metrics.
    pub metrics_interval: Duration,
    /// The attributes that describe this process. Of two with the same name, the later applies.
    pub resource: Vec<(String, String)>,
}

/// Builds an exporter. The builders of the three signals have no trait in common.
macro_rules! build_exporter {
    ($exporter:ty, $signal:literal, $collector:expr, $failures:expr) => {{
        let builder = <$exporter>::builder();
        let transport = Transport::new($collector)?;
        let inner = if $collector.is_grpc {
            let builder = builder.with_tonic().with_timeout($collector.timeout);
            builder.with_channel(transport.channel()).with_interceptor(transport.clone()).build()?
        } else {
            let builder =
                builder.with_http().with_timeout($collector.timeout).with_protocol(Protocol::HttpBinary);
            builder.with_endpoint(&$collector.url).with_http_client(transport.clone()).build()?
        };
        ReportingExporter { inner, signal: $signal, transport, failures: Arc::clone($failures) }
    }};
}

use build_exporter;

/// The pipelines must be created within a tokio runtime, which then runs their connections.
impl OtlpOptions {
    pub(crate) fn span_processor(
        &self,
        failures: &Arc<Failures>,
    ) -> Result<Option<BatchSpanProcessor>, Error> {
        let Some(collector) = &self.traces else {
            return Ok(None);
        };
        let mut batches = BatchConfigBuilder::default();
        if let Some(spans) = self.trace_queue_max {
            batches = batches.with_max_queue_size(spans);
        }
        let exporter = build_exporter!(SpanExporter, "traces", collector, failures);
        let mut processor = BatchSpanProcessor::builder(exporter).with_batch_config(batches.build()).build();
        processor.set_resource(&self.resource());
        Ok(Some(processor))
    }

    pub(crate) fn logger_provider(
        &self,
        failures: &Arc<Failures>,
    ) -> Result<Option<SdkLoggerProvider>, Error> {
        let Some(collector) = &self.logs else {
            return Ok(None);
        };
        let exporter = build_exporter!(LogExporter, "logs", collector, failures);
        let provider = SdkLoggerProvider::builder().with_resource(self.resource());
        Ok(Some(provider.with_batch_exporter(exporter).build()))
    }

    pub(crate) fn meter_provider(&self, failures: &Arc<Failures>) -> Result<MeterProviderBuilder, Error> {
        let provider = SdkMeterProvider::builder();
        let Some(collector) = &self.metrics else {
            return Ok(provider);
        };
        let reader = PeriodicReader::builder(build_exporter!(MetricExporter, "metrics", collector, failures))
            .with_interval(self.metrics_interval);
        Ok(provider.with_resource(self.resource()).with_reader(reader.build()))
    }

    /// Reports the interval between exports, from which alerts tell that a process has gone silent.
    pub(crate) fn observe_interval(&self, meter: &Meter) {
        let seconds = self.metrics_interval.as_secs_f64();
        if self.metrics.is_some() {
            meter
                .f64_observable_gauge("facteur_telemetry_export_interval")
                .with_callback(move |observer| observer.observe(seconds, &[]))
                .build();
        }
    }

    fn resource(&self) -> Resource {
        let attributes = self.resource.iter().cloned().map(|(name, value)| KeyValue::new(name, value));
        let resource = Resource::builder_empty().with_detector(Box::new(TelemetryResourceDetector));
        resource.with_attributes(attributes).build()
    }
}

/// Returns the timestamp for a span or a log record.
#[expect(clippy::disallowed_methods, reason = "telemetry is stamped with real time")]
pub fn wall_clock() -> SystemTime {
    SystemTime::now()
}
