//! Who may download an account's mail, what they get, and what ends a download.

use admin_access::{DownloadRefusal, TicketRefusal};
use mailstore::border::BorderError;
use mailstore::login::{ProtocolSwitch, Protocols};
use mailstore::ports::{
    AccountSelector, Administration, Export, ExportItem, ExportQuery, Login, SecretChange,
    SupportAdministration, TenantAdministration,
};
use mailstore::support::HistoryQuery;
use mailstore::{MailboxId, StoreError, Uid, UidSet};
use simulation::log_in;
use topology::AdminRole;

use super::{run, site};
use crate::customers::Site;
use crate::filtering::deliver_to;
use crate::support::{PASSWORD, address, by_address, mail};
use crate::teams::{ANNA, BEN};

async fn login(site: &Site, user: &str) -> Login {
    log_in(&site.router, user, PASSWORD).await.expect("an answer").expect("a login")
}

fn all_of(mailbox: MailboxId) -> ExportQuery {
    ExportQuery { mailbox, uids: UidSet::range(Uid::MIN, Uid::MAX), content_offset: Some(0) }
}

fn off(names: &[&str]) -> ProtocolSwitch {
    ProtocolSwitch { on: Protocols::NONE, off: Protocols::named(names.iter().copied()).expect("protocols") }
}

#[tokio::test(start_paused = true)]
async fn download_leaves_traces_and_has_neither_deleted_mail_nor_anybody_elses() {
    let (site, mut client) = site(1, 1).await;
    deliver_to(&site.world, ANNA, 1, &mail("Regretted", "text")).await;
    let commands = format!("SELECT INBOX; STORE 1 +FLAGS (\\Deleted); EXPUNGE; SETACL INBOX {BEN} lr");
    run(&mut client, &commands).await;
    site.router.member_change(&by_address(BEN), vec![address(ANNA)], Vec::new()).await.expect("a member");
    let [anna, ben] = [login(&site, ANNA).await, login(&site, BEN).await];
    let own = AccountSelector::Id(anna.account);
    let download = site.download(&anna).await.expect("an answer").expect("allowed");

    let is_hidden = |item: &&ExportItem| matches!(item, ExportItem::Deleted(..) | ExportItem::Grant(_));
    let hidden = |items: Vec<ExportItem>| items.iter().filter(is_hidden).count();
    assert!(site.router.export_items(&own).await.map(hidden).expect("a list") >= 2);
    assert_eq!(download.export_items(&own).await.map(hidden), Ok(0));
    assert_eq!(
        download.export_messages(&own, all_of(MailboxId::DELETED)).await,
        Err(StoreError::Unauthorized)
    );
    assert_eq!(download.export_items(&AccountSelector::Id(ben.account)).await, Err(StoreError::Unauthorized));

    client.ok("SELECT INBOX").await;
    let notices = format!("{:?}", client.ok("FETCH 1:* BODY[]").await);
    assert_eq!(notices.matches("Your mail is being downloaded").count(), 1, "{notices}");
    let history = site.router.account_history(&own, &HistoryQuery::default()).await.expect("a history");
    let item = history.items.iter().find(|item| item.detail == "download of all mail started");
    assert_eq!(item.and_then(|item| item.actor.as_ref()).expect("an actor").address, "192.0.2.7");
}

#[tokio::test(start_paused = true)]
async fn new_password_securing_suspension_and_removal_end_a_download() {
    for ending in ["password", "securing", "suspension", "removal"] {
        let (site, _) = site(1, 1).await;
        let anna = login(&site, ANNA).await;
        let own = &AccountSelector::Id(anna.account);
        let download = site.download(&anna).await.expect("an answer").expect("allowed");
        let items = download.export_items(own).await.expect("a list");
        let Some(ExportItem::Messages(inbox, _)) =
            items.into_iter().find(|item| matches!(item, ExportItem::Messages(..)))
        else {
            panic!("no notice");
        };
        assert_eq!(download.export_messages(own, all_of(inbox)).await.expect("a batch").len(), 1);
        let secret = SecretChange::password("another password".to_owned());
        let ended = match ending {
            "password" => site.router.account_set_secret(own, secret).await,
            "securing" => site.router.account_secure(own, Some(secret)).await.map(drop),
            "suspension" => site.router.account_suspend(own, true).await,
            _ => site.router.account_remove(own, None).await.map(drop),
        };
        ended.expect(ending);
        assert_eq!(
            download.export_messages(own, all_of(inbox)).await,
            Err(StoreError::Unauthorized),
            "{ending}"
        );
        let again = site.download(&anna).await.expect("an answer");
        assert_eq!(again.err(), Some(DownloadRefusal::Ticket(TicketRefusal::Ended)), "{ending}");
    }
}

#[tokio::test(start_paused = true)]
async fn download_needs_a_password_of_ones_own_and_a_protocol_that_reads_mail() {
    let (site, _) = site(1, 1).await;
    let secret = SecretChange::password(PASSWORD.to_owned());
    site.admin(AdminRole::HelpDesk, &[]).account_set_secret(&by_address(ANNA), secret).await.expect("set");
    let anna = login(&site, ANNA).await;
    assert_eq!(site.download(&anna).await.err(), Some(BorderError::TemporaryPassword.into()));

    let mut ben = login(&site, BEN).await;
    for (protocol, expected) in [("imap", None), ("pop3", Some(DownloadRefusal::NoProtocol))] {
        site.router.account_switch_protocols(&by_address(BEN), off(&[protocol])).await.expect("switched");
        let info = site.router.account_show(&by_address(BEN)).await.expect("an account");
        ben.credentials_version = info.account.credentials_version;
        assert_eq!(site.download(&ben).await.expect("an answer").err(), expected);
    }
}
