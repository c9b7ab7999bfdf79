//! Virtual mailboxes, with a minimal search implementation.

use std::collections::BTreeSet;

use super::*;
use mailstore::annotation::{Annotate, EntryDepth};
use mailstore::message::MessageState;
use mailstore::search::{SearchKey, SearchProgram};
use mailstore::virtual_mailbox::{
    RefreshKind, RefreshOptions, RefreshResult, SavedSearch, SearchChange, SearchedMailboxes,
};

/// A message identified by its number, which is also its date.
fn mail(number: u8) -> NewMessage {
    let mut mail = message(10, flags(&[], &[]));
    mail.email_id = EmailId([number; 12]);
    mail.internal_date.seconds = i64::from(number);
    mail
}

fn all() -> SavedSearch {
    SavedSearch { key: SearchKey::All, mailboxes: Vec::new() }
}

fn unseen() -> SavedSearch {
    SavedSearch { key: SearchKey::Not(Box::new(SearchKey::Flag(SystemFlag::Seen))), mailboxes: Vec::new() }
}

fn matches(program: &SearchProgram, state: &MessageState) -> bool {
    program.within.contains(state.uid)
        && match &program.key {
            SearchKey::All | SearchKey::Younger { .. } => true,
            SearchKey::Not(_) => !state.flags.has(SystemFlag::Seen),
            SearchKey::Body(_) => state.uid.get() > 1,
            other => panic!("{other:?}"),
        }
}

impl Fixture {
    fn set_search(&mut self, text: &str, search: SearchChange) -> Result<Reply, Rejection> {
        self.mailbox_command(MailboxCommand::Annotate(Annotate {
            mailbox: Some(name(text)),
            user: ID,
            changes: Vec::new(),
            special_use: None,
            search: Some(search),
        }))
    }

    /// Creates a virtual mailbox.
    fn show(&mut self, text: &str, search: SavedSearch) {
        self.create(text).expect("a new name");
        let shown = self.set_search(text, SearchChange::Show(search));
        assert_eq!(shown, Ok(Reply::Done));
    }

    fn states(&self, mailbox: MailboxId) -> Vec<MessageState> {
        let changes = read::changes(&self.rows, &MailboxRef::Id(mailbox), ModSeq::ZERO);
        changes.expect("intact rows").expect("a mailbox").changed
    }

    /// Evaluates the refresh plan, as storage nodes do.
    fn evaluate(&self, text: &str, options: impl Into<RefreshOptions>) -> Option<RefreshResult> {
        let refresh_plan = read::refresh_plan(&self.rows, self.id(text), options).expect("intact rows")?;
        let matching = refresh_plan.source_changes.iter().map(|source_changes| {
            let (program, states) =
                (refresh_plan.search_program(source_changes, 0), self.states(source_changes.mailbox));
            let matching = states.iter().filter(|state| matches(&program, state));
            matching.map(|state| state.uid).collect()
        });
        let matching = matching.collect();
        refresh_plan.finish(matching)
    }

    /// Refreshes a virtual mailbox and returns whether that needed an entry.
    fn refresh(&mut self, text: &str, options: impl Into<RefreshOptions>) -> bool {
        let Some(refresh_result) = self.evaluate(text, options) else {
            return false;
        };
        let done = self.run(Command::Message(MessageCommand::RefreshVirtual(refresh_result)));
        assert_eq!(done, Ok(Reply::Done));
        true
    }

    /// Returns the UIDs and numbers of the messages in a mailbox.
    fn mails(&self, text: &str) -> Vec<(u32, u8)> {
        let all = UidSet::range(Uid::MIN, Uid::MAX);
        let records = read::messages(&self.rows, self.id(text), &all, usize::MAX).expect("intact rows");
        let states: BTreeSet<Uid> = self.states(self.id(text)).iter().map(|state| state.uid).collect();
        let present = records.iter().filter(|record| states.contains(&record.uid));
        present.map(|record| (record.uid.get(), record.email_id.0[0])).collect()
    }

    fn has(&self, text: &str, uid: u32, flag: SystemFlag) -> bool {
        let states = self.states(self.id(text));
        let state = states.iter().find(|state| state.uid.get() == uid);
        state.expect("a message").flags.has(flag)
    }
}

#[test]
fn messages_get_uids_in_match_order() {
    let mut fixture = Fixture::new();
    fixture.create("a").expect("a new name");
    fixture.append("INBOX", vec![mail(3)]).expect("within limits");
    fixture.append("a", vec![mail(2), mail(4)]).expect("within limits");
    fixture.show("All", all());
    assert!(fixture.refresh("All", RefreshKind::Opening));
    assert_eq!(fixture.mails("All"), [(1, 2), (2, 3), (3, 4)]);
    assert!(!fixture.refresh("All", RefreshKind::Opening), "nothing has changed");
    fixture.append("INBOX", vec![mail(1)]).expect("within limits");
    assert!(fixture.refresh("All", RefreshKind::Polling));
    assert_eq!(fixture.mails("All"), [(1, 2), (2, 3), (3, 4), (4, 1)]);
    let shown = fixture.find("All").expect("exists");
    assert_eq!((shown.messages, shown.unseen, shown.recent), (4, 4, 0));
    // A message moved between source mailboxes keeps its UID.
    fixture.r#move("INBOX", &[1], "a");
    assert!(fixture.refresh("All", RefreshKind::Polling));
    assert_eq!(fixture.mails("All"), [(1, 2), (2, 3), (3, 4), (4, 1)]);
    fixture.store("All", &[2], FlagOperation::Add, flags(&[SystemFlag::Flagged], &[]));
    assert!(fixture.has("a", 3, SystemFlag::Flagged));
}

#[test]
fn flags_mirror_source_message() {
    let mut fixture = Fixture::new();
    fixture.append("INBOX", vec![mail(1), mail(2)]).expect("within limits");
    fixture.show("All", all());
    fixture.refresh("All", RefreshKind::Opening);
    let stored = fixture.store("All", &[1], FlagOperation::Add, flags(&[SystemFlag::Seen], &["$Work"]));
    assert_eq!(stored.changed, uids(&[1]));
    let (inbox, shown) = (fixture.find("INBOX").unwrap(), fixture.find("All").unwrap());
    assert_eq!((inbox.unseen, shown.unseen), (1, 1));
    assert_eq!((inbox.highest_modseq, shown.highest_modseq), (stored.modseq, stored.modseq));
    assert_eq!(inbox.keywords, shown.keywords);
    assert!(!fixture.refresh("All", RefreshKind::Polling), "the virtual mailbox already has the change");
    fixture.store("INBOX", &[2], FlagOperation::Add, flags(&[SystemFlag::Flagged], &[]));
    // RFC 7162 §3.1.3: a change in the source mailbox counts as a change here.
    let since = Some(stored.modseq);
    let late = fixture.store_since(("All", since), &[2], FlagOperation::Add, flags(&[SystemFlag::Seen], &[]));
    assert_eq!(late.expect("accepted").modified, uids(&[2]));
    assert!(fixture.refresh("All", RefreshKind::Polling));
    assert!(fixture.has("All", 2, SystemFlag::Flagged));
    assert!(fixture.find("All").unwrap().highest_modseq > stored.modseq);
}

#[test]
fn non_matching_messages_stay_until_next_open() {
    let mut fixture = Fixture::new();
    fixture.append("INBOX", vec![mail(1), mail(2)]).expect("within limits");
    fixture.show("Unread", unseen());
    fixture.refresh("Unread", RefreshKind::Opening);
    let seen = || flags(&[SystemFlag::Seen], &[]);
    fixture.store("Unread", &[1], FlagOperation::Add, seen());
    fixture.refresh("Unread", RefreshKind::Polling);
    assert_eq!(fixture.mails("Unread"), [(1, 1), (2, 2)]);
    assert!(fixture.refresh("Unread", RefreshKind::Opening));
    assert_eq!(fixture.mails("Unread"), [(2, 2)]);
    assert_eq!(fixture.mails("INBOX"), [(1, 1), (2, 2)]);
    // When it matches again, it gets a new UID.
    fixture.store("INBOX", &[1], FlagOperation::Remove, seen());
    assert!(fixture.refresh("Unread", RefreshKind::Polling));
    assert_eq!(fixture.mails("Unread"), [(2, 2), (3, 1)]);
}

#[test]
fn time_dependent_search_is_reevaluated_on_open() {
    let mut fixture = Fixture::new();
    fixture.limit_mailboxes(None);
    let messages = (0..100).map(mail).collect();
    fixture.append("INBOX", messages).expect("within limits");
    let key = SearchKey::Younger { seconds: 60, now: 0 };
    let mailboxes = vec![SearchedMailboxes::Subscribed];
    fixture.show("New", SavedSearch { key, mailboxes });
    assert!(fixture.refresh("New", RefreshKind::Opening));
    let again = read::refresh_plan(&fixture.rows, fixture.id("New"), RefreshKind::Opening);
    let again = again.expect("intact rows").expect("time has passed");
    let evaluate: Vec<u64> =
        again.source_changes.iter().map(|source_changes| source_changes.messages.len()).collect();
    assert_eq!((evaluate, again.has_changes()), (vec![100], false));
    assert!(!fixture.refresh("New", RefreshKind::Opening), "there is nothing to commit");
    // A newly subscribed mailbox is searched immediately.
    fixture.create("a").expect("a new name");
    fixture.append("a", vec![mail(100)]).expect("within limits");
    assert!(!fixture.refresh("New", RefreshKind::Polling));
    let subscribed = fixture.mailbox_command(MailboxCommand::Subscribe { name: name("a"), subscribed: true });
    assert_eq!(subscribed, Ok(Reply::Done));
    assert!(fixture.refresh("New", RefreshKind::Polling));
    assert_eq!(fixture.mails("New").last(), Some(&(101, 100)));
}

#[test]
fn expunge_move_and_copy_act_on_source_messages() {
    let mut fixture = Fixture::new();
    fixture.create("a").expect("a new name");
    let messages = (1..=5).map(mail).collect();
    fixture.append("INBOX", messages).expect("within limits");
    fixture.show("All", all());
    fixture.refresh("All", RefreshKind::Opening);
    assert_eq!(fixture.usage(), (5, 50), "they are counted once");
    let deleted = || flags(&[SystemFlag::Deleted], &[]);
    // The virtual mailbox has not been refreshed since.
    fixture.store("INBOX", &[1], FlagOperation::Add, deleted());
    assert_eq!(fixture.expunge("All").uids, uids(&[1]));
    assert_eq!(fixture.mails("INBOX"), [(2, 2), (3, 3), (4, 4), (5, 5)]);
    let moved = fixture.r#move("All", &[2, 3], "a");
    assert_eq!((moved.source, moved.uids), (uids(&[2, 3]), uids(&[1, 2])));
    assert_eq!(fixture.mails("INBOX"), [(4, 4), (5, 5)]);
    assert_eq!(fixture.mails("All"), [(4, 4), (5, 5)]);
    assert_eq!(fixture.usage(), (4, 40));
    fixture.store("INBOX", &[4], FlagOperation::Add, deleted());
    fixture.expunge("INBOX");
    let copied = fixture.copy("All", &[4, 5], "a").expect("accepted");
    assert_eq!((copied.source, copied.uids), (uids(&[5]), uids(&[3])));
    assert!(fixture.refresh("All", RefreshKind::Polling));
    let here = [(5, 5), (6, 2), (7, 3), (8, 5)];
    assert_eq!(fixture.mails("All"), here);
    let mut blobs = 0;
    read::live_blobs(&fixture.rows, &mut |_| blobs += 1).expect("intact rows");
    // Four that exist, and four that were just removed from real mailboxes.
    assert_eq!(blobs, 8);
}

/// Together, the source mailboxes have more keywords than one table holds.
#[test]
fn move_keeps_keywords_that_overflow_virtual_table() {
    let mut fixture = Fixture::new();
    fixture.create("a").expect("a new name");
    fixture.create("b").expect("a new name");
    let keywords =
        |letter: char| -> Vec<String> { (0..70).map(|number| format!("{letter}{number}")).collect() };
    for letter in ['a', 'b'] {
        let named = keywords(letter);
        let named: Vec<&str> = named.iter().map(String::as_str).collect();
        let mut tagged = mail(1);
        tagged.flags = flags(&[], &named);
        fixture.append(&letter.to_string(), vec![tagged]).expect("within limits");
    }
    fixture.show("All", all());
    fixture.refresh("All", RefreshKind::Opening);
    assert_eq!(fixture.find("All").expect("exists").keywords.len(), 120);
    fixture.r#move("All", &[2], "Sent");
    let sent = fixture.find("Sent").expect("exists");
    let names: Vec<&str> = sent.keywords.iter().map(Keyword::as_str).collect();
    assert_eq!(names, keywords('b'));
    let state = fixture.states(sent.id).pop().expect("a message");
    assert_eq!(state.flags.keyword_indexes().count(), 70);
}

#[test]
fn virtual_mailboxes_per_account_are_bounded() {
    use mailstore::limits::VIRTUAL_MAILBOXES_MAX;
    let mut fixture = Fixture::new();
    for number in 0..VIRTUAL_MAILBOXES_MAX {
        fixture.show(&format!("v{number}"), all());
    }
    fixture.create("more").expect("a new name");
    let more = |fixture: &mut Fixture| fixture.set_search("more", SearchChange::Show(all()));
    assert_eq!(more(&mut fixture), Err(Rejection::TooManyMailboxes));
    let other = fixture.set_search("v0", SearchChange::Show(unseen()));
    assert_eq!(other, Ok(Reply::Done));
    fixture.delete("v0").expect("deleted");
    assert_eq!(more(&mut fixture), Ok(Reply::Done));
}

#[test]
fn virtual_mailbox_rejects_appends_and_sharing() {
    use mailstore::rights::{GrantChange, Grantee, Rights};
    let mut fixture = Fixture::new();
    fixture.append("INBOX", vec![mail(1)]).expect("within limits");
    fixture.show("All", all());
    fixture.refresh("All", RefreshKind::Opening);
    let refused = Rejection::VirtualMailbox;
    assert_eq!(fixture.append("All", vec![mail(2)]), Err(refused.clone()));
    assert_eq!(fixture.copy("INBOX", &[1], "All"), Err(refused.clone()));
    let check = read::check_append(&fixture.rows, &name("All"), 1);
    assert_eq!(check, Ok(Err(refused.clone())));
    let grant = MailboxCommand::Grant(GrantChange {
        mailbox: name("All"),
        to: Grantee::Anyone,
        denied: false,
        removed: Rights::NONE,
        added: Rights::READ,
    });
    assert_eq!(fixture.mailbox_command(grant), Err(refused));
    let show = || SearchChange::Show(all());
    assert_eq!(fixture.set_search("INBOX", show()), Err(Rejection::Inbox));
    fixture.append("Sent", vec![mail(2)]).expect("within limits");
    assert_eq!(fixture.set_search("Sent", show()), Err(Rejection::MailboxHasMessages));
}

#[test]
fn removing_virtual_mailbox_keeps_source_messages() {
    let mut fixture = Fixture::new();
    fixture.create("a").expect("a new name");
    fixture.append("INBOX", vec![mail(1)]).expect("within limits");
    fixture.append("a", vec![mail(2), mail(3)]).expect("within limits");
    fixture.show("All", all());
    fixture.refresh("All", RefreshKind::Opening);
    fixture.delete("a").expect("deleted");
    assert_eq!(fixture.usage(), (1, 10));
    assert!(fixture.refresh("All", RefreshKind::Polling));
    assert_eq!(fixture.mails("All"), [(1, 1)]);
    // A different search assigns new UIDs; the same search changes nothing.
    let inbox = SearchedMailboxes::Named(vec![name("INBOX")], EntryDepth::Entry);
    let other = SavedSearch { mailboxes: vec![inbox], ..all() };
    for _ in 0..2 {
        let shown = fixture.set_search("All", SearchChange::Show(other.clone()));
        assert_eq!(shown, Ok(Reply::Done));
        fixture.refresh("All", RefreshKind::Opening);
        assert_eq!(fixture.mails("All"), [(4, 1)]);
    }
    let ended = fixture.set_search("All", SearchChange::Remove);
    assert_eq!(ended, Ok(Reply::Done));
    assert!(fixture.mails("All").is_empty());
    fixture.append("All", vec![mail(5)]).expect("an ordinary mailbox");
    fixture.set_search("All", SearchChange::Remove).expect("accepted");
    assert_eq!(fixture.mails("All"), [(5, 5)]);
    fixture.delete("All").expect("deleted");
    assert_eq!(fixture.usage(), (1, 10));
}

/// Two concurrent refreshes find the same changes, and only one may commit them.
#[test]
fn stale_refresh_is_a_no_op() {
    let mut fixture = Fixture::new();
    fixture.append("INBOX", vec![mail(1)]).expect("within limits");
    fixture.show("Unread", unseen());
    let slow = fixture.evaluate("Unread", RefreshKind::Opening).expect("news");
    fixture.store("INBOX", &[1], FlagOperation::Add, flags(&[SystemFlag::Seen], &[]));
    fixture.append("INBOX", vec![mail(2)]).expect("within limits");
    assert!(fixture.refresh("Unread", RefreshKind::Opening));
    let before = fixture.find("Unread");
    let done = fixture.run(Command::Message(MessageCommand::RefreshVirtual(slow)));
    assert_eq!((done, fixture.find("Unread")), (Ok(Reply::Done), before));
    assert_eq!(fixture.mails("Unread"), [(1, 2)]);
}

#[test]
fn opening_keeps_messages_that_stopped_matching_after_another_session_opened() {
    let mut fixture = Fixture::new();
    fixture.append("INBOX", vec![mail(1), mail(2), mail(3)]).expect("within the quota");
    fixture.show("Unread", unseen());
    fixture.refresh("Unread", RefreshKind::Opening);
    let seen = flags(&[SystemFlag::Seen], &[]);
    let opened = fixture.store("Unread", &[1], FlagOperation::Add, seen.clone()).modseq;
    fixture.store("Unread", &[2], FlagOperation::Add, seen);
    let beside_reader = RefreshOptions { held_after: Some(opened), ..RefreshKind::Opening.into() };
    assert!(fixture.refresh("Unread", beside_reader));
    assert_eq!(fixture.mails("Unread"), [(2, 2), (3, 3)]);
    assert!(!fixture.refresh("Unread", beside_reader), "holding takes no entries");
    assert!(fixture.refresh("Unread", RefreshKind::Opening));
    assert_eq!(fixture.mails("Unread"), [(3, 3)]);
}

#[test]
fn new_parser_version_evaluates_a_text_search_again_once() {
    let mut fixture = Fixture::new();
    fixture.append("INBOX", vec![mail(1), mail(2)]).expect("within the quota");
    let key = SearchKey::Body("text".to_owned());
    fixture.show("Found", SavedSearch { key, ..unseen() });
    // The old parser found the wrong message.
    let refresh_plan = read::refresh_plan(&fixture.rows, fixture.id("Found"), RefreshKind::Opening);
    let refresh_result = refresh_plan.expect("intact rows").and_then(|all| all.finish(vec![uids(&[1])]));
    let command = MessageCommand::RefreshVirtual(refresh_result.expect("a match"));
    assert_eq!(fixture.run(Command::Message(command)), Ok(Reply::Done));
    assert!(!fixture.refresh("Found", RefreshKind::Opening));
    let parser = |parser_version| RefreshOptions { parser_version, ..RefreshKind::Opening.into() };
    assert!(fixture.refresh("Found", parser(3)));
    assert_eq!(fixture.mails("Found"), [(2, 2)]);
    assert!(!fixture.refresh("Found", parser(3)) && !fixture.refresh("Found", parser(2)));
}

#[test]
fn refresh_reads_as_many_rows_among_many_mailboxes() {
    let reads = |count: u32| {
        let mut fixture = Fixture::with_seen(0, true);
        for number in 0..count {
            fixture.create(&format!("F{number}")).expect("a new name");
        }
        fixture.show("Everything", all());
        fixture.append("F1", vec![mail(1)]).expect("accepted");
        assert!(fixture.refresh("Everything", RefreshKind::Opening));
        fixture.append("F2", vec![mail(2)]).expect("accepted");
        let id = fixture.id("Everything");
        let reads = fixture.reads_of_query(|rows| {
            assert!(read::refresh_plan(rows, id, RefreshKind::Polling).expect("intact rows").is_some());
        });
        assert!(fixture.refresh("Everything", RefreshKind::Polling));
        fixture.create("New").expect("a new name");
        fixture.append("New", vec![mail(3)]).expect("accepted");
        assert!(fixture.refresh("Everything", RefreshKind::Polling));
        assert_eq!(fixture.mails("Everything"), [(1, 1), (2, 2), (3, 3)]);
        reads
    };
    assert_eq!(reads(40), reads(400));
}
