//! On-demand backup requests for one group.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use backup::Progress;
use mailstore::AccountId;
use mailstore::limits::CLOCK_ERROR_MAX;
use mailstore::plural::counted;
use mailstore::ports::backup::{BackupProgress, BackupRequest};
use mailstore::time::Timestamp;

/// Maximum number of pending requests and of remembered runs. A request that does not fit is resubmitted by its caller.
const REMEMBERED_MAX: usize = 64;

/// A group's pending requests and recent results.
#[derive(Default)]
pub struct BackupRequests {
    waiting: Vec<BackupRequest>,
    /// Oldest first.
    saved: Vec<FinishedRun>,
    running: Option<Arc<Progress>>,
    failure: Option<Failure>,
}

/// Why the last attempt failed, and the end of the backoff, which a new request cancels.
struct Failure {
    text: String,
    pause: Timestamp,
}

/// A finished run.
struct FinishedRun {
    began: Timestamp,
    requested: RequestedScope,
    progress: BackupProgress,
}

/// The requested scope of a run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RequestedScope {
    /// All accounts.
    All,
    /// These accounts, in ascending order.
    Accounts(Vec<AccountId>),
}

impl RequestedScope {
    fn includes(&self, account: Option<AccountId>) -> bool {
        match self {
            Self::All => true,
            Self::Accounts(accounts) => account.is_some_and(|account| accounts.contains(&account)),
        }
    }
}

impl BackupRequests {
    /// Queues a request unless a run has already fulfilled it, and returns its progress.
    pub fn submit(&mut self, request: BackupRequest) -> BackupProgress {
        let fulfils =
            |saved: &&FinishedRun| saved.began >= request.since && saved.requested.includes(request.account);
        if let Some(saved) = self.saved.iter().rfind(fulfils) {
            // Another request may have started a later run, which found nothing new.
            let runs = self.saved.iter().filter(fulfils);
            return BackupProgress {
                bytes: runs.map(|run| run.progress.bytes).sum(),
                ..saved.progress.clone()
            };
        }
        if !self.waiting.contains(&request) && self.waiting.len() < REMEMBERED_MAX {
            self.waiting.push(request);
            self.failure = None;
        }
        BackupProgress {
            failure: self.failure.as_ref().map(|failure| failure.text.clone()),
            ..self.running.as_deref().map(snapshot_progress).unwrap_or_default()
        }
    }

    /// Forgets the times that a wrong clock has left. Such a run would fulfil every later request, and such a request would never end.
    pub(crate) fn forget_future(&mut self, now: Timestamp) {
        let limit = now.after(CLOCK_ERROR_MAX);
        self.saved.retain(|run| run.began <= now);
        self.waiting.retain(|request| request.since < limit);
    }

    /// Records a failure and backs off until `pause`, unless a new request arrives.
    pub fn fail(&mut self, text: String, pause: Timestamp) {
        self.failure = Some(Failure { text, pause });
    }

    /// Returns whether the group is backing off.
    pub fn is_paused(&self, now: Timestamp) -> bool {
        self.failure
            .as_ref()
            .is_some_and(|failure| now < failure.pause && failure.pause < now.after(CLOCK_ERROR_MAX))
    }

    /// Returns the scope of the next requested run.
    pub fn next(&self) -> Option<RequestedScope> {
        let accounts: Option<Vec<_>> = self.waiting.iter().map(|request| request.account).collect();
        let Some(mut accounts) = accounts else {
            return Some(RequestedScope::All);
        };
        accounts.sort_unstable();
        accounts.dedup();
        (!accounts.is_empty()).then_some(RequestedScope::Accounts(accounts))
    }

    /// Records the start of a run and returns its progress counters.
    pub fn begin(&mut self) -> Arc<Progress> {
        let progress = Arc::<Progress>::default();
        self.running = Some(Arc::clone(&progress));
        progress
    }

    /// Records the end of the run that started at `began`. `saved` is its scope, or `None` if it failed.
    pub fn end(&mut self, began: Timestamp, saved: Option<RequestedScope>) {
        let (Some(running), Some(requested)) = (self.running.take(), saved) else {
            return;
        };
        self.failure = None;
        self.waiting.retain(|request| began < request.since || !requested.includes(request.account));
        let progress =
            BackupProgress { is_done: true, failure: shortfall(&running), ..snapshot_progress(&running) };
        if self.saved.len() >= REMEMBERED_MAX {
            self.saved.remove(0);
        }
        self.saved.push(FinishedRun { began, requested, progress });
    }
}

/// Describes what a finished run lacks.
fn shortfall(progress: &Progress) -> Option<String> {
    let bodies = lacking_bodies(progress.lacking_bodies.load(Ordering::Relaxed));
    let accounts = progress.half_restored.load(Ordering::Relaxed);
    bodies.or((accounts > 0).then(|| {
        let accounts = counted(accounts, "account");
        format!("everything was saved, but the restore of {accounts} is unfinished; `facteur backup verify` has the addresses")
    }))
}

/// Describes this many bodies that could not be saved, if there are any.
pub(crate) fn lacking_bodies(count: u64) -> Option<String> {
    let messages = counted(count, "message");
    (count > 0)
        .then(|| format!("everything was saved except {messages} that no reachable replica or bucket has"))
}

fn snapshot_progress(progress: &Progress) -> BackupProgress {
    BackupProgress {
        is_done: false,
        accounts: progress.accounts.load(Ordering::Relaxed),
        bytes: progress.bytes.load(Ordering::Relaxed),
        failure: None,
    }
}
