//! Runs Sieve scripts on stored messages, as far as transcript tests need: flagging, filing and discarding. Storage
//! nodes implement the rest.

use mailstore::command::{Command, DeliveredCopy, NewDelivery};
use mailstore::filter::{FilterProgram, FilterResult, FilterSelection, FilteredMessage};
use mailstore::flags::{FlagBits, Keyword, NamedFlags, SystemFlag};
use mailstore::imapsieve_event::{ImapSieveCommand, ImapSieveContext, MessageDisposition, ScriptDecision};
use mailstore::message::NewMessage;
use mailstore::name::MailboxName;
use mailstore::ports::Caller;
use mailstore::query::MailboxRef;
use mailstore::{MailboxId, Rejection, StoreError, Uid, UidSet};
use mailstore_engine::read;
use mailstore_engine::rows::MemoryRows;
use sieve::{Action, Envelope, Options, RunOptions, Script, ScriptContext, Store, Target};

use super::{MemoryStore, State};

/// The context that a script runs in.
struct FilterContext {
    now: i64,
    flags: Vec<String>,
}

impl ScriptContext for FilterContext {
    fn envelope(&self) -> Option<&Envelope> {
        None
    }

    fn addresses(&self) -> &[String] {
        &[]
    }

    fn now(&self) -> i64 {
        self.now
    }

    fn offset_minutes(&self, _: i64) -> i16 {
        0
    }

    fn refiltered(&self) -> Option<&[String]> {
        Some(&self.flags)
    }
}

impl MemoryStore {
    /// Runs a script on all selected messages in one call.
    pub(super) fn run_script(
        &self,
        caller: &Caller,
        program: &FilterProgram,
    ) -> Result<FilterResult, StoreError> {
        let compile_failure = |flaws| FilterResult { diagnostics: Some(flaws), ..FilterResult::default() };
        let source = self.query_rows(caller, |_, rows| {
            Ok(match &program.filter {
                // Without a script every message is kept.
                FilterSelection::Delivery => {
                    let active = read::active_script(rows)?;
                    Some(active.map(|script| script.content).unwrap_or_default())
                }
                FilterSelection::Personal(name) => read::script(rows, name)?,
                FilterSelection::Global(_) => None,
                FilterSelection::Script(source) => Some(source.clone()),
            })
        })?;
        let Some(source) = source else {
            return Ok(compile_failure("There is no such script.".to_owned()));
        };
        let script = match Script::compile(&source, &Options::default()) {
            Ok(script) => script,
            Err(errors) => return Ok(compile_failure(errors.to_string())),
        };
        let mut result = FilterResult::default();
        for uid in program.uids.iter() {
            let location = (program.mailbox, uid);
            let decided = self.query_rows(caller, |state, rows| decide(&script, state, rows, location))?;
            let fault = match decided {
                None => continue,
                Some(Err(fault)) => Some(fault),
                Some(Ok(review)) => {
                    let review = ImapSieveCommand::ScriptDecision(Box::new(review));
                    self.apply(caller.owner, None, Command::ImapSieveEvent(review))?;
                    None
                }
            };
            result.filtered.push(FilteredMessage { uid, fault });
        }
        Ok(result)
    }
}

/// Returns the script's decision for a message or its runtime error; `None` if the message was expunged.
fn decide(
    script: &Script,
    state: &State,
    rows: &MemoryRows,
    (id, uid): (MailboxId, Uid),
) -> Result<Option<Result<ScriptDecision, String>>, StoreError> {
    let this = UidSet::range(uid, uid);
    let mailbox = read::mailbox(rows, &MailboxRef::Id(id))?.ok_or(Rejection::NoSuchMailbox)?;
    let record = read::messages(rows, id, &this, 1)?.pop();
    let Some((record, now)) = record.zip(read::states(rows, id, &this)?.pop()) else {
        return Ok(None);
    };
    let content = state.blobs.get(&record.blob);
    let mut context = FilterContext {
        now: i64::try_from(state.time.seconds()).unwrap_or(i64::MAX),
        flags: names(now.flags, &mailbox.keywords),
    };
    let outcome = sieve::evaluate(
        &[script],
        content.ok_or(StoreError::ContentUnavailable)?,
        &mut context,
        &RunOptions::default(),
    );
    let outcome = outcome.map_err(|error| StoreError::Internal(error.to_string()))?;
    if let Some(error) = outcome.error {
        return Ok(Some(Err(error.to_string())));
    }
    let mut review = ScriptDecision {
        imapsieve_event: None,
        mailbox: id,
        uid,
        disposition: MessageDisposition::Deleted,
        delivery: NewDelivery::default(),
        context: ImapSieveContext::default(),
    };
    for action in outcome.actions {
        let Action::Store(Store { target, flags, .. }) = action else {
            continue;
        };
        match target {
            Target::Keep if flags == context.flags => review.disposition = MessageDisposition::Kept,
            Target::Keep => review.disposition = MessageDisposition::Flagged(named(&flags), now.modseq),
            Target::Mailbox(choice) => review.delivery.copies.push(DeliveredCopy {
                mailbox: MailboxName::parse(&choice.name).map_err(Rejection::from)?,
                message: NewMessage {
                    blob: record.blob,
                    size: record.size,
                    flags: named(&flags),
                    internal_date: record.internal_date,
                    email_id: record.email_id,
                },
                create: choice.create,
            }),
        }
    }
    Ok(Some(Ok(review)))
}

fn names(flags: FlagBits, keywords: &[Keyword]) -> Vec<String> {
    let keywords = flags.keyword_indexes().filter_map(|index| keywords.get(index));
    let system = flags.system_flags().map(name);
    system.chain(keywords.map(ToString::to_string)).collect()
}

/// Returns a flag's IMAP name, which matches its variant name.
fn name(flag: SystemFlag) -> String {
    format!("\\{flag:?}")
}

fn named(names: &[String]) -> NamedFlags {
    let mut flags = NamedFlags::default();
    for text in names {
        let is_meant = |flag: &SystemFlag| name(*flag).eq_ignore_ascii_case(text);
        match SystemFlag::ALL.into_iter().find(is_meant) {
            Some(flag) => flags.system = flags.system.with(FlagBits::system(flag)),
            None => flags.keywords.extend(Keyword::new(text)),
        }
    }
    flags
}
