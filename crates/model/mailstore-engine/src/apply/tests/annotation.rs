//! Annotations.

use bytes::Bytes;

use super::*;
use mailstore::annotation::{
    Annotate, Annotation, AnnotationChange, AnnotationQuery, AnnotationScope, EntryDepth, EntryName,
};
use mailstore::limits::{ANNOTATION_BYTES_MAX, ANNOTATIONS_BYTES_MAX};

const COMMENT: &str = "/private/comment";
const SHARED: &str = "/shared/comment";
const OTHER_USER: AccountId = AccountId([8; 16]);

fn annotate(mailbox: Option<&str>, changes: &[(&str, Option<&str>)]) -> Annotate {
    let change = |(entry, value): &(&str, Option<&str>)| AnnotationChange {
        entry: EntryName::parse(entry).expect("an entry"),
        value: value.map(|value| Bytes::copy_from_slice(value.as_bytes())),
    };
    Annotate {
        mailbox: mailbox.map(name),
        user: ID,
        changes: changes.iter().map(change).collect(),
        special_use: None,
        search: None,
    }
}

impl Fixture {
    fn annotate(&mut self, annotate: Annotate) -> Result<Reply, Rejection> {
        self.mailbox_command(MailboxCommand::Annotate(annotate))
    }

    fn set(&mut self, mailbox: Option<&str>, entry: &str, value: Option<&str>) -> Result<Reply, Rejection> {
        self.annotate(annotate(mailbox, &[(entry, value)]))
    }

    /// Returns all annotations of a mailbox, or of the server, that a user sees.
    fn annotations(&self, user: AccountId, mailbox: Option<&str>) -> Vec<(String, String)> {
        let query = AnnotationQuery {
            scope: mailbox.map_or(AnnotationScope::Server, |text| AnnotationScope::Mailbox(name(text))),
            entries: ["/private", "/shared"].into_iter().filter_map(EntryName::parse).collect(),
            depth: EntryDepth::All,
        };
        let found = read::annotations(&self.rows, user, &query).expect("intact rows");
        let text = |Annotation { entry, value, .. }: &Annotation| {
            (entry.as_str().to_owned(), String::from_utf8_lossy(value).into_owned())
        };
        found.expect("the mailbox").iter().map(text).collect()
    }
}

fn pair(entry: &str, value: &str) -> (String, String) {
    (entry.to_owned(), value.to_owned())
}

/// RFC 5464 §3.3: private entries are visible only to their author.
#[test]
fn private_entries_are_per_user_and_shared_entries_are_not() {
    let mut fixture = Fixture::new();
    let mine = annotate(Some("Sent"), &[(COMMENT, Some("mine")), (SHARED, Some("ours"))]);
    let theirs = Annotate { user: OTHER_USER, ..annotate(Some("Sent"), &[(COMMENT, Some("theirs"))]) };
    for change in [mine, theirs] {
        assert_eq!(fixture.annotate(change), Ok(Reply::Done));
    }
    let shared = pair(SHARED, "ours");
    assert_eq!(fixture.annotations(ID, Some("Sent")), [shared.clone(), pair(COMMENT, "mine")]);
    assert_eq!(fixture.annotations(OTHER_USER, Some("Sent")), [shared, pair(COMMENT, "theirs")]);
    assert!(fixture.annotations(ID, None).is_empty());
}

/// RFC 5464 §4.1: annotations follow a renamed mailbox, are copied when INBOX is renamed, and are deleted with the
/// mailbox.
#[test]
fn annotations_stay_with_their_mailbox() {
    let mut fixture = Fixture::new();
    fixture.create("a").expect("a new name");
    for mailbox in ["a", "INBOX"] {
        fixture.set(Some(mailbox), COMMENT, Some(mailbox)).expect("accepted");
    }
    fixture.rename("a", "b").expect("renamed");
    fixture.rename("INBOX", "old").expect("renamed");
    assert_eq!(fixture.annotations(ID, Some("b")), [pair(COMMENT, "a")]);
    for mailbox in ["INBOX", "old"] {
        assert_eq!(fixture.annotations(ID, Some(mailbox)), [pair(COMMENT, "INBOX")]);
    }
    fixture.delete("b").expect("deleted");
    fixture.create("b").expect("a free name");
    assert!(fixture.annotations(ID, Some("b")).is_empty());
}

/// RFC 5464 §4.3.
#[test]
fn all_entries_are_set_or_none() {
    let mut fixture = Fixture::new();
    let large = "x".repeat(ANNOTATION_BYTES_MAX + 1);
    let refused = annotate(None, &[(COMMENT, Some("x")), (SHARED, Some(&large))]);
    assert_eq!(fixture.annotate(refused), Err(Rejection::AnnotationTooLarge));
    assert!(fixture.annotations(ID, None).is_empty());
    let missing = fixture.set(Some("missing"), COMMENT, Some("x"));
    assert_eq!(missing, Err(Rejection::NoSuchMailbox));
    let largest = &large[1..];
    assert!(fixture.set(None, COMMENT, Some(largest)).is_ok());
    assert!(fixture.set(None, COMMENT, None).is_ok());
    assert!(fixture.annotations(ID, None).is_empty());
}

#[test]
fn annotation_space_is_bounded_and_released() {
    let mut fixture = Fixture::new();
    let value = "x".repeat(ANNOTATION_BYTES_MAX);
    let capacity = ANNOTATIONS_BYTES_MAX / ANNOTATION_BYTES_MAX as u64;
    fixture.create("a").expect("a new name");
    let set = |fixture: &mut Fixture, number: u64| {
        let entry = format!("/shared/vendor/x/{number}");
        fixture.set(Some("a"), &entry, Some(&value))
    };
    // Names count towards the limit too.
    for number in 1..capacity {
        assert_eq!(set(&mut fixture, number), Ok(Reply::Done), "{number}");
    }
    assert_eq!(set(&mut fixture, capacity), Err(Rejection::TooManyAnnotations));
    assert_eq!(set(&mut fixture, 1), Ok(Reply::Done), "replaces an existing entry");
    fixture.delete("a").expect("deleted");
    fixture.create("a").expect("a free name");
    assert_eq!(set(&mut fixture, capacity), Ok(Reply::Done));
}

/// RFC 7162 §3.2. Watchers of annotations resync everything on a tree event.
#[test]
fn annotation_raises_mailbox_modseq() {
    let mut fixture = Fixture::new();
    let sent = fixture.find("Sent").expect("exists");
    let mut hints = |mailbox: Option<&str>| {
        let change = annotate(mailbox, &[(COMMENT, Some("x"))]);
        let entry = fixture.entry(Command::Mailbox(MailboxCommand::Annotate(change)));
        fixture.apply(&entry).events
    };
    let changed =
        Event::MailboxChanged { account: ID, mailbox: sent.id, modseq: ModSeq(sent.highest_modseq.0 + 1) };
    let tree = Event::TreeChanged { account: ID };
    assert_eq!(hints(Some("Sent")), [changed, tree]);
    assert_eq!(hints(None), [tree]);
    let annotated = fixture.find("Sent").expect("exists");
    assert_eq!(annotated.highest_modseq, ModSeq(sent.highest_modseq.0 + 1));
    let inbox = fixture.find("INBOX").expect("exists");
    assert!(inbox.highest_modseq < annotated.highest_modseq);
}

/// RFC 6154 §4: the same rule applies as for CREATE.
#[test]
fn special_use_can_be_set_on_existing_mailbox() {
    let mut fixture = Fixture::new();
    fixture.create("a").expect("a new name");
    let set_special_use = |mailbox: &str, special_use| Annotate {
        special_use: Some(special_use),
        ..annotate(Some(mailbox), &[])
    };
    let taken = fixture.annotate(set_special_use("a", SpecialUse::SENT));
    assert_eq!(taken, Err(Rejection::SpecialUseTaken));
    for (mailbox, special_use) in [("Sent", SpecialUse::NONE), ("a", SpecialUse::SENT)] {
        assert_eq!(fixture.annotate(set_special_use(mailbox, special_use)), Ok(Reply::Done));
        assert_eq!(fixture.find(mailbox).expect("exists").special_use, special_use);
    }
    let again = MailboxCommand::Create { name: name("b"), special_use: SpecialUse::SENT };
    assert_eq!(fixture.mailbox_command(again), Err(Rejection::SpecialUseTaken));
}
