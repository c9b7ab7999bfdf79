//! SELECT and EXAMINE (RFC 3501 §6.3.1, §6.3.2; RFC 9051 §6.3.2), with CONDSTORE and QRESYNC (RFC 7162 §3.1.8, §3.2.5).

use std::sync::Arc;

use imap_wire::command::{QResync, Select};
use imap_wire::response::{self, Condition, Expunged, ResponseCode, Status};
use imap_wire::types::{Capability, MailboxName};
use mailstore::flags::{FlagBits, KEYWORDS_MAX};
use mailstore::mailbox::Mailbox;
use mailstore::numbering::LOST_CHANGES;
use mailstore::query::{MailboxRef, MailboxSummary, Vanished};
use mailstore::rights::Rights;
use mailstore::small_read::{SmallRead, SmallResponse, WantedMessages};
use mailstore::{Uid, UidSet};

use super::names;
use crate::account_handle::AccountHandle;
use crate::cache::snapshot::Snapshot;
use crate::completion::{CommandResult, Completion, Failure};
use crate::connection::Connection;
use crate::connection::location::MailboxLocation;
use crate::connection::sync::claim_recent;
use crate::convert;
use crate::session::Enabled;
use crate::session::opening::Opening;
use crate::session::report;
use crate::session::selected::{Access, Selected};

pub(super) async fn select(connection: &mut Connection, select: Select, access: Access) -> CommandResult {
    if select.qresync.is_some() && !connection.session.enabled.qresync {
        // RFC 7162 §3.2.5: the client must have enabled it.
        return Ok(Completion::bad("Enable QRESYNC first, then use it"));
    }
    deselect(connection)?;
    if select.condstore || select.qresync.is_some() {
        connection.session.enabled.condstore = true;
    }
    let location = connection.location(&select.mailbox).await?;
    let access = granted(&location, access).await?;
    let store = Arc::clone(&location.store);
    let login = connection.login_mut()?;
    login.selected_store = Arc::clone(&store);
    login.selected_level = location.level.clone();
    let views = &connection.services.views;
    let first = if select.qresync.is_none() && !views.holds(store.account(), &location.name) {
        first_read(&store, &location).await?
    } else {
        SmallResponse::default()
    };
    if let Some(summary) = first.summary
        // `\Recent` is reserved for the owner and does not apply to other users.
        && (summary.mailbox.recent == 0 || !store.is_own())
        // Only the messages show whether a full table has room.
        && summary.mailbox.keywords.len() < KEYWORDS_MAX
    {
        return select_by_summary(connection, &select.mailbox, location, access, summary);
    }
    let snapshot = views.open(&store, &location.name, first.changes).await?;
    let recent = recent(&store, &snapshot, access).await;
    let resync = match &select.qresync {
        Some(known) => Some(resync(&store, &snapshot, known).await?),
        None => None,
    };
    let selected = Selected::open(location.name.clone(), &snapshot, access, recent);
    let first_unseen = snapshot.first_unseen();
    let opened = Opened {
        access,
        recent: selected.recent_count(),
        is_at_keyword_limit: snapshot.is_at_keyword_limit(),
        first_unseen: first_unseen.and_then(|uid| snapshot.sequence().number(uid)),
    };
    opened.describe(connection, &store, snapshot.mailbox());
    names::report_selected(connection, &select.mailbox, &location, snapshot.mailbox());
    if let Some(resync) = resync {
        report_resync(connection, &selected, &snapshot, &resync).await?;
    }
    connection.login_mut()?.selected = Some(selected);
    Ok(done(access))
}

/// Reads a mailbox that has no view: the state of all messages if they are few, and otherwise its summary.
async fn first_read(store: &AccountHandle, location: &MailboxLocation) -> Result<SmallResponse, Failure> {
    let read = SmallRead {
        mailbox: MailboxRef::Name(location.name.clone()),
        since: mailstore::ModSeq::ZERO,
        messages: WantedMessages::default(),
    };
    Ok(match store.small_read(&read).await? {
        Some(response) => response,
        None => {
            SmallResponse { summary: store.mailbox_summary(&read.mailbox).await?, ..SmallResponse::default() }
        }
    })
}

/// Returns the access mode: as requested for the user's own mailbox, otherwise limited by the granted rights
/// (RFC 4314 §5.2).
async fn granted(location: &MailboxLocation, wanted: Access) -> Result<Access, Failure> {
    if location.store.is_own() || wanted == Access::ReadOnly {
        return Ok(wanted);
    }
    let rights = location.access().await?.rights;
    let changing = Rights::INSERT.with(Rights::EXPUNGE);
    let changes = rights.intersects(changing) || rights.changeable_flags() != FlagBits::EMPTY;
    Ok(if changes { Access::Granted(rights) } else { Access::ReadOnly })
}

/// Selects a mailbox from its summary; its messages are loaded afterwards.
fn select_by_summary(
    connection: &mut Connection,
    given: &MailboxName,
    location: MailboxLocation,
    access: Access,
    summary: MailboxSummary,
) -> CommandResult {
    let MailboxSummary { mailbox, first_unseen } = summary;
    let views = &connection.services.views;
    views.remember(location.store.account(), &location.name, mailbox.id);
    let opened = Opened { access, recent: 0, is_at_keyword_limit: false, first_unseen };
    opened.describe(connection, &location.store, &mailbox);
    names::report_selected(connection, given, &location, &mailbox);
    connection.login_mut()?.opening = Some(Opening { name: location.name, access, mailbox });
    Ok(done(access))
}

fn done(access: Access) -> Completion {
    match access {
        Access::ReadWrite | Access::Granted(_) => {
            Completion::ok("Selected").with_plain(ResponseCode::ReadWrite)
        }
        Access::ReadOnly => Completion::ok("Opened for reading").with_plain(ResponseCode::ReadOnly),
    }
}

/// Deselects the current mailbox. Responses after `[CLOSED]` refer to the new one (RFC 7162 §3.2.11). A failed SELECT
/// leaves no mailbox selected (RFC 3501 §6.3.1).
pub(super) fn deselect(connection: &mut Connection) -> Result<(), Failure> {
    let login = connection.login_mut()?;
    login.saved = UidSet::new();
    let opening = login.opening.take().is_some();
    if login.selected.take().is_some() || opening {
        let closed = untagged_ok(ResponseCode::Closed, "Previous mailbox is closed");
        closed.encode(connection.out());
    }
    Ok(())
}

async fn recent(store: &Arc<AccountHandle>, snapshot: &Snapshot, access: Access) -> UidSet {
    let mailbox = snapshot.mailbox();
    let (Some(first), Some(last)) = (mailbox.first_recent_uid, snapshot.sequence().last_uid()) else {
        return UidSet::new();
    };
    if first > last || !store.is_own() {
        return UidSet::new();
    }
    match access {
        Access::ReadWrite => claim_recent(store, mailbox.id, last).await,
        Access::ReadOnly | Access::Granted(_) => UidSet::range(first, last),
    }
}

/// The session-specific state of a newly opened mailbox.
struct Opened {
    access: Access,
    /// How many messages are `\Recent` for this session.
    recent: u32,
    is_at_keyword_limit: bool,
    /// The sequence number of the first message without `\Seen`.
    first_unseen: Option<u32>,
}

impl Opened {
    /// Appends the responses that describe the mailbox.
    fn describe(&self, connection: &mut Connection, store: &AccountHandle, mailbox: &Mailbox) {
        let enabled = connection.session.enabled;
        let out = connection.out();
        report::encode_flag_list(&mailbox.keywords, self.access, self.is_at_keyword_limit, out);
        response::exists(out, mailbox.messages);
        if !enabled.rev2 {
            self.describe_as_rev1(enabled, out);
        }
        let validity = convert::wire_uid_validity(mailbox.uid_validity);
        untagged_ok(ResponseCode::UidValidity(validity), "UIDs are valid").encode(out);
        let next = convert::wire_uid(mailbox.uid_next.unwrap_or(Uid::MAX));
        untagged_ok(ResponseCode::UidNext(next), "Next UID").encode(out);
        let highest = convert::wire_modseq(mailbox.highest_modseq);
        untagged_ok(ResponseCode::HighestModSeq(highest), "Highest modification sequence").encode(out);
        let id = convert::mailbox_id(store, mailbox.id);
        untagged_ok(ResponseCode::MailboxId(&id), "Mailbox id").encode(out);
        if !mailbox.is_virtual {
            report_url_mechanism(connection, store);
        }
    }

    /// Appends the responses that IMAP4rev2 removed (RFC 9051 appendix E).
    fn describe_as_rev1(&self, enabled: Enabled, out: &mut Vec<u8>) {
        response::recent(out, self.recent);
        // RFC 9586 §3: it would be a sequence number.
        if !enabled.uid_only
            && let Some(number) = self.first_unseen.and_then(convert::wire_seq)
        {
            untagged_ok(ResponseCode::Unseen(number), "First message without \\Seen").encode(out);
        }
    }
}

/// Sends URLMECH (RFC 4467 §8) to the mailbox's owner, who alone may sign URLs.
fn report_url_mechanism(connection: &mut Connection, store: &AccountHandle) {
    if store.is_own() && connection.offer().has(Capability::UrlAuth) {
        untagged_ok(ResponseCode::UrlMech, "URLs can be signed").encode(connection.out());
    }
}

fn untagged_ok<'a>(code: ResponseCode<'a>, text: &'a str) -> Status<'a> {
    Status { tag: None, condition: Condition::Ok, code: Some(code), text }
}

/// The QRESYNC changes for a returning client (RFC 7162 §3.2.5).
struct Resync {
    vanished: UidSet,
    known: UidSet,
    since: mailstore::ModSeq,
}

async fn resync(store: &AccountHandle, snapshot: &Snapshot, known: &QResync) -> Result<Resync, Failure> {
    let mailbox = snapshot.mailbox();
    let since = convert::modseq(known.mod_seq);
    let last = mailbox.uid_next.and_then(|next| Uid::new(next.get() - 1));
    let last = if mailbox.uid_next.is_none() { Some(Uid::MAX) } else { last };
    let all = last.map_or_else(UidSet::new, |last| UidSet::range(Uid::MIN, last));
    let mut resync = Resync {
        vanished: UidSet::new(),
        known: match &known.known_uids {
            Some(set) => convert::uid_set(set, last).intersection(&all),
            None => all,
        },
        since,
    };
    if convert::wire_uid_validity(mailbox.uid_validity) != known.uid_validity {
        // The client's UIDs are invalid, which it learns from UIDVALIDITY.
        resync.known = UidSet::new();
        return Ok(resync);
    }
    let present = snapshot.sequence().uids();
    let is_current = since == snapshot.modseq() && since >= mailbox.expunge_floor;
    if is_current || resync.known.difference(&present).is_empty() {
        return Ok(resync);
    }
    let changes = store.changes(&MailboxRef::Id(mailbox.id), since).await?;
    let gone = match changes.vanished {
        Vanished::Exactly(gone) => gone,
        // A takeover may have revived a message, which would make up for an expunged one in the client's sequence numbers.
        Vanished::AllBut { .. } if snapshot.modseq().0.saturating_sub(since.0) >= LOST_CHANGES => {
            resync.known.clone()
        }
        Vanished::AllBut { .. } => without_matched(snapshot, known, &resync.known),
    };
    // Messages expunged after the snapshot are reported later, like any other update.
    resync.vanished = gone.intersection(&resync.known).difference(&present);
    Ok(resync)
}

/// Removes the UIDs up to the last sequence number and UID pair on which client and server agree: none that the client
/// knew there was expunged (RFC 7162 §3.2.5.2).
fn without_matched(snapshot: &Snapshot, known: &QResync, uids: &UidSet) -> UidSet {
    let Some((numbers, matched)) = &known.sequence_match else {
        return uids.clone();
    };
    let (Some(numbers), Some(matched)) = (numbers.closed(), matched.closed()) else {
        return uids.clone();
    };
    let pairs = numbers.flatten().zip(matched.flatten());
    let agreed = pairs
        .filter_map(|(number, uid)| Some((number, Uid::new(uid)?)))
        .take_while(|(number, uid)| snapshot.sequence().uid(*number) == Some(*uid))
        .last();
    match agreed {
        Some((_, uid)) => uids.difference(&UidSet::range(Uid::MIN, uid)),
        None => uids.clone(),
    }
}

async fn report_resync(
    connection: &mut Connection,
    selected: &Selected,
    snapshot: &Snapshot,
    resync: &Resync,
) -> Result<(), Failure> {
    let enabled = connection.session.enabled;
    response::vanished(connection.out(), Expunged::Earlier, convert::wire_ranges(&resync.vanished));
    let names = report::flag_names(snapshot.mailbox(), selected.recent(), enabled);
    let mut walk = snapshot.sequence().walk();
    for state in &snapshot.changed_since(resync.since, &resync.known) {
        if let Some(number) = walk.number(state.uid) {
            report::encode_state(number, state, names, enabled, connection.out());
            connection.client.transport.checkpoint().await?;
        }
    }
    Ok(())
}
