//! Metrics that locate a faulty process or node and warn of upcoming failures.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use jobs::JobHealth;
use observability::Metrics;
use opentelemetry::KeyValue;
use opentelemetry::metrics::Meter;
use replicas::{Replicas, Replication, Reporter};
use router::TopologyCache;
use rpc::RecoveryPoint;

use super::super::ProcessContext;
use crate::machine::Machine;
use crate::options::memory::MemoryBudget;

/// Registers the metrics that every process exports.
pub fn observe_process(meter: &Meter, context: &ProcessContext, known: &TopologyCache) {
    let version = context.version;
    meter
        .u64_observable_gauge("facteur_build_info")
        .with_callback(move |observer| {
            observer.observe(1, &[KeyValue::new("version", version)]);
        })
        .build();
    let name = [KeyValue::new("name", context.name.as_str().to_owned())];
    meter
        .u64_observable_gauge("facteur_node_info")
        .with_callback(move |observer| observer.observe(1, &name))
        .build();
    let budget = MemoryBudget::of(&context.settings).bytes.bytes();
    meter
        .u64_observable_gauge("facteur_memory_budget")
        .with_callback(move |observer| observer.observe(budget, &[]))
        .build();
    observe_tokens(meter, known.clone());
    let known = known.clone();
    let newest = context.formats.level_max();
    meter
        .u64_observable_gauge("facteur_feature_level")
        .with_callback(move |observer| {
            observer.observe(newest.0.into(), &[KeyValue::new("kind", "newest")]);
            if let Some(directory) = known.get() {
                let level = directory.feature_level.0.into();
                observer.observe(level, &[KeyValue::new("kind", "cluster")]);
            }
        })
        .build();
    observe_certificates(meter, context);
}

fn observe_tokens(meter: &Meter, known: TopologyCache) {
    meter
        .u64_observable_gauge("facteur_tokens_overdue")
        .with_callback(move |observer| {
            if let Some(topology) = known.get() {
                let now = Machine::timestamp();
                let overdue = topology.api_tokens.values().filter(|token| token.is_overdue(now));
                observer.observe(overdue.count() as u64, &[]);
            }
        })
        .build();
}

fn observe_certificates(meter: &Meter, context: &ProcessContext) {
    let certificates = context.certificates.clone();
    meter
        .u64_observable_counter("facteur_certificates_rejected")
        .with_callback(move |observer| {
            observer.observe(
                certificates
                    .of_cluster()
                    .iter()
                    .map(|tls| tls.handshake_failures().rejected_certificates())
                    .sum(),
                &[],
            );
        })
        .build();
    let observe_times = |name, time: fn(&tls::Lifetime) -> std::time::SystemTime| {
        let certificates = context.certificates.clone();
        meter
            .u64_observable_gauge(name)
            .with_callback(move |observer| {
                for (used_for, lifetime) in certificates.lifetimes() {
                    observer.observe(unix_seconds(time(&lifetime)), &[KeyValue::new("use", used_for)]);
                }
            })
            .build();
    };
    observe_times("facteur_certificate_expiry", |lifetime| lifetime.ends);
    observe_times("facteur_certificate_overdue", tls::Lifetime::overdue_after);
    let certificates = context.certificates.clone();
    meter
        .u64_observable_gauge("facteur_certificate_authorities")
        .with_callback(move |observer| {
            if let Some(authorities) = certificates.authorities() {
                observer.observe(authorities as u64, &[]);
            }
        })
        .build();
}

/// Registers a storage node's metrics for its replicas and their followers.
pub fn observe_replicas(meter: &Meter, replicas: &Replicas) {
    let gauge = |name: &'static str, value: fn(&Replicas) -> u64| {
        let replicas = replicas.clone();
        meter
            .u64_observable_gauge(name)
            .with_callback(move |observer| observer.observe(value(&replicas), &[]))
            .build();
    };
    gauge("facteur_groups_missing_voters", |replicas| replicas.leader_stats().missing_voters);
    gauge("facteur_groups_quorum_at_risk", |replicas| replicas.leader_stats().quorum_at_risk);
    gauge("facteur_groups_zone_violations", Replicas::zone_violations);
    gauge("facteur_groups_diverged", |replicas| replicas.diverged_groups().len() as u64);
    gauge("facteur_disk_at_reserve", |replicas| replicas.disk_at_reserve().into());
    gauge("facteur_disk_stall", |replicas| replicas.disk_stall().as_secs());
    gauge("facteur_blobs_missing", Replicas::missing_blobs_here);
    gauge("facteur_layout_changes", Replicas::layout_changes);
    gauge("facteur_layout_paused", |replicas| replicas.is_layout_paused().into());
    gauge("facteur_disk_replicas", Replicas::replica_bytes);
    gauge("facteur_disk_capacity", |replicas| replicas.disk_usage().capacity_bytes);
    gauge("facteur_splits", Replicas::splits);
    gauge("facteur_split_stall", |replicas| replicas.split_stall().as_secs());
    observe_second_site(meter, replicas);
    observe_jobs(meter, replicas.jobs().clone());
    let replicas = replicas.clone();
    meter
        .u64_observable_gauge("facteur_replication_lag")
        .with_callback(move |observer| {
            for (peer, lag) in replicas.leader_stats().lags {
                observer.observe(lag, &[KeyValue::new("peer", peer)]);
            }
        })
        .build();
}

fn observe_jobs(meter: &Meter, jobs: JobHealth) {
    meter
        .u64_observable_gauge("facteur_job_failing")
        .with_callback(move |observer| {
            for job in jobs.statuses() {
                observer.observe(job.failing_for.as_secs(), &[KeyValue::new("name", job.name.as_str())]);
            }
        })
        .build();
}

fn observe_second_site(meter: &Meter, replicas: &Replicas) {
    let aged = replicas.clone();
    let counted = replicas.clone();
    meter
        .f64_observable_gauge("facteur_site_recovery_point_age")
        .with_callback(move |observer| {
            if let Some(age) = aged.recovery_points().into_iter().flatten().map(RecoveryPoint::age).max() {
                observer.observe(age.as_secs_f64(), &[]);
            }
        })
        .build();
    meter
        .u64_observable_gauge("facteur_site_groups_unfilled")
        .with_callback(move |observer| {
            let points = counted.recovery_points();
            if !points.is_empty() {
                observer.observe(points.iter().filter(|point| point.is_none()).count() as u64, &[]);
            }
        })
        .build();
}

/// Registers the time since each other storage node was last heard from.
pub fn observe_silence(metrics: &Metrics, reporter: Arc<Reporter>) {
    metrics
        .meter("server")
        .f64_observable_gauge("facteur_peer_silence")
        .with_callback(move |observer| {
            for (peer, silence) in reporter.unreachable_durations() {
                observer.observe(silence.as_secs_f64(), &[KeyValue::new("peer", peer)]);
            }
        })
        .build();
}

fn unix_seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}
