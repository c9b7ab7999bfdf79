//! The outgoing queue.

use std::time::Duration;

use bytes::Bytes;

use super::*;
use mailstore::limits::{OUTGOING_BYTES_MAX, OUTGOING_MAX};
use mailstore::outgoing::{
    Outgoing, OutgoingCommand, OutgoingMail, OutgoingNumber, OutgoingRecipient, QueueFilter, Route,
};
use mailstore::ports::{DeliveryContent, StoredBlob};

/// A redirect of an incoming message.
fn forwarded(recipients: &[&str]) -> OutgoingMail {
    let recipients = recipients.iter().map(|address| OutgoingRecipient {
        address: (*address).into(),
        reports: None,
        original: None,
        account: None,
    });
    OutgoingMail {
        sender: "ada@example.org".into(),
        recipients: recipients.collect(),
        reported: None,
        envelope_id: None,
        deliver_by: None,
        head: Bytes::from_static(b"X-Sieve: redirected\r\n"),
        content: DeliveryContent::Stored(StoredBlob { blob: BlobId([7; 32]), size: 100 }),
        notify_owner: true,
        fallback: None,
        expansion: None,
        submission: None,
    }
}

fn sending(outgoing: Vec<OutgoingMail>) -> Command {
    Command::Message(MessageCommand::Deliver(NewDelivery { outgoing, ..NewDelivery::default() }))
}

impl Fixture {
    fn forward(&mut self, recipients: &[&str]) -> Result<Reply, Rejection> {
        self.run(sending(vec![forwarded(recipients)]))
    }

    fn record_attempt(&mut self, number: OutgoingNumber, due: Timestamp) {
        let attempts = 1;
        let record = OutgoingCommand::RecordAttempt {
            number,
            attempts,
            due,
            last_result: Some("450 later".to_owned()),
        };
        assert_eq!(self.run(Command::Outgoing(record)), Ok(Reply::Done));
    }

    fn settle_mail(&mut self, number: OutgoingNumber, recipients: &[&str], report: Option<OutgoingMail>) {
        let settle = OutgoingCommand::Settle {
            number,
            recipients: recipients.iter().map(|&address| address.into()).collect(),
            report: report.map(Box::new),
            failures: Vec::new(),
        };
        assert_eq!(self.run(Command::Outgoing(settle)), Ok(Reply::Done));
    }

    fn next_mail(&self) -> Option<Outgoing> {
        read::next_outgoing(&self.rows, Route::Smarthost).expect("intact rows")
    }

    fn blobs(&self) -> Vec<BlobId> {
        let mut blobs = Vec::new();
        read::live_blobs(&self.rows, &mut |blob| blobs.push(blob)).expect("intact rows");
        blobs
    }
}

#[test]
fn queued_mail_keeps_its_blob_alive_without_local_copy() {
    let mut fixture = Fixture::new();
    let applied = fixture.apply(&fixture.entry(sending(vec![forwarded(&["eve@example.net"])])));
    assert_eq!(applied.reply, Ok(Reply::Done));
    assert_eq!(applied.events, [Event::OutgoingAdded { account: ID }]);
    let waiting = fixture.next_mail().expect("queued mail");
    assert_eq!(waiting.mail, forwarded(&["eve@example.net"]));
    assert_eq!((waiting.created, waiting.attempts, waiting.due), (START, 0, START));
    assert_eq!(fixture.blobs(), [BlobId([7; 32])]);
    let remove = AccountCommand::Remove { purge_after: START };
    assert_eq!(fixture.run(Command::Account(remove)), Ok(Reply::Done));
    let purge = || Command::Account(AccountCommand::Purge);
    assert_eq!(fixture.run(purge()), Err(Rejection::AccountState));
    fixture.settle_mail(waiting.number, &["eve@example.net"], None);
    assert_eq!((fixture.next_mail(), fixture.blobs()), (None, Vec::new()));
    assert_eq!(fixture.run(purge()), Ok(Reply::Done));
}

#[test]
fn mail_is_sent_in_due_order() {
    let mut fixture = Fixture::new();
    for to in ["a@example.net", "b@example.net"] {
        fixture.forward(&[to]).expect("within limits");
    }
    let first = fixture.next_mail().expect("queued mail").number;
    fixture.record_attempt(first, START.after(Duration::from_secs(60)));
    let second = fixture.next_mail().expect("queued mail").number;
    assert_ne!(second, first);
    fixture.record_attempt(second, START.after(Duration::from_secs(90)));
    let again = fixture.next_mail().expect("queued mail");
    assert_eq!((again.number, again.attempts), (first, 1));
    fixture.time = START.after(Duration::from_secs(30));
    fixture.forward(&["c@example.net"]).expect("within limits");
    let queue = read::outgoing_queue(&fixture.rows, Route::Smarthost).expect("intact rows");
    let queue = queue.expect("queued mail");
    assert_eq!((queue.waiting, queue.oldest), (3, START));
    fixture.settle_mail(queue.next.number, &["c@example.net"], None);
    fixture.settle_mail(first, &["a@example.net"], None);
    fixture.record_attempt(first, START);
    assert_eq!(fixture.next_mail().map(|mail| mail.number), Some(second));
}

#[test]
fn retry_is_immediate_unless_attempt_is_in_progress() {
    let mut fixture = Fixture::new();
    fixture.forward(&["a@example.net"]).expect("within limits");
    let number = fixture.next_mail().expect("queued mail").number;
    let later = START.after(Duration::from_secs(3600));
    let retry = |fixture: &mut Fixture| {
        let retry = Command::Outgoing(OutgoingCommand::Retry(number));
        let applied = fixture.apply(&fixture.entry(retry));
        assert_eq!(applied.reply, Ok(Reply::Done));
        (applied.events.len(), fixture.next_mail().expect("queued mail").due)
    };
    let begun = OutgoingCommand::RecordAttempt { number, attempts: 1, due: later, last_result: None };
    assert_eq!(fixture.run(Command::Outgoing(begun)), Ok(Reply::Done));
    assert_eq!(retry(&mut fixture), (0, later));
    fixture.record_attempt(number, later);
    assert_eq!(retry(&mut fixture), (1, START));
    assert_eq!(fixture.next_mail().and_then(|mail| mail.last_result).as_deref(), Some("450 later"));
}

#[test]
fn queue_is_paginated() {
    let mut fixture = Fixture::new();
    for to in ["a@example.net", "b@Example.org", "c@example.net"] {
        fixture.forward(&[to]).expect("within limits");
    }
    let page = |after| read::outgoing_after(&fixture.rows, after, 2).expect("intact rows");
    let first = page(None);
    let last = page(first.last().map(|mail| mail.number));
    assert_eq!((first.len(), last.len()), (2, 1));
    assert!(page(last.last().map(|mail| mail.number)).is_empty());
    let filter = QueueFilter { domain: Some("example.ORG".to_owned()), ..QueueFilter::default() };
    let found: Vec<bool> = first.iter().chain(&last).map(|mail| filter.matches(mail)).collect();
    assert_eq!(found, [false, true, false]);
}

#[test]
fn failed_recipients_are_replaced_by_one_report() {
    let mut fixture = Fixture::new();
    fixture.forward(&["a@example.net", "b@example.net"]).expect("within limits");
    let number = fixture.next_mail().expect("queued mail").number;
    for _ in 0..2 {
        let report = forwarded(&["ada@example.org"]);
        fixture.settle_mail(number, &["a@example.net"], Some(report));
    }
    let left = fixture.next_mail().expect("queued mail");
    assert_eq!((left.number, &left.mail), (number, &forwarded(&["b@example.net"])));
    fixture.settle_mail(number, &["b@example.net"], None);
    let report = fixture.next_mail().expect("queued mail");
    assert_eq!(report.mail, forwarded(&["ada@example.org"]));
    fixture.settle_mail(report.number, &["ada@example.org"], None);
    assert_eq!(fixture.next_mail(), None);
}

#[test]
fn delivery_exceeding_outgoing_limits_is_rolled_back() {
    let mut fixture = Fixture::new();
    let large = OutgoingMail {
        content: DeliveryContent::Inline(vec![b'a'; OUTGOING_BYTES_MAX].into()),
        ..forwarded(&["a@example.net"])
    };
    let refused = fixture.run(sending(vec![forwarded(&["a@example.net"]), large]));
    assert_eq!(refused, Err(Rejection::MessageTooLarge));
    assert_eq!(fixture.next_mail(), None);
    for _ in 0..OUTGOING_MAX {
        fixture.forward(&["a@example.net"]).expect("within limits");
    }
    assert_eq!(fixture.forward(&["a@example.net"]), Err(Rejection::OutgoingQueueFull));
    let number = fixture.next_mail().expect("queued mail").number;
    let report = forwarded(&["ada@example.org"]);
    fixture.settle_mail(number, &["a@example.net"], Some(report));
    assert_eq!(
        fixture.forward(&["a@example.net"]),
        Err(Rejection::OutgoingQueueFull),
        "the report took the freed place in the queue"
    );
}

#[test]
fn redated_mail_gets_its_whole_lifetime_and_is_due() {
    let day = |number: u64| START.after(Duration::from_hours(24 * number));
    for wrong in [day(1), day(400)] {
        let mut fixture = Fixture::new();
        fixture.time = wrong;
        fixture.forward(&["bob@example.net"]).expect("queued");
        assert!(read::has_misdated_mail(&fixture.rows, &(wrong..=wrong)).expect("intact rows"));
        let redate = mailstore::undelete::UndeleteCommand::Redate { wrong: wrong..=wrong, to: day(10) };
        fixture.run(Command::Undelete(redate)).expect("redated");
        let queued =
            read::next_outgoing(&fixture.rows, Route::Smarthost).expect("intact rows").expect("queued");
        assert_eq!((queued.lifetime_start, queued.due), (day(10), wrong.min(day(10))));
    }
}
