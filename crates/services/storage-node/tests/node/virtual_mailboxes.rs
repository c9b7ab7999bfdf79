//! Virtual mailboxes, which are refreshed on access.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt;
use mailstore::annotation::Annotate;
use mailstore::command::{MailboxCommand, MessageCommand};
use mailstore::flags::{FlagOperation, SystemFlag};
use mailstore::mailbox::SpecialUse;
use mailstore::ports::{Authentication, Mail};
use mailstore::query::MailboxRef;
use mailstore::search::SearchKey;
use mailstore::virtual_mailbox::{RefreshKind, RefreshResult, SavedSearch, SearchChange};
use mailstore::{MailboxId, ModSeq, Reply, StoreError};
use simulation::Session;

use crate::content::lose_content;
use crate::support::{
    DEMO, PASSWORD, everything, flagged, inbox, mail, mailbox_id, name, no_flags, uid, uids, uids_in, world,
};

/// Creates a virtual mailbox for a search.
pub(crate) async fn show(session: &mut Session, text: &str, key: SearchKey) -> Result<Reply, StoreError> {
    let create = MailboxCommand::Create { name: name(text), special_use: SpecialUse::NONE };
    session.mailbox(create).await.expect("created");
    let annotate = Annotate {
        mailbox: Some(name(text)),
        user: session.caller.actor,
        changes: Vec::new(),
        special_use: None,
        search: Some(SearchChange::Show(SavedSearch { key, mailboxes: Vec::new() })),
    };
    session.mailbox(MailboxCommand::Annotate(annotate)).await
}

pub(crate) fn subject(text: &str) -> SearchKey {
    SearchKey::Header { name: "Subject".to_owned(), value: text.to_owned() }
}

async fn append(session: &mut Session, mailbox: &str, subject: &str) {
    let (mailbox, message) = (name(mailbox), mail(subject, "text"));
    let appended = session.append(&mailbox, &message, no_flags()).await;
    appended.expect("appended");
}

#[tokio::test(start_paused = true)]
async fn a_mailbox_shows_what_a_search_finds_in_others() {
    let (_world, mut session) = world().await;
    append(&mut session, "INBOX", "lunch").await;
    append(&mut session, "INBOX", "invoice-1").await;
    append(&mut session, "Trash", "invoice-2").await;
    show(&mut session, "Invoices", subject("invoice")).await.expect("accepted");
    assert_eq!(uids_in(&session, "Invoices").await, [1]);
    append(&mut session, "Sent", "invoice-3").await;
    append(&mut session, "INBOX", "dinner").await;
    let shown = mailbox_id(&session, "Invoices").await;
    assert_eq!(uids_in(&session, "Invoices").await, [1, 2]);
    for (number, subject) in [(1, "invoice-1"), (2, "invoice-3")] {
        let content = session.content(shown, uid(number)).await.expect("readable");
        assert_eq!(content, Some(mail(subject, "text")));
    }
    let summary = MailboxRef::Name(name("Invoices"));
    let summary = session.router.mailbox_summary(&session.caller, &summary).await;
    let summary = summary.expect("a response").expect("a small mailbox");
    assert_eq!((summary.mailbox.messages, summary.first_unseen), (2, Some(1)));
}

#[tokio::test(start_paused = true)]
async fn open_session_is_notified_and_keeps_read_messages() {
    let (_world, mut session) = world().await;
    append(&mut session, "INBOX", "one").await;
    let unseen = SearchKey::Not(Box::new(SearchKey::Flag(SystemFlag::Seen)));
    show(&mut session, "Unread", unseen).await.expect("accepted");
    let opened = everything(&session, "Unread").await.mailbox;
    let router = session.router.clone();
    let mut hints = router.watch(&session.caller, Some(opened.id)).await.expect("hints");
    append(&mut session, "INBOX", "two").await;
    assert!(hints.next().await.is_some());
    let read = MessageCommand::Store {
        mailbox: opened.id,
        uids: uids(&[1]),
        operation: FlagOperation::Add,
        flags: flagged(SystemFlag::Seen),
        unchanged_since: None,
    };
    session.change(read).await.expect("stored");
    let news = session.changes(MailboxRef::Id(opened.id), opened.highest_modseq);
    let news = news.await.expect("a response");
    let changed: Vec<u32> = news.changed.iter().map(|state| state.uid.get()).collect();
    assert_eq!((changed, news.mailbox.messages, news.mailbox.unseen), (vec![1, 2], 2, 1));
    assert_eq!(everything(&session, "INBOX").await.mailbox.unseen, 1);
    assert_eq!(uids_in(&session, "Unread").await, [2], "after reopening");
}

#[tokio::test(start_paused = true)]
async fn reader_holds_a_message_until_it_has_been_inactive_for_half_an_hour() {
    let (world, mut reader) = world().await;
    append(&mut reader, "INBOX", "one").await;
    let unseen = SearchKey::Not(Box::new(SearchKey::Flag(SystemFlag::Seen)));
    show(&mut reader, "Unread", unseen).await.expect("accepted");
    let _registered = reader.router.session_notices(&reader.caller).await.expect("subscribed");
    let read = MessageCommand::Store {
        mailbox: everything(&reader, "Unread").await.mailbox.id,
        uids: uids(&[1]),
        operation: FlagOperation::Add,
        flags: flagged(SystemFlag::Seen),
        unchanged_since: None,
    };
    reader.change(read).await.expect("stored");
    for (minutes, expected) in [(0, &[1][..]), (31, &[])] {
        tokio::time::advance(Duration::from_secs(60 * minutes)).await;
        let other = world.session(DEMO, PASSWORD).await.expect("a login");
        assert_eq!(uids_in(&other, "Unread").await, expected, "after {minutes} minutes");
    }
}

/// `facteur salvage` reads a last node in this way.
#[tokio::test(start_paused = true)]
async fn salvage_yields_every_message_once() {
    let (world, mut session) = world().await;
    append(&mut session, "INBOX", "one").await;
    show(&mut session, "All", SearchKey::All).await.expect("accepted");
    assert_eq!(uids_in(&session, "All").await, [1]);
    let stored = world.first_running().node.stored_mailboxes(session.caller.owner).await;
    let stored = stored.expect("a response");
    let messages = stored.iter().map(|mailbox| mailbox.messages.len());
    assert_eq!(messages.sum::<usize>(), 1);
}

/// Only storage nodes may compute a virtual mailbox's content.
#[tokio::test(start_paused = true)]
async fn session_cannot_submit_search_results() {
    let (_world, mut session) = world().await;
    let refresh_result = RefreshResult {
        mailbox: MailboxId(1),
        last: ModSeq(1),
        until: ModSeq(1),
        kind: RefreshKind::Opening,
        sources: BTreeSet::new(),
        found: Vec::new(),
        parser_version: 0,
    };
    let forged = session.change(MessageCommand::RefreshVirtual(refresh_result)).await;
    assert_eq!(forged, Err(StoreError::Unauthorized));
}

/// A replica that meets an entry it cannot read must stop.
#[tokio::test(start_paused = true)]
async fn undecodable_saved_search_is_refused() {
    let (_world, mut session) = world().await;
    let deep = (0..200).fold(SearchKey::All, |key, _| SearchKey::Not(Box::new(key)));
    let refused = show(&mut session, "Deep", deep).await;
    assert!(matches!(refused, Err(StoreError::Limit(_))), "{refused:?}");
    let appended = session.append(&inbox(), &mail("one", "text"), no_flags()).await;
    appended.expect("the group still accepts writes");
}

/// LIST counts the messages of all mailboxes, and must not fail for one.
#[tokio::test(start_paused = true)]
async fn count_is_stale_when_a_message_cannot_be_searched() {
    let (world, mut session) = world().await;
    append(&mut session, "INBOX", "one").await;
    show(&mut session, "Texts", SearchKey::Body("text".to_owned())).await.expect("accepted");
    assert_eq!(uids_in(&session, "Texts").await, [1]);
    append(&mut session, "INBOX", "two").await;
    lose_content(world.first_running());
    let texts = || MailboxRef::Name(name("Texts"));
    let counted = session.changes(texts(), ModSeq::MAX).await.expect("a response");
    assert_eq!(counted.mailbox.messages, 1);
    let opened = session.changes(texts(), ModSeq::ZERO).await;
    assert_eq!(opened, Err(StoreError::ContentUnavailable));
}
