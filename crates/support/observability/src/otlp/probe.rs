//! Tests the collectors by exporting an empty batch of each signal, which leaves no trace in their backends.

use std::sync::Arc;

use futures::future::{BoxFuture, FutureExt};
use opentelemetry_otlp::{
    LogExporter, MetricExporter, Protocol, SpanExporter, WithExportConfig, WithHttpConfig, WithTonicConfig,
};
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::logs::{LogBatch, LogExporter as _};
use opentelemetry_sdk::metrics::data::ResourceMetrics;
use opentelemetry_sdk::metrics::exporter::PushMetricExporter as _;
use opentelemetry_sdk::trace::SpanExporter as _;

use super::exporter::{Failures, ReportingExporter};
use super::transport::Transport;
use super::{Collector, OtlpOptions, build_exporter};
use crate::error::Error;

/// What a collector accepts, or else why it does not.
type Probed = Result<String, String>;

impl OtlpOptions {
    /// Returns one line for each exported signal: that its collector accepts it, or else why not.
    pub fn probe(&self) -> BoxFuture<'_, Vec<Probed>> {
        let probes = [
            self.traces.as_ref().map(|to| traces(to).boxed()),
            self.metrics.as_ref().map(|to| metrics(to).boxed()),
            self.logs.as_ref().map(|to| logs(to).boxed()),
        ];
        let probes = probes.into_iter().flatten();
        let probes =
            probes.map(|probe| probe.map(|built| built.unwrap_or_else(|error| Err(error.to_string()))));
        futures::future::join_all(probes).boxed()
    }
}

async fn traces(collector: &Collector) -> Result<Probed, Error> {
    let exporter = build_exporter!(SpanExporter, "traces", collector, &Arc::<Failures>::default());
    Ok(exporter.describe(exporter.inner.export(Vec::new()).await))
}

async fn metrics(collector: &Collector) -> Result<Probed, Error> {
    let exporter = build_exporter!(MetricExporter, "metrics", collector, &Arc::<Failures>::default());
    Ok(exporter.describe(exporter.inner.export(&ResourceMetrics::default()).await))
}

async fn logs(collector: &Collector) -> Result<Probed, Error> {
    let exporter = build_exporter!(LogExporter, "logs", collector, &Arc::<Failures>::default());
    Ok(exporter.describe(exporter.inner.export(LogBatch::new(&[])).await))
}

impl<E> ReportingExporter<E> {
    fn describe(&self, exported: OTelSdkResult) -> Probed {
        let address = self.transport.address();
        let signal = self.signal;
        let Err(error) = exported else {
            return Ok(format!("collector {address}: accepts {signal}"));
        };
        let cause = self.transport.take_http_error();
        let cause = cause.unwrap_or_else(|| error.to_string());
        Err(format!("collector {address}: failed to export {signal}: {cause}"))
    }
}
