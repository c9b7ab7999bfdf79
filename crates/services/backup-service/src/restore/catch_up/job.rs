//! Runs the catch-up on group 0's leader, and lets a command on any node follow it.
//!
//! The topology has the numbers of the passes, and the backup their reports, so the job needs no connected command and any leader can
//! continue it. A copy of the cluster that does not write the backup starts no pass, because it would send queued forwards again.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use backup::{ReportName, Repository};
use futures::channel::mpsc;
use futures::future::BoxFuture;
use jobs::{Job, JobName, Round, Runner, Schedule};
use mailstore::ports::backup::RestoreProgress;
use mailstore::{StoreError, Takeover};
use replicas::Replication;
use tokio::time::{Instant, sleep};
use topology::{BackupStep, CatchUpJob, CatchUpStep};

use super::journal::Journal;
use crate::agent::BackupAgent;
use crate::error::store_error;
use crate::restore::Restorer;
use crate::service::{BackupService, ProgressSender, STEPS_WAITING, send_progress};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Each pass reads all changed accounts from the backup, and most lasting failures need an operator.
const SCHEDULE: Schedule = Schedule::new(JobName::CatchUp, Duration::from_secs(10), Duration::from_hours(1))
    .starting_after(POLL_INTERVAL)
    .keeping_backoff();
/// How long a command waits for its pass to begin.
const START_WAIT_MAX: Duration = Duration::from_secs(60);
/// The interval between listings of the reports.
const LISTING_INTERVAL: Duration = Duration::from_secs(5);

/// Catches up with abandoned histories while this node leads group 0.
struct CatchUp {
    service: BackupService,
    agent: Arc<BackupAgent>,
    /// The takeover up to which the discarded histories are closed.
    closed: Takeover,
}

#[async_trait]
impl Job for CatchUp {
    async fn round(&mut self) -> Round {
        let agent = Arc::clone(&self.agent);
        // The next leader resumes a pass that is dropped here.
        tokio::select! {
            biased;
            () = until_deposed(&agent) => self.closed = Takeover::default(),
            outcome = self.run_due_pass() => {
                outcome.inspect_err(|error| tracing::warn!(%error, "failed to catch up with the backup; will retry"))?;
            }
        }
        Ok(POLL_INTERVAL)
    }

    /// An operator's request does not wait for the backoff, and a deposed leader has no failure to report.
    async fn woken(&mut self) {
        loop {
            sleep(POLL_INTERVAL).await;
            let job = job(&self.agent);
            if job.requested > job.ended || !self.agent.replicas.leads_topology() {
                return;
            }
        }
    }
}

impl CatchUp {
    async fn run_due_pass(&mut self) -> Result<(), StoreError> {
        let known = self.agent.replicas.topology_cache().get();
        let Some(known) = known.filter(|known| known.backup.job.is_enabled()) else {
            return Ok(());
        };
        let state = &known.backup;
        let is_open = !state.forks.is_empty() && state.is_compared() && known.sites.reconciliation.is_done();
        let may_start = self.service.backups.is_writer();
        if state.job.requested > state.job.ended
            || (may_start && (is_open || state.job.begun > state.job.ended))
        {
            self.service.run_numbered_pass(&self.agent, state.job.begun + 1).await?;
        } else if self.closed != state.settled && self.service.backups.settle_histories().await? {
            self.closed = state.settled;
        }
        Ok(())
    }
}

async fn until_deposed(agent: &BackupAgent) {
    while agent.replicas.leads_topology() {
        sleep(POLL_INTERVAL).await;
    }
}

impl BackupService {
    /// Starts the job that catches up with abandoned histories, if backups are enabled.
    pub fn spawn_catch_up(self, runner: &mut Runner) {
        let Ok(agent) = self.backups.agent().cloned() else {
            return;
        };
        let job = CatchUp { service: self, agent, closed: Takeover::default() };
        runner.spawn(SCHEDULE, job);
    }

    async fn run_numbered_pass(&self, agent: &BackupAgent, pass: u64) -> Result<(), StoreError> {
        self.step(CatchUpStep::Begin(pass)).await?;
        tracing::info!(pass, "catching up with the backup");
        let outcome = self.run_and_report(agent, pass).await;
        let (has_failed, conflicts) = outcome.clone().unwrap_or_else(|_| (true, job(agent).conflicts));
        self.step(CatchUpStep::End { pass, has_failed, conflicts }).await?;
        outcome?;
        if has_failed {
            return Err(StoreError::unavailable(
                "some changes could not be merged; `facteur backup catch-up` lists them",
            ));
        }
        Ok(())
    }

    /// Returns whether anything has failed, and the number of unseen reports of conflicts.
    async fn run_and_report(&self, agent: &BackupAgent, pass: u64) -> Result<(bool, u64), StoreError> {
        let repository = agent.writable_repository().await.map_err(store_error)?;
        let journal = Journal::new(repository.clone(), pass);
        // No account is changed unless that can be reported.
        journal.write(Vec::new()).await?;
        let (mut sender, steps) = mpsc::channel(STEPS_WAITING);
        let merging = Restorer::for_catch_up(self.clone(), repository.clone(), false, sender.clone())
            .run_pass(Some(&journal));
        // The timers of the journal and of the check for leadership keep running if the merge hangs.
        let merging = agent.replicas.jobs().count_steps(JobName::CatchUp, Box::pin(merging));
        let merged = async move {
            match merging.await {
                Ok(()) => Ok(()),
                Err(error) => send_progress(&mut sender, failure(error.to_string())).await,
            }
        };
        let (has_failed, ()) = futures::try_join!(journal.keep(steps), merged)?;
        let seen = job(agent).seen;
        let mut reports = repository.reports().await.map_err(store_error)?;
        reports.retain(|name| name.has_conflicts && name.pass > seen);
        Ok((has_failed, reports.len() as u64))
    }

    /// Serves the command: it follows the job where that runs, and otherwise makes a pass itself.
    pub(crate) fn catch_up(
        self,
        repository: Repository,
        is_dry_run: bool,
        mut progress: ProgressSender<RestoreProgress>,
    ) -> BoxFuture<'static, Result<(), StoreError>> {
        Box::pin(async move {
            let agent = self.backups.agent()?;
            if job(agent).is_enabled()
                && !is_dry_run
                && let Ok(writable) = agent.writable_repository().await
            {
                // Only this node has the ends of its own logs.
                self.backups.compare_again().await?;
                return self.follow(agent, &writable, &mut progress).await;
            }
            if is_dry_run {
                send_seen_conflicts(&repository, job(agent).seen, &mut progress).await?;
            }
            Restorer::for_catch_up(self, repository, is_dry_run, progress).run_pass(None).await
        })
    }

    /// Asks for a pass, and sends all unseen reports until that has ended.
    async fn follow(
        &self,
        agent: &BackupAgent,
        repository: &Repository,
        progress: &mut ProgressSender<RestoreProgress>,
    ) -> Result<(), StoreError> {
        // This changes nothing, and brings the node's topology up to date.
        self.step(CatchUpStep::Request(0)).await?;
        let first = job(agent);
        let wanted = first.begun + 1;
        self.step(CatchUpStep::Request(wanted)).await?;
        let mut sent = BTreeSet::new();
        let mut has_sent_failure = false;
        let mut last_run = Instant::now();
        let mut next_listing = Instant::now();
        let last = loop {
            let now = job(agent);
            if now.ended >= wanted || Instant::now() >= next_listing {
                for name in repository.reports().await.map_err(store_error)? {
                    if name.pass > first.seen && sent.insert(name) {
                        has_sent_failure |=
                            send_report(repository, name, name.pass >= wanted, progress).await?;
                    }
                }
                send_progress(progress, RestoreProgress::default()).await?;
                next_listing = Instant::now() + LISTING_INTERVAL;
            }
            if now.ended >= wanted {
                break now;
            } else if now.begun > now.ended {
                last_run = Instant::now();
            } else if last_run.elapsed() > START_WAIT_MAX {
                return Err(StoreError::unavailable(
                    "the leader of group 0 does not catch up; see `facteur doctor`",
                ));
            }
            sleep(POLL_INTERVAL).await;
        };
        if last.has_failed && !has_sent_failure {
            send_progress(
                progress,
                failure("the leader of group 0 cannot use the backup; see `facteur doctor`".to_owned()),
            )
            .await?;
        }
        self.step(CatchUpStep::See(last.ended)).await
    }

    async fn step(&self, step: CatchUpStep) -> Result<(), StoreError> {
        self.backups.record(BackupStep::CatchUp(step)).await
    }
}

fn job(agent: &BackupAgent) -> CatchUpJob {
    agent.state(|state| state.job)
}

fn failure(text: String) -> RestoreProgress {
    RestoreProgress { is_done: true, failures: vec![text], ..RestoreProgress::default() }
}

/// Repeats, as notes, the conflicts that an operator has already received.
async fn send_seen_conflicts(
    repository: &Repository,
    seen: u64,
    progress: &mut ProgressSender<RestoreProgress>,
) -> Result<(), StoreError> {
    let mut reports = repository.reports().await.map_err(store_error)?;
    reports.retain(|name| name.has_conflicts && name.pass <= seen);
    for name in reports {
        for step in read_report(repository, name).await? {
            let notes: Vec<_> =
                step.conflicts.iter().map(|conflict| format!("earlier conflict: {conflict}")).collect();
            if !notes.is_empty() {
                let RestoreProgress { address, as_of, .. } = step;
                send_progress(
                    progress,
                    RestoreProgress { address, as_of, notes, is_done: true, ..RestoreProgress::default() },
                )
                .await?;
            }
        }
    }
    Ok(())
}

async fn read_report(repository: &Repository, name: ReportName) -> Result<Vec<RestoreProgress>, StoreError> {
    match repository.read_report(name).await {
        Err(error) if error.is_loss() => Ok(vec![RestoreProgress {
            is_done: true,
            conflicts: vec![format!("a report is lost, so only the nodes' logs have its conflicts: {error}")],
            ..RestoreProgress::default()
        }]),
        steps => steps.map_err(store_error),
    }
}

/// Sends a report, and returns whether it had a failure. Failures of an earlier pass are left out, because the last one has tried again.
async fn send_report(
    repository: &Repository,
    name: ReportName,
    is_last_pass: bool,
    progress: &mut ProgressSender<RestoreProgress>,
) -> Result<bool, StoreError> {
    let mut has_failure = false;
    for mut step in read_report(repository, name).await? {
        if !is_last_pass && !step.failures.is_empty() {
            step =
                RestoreProgress { failures: Vec::new(), present: 0, skipped: 0, lost: 0, refused: 0, ..step };
        }
        has_failure |= !step.failures.is_empty();
        send_progress(progress, step).await?;
    }
    Ok(has_failure)
}
