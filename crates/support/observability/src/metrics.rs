//! Collects the roles' metrics and exports those in the catalog.

mod buckets;
mod durations;
mod guard;
mod process;

use std::sync::{Arc, Mutex, PoisonError};

use opentelemetry::metrics::{Meter, MeterProvider as _};
use opentelemetry_sdk::metrics::{Aggregation, Instrument, MeterProviderBuilder, SdkMeterProvider, Stream};
use prometheus::{Encoder, Registry, TextEncoder};

use crate::catalog::{self, MetricKind};
use crate::error::Error;
pub use durations::SpanDurations;
pub use guard::Violation;

/// Maximum number of unknown instrument names that are remembered.
const UNKNOWN_MAX: usize = 100;

/// The metrics of one process. Clones share the same metrics.
#[derive(Clone)]
pub struct Metrics {
    pub(crate) provider: SdkMeterProvider,
    registry: Registry,
    unknown: Arc<Mutex<Vec<String>>>,
}

impl Metrics {
    /// Creates a registry that holds only the process metrics.
    pub fn new() -> Result<Self, Error> {
        Self::with_provider(SdkMeterProvider::builder())
    }

    /// As [`new`](Self::new), with a provider that may have another reader.
    pub(crate) fn with_provider(provider: MeterProviderBuilder) -> Result<Self, Error> {
        let registry = Registry::new();
        let exporter = opentelemetry_prometheus::exporter()
            .with_registry(registry.clone())
            .scope_info_enabled(false)
            .without_target_info()
            .build()
            .map_err(Error::Metrics)?;
        let unknown = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&unknown);
        let provider = provider
            .with_reader(exporter)
            .with_view(move |instrument: &Instrument| stream(instrument, &recorded))
            .build();
        let metrics = Self { provider, registry, unknown };
        process::observe(&metrics.meter("process"));
        Ok(metrics)
    }

    /// Returns the meter for one role's instruments.
    pub fn meter(&self, role: &'static str) -> Meter {
        self.provider.meter(role)
    }

    /// Encodes all metrics in the Prometheus text format, omitting series that violate the catalog.
    pub fn text(&self) -> Result<String, Error> {
        let (families, violations) = guard::keep_within_catalog(self.registry.gather());
        for violation in violations {
            tracing::error!(metric = violation.metric, %violation, "dropped a series that violates the metrics catalog");
        }
        let mut bytes = Vec::new();
        TextEncoder::new().encode(&families, &mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Returns the catalog violations so far, for tests that assert there are none.
    pub fn violations(&self) -> Vec<Violation> {
        let (_, mut violations) = guard::keep_within_catalog(self.registry.gather());
        let unknown = self.unknown.lock().unwrap_or_else(PoisonError::into_inner);
        violations.extend(unknown.iter().map(|name| Violation::unknown_metric(name)));
        violations
    }
}

/// Configures an instrument from the catalog, or drops it if it is not listed.
fn stream(instrument: &Instrument, unknown: &Mutex<Vec<String>>) -> Option<Stream> {
    let Some(metric) = catalog::find(instrument.name()) else {
        let mut unknown = unknown.lock().unwrap_or_else(PoisonError::into_inner);
        if unknown.len() < UNKNOWN_MAX {
            unknown.push(instrument.name().to_owned());
        }
        return Stream::builder().with_aggregation(Aggregation::Drop).build().ok();
    };
    let keys = metric.labels.iter().map(|label| opentelemetry::Key::from_static_str(label.name));
    let builder = Stream::builder()
        .with_allowed_attribute_keys(keys)
        .with_description(metric.help)
        .with_unit(metric.unit);
    let builder = match metric.kind {
        MetricKind::Counter | MetricKind::Gauge => builder,
        MetricKind::Histogram => builder.with_aggregation(Aggregation::ExplicitBucketHistogram {
            boundaries: buckets::of_unit(metric.unit).to_vec(),
            record_min_max: false,
        }),
    };
    builder.build().ok()
}
