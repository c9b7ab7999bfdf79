//! What may leave an account.

use std::net::Ipv6Addr;

use mailstore::emails::{SendRefusal, Submission};
use mailstore::login::{ProtocolSwitch, Protocols};
use mailstore::ports::{
    AccountSelector, Administration, Emails, ForwardingAdministration, MtaDirectory, SupportAdministration,
};
use mailstore::support::{HistoryKind, HistoryQuery, SendingVerdict};

use crate::domains::configure;
use crate::forwards::vacation;
use crate::support::{PASSWORD, address, by_address};
use crate::teams::{ANNA, BEN, HOUR, INFO, OUTSIDE, Office};

async fn verdict(office: &Office, user: &str) -> SendingVerdict {
    office.router.admit_sender(&address(user), Ipv6Addr::LOCALHOST.into(), 1, false).await.expect("a verdict")
}

#[tokio::test(start_paused = true)]
async fn smtp_and_jmap_share_a_budget_that_the_site_can_raise() {
    let office = Office::with(|machine| machine.options.node.budgets.sent_recipients = 2).await;
    let mut session = office.world.session(ANNA, PASSWORD).await.expect("a login");
    let submission = Submission {
        label: None,
        content: session.upload(b"Subject: one\r\n\r\n").await.expect("uploaded"),
        sender: ANNA.to_owned(),
        authors: vec![ANNA.to_owned()],
        recipients: vec![OUTSIDE.to_owned()],
    };
    for (by_smtp, by_jmap) in
        [(SendingVerdict::Allowed, None), (SendingVerdict::OverBudget, Some(SendRefusal::Budget))]
    {
        assert_eq!(verdict(&office, ANNA).await, by_smtp);
        let request = session.request();
        assert_eq!(
            office.served(Emails::send(&*session.router, &session.caller, request, &submission)).await,
            Ok(by_jmap)
        );
    }
    assert_eq!(verdict(&office, BEN).await, SendingVerdict::Allowed);
    let query = HistoryQuery { kinds: vec![HistoryKind::SendingLimit.into()], ..HistoryQuery::default() };
    assert_eq!(
        office.router.account_history(&by_address(ANNA), &query).await.expect("a history").items.len(),
        1
    );

    office.router.account_set_sending_limit(&by_address(ANNA), Some(3)).await.expect("set");
    for is_allowed in [true, true, true, false] {
        assert_eq!(verdict(&office, ANNA).await == SendingVerdict::Allowed, is_allowed);
    }
}

#[tokio::test(start_paused = true)]
async fn kick_is_in_the_history_and_lets_a_client_of_the_mta_go_on_sending() {
    let (office, anna) = (Office::new().await, by_address(ANNA));
    assert_eq!(office.router.session_kick(&anna, None).await, Ok(0));
    assert_eq!(verdict(&office, ANNA).await, SendingVerdict::Allowed);
    let history = office.router.account_history(&anna, &HistoryQuery::default()).await;
    let items = history.expect("a history").items;
    assert_eq!(items.iter().filter(|item| item.detail == "sessions ended").count(), 1);
}

/// Every rewritten form of an address counts as one sender, and an account that may not send does not reply.
#[tokio::test(start_paused = true)]
async fn vacation_answers_a_rewritten_sender_once_and_nobody_without_sending() {
    let (mut office, anna) = (Office::new().await, by_address(ANNA));
    office.served(office.router.vacation_set(&anna, Some(vacation("Away", "Back soon")))).await.expect("set");
    for sender in [
        "SRS0=a1b2=AB=example.com=ada@example.org",
        "SRS0=c3d4=AC=example.com=ada@example.org",
        "SRS1=e5f6=example.net==c3d4=AD=example.com=ada@example.org",
        "prvs=0123abcdef=ada@example.com",
    ] {
        office.sender = sender;
        office.send(sender, &[ANNA]).await;
    }
    let switch = ProtocolSwitch {
        on: Protocols::NONE,
        off: Protocols::named([Protocols::SUBMISSION]).expect("a protocol"),
    };
    office.router.account_switch_protocols(&anna, switch).await.expect("switched");
    office.sender = OUTSIDE;
    office.send("last", &[ANNA]).await;
    assert_eq!((office.sent().len(), office.stored(&[ANNA]).await), (1, vec![5]));
    assert_eq!(verdict(&office, ANNA).await, SendingVerdict::Forbidden);
}

/// Mail that a suspension has held is not lost with its team address.
#[tokio::test(start_paused = true)]
async fn removed_team_sends_its_held_mail_before_the_purge() {
    let mut office = Office::new().await;
    office.team(INFO, &[OUTSIDE]).await.expect("a team");
    let team = AccountSelector::Id(office.router.select(&by_address(INFO)).await.expect("a team"));
    configure(&office.router, "example.org", |settings| settings.is_suspended = true)
        .await
        .expect("suspended");
    office.send("A", &[INFO]).await;
    office.served(office.router.team_remove(&team)).await.expect("removed");
    configure(&office.router, "example.org", |settings| settings.is_suspended = false)
        .await
        .expect("resumed");
    office.router.account_purge(&team).await.expect("its retention ends");
    let node = &office.world.first_running().node;
    for purged in [0, 1] {
        assert_eq!(node.purge_due_accounts(&office.router, &office.router.groups()).await, Ok(purged));
        office.wait(HOUR / 60).await;
    }
    assert_eq!(office.smarthost.recipients(), [OUTSIDE]);
}
