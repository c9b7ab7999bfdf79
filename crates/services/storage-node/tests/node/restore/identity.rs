//! Mail and rights belong to an account, not to its address.

use mailstore::command::{AccountCommand, AddressCommand, Command, Subject};
use mailstore::login::{AppPasswordName, LoginRules, Protocols};
use mailstore::ports::ScriptAdministration;
use mailstore::ports::backup::{Backups, RestoreRequest};
use mailstore::ports::{
    AccountAdd, AccountSelector, Administration, Mail, NodeAdmin, SecretChange, SupportAdministration,
};
use mailstore::script::{Script, ScriptName};
use mailstore::undelete::{DeletedQuery, PointInTime};
use mailstore::{AccountId, Rejection};
use replicas::Environment;
use storage_node::BackupService;

use super::history::grant;
use super::{Site, account, account_to, all_accounts};
use crate::support::{DEMO, PASSWORD, address, by_address, inbox, name};

const BOSS: &str = "boss@example.org";
const OTHER: &str = "other@example.org";

async fn assert_refused(site: &Site, request: RestoreRequest, candidates: [AccountId; 2]) {
    let error = site.restore(request).await.expect_err("refused").to_string();
    assert!(error.contains("ambiguous address: "), "{error}");
    assert!(candidates.iter().all(|id| error.contains(&id.to_string())), "{error}");
}

pub(super) async fn rename(site: &Site, from: &str, to: &str) {
    site.world.router().account_rename(&by_address(from), address(to), false).await.expect("renamed");
}

#[tokio::test(start_paused = true)]
async fn new_owner_of_an_address_gets_only_their_own_mail() {
    let site = Site::new().await;
    let former = site.add(BOSS, &["Sent", "Trash"]).await;
    site.expunge(BOSS, "Trash").await;
    site.back_up().await;
    let at = Some(PointInTime::At(site.world.clock().now()));
    tokio::time::advance(std::time::Duration::from_secs(1)).await;
    site.purge(BOSS).await;
    let current = site.add(BOSS, &["INBOX"]).await;
    site.back_up().await;

    let steps = site.restore(account(BOSS)).await.expect("restored");
    assert!(steps[0].notes.concat().contains(&former.to_string()), "{steps:?}");
    assert_refused(&site, RestoreRequest { at, ..account(BOSS) }, [former, current]).await;
    assert_refused(&site, account_to(AccountSelector::Id(former), None), [former, current]).await;
    let undeleted = site.world.router().deleted_restore(&by_address(BOSS), &DeletedQuery::default()).await;
    assert_eq!(undeleted.map(|restored| restored.messages), Ok(0));
    assert_eq!(site.places(BOSS).await, ["INBOX", "Restored/INBOX"]);

    // Only the log tells a new cluster that the address has changed hands.
    let new = Site::start(2, site.directory.clone()).await;
    new.stored_by(account(BOSS)).await;
    assert_eq!(new.places(BOSS).await, ["INBOX"]);

    site.stored_by(account_to(AccountSelector::Id(former), Some(BOSS))).await;
    assert_eq!(site.places(BOSS).await, ["INBOX", "Restored/INBOX", "Restored/Sent"]);
}

#[tokio::test(start_paused = true)]
async fn address_with_several_former_owners_is_refused() {
    let (site, mut owners) = (Site::new().await, [AccountId([0; 16]); 2]);
    for owner in &mut owners {
        *owner = site.add(BOSS, &["INBOX"]).await;
        site.back_up().await;
        site.purge(BOSS).await;
    }
    site.back_up().await;
    assert_refused(&site, account(BOSS), owners).await;
    assert_eq!(site.stored_by(account_to(AccountSelector::Id(owners[0]), None)).await, 1);
}

#[tokio::test(start_paused = true)]
async fn mail_follows_a_renamed_account() {
    let site = Site::new().await;
    site.add(BOSS, &["Sent"]).await;
    site.back_up().await;
    rename(&site, BOSS, OTHER).await;
    site.add(BOSS, &["INBOX"]).await;
    site.stored_by(account(OTHER)).await;
    assert_eq!(site.places(OTHER).await, ["Restored/Sent", "Sent"]);
    assert_eq!(site.places(BOSS).await, ["INBOX"]);
}

#[tokio::test(start_paused = true)]
async fn account_created_for_one_mailbox_accepts_only_its_own_mail() {
    let old = Site::new().await;
    old.add(DEMO, &["INBOX", "Sent"]).await;
    let boss = old.add(BOSS, &["INBOX"]).await;
    let site = old.replace().await;
    let only = |mailbox, request| RestoreRequest { mailbox: Some(name(mailbox)), ..request };
    for (mailbox, stored) in [("INBOX", 1), ("INBOX", 0)] {
        assert_eq!(site.stored_by(only(mailbox, account(DEMO))).await, stored);
    }
    site.stored_by(only("Sent", account_to(by_address(DEMO), Some(BOSS)))).await;
    assert_refused(&site, account(BOSS), [boss, site.session(BOSS).await.caller.actor]).await;
}

#[tokio::test(start_paused = true)]
async fn rights_follow_the_grantee_and_not_its_address() {
    let old = Site::new().await;
    old.add(DEMO, &[]).await;
    let grantee = old.add(BOSS, &[]).await;
    old.session(DEMO).await.mailbox(grant(inbox(), grantee, BOSS)).await.expect("granted");
    rename(&old, BOSS, OTHER).await;
    old.add(BOSS, &[]).await;
    let site = old.replace().await;
    let grantees = async || {
        let session = site.session(DEMO).await;
        let access = session.router.access(&session.caller, Some(&inbox())).await.expect("an ACL");
        Vec::from_iter(access.mailboxes[0].grants.iter().filter_map(|grant| grant.to.account()))
    };

    site.stored_by(account(BOSS)).await;
    let steps = site.restore(account(DEMO)).await.expect("restored");
    assert!(steps[0].failures.concat().contains("access rights of"), "{steps:?}");
    assert_eq!(grantees().await, []);

    site.purge(DEMO).await;
    site.stored_by(all_accounts()).await;
    assert_eq!(grantees().await, [site.session(OTHER).await.caller.actor]);
}

#[tokio::test(start_paused = true)]
async fn grants_to_two_holders_of_an_address_both_return() {
    let old = Site::new().await;
    old.add(DEMO, &[]).await;
    let first = old.add(BOSS, &[]).await;
    old.session(DEMO).await.mailbox(grant(inbox(), first, BOSS)).await.expect("granted");
    rename(&old, BOSS, OTHER).await;
    let second = old.add(BOSS, &[]).await;
    old.session(DEMO).await.mailbox(grant(inbox(), second, BOSS)).await.expect("granted");
    let site = old.replace().await;
    site.stored_by(all_accounts()).await;
    let session = site.session(DEMO).await;
    let access = session.router.acl(&session.caller, &inbox()).await.expect("an ACL");
    let grantees = access.mailboxes[0].grants.iter().filter_map(|grant| grant.to.address());
    assert_eq!(Vec::from_iter(grantees), [address(OTHER), address(BOSS)]);
}

#[tokio::test(start_paused = true)]
async fn address_that_is_not_saved_names_its_former_owner_or_its_account() {
    let site = Site::new().await;
    site.back_up().await;
    let former = site.add(BOSS, &["INBOX"]).await;
    site.back_up().await;
    site.purge(BOSS).await;
    let current = site.add(BOSS, &[]).await;
    assert_refused(&site, account(BOSS), [former, current]).await;

    let router = site.world.router();
    router.alias_add(&by_address(BOSS), address(OTHER)).await.expect("an alias");
    let error = site.restore(account(OTHER)).await.expect_err("refused").to_string();
    assert!(error.contains(&format!("{OTHER} is an alias of {BOSS}")), "{error}");

    site.add(DEMO, &[]).await;
    assert_eq!(site.restore(account(DEMO)).await, Err(Rejection::NoSuchAccount.into()));
}

#[tokio::test(start_paused = true)]
async fn repeated_restore_does_not_recreate_a_renamed_account() {
    let old = Site::new().await;
    let saved = old.add(BOSS, &["INBOX"]).await;
    let site = old.replace().await;
    site.stored_by(all_accounts()).await;
    rename(&site, BOSS, OTHER).await;
    let steps = site.restore(all_accounts()).await.expect("restored");
    assert!(steps[0].failures.is_empty() && steps[0].notes.concat().contains(OTHER), "{steps:?}");
    for selector in [by_address(BOSS), AccountSelector::Id(saved)] {
        let steps = site.restore(account_to(selector, None)).await.expect("restored");
        assert_eq!((&steps[0].address, steps[0].present), (&Some(address(OTHER)), 1));
    }
    let steps = site.restore(RestoreRequest { is_dry_run: true, ..account(OTHER) }).await;
    assert_eq!(steps.expect("found")[0].address, Some(address(OTHER)));
    assert_eq!(site.world.router().address_holder(&address(BOSS)).await, Ok(None));
    assert_eq!(site.places(OTHER).await, ["INBOX"]);
    assert_eq!(site.stored_by(account_to(AccountSelector::Id(saved), Some(BOSS))).await, 1);
    assert_eq!(site.holder(OTHER).await, Some(saved));
    assert_ne!(site.holder(BOSS).await, Some(saved));
}

/// RFC 8474 §4.
#[tokio::test(start_paused = true)]
async fn a_restore_keeps_mailbox_ids_and_reuses_none() {
    use crate::support::{mailbox_id, name};
    use mailstore::command::MailboxCommand;
    let create =
        |text| MailboxCommand::Create { name: name(text), special_use: mailstore::mailbox::SpecialUse::NONE };
    let site = Site::new().await;
    site.add("ada@example.org", &[]).await;
    let mut session = site.session("ada@example.org").await;
    let rename = MailboxCommand::Rename { from: name("Zebra"), to: name("Parent/Child") };
    for command in [create("Zebra"), create("Ant"), create("Parent"), rename] {
        session.mailbox(command).await.expect("changed");
    }
    let new = site.replace().await;
    session.mailbox(create("Unsaved")).await.expect("created");
    new.stored_by(all_accounts()).await;
    let mut restored = new.session("ada@example.org").await;
    for mailbox in ["INBOX", "Trash", "Ant", "Parent", "Parent/Child"] {
        assert_eq!(mailbox_id(&restored, mailbox).await, mailbox_id(&session, mailbox).await, "{mailbox}");
    }
    restored.mailbox(create("New")).await.expect("created");
    assert!(mailbox_id(&restored, "New").await > mailbox_id(&session, "Unsaved").await);
}

#[tokio::test(start_paused = true)]
async fn backups_of_a_reused_address_start_at_the_creation_of_its_account() {
    let site = Site::new().await;
    site.add(BOSS, &["Sent"]).await;
    site.back_up().await;
    site.purge(BOSS).await;
    let current = site.add(BOSS, &["INBOX"]).await;
    site.back_up().await;

    let created = site.account(current).await.expect("the account").created;
    let list = site.backups.backup_list(None, Some(&by_address(BOSS))).await;
    let saved = &list.expect("a list").groups[0];
    assert_eq!(saved.pitr_windows.first().map(|(since, _)| *since), Some(created));
    assert!(saved.states.iter().all(|state| *state >= created), "{saved:?}");
}

/// Gives an account an address without checking it, as earlier versions did.
async fn set_address_unchecked(site: &Site, account: AccountId, to: &str) {
    let of_address = |command| (Subject::Address(address(to)), Command::Address(command));
    for (subject, command) in [
        of_address(AddressCommand::Reserve { account }),
        of_address(AddressCommand::Activate { account }),
        (Subject::Account(account), Command::Account(AccountCommand::SetAddress(address(to)))),
    ] {
        let node = &site.world.first_running().node;
        node.propose(subject, None, command).await.expect("applied");
    }
}

#[tokio::test(start_paused = true)]
async fn unusable_address_is_refused_for_new_accounts_only() {
    for login in ["a*b@example.org", &format!("{}@example.org", "a".repeat(300))] {
        let old = Site::new().await;
        let id = old.add(BOSS, &["INBOX"]).await;
        set_address_unchecked(&old, id, login).await;
        let mut site = old.replace().await;
        let router = site.world.router().with_master_separator(Some('*'));
        site.backups = BackupService::new(&site.world.first_running().node, router.clone());

        let new = AccountAdd {
            address: address(login),
            secret: SecretChange::password(PASSWORD),
            limits: None,
            login_rules: LoginRules::default(),
            idempotency_key: None,
        };
        assert_eq!(router.account_add(new).await, Err(Rejection::UnusableAddress.into()));

        assert_eq!(site.stored_by(account(login)).await, 1);
        let existing = by_address(login);
        router.account_remove(&existing, None).await.expect("removed");
        router.account_restore(&existing).await.expect("brought back");
        site.session(login).await;
        assert_eq!(site.places(login).await, ["INBOX"]);
    }
}

#[tokio::test(start_paused = true)]
async fn copy_of_a_served_account_has_no_password() {
    let site = Site::new().await;
    let id = AccountSelector::Id(site.add(DEMO, &["INBOX"]).await);
    let router = site.world.router();
    let phone = AppPasswordName::parse("phone").expect("a name");
    let app_password = router.app_password_add(&id, phone, Protocols::ALL).await.expect("added");
    site.back_up().await;
    let check = async |site: &Site, copy: &str, mailbox, is_open: bool| {
        let request = RestoreRequest { mailbox, ..account_to(id.clone(), Some(copy)) };
        let step = site.restore(request).await.expect("restored").remove(0);
        let remedy = format!("`facteur account passwd {copy}`");
        assert_eq!(step.notes.concat().contains(&remedy), !is_open, "{step:?}");
        for password in [PASSWORD, &app_password] {
            assert_eq!(site.world.session(copy, password).await.is_ok(), is_open, "{copy}");
        }
    };
    check(&site, "active@example.org", None, false).await;
    check(&site, "excerpt@example.org", Some(inbox()), false).await;
    let elsewhere = Site::start(2, site.directory.clone()).await;
    check(&elsewhere, "elsewhere@example.org", None, true).await;
    rename(&site, DEMO, BOSS).await;
    check(&site, DEMO, None, false).await;
    router.account_suspend(&id, true).await.expect("suspended");
    check(&site, OTHER, None, false).await;

    let password = SecretChange::password(PASSWORD);
    router.account_set_secret(&by_address(OTHER), password).await.expect("set");
    site.session(OTHER).await;
}

#[tokio::test(start_paused = true)]
async fn copy_from_before_an_account_was_secured_stays_closed_to_the_thief() {
    let (site, demo) = (Site::new().await, by_address(DEMO));
    site.add(DEMO, &["INBOX"]).await;
    let (router, phone) = (site.world.router(), AppPasswordName::parse("phone").expect("a name"));
    let stolen = router.app_password_add(&demo, phone, Protocols::ALL).await.expect("added");
    site.back_up().await;
    for (copy, is_open) in [(BOSS, true), (OTHER, false)] {
        // The copy of an account that is served has no password anyway.
        router.account_remove(&demo, Some(super::DAY)).await.expect("removed");
        assert_eq!(site.stored_by(account_to(demo.clone(), Some(copy))).await, 1);
        for password in [PASSWORD, &stolen] {
            assert_eq!(site.world.session(copy, password).await.is_ok(), is_open);
        }
        router.account_restore(&demo).await.expect("brought back");
        router
            .account_secure(&demo, Some(SecretChange::password(format!("a new password after {copy}"))))
            .await
            .expect("secured");
    }
}

#[tokio::test(start_paused = true)]
async fn site_from_before_an_account_was_secured_stays_closed_to_the_thief() {
    let old = Site::new().await;
    for user in [DEMO, OTHER] {
        old.add(user, &["INBOX"]).await;
    }
    old.back_up().await;
    let before = old.world.clock().now();
    old.add(BOSS, &[]).await;
    let password = SecretChange::password("a new password".to_owned());
    old.world.router().account_secure(&by_address(DEMO), Some(password)).await.expect("secured");
    let new = old.replace().await;
    let request = RestoreRequest { at: Some(PointInTime::At(before)), ..all_accounts() };
    assert_eq!(new.stored_by(request).await, 2);
    for (user, is_open) in [(DEMO, false), (OTHER, true)] {
        assert_eq!(new.world.session(user, PASSWORD).await.is_ok(), is_open);
    }
}

#[tokio::test(start_paused = true)]
async fn restore_keeps_the_time_of_securing_and_withholds_the_scripts_of_others() {
    for is_earlier in [false, true] {
        let (old, demo) = (Site::new().await, by_address(DEMO));
        let router = old.world.router();
        for user in [DEMO, OTHER] {
            old.add(user, &["INBOX"]).await;
            let script = Script { name: ScriptName::parse("own").expect("a name"), content: "keep;".into() };
            assert_eq!(router.script_put(&by_address(user), script).await, Ok(Vec::new()));
        }
        old.back_up().await;
        let at = is_earlier.then(|| PointInTime::At(old.world.clock().now()));
        old.add(BOSS, &[]).await;
        router
            .account_secure(&demo, Some(SecretChange::password("a new password".to_owned())))
            .await
            .expect("secured");
        let secured = router.account_inventory(&demo).await.expect("read").secured.expect("a time");
        let new = old.replace().await;
        assert_eq!(new.stored_by(RestoreRequest { at, ..all_accounts() }).await, 2);
        assert_eq!(new.stored_by(account_to(by_address(OTHER), Some("copy@example.org"))).await, 1);
        let router = new.world.router();
        assert_eq!(router.account_inventory(&demo).await.expect("read").secured, Some(secured));
        for (user, withheld) in [(DEMO, 1), (OTHER, 0), ("copy@example.org", 1)] {
            assert_eq!(
                router.script_list(&by_address(user)).await.expect("listed").withheld.len(),
                withheld,
                "{user}"
            );
        }
    }
}
