//! The sender of webhook events, with a receiver that fails.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use mailstore::Rejection;
use mailstore::account::QuotaLimits;
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::ports::{AccountSelector, Administration, Delivery, DeliveryOutcome, RecipientRefusal};
use mailstore::time::Timestamp;
use parking_lot::Mutex;
use simulation::{World, WorldOptions};
use storage_node::{WebhookHealth, WebhookOptions};
use webhook::{Notice, Receiver, StatusCode, WebhookError};

use crate::filtering::deliver_to;
use crate::sharing_fixture::ImapClient;
use crate::support::{DEMO, PASSWORD, by_address, mail};

const MINUTE: Duration = Duration::from_secs(60);

#[derive(Default)]
struct State {
    /// The address whose events it refuses; empty for all.
    refuses: Option<&'static str>,
    /// How it refuses them; by default, it does not respond.
    response: Option<(StatusCode, Option<Duration>)>,
    attempts: usize,
    accepted: Vec<String>,
    kinds: Vec<String>,
}

#[derive(Default)]
struct FakeReceiver(Mutex<State>);

#[async_trait]
impl Receiver for FakeReceiver {
    async fn send(&self, notice: &Notice, _: Timestamp) -> Result<(), WebhookError> {
        let line = match notice {
            Notice::Event(_, event, _) if event.quota.is_some() => {
                format!("{} {:?}", event.address, event.kind)
            }
            Notice::Unreported(_, address, _) => format!("read {address} again"),
            Notice::Event(_, event, headers) => {
                let headers =
                    headers.as_ref().map(|headers| format!(" {}: {}", headers.from, headers.subject));
                format!(
                    "{} {}{}",
                    event.address,
                    event.uids.first().expect("a message").get(),
                    headers.unwrap_or_default()
                )
            }
            Notice::Lost(_, address, lost) => format!("{address} lost {}", lost.count),
            Notice::Test(_) => unreachable!("only the command sends one"),
        };
        let mut state = self.0.lock();
        state.attempts += 1;
        if state.refuses.is_some_and(|address| line.starts_with(address)) {
            return Err(match state.response {
                None => WebhookError::Timeout,
                Some((status, None)) => WebhookError::Status(status),
                Some((status, Some(pause))) => WebhookError::RetryAfter(status, pause),
            });
        }
        state.accepted.push(line);
        if let Notice::Event(_, event, _) = notice {
            state.kinds.push(format!("{:?}", event.kind));
        }
        Ok(())
    }
}

async fn start(includes_headers: bool, refuses: Option<&'static str>) -> (World, Arc<FakeReceiver>) {
    let (mut world, receiver) = (World::new(&WorldOptions::single(1)), Arc::new(FakeReceiver::default()));
    receiver.0.lock().refuses = refuses;
    world.notify(WebhookOptions { receiver: Arc::clone(&receiver) as _, includes_headers });
    world.boot_all().await.expect("the node boots");
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    (world, receiver)
}

async fn deliver(world: &World, to: &str, number: u8) {
    assert_eq!(
        deliver_to(world, to, number, &mail("=?utf-8?q?Gr=C3=BC=C3=9Fe=00!?=", "text")).await,
        DeliveryOutcome::Done
    );
}

fn health(world: &World) -> WebhookHealth {
    world.first_running().node.webhooks().health().expect("a receiver")
}

/// Counts the log entries of all groups.
pub(crate) async fn entries(world: &World) -> u64 {
    let status = world.router().status().await.expect("a status");
    status.iter().flat_map(|node| &node.groups).map(|group| group.last_log_index).sum()
}

#[tokio::test(start_paused = true)]
async fn burst_is_sent_at_once_and_removed_by_one_entry() {
    let (world, receiver) = start(true, None).await;
    let run = world.with_maintenance(async {
        let before = entries(&world).await;
        for number in 1..=5 {
            deliver(&world, DEMO, number).await;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
        let expected = (1..=5).map(|uid| format!("{DEMO} {uid} Ada <ada@example.org>: Grüße !"));
        assert_eq!(receiver.0.lock().accepted, expected.collect::<Vec<_>>());
        tokio::time::sleep(MINUTE).await;
        assert_eq!((entries(&world).await - before, health(&world)), (5 + 1, WebhookHealth::default()));
    });
    run.await;
}

#[tokio::test(start_paused = true)]
async fn dead_receiver_costs_no_entries_and_hears_of_what_was_dropped() {
    let (world, receiver) = start(false, Some("")).await;
    let run = world.with_maintenance(async {
        deliver(&world, DEMO, 1).await;
        deliver(&world, DEMO, 2).await;
        let before = entries(&world).await;
        tokio::time::sleep(4 * MINUTE).await;
        let late = health(&world);
        assert!(late.waiting == 2 && late.age >= 4 * MINUTE && late.last_error.is_some(), "{late:?}");
        assert_eq!(entries(&world).await, before);
        assert!(receiver.0.lock().attempts < 30);

        // This one expires after the first drop.
        deliver(&world, DEMO, 3).await;
        for clock in [&*world.first().environment, &*world.clock()] {
            clock.skip(Duration::from_hours(3 * 24) - 5 * MINUTE);
        }
        tokio::time::sleep(6 * MINUTE).await;
        assert_eq!(health(&world).waiting, 0);
        deliver(&world, DEMO, 4).await;
        assert!(health(&world).since_dropped.is_some());
        receiver.0.lock().refuses = None;
        tokio::time::sleep(MINUTE).await;
        assert_eq!(receiver.0.lock().accepted, [format!("{DEMO} lost 3"), format!("{DEMO} 4")]);
        assert_eq!(health(&world).waiting, 0);
    });
    run.await;
}

#[tokio::test(start_paused = true)]
async fn refused_events_hold_up_only_their_own_account() {
    let (world, receiver) = start(false, Some("refused")).await;
    let refused: Vec<_> = (0..150).map(|number| format!("refused{number}@example.org")).collect();
    for address in &refused {
        world.add_account(address, PASSWORD).await.expect("an account");
    }
    let run = world.with_maintenance(async {
        for (address, number) in refused.iter().zip(10..) {
            deliver(&world, address, number).await;
        }
        // Until it accepts an event, the receiver counts as down, and retries are paced.
        tokio::time::sleep(3 * MINUTE).await;
        let before = receiver.0.lock().attempts;
        tokio::time::sleep(MINUTE).await;
        assert!(receiver.0.lock().attempts - before < 100);
        for uid in 1..=2 {
            deliver(&world, DEMO, uid).await;
            tokio::time::sleep(Duration::from_millis(100)).await;
            assert_eq!(receiver.0.lock().accepted.pop(), Some(format!("{DEMO} {uid}")));
            tokio::time::sleep(MINUTE).await;
        }
        receiver.0.lock().refuses = None;
        tokio::time::sleep(MINUTE).await;
        assert_eq!(receiver.0.lock().accepted.len(), refused.len());
    });
    run.await;
}

#[tokio::test(start_paused = true)]
async fn events_of_a_removed_account_have_no_headers() {
    let (world, receiver) = start(true, Some("")).await;
    let run = world.with_maintenance(async {
        deliver(&world, DEMO, 1).await;
        world.router().account_remove(&by_address(DEMO), None).await.expect("removed");
        receiver.0.lock().refuses = None;
        tokio::time::sleep(MINUTE).await;
        assert_eq!(receiver.0.lock().accepted, [format!("{DEMO} 1"), format!("read {DEMO} again")]);
    });
    run.await;
}

#[tokio::test(start_paused = true)]
async fn only_an_event_that_is_rejected_while_others_are_accepted_is_dropped_after_an_hour() {
    const OTHER: &str = "other@example.org";
    for (status, has_others, is_dropped) in
        [(404, true, true), (404, false, false), (429, true, false), (500, true, false)]
    {
        let (world, receiver) = start(false, Some("demo@example.org 1")).await;
        receiver.0.lock().response = Some((StatusCode::from_u16(status).expect("a status"), None));
        world.add_account(OTHER, PASSWORD).await.expect("an account");
        let run = world.with_maintenance(async {
            for number in [1, 2] {
                deliver(&world, DEMO, number).await;
                tokio::time::sleep(MINUTE).await;
            }
            if has_others {
                deliver(&world, OTHER, 3).await;
                tokio::time::sleep(MINUTE).await;
            }
            receiver.0.lock().accepted.clear();
            for (minutes, is_over) in [(50, false), (7, true)] {
                for clock in [&*world.first().environment, &*world.clock()] {
                    clock.skip(minutes * MINUTE);
                }
                tokio::time::sleep(MINUTE).await;
                let expected = [format!("{DEMO} lost 1"), format!("{DEMO} 2")];
                let count = if is_over && is_dropped { 2 } else { 0 };
                assert_eq!(receiver.0.lock().accepted, expected[..count], "{status} {has_others}");
            }
        });
        run.await;
    }
}

#[tokio::test(start_paused = true)]
async fn retry_after_is_honoured() {
    let (world, receiver) = start(false, Some("")).await;
    receiver.0.lock().response = Some((StatusCode::TOO_MANY_REQUESTS, Some(2 * MINUTE)));
    let run = world.with_maintenance(async {
        deliver(&world, DEMO, 1).await;
        tokio::time::sleep(MINUTE).await;
        deliver(&world, DEMO, 2).await;
        tokio::time::sleep(MINUTE / 2).await;
        assert_eq!(receiver.0.lock().attempts, 1);
        receiver.0.lock().refuses = None;
        tokio::time::sleep(MINUTE).await;
        assert_eq!(receiver.0.lock().accepted.len(), 2);
    });
    run.await;
}

#[tokio::test(start_paused = true)]
async fn refused_recipient_is_reported_once() {
    let (world, receiver) = start(false, None).await;
    let run = world.with_maintenance(async {
        let (router, to) = (world.router(), EnvelopeAddress::parse(DEMO).expect("an address"));
        for bytes in [100_000, 200_000] {
            let limits = QuotaLimits { storage_bytes: Some(bytes), ..QuotaLimits::default() };
            router.account_set_limits(&by_address(DEMO), limits.into()).await.expect("limited");
            for _ in 0..3 {
                assert_eq!(router.resolve(&to, 20_000_000).await.err(), Some(RecipientRefusal::OverQuota));
            }
        }
        tokio::time::sleep(MINUTE).await;
        let expected = ["QuotaExceed", "QuotaWithin", "QuotaExceed"].map(|kind| format!("{DEMO} {kind}"));
        assert_eq!(receiver.0.lock().accepted, expected);
    });
    run.await;
}

fn literal(bytes: usize) -> String {
    format!("{{{bytes}+}}\r\nA: b\r\n\r\n{}", "x".repeat(bytes - 8))
}

/// Runs a user's commands with 6,000 of 10,000 bytes used by the selected INBOX, and counts `QuotaExceed`.
async fn quota_events(commands: impl AsyncFnOnce(&mut ImapClient, &mut crate::jmap::User)) -> usize {
    let (world, receiver) = start(false, None).await;
    let mut user = crate::jmap::User::start(&world);
    let run = async {
        let limits = QuotaLimits { storage_bytes: Some(10_000), ..QuotaLimits::default() };
        world.router().account_set_limits(&by_address(DEMO), limits.into()).await.expect("limited");
        let mut imap = ImapClient::log_in(&world, DEMO).await;
        imap.ok(&format!("APPEND INBOX {}", literal(6_000))).await;
        imap.ok("SELECT INBOX").await;
        commands(&mut imap, &mut user).await;
        tokio::time::sleep(MINUTE).await;
    };
    world.with_maintenance(Box::pin(run)).await;
    receiver.0.lock().kinds.iter().filter(|kind| *kind == "QuotaExceed").count()
}

#[tokio::test(start_paused = true)]
async fn each_way_in_which_the_quota_refuses_a_client_is_reported_once() {
    for command in [
        "APPEND INBOX {5000}".to_owned(),
        format!("APPEND INBOX {}", literal(5_000)),
        format!("APPEND INBOX {}", literal(11_000)),
        format!("APPEND INBOX {0} {0}", literal(3_000)),
        "APPEND INBOX CATENATE (TEXT {5000}".to_owned(),
        "APPEND INBOX CATENATE (URL \"/INBOX/;UID=1\")".to_owned(),
        format!("APPEND INBOX {} CATENATE (TEXT {{3000}}", literal(3_000)),
        format!("REPLACE 1 INBOX {}", literal(11_000)),
        format!("REPLACE 1 INBOX {}", literal(200_000)),
        "REPLACE 1 INBOX CATENATE (TEXT {11000}".to_owned(),
        "COPY 1 INBOX".to_owned(),
    ] {
        let events = quota_events(async |imap, _| {
            imap.refused(&command, "OVERQUOTA").await;
            imap.refused(&command, "OVERQUOTA").await;
        });
        assert_eq!(events.await, 1, "{command:.60}");
    }
    let events = quota_events(async |_, user| {
        let target = format!("POST /jmap/upload/{}", user.0.account().await.expect("a session"));
        assert_eq!(user.0.request(&target, &[0; 11_000]).await.expect("a response").status, 413);
    });
    assert_eq!(events.await, 1);
}

#[tokio::test(start_paused = true)]
async fn replacement_that_fits_is_no_refusal() {
    let events = quota_events(async |imap, _| {
        imap.ok("REPLACE 1 INBOX CATENATE (URL \"/INBOX/;UID=1\")").await;
        imap.send("r REPLACE 1 INBOX {7000}\r\n").await;
        imap.wait_for_line("+ ", "").await;
        imap.send(&format!("{}\r\n", "x".repeat(7_000))).await;
        imap.wait_for_line("r OK ", "").await;
    });
    assert_eq!(events.await, 0);
}

#[tokio::test(start_paused = true)]
async fn purge_does_not_wait_for_the_receiver() {
    let (world, _) = start(false, Some("")).await;
    let run = world.with_maintenance(async {
        deliver(&world, DEMO, 1).await;
        let router = world.router();
        let account =
            AccountSelector::Id(router.account_show(&by_address(DEMO)).await.expect("shown").account.id);
        router.account_remove(&account, None).await.expect("removed");
        router.account_purge(&account).await.expect("purged");
        assert_eq!(router.account_show(&account).await.err(), Some(Rejection::NoSuchAccount.into()));
        tokio::time::sleep(MINUTE).await;
        assert_eq!(health(&world).waiting, 0);
    });
    run.await;
}

#[tokio::test(start_paused = true)]
async fn changes_by_jmap_are_reported() {
    let (world, receiver) = start(false, None).await;
    let mut user = crate::jmap::User::start(&world);
    let run = async {
        let id = user.import("Subject: one\r\n\r\ntext\r\n").await;
        for change in [
            serde_json::json!({ "update": { &id: { "keywords/$flagged": true } } }),
            serde_json::json!({ "destroy": [&id] }),
        ] {
            user.ok("Email/set", change).await;
        }
        tokio::time::sleep(MINUTE).await;
    };
    world.with_maintenance(Box::pin(run)).await;
    assert_eq!(receiver.0.lock().kinds, ["MessageAppend", "FlagsSet", "MessageTrash", "MessageExpunge"]);
}

#[tokio::test(start_paused = true)]
async fn move_repeats_no_event_that_the_receiver_has_confirmed() {
    let mut world = World::new(&WorldOptions { groups: 2, has_topology: true, ..WorldOptions::single(1) });
    let receiver = Arc::new(FakeReceiver::default());
    world.notify(WebhookOptions { receiver: Arc::clone(&receiver) as _, includes_headers: false });
    world.boot_all().await.expect("the node boots");
    let slot = world.add_account(DEMO, PASSWORD).await.expect("an account").slot();
    let written = Vec::new();
    let fixture = crate::cluster_fixture::ClusterFixture { world, written };
    crate::slots_fixture::until("a topology", async || fixture.world.topology()).await;
    let world = &fixture.world;
    let run = world.with_maintenance(async {
        for number in 1..=5 {
            deliver(world, DEMO, number).await;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
        let to = mailstore::GroupId(3 - fixture.topology().slots.group_of(slot).0);
        let slots = [slot].into_iter().collect();
        fixture.impose(&topology::Command::BeginSlotMove { slots, to }).await;
        let has_moved =
            |now: &Arc<topology::Topology>| now.moves.is_empty() && now.slots.group_of(slot) == to;
        crate::slots_fixture::until("the move ends", async || world.topology().filter(has_moved)).await;
        deliver(world, DEMO, 6).await;
        tokio::time::sleep(MINUTE).await;
        let expected = Vec::from_iter((1..=6).map(|uid| format!("{DEMO} {uid}")));
        assert_eq!(receiver.0.lock().accepted, expected);
    });
    run.await;
}
