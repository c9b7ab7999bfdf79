//! Entries from a clock that is later corrected.

use std::time::Duration;

use mailstore::policy::ClockTrust;
use mailstore::undelete::{SelfServicePolicy, UndeleteCommand};

use super::*;

fn create(fixture: &mut Fixture, sequence: u64, created: Timestamp) -> Result<Reply, Rejection> {
    let command = MailboxCommand::Create { name: name(&sequence.to_string()), special_use: SpecialUse::NONE };
    let request = Some(RequestId { session: SessionId([1; 16]), sequence, created });
    let entry = Entry { request, ..fixture.entry(Command::Mailbox(command)) };
    fixture.apply(&entry).reply
}

#[test]
fn a_doubted_clock_prunes_no_request_and_is_followed_back() {
    let fast = START.after(Duration::from_hours(9));
    for clock in [None, Some(ClockTrust::Doubted)] {
        let mut fixture = Fixture::new();
        let before = create(&mut fixture, 1, START);
        fixture.policy = Some(EntryPolicy { clock, ..EntryPolicy::default() });
        fixture.time = fast;
        let meanwhile = create(&mut fixture, 2, fast);
        fixture.time = START;
        assert_eq!(create(&mut fixture, 2, fast), meanwhile);
        // Below feature level 13, an entry has the effect that it had in earlier versions.
        assert_eq!(create(&mut fixture, 1, START) == before, clock.is_some());
        assert_eq!(create(&mut fixture, 3, START).is_ok(), clock.is_some());
        assert_eq!(
            read::changed_at(&fixture.rows).expect("intact rows"),
            Some(clock.map_or(fast, |_| START))
        );
    }
}

#[test]
fn redated_mail_expires_by_its_true_time() {
    let day = |number: u64| START.after(Duration::from_hours(24 * number));
    for wrong in [day(1), day(400)] {
        let mut fixture = Fixture::new();
        create(&mut fixture, 1, START).expect("created");
        fixture.fill("1", 2);
        fixture.time = wrong;
        let delete = Command::Mailbox(MailboxCommand::Delete { name: name("1") });
        fixture.run(delete.with_undelete(&SelfServicePolicy::default())).expect("deleted");
        let is_due = |fixture: &Fixture| {
            read::has_misdated_mail(&fixture.rows, &(wrong..=wrong)).expect("intact rows")
        };
        assert!(is_due(&fixture));
        fixture
            .run(Command::Undelete(UndeleteCommand::Redate { wrong: wrong..=wrong, to: day(10) }))
            .expect("redated");
        assert!(!is_due(&fixture));
        let found = read::deleted(&fixture.rows, None, day(10), day(11)).expect("intact rows");
        assert_eq!((found.messages.len(), found.mailboxes.len()), (2, 1));
    }
}
