//! Sieve tracking records.

use std::time::Duration;

use super::*;
use mailstore::limits::TRACKING_RECORDS_MAX;
use mailstore::script::{TrackingKey, TrackingRecord};

const DAY: Duration = Duration::from_secs(24 * 3600);

fn tracking(number: u32, until: Timestamp, was_known: bool) -> TrackingRecord {
    TrackingRecord { key: TrackingKey(u128::from(number).to_be_bytes()), until, was_known }
}

impl Fixture {
    /// Delivers a message to INBOX with these tracking records.
    fn deliver(&mut self, tracking_records: Vec<TrackingRecord>) -> Result<Reply, Rejection> {
        let copy =
            DeliveredCopy { mailbox: name("INBOX"), message: message(1, flags(&[], &[])), create: true };
        self.run(Command::Message(MessageCommand::Deliver(NewDelivery {
            copies: vec![copy],
            tracking_records,
            ..NewDelivery::default()
        })))
    }

    fn tracks(&self, number: u32) -> bool {
        let key = tracking(number, START, false).key;
        read::is_tracked(&self.rows, key, self.time).expect("intact rows")
    }
}

#[test]
fn delivery_with_stale_tracking_state_is_rejected() {
    let mut fixture = Fixture::new();
    let (soon, later) = (START.after(DAY), START.after(3 * DAY));
    assert_eq!(fixture.deliver(vec![tracking(1, soon, false)]), Ok(Reply::Done));
    assert!(fixture.tracks(1) && !fixture.tracks(2));
    let request = RequestId { session: SessionId([3; 16]), sequence: 1, created: START };
    let mut repeated = |tracking_records| {
        let delivery = NewDelivery { tracking_records, ..NewDelivery::default() };
        let mut entry = fixture.entry(Command::Message(MessageCommand::Deliver(delivery)));
        entry.request = Some(request);
        fixture.apply(&entry).reply
    };
    let outdated = vec![tracking(2, soon, false), tracking(1, later, false)];
    assert_eq!(repeated(outdated), Err(Rejection::DecisionConflict));
    assert_eq!(
        repeated(vec![tracking(1, later, true)]),
        Ok(Reply::Done),
        "retried under the same request id"
    );
    assert!(!fixture.tracks(2), "nothing of the first attempt is left");
    fixture.time = soon;
    assert!(fixture.tracks(1));
    fixture.time = later;
    assert!(!fixture.tracks(1));
    assert_eq!(fixture.deliver(vec![tracking(1, later, true)]), Err(Rejection::DecisionConflict));
    assert_eq!(fixture.find("INBOX").expect("INBOX").messages, 1);
}

#[test]
fn tracking_records_are_bounded_and_expire() {
    let mut fixture = Fixture::new();
    let before = fixture.rows.len();
    let surplus = 1_000;
    let until = |number: u32| START.after(DAY + Duration::from_millis(number.into()));
    for first in (0..TRACKING_RECORDS_MAX + surplus).step_by(1_000) {
        let tracking_records = (first..first + 1_000).map(|number| tracking(number, until(number), false));
        let delivery = NewDelivery { tracking_records: tracking_records.collect(), ..NewDelivery::default() };
        let delivered = fixture.run(Command::Message(MessageCommand::Deliver(delivery)));
        assert_eq!(delivered, Ok(Reply::Done));
    }
    assert_eq!(fixture.rows.len() - before, 2 * TRACKING_RECORDS_MAX as usize);
    assert!(!fixture.tracks(surplus - 1) && fixture.tracks(surplus));
    fixture.time = until(surplus + 9);
    fixture.fill("INBOX", 0);
    assert_eq!(fixture.rows.len() - before, 2 * (TRACKING_RECORDS_MAX as usize - 10));
    // A record that expires and is rewritten by the same entry stays.
    fixture.time = until(surplus + 10);
    let again = tracking(surplus + 10, fixture.time.after(DAY), false);
    assert_eq!(fixture.deliver(vec![again]), Ok(Reply::Done));
    assert!(fixture.tracks(surplus + 10));
}
