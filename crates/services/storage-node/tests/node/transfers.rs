//! Transfers between accounts during node failures and slot moves, with no client waiting.

use std::collections::BTreeSet;
use std::time::Duration;

use mailstore::account::{Credentials, NewAccount, QuotaLimits};
use mailstore::command::{AccountCommand, Command, MessageCommand, Subject};
use mailstore::flags::{FlagOperation, Keyword, NamedFlags, SystemFlag};
use mailstore::ports::{Administration, TransferRequest};
use mailstore::query::MailboxRef;
use mailstore::transfer::{NewTransfer, TransferCommand, TransferKind, TransferNumber};
use mailstore::{AccountId, GroupId, Rejection, Reply, StoreError, Uid, UidSet};
use mailstore_engine::read;
use replicas::Replication;
use simulation::{Session, World, WorldOptions};

use crate::slots_fixture::{ACCOUNT, PAUSE, SlotFixture, account, until};
use crate::support::{
    PASSWORD, address, by_address, everything, flagged, inbox, leader_of, mail, mailbox_id, messages_at_most,
    name, uid, uids,
};

const ADA: &str = "ada@example.org";
/// Number of messages to transfer.
const MESSAGES: u32 = 6;

/// Three nodes with two groups, and a source and a target account.
struct TwoAccounts {
    world: World,
    /// The group of the source account.
    group: GroupId,
    /// The address of the other account.
    other: String,
}

impl TwoAccounts {
    /// `apart`: the accounts are in different groups.
    async fn new(seed: u64, apart: bool) -> Self {
        let mut world = World::new(&WorldOptions { machines: 3, groups: 2, ..WorldOptions::single(seed) });
        world.boot_all().await.expect("the nodes boot");
        let group_of = |world: &World, account: AccountId| world.layout().slots().group_of(account.slot());
        let ada = world.add_account(ADA, PASSWORD).await.expect("an account");
        let group = group_of(&world, ada);
        let mut number = 0;
        let other = loop {
            number += 1;
            let other = format!("bob-{number}@example.org");
            let account = world.add_account(&other, PASSWORD).await.expect("an account");
            if (group_of(&world, account) != group) == apart {
                break other;
            }
        };
        let two = Self { world, group, other };
        let mut session = two.session(ADA).await;
        for number in 1..=MESSAGES {
            let content = mail(&format!("m{number}"), "text");
            let appended = session.append(&inbox(), &content, flagged(SystemFlag::Flagged)).await;
            appended.expect("appended");
        }
        let keyword = MessageCommand::Store {
            mailbox: mailbox_id(&session, "INBOX").await,
            uids: uids(&[2]),
            operation: FlagOperation::Add,
            flags: NamedFlags {
                keywords: Keyword::new("$Work").into_iter().collect(),
                ..NamedFlags::default()
            },
            unchanged_since: None,
        };
        session.change(keyword).await.expect("stored");
        two
    }

    async fn session(&self, user: &str) -> Session {
        self.world.session(user, PASSWORD).await.expect("a login")
    }

    async fn begin(&self, kind: TransferKind) -> TransferNumber {
        let order = TransferRequest {
            kind,
            mailbox: inbox(),
            first: Uid::MIN,
            last: Uid::MAX,
            to: by_address(&self.other),
            target: name("From/Ada"),
        };
        let begun = self.world.router().transfer_begin(&by_address(ADA), order).await;
        let begun = begun.expect("started");
        assert_eq!((begun.messages, begun.next), (u64::from(MESSAGES), None));
        begun.number
    }

    /// Waits for the transfer's outcome, retrying on transient errors.
    async fn end(&self, number: TransferNumber) -> Result<(), StoreError> {
        let router = self.world.router();
        until("the messages arrive", async || match router.transfer_arrived(&by_address(ADA), number).await {
            Ok(arrived) => arrived.then_some(Ok(())),
            Err(StoreError::Rejected(rejection)) => Some(Err(rejection.into())),
            Err(_) => None,
        })
        .await
    }

    fn leader_of(&self, group: GroupId) -> Option<String> {
        leader_of(&self.world, group)
    }

    async fn has_arrived(&self) -> bool {
        let tree = self.world.router().mailbox_list(&by_address(&self.other)).await;
        let entries = tree.expect("a tree").entries;
        entries.iter().any(|entry| entry.name == name("From/Ada"))
    }

    /// Checks that the target has each message once and unchanged, and that `left` remain in the source.
    async fn check(&self, left: u32) {
        let (ada, bob) = (self.session(ADA).await, self.session(&self.other).await);
        let there = everything(&bob, "From/Ada").await;
        let found: Vec<u32> = there.changed.iter().map(|state| state.uid.get()).collect();
        assert_eq!(found, (1..=MESSAGES).collect::<Vec<_>>());
        let flagged = |state: &mailstore::message::MessageState| state.flags.has(SystemFlag::Flagged);
        assert!(there.changed.iter().all(flagged));
        let marked = there.changed.iter().filter(|state| state.flags.keyword_indexes().count() == 1);
        assert_eq!(marked.map(|state| state.uid).collect::<Vec<_>>(), [uid(2)]);
        for number in 1..=MESSAGES {
            let content = bob.content(there.mailbox.id, uid(number)).await;
            assert_eq!(content, Ok(Some(mail(&format!("m{number}"), "text"))), "message {number}");
        }
        assert_eq!(everything(&ada, "INBOX").await.mailbox.messages, left);
    }
}

#[tokio::test(start_paused = true)]
async fn transfer_works_within_and_across_groups() {
    for apart in [false, true] {
        let two = TwoAccounts::new(1, apart).await;
        for (kind, left) in [(TransferKind::Copy, MESSAGES), (TransferKind::Move, 0)] {
            let number = two.begin(kind).await;
            assert_eq!(two.world.with_maintenance(two.end(number)).await, Ok(()));
            two.check(left).await;
            let router = two.world.router();
            let deleted = router.mailbox_delete(&by_address(&two.other), name("From/Ada")).await;
            deleted.expect("deleted");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn rejected_transfer_changes_nothing() {
    let two = TwoAccounts::new(2, true).await;
    let (router, other) = (two.world.router(), by_address(&two.other));
    let limited = router.account_set_limits(&other, messages_at_most(3).into()).await;
    limited.expect("limits");
    let number = two.begin(TransferKind::Move).await;
    let ended = two.world.with_maintenance(two.end(number)).await;
    assert_eq!(ended, Err(Rejection::OverQuota.into()));
    assert!(!two.has_arrived().await);
    let ada = two.session(ADA).await;
    assert_eq!(everything(&ada, "INBOX").await.mailbox.messages, MESSAGES);
}

/// Crashes a leader after varying delays; the next one continues. Returns the states reached at the crashes: whether
/// the target had the messages, and whether the source knew.
async fn leader_dies(of_target: bool, step: usize) -> BTreeSet<(bool, bool)> {
    let mut reached = BTreeSet::new();
    for delay in (0..44).step_by(step) {
        let mut two = TwoAccounts::new(3, true).await;
        let number = two.begin(TransferKind::Move).await;
        let cut_off = two.world.with_maintenance(std::future::pending::<()>());
        let _ = tokio::time::timeout(Duration::from_millis(delay), cut_off).await;
        let known = two.world.router().transfer_arrived(&by_address(ADA), number).await;
        reached.insert((two.has_arrived().await, known.expect("a response")));
        let group = if of_target { GroupId(3 - two.group.0) } else { two.group };
        let victim = until("a leader", async || two.leader_of(group)).await;
        two.world.cut_power(&victim).await;
        assert_eq!(two.world.with_maintenance(two.end(number)).await, Ok(()));
        two.check(0).await;
        two.world.boot(&victim).await.expect("the node restarts");
        // Its earlier requests may still arrive, and it finds the transfer finished.
        two.world.with_maintenance(tokio::time::sleep(Duration::from_secs(5))).await;
        two.check(0).await;
        if reached.len() == 3 {
            break;
        }
    }
    reached
}

#[tokio::test(start_paused = true)]
async fn next_leader_completes_transfer() {
    let between = leader_dies(false, 1).await;
    let all = BTreeSet::from([(false, false), (true, false), (true, true)]);
    assert_eq!(between, all, "a crash was tested between each pair of steps");
}

#[tokio::test(start_paused = true)]
async fn transfer_survives_target_leader_crash_at_any_step() {
    leader_dies(true, 4).await;
}

/// The queued transfers of a moved account are completed by its new group.
#[tokio::test(start_paused = true)]
async fn a_transfer_queue_moves_with_its_account() {
    const OTHER: AccountId = AccountId([4; 16]);
    let mut stage = SlotFixture::new(4).await;
    stage.write(3).await;
    let (from, to) = stage.groups;
    let other_group = stage.world.layout().slots().group_of(OTHER.slot());
    let create = AccountCommand::Create(NewAccount {
        address: address("other@example.org"),
        credentials: Credentials::default(),
        limits: QuotaLimits::default(),
        mailboxes: Vec::new(),
    });
    let other = Subject::Account(OTHER);
    let created = stage.propose_at(other_group, other.clone(), Command::Account(create)).await;
    assert_eq!(created, Reply::Done);
    let mailbox = stage.ask(from, |rows| {
        let inbox = read::mailbox(rows, &MailboxRef::Name(inbox()));
        inbox.expect("valid rows").expect("INBOX").id
    });
    let begin = TransferCommand::Begin(NewTransfer {
        kind: TransferKind::Move,
        mailbox: mailbox.await.expect("the group answers"),
        uids: UidSet::range(Uid::MIN, Uid::MAX),
        to: OTHER,
        target: inbox(),
        sender: None,
        requires_all: false,
    });
    let now = stage.now();
    let entry = stage.client.entry(account(), Command::Transfer(begin), now);
    assert!(matches!(stage.commit(entry).await, Ok(Reply::TransferBegun(_))));
    stage.begin(1, false);
    stage.finish().await;
    let mut slots = stage.world.layout().slots().clone();
    slots.assign(ACCOUNT.slot(), to);
    stage.running().for_each(|running| running.node.adopt_slots(slots.clone()));
    let settled = async {
        until("the transfer queue is empty", async || {
            let waits = stage.ask(to, |rows| read::has_transfers(rows)).await?;
            (waits == Ok(false)).then_some(())
        })
        .await;
        tokio::time::sleep(PAUSE).await;
    };
    stage.world.with_maintenance(settled).await;
    let messages =
        stage.ask(to, |rows| read::quota(rows).map(|quota| quota.map(|quota| quota.usage.messages)));
    assert_eq!(messages.await, Some(Ok(Some(0))));
    let arrived = until("the other account answers", async || {
        let leader = stage.running().find(|running| running.replicas.leads(other_group))?;
        let info = mailstore::ports::NodeAdmin::account(&leader.node, OTHER).await;
        info.ok().map(|info| info.account.usage.messages)
    });
    assert_eq!(arrived.await, 3);
}
