//! Moving slots between groups while their accounts accept writes.

use std::sync::Arc;
use std::time::Duration;

use consensus::CallCost;
use disk::DiskPath;
use mailstore::command::{AccountCommand, AddressCommand, Command, MessageCommand, Subject};
use mailstore::query::MailboxRef;
use mailstore::slots::{MoveId, SlotCommand, SlotStep};
use mailstore::time::Timestamp;
use mailstore::{GroupId, ModSeq, Reply, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use replicas::{Placement, Replication, SlotLedger, SlotMover, SlotStage};

use crate::slots_fixture::{ACCOUNT, NODES, PAUSE, SlotFixture, account, message, name, until};
use crate::support::{address, inbox, mail};

/// Writes while a node's slot mover runs, until the move is closed.
pub(crate) async fn write_while_moving(stage: &mut SlotFixture, node: u64) -> usize {
    let (replicas, ledger) = (stage.replicas(node).expect("the node is running"), stage.ledger.clone());
    let mover = SlotMover::new(replicas, ledger.clone());
    let moving = async {
        while ledger.stage().is_some() {
            // The next round repeats a step that fails.
            drop(mover.round().await);
            tokio::time::sleep(PAUSE).await;
        }
    };
    let mut moving = std::pin::pin!(moving);
    let before = stage.client.written.len();
    let mut moved = false;
    while !moved {
        let mut write = std::pin::pin!(stage.write_one());
        tokio::select! {
            biased;
            () = &mut moving, if !moved => { moved = true; write.await; }
            () = &mut write => {}
        }
    }
    stage.client.written.len() - before
}

#[tokio::test(start_paused = true)]
async fn slots_move_and_return_under_writes_with_short_stall() {
    let mut stage = SlotFixture::new(1).await;
    stage.write(20).await;
    let reserve = AddressCommand::Reserve { account: ACCOUNT };
    let record = Subject::Address(address("demo@example.org"));
    let holder = GroupId(1 + u32::from(address("demo@example.org").slot().0 % 2));
    stage.propose_at(holder, record, Command::Address(reserve)).await;
    stage.client.slowest = Duration::ZERO;
    for (moving, back) in [(1, false), (2, true), (3, false)] {
        stage.begin(moving, back);
        let written = write_while_moving(&mut stage, 1).await;
        assert!(written > 1, "{written} writes during the move");
        let (from, to) = stage.groups;
        let (holder, left) = if back { (from, to) } else { (to, from) };
        stage.assert_all_in(holder).await;
        stage.assert_cleared(left).await;
    }
    let slowest = stage.client.slowest;
    assert!(slowest < Duration::from_millis(500), "a write took {slowest:?}");
}

#[tokio::test(start_paused = true)]
async fn old_group_redirects_to_new_group() {
    let mut stage = SlotFixture::new(2).await;
    stage.write(1).await;
    stage.begin(1, false);
    stage.finish().await;
    let (from, to) = stage.groups;
    let leader = until("a leader", async || stage.leader_of(from)).await;
    let replicas = stage.replicas(leader).expect("the node is running");
    let moved = Err(StoreError::WrongGroup { epoch: 1, group: Some(to) });
    let asked = replicas.query_rows(from, &account(), CallCost::Short, Box::new(|_| ())).await;
    assert_eq!(asked, moved);
    let entry = stage.client.entry(
        account(),
        Command::Account(AccountCommand::SetSuspended(false)),
        Timestamp(1_750_000_000_000),
    );
    assert_eq!(replicas.propose(from, entry).await.map(drop), moved);
}

/// The mover is interrupted after varying delays, and one on another node continues.
#[tokio::test(start_paused = true)]
async fn interrupted_move_is_resumed_by_another_node() {
    let mut interrupted = 0;
    for delay in (1..80).step_by(4) {
        let mut stage = SlotFixture::new(3).await;
        stage.write(5).await;
        stage.begin(1, false);
        let first = tokio::time::timeout(Duration::from_millis(delay), stage.round(1)).await;
        interrupted += u32::from(first.is_err());
        stage.finish().await;
        stage.write(2).await;
        stage.assert_all_in(stage.groups.1).await;
        stage.assert_cleared(stage.groups.0).await;
    }
    assert!(interrupted >= 5, "{interrupted} movers were interrupted");
}

/// Cuts power to the leader of one of the groups after varying delays.
async fn leader_dies(of_target: bool) {
    for delay in (0..80).step_by(16) {
        let mut stage = SlotFixture::new(4).await;
        stage.write(5).await;
        stage.begin(1, false);
        let (from, to) = stage.groups;
        let victim = until("a leader", async || stage.leader_of(if of_target { to } else { from })).await;
        let survivor = victim % NODES + 1;
        // Interrupt the mover at an arbitrary point, as a crash of its process would.
        drop(tokio::time::timeout(Duration::from_millis(delay), stage.round(survivor)).await);
        stage.world.cut_power(&name(victim)).await;
        // The other nodes continue to move and write.
        write_while_moving(&mut stage, survivor).await;
        stage.world.boot(&name(victim)).await.expect("the node restarts");
        stage.write(2).await;
        let holder = stage.holder().await;
        stage.assert_all_in(holder).await;
        if holder == from {
            // The move timed out and was abandoned. The next attempt succeeds.
            stage.begin(2, false);
            stage.finish().await;
            stage.assert_all_in(to).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn move_survives_source_leader_crash_at_any_step() {
    leader_dies(false).await;
}

#[tokio::test(start_paused = true)]
async fn move_survives_target_leader_crash_at_any_step() {
    leader_dies(true).await;
}

#[tokio::test(start_paused = true)]
async fn abandoned_move_changes_nothing() {
    for delay in (0..60).step_by(6) {
        let mut stage = SlotFixture::new(5).await;
        stage.write(5).await;
        stage.begin(1, false);
        drop(tokio::time::timeout(Duration::from_millis(delay), stage.round(1)).await);
        let abandoned = stage.ledger.abort(MoveId(1)).await.is_ok();
        stage.finish().await;
        stage.write(2).await;
        let (from, to) = stage.groups;
        let (holder, left) = if abandoned { (from, to) } else { (to, from) };
        stage.assert_all_in(holder).await;
        stage.assert_cleared(left).await;
        stage.begin(2, !abandoned);
        stage.finish().await;
        stage.assert_all_in(left).await;
    }
}

/// The mover crashed after freezing the source, and the target has since lost quorum.
#[tokio::test(start_paused = true)]
async fn frozen_source_recovers_without_target() {
    let mut stage = SlotFixture::new(7).await;
    stage.write(2).await;
    stage.begin(1, false);
    let (from, to) = stage.groups;
    let slots = stage.ledger.moves().await.expect("a ledger")[0].slots.clone();
    for (group, step) in [(to, SlotStep::Accept { from }), (from, SlotStep::Freeze { to })] {
        let command = SlotCommand { move_id: slots.moving, slots: slots.slots.clone(), step };
        let taken = stage.propose_at(group, Subject::Header, Command::Slots(command));
        assert_eq!(taken.await, Reply::Done);
    }
    for node in [2, 3] {
        let replicas = stage.replicas(node).expect("the node is running");
        let mut placement = Placement::clone(&replicas.placement());
        let lost = placement.replica_here(to).expect("a replica of the target");
        placement.groups.remove(&to);
        stage.world.cut_power(&name(node)).await;
        let machine = stage.world.machine_mut(&name(node));
        machine.initial_placement = Some(placement);
        let (disk, directory) = (machine.disk.clone(), DiskPath::new("wal").expect("a path"));
        let removal = wal::Record { group: wal::GroupId(lost.0), operation: wal::Operation::Remove };
        wal::Wal::open(Arc::new(disk), directory, machine.options.wal.clone())
            .and_then(|mut log| log.write_batch(&[removal]))
            .expect("the log forgets the replica");
        stage.world.boot(&name(node)).await.expect("the node boots");
    }
    let begun = stage.now();
    while stage.ledger.stage() == Some(SlotStage::Open) {
        stage.round(1).await;
        assert!(stage.now().0 - begun.0 < 20_000, "the move is abandoned in time");
    }
    stage.write(1).await;
    assert_eq!(stage.holder().await, from);
}

/// A large account is copied in several chunks, some of which arrive while it is being changed.
#[tokio::test(start_paused = true)]
async fn an_account_larger_than_an_entry_is_moved_whole() {
    let mut stage = SlotFixture::new(6).await;
    let content = mail("many", "text");
    let blob = stage.upload(&content).await;
    for _ in 0..15 {
        let append = MessageCommand::Append {
            mailbox: inbox(),
            messages: vec![message(blob, content.len()); 1000],
            create: false,
        };
        let time = Timestamp(1_750_000_000_000);
        let entry = stage.client.entry(account(), Command::Message(append), time);
        assert!(stage.commit(entry).await.is_ok());
    }
    let (from, to) = stage.groups;
    let hash = |rows: &dyn ReadRows| {
        let inbox = MailboxRef::Name(inbox());
        read::changes(rows, &inbox, ModSeq::ZERO).expect("valid rows").expect("INBOX")
    };
    let before = stage.ask(from, hash).await.expect("the source answers");
    stage.begin(1, false);
    stage.finish().await;
    let after = stage.ask(to, hash).await.expect("the target answers");
    assert_eq!(before.changed.len(), 15_000);
    assert_eq!(before, after);
    stage.assert_cleared(from).await;
}
