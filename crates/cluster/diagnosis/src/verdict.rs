//! The one verdict on a cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use mailstore::ids::{NodeId, SLOT_COUNT, Slot};
use mailstore::plural::counted;
use mailstore::time::Timestamp;
use rpc::ProcessReport;

use crate::ClusterState;
use crate::checks;
use crate::fix::Process;
use crate::problem::{Check, Problem};

/// Interval at which a process that is not a storage node sends its report.
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// A process counts as stopped after three missed heartbeats.
const SILENCE_MAX: Duration = HEARTBEAT_INTERVAL.saturating_mul(3);

/// A cluster's state, and what is wrong with it.
pub struct Diagnosis {
    /// The storage nodes and their groups.
    pub state: ClusterState,
    /// The reports of the processes.
    pub processes: Vec<ProcessReport>,
    /// The problems, most severe first.
    pub problems: Vec<Problem>,
    /// When the diagnosis was made.
    pub(crate) now: Timestamp,
}

/// The outcome of one check.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CheckState {
    /// The check found nothing wrong.
    Ok,
    /// The check found a problem.
    Problem,
    /// The cluster does not use what it checks.
    Unused,
    /// The processes that would know did not report.
    Unknown,
}

impl CheckState {
    /// Returns its name.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Problem => "problem",
            Self::Unused => "unused",
            Self::Unknown => "unknown",
        }
    }
}

impl Diagnosis {
    /// Runs all checks.
    #[must_use]
    pub fn of(state: ClusterState, processes: Vec<ProcessReport>, now: Timestamp) -> Self {
        let mut diagnosis = Self { state, processes, problems: Vec::new(), now };
        diagnosis.problems = checks::problems(&diagnosis);
        diagnosis
    }

    /// Returns the verdict in words.
    #[must_use]
    pub fn verdict(&self) -> String {
        match self.problems.len() {
            0 if self.is_empty() => {
                "The server runs, but it has no account yet, and defers all mail.".to_owned()
            }
            0 if self.state.topology.nodes.len() == 1 => {
                "All is well. It has a single node, whose disk holds the only copy of the mail.".to_owned()
            }
            0 => "All is well.".to_owned(),
            count => format!("Found {}.", counted(count, "problem")),
        }
    }

    /// Returns whether the cluster defers all mail, because it has no account and no domain.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.running().any(|report| report.is_cluster_empty)
    }

    /// Estimates the share of the accounts that cannot log in or get mail, unless the node that reports may be cut off.
    #[must_use]
    pub fn unavailable_percent(&self) -> Option<u8> {
        if checks::isolation::partition(self).is_some_and(|(reached, others)| others.len() > reached.len()) {
            return None;
        }
        let slots = &self.state.topology.slots;
        let groups = slots.groups().into_iter();
        let led: BTreeSet<_> = groups.filter(|group| self.state.leader(*group).is_some()).collect();
        let served = (0..SLOT_COUNT).filter(|slot| led.contains(&slots.group_of(Slot(*slot)))).count();
        // An account and its address are in unrelated slots, and both are needed.
        u8::try_from(100 - 100 * served.pow(2) / usize::from(SLOT_COUNT).pow(2)).ok()
    }

    /// Returns the outcome of one check.
    #[must_use]
    pub fn check_state(&self, check: Check) -> CheckState {
        if self.problems.iter().any(|problem| problem.check == check) {
            return CheckState::Problem;
        }
        let mut services = self.processes.iter().flat_map(|process| &process.services);
        let mut backups = self.state.reports.values().filter_map(|node| node.backup.as_ref());
        let mut nodes = self.state.topology.nodes.values();
        let has_reports = self.processes.iter().any(|process| process.has_role("storage"));
        let (is_used, is_known) = match check {
            Check::Nodes | Check::Certificates | Check::Disks => (true, true),
            Check::Proxies => (self.has_running_proxy(), false),
            Check::Load => (checks::load::is_reported(self), false),
            Check::Zones => (nodes.any(|node| !node.zone.is_empty()), true),
            Check::Site => (self.state.topology.sites.standby.is_some(), true),
            Check::Backups if self.state.topology.below_floor().is_some() => (false, false),
            Check::Backups => (backups.any(|backup| backup.is_configured), has_reports),
            Check::Restart
            | Check::TokenIssuer
            | Check::Rspamd
            | Check::Webhook
            | Check::Backends
            | Check::Offload
            | Check::UserSources
            | Check::Smarthost
            | Check::Collector => (services.any(|service| service.check == check.as_str()), has_reports),
        };
        match (is_used, is_known) {
            (true, _) => CheckState::Ok,
            (false, true) => CheckState::Unused,
            (false, false) => CheckState::Unknown,
        }
    }

    /// Returns the processes that still report.
    pub fn running(&self) -> impl Iterator<Item = &ProcessReport> {
        self.processes.iter().filter(|process| is_running(process))
    }

    pub(crate) fn has_running_proxy(&self) -> bool {
        self.running().any(|process| process.has_role("proxy"))
    }

    /// Returns the report of a storage node's process.
    #[must_use]
    pub fn report_of(&self, node: NodeId) -> Option<&ProcessReport> {
        let name = &self.state.topology.nodes.get(&node)?.name;
        let mut reports = self.processes.iter();
        reports.find(|process| process.name == *name && process.has_role("storage"))
    }

    /// The chart numbers its storage pods like their nodes.
    fn pod_like_others(&self, node: NodeId) -> Option<String> {
        let mut storage = self.processes.iter().filter(|process| process.has_role("storage"));
        let other = storage.find_map(|process| process.pod.as_deref())?;
        let set = other.rsplit_once('-').map_or(other, |(set, _)| set);
        Some(format!("{set}-{}", self.state.name(node).strip_prefix("node-")?))
    }

    /// Returns a storage node as the subject of a fix, even if it is down.
    pub(crate) fn node_process(&self, node: NodeId) -> Process {
        if let Some(report) = self.report_of(node) {
            return Process::from(report);
        }
        // The chart gives each node the address `POD.SERVICE:PORT` or `POD.SERVICE.NAMESPACE.svc:PORT`, unless the operator names another.
        let is_on_kubernetes = self.processes.iter().any(|process| process.pod.is_some());
        let known = if is_on_kubernetes { self.state.topology.nodes.get(&node) } else { None };
        let labels: Vec<&str> = known.iter().flat_map(|node| node.address.split(['.', ':'])).collect();
        let is_pod = |label: &&&str| label.rsplit_once('-').is_some_and(|(set, _)| set.ends_with("storage"));
        Process {
            name: self.state.name(node),
            pod: labels
                .first()
                .filter(is_pod)
                .map(|pod| (*pod).to_owned())
                .or_else(|| self.pod_like_others(node)),
            namespace: match labels[..] {
                [_, _, namespace, "svc", ..] => Some(namespace.to_owned()),
                _ => None,
            },
            settings_file: None,
            is_storage: true,
        }
    }
}

pub(crate) fn is_running(process: &ProcessReport) -> bool {
    process.silent < SILENCE_MAX
}

impl From<&ProcessReport> for Process {
    fn from(report: &ProcessReport) -> Self {
        // The proxies of a Deployment share their name in the cluster.
        let pod_name = if report.has_role("storage") { None } else { report.pod.as_ref() };
        Self {
            name: pod_name.unwrap_or(&report.name).clone(),
            pod: report.pod.clone(),
            namespace: report.namespace.clone(),
            settings_file: report.settings_file.clone(),
            is_storage: report.has_role("storage"),
        }
    }
}
