//! Requests of users that have recently been shed, have timed out or have waited long.

use std::collections::BTreeMap;

use mailstore::plural::counted;
use rpc::{ProcessReport, WaitReport};

use crate::fix::{Fix, Process};
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;

/// Something that the requests of users wait for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Resource {
    /// The CPU of a proxy or a storage node.
    Cpu,
    /// The buffer memory of a proxy.
    Memory,
    /// One storage node.
    Storage,
    /// Message records and content, from any replica or from the bucket.
    Content,
    /// The threads of a storage node that check passwords.
    PasswordHashing,
    /// The reads of a storage node's disk.
    Disk,
    /// The threads of a storage node that read messages, while neither its disk nor its CPU holds them up.
    Threads,
}

impl Resource {
    const ALL: [Self; 7] = [
        Self::Cpu,
        Self::Memory,
        Self::Storage,
        Self::Content,
        Self::PasswordHashing,
        Self::Disk,
        Self::Threads,
    ];

    /// Returns its name in metrics and between processes.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Cpu => "cpu",
            Self::Memory => "memory",
            Self::Storage => "storage",
            Self::Content => "content",
            Self::PasswordHashing => "password-hashing",
            Self::Disk => "disk",
            Self::Threads => "threads",
        }
    }

    /// Returns `None` for a resource of a later version.
    fn of(waits: &WaitReport) -> Option<Self> {
        Self::ALL.into_iter().find(|known| known.as_str() == waits.resource)
    }

    fn subject(self) -> &'static str {
        match self {
            Self::Cpu => "its CPU",
            Self::Memory => "its buffer memory",
            Self::Storage => "storage",
            Self::Content => "message content",
            Self::PasswordHashing => "password hashing",
            Self::Disk => "its disk",
            Self::Threads => "its reading threads",
        }
    }

    /// Returns the remedy for the waits of a process.
    fn fix(self, process: &ProcessReport) -> Fix {
        let (advice, command) = match self {
            Self::Cpu if process.has_role("storage") => (
                "Give the node more CPU or a higher CPU limit, transfer some of its groups, or add a node.",
                "facteur group list",
            ),
            Self::Cpu => ("Add a proxy, or give this one more CPU. Then check again.", "facteur doctor"),
            Self::Memory => (
                "Add a proxy, or give this one more memory or a higher `limits.buffered_bytes_max`. Then check again.",
                "facteur doctor",
            ),
            Self::Storage => (
                "Check the CPU, disk and network of the storage nodes. If one leads more groups than the others, transfer some; if \
                 all are busy, add one.",
                "facteur group list",
            ),
            Self::Content => (
                "Check the disks of the storage nodes, and the bucket if old mail is offloaded. Then check again.",
                "facteur doctor",
            ),
            Self::PasswordHashing => (
                "Look for password guessing in the authentication log. If the load is real and lasts, raise `auth.hash_threads` where \
                 CPUs are idle, or add a node. Then check again.",
                "facteur doctor",
            ),
            Self::Disk => (
                "After a change of leader, this passes once users have opened their folders. If it lasts, give the volume more read \
                 operations a second, transfer some of the node's groups, or add a node.",
                "facteur group list",
            ),
            Self::Threads => (
                "They have mostly neither read nor computed. Read the log of the node, and check whether its machine swaps. Then check \
                 again.",
                "facteur doctor",
            ),
        };
        Fix::new(advice, command)
    }
}

/// The waits of one process for one resource.
#[derive(Clone, Copy)]
struct Waiting<'a> {
    process: &'a ProcessReport,
    waits: &'a WaitReport,
}

/// Returns one problem for each slow resource, however many processes wait for it.
pub(super) fn problems(cluster: &Diagnosis) -> Vec<Problem> {
    let all: Vec<_> = cluster
        .running()
        .flat_map(|process| process.waits.iter().map(move |waits| Waiting { process, waits }))
        .filter(|one| one.waits.shed > 0 || one.waits.timed_out > 0 || one.waits.long > 0)
        .collect();
    let mut by_resource = BTreeMap::<_, Vec<_>>::new();
    for one in all.iter().filter(|one| !one.has_other_cause(&all, cluster)) {
        let owner = (!one.is_for_storage() || one.is_cut_off()).then(|| Process::from(one.process).name);
        let resource = (owner, &one.waits.resource, &one.waits.node);
        by_resource.entry(resource).or_default().push(*one);
    }
    by_resource.values().filter_map(|waiting| problem(waiting)).collect()
}

/// Returns whether every process reports its waits. One that does so names a resource even if nothing has waited for it.
pub(crate) fn is_reported(cluster: &Diagnosis) -> bool {
    cluster.running().next().is_some() && cluster.running().all(|process| !process.waits.is_empty())
}

impl Waiting<'_> {
    /// Returns whether the process waits for storage nodes, and not for a resource of its own.
    fn is_for_storage(self) -> bool {
        matches!(Resource::of(self.waits), Some(Resource::Storage | Resource::Content))
    }

    fn is_cut_off(self) -> bool {
        self.is_for_storage() && !self.process.broken_links.is_empty()
    }

    /// Returns whether another finding names the cause of these waits.
    fn has_other_cause(self, all: &[Self], cluster: &Diagnosis) -> bool {
        let state = &cluster.state;
        let is_outage = || {
            let mut groups = state.topology.groups.keys();
            !state.topology.sites.reconciliation.lost.is_empty()
                || groups.any(|group| state.leader(*group).is_none())
        };
        let mut hung = state.reports.values().filter(|report| !report.disk_stall.is_zero());
        // More capacity would not end an outage.
        (Resource::of(self.waits) == Some(Resource::Storage) && is_outage())
            || hung.any(|report| self.may_be_for(&state.name(report.node)))
            || all.iter().any(|other| self.follows_from(*other))
    }

    fn follows_from(self, other: Self) -> bool {
        let is_same_process = std::ptr::eq(self.process, other.process);
        let is_for_that_node = other.process.has_role("storage") && self.may_be_for(&other.process.name);
        match Resource::of(other.waits) {
            // A process that lacks CPU is also slow to hash passwords, and to read responses.
            Some(Resource::Cpu) if is_same_process => {
                self.is_for_storage() || Resource::of(self.waits) == Some(Resource::PasswordHashing)
            }
            Some(Resource::Cpu | Resource::Disk | Resource::Threads | Resource::PasswordHashing) => {
                is_for_that_node
            }
            Some(Resource::Storage) => {
                self.is_for_storage() && self.waits.node.is_none() && other.waits.node.is_some()
            }
            Some(Resource::Memory | Resource::Content) | None => false,
        }
    }

    /// Returns whether the process waits for this storage node, or does not know for which.
    fn may_be_for(self, node: &str) -> bool {
        self.is_for_storage() && self.waits.node.as_ref().is_none_or(|awaited| awaited == node)
    }
}

/// Describes the waits of several processes for the same resource.
fn problem(waiting: &[Waiting<'_>]) -> Option<Problem> {
    let first = waiting.first()?;
    let sum = |count: fn(&WaitReport) -> u64| waiting.iter().map(|one| count(one.waits)).sum::<u64>();
    let outcomes = [
        (sum(|waits| waits.shed), "refused"),
        (sum(|waits| waits.timed_out), "timed out"),
        (sum(|waits| waits.long), "kept waiting for 5 seconds or more"),
    ];
    let outcomes = outcomes.into_iter().filter(|(count, _)| *count > 0);
    let outcomes: Vec<_> =
        outcomes.map(|(count, outcome)| format!("{} {outcome}", counted(count, "request"))).collect();
    let processes = match waiting.len() {
        1 => Process::from(first.process).name,
        count => counted(count, "process"),
    };
    let resource = Resource::of(first.waits);
    let subject = first.waits.node.as_deref().or(resource.map(Resource::subject));
    let text = format!(
        "users of {processes} wait for {}: {} in the last 30 seconds",
        subject.unwrap_or(&first.waits.resource),
        outcomes.join(", ")
    );
    let fix = match resource {
        _ if first.is_cut_off() => {
            Fix::new("Repair its broken link first. Then check again.", "facteur doctor")
        }
        Some(resource) => resource.fix(first.process),
        None => Fix::new("Read the log of the process. Then check again.", "facteur doctor"),
    };
    let check = if resource == Some(Resource::Disk) { Check::Disks } else { Check::Load };
    Some(Problem::new(check, &text, fix))
}
