//! Entries from a clock that is later corrected.

use std::time::Duration;

use mailstore::policy::ClockTrust;

use super::*;

fn create(fixture: &mut Fixture, sequence: u64, created: Timestamp) -> Result<Reply, Rejection> {
    let command = MailboxCommand::Create {
        name: name(&sequence.to_string()),
        special_use: SpecialUse::NONE,
    };
    let request = Some(RequestId {
        session: SessionId([1; 16]),
        sequence,
        created,
    });
    let entry = Entry {
        request,
        ..fixture.entry(Command::Mailbox(command))
    };
    fixture.apply(&entry).reply
}

#[test]
fn a_doubted_clock_prunes_no_request_and_is_followed_back() {
    let fast = START.after(Duration::from_hours(9));
    for clock in [None, Some(ClockTrust::Doubted)] {
        let mut fixture = Fixture::new();
        let before = create(&mut fixture, 1, START);
        fixture.policy = Some(EntryPolicy {
            clock,
            ..EntryPolicy::default()
        });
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
