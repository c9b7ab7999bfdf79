//! The rules of entries with a policy, beside those of entries without one.

use mailstore::flags::KEYWORDS_MAX;
use mailstore::transfer::{NewTransfer, TransferCommand, TransferKind};

use super::*;

fn with_policy() -> Fixture {
    let special_names = vec![(name("Trash"), SpecialUse::TRASH), (name("Sent"), SpecialUse::SENT)];
    Fixture { policy: Some(EntryPolicy { special_names, ..EntryPolicy::default() }), ..Fixture::new() }
}

fn holder(fixture: &Fixture, special_use: SpecialUse) -> Option<String> {
    let mut names = fixture.names().into_iter();
    names.find(|name| fixture.find(name).unwrap().special_use.contains(special_use))
}

fn keywords_of(fixture: &Fixture, mailbox: &str, uid: u32) -> Vec<String> {
    let mailbox = fixture.find(mailbox).unwrap();
    let states = read::states(&fixture.rows, mailbox.id, &uids(&[uid])).unwrap();
    let keywords = mailbox.named_flags(states[0].flags).keywords;
    keywords.iter().map(ToString::to_string).collect()
}

/// Gives Sent one message that uses every place in the keyword table.
fn fill_table(fixture: &mut Fixture) {
    let names: Vec<String> = (0..KEYWORDS_MAX).map(|number| format!("k{number}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    fixture.append("Sent", vec![message(1, flags(&[], &names))]).unwrap();
}

#[test]
fn special_use_follows_the_configured_name() {
    let mut fixture = with_policy();
    fixture.delete("Sent").unwrap();
    fixture.create("Sent/2024").unwrap();
    assert_eq!(holder(&fixture, SpecialUse::SENT).as_deref(), Some("Sent"));
    fixture.rename("Sent", "Trash").unwrap();
    assert_eq!(fixture.find("Trash").unwrap().special_use, SpecialUse::TRASH);
    fixture.rename("Trash", "Keep").unwrap();
    assert_eq!(holder(&fixture, SpecialUse::TRASH), None);
    fixture.policy = None;
    fixture.create("Trash").unwrap();
    assert_eq!(holder(&fixture, SpecialUse::TRASH), None);
}

#[test]
fn special_use_of_another_name_stays_until_its_mailbox_is_deleted() {
    let mut fixture = with_policy();
    let (name, special_use) = (name("Papierkorb"), SpecialUse::TRASH);
    fixture.mailbox_command(MailboxCommand::Create { name, special_use }).unwrap();
    fixture.create("Trash").unwrap();
    fixture.rename("Papierkorb", "Bin").unwrap();
    assert_eq!(holder(&fixture, special_use).as_deref(), Some("Bin"));
    fixture.delete("Bin").unwrap();
    assert_eq!(holder(&fixture, special_use).as_deref(), Some("Trash"));
}

#[test]
fn only_keywords_in_use_count() {
    let mut fixture = with_policy();
    fill_table(&mut fixture);
    let with = |keyword| message(1, flags(&[], &[keyword]));
    fixture.append("INBOX", vec![with("$Forwarded")]).unwrap();
    assert_eq!(fixture.copy("INBOX", &[1], "Sent"), Err(Rejection::TooManyKeywords));
    fixture.store("Sent", &[1], FlagOperation::Replace, flags(&[], &["k0", "k2"]));

    let policy = fixture.policy.take();
    assert_eq!(fixture.copy("INBOX", &[1], "Sent"), Err(Rejection::TooManyKeywords));
    fixture.policy = policy;

    // No place is given away twice in one entry, including that of a keyword that comes back into use.
    fixture.append("Sent", vec![with("k1"), with("a"), with("b"), with("k3")]).unwrap();
    fixture.r#move("INBOX", &[1], "Sent");
    fixture.store("Sent", &[2], FlagOperation::Add, flags(&[], &["c"]));
    let found = [1, 2, 3, 4, 5, 6].map(|uid| keywords_of(&fixture, "Sent", uid).join(" "));
    assert_eq!(found, ["k0 k2", "k1 c", "a", "b", "k3", "$Forwarded"]);
}

#[test]
fn delivery_drops_a_keyword_that_does_not_fit() {
    let mut fixture = with_policy();
    fill_table(&mut fixture);
    let delivery = NewDelivery {
        copies: vec![DeliveredCopy {
            mailbox: name("Sent"),
            message: message(1, flags(&[], &["new", "k7"])),
            create: false,
        }],
        ..NewDelivery::default()
    };
    fixture.run(Command::Message(MessageCommand::Deliver(delivery))).unwrap();
    assert_eq!(keywords_of(&fixture, "Sent", 2), ["k7"]);
}

/// RFC 9051 §6.4.7.
#[test]
fn copy_that_requires_all_messages_copies_none_if_one_is_gone() {
    let mut fixture = with_policy();
    let mailbox = fixture.fill("INBOX", 2).mailbox;
    let within = Command::Message(MessageCommand::Copy {
        mailbox,
        uids: uids(&[1, 2, 3]),
        target: name("Sent"),
        trash_allowance: QuotaUsage::default(),
        requires_all: true,
    });
    let across = Command::Transfer(TransferCommand::Begin(NewTransfer {
        kind: TransferKind::Copy,
        mailbox,
        uids: uids(&[1, 2, 3]),
        to: AccountId([3; 16]),
        target: name("Sent"),
        sender: Some(ID),
        requires_all: true,
    }));
    for command in [within.clone(), across] {
        assert_eq!(fixture.run(command), Err(Rejection::NoSuchMessage));
    }
    assert_eq!(fixture.find("Sent").unwrap().messages, 0);
    // Older replicas do not know the field.
    fixture.policy = None;
    fixture.run(within).unwrap();
    assert_eq!(fixture.find("Sent").unwrap().messages, 2);
}

#[test]
fn keywords_do_not_prevent_a_move_to_trash() {
    let mut fixture = with_policy();
    fill_table(&mut fixture);
    fixture.rename("Sent", "Trash").unwrap();
    fixture.append("INBOX", vec![message(1, flags(&[], &["new", "k7"]))]).unwrap();
    fixture.r#move("INBOX", &[1], "Trash");
    assert_eq!(keywords_of(&fixture, "Trash", 2), ["k7"]);
}

#[test]
fn stale_subscriptions_leave_room_for_existing_mailboxes() {
    let mut fixture = with_policy();
    fixture.create("New").unwrap();
    let mut subscribe = |text: &str| {
        fixture.mailbox_command(MailboxCommand::Subscribe { name: name(text), subscribed: true })
    };
    assert!((0..=mailstore::limits::SUBSCRIPTIONS_MAX).any(|number| subscribe(&number.to_string()).is_err()));
    assert_eq!(subscribe("New"), Ok(Reply::Done));
}
