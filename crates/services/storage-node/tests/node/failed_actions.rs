//! A Sieve action that fails permanently keeps the message, exactly once (RFC 5228 §2.10.6).

use std::sync::Arc;
use std::time::Duration;

use mailstore::limits::OUTGOING_MAX;
use mailstore::outgoing::QueueRemoval;
use mailstore::ports::{Administration, DeliveryOutcome, ScriptAdministration};
use mailstore::script::ScriptFailure;
use sieve::VacationSender;
use simulation::{Session, World};
use storage_node::DeliveryFilter;

use crate::delivery::{deliver, envelope, resolve, world_with};
use crate::filtering::{VACATION, activate, deliver_to, filter, filter_with, take_outgoing};
use crate::outgoing::{FakeSmarthost, Site, short};
use crate::queue::queue;
use crate::sharing_fixture::{ImapClient, PROXY};
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, address, by_address, mail, messages_at_most, uids_in};

const LIFETIME: Duration = Duration::from_mins(10);
/// The fake smarthost rejects `nobody` and defers `busy`.
const REFUSED: &str = "redirect \"nobody@example.net\";";
const DEFERRED: &str = "redirect \"busy@example.net\";";

/// Returns a cluster that runs scripts, encrypts bodies and has a short queue lifetime.
async fn site(machines: usize) -> (Site, Session) {
    let site = Site::with(machines, |world| {
        world.filter_deliveries(&(filter(&[]) as Arc<dyn DeliveryFilter>));
        for name in world.names().to_vec() {
            let options = &mut world.machine_mut(&name).options;
            options.node.body_key_lifetime = Some(LIFETIME);
            (options.node.outgoing.lifetime, options.node.outgoing.pause_max) = (LIFETIME, LIFETIME);
        }
    });
    let site = site.await;
    let session = site.world.session(DEMO, PASSWORD).await.expect("a login");
    (site, session)
}

/// Delivers a message under a script, and returns it.
async fn accept(site: &Site, session: &mut Session, number: u8, actions: &str) -> String {
    let required = "require [\"copy\", \"editheader\", \"envelope\", \"fileinto\", \"reject\"];";
    activate(session, &format!("{required}\n{actions}")).await;
    let message = mail(&format!("news{number}"), "text");
    assert_eq!(deliver_to(&site.world, DEMO, number, &message).await, DeliveryOutcome::Done);
    String::from_utf8(message).expect("ASCII")
}

/// Counts the copies of a message in INBOX.
async fn copies(site: &Site, message: &str) -> usize {
    site.inbox().await.iter().filter(|stored| *stored == message).count()
}

/// Returns the last failure of the account's only script, as `sieve list` shows it.
pub(crate) async fn last_failure(world: &World) -> Option<ScriptFailure> {
    let list = world.router().script_list(&by_address(DEMO)).await;
    list.expect("a list").failures.into_values().next()
}

#[tokio::test(start_paused = true)]
async fn failed_redirect_keeps_the_message_once() {
    let (site, mut session) = site(1).await;
    let mut expected = Vec::new();
    for (number, (actions, count)) in (1..).zip([
        (REFUSED.to_owned(), 1),
        (DEFERRED.to_owned(), 1),
        (format!("{REFUSED} {DEFERRED} redirect \"nobody@example.com\";"), 1),
        (format!("{REFUSED} redirect \"eve@example.net\";"), 1),
        (format!("{REFUSED} keep;"), 1),
        ("redirect :copy \"busy@example.net\";".to_owned(), 1),
        (format!("{REFUSED} fileinto \"Drafts\";"), 0),
        ("redirect \"eve@example.net\";".to_owned(), 0),
    ]) {
        expected.push((accept(&site, &mut session, number, &actions).await, count, actions));
    }
    let limited = site.world.router().account_set_limits(&by_address(DEMO), messages_at_most(1).into()).await;
    limited.expect("limits");
    site.world.with_maintenance(site.all_sent()).await;
    for (message, count, actions) in &expected {
        assert_eq!(copies(&site, message).await, *count, "{actions}");
    }
    assert_eq!(site.inbox().await.len(), 6, "nothing else");
}

#[tokio::test(start_paused = true)]
async fn unreachable_smarthost_keeps_the_message() {
    let (site, mut session) = site(1).await;
    site.smarthost.set_down(true);
    let message = accept(&site, &mut session, 1, "redirect \"eve@example.net\";").await;
    site.world.with_maintenance(site.all_sent()).await;
    assert_eq!(copies(&site, &message).await, 1);
}

/// RFC 5293 §7.
#[tokio::test(start_paused = true)]
async fn failed_redirect_of_an_edited_message_keeps_the_original() {
    let (site, mut session) = site(1).await;
    let actions = format!("addheader \"X-Edited\" \"yes\"; {REFUSED} {DEFERRED}");
    let message = accept(&site, &mut session, 1, &actions).await;
    site.world.with_maintenance(site.all_sent()).await;
    assert_eq!(site.inbox().await, [message]);
}

#[tokio::test(start_paused = true)]
async fn deleted_copy_does_not_come_back_and_the_failure_is_recorded() {
    let (site, mut session) = site(1).await;
    accept(&site, &mut session, 1, &format!("keep;\n{REFUSED}")).await;
    site.world.start_proxy(PROXY);
    let mut client = ImapClient::log_in(&site.world, DEMO).await;
    for command in ["SELECT INBOX", "STORE 1 +FLAGS (\\Deleted)", "EXPUNGE"] {
        client.ok(command).await;
    }
    site.world.with_maintenance(site.all_sent()).await;
    assert!(site.inbox().await.is_empty());
    let failure = last_failure(&site.world).await.expect("a failure");
    let cause = "The message was not sent to nobody@example.net: 550 5.1.1 no";
    assert_eq!((failure.line, failure.cause.as_str()), (3, cause));
}

/// The sender was answered 250 and never learns of the rejection.
#[tokio::test(start_paused = true)]
async fn undeliverable_rejection_notice_keeps_the_message() {
    let (site, mut session) = site(1).await;
    site.smarthost.set_down(true);
    let message = accept(&site, &mut session, 1, "reject \"Désolé\";").await;
    site.world.with_maintenance(site.all_sent()).await;
    assert_eq!(site.inbox().await, [message]);
}

#[tokio::test(start_paused = true)]
async fn removal_from_the_queue_keeps_the_message_unless_discarded() {
    let (site, mut session) = site(1).await;
    for (number, discard) in [(1, false), (2, true)] {
        let actions = format!("{DEFERRED} {REFUSED}");
        let message = accept(&site, &mut session, number, &actions).await;
        for queued in queue(&site, None, None).await {
            let removal = QueueRemoval { report: false, discard };
            let removed = site.world.router().queue_remove(&by_address(DEMO), queued.number, removal).await;
            removed.expect("removed");
        }
        assert_eq!(copies(&site, &message).await, usize::from(!discard));
    }
    assert!(queue(&site, None, None).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn full_queue_keeps_the_message() {
    let (site, mut session) = site(1).await;
    site.enqueue(vec![short(&["eve"]); OUTGOING_MAX as usize - 1]).await;
    accept(&site, &mut session, 1, DEFERRED).await;
    let message = accept(&site, &mut session, 2, DEFERRED).await;
    assert_eq!(site.inbox().await, [message]);
    let failure = last_failure(&site.world).await.expect("a failure");
    assert!(failure.cause.ends_with("is full."), "{failure:?}");
}

#[tokio::test(start_paused = true)]
async fn removed_account_gets_the_message_when_it_is_restored() {
    let (site, mut session) = site(1).await;
    let message = accept(&site, &mut session, 1, REFUSED).await;
    let (router, account) = (site.world.router(), by_address(DEMO));
    router.account_remove(&account, Some(LIFETIME * 9)).await.expect("removed");
    let restored = async {
        until("a refusal", async || queue(&site, None, None).await.pop()?.last_result).await;
        router.account_restore(&account).await.expect("restored");
        site.all_sent().await;
    };
    site.world.with_maintenance(restored).await;
    assert_eq!(site.inbox().await, [message]);
}

#[tokio::test(start_paused = true)]
async fn next_leader_does_not_keep_the_message_again() {
    let (mut site, mut session) = site(3).await;
    let message = accept(&site, &mut session, 1, &format!("{REFUSED} {DEFERRED}")).await;
    let kept = until("the fallback", async || uids_in(&session, "INBOX").await.pop());
    site.world.with_maintenance(kept).await;
    let leader = site.leader().expect("a leader").0.clone();
    site.world.cut_power(&leader).await;
    let queued = queue(&site, None, Some("example.net")).await;
    assert!(!queued.is_empty(), "the deferred redirect is still queued");
    let (router, account) = (site.world.router(), by_address(DEMO));
    for mail in queued {
        let removed = router.queue_remove(&account, mail.number, QueueRemoval::default());
        removed.await.expect("removed");
    }
    assert_eq!(site.inbox().await, [message]);
}

/// RFC 6785 §2.2.4: the original gets `\Deleted`, and may be expunged before the redirect fails.
#[tokio::test(start_paused = true)]
async fn failed_redirect_of_a_stored_message_brings_it_back() {
    let (site, mut session) = site(1).await;
    activate(&mut session, DEFERRED).await;
    site.world.start_proxy(PROXY);
    let mut client = ImapClient::log_in(&site.world, DEMO).await;
    client.append("INBOX", &["\\Seen $Work"]).await;
    // The second iteration restores identical content again.
    for _ in 0..2 {
        for command in ["SELECT INBOX", "FILTER SIEVE DELIVERY ALL", "EXPUNGE"] {
            client.ok(command).await;
        }
        assert!(site.inbox().await.is_empty());
        site.world.with_maintenance(site.all_sent()).await;
        client = ImapClient::log_in(&site.world, DEMO).await;
        client.ok("SELECT INBOX").await;
        assert_eq!(client.flags("1:*").await, ["\\Seen $Work"]);
    }
}

/// The restored copy must not trigger the script again, and goes to INBOX if its mailbox is gone.
#[tokio::test(start_paused = true)]
async fn failed_imapsieve_redirect_brings_the_message_back_once() {
    let (site, mut session) = site(1).await;
    activate(&mut session, DEFERRED).await;
    site.world.start_proxy(PROXY);
    let work = async {
        let mut client = ImapClient::log_in(&site.world, DEMO).await;
        client.ok("CREATE Work").await;
        client.ok("SETMETADATA \"\" (/shared/imapsieve/script \"main\")").await;
        client.append("Work", &[""]).await;
        until("a redirect", async || queue(&site, None, None).await.pop()).await;
        client.ok("DELETE Work").await;
        site.all_sent().await;
        tokio::time::sleep(LIFETIME * 3).await;
    };
    site.world.with_maintenance(work).await;
    assert_eq!(site.inbox().await, [crate::sharing_fixture::MESSAGE]);
    assert_eq!(site.smarthost.recipients(), [DEMO], "one report");
}

#[tokio::test(start_paused = true)]
async fn recipients_of_one_account_each_run_the_script_and_share_one_copy() {
    let (site, mut session) = site(1).await;
    let (router, alias) = (site.world.router(), "alias@example.org");
    router.alias_add(&by_address(DEMO), address(alias)).await.expect("an alias");
    let mut recipients = [resolve(&router, alias).await, resolve(&router, DEMO).await]
        .map(|found| found.expect("a recipient"));
    let notify = "notify \"mailto:nobody@example.net\"; discard;";
    let scripts = [
        ("discard;", "keep;"),
        (REFUSED, "keep;"),
        (REFUSED, DEFERRED),
        (notify, REFUSED),
        (REFUSED, "redirect \"nobody@Example.NET\";"),
    ];
    for (number, (for_alias, for_main)) in (1..).zip(scripts.into_iter().flat_map(|script| [script; 2])) {
        let test = format!("if envelope \"to\" \"{alias}\" {{ {for_alias} }} else {{ {for_main} }}");
        activate(&mut session, &format!("require [\"envelope\", \"enotify\"]; {test}")).await;
        recipients.reverse();
        let delivered =
            deliver(&router, &recipients, &mail("news", "text"), &envelope(&site.world, number)).await;
        assert_eq!(delivered, [DeliveryOutcome::Done, DeliveryOutcome::Done]);
    }
    let redirects = queue(&site, None, None).await.into_iter();
    assert_eq!(
        redirects.filter(|mail| mail.sender != DEMO).count(),
        10,
        "a notification is not a redirect, and addresses are compared case-insensitively"
    );
    site.world.with_maintenance(site.all_sent()).await;
    assert_eq!(site.inbox().await.len(), 10);
}

#[tokio::test(start_paused = true)]
async fn fileinto_a_missing_mailbox_is_recorded_without_a_notice() {
    let (site, mut session) = site(1).await;
    let work = async {
        let message = accept(&site, &mut session, 1, "\nfileinto \"Lists.rust\";").await;
        tokio::time::sleep(LIFETIME).await;
        assert_eq!(site.inbox().await, [message]);
    };
    site.world.with_maintenance(work).await;
    let failure = last_failure(&site.world).await.expect("a failure");
    let cause = "fileinto \"Lists.rust\" failed: it does not exist.";
    assert_eq!((failure.line, failure.cause.as_str()), (3, cause));
}

#[tokio::test(start_paused = true)]
async fn failed_fileinto_does_not_mark_the_kept_message_deleted() {
    let (site, mut session) = site(1).await;
    let script = r#"require "imap4flags"; fileinto :flags "\\Deleted \\Seen" "Missing";"#;
    site.world.with_maintenance(accept(&site, &mut session, 1, script)).await;
    site.world.start_proxy(PROXY);
    let mut client = ImapClient::log_in(&site.world, DEMO).await;
    client.ok("SELECT INBOX").await;
    let flags = client.flags("1:*").await.concat();
    assert!(flags.contains("\\Seen") && !flags.contains("\\Deleted"), "{flags}");
}

/// RFC 5230 §5.1.
#[tokio::test(start_paused = true)]
async fn vacation_with_an_envelope_sender_requests_no_report() {
    let filter = filter_with(&[], |options| options.run.vacation_sender = VacationSender::Account);
    let (world, mut session) = world_with(filter, Some(FakeSmarthost::default())).await;
    activate(&mut session, VACATION).await;
    deliver_to(&world, DEMO, 1, &mail("news", "text")).await;
    let reply = take_outgoing(&world, session.caller.owner).await.pop().expect("a reply");
    let reports = reply.recipients[0].reports.map(|reports| reports.to_string());
    assert_eq!((reply.sender.as_str(), reports.as_deref()), (DEMO, Some("NEVER")));
    assert_eq!(uids_in(&session, "INBOX").await, [1]);
}
