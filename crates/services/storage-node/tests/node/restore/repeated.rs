//! Repeated and concurrent restores give the result of one.

use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use mailstore::command::MessageCommand;
use mailstore::ports::Administration;
use mailstore::ports::backup::Backups;
use rpc::GroupControl;
use tokio_util::sync::CancellationToken;

use super::{Site, account, all_accounts};
use crate::support::{DEMO, address, by_address, mailbox_id, name, uids};

#[tokio::test(start_paused = true)]
async fn concurrent_restores_store_each_message_once() {
    let old = Site::new().await;
    old.add(DEMO, &["INBOX", "Sent"]).await;
    let new = old.replace().await;
    for site in [&old, &new] {
        let mut stored = join_all([(); 3].map(|()| site.stored_by(account(DEMO)))).await;
        stored.sort_unstable();
        assert_eq!(stored, [0, 0, 2]);
    }
    assert_eq!(old.places(DEMO).await, ["INBOX", "Restored/INBOX", "Restored/Sent", "Sent"]);
    assert_eq!(new.places(DEMO).await, ["INBOX", "Sent"]);
}

#[tokio::test(start_paused = true)]
async fn stalled_restore_loses_its_lease_and_stops() {
    let site = Site::new().await;
    site.add(DEMO, &["INBOX"]).await;
    site.back_up().await;
    let mut stalled = site.backups.restore(account(DEMO)).await.expect("started");
    stalled.next().await.expect("a step").expect("progress");
    let start = tokio::time::Instant::now();
    assert_eq!(site.stored_by(account(DEMO)).await, 1);
    assert!(start.elapsed() > Duration::from_secs(25));
    let rest: Vec<_> = stalled.collect().await;
    assert!(rest.iter().any(Result::is_err), "{rest:?}");
    assert_eq!(site.places(DEMO).await, ["INBOX", "Restored/INBOX"]);
}

#[tokio::test(start_paused = true)]
async fn deleted_copy_returns_below_its_own_mailbox() {
    let old = Site::new().await;
    old.add(DEMO, &["INBOX", "Sent", "Trash"]).await;
    let site = old.replace().await;
    site.stored_by(account(DEMO)).await;
    for (mailbox, expected) in [
        ("Sent", ["INBOX", "Restored/Sent", "Trash"]),
        ("INBOX", ["Restored/INBOX", "Restored/Sent", "Trash"]),
    ] {
        site.expunge(DEMO, mailbox).await;
        for stored in [1, 0] {
            assert_eq!(site.stored_by(account(DEMO)).await, stored);
            assert_eq!(site.places(DEMO).await, expected);
        }
    }
    let mut session = site.session(DEMO).await;
    let file = MessageCommand::Move {
        mailbox: mailbox_id(&session, "Trash").await,
        uids: uids(&[1]),
        target: name("Drafts"),
    };
    session.change(file).await.expect("moved");
    assert_eq!(site.stored_by(account(DEMO)).await, 0, "a moved message is present");
}

#[tokio::test(start_paused = true)]
async fn repeated_restore_adds_an_alias_once_it_is_free() {
    const SALES: &str = "sales@example.org";
    let old = Site::new().await;
    old.add(DEMO, &["INBOX"]).await;
    old.world.router().alias_add(&by_address(DEMO), address(SALES)).await.expect("an alias");
    let site = old.replace().await;
    site.add(SALES, &[]).await;
    for _ in 0..2 {
        let steps = site.restore(all_accounts()).await.expect("restored");
        assert!(steps[0].failures.concat().contains(SALES), "{steps:?}");
    }
    site.purge(SALES).await;
    assert_eq!(site.stored_by(all_accounts()).await, 0);
    let holder = site.world.router().address_holder(&address(SALES)).await;
    assert_eq!(holder, Ok(Some(site.session(DEMO).await.caller.actor)));
    assert_eq!(site.restore(all_accounts()).await, Ok(Vec::new()));
}

#[tokio::test(start_paused = true)]
async fn interrupted_restore_is_a_problem_until_it_is_repeated() {
    let old = Site::new().await;
    old.add(DEMO, &["INBOX"]).await;
    let site = old.replace().await;
    let (running, stop) = (site.world.first_running(), CancellationToken::new());
    let is_reported = async || {
        // The paused clock advances only once the node is idle.
        tokio::time::sleep(Duration::from_secs(2)).await;
        let status = running.replicas.group_status(site.world.router().groups()[0]).await;
        let problem = status.expect("a status").backup.and_then(|backup| backup.problem);
        problem.is_some_and(|problem| problem.contains(&format!("the restore of {DEMO} is unfinished")))
    };
    let scenario = async {
        assert!(!is_reported().await);
        let mut interrupted = site.backups.restore(all_accounts()).await.expect("started");
        interrupted.next().await.expect("a step").expect("progress");
        drop(interrupted);
        assert!(is_reported().await);
        assert_eq!(site.stored_by(all_accounts()).await, 1);
        assert!(!is_reported().await);
        stop.cancel();
    };
    tokio::join!(running.node.report_unfinished_restores(&stop), scenario);
}
