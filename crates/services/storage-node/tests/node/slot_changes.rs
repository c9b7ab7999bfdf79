//! A move copies what changes in a large account, and not the account again.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use mailstore::command::{AddressCommand, Command, MailboxCommand, MessageCommand, Subject};
use mailstore::name::MailboxName;
use mailstore::slots::{SlotCommand, SlotStep};
use mailstore::{GroupId, Reply};
use replicas::{Replicas, Replication, SlotLedger};
use rpc::{SlotControl, SlotMove};

use crate::slots::write_while_moving;
use crate::slots_fixture::{ACCOUNT, NODES, SlotFixture, account, message, name, until};
use crate::support::{address, mail};

/// Their rows exceed one response of the source.
const THOUSANDS: usize = 90;

fn folder(name: &str) -> MailboxName {
    MailboxName::parse(name).expect("a name")
}

async fn change(stage: &mut SlotFixture, command: Command) {
    let now = stage.now();
    let entry = stage.client.entry(account(), command, now);
    stage.commit(entry).await.expect("accepted");
}

async fn fill(stage: &mut SlotFixture, name: &str, thousands: usize) {
    let content = mail(name, "text");
    let blob = stage.upload(&content).await;
    for _ in 0..thousands {
        let append = MessageCommand::Append {
            mailbox: folder(name),
            messages: vec![message(blob, content.len()); 1_000],
            create: true,
        };
        change(stage, Command::Message(append)).await;
    }
}

async fn leader(stage: &SlotFixture, group: GroupId) -> Replicas {
    until("a leader", async || stage.replicas(stage.leader_of(group)?)).await
}

/// Begins a move without a mover.
async fn accept(stage: &mut SlotFixture) -> SlotMove {
    stage.begin(1, false);
    let slots = stage.ledger.moves().await.expect("a ledger")[0].slots.clone();
    let accept = SlotCommand {
        move_id: slots.moving,
        slots: slots.slots.clone(),
        step: SlotStep::Accept { from: slots.from },
    };
    stage.propose_at(slots.to, Subject::Header, Command::Slots(accept)).await;
    slots
}

/// Copies until the target is current, and returns the number of its entries that this took.
async fn copy(stage: &SlotFixture, slots: &SlotMove) -> u64 {
    let target = leader(stage, slots.to).await;
    let before = target.applied(slots.to).expect("a replica").index;
    let upto = until("a pass without work", async || {
        let progress = leader(stage, slots.to).await.copy_slots(slots.clone(), false).await.ok()?;
        (progress.copied + progress.remaining == 0).then_some(progress.upto)
    });
    upto.await - before
}

/// Returns the account's rows, except for the two that refer to a group's log.
async fn rows(stage: &SlotFixture, group: GroupId) -> BTreeMap<Bytes, Bytes> {
    let (leader, mut rows) = (leader(stage, group).await, BTreeMap::<Bytes, Bytes>::new());
    loop {
        let after = rows.keys().next_back().cloned();
        let read = leader.subject_rows(group, account(), after, None, None).await.expect("read");
        rows.extend(read.rows);
        if read.is_last {
            rows.retain(|key, _| ![&b"\x01"[..], b"\x0d"].contains(&&key[..]));
            return rows;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn later_passes_send_only_the_changed_rows_and_deletions() {
    let mut stage = SlotFixture::new(1).await;
    fill(&mut stage, "Archive", THOUSANDS).await;
    fill(&mut stage, "Old", 2).await;
    let slots = accept(&mut stage).await;
    let whole = copy(&stage, &slots).await;
    assert!(whole > 8, "{whole}");

    stage.write(3).await;
    let name = folder("Old");
    change(&mut stage, Command::Mailbox(MailboxCommand::Delete { name })).await;
    assert_eq!(copy(&stage, &slots).await, 1);
    assert!(rows(&stage, slots.from).await == rows(&stage, slots.to).await);
}

#[tokio::test(start_paused = true)]
async fn new_leader_of_the_source_has_all_rows_copied_again() {
    let mut stage = SlotFixture::new(2).await;
    fill(&mut stage, "Old", 2).await;
    let slots = accept(&mut stage).await;
    copy(&stage, &slots).await;
    let deleted = MailboxCommand::Delete { name: folder("Old") };
    change(&mut stage, Command::Mailbox(deleted)).await;
    for node in 1..=NODES {
        stage.world.cut_power(&name(node)).await;
        stage.world.boot(&name(node)).await.expect("the node restarts");
    }
    stage.write(1).await;
    copy(&stage, &slots).await;
    assert!(rows(&stage, slots.from).await == rows(&stage, slots.to).await);
}

#[tokio::test(start_paused = true)]
async fn large_account_that_never_rests_moves_with_a_short_pause() {
    let mut stage = SlotFixture::new(3).await;
    fill(&mut stage, "Archive", THOUSANDS).await;
    let (from, to) = stage.groups;
    let before = leader(&stage, to).await.applied(to).expect("a replica").index;
    stage.client.slowest = Duration::ZERO;
    stage.begin(1, false);
    let written = write_while_moving(&mut stage, 1).await as u64;

    stage.assert_all_in(to).await;
    stage.assert_cleared(from).await;
    let entries = leader(&stage, to).await.applied(to).expect("a replica").index - before;
    assert!(written > 1 && entries < 30 + written, "{entries} entries for {written} messages");
    let slowest = stage.client.slowest;
    assert!(slowest < Duration::from_millis(500), "a write took {slowest:?}");
}

#[tokio::test(start_paused = true)]
async fn throttled_pass_does_not_bring_back_an_address_that_the_target_never_had() {
    let mut stage = SlotFixture::new(1).await;
    let source = stage.groups.0;
    let record = Subject::Address(address("demo@example.org"));
    let reserve = Command::Address(AddressCommand::Reserve { account: ACCOUNT });
    assert_eq!(stage.propose_at(source, record.clone(), reserve).await, Reply::Done);
    let slots = accept(&mut stage).await;
    let target = leader(&stage, slots.to).await;
    // The first pass now waits for seconds between reading the address and installing it.
    assert!(target.throttle_fetch(64 * 1024 * 1024).now_or_never().is_none());
    let throttled = target.copy_slots(slots.clone(), false);
    let cut_over = Box::pin(async {
        tokio::time::sleep(Duration::from_millis(500)).await;
        let release = Command::Address(AddressCommand::Release { account: ACCOUNT });
        assert_eq!(stage.propose_at(source, record, release).await, Reply::Done);
        let freeze = Command::Slots(SlotCommand {
            move_id: slots.moving,
            slots: slots.slots.clone(),
            step: SlotStep::Freeze { to: slots.to },
        });
        assert_eq!(stage.propose_at(source, Subject::Header, freeze).await, Reply::Done);
        target.copy_slots(slots.clone(), true).await
    });
    let (throttled, last) = tokio::join!(throttled, cut_over);
    assert_eq!(last.expect("the last pass").remaining, 0);
    let arrived = target.slot_subjects(slots.to, slots.slots.clone()).await.expect("a list");
    let arrived: Vec<_> = arrived.into_iter().map(|listed| listed.subject).collect();
    assert_eq!(arrived, [account()]);
    assert_eq!(throttled.expect("the throttled pass").copied, 0);
}
