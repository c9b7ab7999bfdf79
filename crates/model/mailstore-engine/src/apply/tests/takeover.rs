//! What a takeover does about bodies and queued mail that have not arrived.

mod kept_caches;
mod model;

use std::time::Duration;

use mailstore::border::AccountMarks;
use mailstore::numbering::NumberingCommand;
use mailstore::outgoing::{OutgoingCommand, OutgoingMail, OutgoingNumber, OutgoingRecipient, SalvageOrigin};
use mailstore::policy::ClockTrust;
use mailstore::ports::{DeliveryContent, StoredBlob};
use mailstore::script::TrackingKey;

use super::*;

impl Fixture {
    fn number(&mut self, command: NumberingCommand) {
        self.run(Command::Account(AccountCommand::Numbering(command))).expect("applied");
    }

    fn has_mark(&self, mark: AccountMarks) -> bool {
        let account = read::account(&self.rows).expect("intact rows");
        account.expect("an account").marks.has(mark)
    }
}

fn take_over(fixture: &mut Fixture, clock: Option<ClockTrust>, missing: &[u8]) {
    fixture.policy = Some(EntryPolicy { clock, ..EntryPolicy::default() });
    fixture.time = fixture.time.after(Duration::from_hours(2));
    let blobs = missing.iter().map(|number| BlobId([*number; 32])).collect();
    for command in [NumberingCommand::TakeOver, NumberingCommand::Discard { saved_since: START, blobs }] {
        fixture.number(command);
    }
}

#[test]
fn the_last_version_of_a_draft_that_has_its_body_returns() {
    // Below feature level 13, an entry has the effect that it had in earlier versions.
    for (clock, expected) in [(None, 0), (Some(ClockTrust::Trusted), 2)] {
        let mut fixture = Fixture::new();
        let version =
            |number: u8| NewMessage { blob: BlobId([number; 32]), ..message(number.into(), flags(&[], &[])) };
        let mailbox = fixture.append("Sent", vec![version(1)]).expect("appended").mailbox;
        for number in 1..4 {
            fixture.time = fixture.time.after(Duration::from_secs(1));
            let uid = Uid::new(u32::from(number)).expect("a UID");
            let replace =
                MessageCommand::Replace { mailbox, uid, target: name("Sent"), message: version(number + 1) };
            fixture.run(Command::Message(replace)).expect("replaced");
        }
        take_over(&mut fixture, clock, &[3, 4]);
        assert_eq!(fixture.find("Sent").expect("Sent").size_bytes, expected);
    }
}

#[test]
fn salvaged_mail_is_queued_once_unless_the_account_has_had_it() {
    let mail = |number: u8| OutgoingMail {
        sender: String::new(),
        recipients: vec![OutgoingRecipient {
            address: "to@example.net".to_owned(),
            reports: None,
            original: None,
            account: None,
        }],
        reported: None,
        envelope_id: None,
        deliver_by: None,
        head: Default::default(),
        content: DeliveryContent::Stored(StoredBlob { blob: BlobId([number; 32]), size: 9 }),
        notify_owner: true,
        fallback: None,
        expansion: None,
        submission: None,
    };
    let mut fixture = Fixture::new();
    let delivery = mailstore::command::NewDelivery { outgoing: vec![mail(0), mail(1)], ..Default::default() };
    fixture.run(Command::Message(MessageCommand::Deliver(delivery))).expect("queued");
    let first = read::outgoing_after(&fixture.rows, None, 1).expect("intact rows")[0].number.0;
    let own = read::account(&fixture.rows).expect("intact rows").expect("an account").credentials.0;
    take_over(&mut fixture, Some(ClockTrust::Trusted), &[1]);
    let mut salvage = |offset: u8, credentials: &[u8], has_survived| {
        let origin = SalvageOrigin {
            number: OutgoingNumber(first + u64::from(offset)),
            created: START,
            credentials: TrackingKey::of(&[credentials]),
            has_survived,
        };
        fixture
            .run(Command::Outgoing(OutgoingCommand::Salvage { origin, mail: Box::new(mail(offset)) }))
            .err()
    };
    let had = Some(Rejection::DecisionConflict);
    assert_eq!(salvage(0, &own, false), had);
    assert_eq!(salvage(2, &own, true), had);
    for missing in [1, 2] {
        assert_eq!(salvage(missing, b"changed", false), Some(Rejection::NotPermitted));
        assert_eq!(salvage(missing, &own, false), None);
        assert_eq!(salvage(missing, &own, false), had);
    }
    assert_eq!(read::outgoing_after(&fixture.rows, None, 9).expect("intact rows").len(), 3);
}
