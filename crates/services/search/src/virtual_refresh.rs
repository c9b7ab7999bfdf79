//! Refreshes virtual mailboxes on access: changes in the source mailboxes are matched against the saved search, and the
//! result is committed before it is reported.

use futures::future::BoxFuture;
use mail_message::PARSER_VERSION;
use mailstore::command::{Command, MessageCommand, Subject};
use mailstore::ids::{MailboxId, ModSeq};
use mailstore::mailbox::Mailbox;
use mailstore::ports::Caller;
use mailstore::query::MailboxRef;
use mailstore::virtual_mailbox::{RefreshKind, RefreshOptions};
use mailstore::{AccountId, ReachedLimit, Rejection, StoreError, UidSet};
use mailstore_engine::read;
use mailstore_engine::read::RefreshPlan;
use tokio::time::{Instant, timeout};

use crate::mailbox_search::MailboxSearch;
use crate::service::SearchService;

/// Maximum number of rounds when concurrent refreshes or changes interfere. The next access picks up the rest.
const ROUNDS_MAX: usize = 4;

impl SearchService {
    /// Refreshes a virtual mailbox and returns whether it differs from `known`.
    ///
    /// # Errors
    /// Those of a search or a proposal, when the mailbox is being opened. A session that has it open, or that counts its
    /// messages along with all other mailboxes, continues with the current state.
    pub fn refresh_if_stale<'a>(
        &'a self,
        caller: &'a Caller,
        known: &'a Mailbox,
        kind: RefreshKind,
    ) -> BoxFuture<'a, Result<bool, StoreError>> {
        Box::pin(async move {
            let mut refresh = RefreshOptions::from(kind);
            if kind == RefreshKind::Opening {
                refresh.held_after = self.store.sessions().earliest_other_reader(caller, known.id);
                refresh.parser_version = PARSER_VERSION.into();
            }
            let mut refreshed = self.refresh_virtual(caller.owner, known.id, refresh).await;
            if refresh.parser_version > 0 && refreshed.as_ref().is_err_and(will_fail_again) {
                // A failed re-evaluation must not lock the user out. The next open tries it again.
                refresh.parser_version = 0;
                refreshed = self.refresh_virtual(caller.owner, known.id, refresh).await;
            }
            match refreshed {
                Err(error) if kind == RefreshKind::Polling && will_fail_again(&error) => Ok(false),
                refreshed => Ok(refreshed? != known.highest_modseq),
            }
        })
    }

    /// Refreshes a virtual mailbox and returns its resulting modification sequence.
    ///
    /// # Errors
    /// [`StoreError::Limit`] if there is too much to match for one command, and those of a search or a proposal.
    async fn refresh_virtual(
        &self,
        account: AccountId,
        mailbox: MailboxId,
        refresh: RefreshOptions,
    ) -> Result<ModSeq, StoreError> {
        let mut modseq = ModSeq::ZERO;
        for round in 0..ROUNDS_MAX {
            let lookup = self.store.read_messages(account, u64::MAX, move |rows| {
                let known = read::mailbox(rows, &MailboxRef::Id(mailbox))?;
                let known = known.ok_or(Rejection::NoSuchMailbox)?;
                Ok((known.highest_modseq, read::refresh_plan(rows, mailbox, refresh)?))
            });
            let (now, plan) = lookup.await?;
            modseq = now;
            // Conditions that depend only on time are evaluated only once.
            let plan = plan.filter(|plan| round == 0 || plan.has_changes());
            let Some(plan) = plan else {
                break;
            };
            let matching = self.match_sources(account, &plan).await?;
            let Some(refreshed) = plan.finish(matching) else {
                break;
            };
            let command = Command::Message(MessageCommand::RefreshVirtual(refreshed));
            self.store.propose_for(Subject::Account(account), None, command).await?;
        }
        Ok(modseq)
    }

    /// Returns the matching messages of each source mailbox.
    async fn match_sources(&self, account: AccountId, plan: &RefreshPlan) -> Result<Vec<UidSet>, StoreError> {
        let began = Instant::now();
        let budget = self.new_budget();
        let too_many = || StoreError::Limit(ReachedLimit::SavedSearchMessages);
        let now = i64::try_from(self.store.environment().now().seconds()).unwrap_or(i64::MAX);
        let mut matching = Vec::with_capacity(plan.source_changes.len());
        for source in &plan.source_changes {
            if began.elapsed() > self.refresh_timeout {
                return Err(too_many());
            }
            let search = MailboxSearch {
                service: self,
                group: self.store.group_of(account),
                account,
                mailbox: source.mailbox,
                since: source.since,
                budget: budget.clone(),
                // The matches are replicated, so they must not depend on one node's setting or extractor.
                attachments: None,
            };
            let found = timeout(self.refresh_timeout, search.search(plan.search_program(source, now))).await;
            matching.push(match found.map_err(|_| too_many())? {
                Ok(found) => found.uids,
                // The source mailbox was deleted in the meantime.
                Err(StoreError::Rejected(Rejection::NoSuchMailbox)) => UidSet::new(),
                Err(error) => return Err(error),
            });
        }
        Ok(matching)
    }
}

/// Returns whether a retry is futile: there is too much to match, a message is unreadable, or the change was rejected.
fn will_fail_again(error: &StoreError) -> bool {
    matches!(
        error,
        StoreError::Limit(_)
            | StoreError::ContentUnavailable
            | StoreError::OffloadUnavailable
            | StoreError::Rejected(_)
    )
}
