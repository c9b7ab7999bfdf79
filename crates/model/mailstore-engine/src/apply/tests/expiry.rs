//! Auto-expunge.

use std::time::Duration;

use super::*;
use mailstore::command::Expire;

#[test]
fn oldest_messages_expire_regardless_of_flags() {
    let mut fixture = Fixture::new();
    fixture.fill("Sent", 2);
    let later = START.after(Duration::from_secs(3600));
    fixture.time = later;
    fixture.fill("Sent", 2);
    let sent = fixture.id("Sent");
    let expired = |fixture: &Fixture, special_use, time| {
        read::expired_mailboxes(&fixture.rows, &[(special_use, time)]).expect("intact rows")
    };
    assert!(expired(&fixture, SpecialUse::SENT, START).is_empty());
    assert!(expired(&fixture, SpecialUse::TRASH, later).is_empty());
    assert_eq!(expired(&fixture, SpecialUse::SENT, later), [(sent, later)]);
    let first = read::saved_before(&fixture.rows, sent, later, 1).expect("intact rows");
    assert_eq!(first, uids(&[1]));
    let gone =
        fixture.run(Command::Message(MessageCommand::Expire(Expire { mailbox: sent, saved_before: later })));
    assert!(matches!(gone, Ok(Reply::Expunged(expunged)) if expunged.uids == uids(&[1, 2])));
    assert!(expired(&fixture, SpecialUse::SENT, later).is_empty());
    assert_eq!(fixture.find("Sent").expect("Sent").messages, 2);
    let usage = read::quota(&fixture.rows).expect("intact rows").expect("an account").usage;
    assert_eq!(usage.messages, 2);
}
