//! Gathers the waits of this process's clients, for its report and for metrics.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use diagnosis::Resource;
use opentelemetry::KeyValue;
use opentelemetry::metrics::Meter;
use parking_lot::Mutex;
use replicas::WaitCause;
use router::Router;
use rpc::WaitReport;
use storage_node::Node;
use throttle::{WaitCounts, WaitLog};

use crate::compose::frontends::Frontends;

/// The logs of all resources, once the frontends exist. Clones share them.
#[derive(Clone, Default)]
pub struct Waits(Arc<OnceLock<Sources>>);

struct Sources {
    logs: Vec<(Resource, WaitLog)>,
    /// Each has a log for every current storage node.
    routers: Vec<Router>,
    /// The routers' logs, by router and node. Those of removed nodes stay, or the metric would decrease.
    nodes: Mutex<BTreeMap<(usize, String), WaitLog>>,
}

impl Waits {
    /// Starts reading the logs of these components.
    pub fn connect(&self, frontends: &Frontends, node: Option<&Node>) {
        let mut logs = Vec::new();
        let routers = frontends.routers();
        for load in frontends.loads() {
            logs.push((Resource::Cpu, load.cpu_waits().clone()));
            logs.push((Resource::Memory, load.memory_waits().clone()));
            logs.push((Resource::Storage, load.storage_waits().clone()));
        }
        for router in &routers {
            logs.push((Resource::Storage, router.retry_waits().clone()));
            logs.push((Resource::Content, router.content_waits().clone()));
        }
        if let Some(node) = node {
            logs.push((Resource::PasswordHashing, node.authenticator().hashing_waits().clone()));
            for (resource, cause) in [
                (Resource::Disk, WaitCause::Disk),
                (Resource::Cpu, WaitCause::Cpu),
                (Resource::Threads, WaitCause::Other),
            ] {
                logs.push((resource, node.read_waits().log(cause).clone()));
            }
        }
        self.0.get_or_init(|| Sources { logs, routers, nodes: Mutex::default() });
    }

    /// Registers the metric.
    pub fn measure(&self, meter: &Meter) {
        let waits = self.clone();
        meter
            .u64_observable_counter("facteur_waits")
            .with_callback(move |observer| {
                let mut totals = BTreeMap::<Resource, WaitCounts>::new();
                for ((resource, _), counts) in waits.counts(WaitLog::total) {
                    *totals.entry(resource).or_default() += counts;
                }
                for (resource, counts) in totals {
                    for (outcome, count) in
                        [("long", counts.long), ("timeout", counts.timed_out), ("shed", counts.shed)]
                    {
                        let labels =
                            [KeyValue::new("resource", resource.as_str()), KeyValue::new("outcome", outcome)];
                        observer.observe(count, &labels);
                    }
                }
            })
            .build();
    }

    /// Returns the recent waits. Storage nodes for which nothing has waited are left out.
    pub(super) fn report(&self) -> Vec<WaitReport> {
        let recent = self.counts(WaitLog::recent).into_iter();
        let recent = recent.filter(|((_, node), counts)| node.is_none() || *counts != WaitCounts::default());
        let reports = recent.map(|((resource, node), counts)| WaitReport {
            resource: resource.as_str().to_owned(),
            node,
            long: counts.long,
            timed_out: counts.timed_out,
            shed: counts.shed,
        });
        reports.collect()
    }

    /// Adds up the logs by resource and storage node.
    fn counts(&self, read: fn(&WaitLog) -> WaitCounts) -> BTreeMap<(Resource, Option<String>), WaitCounts> {
        let mut counts = BTreeMap::<_, WaitCounts>::new();
        let Some(sources) = self.0.get() else {
            return counts;
        };
        for (resource, log) in &sources.logs {
            *counts.entry((*resource, None)).or_default() += read(log);
        }
        let mut nodes = sources.nodes.lock();
        for (index, router) in sources.routers.iter().enumerate() {
            nodes.extend(router.node_waits().into_iter().map(|(node, log)| ((index, node), log)));
        }
        for ((_, node), log) in nodes.iter() {
            *counts.entry((Resource::Storage, Some(node.clone()))).or_default() += read(log);
        }
        counts
    }
}
