//! A server without a peer and a backup, whose data is put back from a copy.

use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use mailstore::import::{ImportCommand, ImportedMessage};

const HOUR: Duration = Duration::from_hours(1);
const DAY: Duration = Duration::from_hours(24);
const YEAR: Duration = Duration::from_hours(365 * 24);

impl Fixture {
    /// Returns an account from before its server's entries named their start.
    fn unlimited() -> Self {
        let mut fixture = Self::new();
        fixture.limit_mailboxes(None);
        fixture
    }

    fn start_at(&mut self, time: Timestamp) {
        self.time = time;
        self.policy = Some(EntryPolicy { started: Some(time), ..EntryPolicy::default() });
    }

    fn restart_after(&mut self, pause: Duration) {
        self.start_at(self.time.after(pause));
    }

    fn copy_of_data(&self) -> Self {
        Self { rows: self.rows.clone(), index: self.index, time: self.time, policy: None }
    }

    /// Stores messages in INBOX, and returns their first UID.
    fn first_new_uid(&mut self, count: usize) -> u32 {
        self.fill("INBOX", count).uids.iter().next().expect("a UID").get()
    }

    /// Assigns one number of each kind.
    fn new_numbers(&mut self) -> [u64; 4] {
        self.create("New").expect("created");
        let created = self.find("New").expect("a mailbox");
        self.delete("New").expect("deleted");
        let uid = self.first_new_uid(1);
        [uid.into(), created.highest_modseq.0, created.uid_validity.get().into(), created.id.0.into()]
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// The lost history has many starts, and the last may be only minutes before the copy returns. So may a second copy.
    #[test]
    fn copy_continues_above_every_lost_number(
        age_days in 0_u32..300,
        is_upgraded in any::<bool>(),
        lost_runs in vec((60_u64..200_000, 1_usize..100), 1..8),
    ) {
        let mut lost = Fixture::unlimited();
        if !is_upgraded {
            lost.restart_after(Duration::ZERO);
        }
        lost.time = lost.time.after(DAY * age_days);
        lost.fill("INBOX", 500);
        let saved = lost.copy_of_data();
        let mut highest = [0; 4];
        for (pause_seconds, messages) in lost_runs {
            lost.restart_after(Duration::from_secs(pause_seconds));
            lost.fill("INBOX", messages);
            highest = lost.new_numbers();
        }
        let mut now = lost.time;
        for _ in 0..2 {
            now = now.after(Duration::from_mins(5));
            let mut copy = saved.copy_of_data();
            copy.start_at(now);
            let next = copy.new_numbers();
            prop_assert!(next.iter().zip(highest).all(|(next, lost)| *next > lost), "{next:?} after {highest:?}");
            prop_assert_eq!(copy.find("INBOX").map(|inbox| inbox.uid_validity), saved.find("INBOX").map(|inbox| inbox.uid_validity));
            highest = next;
        }
    }
}

#[test]
fn only_the_first_new_message_after_a_start_skips() {
    let mut fixture = Fixture::unlimited();
    fixture.restart_after(Duration::ZERO);
    fixture.time = fixture.time.after(DAY);
    assert_eq!(fixture.first_new_uid(1), 1);
    fixture.restart_after(HOUR);
    fixture.store("INBOX", &[1], FlagOperation::Add, flags(&[SystemFlag::Seen], &[]));
    assert_eq!(fixture.find("INBOX").and_then(|inbox| inbox.uid_next), Uid::new(2));
    let skipped = fixture.first_new_uid(1);
    assert!(skipped > 4 * 25 * 3600, "{skipped}");
    fixture.time = fixture.time.after(DAY);
    assert_eq!(fixture.first_new_uid(1), skipped + 1);
    fixture.create("New").expect("created");
    assert_eq!(fixture.fill("New", 1).uids, uids(&[1]));
}

#[test]
fn restarts_cost_only_the_time_that_has_passed() {
    let mut looping = Fixture::unlimited();
    let mut steady = looping.copy_of_data();
    for pause in [[Duration::from_secs(5); 500], [DAY * 7; 500]].concat() {
        looping.restart_after(pause);
        looping.time = looping.time.after(Duration::from_secs(1));
        looping.first_new_uid(1);
    }
    looping.restart_after(HOUR);
    let after_ten_years = looping.first_new_uid(1);
    assert!(after_ten_years < 1_400_000_000, "{after_ten_years}");
    while steady.time.after(YEAR) < looping.time {
        steady.restart_after(YEAR);
        steady.time = steady.time.after(Duration::from_secs(1));
        steady.first_new_uid(1);
    }
    steady.start_at(looping.time);
    let with_yearly_starts = steady.first_new_uid(1);
    assert!(after_ten_years.abs_diff(with_yearly_starts) <= 20, "{after_ten_years} and {with_yearly_starts}");
}

#[test]
fn skips_end_below_the_signed_limit() {
    let mut fixture = Fixture::unlimited();
    let mut numbers = [0; 4];
    for _ in 0..100 {
        fixture.restart_after(YEAR);
        let next = fixture.new_numbers();
        assert!(next.iter().zip(numbers).all(|(next, last)| *next > last), "{next:?} after {numbers:?}");
        numbers = next;
    }
    assert!(numbers[0] < (1 << 31) - (1 << 25), "{numbers:?}");
}

#[test]
fn long_pause_or_wrong_clock_skips_at_most_two_years_and_keeps_starts_apart() {
    let saved = Fixture::unlimited();
    let [first, second] = [YEAR * 30, YEAR * 30 + HOUR].map(|pause| {
        let mut copy = saved.copy_of_data();
        copy.restart_after(pause);
        let first = copy.first_new_uid(1);
        assert_eq!(copy.first_new_uid(1), first + 1);
        first
    });
    assert!(first + 4 * 3600 <= second && second < 1 << 28, "{first} and {second}");
}

#[test]
fn boots_in_1970_use_up_nothing() {
    let mut fixture = Fixture::unlimited();
    for _ in 0..20 {
        let clock = Some(mailstore::policy::ClockTrust::Doubted);
        fixture.time = Timestamp(1_000);
        fixture.policy = Some(EntryPolicy { started: Some(fixture.time), clock, ..EntryPolicy::default() });
        fixture.first_new_uid(1);
        fixture.start_at(START);
        fixture.first_new_uid(1);
    }
    assert_eq!(fixture.first_new_uid(1), 41);
}

#[test]
fn import_skips_nothing_and_raises_the_bound() {
    let mut fixture = Fixture::unlimited();
    fixture.restart_after(DAY);
    let mailbox = fixture.id("INBOX");
    let messages = [7, 900_000_000].map(|uid| ImportedMessage {
        message: message(10, flags(&[], &[])),
        uid: Uid::new(uid),
        uidl: None,
        saved: None,
        joined_thread: None,
    });
    fixture
        .run(Command::Import(ImportCommand::Messages { mailbox, messages: messages.into() }))
        .expect("imported");
    let stored =
        read::messages(&fixture.rows, mailbox, &UidSet::range(Uid::MIN, Uid::MAX), 9).expect("intact rows");
    assert_eq!(stored.iter().map(|record| record.uid.get()).collect::<Vec<_>>(), [7, 900_000_000]);
    assert!(fixture.find("INBOX").expect("INBOX").highest_modseq.0 < 10);

    let mut copy = fixture.copy_of_data();
    let lost = fixture.first_new_uid(100) + 99;
    copy.restart_after(HOUR);
    assert!(copy.first_new_uid(1) > lost);
}
