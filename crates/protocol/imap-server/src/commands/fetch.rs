//! FETCH (RFC 3501 §6.4.5), with CHANGEDSINCE and VANISHED (RFC 7162 §3.1.4, §3.2.6).

mod announce;
mod content;
mod decoded;
mod pieces;
mod plan;
mod prefetch;
mod reader;
mod section_reader;
mod seen;
mod shared;
mod url;
mod write;

pub(super) use section_reader::SectionReader;
pub(super) use shared::SharedReads;
pub(super) use url::send_url;

use std::sync::Arc;

use imap_wire::command::{Addressing, Fetch};
use imap_wire::response::{self, Expunged, ResponseCode};
use mailstore::message::MessageState;
use mailstore::query::{MailboxRef, Vanished};
use mailstore::{ModSeq, Rejection, StoreError, Uid, UidSet};

use super::limit::{self, Cut};
use super::message_set;
use crate::cache::snapshot::Snapshot;
use crate::completion::{CommandResult, Completion, Disconnect, Failure};
use crate::connection::Connection;
use crate::convert;
use crate::session::results;
use crate::session::selected::Expunges;
use crate::status;
use content::FetchCounts;
use plan::Plan;
use prefetch::Prefetched;
use seen::Marking;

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
    plan.modseq |= fetch.changed_since.is_some();
    let expunges = match fetch.addressing {
        Addressing::Sequence => Expunges::Held,
        Addressing::Uid if fetch.vanished => Expunges::Requested,
        Addressing::Uid => Expunges::Sent,
    };
    if plan.modseq {
        connection.enable_condstore(expunges).await?;
    }
    if let (true, Some(since)) = (fetch.vanished, fetch.changed_since) {
        // RFC 7162 §3.2.6: before any FETCH response, which includes those of the sync.
        report_vanished(connection, &fetch, convert::modseq(since)).await?;
    }
    let wanted = prefetch::wanted(connection, &fetch, &plan);
    let offset = wanted.offset;
    let (view, found) =
        shared::sync_and_read(connection, &fetch, expunges, plan.needs_view(), wanted).await?;
    let mut named = message_set::resolve(connection.login()?, &fetch.set, fetch.addressing.into())?;
    if let Some(range) = fetch.partial {
        // RFC 9394 §3.4: applied before the CHANGEDSINCE filter.
        named = results::page(&named, range);
    }
    let cut = limit::cut(connection, &mut named);
    let mut job = FetchJob::begin(connection, plan, view)?;
    let uids = job.restrict(&named, fetch.changed_since.map(convert::modseq));
    if !job.plan.needs_record() {
        write::states(connection, &job, &uids).await?;
        let completion = build_completion(&fetch, &job, &named, true);
        return Ok(Cut::report(cut, connection, completion));
    }
    job.marking = Marking::of(connection.selected()?, &job, &uids);
    let counts = content::fetch(connection, &mut job, &uids, Prefetched::new(found, offset)).await?;
    if job.marking.mark_streamed(connection).await? {
        connection.sync(expunges).await?;
    }
    if let Some(completion) = incomplete(connection, &counts) {
        return Ok(completion);
    }
    let completion = build_completion(&fetch, &job, &named, counts.sent == uids.len());
    Ok(Cut::report(cut, connection, completion))
}

/// Returns whether a FETCH asks for any bytes of the messages.
pub(super) fn has_sections(fetch: &Fetch) -> bool {
    !Plan::new(&fetch.items).sections.is_empty()
}

/// Ends the connection instead of failing a FETCH of content. After a tagged NO, mbsync never asks for the message again, and
/// fetchmail waits forever (docs/internals/client-expectations.md, 26).
pub(super) fn interrupt(failure: Failure) -> Failure {
    let completion = match failure {
        Failure::Store(error) => {
            status::log(&error);
            status::to_completion(&error)
        }
        Failure::Disconnect(Disconnect::Bye(code, text)) => Completion::ending(code, text),
        Failure::Completion(_) | Failure::Disconnect(_) => return failure,
    };
    completion.into_bye().into()
}

/// Returns the end of a FETCH that has sent all that it could, but not all that was requested (RFC 5530 §3).
fn incomplete(connection: &mut Connection, counts: &FetchCounts) -> Option<Completion> {
    if counts.unavailable > 0 {
        return Some(status::to_completion(&StoreError::ContentUnavailable).into_bye());
    }
    let lost = status::to_completion(&Rejection::ContentLost.into());
    if counts.lost + counts.without_text > 0 {
        // Only after this does fetchmail go on with the next message (docs/internals/client-expectations.md, 27).
        connection.write_status(lost.status(None));
    }
    if counts.lost > 0 {
        return Some(lost);
    }
    if counts.undecodable > 0 {
        // RFC 3516 §4.3.
        let text = "The encoding of a part is not known, fetch it by BODY";
        return Some(Completion::no(ResponseCode::UnknownCte, text));
    }
    (counts.without_text > 0).then(|| Completion::ok("Fetched").with_plain(ResponseCode::Corruption))
}

/// RFC 5530 §3: messages whose expunge the client has not seen yet are omitted, and do not fail the command.
fn build_completion(fetch: &Fetch, job: &FetchJob, named: &UidSet, complete: bool) -> Completion {
    let completion = Completion::ok("Fetched");
    let by_number = fetch.addressing == Addressing::Sequence;
    let gone_from = |view: &Arc<Snapshot>| view.sequence().among(named) != *named;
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
    marking: Marking,
}

impl FetchJob {
    /// Prepares responses that set no flag.
    fn begin(connection: &mut Connection, plan: Plan, view: Option<Arc<Snapshot>>) -> Result<Self, Failure> {
        if plan.modseq
            && let Some(view) = &view
        {
            connection.selected_mut()?.resume_point.record_sent(view.modseq());
        }
        Ok(Self { plan, view, marking: Marking::default() })
    }

    /// Returns which of the requested messages get a response.
    fn restrict(&self, named: &UidSet, changed_since: Option<ModSeq>) -> UidSet {
        let Some(view) = &self.view else {
            return named.clone();
        };
        let Some(since) = changed_since else {
            return view.sequence().among(named);
        };
        view.changed_since(since, named).iter().map(|state| state.uid).collect()
    }

    /// Returns the state to report, and whether the flags must be sent even if not requested.
    pub(super) fn state(&self, uid: Uid) -> (Option<MessageState>, bool) {
        if let Some(state) = self.marking.state(uid) {
            return (Some(state), true);
        }
        let view = self.view.as_ref();
        (view.and_then(|view| view.view().get(uid)).copied(), false)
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
