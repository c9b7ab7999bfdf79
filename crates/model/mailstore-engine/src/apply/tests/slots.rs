//! Slot states in the group header, and the installation of subject copies.

use bytes::Bytes;

use super::*;
use mailstore::ids::{GroupId, Slot};
use mailstore::slots::{
    CopiedRow, InstallRows, MoveId, REMOVED_ROWS_MAX, RowsCommand, SlotCommand, SlotSet, SlotStep,
};

const SOURCE: GroupId = GroupId(1);
const TARGET: GroupId = GroupId(2);

/// A group with one account, whose slot may move.
struct Group {
    header: MemoryRows,
    rows: MemoryRows,
    index: u64,
}

impl Group {
    fn new(rows: MemoryRows) -> Self {
        let (header, index) = (MemoryRows::new(), 1_000);
        Self { header, rows, index }
    }

    fn apply(&mut self, subject: Subject, command: Command) -> Applied {
        self.index += 1;
        let entry =
            Entry { subject, request: None, time: START, command, inline_blobs: Vec::new(), policy: None };
        let nothing = MemoryRows::new();
        let applied = match &entry.subject {
            Subject::Header => apply_in_group(&nothing, &mut self.header, self.index, &entry),
            Subject::Account(_) | Subject::Address(_) | Subject::Domain(_) => {
                apply_in_group(&self.header, &mut self.rows, self.index, &entry)
            }
        };
        applied.expect("intact rows")
    }

    fn step(&mut self, move_id: u64, step: SlotStep) -> Result<Reply, Rejection> {
        let command = SlotCommand { move_id: MoveId(move_id), slots: SlotSet::from_iter([ID.slot()]), step };
        self.apply(Subject::Header, Command::Slots(command)).reply
    }

    fn rows_command(&mut self, command: RowsCommand) -> Result<Reply, Rejection> {
        self.apply(Subject::Account(ID), Command::Rows(command)).reply
    }

    fn change(&mut self) -> Result<Reply, Rejection> {
        let command = AccountCommand::SetSuspended(false);
        self.apply(Subject::Account(ID), Command::Account(command)).reply
    }

    fn serves_reads(&self) -> Result<(), Rejection> {
        read::check_slot(&self.header, ID.slot()).expect("intact rows")
    }
}

fn piece(number: u32, last: bool, rows: &[(&'static [u8], &'static [u8])]) -> InstallRows {
    let rows = rows.iter().map(|(key, value)| CopiedRow {
        key: Bytes::from_static(key),
        value: Bytes::from_static(value),
        append: false,
    });
    InstallRows {
        move_id: MoveId(5),
        copy: 77,
        source_index: 9,
        piece: number,
        last,
        rows: rows.collect(),
        amends: None,
        is_ordered: false,
    }
}

const ACCEPT: SlotStep = SlotStep::Accept { from: SOURCE };
const FREEZE: SlotStep = SlotStep::Freeze { to: TARGET };
const RELEASE: SlotStep = SlotStep::Release { epoch: 3, to: TARGET };
const DONE: Result<Reply, Rejection> = Ok(Reply::Done);
const REFUSED: Result<Reply, Rejection> = Err(Rejection::SlotStep);

#[test]
fn source_accepts_writes_until_frozen_and_reads_until_released() {
    let mut source = Group::new(Fixture::new().rows);
    assert_eq!((source.change(), source.serves_reads()), (DONE, Ok(())));
    assert_eq!(source.step(5, RELEASE), REFUSED, "not frozen");
    assert_eq!(source.step(5, FREEZE), DONE);
    assert_eq!((source.change(), source.serves_reads()), (Err(Rejection::SlotMoving), Ok(())));
    assert_eq!(source.step(5, FREEZE), DONE, "again");
    assert_eq!(source.step(5, RELEASE), DONE);
    let gone = Err(Rejection::WrongGroup);
    assert_eq!((source.change(), source.serves_reads()), (Err(Rejection::WrongGroup), gone));
    assert_eq!(source.step(5, SlotStep::Thaw), REFUSED, "the move is committed");
    assert_eq!(source.step(5, RELEASE), DONE, "again");
}

#[test]
fn target_serves_only_once_it_owns() {
    let mut target = Group::new(MemoryRows::new());
    assert_eq!(target.step(5, SlotStep::Own), REFUSED, "the slot was not accepted");
    assert_eq!(target.step(5, ACCEPT), DONE);
    assert_eq!(target.change(), Err(Rejection::SlotMoving));
    assert_eq!(target.serves_reads(), Err(Rejection::SlotMoving));
    assert_eq!(target.step(5, SlotStep::Own), DONE);
    assert_eq!(target.step(5, SlotStep::Own), DONE, "again");
    assert_eq!(target.serves_reads(), Ok(()));
    assert_eq!(target.change(), Err(Rejection::NoSuchAccount));
    assert_eq!(target.step(5, ACCEPT), REFUSED, "the move has ended");
    assert_eq!(target.step(5, SlotStep::Refuse), REFUSED);
}

#[test]
fn stale_steps_of_earlier_move_are_fenced() {
    let mut source = Group::new(Fixture::new().rows);
    assert_eq!(source.step(5, SlotStep::Thaw), DONE, "aborted before the freeze");
    assert_eq!(source.step(5, FREEZE), REFUSED);
    assert_eq!(source.step(6, FREEZE), DONE);
    assert_eq!(source.step(5, SlotStep::Thaw), REFUSED, "belongs to another move");
    assert_eq!(source.step(5, RELEASE), REFUSED);
    assert_eq!(source.step(6, SlotStep::Thaw), DONE);
    assert_eq!(source.change(), DONE);
    let mut target = Group::new(MemoryRows::new());
    assert_eq!(target.step(5, SlotStep::Refuse), DONE);
    assert_eq!(target.step(5, ACCEPT), REFUSED);
    assert_eq!(target.step(6, ACCEPT), DONE);
    assert_eq!(target.step(5, SlotStep::Own), REFUSED);
    assert_eq!(target.step(5, SlotStep::Refuse), REFUSED);
}

#[test]
fn step_applies_to_all_slots_or_none() {
    let mut group = Group::new(MemoryRows::new());
    let other = Slot((ID.slot().0 + 1) % mailstore::ids::SLOT_COUNT);
    assert_eq!(group.step(6, FREEZE), DONE);
    let command =
        SlotCommand { move_id: MoveId(5), slots: [ID.slot(), other].into_iter().collect(), step: FREEZE };
    let applied = group.apply(Subject::Header, Command::Slots(command));
    assert_eq!(applied.reply, REFUSED);
    assert_eq!(read::slot_states(&group.header).expect("intact rows").len(), 1);
}

#[test]
fn release_notifies_watchers() {
    let mut group = Group::new(MemoryRows::new());
    assert_eq!(group.step(6, FREEZE), DONE);
    let release = SlotCommand { move_id: MoveId(6), slots: [ID.slot()].into_iter().collect(), step: RELEASE };
    let first = group.apply(Subject::Header, Command::Slots(release.clone()));
    assert_eq!(first.events, [Event::SlotReleased { slot: ID.slot() }]);
    let again = group.apply(Subject::Header, Command::Slots(release));
    assert_eq!((again.reply, again.events), (DONE, vec![]));
}

#[test]
fn taking_ownership_emits_event() {
    let mut group = Group::new(MemoryRows::new());
    assert_eq!(group.step(6, ACCEPT), DONE);
    let own =
        SlotCommand { move_id: MoveId(6), slots: [ID.slot()].into_iter().collect(), step: SlotStep::Own };
    let applied = group.apply(Subject::Header, Command::Slots(own));
    assert_eq!(applied.events, [Event::SlotOwned { slot: ID.slot() }]);
}

#[test]
fn chunks_are_installed_in_order_and_once() {
    let mut target = Group::new(MemoryRows::new());
    let first = || RowsCommand::Install(piece(0, false, &[(b"\x03a", b"1"), (b"\x03b", b"2")]));
    let second = || RowsCommand::Install(piece(1, true, &[(b"\x03c", b"3")]));
    assert_eq!(target.rows_command(first()), REFUSED, "not accepted");
    assert_eq!(target.step(5, ACCEPT), DONE);
    assert_eq!(target.rows_command(second()), REFUSED, "not the first");
    assert_eq!(target.rows_command(first()), DONE);
    assert_eq!(target.rows_command(first()), DONE, "again");
    assert_eq!(target.rows_command(second()), DONE);
    assert_eq!(target.rows_command(second()), DONE, "again");
    let arrival = read::arrival(&target.rows).expect("intact rows").expect("a progress row");
    assert_eq!((arrival.source_index, arrival.complete), (9, true));
    assert_eq!(target.rows.len(), 4);
    let other = InstallRows { copy: 78, ..piece(0, true, &[(b"\x03d", b"4")]) };
    assert_eq!(target.rows_command(RowsCommand::Install(other)), DONE);
    assert_eq!(target.rows.len(), 2, "the rows of the earlier copy are replaced");
    assert_eq!(target.rows_command(second()), REFUSED, "belongs to a replaced copy");
    let empty = InstallRows { copy: 79, ..piece(0, true, &[]) };
    assert_eq!(target.rows_command(RowsCommand::Install(empty)), DONE);
    assert!(target.rows.is_empty(), "a subject deleted at the source leaves no rows");
}

#[test]
fn ordered_copy_does_not_replace_a_later_one_of_its_move() {
    let install = |move_id, copy, is_ordered| {
        RowsCommand::Install(InstallRows {
            move_id: MoveId(move_id),
            copy,
            is_ordered,
            ..piece(0, true, &[(b"\x03a", b"1")])
        })
    };
    let mut target = Group::new(MemoryRows::new());
    assert_eq!(target.step(5, ACCEPT), DONE);
    assert_eq!(target.rows_command(install(5, 78, true)), DONE);
    assert_eq!(target.rows_command(install(5, 77, true)), Err(Rejection::DecisionConflict));
    assert_eq!(target.rows_command(install(5, 78, true)), DONE, "again");
    assert_eq!(target.rows_command(install(5, 77, false)), DONE, "below level 16");
    assert_eq!(target.step(5, SlotStep::Refuse), DONE);
    assert_eq!(target.step(6, ACCEPT), DONE);
    assert_eq!(target.rows_command(install(6, 1, true)), DONE, "another move");
}

#[test]
fn ordered_copy_does_not_bring_back_a_subject_that_a_later_one_has_found_empty() {
    let install = |copy, rows: &[(&'static [u8], &'static [u8])]| {
        RowsCommand::Install(InstallRows { copy, is_ordered: true, ..piece(0, true, rows) })
    };
    let exists = |group: &Group| read::exists(&group.rows).expect("intact rows");
    let mut target = Group::new(MemoryRows::new());
    assert_eq!(target.step(5, ACCEPT), DONE);
    assert_eq!(target.rows_command(install(76, &[(b"\x03a", b"1")])), DONE);
    assert_eq!(target.rows_command(install(78, &[])), DONE);
    assert_eq!(target.rows_command(install(77, &[(b"\x03a", b"2")])), Err(Rejection::DecisionConflict));
    assert!(!exists(&target));
    assert_eq!(target.rows_command(install(79, &[(b"\x03a", b"3")])), DONE);
    assert!(exists(&target), "the source has created it again");
}

#[test]
fn amendment_changes_only_its_rows_of_the_complete_copy_that_it_names() {
    let amend = |base, removed: &'static [u8]| {
        let removed = vec![Bytes::from_static(removed)];
        RowsCommand::Install(InstallRows {
            copy: 78,
            source_index: 12,
            amends: Some(mailstore::slots::Amendment { base, removed }),
            ..piece(0, true, &[(b"\x03b", b"4")])
        })
    };
    let mut target = Group::new(MemoryRows::new());
    assert_eq!(target.step(5, ACCEPT), DONE);
    assert_eq!(target.rows_command(amend(9, b"\x03a")), REFUSED, "no copy");
    let first = piece(0, false, &[(b"\x03a", b"1"), (b"\x03b", b"2")]);
    assert_eq!(target.rows_command(RowsCommand::Install(first)), DONE);
    assert_eq!(target.rows_command(amend(9, b"\x03a")), REFUSED, "incomplete");
    let second = piece(1, true, &[(b"\x03c", b"3")]);
    assert_eq!(target.rows_command(RowsCommand::Install(second)), DONE);
    assert_eq!(target.rows_command(amend(8, b"\x03a")), REFUSED, "another copy");
    assert_eq!(target.rows_command(amend(9, b"\x0d")), REFUSED, "the progress row");
    for _ in 0..2 {
        assert_eq!(target.rows_command(amend(9, b"\x03a")), DONE);
    }
    let rows =
        Vec::from_iter(target.rows.iter().filter(|(key, _)| key[0] == 3).map(|(_, value)| value.clone()));
    assert_eq!(rows, ["4", "3"]);
}

#[test]
fn invalid_rows_are_rejected() {
    for wrong in [b"".as_slice(), b"\x0d", b"\xff"] {
        let mut target = Group::new(MemoryRows::new());
        assert_eq!(target.step(5, ACCEPT), DONE);
        let install = RowsCommand::Install(piece(0, true, &[(wrong, b"1")]));
        assert_eq!(target.rows_command(install), REFUSED, "{wrong:?}");
        assert!(target.rows.is_empty());
    }
    let mut target = Group::new(MemoryRows::new());
    assert_eq!(target.step(5, ACCEPT), DONE);
    let install = RowsCommand::Install(piece(0, true, &[(b"\x01", b"not counters")]));
    assert_eq!(target.rows_command(install), REFUSED);
}

#[test]
fn garbage_is_removed_in_bounded_steps() {
    let mut rows = MemoryRows::new();
    for number in 0..REMOVED_ROWS_MAX + 1 {
        let key = [&[6][..], &number.to_be_bytes()].concat();
        crate::rows::Rows::put(&mut rows, key, Bytes::new());
    }
    let mut source = Group::new(rows);
    assert_eq!(source.rows_command(RowsCommand::Remove), REFUSED, "it is owned");
    assert_eq!(source.step(5, FREEZE), DONE);
    assert_eq!(source.rows_command(RowsCommand::Remove), REFUSED, "it may be thawed");
    assert_eq!(source.step(5, RELEASE), DONE);
    let removed = |more| Ok(Reply::RowsRemoved { more });
    assert_eq!(source.rows_command(RowsCommand::Remove), removed(true));
    assert_eq!(source.rows.len(), 1);
    assert_eq!(source.rows_command(RowsCommand::Remove), removed(false));
    assert!(source.rows.is_empty());
}

#[test]
fn slot_commands_on_wrong_subject_are_rejected() {
    let mut group = Group::new(Fixture::new().rows);
    let command = SlotCommand { move_id: MoveId(5), slots: SlotSet::default(), step: FREEZE };
    let applied = group.apply(Subject::Account(ID), Command::Slots(command));
    assert_eq!(applied.reply, REFUSED);
    let applied = group.apply(Subject::Header, Command::Rows(RowsCommand::Remove));
    assert_eq!(applied.reply, REFUSED);
}
