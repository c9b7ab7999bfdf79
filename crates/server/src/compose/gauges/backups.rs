//! Metrics for the age and size of backups.

use opentelemetry::KeyValue;
use opentelemetry::metrics::Meter;
use router::TopologyCache;
use storage_node::{BackupAge, BackupStats, Node};

/// Registers a storage node's backup metrics, if backups are enabled.
pub fn observe(meter: &Meter, node: &Node) {
    if node.backup_stats().is_none() {
        return;
    }
    let seconds = |name: &'static str, value: fn(&BackupAge) -> f64| {
        let node = node.clone();
        meter
            .f64_observable_gauge(name)
            .with_callback(move |observer| {
                let stats = node.backup_stats().unwrap_or_default();
                for (kind, age) in [("changes", stats.changes), ("accounts", stats.accounts)] {
                    observer.observe(value(&age), &[KeyValue::new("saved", kind)]);
                }
            })
            .build();
    };
    seconds("facteur_backup_age", |saved| saved.age.as_secs_f64());
    seconds("facteur_backup_interval", |saved| saved.interval.as_secs_f64());
    let figure = |value: fn(&BackupStats) -> u64| {
        let node = node.clone();
        move || value(&node.backup_stats().unwrap_or_default())
    };
    let size = figure(|stats| stats.bytes);
    meter
        .u64_observable_gauge("facteur_backup_size")
        .with_callback(move |observer| observer.observe(size(), &[]))
        .build();
    let healthy = figure(|stats| stats.is_healthy.into());
    meter
        .u64_observable_gauge("facteur_backup_healthy")
        .with_callback(move |observer| observer.observe(healthy(), &[]))
        .build();
    let saved = figure(|stats| stats.saved_groups.len() as u64);
    let unsaved = figure(|stats| stats.unsaved_groups.len() as u64);
    meter
        .u64_observable_gauge("facteur_backup_groups")
        .with_callback(move |observer| {
            observer.observe(saved(), &[KeyValue::new("first_backup", "complete")]);
            observer.observe(unsaved(), &[KeyValue::new("first_backup", "pending")]);
        })
        .build();
    let written = figure(|stats| stats.written_bytes);
    meter
        .u64_observable_counter("facteur_backup_written")
        .with_callback(move |observer| observer.observe(written(), &[]))
        .build();
    let failures = figure(|stats| stats.failures);
    meter
        .u64_observable_counter("facteur_backup_failures")
        .with_callback(move |observer| observer.observe(failures(), &[]))
        .build();
}

/// Registers whether accounts have yet to return from a backup.
pub fn observe_missing_accounts(meter: &Meter, known: TopologyCache) {
    meter
        .u64_observable_gauge("facteur_backup_catch_up_pending")
        .with_callback(move |observer| {
            let is_pending = known
                .get()
                .is_some_and(|known| known.backup.may_lack_accounts() || known.backup.job.conflicts > 0);
            observer.observe(is_pending.into(), &[]);
        })
        .build();
}
