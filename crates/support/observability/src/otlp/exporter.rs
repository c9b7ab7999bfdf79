//! Reports failed exports in place of the SDK, which would log an error for every batch.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use log_lines::{LogRate, LogThrottle};
use opentelemetry::metrics::Meter;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::logs::{LogBatch, LogExporter};
use opentelemetry_sdk::metrics::Temporality;
use opentelemetry_sdk::metrics::data::ResourceMetrics;
use opentelemetry_sdk::metrics::exporter::PushMetricExporter;
use opentelemetry_sdk::trace::{SpanData, SpanExporter};

use super::transport::Transport;

/// The rate of warnings, for all signals together.
const WARNING_RATE: LogRate = LogRate::once_per(Duration::from_secs(60));

/// The failed exports of a process.
#[derive(Debug)]
pub struct Failures {
    batches: AtomicU64,
    warnings: LogThrottle<()>,
}

impl Default for Failures {
    fn default() -> Self {
        Self { batches: AtomicU64::new(0), warnings: LogThrottle::new(1) }
    }
}

impl Failures {
    /// Registers the metric of failed exports.
    pub fn observe(self: Arc<Self>, meter: &Meter) {
        meter
            .u64_observable_counter("facteur_telemetry_export_failures")
            .with_callback(move |observer| observer.observe(self.batches.load(Ordering::Relaxed), &[]))
            .build();
    }

    fn may_warn(&self) -> bool {
        self.warnings.record((), WARNING_RATE).is_some()
    }
}

/// Wraps the exporter of one signal.
#[derive(Debug)]
pub struct ReportingExporter<E> {
    pub inner: E,
    pub signal: &'static str,
    pub transport: Transport,
    pub failures: Arc<Failures>,
}

impl<E> ReportingExporter<E> {
    async fn report(&self, export: impl Future<Output = OTelSdkResult>) -> OTelSdkResult {
        if let Err(error) = self.transport.reload_if_due()
            && self.failures.may_warn()
        {
            tracing::warn!(%error, "failed to reload a file for the collector; keeping its previous contents");
        }
        if let Err(error) = export.await {
            self.failures.batches.fetch_add(1, Ordering::Relaxed);
            if self.failures.may_warn() {
                tracing::warn!(
                    signal = self.signal,
                    endpoint = self.transport.address(),
                    error = self.transport.take_http_error().unwrap_or_else(|| error.to_string()),
                    "failed to export telemetry; the batch is dropped"
                );
            }
        }
        Ok(())
    }
}

impl<E: SpanExporter> SpanExporter for ReportingExporter<E> {
    fn export(&self, batch: Vec<SpanData>) -> impl Future<Output = OTelSdkResult> + Send {
        self.report(self.inner.export(batch))
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.inner.set_resource(resource);
    }
}

impl<E: LogExporter> LogExporter for ReportingExporter<E> {
    fn export(&self, batch: LogBatch<'_>) -> impl Future<Output = OTelSdkResult> + Send {
        self.report(self.inner.export(batch))
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.inner.set_resource(resource);
    }
}

impl<E: PushMetricExporter> PushMetricExporter for ReportingExporter<E> {
    fn export(&self, metrics: &ResourceMetrics) -> impl Future<Output = OTelSdkResult> + Send {
        self.report(self.inner.export(metrics))
    }

    fn force_flush(&self) -> OTelSdkResult {
        self.inner.force_flush()
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.inner.shutdown_with_timeout(timeout)
    }

    fn temporality(&self) -> Temporality {
        self.inner.temporality()
    }
}
