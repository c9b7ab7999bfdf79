//! Captures metrics for assertions in tests.

use std::sync::Arc;

use opentelemetry::KeyValue;
use opentelemetry::metrics::{
    Histogram, HistogramBuilder, InstrumentBuilder, InstrumentProvider, Meter, SyncInstrument, UpDownCounter,
};
use parking_lot::Mutex;

/// Captures the values of histograms and up-down counters. Cheap to clone; clones share their data.
#[derive(Clone, Default)]
pub struct RecordedMetrics {
    measured: Arc<Mutex<Vec<Measurement>>>,
}

struct Measurement {
    instrument: String,
    value: f64,
    labels: Vec<KeyValue>,
}

impl RecordedMetrics {
    /// Returns a meter whose instruments record here.
    #[must_use]
    pub fn meter(&self) -> Meter {
        Meter::new(Arc::new(self.clone()))
    }

    /// Returns the values recorded on an instrument with this label, in order.
    #[must_use]
    pub fn with_label(&self, instrument: &str, label: &str, value: &str) -> Vec<f64> {
        let labelled = |measured: &&Measurement| {
            let mut labels = measured.labels.iter();
            measured.instrument == instrument
                && labels.any(|known| known.key.as_str() == label && known.value.as_str() == value)
        };
        let measured = self.measured.lock();
        measured.iter().filter(labelled).map(|one| one.value).collect()
    }

    /// Returns the sum of an instrument's values across all labels.
    #[must_use]
    pub fn sum(&self, instrument: &str) -> f64 {
        let measured = self.measured.lock();
        let its = measured.iter().filter(|one| one.instrument == instrument);
        its.map(|one| one.value).sum()
    }

    fn instrument(&self, name: &str) -> Arc<Instrument> {
        Arc::new(Instrument { name: name.to_owned(), recorded: self.clone() })
    }
}

impl InstrumentProvider for RecordedMetrics {
    fn i64_up_down_counter(&self, builder: InstrumentBuilder<'_, UpDownCounter<i64>>) -> UpDownCounter<i64> {
        UpDownCounter::new(self.instrument(&builder.name))
    }

    fn f64_histogram(&self, builder: HistogramBuilder<'_, Histogram<f64>>) -> Histogram<f64> {
        Histogram::new(self.instrument(&builder.name))
    }
}

struct Instrument {
    name: String,
    recorded: RecordedMetrics,
}

impl Instrument {
    fn keep(&self, value: f64, labels: &[KeyValue]) {
        self.recorded.measured.lock().push(Measurement {
            instrument: self.name.clone(),
            value,
            labels: labels.to_vec(),
        });
    }
}

impl SyncInstrument<f64> for Instrument {
    fn measure(&self, value: f64, labels: &[KeyValue]) {
        self.keep(value, labels);
    }
}

impl SyncInstrument<i64> for Instrument {
    fn measure(&self, value: i64, labels: &[KeyValue]) {
        let value = i32::try_from(value).expect("invariant: test values are small");
        self.keep(value.into(), labels);
    }
}
