//! Fault injection on three storage nodes and two proxies, each a process in its own network namespace. Tests cite the
//! fault numbers of docs/internals/reliability.md.
//!
//! During the faults, several sessions change one account while a probe writes and reads another. Afterwards every
//! acknowledged change is verified through every proxy, and a one-line summary is logged.

mod clock;
mod damage;
mod flush;
mod full_disk;
mod partition;
mod pause;
mod power;
mod processes;
mod stall;
mod unequal_disks;

use std::time::Duration;

use cluster_tests::chaos::CheckedLoad;
use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::network::Party;
use cluster_tests::probe::{Probe, Report};
use cluster_tests::server::Access;
use cluster_tests::{ServerOptions, log};

/// Number of sessions that change the first account.
const SESSIONS: usize = 4;
/// Number of changes acknowledged before the first fault.
const CHANGES_BEFORE: u64 = 15;

/// A cluster under load, with the record of its operations.
struct ScenarioRunner {
    name: &'static str,
    cluster: Cluster,
    load: CheckedLoad,
    probe: Probe,
    report: Report,
    faults: u32,
}

impl ScenarioRunner {
    /// Starts three storage nodes and two proxies in separate network namespaces.
    fn begin(name: &'static str) -> Self {
        Self::begin_with(name, |_, options| options)
    }

    /// Starts them with adjusted options.
    fn begin_with(name: &'static str, adjust: impl Fn(Party, ServerOptions) -> ServerOptions) -> Self {
        let plan = Plan { nodes: 3, proxies: 2, namespaced: true, ..Plan::default() };
        let cluster =
            Cluster::build(plan, |party, options| adjust(party, options.set("storage", "groups", "1")));
        Self {
            name,
            load: CheckedLoad::begin(&accesses(&cluster), SESSIONS),
            probe: Probe::begin(cluster.access()),
            cluster,
            report: Report::default(),
            faults: 0,
        }
    }

    /// Returns the connection details of both proxies.
    fn accesses(&self) -> [Access; 2] {
        accesses(&self.cluster)
    }

    /// Injects a fault under load, and verifies every acknowledged change once the cluster has settled.
    fn inject(&mut self, fault: impl FnOnce(&mut Cluster, &Probe)) {
        let [one, other] = self.accesses();
        let Self { cluster, load, probe, .. } = self;
        probe.during(&other, &one, || {
            load.during(CHANGES_BEFORE, || fault(cluster, probe));
        });
        self.faults += 1;
        self.cluster.settle();
        self.load.check();
        for access in [&one, &other] {
            self.report.add(self.probe.conclude(access));
        }
    }

    /// Logs the summary, and checks that no connection was lost and no command failed.
    fn conclude(self, stall_max: Duration) {
        self.summarize();
        let Report { unknown, lost, longest, .. } = self.report;
        assert_eq!((unknown, lost), (0, 0), "commands with unknown outcome, lost connections");
        assert!(longest <= stall_max, "a command took {longest:.2?}");
    }

    /// Logs the summary and checks only for violations, for faults that kill proxies or make the cluster unavailable.
    fn summarize(&self) {
        let Report { operations, unknown, lost, longest, violations } = &self.report;
        log::info(&format!(
            "{}: {} operations, {} faults, {unknown} unknown, {lost} connections lost, {} violations, longest stall \
             {longest:.2?}",
            self.name,
            operations + self.load.acknowledged(),
            self.faults,
            violations.len(),
        ));
        assert!(violations.is_empty(), "{}", violations.join("\n"));
        assert!(*operations > 0, "no operations ran");
    }
}

fn accesses(cluster: &Cluster) -> [Access; 2] {
    [0, 1].map(|index| cluster.proxies[index].access().clone())
}
