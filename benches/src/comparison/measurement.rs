//! The results of one server's runs of one row.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// The unit of a measurement.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Unit {
    /// Less is better.
    Milliseconds,
    /// Less is better.
    Kibibytes,
    /// Operations; more is better.
    PerSecond,
}

impl Unit {
    /// Parses the load generator's name of a unit.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        let all = [Self::Milliseconds, Self::Kibibytes, Self::PerSecond];
        all.into_iter().find(|unit| unit.name() == name)
    }

    /// Returns its name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Milliseconds => "ms",
            Self::Kibibytes => "KiB",
            Self::PerSecond => "/s",
        }
    }
}

/// One run, as reported by the load generator.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    /// The value, in the unit of its row.
    pub value: f64,
    /// That unit.
    pub unit: Unit,
    /// CPU time per operation of each server process, in milliseconds.
    pub processor_ms: Vec<f64>,
    /// The same for each serial thread of one node.
    pub thread_ms: BTreeMap<String, f64>,
}

/// All runs of a server in a row.
#[derive(Clone, Debug, Default)]
pub struct Measurement {
    samples: Vec<Sample>,
    /// The failure that ended the runs.
    pub failure: Option<String>,
}

impl Measurement {
    /// Adds the samples of a run, or its failure.
    pub fn add(&mut self, samples: Result<Vec<Sample>, String>) {
        match samples {
            Ok(samples) => self.samples.extend(samples),
            Err(failure) => self.failure = Some(failure),
        }
    }

    /// Returns the median, or `None` if the server failed.
    #[must_use]
    pub fn median(&self) -> Option<f64> {
        if self.failure.is_some() {
            return None;
        }
        median(self.samples.iter().map(|sample| sample.value))
    }

    /// Returns the unit, which is known after the first run.
    #[must_use]
    pub fn unit(&self) -> Option<Unit> {
        self.samples.first().map(|sample| sample.unit)
    }

    /// Returns the range relative to the median, or `None` after a single run.
    #[must_use]
    pub fn spread(&self) -> Option<f64> {
        if self.samples.len() < 2 {
            return None;
        }
        let values = || self.samples.iter().map(|sample| sample.value);
        let (lowest, highest) = (values().reduce(f64::min)?, values().reduce(f64::max)?);
        Some((highest - lowest) / self.median()?.abs())
    }

    /// Returns the server CPU time per operation, in milliseconds.
    #[must_use]
    pub fn processor_ms(&self) -> Option<f64> {
        let timed = self.samples.iter().filter(|sample| !sample.processor_ms.is_empty());
        median(timed.map(|sample| sample.processor_ms.iter().sum()))
    }

    /// Returns the same for each process.
    #[must_use]
    pub fn processor_ms_by_process(&self) -> Vec<f64> {
        let of = |process| {
            median(self.samples.iter().filter_map(|sample| sample.processor_ms.get(process).copied()))
        };
        (0..).map_while(|process: usize| of(process)).collect()
    }

    /// Returns the same for each serial thread of one node.
    #[must_use]
    pub fn processor_ms_by_thread(&self) -> BTreeMap<&String, f64> {
        let names = self.samples.iter().take(1).flat_map(|sample| sample.thread_ms.keys());
        let of = |name| median(self.samples.iter().filter_map(|sample| sample.thread_ms.get(name).copied()));
        names.filter_map(|name| Some((name, of(name)?))).collect()
    }

    /// Returns the results as JSON.
    #[must_use]
    pub fn json(&self) -> Value {
        json!({
            "median": self.median(),
            "spread": self.spread(),
            "processor_ms": self.processor_ms(),
            "processor_ms_by_process": self.processor_ms_by_process(),
            "processor_ms_by_thread": self.processor_ms_by_thread(),
            "values": self.samples.iter().map(|sample| sample.value).collect::<Vec<_>>(),
            "failure": self.failure,
        })
    }
}

fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    let mut sorted: Vec<f64> = values.collect();
    sorted.sort_by(f64::total_cmp);
    let upper = *sorted.get(sorted.len() / 2)?;
    let lower = *sorted.get((sorted.len() - 1) / 2)?;
    Some(f64::midpoint(lower, upper))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measurement(values: &[f64]) -> Measurement {
        let mut measurement = Measurement::default();
        for value in values {
            measurement.add(Ok(vec![Sample {
                thread_ms: BTreeMap::new(),
                value: *value,
                unit: Unit::PerSecond,
                processor_ms: vec![*value, 1.0],
            }]));
        }
        measurement
    }

    #[test]
    fn median_and_spread_are_computed() {
        assert_eq!(measurement(&[3.0, 1.0, 2.0]).median(), Some(2.0));
        assert_eq!(measurement(&[3.0, 1.0, 2.0]).spread(), Some(1.0));
        assert_eq!(measurement(&[1.0, 4.0]).median(), Some(2.5));
        assert_eq!(measurement(&[]).median(), None);
        assert_eq!(measurement(&[1.0, 4.0]).processor_ms(), Some(3.5));
        assert_eq!(measurement(&[1.0, 4.0]).processor_ms_by_process(), [2.5, 1.0]);
    }

    #[test]
    fn failed_server_has_no_result() {
        let mut measurement = measurement(&[1.0]);
        measurement.add(Err("refused".to_owned()));
        assert_eq!(measurement.median(), None);
        assert_eq!(measurement.spread(), None);
    }
}
