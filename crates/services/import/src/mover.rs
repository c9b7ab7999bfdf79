//! Copies one account from a source to a target.

mod mailbox;
mod progress;
mod removal;
mod selection;
mod stats;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use futures::{StreamExt, stream};
use imap_wire::list_match::Pattern;
use mailstore::name::MailboxName;
use mailstore::ports::AccountExtras;
use mailstore::support::passes_mail_on;
use tokio::sync::Semaphore;
use tokio::time::sleep;

pub use progress::{Counts, Progress};

use crate::error::ImportError;
use crate::extras::Coverage;
use crate::manage_sieve::SieveServer;
use crate::report::{Finding, FindingKind, Part, Report};
use crate::script_migration::ScriptMigration;
use crate::shared_names::SiteNames;
use crate::source::{AccountInventory, FoundMailbox, Source};
use crate::state::State;
use crate::target::{Mode, Outcome, Target, unsupported};
use removal::Pending;
use stats::MailboxStats;

/// Maximum number of mailboxes per account that are copied concurrently. Servers limit connections per user; Gmail
/// allows 15.
const CONCURRENT_MAILBOXES: usize = 4;
/// Delays between retries after transient errors. The schedule restarts whenever an attempt makes progress.
const RETRY_DELAYS: [Duration; 5] = [
    Duration::from_secs(1),
    Duration::from_secs(5),
    Duration::from_secs(15),
    Duration::from_secs(60),
    Duration::from_secs(120),
];
/// Maximum backoff that a server can request.
const BACKOFF_MAX: Duration = Duration::from_secs(60 * 60);

/// Whose mail an import brings into an account.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Ownership {
    /// The source is that of the account's user, unless the import finds signs to the contrary.
    #[default]
    Presumed,
    /// The source is that of the account's user, as the operator says.
    Own,
    /// Somebody else's. Nothing that passes mail on is imported.
    Foreign,
}

/// Options of an import or export.
#[derive(Clone, Debug, Default)]
pub struct MoveOptions {
    /// Mailboxes to exclude, by local name.
    pub excluded: Vec<Pattern>,
    /// The mailbox that INBOX becomes, with all others below it. `None` keeps the names.
    pub into: Option<MailboxName>,
    /// Adds new messages and changes nothing else.
    pub only_new: bool,
    /// Removes from the target what came from mailboxes that the source has since emptied, renamed or deleted.
    pub follow_source: bool,
    /// Applies the source's flags and removals even to an account that is in use.
    pub force: bool,
    /// Parts of the account that the operator does not want or accepts losing.
    pub skipped: Vec<Part>,
    /// Whose mail an import brings.
    pub ownership: Ownership,
    /// Whether the target is written.
    pub mode: Mode,
    /// The ManageSieve server to fetch scripts from.
    pub scripts: Option<SieveServer>,
    /// The Sieve language of this site, to which an import converts scripts. `None` copies them unchanged.
    pub sieve: Option<sieve::Options>,
    /// How this site names mailboxes, for an import.
    pub names: SiteNames,
    /// Identifies the kind of UIDLs that the operator has asked for.
    pub uidls: Option<String>,
}

impl MoveOptions {
    pub(crate) fn skips(&self, part: Part) -> bool {
        (self.ownership == Ownership::Foreign && matches!(part, Part::Scripts | Part::Rights))
            || self.skipped.contains(&part)
            || (self.only_new && part != Part::Keywords)
    }
}

/// Migrates one account.
pub struct Mover<'a> {
    /// The source.
    pub source: &'a dyn Source,
    /// The target.
    pub target: &'a dyn Target,
    /// The account's persistent migration state. Read-only in a dry run.
    pub state: &'a State,
    /// Selects what is copied.
    pub options: &'a MoveOptions,
    /// Progress counters, shared by all accounts.
    pub progress: &'a Progress,
    /// Limits the number of concurrently open mailboxes across all accounts.
    pub permits: &'a Semaphore,
}

impl Mover<'_> {
    /// Synchronizes the target with the source. Failed items are reported, and everything else is copied.
    ///
    /// # Errors
    /// Fails if the source cannot be read or the target cannot be written at all.
    pub fn run(&self) -> LocalBoxFuture<'_, Result<Report, ImportError>> {
        Box::pin(self.synchronize())
    }

    async fn synchronize(&self) -> Result<Report, ImportError> {
        let mut inventory = self.with_retries(|| self.source.inventory()).await?;
        let migration =
            ScriptMigration::new(&inventory, &self.options.names, |name| self.options.target_name(name));
        let is_import = self.options.sieve.is_some();
        let shared = is_import.then(|| migration.shared.take_subscriptions(&mut inventory));
        let left_out = self.options.select(&mut inventory);
        inventory.extras.subscriptions.extend(shared.into_iter().flatten());
        self.with_retries(|| self.target.accept(&inventory)).await?;
        let AccountInventory { mailboxes, extras, findings, .. } = inventory;
        let mut report = Report::default();
        report.record(findings);
        let prepare = || self.target.prepare(&mailboxes, self.options.mode);
        report.record(self.with_retries(prepare).await?);
        let moves = mailboxes.iter().map(|found| self.copy_mailbox(found));
        let mut moves = stream::iter(moves).buffer_unordered(CONCURRENT_MAILBOXES);
        let mut pending = Vec::new();
        while let Some((name, moved, rest)) = moves.next().await {
            report += moved;
            pending.push((name, rest));
        }
        for found in &left_out.excluded {
            let finding = Finding::new(FindingKind::Excluded, &found.name, "matches --exclude");
            report.record([finding.with_messages(self.count(found).await)]);
        }
        for found in &left_out.nameless {
            let finding = Finding::skipped(&found.name, "the name is too long or too deep below --into");
            report.record([finding.with_messages(self.count(found).await)]);
        }
        let doubt = removal::doubt(&report, &pending);
        for (name, pending) in &mut pending {
            self.remove(name, pending, doubt.as_deref(), &mut report).await;
        }
        self.retire_missing(&mailboxes, doubt.as_deref(), &mut report).await;
        self.extras(extras, &mailboxes, &migration, &mut report).await;
        for (name, pending) in pending {
            let recorded = pending.seen.map_or(Ok(()), |seen| self.state.set_seen(name, seen));
            report.record(recorded.err().map(|error| Finding::failed(name, &error)));
        }
        for finding in report.findings.iter_mut().filter(|finding| finding.kind.is_loss()) {
            if finding.part.is_some_and(|part| self.options.skips(part)) {
                finding.kind = FindingKind::Excluded;
            }
        }
        Ok(report)
    }

    /// Retries a step while its error is transient.
    async fn with_retries<T, F>(&self, step: impl Fn() -> F) -> Result<T, ImportError>
    where
        F: Future<Output = Result<T, ImportError>>,
    {
        let mut pauses = RETRY_DELAYS.iter();
        loop {
            let permit = self.permits.acquire().await;
            let result = step().await;
            drop(permit);
            match (result, pauses.next()) {
                (Err(error), Some(pause)) if error.is_retryable() => sleep(backoff(&error, *pause)).await,
                (result, _) => return result,
            }
        }
    }

    /// Copies a mailbox, and retries while its error is transient.
    async fn copy_mailbox<'f>(&self, found: &'f FoundMailbox) -> (&'f MailboxName, Report, Pending) {
        let mut stats = MailboxStats::default();
        let mut pauses = RETRY_DELAYS.iter();
        loop {
            let before = stats.settled();
            let permit = self.permits.acquire().await;
            let copied = self.mailbox(found, &mut stats).await;
            drop(permit);
            if stats.settled() > before {
                pauses = RETRY_DELAYS.iter();
            }
            match (copied, pauses.next()) {
                (Err(error), Some(pause)) if error.is_retryable() => sleep(backoff(&error, *pause)).await,
                (copied, _) => {
                    let name = &found.name;
                    let pending = std::mem::take(&mut stats.pending);
                    return (name, stats.close(name, copied.err().as_ref()), pending);
                }
            }
            stats.retry();
        }
    }

    /// Counts the messages of an excluded mailbox. Returns 0 if it is unreadable, which may be why it is excluded.
    async fn count(&self, found: &FoundMailbox) -> u64 {
        let _permit = self.permits.acquire().await;
        let reader = self.source.open(found).await;
        reader.map_or(0, |reader| u64::from(reader.numbers().messages))
    }

    /// Handles the mailboxes of earlier runs that the source no longer has. A renamed one was just copied under its new name.
    async fn retire_missing(&self, mailboxes: &[FoundMailbox], doubt: Option<&str>, report: &mut Report) {
        let mut missing: BTreeSet<MailboxName> = self.state.names().into_iter().collect();
        missing.extend(self.target.earlier_mailboxes());
        for found in mailboxes {
            missing.remove(&found.name);
        }
        let obstacle = if self.options.follow_source { doubt } else { Some("--follow-source was not given") };
        for name in missing.iter().rev().filter(|name| self.options.covers(name)) {
            let retired = match obstacle {
                Some(obstacle) => {
                    let reason = format!("no longer at the source; kept: {obstacle}");
                    let refusal = self.refusal_to_retire(name).await;
                    Ok(refusal.unwrap_or_else(|| Outcome::deferred(Finding::notice(name, reason))))
                }
                None => self.with_retries(|| self.target.retire(name, self.options.mode)).await,
            };
            let retired = retired.and_then(|outcome| {
                report.balance.removed += outcome.removed;
                report.record(outcome.findings);
                if outcome.is_deferred { Ok(()) } else { self.state.forget(name) }
            });
            report.record(retired.err().map(|error| Finding::failed(name, &error)));
        }
    }

    /// Returns the target's response if it would keep a mailbox even with `--follow-source`.
    async fn refusal_to_retire(&self, name: &MailboxName) -> Option<Outcome> {
        let outcome = self.target.retire(name, Mode::DryRun).await;
        outcome.ok().filter(|outcome| outcome.is_deferred)
    }

    /// Copies the account's subscriptions, scripts, rights and annotations.
    async fn extras(
        &self,
        mut extras: AccountExtras,
        mailboxes: &[FoundMailbox],
        migration: &ScriptMigration,
        report: &mut Report,
    ) {
        if let Some(server) = &self.options.scripts
            && !self.options.skips(Part::Scripts)
        {
            let failed = |error| vec![Finding::failed("Sieve scripts", &error).about(Part::Scripts)];
            report.record(server.read(&mut extras).await.unwrap_or_else(failed));
        }
        let mut skipped = AccountExtras::default();
        if self.options.skips(Part::Scripts) {
            skipped.scripts = std::mem::take(&mut extras.scripts);
            extras.active_script = None;
        }
        if self.options.skips(Part::Rights) {
            skipped.rights = std::mem::take(&mut extras.rights);
        }
        if self.options.skips(Part::Annotations) {
            skipped.annotations = std::mem::take(&mut extras.annotations);
        }
        match self.options.ownership {
            Ownership::Foreign => {
                skipped.annotations.extend(
                    extras.annotations.extract_if(.., |annotation| passes_mail_on(&annotation.entry)),
                );
                let findings =
                    unsupported(&skipped, "left out, because it may be another user's; see --same-user");
                report.record(
                    findings.into_iter().map(|finding| Finding { kind: FindingKind::Excluded, ..finding }),
                );
            }
            Ownership::Presumed | Ownership::Own => {
                report.record(unsupported(&skipped, "left out on request"))
            }
        }
        if self.options.only_new {
            return;
        }
        if let Some(language) = &self.options.sieve {
            report.record(migration.apply(&mut extras, language));
        }
        let coverage = Coverage { options: self.options, mailboxes, findings: &report.findings };
        let store = || self.target.sync_extras(extras.clone(), &coverage, self.options.mode);
        let subject = "subscriptions, scripts, rights and annotations";
        let stored = self.with_retries(store).await;
        report.record(stored.unwrap_or_else(|error| vec![Finding::failed(subject, &error)]));
    }
}

/// Returns the retry delay, honoring a backoff that the server requests, as Exchange does.
fn backoff(error: &ImportError, pause: Duration) -> Duration {
    let text = error.to_string();
    let asked = text.split_once("Suggested Backoff Time: ").and_then(|(_, rest)| {
        let millis = rest.split(|c: char| !c.is_ascii_digit()).next()?;
        Some(Duration::from_millis(millis.parse().ok()?))
    });
    asked.map_or(pause, |asked| asked.clamp(pause, BACKOFF_MAX))
}
