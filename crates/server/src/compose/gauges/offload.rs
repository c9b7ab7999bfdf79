//! Metrics for offloaded mail.

use opentelemetry::KeyValue;
use opentelemetry::metrics::Meter;
use storage_node::{Node, OffloadStats, Offloader};

/// Registers a storage node's offloading metrics, if it has a bucket.
pub fn observe(meter: &Meter, node: &Node) {
    if node.offloader().is_none() {
        return;
    }
    let figure = |value: fn(&OffloadStats) -> u64| {
        let node = node.clone();
        move || value(&node.offloader().map(Offloader::stats).unwrap_or_default())
    };
    let gauge = |name: &'static str, value| {
        let value = figure(value);
        meter
            .u64_observable_gauge(name)
            .with_callback(move |observer| observer.observe(value(), &[]))
            .build();
    };
    gauge("facteur_offload_size", |stats| stats.bytes);
    gauge("facteur_offload_backlog", |stats| stats.backlog_bytes);
    gauge("facteur_offload_healthy", |stats| stats.problem.is_none().into());
    let failures = figure(|stats| stats.failures);
    meter
        .u64_observable_counter("facteur_offload_failures")
        .with_callback(move |observer| observer.observe(failures(), &[]))
        .build();
    let node = node.clone();
    meter
        .u64_observable_counter("facteur_offload_reads")
        .with_callback(move |observer| {
            let (ok, failed) = node.offload_reads();
            observer.observe(ok, &[KeyValue::new("outcome", "ok")]);
            observer.observe(failed, &[KeyValue::new("outcome", "failed")]);
        })
        .build();
}
