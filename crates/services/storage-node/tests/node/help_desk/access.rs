//! Access that outlives a password: its notices, and securing an account that has no password.

use std::time::Duration;

use admin_access::Authority;
use mailstore::account::Credentials;
use mailstore::border::BorderError;
use mailstore::command::AccountCommand;
use mailstore::forwarding::Forward;
use mailstore::login::{AppPasswordName, Protocols};
use mailstore::ports::{
    AccountSelector, Administration, ForwardingAdministration, SecretChange, SupportAdministration,
};
use mailstore::undelete::DeletedQuery;
use mailstore::{Refusal, StoreError};
use simulation::log_in;
use topology::AdminRole;

use super::site;
use crate::filtering::activate;
use crate::support::{PASSWORD, by_address, messages_at_most};
use crate::teams::{ANNA, BEN, targets};

fn name(text: &str) -> AppPasswordName {
    AppPasswordName::parse(text).expect("a name")
}

/// A thief cannot hide the notice with a script, a forward or a full mailbox.
#[tokio::test(start_paused = true)]
async fn owner_is_told_of_new_access_past_filters_forwards_and_quota() {
    let (site, mut client) = site(1, 1).await;
    let mut session = site.world.session(ANNA, PASSWORD).await.expect("a login");
    activate(&mut session, "discard;").await;
    let (id, staff) = (session.caller.owner, site.admin(AdminRole::SiteAdmin, &[]));
    let (owner, anna) = (site.guard(Authority::Owner(id)), AccountSelector::Id(id));
    staff.account_set_limits(&anna, messages_at_most(1).into()).await.expect("a quota");
    let forward = Forward { targets: targets(&[BEN]), keeps_copy: false };
    for (ports, device) in [(&staff, "tablet"), (&owner, "phone")] {
        ports.forward_set(&anna, forward.clone()).await.expect("set");
        ports.app_password_add(&anna, name(device), Protocols::ALL).await.expect("added");
    }
    owner.forward_set(&anna, Forward::default()).await.expect("removed");

    client.ok("SELECT INBOX").await;
    let notices = format!("{:?}", client.ok("FETCH 1:* BODY[]").await);
    assert_eq!(notices.matches("Subject:").count(), 2, "{notices}");
    assert!(notices.contains(&format!("mail to {BEN}")) && notices.contains("phone"), "{notices}");
    let ben = staff.account_show(&by_address(BEN)).await.expect("an account");
    assert_eq!(ben.account.usage.messages, 0);
}

/// Securing an account that has only app passwords removes those, and opens no new way in.
#[tokio::test(start_paused = true)]
async fn account_without_a_password_is_secured_without_getting_one() {
    let (site, _) = site(2, 1).await;
    let (desk, anna) = (site.admin(AdminRole::HelpDesk, &[]), by_address(ANNA));
    assert!(desk.account_secure(&anna, None).await.is_err(), "a password must be replaced");
    let id = site.router.select(&anna).await.expect("an account");
    let none = AccountCommand::SetCredentials(Credentials::default());
    site.router.propose_account(id, none).await.expect("set");
    let app = site.router.app_password_add(&anna, name("phone"), Protocols::ALL).await;
    let app = app.expect("an app password");
    assert!(log_in(&site.router, ANNA, &app).await.expect("an answer").is_ok());

    assert_eq!(desk.account_secure(&anna, None).await.expect("secured").items.len(), 1);
    assert!(log_in(&site.router, ANNA, &app).await.expect("an answer").is_err());
    let inventory = desk.account_inventory(&anna).await.expect("an inventory");
    assert!(inventory.has_no_password && inventory.secured.is_some());
}

#[tokio::test(start_paused = true)]
async fn stolen_password_is_not_replaced_with_itself() {
    let (site, _) = site(3, 1).await;
    let (desk, anna) = (site.admin(AdminRole::HelpDesk, &[]), by_address(ANNA));
    let secure = async |secret| desk.account_secure(&anna, Some(secret)).await.map(drop);
    let (stolen, new) = (SecretChange::password(PASSWORD), SecretChange::password("another long password"));
    let refused = Err(StoreError::from(Refusal::SamePassword));
    assert_eq!(secure(stolen.clone()).await, refused);
    assert_eq!(secure(SecretChange::Hash(format!("{{PLAIN}}{PASSWORD}"))).await, refused);
    assert_eq!(desk.account_reset_secret(&anna, stolen.clone()).await, refused);
    assert_eq!(desk.account_set_secret(&anna, stolen).await, Ok(()));

    assert_eq!(secure(new.clone()).await, Ok(()));
    assert_eq!(secure(new.clone()).await, Ok(()), "a repetition");
    assert_eq!(desk.account_reset_secret(&anna, new.clone()).await, refused);
    tokio::time::advance(Duration::from_hours(2)).await;
    assert_eq!(secure(new.clone()).await, refused, "it may have been stolen since");

    // Unlike a password, a hash is stored as it is, so its repetition changes no credentials.
    let hash = "$5$rounds=10000$saltstringsaltst$3xv.VbSHBb41AL9AvLeujZkZRBAwqFMz2.opqey6IcA";
    for attempt in 1..=3 {
        assert_eq!(secure(SecretChange::Hash(hash.to_owned())).await, Ok(()), "attempt {attempt}");
        tokio::time::advance(Duration::from_secs(1)).await;
    }
    assert_eq!(desk.account_set_secret(&anna, new.clone()).await, Ok(()));
    assert_eq!(secure(new).await, refused, "no securing has set it");
}

#[tokio::test(start_paused = true)]
async fn owner_searches_deleted_mail_unless_the_help_desk_knows_the_password() {
    let (site, _) = site(4, 1).await;
    let id = site.router.select(&by_address(ANNA)).await.expect("an account");
    let (owner, anna) = (site.guard(Authority::Owner(id)), AccountSelector::Id(id));
    let query = DeletedQuery { subject: Some("salary".to_owned()), ..DeletedQuery::default() };
    assert_eq!(owner.deleted_list(&anna, &query).await.map(drop), Ok(()));

    let desk = site.admin(AdminRole::HelpDesk, &[]);
    desk.account_reset_secret(&anna, SecretChange::password("a temporary one")).await.expect("reset");
    let refused = Err(StoreError::from(BorderError::TemporaryPassword));
    assert_eq!(owner.deleted_list(&anna, &query).await.map(drop), refused);
    assert_eq!(owner.deleted_restore(&anna, &query).await.map(drop), refused);
}
