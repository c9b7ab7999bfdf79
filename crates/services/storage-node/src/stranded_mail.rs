//! Reports mail that has no way out: what a team address keeps, where nobody can open it, and what an account would send if the site
//! had a smarthost.
//!
//! The leader learns of such accounts as it does of queued work: from its own proposals, and from one scan when it becomes leader or
//! receives slots. A request for the status therefore reads no account.

use std::collections::BTreeSet;
use std::time::Duration;

use account_store::names_script;
use delivery::{AccountQueue, find_queues};
use futures::future::BoxFuture;
use mailstore::account::AccountState;
use mailstore::command::{Command, MailboxCommand, Subject};
use mailstore::forwarding::Forwarding;
use mailstore::script::ScriptName;
use mailstore::target::Binding;
use mailstore::{StoreError, TableError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use parking_lot::Mutex;
use replicas::is_not_here;
use tokio::sync::mpsc;

use crate::node::Node;

/// Number of accounts that a report names: one more than the doctor shows.
const NAMED_MAX: usize = 21;
/// Interval at which the named accounts are checked again.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Number of candidates that are taken at once.
const BATCH_MAX: usize = 1_024;

/// The addresses that a node reports.
#[derive(Default)]
pub(crate) struct StrandedMail {
    teams: Mutex<Vec<String>>,
    senders: Mutex<Vec<String>>,
}

#[derive(Clone, Copy)]
enum Finding {
    TeamWithMail,
    BlockedSender,
}

impl Node {
    /// Returns the first team addresses of the groups led here that keep messages.
    #[must_use]
    pub fn teams_with_mail(&self) -> Vec<String> {
        self.stranded.teams.lock().clone()
    }

    /// Returns the first accounts of the groups led here whose script, vacation reply or targets need the smarthost that this node lacks.
    #[must_use]
    pub fn blocked_senders(&self) -> Vec<String> {
        self.stranded.senders.lock().clone()
    }

    /// Keeps both reports current. Never returns.
    pub(crate) fn report_stranded_mail(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let (team_found, teams) = mpsc::channel(BATCH_MAX);
            let (sender_found, senders) = mpsc::channel(BATCH_MAX);
            tokio::join!(
                find_queues(&self.store, &self.queues_due.kept_mail, team_found.clone()),
                find_queues(&self.store, &self.delivery.outbox.kept_mail, team_found),
                find_queues(&self.store, &self.queues_due.senders, sender_found),
                self.keep_reporting(Finding::TeamWithMail, teams, &self.stranded.teams),
                self.keep_reporting(Finding::BlockedSender, senders, &self.stranded.senders),
            );
        })
    }

    async fn keep_reporting(
        &self,
        finding: Finding,
        mut found: mpsc::Receiver<AccountQueue>,
        report: &Mutex<Vec<String>>,
    ) {
        let mut candidates = BTreeSet::new();
        let mut batch = Vec::new();
        loop {
            // Both branches are cancel-safe.
            tokio::select! {
                biased;
                _ = found.recv_many(&mut batch, BATCH_MAX) => candidates.extend(batch.drain(..)),
                () = tokio::time::sleep(CHECK_INTERVAL), if !candidates.is_empty() => {}
            }
            let names = self.first_affected(finding, &mut candidates).await;
            *report.lock() = names;
        }
    }

    /// Names the first affected accounts, and drops the other candidates that precede them.
    async fn first_affected(&self, finding: Finding, candidates: &mut BTreeSet<AccountQueue>) -> Vec<String> {
        let mut names = Vec::new();
        let mut remaining = Vec::new();
        while remaining.len() < NAMED_MAX
            && let Some(candidate) = candidates.pop_first()
        {
            match self.name_if_affected(finding, candidate).await {
                Ok(None) => {}
                Ok(Some(name)) => {
                    names.push(name);
                    remaining.push(candidate);
                }
                Err(error) if is_not_here(&error) || !self.store.replication().leads(candidate.group) => {}
                Err(error) => {
                    tracing::debug!(account = %candidate.account, %error, "failed to check an account for stranded mail; will retry");
                    remaining.push(candidate);
                }
            }
        }
        candidates.extend(remaining);
        names
    }

    async fn name_if_affected(
        &self,
        finding: Finding,
        AccountQueue { group, account }: AccountQueue,
    ) -> Result<Option<String>, StoreError> {
        let subject = Subject::Account(account);
        let affected = match finding {
            Finding::TeamWithMail => {
                let found = self.store.query_group(group, subject, |rows| {
                    Ok(if is_team_with_mail(rows)? { read::account(rows)? } else { None })
                });
                found.await?
            }
            Finding::BlockedSender if self.delivery.outbox.has_smarthost() => None,
            Finding::BlockedSender => {
                let found = self.store.query_group(group, subject, |rows| {
                    Ok((read::account(rows)?, read::forwarding(rows)?, running_scripts(rows)?))
                });
                let (owner, forwarding, scripts) = found.await?;
                let mut sends = needs_smarthost(&forwarding);
                for script in scripts {
                    sends |= self.delivery.inbound.script_sends(account, &script).await?;
                }
                owner.filter(|owner| sends && !matches!(owner.state, AccountState::Removed { .. }))
            }
        };
        Ok(affected.map(|owner| owner.address.to_string()))
    }
}

pub(crate) fn is_team_with_mail(rows: &dyn ReadRows) -> Result<bool, TableError> {
    Ok(read::account(rows)?.is_some_and(|account| account.is_team() && account.usage.messages > 0))
}

pub(crate) fn may_need_smarthost(rows: &dyn ReadRows) -> Result<bool, TableError> {
    Ok(!running_scripts(rows)?.is_empty() || needs_smarthost(&read::forwarding(rows)?))
}

/// Returns the active script and those of IMAPSIEVE.
fn running_scripts(rows: &dyn ReadRows) -> Result<BTreeSet<ScriptName>, TableError> {
    let mut names = read::imapsieve_scripts(rows)?;
    names.extend(read::scripts(rows)?.active);
    Ok(names)
}

/// Returns the script that a command names for IMAPSIEVE.
pub(crate) fn chosen_imapsieve_script(command: &Command) -> Option<ScriptName> {
    let Command::Mailbox(MailboxCommand::Annotate(annotate)) = command.without_context() else {
        return None;
    };
    let name = annotate.changes.iter().find(|change| names_script(change))?.value.as_ref()?;
    ScriptName::parse(std::str::from_utf8(name).ok()?)
}

fn needs_smarthost(forwarding: &Forwarding) -> bool {
    forwarding.vacation.is_some()
        || forwarding.forward.targets.iter().any(|target| target.binding == Binding::Elsewhere)
}
