//! Connection metrics common to all roles. Label values come from fixed sets.

use std::time::Duration;

use opentelemetry::KeyValue;
use opentelemetry::metrics::{Counter, Meter};

use crate::limit::Limit;

/// The protocol-independent connection metrics.
#[derive(Clone, Debug)]
pub struct ConnectionMetrics {
    refused: Counter<u64>,
    syn_drop_time: Counter<f64>,
    traffic: Counter<u64>,
}

/// Counts the bytes of one connection, before compression and TLS.
#[derive(Debug)]
pub struct Traffic {
    counter: Counter<u64>,
    protocol: &'static str,
    /// Bytes that the counter does not have yet.
    received: usize,
    sent: usize,
}

impl ConnectionMetrics {
    /// Creates the instruments.
    #[must_use]
    pub fn new(meter: &Meter) -> Self {
        Self {
            refused: meter.u64_counter("facteur_connections_refused").build(),
            syn_drop_time: meter.f64_counter("facteur_syn_drop_time").build(),
            traffic: meter.u64_counter("facteur_traffic").build(),
        }
    }

    /// Counts rejected connections, labelled with the limit that they hit.
    pub(crate) fn refused(&self, protocol: &'static str, limit: Limit, count: u64) {
        let labels = [KeyValue::new("protocol", protocol), KeyValue::new("limit", limit.label())];
        self.refused.add(count, &labels);
    }

    /// Counts a time during which a listener dropped SYNs.
    pub(crate) fn dropped_syns(&self, protocol: &'static str, time: Duration) {
        self.syn_drop_time.add(time.as_secs_f64(), &[KeyValue::new("protocol", protocol)]);
    }

    /// Returns the traffic counter for a connection of this protocol.
    #[must_use]
    pub fn traffic(&self, protocol: &'static str) -> Traffic {
        Traffic { counter: self.traffic.clone(), protocol, received: 0, sent: 0 }
    }
}

impl Traffic {
    /// A long transfer is counted in steps of this size.
    const UNCOUNTED_BYTES_MAX: usize = 1024 * 1024;

    pub(crate) fn received(&mut self, bytes: usize) {
        self.received += bytes;
        self.publish_if_much();
    }

    pub(crate) fn sent(&mut self, bytes: usize) {
        self.sent += bytes;
        self.publish_if_much();
    }

    /// Updates the counter, which costs too much for each read and write.
    pub(crate) fn publish(&mut self) {
        for (direction, bytes) in [("in", &mut self.received), ("out", &mut self.sent)] {
            if *bytes > 0 {
                let labels =
                    [KeyValue::new("protocol", self.protocol), KeyValue::new("direction", direction)];
                self.counter.add(std::mem::take(bytes) as u64, &labels);
            }
        }
    }

    fn publish_if_much(&mut self) {
        if self.received + self.sent >= Self::UNCOUNTED_BYTES_MAX {
            self.publish();
        }
    }
}

impl Drop for Traffic {
    fn drop(&mut self) {
        self.publish();
    }
}
