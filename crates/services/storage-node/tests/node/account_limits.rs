//! What one account makes the cluster hold or do is bounded, and reaching a bound harms no other user.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use mailstore::account::QuotaLimits;
use mailstore::limits::IMPLIED_MESSAGES_MIN;
use mailstore::login::{AppPasswordName, LoginRules, Protocols};
use mailstore::outgoing::OutgoingMail;
use mailstore::ports::{Administration, DeliveryOutcome};
use mailstore::{ReachedLimit, Rejection};
use simulation::{Session, SimEnvironment, World};
use storage_node::{AccountLimit, DeliveryFilter};

use crate::failed_actions::last_failure;
use crate::filtering::{activate, deliver_to, filter, put};
use crate::outgoing::{Site, short};
use crate::queue::queue;
use crate::sharing_fixture::{ADA, ImapClient, PROXY, TwoUsers, adas};
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, by_address, inbox, mail, no_flags, uids_in};

const KIB: usize = 1024;
const HOUR: Duration = Duration::from_secs(3600);
const REDIRECT: &str = "UID FILTER SIEVE SCRIPT \"redirect \\\"eve@example.net\\\";\" ALL";

/// Returns a cluster that runs scripts, which may send to ten recipients an hour, with a session and an IMAP client.
async fn site(machines: usize) -> (Site, Session, ImapClient) {
    let site = Site::with(machines, |world| {
        world.filter_deliveries(&(filter(&[]) as Arc<dyn DeliveryFilter>));
        for name in world.names().to_vec() {
            let options = &mut world.machine_mut(&name).options.node;
            options.budgets.script_recipients = 10;
            options.undelete.retention = Some(24 * HOUR);
        }
    });
    let site = site.await;
    site.world.start_proxy(PROXY);
    let session = site.world.session(DEMO, PASSWORD).await.expect("a login");
    let client = selected(&site.world).await;
    (site, session, client)
}

async fn selected(world: &World) -> ImapClient {
    let mut client = ImapClient::log_in(world, DEMO).await;
    client.ok("SELECT INBOX").await;
    client
}

async fn set_quota(world: &World, account: &str, bytes: usize) {
    let limits = QuotaLimits { storage_bytes: Some(bytes as u64), ..QuotaLimits::default() };
    let set = world.router().account_set_limits(&by_address(account), limits.into()).await;
    set.expect("a quota");
}

async fn suspend(world: &World, suspended: bool) {
    let changed = world.router().account_suspend(&by_address(DEMO), suspended).await;
    changed.expect("changed");
}

fn reached(world: &World, limit: AccountLimit) -> u64 {
    let running = world.names().iter().filter_map(|name| world.running(name));
    running.map(|running| running.node.times_reached(limit)).sum()
}

/// Appends a message of this size that differs from all others, and returns the tagged response.
async fn append(client: &mut ImapClient, mailbox: &str, number: usize, size: usize) -> String {
    let head = format!("Subject: {number}\r\n\r\n");
    let message = format!("{head}{}", "x".repeat(size - head.len()));
    client.ask(&format!("APPEND {mailbox} (\\Deleted) {{{size}+}}\r\n{message}")).await.1
}

/// Returns how many messages FILTER reports as done, and the errors of the others.
async fn filtered(client: &mut ImapClient, command: &str) -> (usize, Vec<String>) {
    let lines = client.ok(command).await;
    let done = lines.iter().filter(|line| line.contains(" FILTERED ") && line.ends_with(" OK")).count();
    (done, lines.into_iter().filter(|line| line.contains("was not sent")).collect())
}

#[tokio::test(start_paused = true)]
async fn expunged_mail_counts_until_it_can_be_collected() {
    // The smaller messages travel with their command, and the larger ones are uploaded first.
    for (machines, size) in [(1, 50 * KIB), (3, 100 * KIB)] {
        let (site, _, mut client) = site(machines).await;
        set_quota(&site.world, DEMO, 200 * KIB).await;
        for number in 0..800 * KIB / size {
            let answer = append(&mut client, "INBOX", number, size).await;
            assert!(answer.starts_with("OK "), "{number}: {answer}");
            client.ok("EXPUNGE").await;
        }
        let answer = append(&mut client, "INBOX", 99, size).await;
        assert!(answer.starts_with("NO [LIMIT] Too much mail was uploaded"), "{answer}");
        assert_eq!(reached(&site.world, AccountLimit::StoredBytes), 1);
        let delivered = deliver_to(&site.world, DEMO, 1, &mail("news", "text")).await;
        assert_eq!(delivered, DeliveryOutcome::Done);
        site.world.skip(7 * HOUR);
        let session = site.world.session(DEMO, PASSWORD).await.expect("a login");
        session.upload(&vec![b'x'; size]).await.expect("refilled");
    }
}

/// Returns a single node with the default minimum budget and this much disk space.
async fn node_with_disk(bytes: usize) -> (Site, ImapClient) {
    let site = Site::with(1, |world| {
        let machine = world.machine_mut("node-1");
        machine.options.node.budgets.upload_bytes_min = 20 << 30;
        machine.options.node.undelete.retention = Some(24 * HOUR);
        machine.disk.set_capacity_bytes(bytes as u64);
    });
    let site = site.await;
    site.world.start_proxy(PROXY);
    let client = selected(&site.world).await;
    (site, client)
}

#[tokio::test(start_paused = true)]
async fn drafts_can_be_saved_all_day_and_evict_no_other_mail() {
    let (site, mut client) = node_with_disk(1 << 30).await;
    set_quota(&site.world, DEMO, 1000 * KIB).await;
    append(&mut client, "INBOX", 0, 950 * KIB).await;
    client.ok("EXPUNGE").await;
    client.ok("SELECT Drafts").await;
    for number in 1..=100 {
        let answer = append(&mut client, "Drafts", number, 82 * KIB).await;
        assert!(answer.starts_with("OK "), "{number}: {answer}");
        client.ok("EXPUNGE").await;
    }
    let purged = site.world.router().deleted_purge(&by_address(DEMO)).await;
    assert_eq!(purged, Ok(2), "the message from INBOX and the last draft");
}

#[tokio::test(start_paused = true)]
async fn one_account_cannot_fill_a_node() {
    for quota in [None, Some(1000 * KIB), Some(1 << 40)] {
        let (site, _) = node_with_disk(32 * 1024 * KIB).await;
        if let Some(quota) = quota {
            set_quota(&site.world, DEMO, quota).await;
        }
        let (mut random, mut content) = (simulation::Random::new(1), vec![0; 500 * KIB]);
        let session = site.world.session(DEMO, PASSWORD).await.expect("a login");
        let refusal = loop {
            random.fill(&mut content);
            if let Err(refusal) = session.upload(&content).await {
                break refusal;
            }
        };
        assert_eq!(refusal, ReachedLimit::UploadBudget.into(), "{quota:?}");
        site.world.add_account(ADA, PASSWORD).await.expect("an account");
        let other = site.world.session(ADA, PASSWORD).await.expect("a login");
        other.upload(&content).await.expect("there is room for others");
    }
}

#[tokio::test(start_paused = true)]
async fn abandoned_uploads_count() {
    let (site, session, _) = site(1).await;
    set_quota(&site.world, DEMO, 100 * KIB).await;
    let too_large = session.upload(&vec![b'x'; 1000 * KIB]).await;
    assert_eq!(too_large, Err(Rejection::OverQuota.into()));
    for number in 0..3 {
        session.upload(&vec![number; 100 * KIB]).await.expect("within the budget");
    }
    assert_eq!(session.upload(&vec![9; 100 * KIB]).await, Err(ReachedLimit::UploadBudget.into()));
}

#[tokio::test(start_paused = true)]
async fn content_that_filters_generate_counts() {
    let (site, _, mut client) = site(1).await;
    set_quota(&site.world, DEMO, 25 * KIB).await;
    append(&mut client, "INBOX", 0, 20 * KIB).await;
    for number in 0..6 {
        let script = format!(
            r#"require [\"editheader\", \"fileinto\"]; addheader \"X\" \"{number}\"; fileinto \"Sent\";"#
        );
        client.ok(&format!("UID FILTER SIEVE SCRIPT \"{script}\" ALL")).await;
    }
    assert_eq!(reached(&site.world, AccountLimit::StoredBytes), 3);
}

#[tokio::test(start_paused = true)]
async fn other_users_cannot_use_up_the_owners_upload_budget() {
    let mut users = TwoUsers::new(1).await;
    users.grant("Work", "lrswite").await;
    set_quota(&users.world, ADA, 11 * KIB).await;
    users.bob.ok(&format!("SELECT {}", adas("Work"))).await;
    for number in 0..5 {
        let answer = append(&mut users.bob, &adas("Work"), number, 10 * KIB).await;
        assert_eq!(answer.starts_with("NO [LIMIT] "), number == 4, "{answer}");
        users.bob.ok("EXPUNGE").await;
    }
    assert!(append(&mut users.ada, "Work", 9, 10 * KIB).await.starts_with("OK "));
}

#[tokio::test(start_paused = true)]
async fn copies_of_a_tiny_message_are_bounded_and_mail_still_arrives() {
    let (site, mut session, mut client) = site(1).await;
    set_quota(&site.world, DEMO, 2048 * KIB).await;
    let fill = async |client: &mut ImapClient| {
        client.append("INBOX", &["\\Deleted"]).await;
        for _ in 0..13 {
            client.ok("COPY 1:* INBOX").await;
        }
        client.refused("COPY 1:* INBOX", "OVERQUOTA").await;
        client.ok(&format!("COPY 1:{} INBOX", IMPLIED_MESSAGES_MIN - 8192)).await;
    };
    for _ in 0..3 {
        fill(&mut client).await;
        client.ok("EXPUNGE").await;
    }
    let purged = site.world.router().deleted_purge(&by_address(DEMO)).await;
    assert_eq!(purged, Ok(IMPLIED_MESSAGES_MIN), "deleted mail is bounded too");
    fill(&mut client).await;
    let refused = session.append(&inbox(), &mail("own", "text"), no_flags()).await;
    assert_eq!(refused.err(), Some(Rejection::ImpliedMessageLimit.into()));
    assert_eq!(reached(&site.world, AccountLimit::Messages), 5);
    let delivered = deliver_to(&site.world, DEMO, 1, &mail("news", "text")).await;
    assert_eq!(delivered, DeliveryOutcome::Done);
}

#[tokio::test(start_paused = true)]
async fn each_user_has_an_annotation_budget_of_their_own() {
    let mut users = TwoUsers::new(2).await;
    users.grant("Work", "lr").await;
    let annotate = async |client: &mut ImapClient, mailbox: &str, entry: String| {
        let value = "x".repeat(60 * KIB);
        let command = format!("SETMETADATA {mailbox} ({entry} {{{}+}}\r\n{value})", value.len());
        client.ask(&command).await.1
    };
    for kind in ["private", "shared"] {
        for number in 0..5 {
            let answer = annotate(&mut users.bob, &adas("Work"), format!("/{kind}/vendor/x/{number}")).await;
            assert_eq!(answer.starts_with("NO [METADATA TOOMANY]"), number == 4, "{answer}");
        }
        let replaced = annotate(&mut users.bob, &adas("Work"), format!("/{kind}/vendor/x/0")).await;
        assert!(replaced.starts_with("OK "), "{replaced}");
    }
    assert_eq!(reached(&users.world, AccountLimit::Annotations), 2);
    for number in 0..5 {
        let answer = annotate(&mut users.ada, "Work", format!("/private/vendor/x/{number}")).await;
        assert!(answer.starts_with("OK "), "{answer}");
    }
}

#[tokio::test(start_paused = true)]
async fn scripts_reach_a_limited_number_of_recipients_and_no_message_is_lost() {
    for machines in [1, 3] {
        let (site, mut session, mut client) = site(machines).await;
        client.append("INBOX", &[""; 14]).await;
        let (done, errors) = filtered(&mut client, REDIRECT).await;
        assert_eq!((done, errors.len()), (10, 4), "{errors:?}");
        assert_eq!(client.flags("11:*").await, [""; 4]);
        activate(&mut session, "redirect \"eve@example.net\";").await;
        deliver_to(&site.world, DEMO, 1, &mail("kept", "text")).await;
        assert_eq!(uids_in(&session, "INBOX").await.len(), 15);
        let failure = last_failure(&site.world).await.expect("a failure");
        assert!(failure.cause.contains("too much mail"), "{failure:?}");
        assert_eq!(reached(&site.world, AccountLimit::ScriptRecipients), 5);
        site.world.skip(HOUR);
        deliver_to(&site.world, DEMO, 2, &mail("sent", "text")).await;
        site.world.with_maintenance(site.all_sent()).await;
        assert_eq!(site.smarthost.recipients().len(), 11);
    }
}

#[tokio::test(start_paused = true)]
async fn login_that_may_not_submit_sends_nothing_by_script() {
    let (site, mut session, mut client) = site(1).await;
    let (router, demo) = (site.world.router(), by_address(DEMO));
    let imap_only = Protocols::named(["imap"]).expect("a protocol");
    put(&mut session, "send", "require \"copy\"; redirect :copy \"eve@example.net\";").await;
    client.append("INBOX", &[""]).await;
    client.ok("SETMETADATA INBOX (/shared/imapsieve/script \"send\")").await;
    let name = AppPasswordName::parse("phone").expect("a name");
    let password = router.app_password_add(&demo, name, imap_only).await.expect("added");
    let mut phone = ImapClient::log_in_with(&site.world, DEMO, &password).await;
    phone.ok("SELECT INBOX").await;
    assert_eq!(filtered(&mut phone, REDIRECT).await.1.len(), 1);
    let rules = LoginRules { protocols: imap_only, ..LoginRules::default() };
    router.account_allow(&demo, rules.into()).await.expect("restricted");
    let mut client = selected(&site.world).await;
    assert_eq!(filtered(&mut client, REDIRECT).await.1.len(), 1);
    client.ok("STORE 1 +FLAGS (\\Seen)").await;
    site.world.with_maintenance(tokio::time::sleep(Duration::from_secs(60))).await;
    assert_eq!(site.smarthost.recipients(), [""; 0]);
    assert_eq!(client.flags("1").await, ["\\Seen"]);
}

#[tokio::test(start_paused = true)]
async fn suspension_holds_the_queue_and_keeps_incoming_mail() {
    for machines in [1, 3] {
        let (site, mut session, _) = site(machines).await;
        activate(&mut session, "redirect \"eve@example.net\";").await;
        deliver_to(&site.world, DEMO, 1, &mail("queued", "text")).await;
        suspend(&site.world, true).await;
        deliver_to(&site.world, DEMO, 2, &mail("kept", "text")).await;
        let work = async {
            tokio::time::sleep(Duration::from_secs(60)).await;
            assert_eq!(site.smarthost.recipients(), [""; 0]);
            let held = queue(&site, None, None).await;
            let replies: Vec<_> = held.iter().map(|mail| mail.last_result.as_deref()).collect();
            assert_eq!(replies, [Some("held: the account is not active")]);
            suspend(&site.world, false).await;
            site.all_sent().await;
        };
        site.world.with_maintenance(work).await;
        assert_eq!(site.smarthost.recipients(), ["eve@example.net"]);
        assert_eq!(site.inbox().await.len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn removed_account_holds_its_queue_until_the_purge_sends_all_but_its_own_mail() {
    let (site, _, _) = site(1).await;
    let submission = OutgoingMail { head: Bytes::new(), ..short(&["joe"]) };
    site.enqueue(vec![submission, short(&["eve"])]).await;
    let router = site.world.router();
    let removed = router.account_remove(&by_address(DEMO), Some(Duration::from_secs(30))).await;
    removed.expect("removed");
    site.world.with_maintenance(tokio::time::sleep(Duration::from_secs(60))).await;
    let node = &site.world.first_running().node;
    assert_eq!(site.smarthost.recipients(), [""; 0]);
    for purged in [0, 1] {
        assert_eq!(node.purge_due_accounts(&router, &router.groups()).await, Ok(purged));
        site.world.with_maintenance(tokio::time::sleep(Duration::from_secs(60))).await;
    }
    assert_eq!(site.smarthost.recipients(), ["eve@example.net"]);
}

#[tokio::test(start_paused = true)]
async fn slow_scripts_on_stored_messages_pause_and_stop_with_the_account() {
    let (site, mut session, mut client) = site(1).await;
    put(&mut session, "slow", "require \"imap4flags\"; addflag \"done\";").await;
    activate(&mut session, "require \"fileinto\"; fileinto \"Sent\";").await;
    client.append("INBOX", &[""; 12]).await;
    client.ok("SETMETADATA INBOX (/shared/imapsieve/script \"slow\")").await;
    SimEnvironment::set_cpu_time(Duration::from_secs(70));
    client.ok("STORE 1:* +FLAGS (\\Seen)").await;
    let done = async |client: &mut ImapClient| {
        client.ok("NOOP").await;
        client.flags("1:*").await.iter().filter(|flags| flags.contains("done")).count()
    };
    let work = async {
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(done(&mut client).await, 5);
        assert!(reached(&site.world, AccountLimit::ScriptCpu) > 0);
        client.refused("UID FILTER SIEVE DELIVERY ALL", "LIMIT").await;
        deliver_to(&site.world, DEMO, 1, &mail("filed", "text")).await;
        assert_eq!(uids_in(&session, "Sent").await, [1], "deliveries have their own budget");
        suspend(&site.world, true).await;
        tokio::time::sleep(HOUR).await;
        SimEnvironment::set_cpu_time(Duration::ZERO);
        let unchanged = site.world.router().account_show(&by_address(DEMO)).await.expect("shown");
        tokio::time::sleep(HOUR / 2).await;
        assert_eq!(site.world.router().account_show(&by_address(DEMO)).await, Ok(unchanged));
        suspend(&site.world, false).await;
        let mut client = selected(&site.world).await;
        until("the scripts have resumed", async || (done(&mut client).await == 12).then_some(())).await;
    };
    site.world.with_maintenance(work).await;
}

#[tokio::test(start_paused = true)]
async fn slow_delivery_script_is_skipped_and_the_mail_is_kept() {
    let (site, mut session, _) = site(1).await;
    activate(&mut session, "require \"fileinto\"; fileinto \"Sent\";").await;
    SimEnvironment::set_cpu_time(Duration::from_secs(200));
    for number in 1..=3 {
        let delivered = deliver_to(&site.world, DEMO, number, &mail("news", "text")).await;
        assert_eq!(delivered, DeliveryOutcome::Done);
    }
    assert_eq!(uids_in(&session, "Sent").await, [1, 2]);
    assert_eq!(uids_in(&session, "INBOX").await, [1]);
    let failure = last_failure(&site.world).await.expect("a failure");
    assert!(failure.cause.contains("CPU time"), "{failure:?}");
}

#[tokio::test(start_paused = true)]
async fn failure_of_a_script_records_no_control_characters() {
    let (site, mut session, _) = site(1).await;
    let script = "require \"variables\"; if header :matches \"subject\" \"*\" { redirect \"${1}\"; }";
    activate(&mut session, script).await;
    deliver_to(&site.world, DEMO, 1, &mail("=?utf-8?q?=1B[2Jsecret?=", "text")).await;
    let failure = last_failure(&site.world).await.expect("a failure");
    assert_eq!(failure.cause, "\"[2Jsecret\" is not a valid email address.");
}

#[tokio::test(start_paused = true)]
async fn large_folder_can_be_copied_to_a_shared_mailbox() {
    let mut users = TwoUsers::new(3).await;
    users.grant("Work", "lrswite").await;
    users.bob.append("INBOX", &[""]).await;
    users.bob.ok("SELECT INBOX").await;
    for _ in 0..16 {
        users.bob.ok("COPY 1:* INBOX").await;
    }
    users.bob.ok(&format!("COPY 1:50000 {}", adas("Work"))).await;
    assert_eq!(users.ada.count("Work").await, "50001");
}
