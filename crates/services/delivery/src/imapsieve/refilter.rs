//! FILTER: runs a user's scripts on stored messages (FILTER=SIEVE).

use account_store::{Right, ScriptWork};
use futures::future::BoxFuture;
use mailstore::filter::{FilterProgram, FilterResult, FilteredMessage};
use mailstore::ids::{RequestId, SessionId};
use mailstore::imapsieve_event::ImapSieveContext;
use mailstore::login::Protocols;
use mailstore::ports::Caller;
use mailstore::query::{AccountInfo, MailboxRef};
use mailstore::{MailboxId, ReachedLimit, StoreError, Uid};
use mailstore_engine::read;
use tokio::time::Instant;

use super::message::{Outcome, RunReason, ScriptTarget};
use super::{ImapSieve, TURN_TIME_MAX};
use crate::incoming::Owner;
use crate::sieve_filter::SieveFilter;

impl ImapSieve {
    /// Runs the selected scripts on the caller's messages, and stops early if that takes long.
    pub fn filter_messages<'a>(
        &'a self,
        caller: &'a Caller,
        request: RequestId,
        program: FilterProgram,
    ) -> BoxFuture<'a, Result<FilterResult, StoreError>> {
        Box::pin(async move {
            self.store.authorise(caller, Right::Change).await?;
            if request.session != caller.session {
                return Err(StoreError::Unauthorized);
            }
            let Some(sieve) = self.filter.sieve() else {
                return Err(StoreError::unavailable("Sieve is not available"));
            };
            let owner = Owner { store: &self.store, account: caller.owner };
            let mut result = FilterResult { spent: program.spent, ..FilterResult::default() };
            let pause = || self.store.script_pause(caller.owner, ScriptWork::Stored);
            if pause().is_some() {
                return Err(ReachedLimit::ScriptBudget.into());
            }
            let mut script_set = match sieve.for_filter(owner, &program.filter).await? {
                Ok(script_set) => script_set,
                Err(diagnostics) => {
                    result.diagnostics = Some(diagnostics);
                    return Ok(result);
                }
            };
            script_set.may_send &= self.may_submit(caller, &script_set.account)?;
            let id = program.mailbox;
            let context = context_in(sieve, owner, id).await?;
            let began = Instant::now();
            let budget = self.filter_budget;
            if program.spent > budget {
                return Err(ReachedLimit::FilterTime.into());
            }
            for uid in program.uids.iter() {
                let name = message_request_id(request, uid);
                let recorded = owner.query(move |rows| Ok(read::recorded(rows, &name)?));
                let outcome = match recorded.await? {
                    Some(Ok(_)) => Outcome::Done,
                    Some(Err(rejection)) => Outcome::Failed(rejection.to_string()),
                    None => {
                        let script_target = ScriptTarget {
                            owner,
                            script_set: &script_set,
                            mailbox: id,
                            uid,
                            reason: RunReason::Filter(name, context),
                        };
                        let (outcome, spent) = self.run_scripts(sieve, script_target).await?;
                        result.spent += spent;
                        outcome
                    }
                };
                let fault = match outcome {
                    Outcome::Gone => continue,
                    Outcome::Untouched | Outcome::Done => None,
                    Outcome::Aborted(fault) | Outcome::Failed(fault) => Some(fault),
                };
                result.filtered.push(FilteredMessage { uid, fault });
                let is_long = began.elapsed() >= TURN_TIME_MAX || result.spent > budget || pause().is_some();
                if is_long && Some(uid) != program.uids.last() {
                    result.stopped_at = Some(uid);
                    break;
                }
            }
            Ok(result)
        })
    }

    /// Returns `false` if the session has logged in with an app password that does not allow submission.
    fn may_submit(&self, caller: &Caller, account: &AccountInfo) -> Result<bool, StoreError> {
        let used = self.store.authorise_own_session(caller)?.app_password;
        let mut passwords = account.app_passwords.iter().filter(|password| Some(password.number) == used);
        Ok(passwords.all(|password| password.protocols.contains(Protocols::SUBMISSION)))
    }
}

/// Returns the context of the events that FILTER triggers in a mailbox.
async fn context_in(
    sieve: &SieveFilter,
    owner: Owner<'_>,
    id: MailboxId,
) -> Result<ImapSieveContext, StoreError> {
    let mailbox = owner.query(move |rows| Ok(read::mailbox(rows, &MailboxRef::Id(id))?)).await?;
    Ok(ImapSieveContext {
        user: None,
        has_site_script: mailbox.is_some_and(|mailbox| sieve.has_site_script_for(&mailbox)),
    })
}

/// Derives the request id that commits the scripts' decision for one message, the same in every attempt of a call.
fn message_request_id(request: RequestId, uid: Uid) -> RequestId {
    let mut name = blake3::Hasher::new();
    name.update(&request.session.0);
    name.update(&request.sequence.to_be_bytes());
    name.update(&uid.get().to_be_bytes());
    let mut session = [0; 16];
    name.finalize_xof().fill(&mut session);
    RequestId { session: SessionId(session), sequence: 1, created: request.created }
}
