//! FETCH (RFC 3501 §6.4.5), with CHANGEDSINCE and VANISHED (RFC 7162 §3.1.4, §3.2.6).

mod announce;
mod content;
mod decoded;
mod pieces;
mod plan;
mod reader;
mod section_reader;
mod url;
mod write;

pub(super) use section_reader::SectionReader;
pub(super) use url::send_url;

use std::sync::Arc;

use imap_wire::command::{Addressing, Fetch};
use imap_wire::response::{self, Expunged, ResponseCode};
use logins::StorageLevel;
use mailstore::command::MessageCommand;
use mailstore::flags::{FlagBits, FlagOperation, NamedFlags, SystemFlag};
use mailstore::message::MessageState;
use mailstore::plural::counted;
use mailstore::query::{MailboxRef, Vanished};
use mailstore::reply::Stored;
use mailstore::rights::Rights;
use mailstore::{ModSeq, Rejection, Reply, StoreError, Uid, UidSet};

use super::limit::{self, Cut};
use super::message_set;
use crate::cache::snapshot::Snapshot;
use crate::completion::{CommandResult, Completion, Failure};
use crate::connection::Connection;
use crate::convert;
use crate::session::results;
use crate::session::selected::Expunges;
use plan::Plan;

pub(crate) use announce::announce_new;
pub(super) use announce::describe;

pub(super) async fn fetch(connection: &mut Connection, fetch: Fetch) -> CommandResult {
    if fetch.vanished && !connection.session.enabled.qresync {
        // RFC 7162 §3.2.6.
        return Ok(Completion::bad("Enable QRESYNC first, then use VANISHED"));
    }
    let mut plan = Plan::new(&fetch.items);
    if plan.has_too_many_slices() {
        let text = "Too many slices of decoded parts in one command";
        return Ok(Completion::no(ResponseCode::Limit, text));
    }
    let enabled = connection.session.enabled;
    plan.rev2 = enabled.rev2;
    // RFC 9586 §3: UIDFETCH carries the UID anyway, so the item is included only on request.
    plan.uid |= !enabled.uid_only && (fetch.addressing == Addressing::Uid || enabled.qresync);
    plan.knows_threads = connection.services.storage_level() >= StorageLevel::Queries;
    plan.modseq |= fetch.changed_since.is_some();
    let expunges = match fetch.addressing {
        Addressing::Sequence => Expunges::Held,
        Addressing::Uid => Expunges::Sent,
    };
    if plan.modseq {
        connection.enable_condstore(expunges).await?;
    }
    let view = if plan.needs_view() {
        Some(connection.sync_view(expunges).await?)
    } else {
        connection.sync(expunges).await?;
        None
    };
    let mut named = message_set::resolve(connection.login()?, &fetch.set, fetch.addressing.into())?;
    if let Some(range) = fetch.partial {
        // RFC 9394 §3.4: applied before the CHANGEDSINCE filter.
        named = results::page(&named, range);
    }
    let cut = limit::cut(connection, &mut named);
    if let (true, Some(since)) = (fetch.vanished, fetch.changed_since) {
        report_vanished(connection, &fetch, convert::modseq(since)).await?;
    }
    let mut job = FetchJob::new(plan, view);
    let uids = job.restrict(&named, fetch.changed_since.map(convert::modseq));
    job.mark_seen(connection, &uids).await?;
    let mut complete = true;
    if job.plan.needs_record() {
        let counts = content::fetch(connection, &job, &uids).await?;
        if counts.unreadable > 0 {
            return Ok(incomplete(counts.unreadable));
        }
        if counts.undecodable > 0 {
            // RFC 3516 §4.3. The other messages were sent.
            let text = "The encoding of a part is not known, fetch it by BODY";
            return Ok(Completion::no(ResponseCode::UnknownCte, text));
        }
        complete = counts.sent == uids.len();
    } else {
        write::states(connection, &job, &uids).await?;
    }
    if let Some(marked) = &job.marked {
        // Only now, so that after a failure the flags of unsent messages go out with the next updates.
        connection.selected_mut()?.record_own_change(marked);
    }
    Ok(Cut::report(
        cut,
        connection,
        build_completion(&fetch, &job, &named, complete),
    ))
}

/// RFC 5530 §3: the readable messages were sent; the client may retry the others.
fn incomplete(unreadable: u64) -> Completion {
    let messages = counted(unreadable, "message");
    let text = format!("Content of {messages} is not available at present");
    Completion::no(ResponseCode::Unavailable, text)
}

/// RFC 5530 §3: messages whose expunge the client has not seen yet are omitted, and do not fail the command.
fn build_completion(fetch: &Fetch, job: &FetchJob, named: &UidSet, complete: bool) -> Completion {
    let completion = Completion::ok("Fetched");
    let by_number = fetch.addressing == Addressing::Sequence;
    let gone_from = |view: &Arc<Snapshot>| !named.difference(&view.sequence().uids()).is_empty();
    let gone = job.view.as_ref().is_some_and(gone_from);
    if by_number && (gone || !complete) {
        return completion.with_plain(ResponseCode::ExpungeIssued);
    }
    completion
}

/// A FETCH in progress.
pub(super) struct FetchJob {
    pub(super) plan: Plan,
    /// Flags and MODSEQs as of the start of the command, if needed.
    pub(super) view: Option<Arc<Snapshot>>,
    /// The result of setting `\Seen`, in ascending UID order.
    marked: Option<Stored>,
}

impl FetchJob {
    fn new(plan: Plan, view: Option<Arc<Snapshot>>) -> Self {
        Self {
            plan,
            view,
            marked: None,
        }
    }

    /// Returns which of the requested messages get a response.
    fn restrict(&self, named: &UidSet, changed_since: Option<ModSeq>) -> UidSet {
        let Some(view) = &self.view else {
            return named.clone();
        };
        let Some(since) = changed_since else {
            return named.intersection(&view.sequence().uids());
        };
        let mut changed = UidSet::new();
        for (first, last) in named.ranges() {
            let states = view.view().range(first, last).iter();
            changed.extend(states.filter(|state| state.modseq > since).map(|state| state.uid));
        }
        changed
    }

    /// Returns the state to report, and whether the flags must be sent even if not requested.
    pub(super) fn state(&self, uid: Uid) -> (Option<MessageState>, bool) {
        let marked = self.marked.as_ref().map_or(&[][..], |marked| &marked.states);
        if let Ok(index) = marked.binary_search_by_key(&uid, |state| state.uid) {
            return (marked.get(index).copied(), true);
        }
        let view = self.view.as_ref();
        (view.and_then(|view| view.view().get(uid)).copied(), false)
    }

    /// Sets `\Seen` in one commit on all messages whose body is fetched (RFC 3501 §6.4.5). Does nothing after EXAMINE
    /// or if the user lacks the right (RFC 4314 §4).
    async fn mark_seen(&mut self, connection: &mut Connection, uids: &UidSet) -> Result<(), Failure> {
        let selected = connection.selected()?;
        let (Some(view), true) = (&self.view, self.plan.sets_seen && selected.may(Rights::SEEN)) else {
            return Ok(());
        };
        let mut unseen = UidSet::new();
        for (first, last) in uids.ranges() {
            let states = view.view().range(first, last).iter();
            unseen.extend(
                states
                    .filter(|state| !state.flags.has(SystemFlag::Seen))
                    .map(|state| state.uid),
            );
        }
        if unseen.is_empty() {
            return Ok(());
        }
        let command = MessageCommand::Store {
            mailbox: selected.mailbox,
            uids: unseen,
            operation: FlagOperation::Add,
            flags: NamedFlags {
                system: FlagBits::system(SystemFlag::Seen),
                keywords: Vec::new(),
            },
            unchanged_since: None,
        };
        let mut stored = match connection.store()?.change_messages(command).await {
            Ok(Reply::Stored(stored)) => stored,
            Ok(_) => return Err(super::unexpected_reply()),
            // RFC 4314 §4: the fetch proceeds even if the right was revoked.
            Err(StoreError::Rejected(Rejection::NotPermitted)) => return Ok(()),
            Err(error) => return Err(error.into()),
        };
        stored.states.sort_unstable_by_key(|state| state.uid);
        self.marked = Some(stored);
        Ok(())
    }
}

/// Reports which of the requested UIDs were expunged after `since`, whether or not this client knew them
/// (RFC 7162 §3.2.6).
async fn report_vanished(connection: &mut Connection, fetch: &Fetch, since: ModSeq) -> Result<(), Failure> {
    let imap_wire::types::MessageSet::Numbers(set) = &fetch.set else {
        return Ok(());
    };
    let selected = connection.selected()?;
    let mailbox = MailboxRef::Id(selected.mailbox);
    let changes = connection.store()?.changes(&mailbox, since).await?;
    let Some(last) = changes.mailbox.uid_next.and_then(|next| Uid::new(next.get() - 1)) else {
        return Ok(());
    };
    let named = convert::uid_set(set, Some(last)).intersection(&UidSet::range(Uid::MIN, last));
    let gone = match &changes.vanished {
        Vanished::Exactly(gone) => named.intersection(gone),
        Vanished::AllBut { present } => named.difference(present),
    };
    // Messages still in the client's sequence get a regular VANISHED response, not EARLIER.
    let gone = gone.difference(&connection.selected()?.sequence().uids());
    response::vanished(connection.out(), Expunged::Earlier, convert::wire_ranges(&gone));
    Ok(())
}
