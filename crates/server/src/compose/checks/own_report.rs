//! What this process reports about itself.

use std::path::PathBuf;
use std::time::Duration;

use blobstore::BlobStore;
use data_dir::blob_maintenance::ScrubStatus;
use diagnosis::Check;
use futures::future::{FutureExt, join_all};
use host::exit::{Exit, Failure};
use host::listener_status::ListenerStatus;
use observability::{Metrics, State};
use pki::Certificates;
use replicas::{Environment, Replicas};
use rpc::{FailingJob, LastBackup, Links, Members, OffloadReport, ProcessReport, ScrubReport, ServiceReport};
use storage_node::{BackupAge, BackupStats, Node, Offloader};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::{RestartCheck, Waits};
use crate::compose::ProcessContext;
use crate::compose::clients::Clients;
use crate::compose::storage::Storage;
use crate::compose::tables::Tables;
use crate::compose::webhook;
use crate::machine::Machine;
use crate::options::memory::MemoryBudget;
use crate::probes::{Probed, Probes};

/// Timeout of a probe. They run concurrently, and `facteur doctor` must end within 10 seconds.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// A backup is overdue after twice its interval and this long, as in the alert `BackupTooOld`.
const BACKUP_GRACE: Duration = Duration::from_hours(1);

/// The sources of this process's report.
pub struct OwnReport {
    /// The fields that never change.
    fixed: ProcessReport,
    certificates: Certificates,
    listeners: ListenerStatus,
    node: Option<Node>,
    members: Members,
    links: Links,
    /// The bodies and the replicas of a storage node.
    stored: Option<(BlobStore, Replicas)>,
    tables: Option<Tables>,
    scrub: ScrubStatus,
    data: PathBuf,
    probes: Probes,
    restart: RestartCheck,
    metrics: Option<Metrics>,
    pub(super) waits: Waits,
    /// When the last probes ended, and what they found. The lock is held while they run, so that requests share them.
    probed: Mutex<Option<(Instant, Vec<ServiceReport>)>>,
}

impl OwnReport {
    /// Prepares the report.
    pub fn new(
        context: &ProcessContext,
        storage: Option<&Storage>,
        clients: &Clients,
        listeners: ListenerStatus,
        restart: RestartCheck,
        metrics: Option<Metrics>,
    ) -> Result<Self, Failure> {
        let settings = &context.settings;
        let fixed = ProcessReport {
            name: context.name.as_str().to_owned(),
            instance: format!("{}:{}", host::name(), context.data.path().display()),
            pod: host::pod(),
            namespace: host::namespace(),
            settings_file: restart.launch.settings_file.as_ref().map(|file| file.display().to_string()),
            console_listener: if settings.console.enabled {
                settings.listen.api.first().map(ToString::to_string)
            } else {
                None
            },
            settings: settings.redacted(),
            version: context.version.to_owned(),
            roles: settings.server.roles.iter().map(|role| role.word().to_owned()).collect(),
            keeps_old_tables: storage.is_some_and(|storage| !storage.tables.damaged_snapshots.is_empty()),
            memory_budget_bytes: MemoryBudget::of(settings).bytes.bytes(),
            ..ProcessReport::default()
        };
        Ok(Self {
            fixed,
            certificates: context.certificates.clone(),
            listeners,
            node: storage.map(|storage| storage.node.clone()),
            members: storage.map(|storage| storage.members.clone()).unwrap_or_default(),
            stored: storage.map(|storage| (storage.blobs.clone(), storage.replicas.clone())),
            tables: storage.map(|storage| storage.tables.clone()),
            scrub: storage.map(|storage| storage.scrub.clone()).unwrap_or_default(),
            data: context.data.path().to_owned(),
            probes: Probes::new(settings, clients.clone(), context.known.clone())?,
            probed: Mutex::default(),
            waits: Waits::default(),
            links: context.address_book.links().clone(),
            restart,
            metrics,
        })
    }

    pub(super) fn name(&self) -> &str {
        &self.fixed.name
    }

    /// Returns what is known without asking anyone.
    pub(super) fn without_services(&self) -> ProcessReport {
        let backups = self.backup_stats();
        let last_backup = backups.as_ref().map(last_backup);
        let backups = backups.unwrap_or_default();
        ProcessReport {
            certificate: self.certificates.first_to_expire(),
            listener_problem: match self.listeners.state() {
                State::Bad(reason) => Some(reason),
                // A standby lacks the virtual address on purpose.
                State::Good | State::Impaired(_) => None,
            },
            last_backup,
            saved_groups: backups.saved_groups,
            unsaved_groups: backups.unsaved_groups,
            leftover_domains: self.node.as_ref().map(Node::leftover_domains).unwrap_or_default(),
            address_conflicts: self.node.as_ref().map(address_conflicts).unwrap_or_default(),
            orphaned_targets: self.node.as_ref().map(Node::orphaned_targets).unwrap_or_default(),
            teams_with_mail: self.node.as_ref().map(Node::teams_with_mail).unwrap_or_default(),
            blocked_senders: self.node.as_ref().map(Node::blocked_senders).unwrap_or_default(),
            offload: self.node.as_ref().and_then(Node::offloader).map(offload_report),
            queued_mail: self.node.as_ref().map(|node| node.outgoing_waiting().0),
            failing_jobs: self.node.as_ref().map(failing_jobs).unwrap_or_default(),
            foreign_callers: self.members.foreign_callers(),
            waits: self.waits.report(),
            broken_links: self.broken_links(),
            rejected_certificate: self
                .certificates
                .of_cluster()
                .iter()
                .find_map(|tls| tls.handshake_failures().persistent_rejection()),
            clock_offset_seconds: Machine::clock_offset_seconds(),
            ..self.fixed.clone()
        }
    }

    /// Returns the report, with probes that are at most `age_max` old.
    pub(super) async fn report(&self, age_max: Duration) -> ProcessReport {
        let is_cluster_empty = async {
            match &self.node {
                Some(node) => node.is_cluster_empty().await,
                None => false,
            }
        };
        let (mut services, is_cluster_empty) =
            futures::future::join(self.services(age_max), is_cluster_empty).await;
        services.extend(
            self.node.as_ref().and_then(|node| node.webhooks().health()).as_ref().map(webhook::report),
        );
        let space = self.stored.as_ref().and_then(|(blobs, _)| blobs.space().ok());
        let full = self.stored.as_ref().and_then(|(_, replicas)| replicas.full_directory());
        let path_of = |part: disk::DiskPath| {
            let path = self.data.join(part.as_str());
            path.components().as_path().display().to_string()
        };
        let sled_table_bytes = match &self.tables {
            Some(tables) => tables.sled_bytes().await,
            None => None,
        };
        ProcessReport {
            services,
            sled_table_bytes,
            is_cluster_empty,
            disk_free_bytes: space.map(|space| space.free_bytes),
            full_directory: full.map(path_of),
            scrub: self.scrub_report(),
            ..self.without_services()
        }
    }

    pub(super) fn broken_links(&self) -> Vec<String> {
        self.links.states().into_iter().filter_map(|(node, is_broken)| is_broken.then_some(node)).collect()
    }

    pub(super) fn metrics(&self) -> Option<String> {
        self.metrics.as_ref()?.text().ok()
    }

    fn scrub_report(&self) -> Option<ScrubReport> {
        let (blobs, _) = self.stored.as_ref()?;
        let extent = self.scrub.extent(blobs, Machine.steady_now())?;
        Some(ScrubReport {
            verified_bytes: extent.verified_bytes,
            remaining_bytes: extent.remaining_bytes,
            finished_seconds: extent.since_end.map(|age| age.as_secs()),
        })
    }

    fn backup_stats(&self) -> Option<BackupStats> {
        self.node.as_ref()?.backup_stats()
    }

    async fn services(&self, age_max: Duration) -> Vec<ServiceReport> {
        let asked = Instant::now();
        let mut probed = self.probed.lock().await;
        // Probes that ended during the wait for the lock have no age.
        let is_recent = |ended: Instant| asked.saturating_duration_since(ended) <= age_max;
        if let Some((_, services)) = probed.as_ref().filter(|(ended, _)| is_recent(*ended)) {
            return services.clone();
        }
        // The node reports failing backups itself, and each probe of a hung share would block another thread.
        let probes_backups = self.backup_stats().is_some_and(|stats| stats.is_healthy);
        let is_due = |check: Check| match check {
            Check::Backups => probes_backups,
            Check::UserSources => self.node.is_some(),
            _ => true,
        };
        let restart = self.restart.problem().map(|problem| match problem {
            Some(problem) => Err(Failure::new(Exit::Config, problem)),
            None => Ok(vec!["it would start".to_owned()]),
        });
        let probes = self.probes.all().into_iter().chain([(Check::Restart, restart.boxed())]);
        let probes = probes.filter(|(check, _)| is_due(*check));
        let running = probes.map(|(check, probe)| async move {
            service_report(check, tokio::time::timeout(PROBE_TIMEOUT, probe).await.ok())
        });
        let services: Vec<ServiceReport> =
            join_all(running.collect::<Vec<_>>()).await.into_iter().flatten().collect();
        *probed = Some((Instant::now(), services.clone()));
        services
    }
}

/// Describes the outcome of a probe, which is `None` after a timeout.
fn service_report(check: Check, outcome: Option<Probed>) -> Option<ServiceReport> {
    let problem = match outcome {
        Some(Ok(findings)) if findings.is_empty() => return None,
        Some(Ok(_)) => None,
        Some(Err(failure)) => Some(failure.lines().join("; ")),
        None => Some(format!("{}: no response within {PROBE_TIMEOUT:?}", check.label())),
    };
    let check = check.as_str().to_owned();
    Some(ServiceReport { check, problem })
}

fn address_conflicts(node: &Node) -> Vec<rpc::AddressConflict> {
    node.address_conflicts()
        .into_iter()
        .map(|(address, kind)| rpc::AddressConflict { address: address.to_string(), kind: kind.to_owned() })
        .collect()
}

fn failing_jobs(node: &Node) -> Vec<FailingJob> {
    let statuses = node.jobs().statuses().into_iter();
    let failing = statuses.filter(|status| status.failing_for >= jobs::FAILING_AFTER);
    let reports = failing.filter_map(|status| {
        Some(FailingJob {
            name: status.name.as_str().to_owned(),
            failing_for: status.failing_for,
            error: status.error?.to_string(),
        })
    });
    reports.collect()
}

fn offload_report(offloader: &Offloader) -> OffloadReport {
    let stats = offloader.stats();
    OffloadReport {
        bytes: stats.bytes,
        backlog_bytes: stats.backlog_bytes,
        is_complete: stats.is_complete,
        problem: stats.problem.map(|problem| problem.to_string()),
    }
}

fn last_backup(stats: &BackupStats) -> LastBackup {
    let is_overdue = |saved: BackupAge| saved.age > saved.interval.saturating_mul(2) + BACKUP_GRACE;
    LastBackup {
        age: stats.accounts.age,
        is_overdue: is_overdue(stats.accounts) || is_overdue(stats.changes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_is_overdue_when_the_alert_fires() {
        let saved =
            |hours| BackupAge { age: Duration::from_hours(hours), interval: Duration::from_hours(24) };
        for (accounts, changes, expected) in [(49, 49, false), (50, 0, true), (0, 50, true)] {
            let stats =
                BackupStats { accounts: saved(accounts), changes: saved(changes), ..BackupStats::default() };
            assert_eq!(last_backup(&stats).is_overdue, expected);
        }
    }
}
