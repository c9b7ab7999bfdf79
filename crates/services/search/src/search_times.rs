//! Metrics for the duration of text searches, labelled by whether the index was used.

use std::sync::OnceLock;
use std::time::Duration;

use opentelemetry::KeyValue;
use opentelemetry::metrics::{Histogram, Meter};

/// Records the duration of text searches once a meter is registered.
#[derive(Default)]
pub(crate) struct SearchTimes {
    histogram: OnceLock<Histogram<f64>>,
}

impl SearchTimes {
    /// Registers the histogram with a meter. Only the first call has an effect.
    pub(crate) fn record_into(&self, meter: &Meter) {
        let histogram = || meter.f64_histogram("facteur_text_search_duration").build();
        self.histogram.get_or_init(histogram);
    }

    /// Records a completed search.
    pub(crate) fn record_search(&self, time: Duration, used_index: bool) {
        let index = if used_index { "used" } else { "unused" };
        if let Some(histogram) = self.histogram.get() {
            histogram.record(time.as_secs_f64(), &[KeyValue::new("index", index)]);
        }
    }
}
