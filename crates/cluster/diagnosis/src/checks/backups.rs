//! Backups that fail or are too old, and unfinished restores.

use std::collections::BTreeMap;
use std::time::Duration;

use mailstore::GroupId;
use mailstore::ids::NodeId;
use mailstore::ports::backup::KEY_REQUIRED;
use topology::{BackupState, PredecessorCluster};

use crate::fix::{Fix, kubectl};
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;
use crate::{ClusterState, format_groups};

const IF_NOT_REVERTED: &str = "If this cluster is only a copy, stop it or leave it as it is. If the other one is, `facteur backup claim` discards \
    what that has saved.";
const DEFERRED: &str = "users without an account cannot log in and mail to unknown addresses is deferred";
/// Until a restore begins, any domain may be the predecessor's.
const OUTSIDE_DEFERRED: &str =
    "the MTA's lookups of outside domains fail temporarily too, so nobody can send";
const CATCH_UP: &str = "facteur backup catch-up";
const FOLLOW: &str = "Wait, or follow its progress.";
const LIST_FAILURES: &str = "List the failures, and remove their causes. The cluster keeps trying.";
const GIVE_UP: &str = "`facteur backup catch-up --give-up` does without what is missing.";

/// A new cluster saves its empty groups within this time, and the doctor often runs right after the installation.
const EMPTY_GROUP_GRACE: Duration = Duration::from_mins(1);

/// A problem that storage nodes report about their backups.
struct Reported<'a> {
    cause: &'a str,
    is_restoring: bool,
    /// The first node that has it, and the names of all.
    first: NodeId,
    names: String,
}

impl Reported<'_> {
    fn line(&self) -> String {
        format!("{}: {}", self.names, self.cause)
    }
}

fn distinct(state: &ClusterState) -> impl Iterator<Item = Reported<'_>> {
    let mut found: BTreeMap<&str, Reported<'_>> = BTreeMap::new();
    for (node, report) in &state.reports {
        let Some(backup) = &report.backup else { continue };
        let Some(cause) = &backup.problem else { continue };
        let name = state.name(*node);
        found.entry(cause).and_modify(|known| known.names += &format!(", {name}")).or_insert(Reported {
            cause,
            is_restoring: backup.is_restoring,
            first: *node,
            names: name,
        });
    }
    found.into_values()
}

/// Returns one line for each distinct problem that the nodes report, with the nodes that have it.
#[must_use]
pub fn reported(state: &ClusterState) -> Vec<String> {
    distinct(state).map(|found| found.line()).collect()
}

pub(super) fn problems(cluster: &Diagnosis) -> Vec<Problem> {
    let failing = distinct(&cluster.state).map(|found| {
        let (summary, fix) = if found.is_restoring {
let advice =
                    "Wait for the restore. If it was interrupted, repeat it with the same arguments.";
                (
                    "a restore is unfinished",
                    Fix::new(advice, "facteur restore --help"),
                )
            } else if cluster.state.topology.backup.has_yielded {
(
                "backups have stopped, queued mail is held, users without an account cannot log in and mail to unknown addresses is deferred, because a copy of this cluster uses the backup",
                after_yielding(cluster),
            )
} else if found.cause.contains(KEY_REQUIRED) {
("backups need a key, because the disk is encrypted", create_key(cluster, found.first))
} else {
("backups do not work", test_destination(cluster, found.first))
};
        Problem::new(Check::Backups, &format!("{}: {summary}", found.names), fix).in_detail(&found.line())
    });
    let overdue = cluster.processes.iter().filter_map(|process| {
        process.last_backup.filter(|last| last.is_overdue)?;
        let text = format!("the backup of the groups that {} leads is overdue", process.name);
        let advice =
            "Back up now, which shows any error. If runs take too long, raise `backup.bytes_per_second_max`.";
        Some(Problem::new(Check::Backups, &text, Fix::new(advice, "facteur backup")))
    });
    failing.chain(overdue).collect()
}

/// Reports the groups that cannot be restored, because their first backup is unfinished.
pub(super) fn unsaved_groups(cluster: &Diagnosis) -> Option<Problem> {
    let first = cluster.first_backups()?;
    let is_new_and_empty = |group: &GroupId| {
        let leader = cluster.state.leader(*group).and_then(|(node, _)| cluster.report_of(node));
        let waited = leader.and_then(|leader| leader.last_backup).map(|last| last.age);
        cluster.state.known_size(*group) == Some(0) && waited < Some(EMPTY_GROUP_GRACE)
    };
    if first.pending.iter().all(is_new_and_empty) {
        return None;
    }
    let text = format!("{} cannot be restored yet: {}", format_groups(&first.pending)?, first.describe());
    let advice = "Each node saves its groups one after the other. Wait, or follow the progress. To speed it up, raise `backup.bytes_per_second_max`.";
    Some(Problem::new(Check::Backups, &text, Fix::new(advice, "facteur backup")))
}

pub(super) fn missing_accounts(cluster: &Diagnosis) -> Vec<Problem> {
    let state = &cluster.state.topology.backup;
    let restores = state.restores.iter().map(|from| {
        let advice =
            format!("Wait for the restore. If it has ended, repeat it with the same arguments. {GIVE_UP}");
        let fix = Fix::new(advice, format!("facteur restore --all --from {from}"));
        Problem::new(Check::Backups, &format!("{DEFERRED} until all accounts are restored"), fix)
    });
    let catch_up = (!state.forks.is_empty()).then(|| {
        let is_behind = state
            .forks
            .values()
            .flat_map(|forks| forks.values())
            .any(|fork| fork.point().is_some());
        let (text, advice) = match &state.awaited.addresses {
            Some(missing) if missing.is_empty() => ("the catch-up is done, but its result is not in the backup yet".to_owned(), FOLLOW.to_owned()),
            Some(missing) => (format!("the catch-up has failed for {} of the addresses and aliases; mail to the missing ones is deferred", missing.len()), format!("{LIST_FAILURES} {} {GIVE_UP}", what_waits(state))),
            None => {
                let has = if is_behind { "has" } else { "may have" };
                let advice = if !state.job.is_enabled() || state.has_yielded {
                    format!("Get them back once the backup destination works. {GIVE_UP}")
                } else if state.job.has_failed {
                    format!("{LIST_FAILURES} {} {GIVE_UP}", what_waits(state))
                } else if state.job.begun > state.job.ended {
                    format!("The cluster is merging them. {FOLLOW}")
                } else {
                    "The cluster merges them as soon as it can write to the backup.".to_owned()
                };
                (format!("{DEFERRED}, because the backup {has} changes that this cluster lacks"), advice)
            }
        };
        Problem::new(Check::Backups, &text, Fix::new(advice, CATCH_UP))
    });
    let conflicts = (state.job.conflicts > 0).then(|| {
        let fix = Fix::new(
            "List them, and decide each. With `--dry-run`, the command lists them again later.",
            CATCH_UP,
        );
        Problem::new(Check::Backups, "the catch-up has left conflicts that nobody has seen", fix)
    });
    let doubts = predecessor(state).into_iter().chain(held_mail(state));
    doubts.chain(restores).chain(catch_up).chain(conflicts).collect()
}

fn what_waits(state: &BackupState) -> String {
    let whose = if state.awaited.accounts.is_some() { "the failed accounts" } else { "all accounts" };
    format!(
        "Until then, the scheduled mail, expiry and purge of {whose} wait, and so do new groups and the pruning of the backup."
    )
}

fn predecessor(state: &BackupState) -> Option<Problem> {
    const IF_NEW: &str = "If this cluster replaces no lost one, run `facteur backup catch-up --give-up`.";
    if !state.restores.is_empty() {
        return None;
    }
    let (cause, fix) = match state.predecessor? {
        PredecessorCluster::Unknown => (
            "has yet to read its backup",
            Fix::new(format!("Make the backup destination work. {IF_NEW}"), "facteur config check --connect"),
        ),
        PredecessorCluster::Found(cluster) => (
            "has found another one in its backup",
            Fix::new(
                format!(
                    "Restore that cluster's accounts. If `facteur backup list` shows several clusters, check that this ID is the lost one's, and no drill's. {IF_NEW}"
                ),
                format!("facteur restore --all --from {cluster}"),
            ),
        ),
    };
    let text = format!("{DEFERRED}, because this new cluster {cause}; {OUTSIDE_DEFERRED}");
    Some(Problem::new(Check::Backups, &text, fix))
}

fn held_mail(state: &BackupState) -> Option<Problem> {
    state.restored_mail_until?;
    let advice = "In a drill, leave it so. Otherwise stop that cluster, and remove what it has sent meanwhile with `facteur queue remove`, \
                  or that is sent twice. Then send the rest from here.";
    let text = "restored outgoing mail is held, because the cluster that it came from was still running";
    Some(Problem::new(Check::Backups, text, Fix::new(advice, "facteur backup claim")))
}

fn after_yielding(cluster: &Diagnosis) -> Fix {
    let Fix { advice, command, .. } = crate::remedy(&cluster.state.topology, |_| true);
    Fix::new(format!("If this cluster was reverted to a snapshot, {advice} {IF_NOT_REVERTED}"), command)
}

fn create_key(cluster: &Diagnosis, node: NodeId) -> Fix {
    const FILE: &str = "/etc/facteur/backup.key";
    const KEEP: &str = "Create a key, and keep a copy off site.";
    let process = cluster.node_process(node);
    if process.pod.is_some() {
        let kubectl = kubectl(process.namespace.as_deref());
        return Fix::new(
            format!(
                "{KEEP} Mount the Secret with `storage.secretFiles`, set `backup.key_file`, and run `helm upgrade`."
            ),
            format!(
                "{kubectl} create secret generic facteur-backup-key --from-literal=key=\"$(openssl rand -hex 32)\""
            ),
        );
    }
    process.locally(
        format!("{KEEP} Copy it to every storage node, set `backup.key_file = \"{FILE}\"`, and restart the nodes one at a time."),
        format!("(umask 077; set -C; openssl rand -hex 32 > {FILE}) && chown facteur {FILE}"),
    )
}

fn test_destination(cluster: &Diagnosis, node: NodeId) -> Fix {
    let advice = super::services::advice(Check::Backups);
    cluster.node_process(node).run(advice, "config check --connect")
}
