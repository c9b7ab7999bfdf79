//! Packs of offloaded bodies.

use std::collections::{BTreeMap, BTreeSet};

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use mailstore::offload::{
    BodyName, PackCommand, PackCommit, PackContents, PackId, PackKey, PackState, PackedBody,
};

const SUMMARIES: u8 = 200;
const REFUSED: Result<Reply, Rejection> = Err(Rejection::NotPermitted);

type List = fn(&dyn ReadRows, &mut dyn FnMut(BlobId)) -> Result<(), TableError>;

fn blob(number: u8) -> BlobId {
    BlobId([number; 32])
}

fn id(number: u8) -> PackId {
    PackId::new(number.into(), [7; 12])
}

fn commit(number: u8, bodies: &[u8], replaces: &[u8], returned: &[u8]) -> PackCommand {
    let body =
        |number: &u8| PackedBody { name: BodyName::of(blob(*number)), frame_bytes: 30, summary_bytes: 20 };
    PackCommand::Commit(Box::new(PackCommit {
        is_rewrite: false,
        id: id(number),
        contents: PackContents {
            key: PackKey([number; 32]),
            summaries: blob(SUMMARIES),
            bodies: bodies.iter().map(body).collect(),
        },
        replaces: replaces.iter().copied().map(id).collect(),
        returned: returned.iter().copied().map(blob).collect(),
    }))
}

impl Fixture {
    fn pack(&mut self, command: PackCommand) -> Result<Reply, Rejection> {
        self.run(Command::Account(AccountCommand::Pack(command)))
    }

    fn add_body(&mut self, mailbox: &str, number: u8) -> Result<Appended, Rejection> {
        let message = NewMessage { blob: blob(number), ..message(10, flags(&[], &[])) };
        self.append(mailbox, vec![message])
    }

    fn listed(&self, list: List) -> BTreeSet<u8> {
        let mut blobs = BTreeSet::new();
        list(&self.rows, &mut |blob| blobs.extend([blob.0[0]])).expect("intact rows");
        blobs
    }

    fn pack_states(&self) -> BTreeMap<PackId, PackState> {
        let packs = read::packs(&self.rows).expect("intact rows");
        packs.into_iter().map(|pack| (pack.id, pack.state)).collect()
    }

    /// Returns an account with the bodies 1 to 3, of which pack 1 has the first two, and the unreferenced body 9.
    fn with_pack() -> Self {
        let mut fixture = Self::new();
        for number in 1..=3 {
            fixture.add_body("INBOX", number).expect("appended");
        }
        for command in [PackCommand::Begin(id(1)), commit(1, &[1, 2, 9], &[], &[])] {
            for _ in 0..2 {
                assert_eq!(fixture.pack(command.clone()), Ok(Reply::Done));
            }
        }
        fixture
    }
}

#[test]
fn nodes_keep_the_summaries_and_the_bodies_that_no_live_pack_has() {
    let mut fixture = Fixture::with_pack();
    assert_eq!(fixture.pack(PackCommand::Begin(id(2))), Ok(Reply::Done));
    assert_eq!(fixture.listed(read::live_blobs), [1, 2, 3].into());
    assert_eq!(fixture.listed(read::local_blobs), [3, SUMMARIES].into());
    assert_eq!(fixture.pack(commit(2, &[], &[1], &[1, 2])), Ok(Reply::Done));
    assert_eq!(fixture.listed(read::local_blobs), [1, 2, 3].into());
}

#[test]
fn candidates_are_old_unpacked_and_not_discarded() {
    let mut fixture = Fixture::with_pack();
    let trash = MailboxCommand::Create { name: name("Trash"), special_use: SpecialUse::TRASH };
    fixture.mailbox_command(trash).expect("created");
    for (mailbox, number) in [("Sent", 4), ("Sent", 3), ("Trash", 5), ("INBOX", 6)] {
        fixture.add_body(mailbox, number).expect("appended");
    }
    let candidates = |before| read::offload_candidates(&fixture.rows, Timestamp(before));
    assert_eq!(candidates(5_001), Ok([3, 6, 4].map(|number| (blob(number), 10)).into()));
    assert_eq!(candidates(5_000), Ok(Vec::new()));
}

#[test]
fn rewrite_is_rejected_if_a_dead_body_has_been_appended_again() {
    let mut fixture = Fixture::with_pack();
    assert_eq!(fixture.pack(PackCommand::Begin(id(2))), Ok(Reply::Done));
    fixture.add_body("INBOX", 9).expect("appended");
    assert_eq!(fixture.pack(commit(2, &[1, 2], &[1], &[])), REFUSED);
    assert_eq!(fixture.pack(commit(2, &[1, 2], &[1], &[9])), Ok(Reply::Done));
    assert_eq!(fixture.listed(read::local_blobs), [3, 9, SUMMARIES].into());
}

#[test]
fn purged_account_keeps_only_its_retired_packs_and_cannot_be_restored() {
    let mut fixture = Fixture::with_pack();
    let mut run = |command| fixture.run(Command::Account(command));
    assert_eq!(run(AccountCommand::Remove { purge_after: START }), Ok(Reply::Done));
    for _ in 0..2 {
        assert_eq!(run(AccountCommand::Purge), Ok(Reply::Done));
        assert_eq!(run(AccountCommand::Restore), Err(Rejection::AccountState));
    }
    assert_eq!(fixture.pack(PackCommand::Begin(id(2))), REFUSED);
    assert_eq!(fixture.pack_states(), [(id(1), PackState::Retired)].into());
    assert_eq!((fixture.rows.iter().count(), fixture.usage()), (4, (0, 0)));
    assert!(read::account_info(&fixture.rows).expect("intact rows").is_some());
    assert_eq!(fixture.pack(PackCommand::Forget(id(1))), Ok(Reply::Done));
    assert_eq!(fixture.run(Command::Account(AccountCommand::Purge)), Ok(Reply::Done));
    assert_eq!(fixture.rows.iter().count(), 0);
}

#[derive(Clone, Debug)]
enum Step {
    Append(u8),
    Pack(PackCommand),
}

fn step() -> impl Strategy<Value = Step> {
    let (body, pack) = (|| 1..6_u8, || 1..6_u8);
    let commits = (pack(), vec(body(), 0..4), vec(pack(), 0..2), vec(body(), 0..2));
    prop_oneof![
        3 => body().prop_map(Step::Append),
        3 => pack().prop_map(|number| Step::Pack(PackCommand::Begin(id(number)))),
        1 => pack().prop_map(|number| Step::Pack(PackCommand::Abandon(id(number)))),
        1 => pack().prop_map(|number| Step::Pack(PackCommand::Forget(id(number)))),
        8 => commits.prop_map(|(number, bodies, replaces, returned)| Step::Pack(commit(number, &bodies, &replaces, &returned))),
    ]
}

proptest! {
    #[test]
    fn no_sequence_loses_a_body_or_moves_a_pack_backwards(steps in vec(step(), 0..60)) {
        let (mut fixture, mut stored, mut stages) = (Fixture::new(), BTreeSet::new(), BTreeMap::new());
        // Lower numbers would otherwise rarely be begun.
        let first = (1..=3).map(|number| Step::Pack(PackCommand::Begin(id(number))));
        for step in first.chain(steps) {
            match step {
                Step::Append(number) => stored.extend(fixture.add_body("INBOX", number).ok().map(|_| number)),
                Step::Pack(command) => {
                    let command = Command::Account(AccountCommand::Pack(command));
                    stored.extend(command.stored_blobs().iter().map(|blob| blob.0[0]));
                    let _ = fixture.run(command);
                }
            }
            // A sweep follows at once, and must find everything that it expects.
            let local = fixture.listed(read::local_blobs);
            prop_assert!(local.is_subset(&stored));
            stored = local;
            let states = fixture.pack_states();
            for id in (1..6).map(id) {
                let before = stages.get(&id).copied().unwrap_or(0);
                let stage = match states.get(&id) {
                    None if before == 0 => 0,
                    Some(PackState::Pending) => 1,
                    Some(PackState::Live(_)) => 2,
                    Some(PackState::Retired) => 3,
                    None => 4,
                };
                prop_assert!(stage == before || stage == before + 1 || (before, stage) == (1, 3));
                stages.insert(id, stage);
            }
        }
    }
}
