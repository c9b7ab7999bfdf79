//! Compares random command sequences with a naive model that neither packs nor prunes, and checks the log invariants:
//! replaying, repeating and truncating a log give the same state.

mod check;
mod deleting;
mod moves;
mod pairs;
mod scripting;
mod showing;
mod steps;

use mailstore::Entry;
use mailstore::name::MailboxName;
use mailstore::undelete::SelfServicePolicy;
use mailstore_engine::rows::MemoryRows;
use mailstore_engine::{apply, read};
use proptest::prelude::*;
use proptest::strategy::ValueTree as _;

use check::Checker;
use moves::Pair;
use pairs::{Accounts, acts};
use scripting::Scripting;
use showing::Showing;
use steps::{Step, steps, steps_with_batches};

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 24, rng_seed: proptest::test_runner::RngSeed::Fixed(7162), ..ProptestConfig::default()
    })]

    #[test]
    fn batches_of_stores_agree_with_the_model(steps in steps_with_batches(40)) {
        let mut checker = Checker::new();
        for step in &steps {
            checker.run(step);
        }
        checker.finish();
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn rows_agree_with_a_naive_model(steps in steps(60)) {
        let mut checker = Checker::new();
        for step in &steps {
            checker.run(step);
        }
        checker.finish();
    }

    #[test]
    fn a_replayed_log_gives_the_same_state(steps in steps(60), cut in 0_usize..60) {
        let log = log_of(&steps);
        let whole = applied(MemoryRows::new(), &log, 0);
        // A replica that stopped at `cut` and then replays the whole log.
        let cut = cut.min(log.len());
        let partial = applied(MemoryRows::new(), &log[..cut], 0);
        let again = applied(partial, &log, 0);
        prop_assert_eq!(read::state_hash(&again), read::state_hash(&whole));
        // A replica whose rows are ahead of the log that it replays.
        let behind = applied(whole.clone(), &log[..cut], 0);
        prop_assert_eq!(behind, whole);
    }

    #[test]
    fn repeated_requests_change_nothing(steps in steps(40)) {
        let log = log_of(&steps);
        let mut rows = MemoryRows::new();
        for (index, entry) in log.iter().enumerate() {
            let index = 2 * index as u64 + 1;
            let mut first = apply(&mut rows, index, entry).expect("intact rows");
            if let Ok(mailstore::Reply::Stored(stored)) = &mut first.reply {
                stored.previous = mailstore::ModSeq::ZERO;
            }
            let before = check::visible(&rows);
            let second = apply(&mut rows, index + 1, entry).expect("intact rows");
            if entry.request.is_some() {
                prop_assert_eq!(&second.reply, &first.reply);
                prop_assert!(second.events.is_empty());
            }
            prop_assert_eq!(check::visible(&rows), before);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn slot_moves_do_not_change_account_state(
        steps in steps(60),
        choices in prop::collection::vec(any::<u8>(), 300),
    ) {
        check_moving(&log_of(&steps), choices)?;
    }

    #[test]
    fn virtual_mailbox_commands_act_on_source_messages(
        steps in steps(60),
        unread in any::<bool>(),
        choices in prop::collection::vec(any::<u8>(), 300),
    ) {
        let showing = Showing::run(&log_of(&steps), unread, &choices);
        check_moving(&showing.log, choices)?;
    }

    #[test]
    fn scripts_and_their_effects_agree_with_naive_model(
        acts in scripting::acts(60),
        choices in prop::collection::vec(any::<u8>(), 300),
    ) {
        let mut scripting = Scripting::new();
        acts.iter().for_each(|act| scripting.act(act));
        check_moving(&scripting.log, choices)?;
    }

    #[test]
    fn deleted_mail_can_be_restored(steps in steps(60)) {
        deleting::run(&log_of(&steps));
    }

    #[test]
    fn deleted_mail_survives_slot_moves(
        steps in steps(60),
        purge in any::<bool>(),
        choices in prop::collection::vec(any::<u8>(), 300),
    ) {
        let mailbox = MailboxName::parse("Recover").ok();
        let log = deleting::with_undelete(&log_of(&steps), &SelfServicePolicy { mailbox, purge });
        check_moving(&log, choices)?;
    }

    /// A snapshot holds the header as of its position, and an account as of that or a later entry.
    #[test]
    fn snapshot_plus_log_suffix_gives_same_state(
        steps in steps(40),
        choices in prop::collection::vec(any::<u8>(), 160),
        (cut, ahead) in any::<(prop::sample::Index, prop::sample::Index)>(),
    ) {
        let log = log_of(&steps);
        let mut move_id = Pair::new(log[0].subject.clone());
        let mut choices = choices.into_iter();
        for entry in &log {
            let _ = move_id.commit(entry);
            choices.by_ref().take(4).for_each(|chance| move_id.turn(chance));
        }
        for group in &move_id.groups {
            let Some((last_header, last_rows)) = group.states.last() else { continue };
            let at = |choice: prop::sample::Index, from: usize| from + choice.index(group.states.len() - from);
            let cut = at(cut, 0);
            let ahead = at(ahead, cut);
            let (mut header, mut rows) = (group.states[cut].0.clone(), group.states[ahead].1.clone());
            for (index, entry) in group.log.iter().enumerate().skip(cut + 1) {
                // A replica skips entries of a subject that is ahead.
                if entry.subject != mailstore::command::Subject::Header && index <= ahead {
                    continue;
                }
                let _ = moves::applied((&mut header, &mut rows), index as u64 + 1, entry);
            }
            let rows_of = |rows: &MemoryRows| read::state_hash(rows);
            prop_assert_eq!(rows_of(&header), rows_of(last_header));
            prop_assert_eq!(rows_of(&rows), rows_of(last_rows));
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn transfers_never_lose_or_duplicate_messages(acts in acts(60)) {
        let mut accounts = Accounts::new();
        acts.iter().for_each(|act| accounts.act(act));
        accounts.finish();
    }
}

#[test]
fn generated_cases_transfer_messages() {
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let mut arrived = 0;
    for _ in 0..64 {
        let mut accounts = Accounts::new();
        let acts = acts(60).new_tree(&mut runner).expect("a case").current();
        acts.iter().for_each(|act| accounts.act(act));
        arrived += accounts.arrived;
    }
    assert!(arrived > 64, "{arrived} messages");
}

#[test]
fn generated_cases_move_accounts() {
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let mut moved = 0;
    for _ in 0..16 {
        let tree = (steps(60), prop::collection::vec(any::<u8>(), 300)).new_tree(&mut runner);
        let (steps, choices) = tree.expect("a case").current();
        let log = log_of(&steps);
        let mut pair = Pair::new(log[0].subject.clone());
        let mut choices = choices.into_iter();
        for entry in &log {
            let _ = pair.commit(entry);
            choices.by_ref().take(4).for_each(|choice| pair.turn(choice));
        }
        moved += pair.moved;
    }
    assert!(moved > 16, "{moved} moves");
}

#[test]
fn generated_cases_delete_messages() {
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let mut deleted = 0;
    for _ in 0..64 {
        let steps = steps(60).new_tree(&mut runner).expect("a case").current();
        deleted += deleting::run(&log_of(&steps));
    }
    assert!(deleted > 64, "{deleted} messages");
}

#[test]
fn generated_cases_use_virtual_mailboxes() {
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let mut effects = 0;
    for _ in 0..64 {
        let tree = (steps(60), prop::collection::vec(any::<u8>(), 60)).new_tree(&mut runner);
        let (steps, choices) = tree.expect("a case").current();
        effects += Showing::run(&log_of(&steps), false, &choices).effects;
    }
    assert!(effects > 16, "{effects} commands");
}

/// Checks that an account that is moved at random points behaves like one that is not moved.
fn check_moving(log: &[Entry], choices: Vec<u8>) -> Result<(), TestCaseError> {
    let mut staying = MemoryRows::new();
    let mut move_id = Pair::new(log[0].subject.clone());
    let mut choices = choices.into_iter();
    for (index, entry) in log.iter().enumerate() {
        let expected = apply(&mut staying, index as u64 + 1, entry).expect("intact rows");
        prop_assert_eq!(move_id.commit(entry), expected.reply);
        let moved = &move_id.owner().rows;
        prop_assert_eq!(check::visible(moved), check::visible(&staying));
        let now = entry.time;
        prop_assert_eq!(scripting::seen(moved, now), scripting::seen(&staying, now));
        choices.by_ref().take(4).for_each(|choice| move_id.turn(choice));
    }
    Ok(())
}

/// Returns the entries that these steps commit.
fn log_of(steps: &[Step]) -> Vec<Entry> {
    let mut checker = Checker::new();
    steps.iter().for_each(|step| checker.run(step));
    checker.log
}

fn applied(mut rows: MemoryRows, log: &[Entry], start: u64) -> MemoryRows {
    for (index, entry) in log.iter().enumerate() {
        apply(&mut rows, start + index as u64 + 1, entry).expect("intact rows");
    }
    rows
}
