//! The reports in which processes describe themselves and the services that they depend on.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use mailstore::{GroupId, StoreError};
use proto_convert::messages;

use crate::call::{Channel, calls};
use crate::control::CertificateView;
use crate::generated::node as proto;
use crate::transport::{Dialer, Services};
use crate::wire::{Required, Seconds, Wire, wrappers};

/// Timeout for a response. Includes the wait for unresponsive nodes.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of a response. One report is about 1 KiB, and 100 KiB with metrics.
const RESPONSE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// What a process found when it checked itself.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ProcessReport {
    /// The process's name in the cluster.
    pub name: String,
    /// Tells processes with one name apart, and survives a restart.
    pub instance: String,
    /// The process's pod, if it runs on Kubernetes.
    pub pod: Option<String>,
    /// The namespace of the process's pod.
    pub namespace: Option<String>,
    /// How far the machine's clock is ahead of the cluster's time.
    pub clock_offset_seconds: i64,
    /// The version of the process's binary.
    pub version: String,
    /// The process's roles, as in `server.roles`.
    pub roles: Vec<String>,
    /// Time since the process's last heartbeat, in whole seconds; zero for a storage node.
    pub silent: Duration,
    /// The process's certificate that expires first.
    pub certificate: Option<CertificateView>,
    /// Why one of the process's protocols has no listener.
    pub listener_problem: Option<String>,
    /// Free space on a storage node's disk for message bodies.
    pub disk_free_bytes: Option<u64>,
    /// The last complete backup; `None` unless the process is a storage node with a backup destination.
    pub last_backup: Option<LastBackup>,
    /// Domains that do not exist, but that a token or an account of the node's groups still names.
    pub leftover_domains: Vec<String>,
    /// The first team addresses and forwards of the node's groups with targets that stand for nobody, as `OWNER: TARGET`.
    pub orphaned_targets: Vec<String>,
    /// The addresses that disagree with the identity source, as far as the node has met them.
    pub address_conflicts: Vec<AddressConflict>,
    /// The first team addresses of the node's groups that keep messages, which nobody can open.
    pub teams_with_mail: Vec<String>,
    /// The first accounts of the node's groups whose script, vacation reply or targets need the smarthost that the node lacks.
    pub blocked_senders: Vec<String>,
    /// The external services that the process is configured to use.
    pub services: Vec<ServiceReport>,
    /// The state of offloading; `None` unless the process is a storage node with a bucket for old mail.
    pub offload: Option<OffloadReport>,
    /// The path of the process's settings file.
    pub settings_file: Option<String>,
    /// The address on which a storage node serves the console.
    pub console_listener: Option<String>,
    /// The options that are set, one line each. Texts, paths and addresses are withheld.
    pub settings: Vec<String>,
    /// A storage node's metrics in Prometheus's text format, on request.
    pub metrics: Option<String>,
    /// What the collecting node has found out about the storage nodes that sent no report.
    pub absences: Vec<Absence>,
    /// The processes of other clusters that have recently called this process.
    pub foreign_callers: Vec<String>,
    /// The resources for which the process's clients have recently waited too long.
    pub waits: Vec<WaitReport>,
    /// The storage nodes that the process reaches only through another node.
    pub broken_links: Vec<String>,
    /// The peer and the cause, while handshakes keep failing because of a certificate.
    pub rejected_certificate: Option<String>,
    /// The outgoing mail that waits in the groups that a storage node leads.
    pub queued_mail: Option<u64>,
    /// The background jobs of a storage node that keep failing.
    pub failing_jobs: Vec<FailingJob>,
    /// The directory whose file system has reached its reserve, if the data directory spans several.
    pub full_directory: Option<String>,
    /// Whether a damaged snapshot has kept the node's start from rebuilding the tables for another engine, data key or shard count.
    pub keeps_old_tables: bool,
    /// The size of a storage node's tables, if their engine is sled.
    pub sled_table_bytes: Option<u64>,
    /// The groups that a storage node leads and that have their first backup.
    pub saved_groups: Vec<GroupId>,
    /// The groups that a storage node leads and that lack their first backup. A group is in neither list until its leader
    /// has read the backup.
    pub unsaved_groups: Vec<GroupId>,
    /// The scrub's progress; `None` unless the process is a storage node that scrubs.
    pub scrub: Option<ScrubReport>,
    /// The process's memory budget; 0 if not reported.
    pub memory_budget_bytes: u64,
    /// Whether a storage node finds no account and no domain, so that the cluster defers all mail.
    pub is_cluster_empty: bool,
}

/// An address about which an operator has to decide.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct AddressConflict {
    /// The address.
    pub address: String,
    /// The cause, such as `owner_missing`.
    pub kind: String,
}

/// How far a node's scrub of the message bodies is.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ScrubReport {
    /// The bytes that the current or last pass has verified; zero before the first.
    pub verified_bytes: u64,
    /// The bytes that the current pass has yet to verify.
    pub remaining_bytes: u64,
    /// Seconds since the last pass ended, unless the next has begun.
    pub finished_seconds: Option<u64>,
}

/// A background job that keeps failing.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct FailingJob {
    /// The job's name in the log and the metric.
    pub name: String,
    /// The time from the job's first failure in a row to the last, in whole seconds.
    pub failing_for: Duration,
    /// The job's last error.
    pub error: String,
}

/// The requests that have recently waited too long for one resource.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct WaitReport {
    /// The resource's label in metrics.
    pub resource: String,
    /// The storage node, if that is the resource.
    pub node: Option<String>,
    /// Requests that waited long, whether or not they were served in the end.
    pub long: u64,
    /// Requests that were abandoned at their deadline.
    pub timed_out: u64,
    /// Requests that were refused.
    pub shed: u64,
}

/// Why a storage node takes no part although a process runs at its address.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Absence {
    /// The node's name.
    pub node: String,
    /// Whether the process has an empty data directory.
    pub is_blank: bool,
    /// Why the TLS handshake fails.
    pub handshake: Option<String>,
}

/// The offloading of the groups that a node leads.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct OffloadReport {
    /// Size of the groups' packs in the bucket.
    pub bytes: u64,
    /// Size of the bodies that are old enough, but not offloaded yet.
    pub backlog_bytes: u64,
    /// Whether these figures include every group. A new leader takes some minutes to count.
    pub is_complete: bool,
    /// Why the node's last attempt failed.
    pub problem: Option<String>,
}

impl ProcessReport {
    /// Returns whether the process has this role.
    #[must_use]
    pub fn has_role(&self, role: &str) -> bool {
        self.roles.iter().any(|own| own == role)
    }
}

/// The last complete backup of the groups that a node leads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LastBackup {
    /// The backup's age in whole seconds.
    pub age: Duration,
    /// Whether the backup, or the archive of the changes since, is much older than its interval.
    pub is_overdue: bool,
}

/// The state of an external service, as one process sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ServiceReport {
    /// The check's name in `facteur doctor`.
    pub check: String,
    /// Why the service does not work.
    pub problem: Option<String>,
}

/// Collects the reports of processes on a storage node. A node may reuse a check of its services that is at most
/// `age_max` old.
#[async_trait]
pub trait ProcessChecks: Send + Sync + 'static {
    /// Returns the reports of all processes, except for storage nodes that do not respond.
    async fn check_all(
        &self,
        age_max: Duration,
        with_metrics: bool,
    ) -> Result<Vec<ProcessReport>, StoreError>;

    /// Returns this node's report, and those of the processes that send it heartbeats.
    async fn check_node(
        &self,
        age_max: Duration,
        with_metrics: bool,
    ) -> Result<Vec<ProcessReport>, StoreError>;

    /// Records the report of a process that is not a storage node, or forgets the process if it is leaving.
    ///
    /// # Errors
    ///
    /// Fails if this node knows too many processes.
    async fn heartbeat(&self, report: ProcessReport, is_leaving: bool) -> Result<(), StoreError>;
}

impl Services {
    /// Registers the service that collects the reports of processes.
    pub fn add_process_checks(&mut self, handler: Arc<dyn ProcessChecks>) {
        routes(self, handler);
    }
}

/// Client for the reports that one storage node collects.
#[derive(Clone)]
pub struct ProcessChecksClient {
    channel: Channel,
}

impl ProcessChecksClient {
    /// Returns a client that connects when first used.
    #[must_use]
    pub fn new(dialer: &Dialer) -> Self {
        let channel = Channel::new(dialer.quiet_channel()).timeout(RESPONSE_TIMEOUT);
        Self { channel: channel.response_bytes_max(RESPONSE_BYTES_MAX) }
    }
}

calls! {
    impl ProcessChecks for ProcessChecksClient, served by routes;

    fn check_all(age_max: Duration, with_metrics: bool) -> Vec<ProcessReport>
        = process_checks::CHECK_ALL(CheckAllRequest { age_max => age_max_seconds as Seconds, with_metrics }) for Admin via channel;
    fn check_node(age_max: Duration, with_metrics: bool) -> Vec<ProcessReport>
        = process_checks::CHECK_NODE(CheckNodeRequest { age_max => age_max_seconds as Seconds, with_metrics }) for Admin via channel;
    fn heartbeat(report: ProcessReport, is_leaving: bool) -> ()
        = process_checks::HEARTBEAT(ProcessHeartbeatRequest { report as Required, is_leaving }) for Lookup via channel;
}

messages! {
    ProcessReport => ProcessReport {
        name, instance, pod, version, roles, silent => silent_seconds as Seconds, certificate, listener_problem,
        disk_free_bytes, last_backup, services, leftover_domains, offload, settings_file, settings, metrics, absences,
        console_listener,
        foreign_callers, waits, orphaned_targets, address_conflicts, namespace, clock_offset_seconds, broken_links, rejected_certificate, queued_mail,
        failing_jobs, full_directory, keeps_old_tables, sled_table_bytes,
        teams_with_mail, blocked_senders, saved_groups, unsaved_groups, scrub, memory_budget_bytes, is_cluster_empty,
    };
    AddressConflict => AddressConflict { address, kind };
    ScrubReport => ScrubReport { verified_bytes, remaining_bytes, finished_seconds };
    FailingJob => FailingJob { name, failing_for => failing_seconds as Seconds, error };
    WaitReport => WaitReport { resource, node, long, timed_out, shed };
    OffloadReport => OffloadReport { bytes, backlog_bytes, is_complete, problem };
    Absence => Absence { node, is_blank, handshake };
    LastBackup => LastBackup { age => age_seconds as Seconds, is_overdue };
    ServiceReport => ServiceReport { check, problem };
    () [()] => ProcessHeartbeatResponse {};
}

wrappers! {
    CheckAllResponse { processes: Vec<proto::ProcessReport> };
    CheckNodeResponse { processes: Vec<proto::ProcessReport> };
}
