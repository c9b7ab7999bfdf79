use std::collections::BTreeMap;

use simulation::internals::{MailFacts, MessageLocation, Token};

fn location(uid: u32) -> MessageLocation {
    MessageLocation { mailbox: "INBOX", uid_validity: 1, uid }
}

fn found(token: &str, copies: usize) -> BTreeMap<Token, usize> {
    [(token.to_owned(), copies)].into()
}

#[test]
fn acknowledged_message_exists_once_and_unanswered_at_most_once() {
    let mut facts = MailFacts::default();
    facts.sending("a", b"a");
    assert_eq!(facts.compare(&found("a", 1)), [""; 0]);
    assert_eq!(facts.compare(&found("a", 0)), [""; 0]);
    assert_eq!(facts.acknowledged("a", location(1)), Ok(()));
    assert_eq!(facts.compare(&found("a", 0)).len(), 1);
    assert_eq!(facts.compare(&found("a", 2)).len(), 1);
    facts.copying(&[location(1)]);
    assert_eq!(facts.compare(&found("a", 2)), [""; 0]);
    facts.not_copied(&[location(1)]);
    facts.may_be_removed(&[location(1)]);
    assert_eq!(facts.compare(&found("a", 0)), [""; 0]);
    assert_eq!(facts.compare(&found("b", 1)).len(), 1);
}

#[test]
fn uid_identifies_one_message() {
    let mut facts = MailFacts::default();
    assert_eq!(facts.observed(location(1), "a"), Ok(()));
    assert!(facts.observed(location(1), "b").is_err());
    facts.sending("a", b"a");
    assert!(facts.content("a", b"b").is_err());
    assert!(facts.uid_validity("INBOX", 1).is_ok());
    assert!(facts.uid_validity("INBOX", 2).is_err());
}
