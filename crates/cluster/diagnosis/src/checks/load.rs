//! Requests of users that have recently been shed, have timed out or have waited long.

use mailstore::plural::counted;
use rpc::{ProcessReport, WaitReport};

use crate::fix::{Fix, Process};
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;

/// Something that the requests of users wait for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Resource {
    /// The CPU of a proxy.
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
}

impl Resource {
    const ALL: [Self; 6] = [
        Self::Cpu,
        Self::Memory,
        Self::Storage,
        Self::Content,
        Self::PasswordHashing,
        Self::Disk,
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
        }
    }

    fn subject(self) -> &'static str {
        match self {
            Self::Cpu => "its CPU",
            Self::Memory => "its buffer memory",
            Self::Storage => "storage",
            Self::Content => "message content",
            Self::PasswordHashing => "password hashing",
            Self::Disk => "its disk",
        }
    }

    fn fix(self) -> Fix {
        let (advice, command) = match self {
            Self::Cpu => (
                "Add a proxy, or give this one more CPU. Then check again.",
                "facteur doctor",
            ),
            Self::Memory => (
                "Add a proxy, or give this one more memory or a higher `limits.buffered_bytes_max`. Then check again.",
                "facteur doctor",
            ),
            Self::Storage => (
                "Check the CPU, disk and network of the storage nodes. If one leads more groups than the others, transfer some; if \
                 all are busy, add one. If the proxy lacks CPU too, add a proxy first.",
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
        };
        Fix::new(advice, command)
    }
}

/// Returns one problem for each process and resource.
pub(super) fn problems(cluster: &Diagnosis) -> Vec<Problem> {
    let waits = cluster
        .running()
        .flat_map(|process| process.waits.iter().map(move |waits| (process, waits)));
    // A group without a leader explains these waits, and more capacity would not end them.
    let state = &cluster.state;
    let is_outage = state
        .topology
        .groups
        .keys()
        .any(|group| state.leader(*group).is_none());
    waits
        .filter(|(_, waits)| !is_outage || waits.resource != Resource::Storage.as_str())
        .filter_map(|(process, waits)| problem(process, waits))
        .collect()
}

/// Returns whether every process reports its waits. One that does so names a resource even if nothing has waited for it.
pub(crate) fn is_reported(cluster: &Diagnosis) -> bool {
    cluster.running().next().is_some() && cluster.running().all(|process| !process.waits.is_empty())
}

fn problem(process: &ProcessReport, waits: &WaitReport) -> Option<Problem> {
    let outcomes = [
        (waits.shed, "refused"),
        (waits.timed_out, "timed out"),
        (waits.long, "kept waiting for 5 seconds or more"),
    ];
    let outcomes = outcomes.into_iter().filter(|(count, _)| *count > 0);
    let outcomes: Vec<_> = outcomes
        .map(|(count, outcome)| format!("{} {outcome}", counted(count, "request")))
        .collect();
    if outcomes.is_empty() {
        return None;
    }
    // A later version may know more resources.
    let resource = Resource::ALL
        .into_iter()
        .find(|known| known.as_str() == waits.resource);
    let subject = waits.node.as_deref().or(resource.map(Resource::subject));
    let text = format!(
        "users of {} wait for {}: {} in the last 30 seconds",
        Process::from(process).name,
        subject.unwrap_or(&waits.resource),
        outcomes.join(", ")
    );
    let unknown = || Fix::new("Read the log of the process. Then check again.", "facteur doctor");
    if !process.broken_links.is_empty() && matches!(resource, Some(Resource::Storage | Resource::Content)) {
        return Some(Problem::new(
            Check::Load,
            &text,
            Fix::new(
                "Repair its broken link first. Then check again.",
                "facteur doctor",
            ),
        ));
    }
    Some(Problem::new(
        if resource == Some(Resource::Disk) {
            Check::Disks
        } else {
            Check::Load
        },
        &text,
        resource.map_or_else(unknown, Resource::fix),
    ))
}
