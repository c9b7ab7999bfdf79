//! Observable metrics that are read from the components at scrape time.

mod backups;
mod faults;
mod offload;
mod reads;

use std::fs;
use std::path::Path;
use std::sync::Arc;

use data_dir::file_systems::FileSystem;
use mailstore::ports::{GroupStatus, LeaderStatus};
use observability::Metrics;
use opentelemetry::KeyValue;
use opentelemetry::metrics::Meter;
use replicas::{Environment, Replication};
use router::{Router, TopologyCache};
use storage_node::{TextIndexMetrics, TextIndexes};

use super::ProcessContext;
use super::storage::Storage;
use crate::machine::Machine;

pub use faults::observe_silence;

/// Registers the observable metrics of the process's components.
pub fn observe(
    metrics: &Metrics,
    context: &ProcessContext,
    known: &TopologyCache,
    storage: Option<&Storage>,
    routers: Vec<Router>,
) {
    let meter = metrics.meter("server");
    faults::observe_process(&meter, context, known);
    observe_requests(&meter, routers.clone());
    meter
        .u64_observable_gauge("facteur_spool")
        .with_callback(move |observer| {
            observer.observe(routers.first().map_or(0, Router::spooled_bytes), &[]);
        })
        .build();
    if let Some(storage) = storage {
        observe_groups(&meter, storage);
        faults::observe_replicas(&meter, &storage.replicas);
        observe_disk(&meter, context, storage);
        reads::observe(&meter, &storage.content);
        storage.node.measure_searches(&meter);
        storage.node.measure_outgoing(&meter);
        storage.node.webhooks().measure(&meter);
        storage.node.measure_maintenance(&meter);
        storage.node.measure_limits(&meter);
        let node = storage.node.clone();
        meter
            .u64_observable_counter("facteur_jmap_view_loads")
            .with_callback(move |observer| observer.observe(node.view_loads(), &[]))
            .build();
        if let Some(indexes) = storage.node.text_indexes() {
            observe_text_indexes(&meter, &indexes);
        }
        backups::observe(&meter, &storage.node);
        backups::observe_missing_accounts(&meter, known.clone());
        offload::observe(&meter, &storage.node);
    }
}

fn observe_requests(meter: &Meter, routers: Vec<Router>) {
    let counted = routers.clone();
    meter
        .u64_observable_gauge("facteur_storage_requests")
        .with_callback(move |observer| {
            let counts = counted.iter().map(Router::requests);
            let (running, waiting) = counts.fold((0, 0), |all, one| (all.0 + one.0, all.1 + one.1));
            observer.observe(running as u64, &[KeyValue::new("state", "running")]);
            observer.observe(waiting as u64, &[KeyValue::new("state", "waiting")]);
        })
        .build();
    meter
        .u64_observable_counter("facteur_storage_requests_refused")
        .with_callback(move |observer| {
            observer.observe(routers.iter().map(|router| router.requests().2).sum(), &[])
        })
        .build();
}

fn observe_groups(meter: &Meter, storage: &Storage) {
    let replicas = storage.replicas.clone();
    meter
        .u64_observable_gauge("facteur_groups")
        .with_callback(move |observer| {
            let counts = Counts::of(&replicas.status());
            observer.observe(counts.led, &[KeyValue::new("role", "leader")]);
            observer.observe(counts.followed, &[KeyValue::new("role", "follower")]);
        })
        .build();
    let replicas = storage.replicas.clone();
    meter
        .u64_observable_gauge("facteur_groups_without_leader")
        .with_callback(move |observer| {
            let of_mail = Counts::of(&replicas.status()).leaderless;
            observer.observe(of_mail + u64::from(replicas.is_topology_leaderless()), &[]);
        })
        .build();
    let replicas = storage.replicas.clone();
    meter
        .u64_observable_gauge("facteur_groups_parked")
        .with_callback(move |observer| observer.observe(replicas.quiesced(), &[]))
        .build();
    let replicas = storage.replicas.clone();
    meter
        .u64_observable_counter("facteur_leader_changes")
        .with_callback(move |observer| observer.observe(replicas.elections_won(), &[]))
        .build();
}

fn observe_text_indexes(meter: &Meter, indexes: &Arc<TextIndexes>) {
    let gauge = |name: &'static str, value: fn(&TextIndexMetrics) -> u64| {
        let indexes = Arc::clone(indexes);
        meter
            .u64_observable_gauge(name)
            .with_callback(move |observer| observer.observe(value(&indexes.stats()), &[]))
            .build();
    };
    gauge("facteur_text_index_waiting", |stats| stats.waiting);
    gauge("facteur_text_index_size", |stats| stats.bytes);
    let counter = |name: &'static str, value: fn(&TextIndexMetrics) -> u64| {
        let indexes = Arc::clone(indexes);
        meter
            .u64_observable_counter(name)
            .with_callback(move |observer| observer.observe(value(&indexes.stats()), &[]))
            .build();
    };
    counter("facteur_text_index_builds", |stats| stats.builds);
    counter("facteur_text_index_failures", |stats| stats.failures);
}

fn observe_disk(meter: &Meter, context: &ProcessContext, storage: &Storage) {
    if let Some(encryption) = context.data.encryption().cloned() {
        meter
            .u64_observable_gauge("facteur_encryption_waiting")
            .with_callback(move |observer| observer.observe(encryption.waiting_bytes(), &[]))
            .build();
    }
    let blobs = storage.blobs.clone();
    meter
        .u64_observable_gauge("facteur_blob_size")
        .with_callback(move |observer| observer.observe(blobs.live_bytes(), &[]))
        .build();
    let replicas = storage.replicas.clone();
    meter
        .u64_observable_gauge("facteur_disk_garbage")
        .with_callback(move |observer| observer.observe(replicas.garbage_bytes(), &[]))
        .build();
    let blobs = storage.blobs.clone();
    let scrub = storage.scrub.clone();
    meter
        .u64_observable_gauge("facteur_scrub_remaining")
        .with_callback(move |observer| {
            if let Some(extent) = scrub.extent(&blobs, Machine.steady_now()) {
                observer.observe(extent.remaining_bytes, &[]);
            }
        })
        .build();
    let log = context.data.join("log");
    meter
        .u64_observable_gauge("facteur_wal_size")
        .with_callback(move |observer| observer.observe(files_bytes(&log), &[]))
        .build();
    let data = context.data.path().to_owned();
    let reserves = storage.content.reserves().clone();
    meter
        .u64_observable_gauge("facteur_disk")
        .with_callback(move |observer| {
            let own = FileSystem::of(&data, disk::DiskPath::root());
            for found in own.into_iter().chain(FileSystem::mounted_in(&data).unwrap_or_default()) {
                let kinds = [
                    ("total", found.total_bytes),
                    ("free", found.free_bytes),
                    ("reserve", reserves.of(&found.directory)),
                ];
                let directory = KeyValue::new("directory", found.directory.to_string());
                for (kind, bytes) in kinds {
                    observer.observe(bytes, &[KeyValue::new("kind", kind), directory.clone()]);
                }
            }
        })
        .build();
}

/// Replica counts by Raft role.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Counts {
    led: u64,
    followed: u64,
    leaderless: u64,
}

impl Counts {
    fn of(groups: &[GroupStatus]) -> Self {
        let mut counts = Self::default();
        for group in groups {
            match group.leader {
                LeaderStatus::Local => counts.led += 1,
                LeaderStatus::Remote(_) => counts.followed += 1,
                LeaderStatus::Unknown => {
                    counts.followed += 1;
                    counts.leaderless += 1;
                }
            }
        }
        counts
    }
}

/// Returns the total size of the files in a directory, skipping any that are deleted meanwhile.
fn files_bytes(directory: &Path) -> u64 {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let lengths = entries.filter_map(|entry| entry.metadata().ok());
    lengths.filter(fs::Metadata::is_file).map(|file| file.len()).sum()
}

#[cfg(test)]
mod tests {
    use mailstore::GroupId;

    use super::*;

    #[test]
    fn replicas_are_counted_by_role() {
        let group = |leader| GroupStatus {
            group: GroupId(1),
            leader,
            term: 1,
            last_log_index: 0,
            applied_index: 0,
            snapshot_index: 0,
            voters: Vec::new(),
        };
        let remote = || LeaderStatus::Remote("node-2".to_owned());
        let groups = [remote(), LeaderStatus::Local, LeaderStatus::Unknown, remote()];
        let counts = Counts::of(&groups.map(group));
        assert_eq!(counts, Counts { led: 1, followed: 3, leaderless: 1 });
    }

    #[test]
    fn directory_size_counts_only_files() {
        let directory = tempfile::tempdir().expect("a directory");
        fs::write(directory.path().join("a"), [0; 10]).expect("written");
        fs::write(directory.path().join("b"), [0; 5]).expect("written");
        fs::create_dir(directory.path().join("c")).expect("made");
        assert_eq!(files_bytes(directory.path()), 15);
        assert_eq!(files_bytes(Path::new("/nonexistent")), 0);
    }
}
