//! The identity source decides who gets an address's mail.

use std::time::Duration;

use futures::StreamExt;
use mailstore::Rejection;
use mailstore::forwarding::Forward;
use mailstore::ports::{
    ForwardingAdministration, MtaDirectory, NodeLogin, SessionNotice, TenantAdministration,
};
use topology::FeatureLevel;

use super::directory::{Directory, Ids, copies_of, person, recipient};
use super::*;
use crate::teams::{INFO, Office, targets};

const ANNA: &str = "anna.berg@example.org";
const MARRIED: &str = "anna.roe@example.org";
const ED: &str = "ed@example.org";
const SALES: &str = "sales@example.org";
const SUPPORT: &str = "support@example.org";
const DEFERRED: Result<(), RecipientRefusal> = Err(RecipientRefusal::Undecided);
const REFUSED: Result<(), RecipientRefusal> = Err(RecipientRefusal::Unknown);
const MINUTE: Duration = Duration::from_mins(1);
const ALL_IDS: [Ids; 3] = [Ids::Searchable, Ids::Returned, Ids::None];

fn conflicts(world: &World) -> Vec<String> {
    let conflicts = world.first_running().node.address_conflicts();
    conflicts.into_iter().map(|(address, kind)| format!("{kind} {address}")).collect()
}

async fn aliases(router: &AccountRouter, account: &str) -> Vec<String> {
    let info = router.account_show(&by_address(account)).await.expect("an account");
    info.aliases.iter().map(ToString::to_string).collect()
}

#[tokio::test(start_paused = true)]
async fn alias_goes_where_the_source_moves_it_and_an_administrators_stays() {
    const MAIDEN: &str = "anna.doe@example.org";
    for ids in ALL_IDS {
        let source = Directory::new(ids);
        source.publish([person(1, ANNA, &[SALES, MAIDEN]), person(2, ED, &[])]);
        let world = source.world(1).await;
        let router = world.router();
        let work = async {
            let (anna, ed) = (recipient(&router, ANNA).await, recipient(&router, ED).await);
            router.alias_add(&by_address(ANNA), address(SUPPORT)).await.expect("an alias");
            source.publish([person(1, ANNA, &[]), person(2, ED, &[SALES, SUPPORT]), person(3, MAIDEN, &[])]);
            assert_eq!(router.sender_logins(&address(SALES).into()).await, Ok(vec![address(ED)]));
            assert_eq!(login(&router, MAIDEN, PASSWORD).await, Ok(MAIDEN.to_owned()));
            assert_eq!(
                (recipient(&router, SALES).await, recipient(&router, SUPPORT).await),
                (ed.clone(), anna)
            );
            assert_eq!([aliases(&router, ANNA).await, aliases(&router, ED).await], [[SUPPORT], [SALES]]);

            tokio::time::sleep(Duration::from_secs(70)).await;
            assert_eq!(conflicts(&world), [format!("administrators_alias {SUPPORT}")]);
            router.alias_remove(&address(SUPPORT)).await.expect("removed");
            tokio::time::sleep(Duration::from_secs(35)).await;
            assert_eq!((recipient(&router, SUPPORT).await, conflicts(&world)), (ed, Vec::new()));
        };
        world.with_maintenance(Box::pin(work)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn alias_of_an_entry_takes_nothing_from_another_customer() {
    const OTHER: &str = "eve@example.net";
    let source = Directory::new(Ids::Returned);
    source.publish([person(1, ANNA, &[SALES]), person(2, OTHER, &[])]);
    let world = source.world(1).await;
    let router = world.router();
    let work = async {
        let anna = recipient(&router, ANNA).await;
        router.alias_add(&by_address(ANNA), address(SUPPORT)).await.expect("an alias");
        source.publish([person(1, ANNA, &[SALES]), person(2, OTHER, &[ANNA, SUPPORT])]);
        assert_eq!(mail_for(&router, OTHER).await, Ok(()));
        for to in [ANNA, SUPPORT] {
            assert_eq!(recipient(&router, to).await, anna, "{to}");
        }
        source.publish([person(2, OTHER, &[ANNA, SALES])]);
        assert_eq!([mail_for(&router, ANNA).await, mail_for(&router, SALES).await], [DEFERRED; 2]);
    };
    world.with_maintenance(Box::pin(work)).await;
}

#[tokio::test(start_paused = true)]
async fn manager_gets_the_mail_of_a_leaver_before_and_after_the_removal() {
    for ids in ALL_IDS {
        let source = Directory::new(ids);
        source.publish([person(1, ANNA, &[]), person(2, ED, &[SALES])]);
        let world = source.world(3).await;
        let router = world.router();
        let work = async {
            let anna = recipient(&router, ANNA).await;
            assert_eq!(mail_for(&router, ED).await, Ok(()));
            // Members keep the account open, but not its address.
            router.member_change(&by_address(ED), vec![address(ANNA)], Vec::new()).await.expect("a member");
            source.publish([person(1, ANNA, &[ED])]);
            assert_eq!(recipient(&router, ED).await, anna);
            assert_eq!(router.sender_logins(&address(ED).into()).await, Ok(vec![address(ANNA)]));
            *source.is_unreachable.lock() = true;
            assert_eq!(mail_for(&router, ED).await, DEFERRED);
            assert_eq!(router.sender_logins(&address(ED).into()).await.map(drop), DEFERRED);
            assert_eq!(router.resolve_copy(ED, None).await.map(drop), DEFERRED, "a copy is bound to nobody");
            *source.is_unreachable.lock() = false;
            router.account_remove(&by_address(ED), None).await.expect("removed");
            assert_eq!((recipient(&router, ED).await, mail_for(&router, SALES).await), (anna, REFUSED));
        };
        world.with_maintenance(Box::pin(work)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn new_address_loses_no_team_copy_and_no_alias() {
    for ids in ALL_IDS {
        let source = Directory::new(ids);
        source.publish([person(1, ANNA, &[]), person(2, ED, &[])]);
        let mut office = Office::with(|machine| {
            machine.identities = Arc::clone(&source) as _;
            let outgoing = &mut machine.options.node.outgoing;
            (outgoing.lifetime, outgoing.pause_min, outgoing.pause_max) = (MINUTE, MINUTE, MINUTE);
        })
        .await;
        // Neither user has an account yet.
        office.team(SALES, &[ANNA, ED]).await.expect("a team");
        office.router.alias_add(&by_address(ANNA), address(SUPPORT)).await.expect("an alias");
        source.publish([person(1, MARRIED, &[]), person(2, ED, &[])]);
        office.send("A", &[SALES]).await;
        if ids != Ids::Searchable {
            assert_eq!(office.served(mail_for(&office.router, SUPPORT)).await, DEFERRED);
            assert_eq!(conflicts(&office.world), [format!("owner_missing {ANNA}")]);
            // Her copy outlasts the lifetime of other queued mail.
            office.wait(3 * MINUTE).await;
            let anna = by_address(ANNA);
            office
                .served(office.router.account_rename(&anna, address(MARRIED), false))
                .await
                .expect("renamed");
            office.wait(2 * MINUTE).await;
        }
        office.send("B", &[SUPPORT]).await;
        assert_eq!(office.stored(&[MARRIED, ED]).await, [2, 1], "{ids:?}");
        assert_eq!(conflicts(&office.world), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn leavers_copy_from_an_outage_bounces_only_if_no_other_target_has_the_message() {
    let source = Directory::new(Ids::Searchable);
    source.publish([person(1, ANNA, &[]), person(2, ED, &[])]);
    let mut office = Office::with(|machine| {
        machine.identities = Arc::clone(&source) as _;
        let outgoing = &mut machine.options.node.outgoing;
        (outgoing.pause_min, outgoing.pause_max) = (MINUTE, MINUTE);
    })
    .await;
    office.team(INFO, &[ANNA, ED]).await.expect("a team");
    office.team(SALES, &[ED]).await.expect("a team");
    source.publish([person(1, ANNA, &[])]);
    assert_eq!(office.served(mail_for(&office.router, ED)).await, REFUSED);
    for (id, team, bounces) in [("A", INFO, 0), ("B", SALES, 1)] {
        *source.is_unreachable.lock() = true;
        office.send(id, &[team]).await;
        *source.is_unreachable.lock() = false;
        office.wait(2 * MINUTE).await;
        assert_eq!(office.sent().len(), bounces, "{team}");
    }
    assert_eq!(office.stored(&[ANNA, ED]).await, [1, 0]);
}

#[tokio::test(start_paused = true)]
async fn copy_for_a_user_who_stays_missing_bounces_although_another_target_has_the_message() {
    let source = Directory::new(Ids::None);
    source.publish([person(1, ANNA, &[]), person(2, ED, &[])]);
    let mut office = Office::with(|machine| {
        machine.identities = Arc::clone(&source) as _;
        let outgoing = &mut machine.options.node.outgoing;
        (outgoing.pause_min, outgoing.pause_max) = (MINUTE, MINUTE);
    })
    .await;
    office.team(INFO, &[ANNA, ED]).await.expect("a team");
    source.publish([person(1, ANNA, &[])]);
    office.send("A", &[INFO]).await;
    *source.is_unreachable.lock() = true;
    office.send("B", &[INFO]).await;
    *source.is_unreachable.lock() = false;
    office.wait(2 * MINUTE).await;
    assert_eq!((office.stored(&[ANNA, ED]).await, office.sent().len()), (vec![2, 0], 0));
    tokio::time::advance(Duration::from_hours(7 * 24 + 1)).await;
    office.wait(2 * MINUTE).await;
    assert_eq!(office.sent().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn account_of_a_leaver_takes_mail_only_for_members_or_a_later_forward_by_staff() {
    for (ids, absent) in [(Ids::Searchable, REFUSED), (Ids::None, DEFERRED)] {
        let source = Directory::new(ids);
        let both = [person(1, ANNA, &[]), person(2, ED, &[])];
        source.publish(both.clone());
        let office = Office::with(|machine| machine.identities = Arc::clone(&source) as _).await;
        let (router, ed) = (&office.router, by_address(ED));
        let forward = async || {
            let forward = Forward { targets: targets(&[ANNA]), keeps_copy: false };
            router.forward_set(&ed, forward).await.expect("a forward");
        };
        let mail_in_outage = async || {
            *source.is_unreachable.lock() = true;
            let result = mail_for(router, ED).await;
            *source.is_unreachable.lock() = false;
            result
        };
        let work = async {
            assert_eq!(mail_for(router, ED).await, Ok(()));
            forward().await;
            router.account_suspend(&ed, true).await.expect("suspended");
            assert_eq!(mail_for(router, ED).await, Ok(()));
            router.account_suspend(&ed, false).await.expect("resumed");
            source.publish(&both[..1]);
            assert_eq!(mail_for(router, ED).await, absent, "the forward is older");
            assert_eq!(mail_in_outage().await, DEFERRED);
            forward().await;
            assert_eq!([mail_for(router, ED).await, mail_in_outage().await], [Ok(()), Ok(())]);

            source.publish(both.clone());
            assert_eq!(mail_for(router, ED).await, Ok(()));
            source.publish(&both[..1]);
            assert_eq!(mail_for(router, ED).await, absent, "he was back");
            router.member_change(&ed, vec![address(ANNA)], Vec::new()).await.expect("a member");
            assert_eq!([mail_for(router, ED).await, mail_in_outage().await], [Ok(()), Ok(())]);
            router.member_change(&ed, Vec::new(), vec![address(ANNA)]).await.expect("no member");
        };
        office.served(Box::pin(work)).await;
        tokio::time::advance(Duration::from_hours(7 * 24 + 1)).await;
        assert_eq!(office.served(mail_for(router, ED)).await, REFUSED);
    }
}

#[tokio::test(start_paused = true)]
async fn user_whose_account_cannot_follow_is_not_absent() {
    let source = Directory::new(Ids::Returned);
    source.publish([person(1, ANNA, &[SALES])]);
    let world = source.world(1).await;
    world.add_account(MARRIED, PASSWORD).await.expect("an account");
    let router = world.router();
    let work = async {
        let anna = recipient(&router, ANNA).await;
        source.publish([person(1, MARRIED, &[SALES])]);
        for is_unreachable in [false, true] {
            *source.is_unreachable.lock() = is_unreachable;
            assert_eq!(
                (mail_for(&router, ANNA).await, recipient(&router, SALES).await),
                (DEFERRED, anna.clone())
            );
        }
        *source.is_unreachable.lock() = false;
    };
    world.with_maintenance(Box::pin(work)).await;
    tokio::time::advance(Duration::from_hours(8 * 24)).await;
    source.publish([person(2, ED, &[])]);
    let mail = world.with_maintenance(Box::pin(mail_for(&router, ANNA))).await;
    assert_eq!(mail, DEFERRED, "her seven days begin now");
}

#[tokio::test(start_paused = true)]
async fn alias_of_an_account_that_cannot_follow_reaches_all_who_share_it() {
    let source = Directory::new(Ids::Searchable);
    source.publish([person(1, ANNA, &[SALES]), person(2, ED, &[]), person(3, JOHN, &[])]);
    let mut office = Office::with(|machine| machine.identities = Arc::clone(&source) as _).await;
    office.send("A", &[ANNA, ED, JOHN]).await;
    source.publish([person(1, ED, &[SALES]), person(2, ANNA, &[]), person(3, JOHN, &[SALES])]);
    office.send("B", &[SALES]).await;
    assert_eq!(
        office.stored(&[ANNA, ED, JOHN]).await,
        [2, 1, 2],
        "the swapped accounts keep their addresses"
    );
}

#[tokio::test(start_paused = true)]
async fn mail_of_a_missing_user_is_deferred_for_seven_days_and_then_refused() {
    for (ids, only_sends) in [(Ids::Returned, false), (Ids::None, false), (Ids::None, true)] {
        let source = Directory::new(ids);
        source.publish([person(1, ANNA, &[]), person(2, ED, &[SALES])]);
        let office = Office::with(|machine| machine.identities = Arc::clone(&source) as _).await;
        let router = &office.router;
        office.team(INFO, &[ANNA, ED]).await.expect("a team");
        router.alias_add(&by_address(ED), address(SUPPORT)).await.expect("an alias");
        let team = office.served(recipient(router, INFO)).await.expect("a team");
        if only_sends {
            *source.only_sends.lock() = Some(2);
        } else {
            source.publish([person(1, ANNA, &[])]);
        }
        let nearly_a_week = Duration::from_hours(7 * 24).saturating_sub(10 * MINUTE);
        for (pause, mail, copies, reported) in
            [(MINUTE, DEFERRED, 2, 1), (nearly_a_week, DEFERRED, 2, 1), (10 * MINUTE, REFUSED, 1, 0)]
        {
            tokio::time::advance(pause).await;
            let work = async {
                for to in [ED, SALES, SUPPORT] {
                    assert_eq!(mail_for(router, to).await, mail, "{ids:?}, {pause:?}, {to}");
                }
                assert_eq!(copies_of(router, team).await.len(), copies, "{ids:?}, {pause:?}");
            };
            office.served(Box::pin(work)).await;
            office.wait(MINUTE).await;
            assert_eq!(conflicts(&office.world).len(), reported, "{ids:?}, {pause:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn rename_replaces_only_an_empty_account_and_only_for_a_missing_user() {
    let source = Directory::new(Ids::None);
    source.publish([person(1, ANNA, &[SALES]), person(2, ED, &[]), person(3, JOHN, &[])]);
    let mut office = Office::with(|machine| machine.identities = Arc::clone(&source) as _).await;
    office.send("A", &[ANNA, ED]).await;
    let router = &office.router;
    let rename =
        async |from: &str, to: &str| router.account_rename(&by_address(from), address(to), false).await;
    let work = async {
        login(router, JOHN, PASSWORD).await.expect("a login");
        let before = accounts(router).await;
        source.publish([person(1, MARRIED, &[SALES, SUPPORT]), person(2, ED, &[]), person(3, JOHN, &[])]);
        assert_eq!(mail_for(router, SALES).await, DEFERRED);
        login(router, MARRIED, PASSWORD).await.expect("a login");
        assert_eq!(rename(ANNA, ED).await, Err(Rejection::AddressTaken.into()), "it has mail");
        assert_eq!(rename(ED, JOHN).await, Err(Rejection::AddressTaken.into()), "both are present");
        assert_eq!(rename(ANNA, MARRIED).await, Ok(()));
        assert_eq!(accounts(router).await, before);
    };
    office.served(Box::pin(work)).await;
    office.send("B", &[SUPPORT]).await;
    assert_eq!(office.stored(&[MARRIED]).await, [2]);
    assert_eq!(aliases(&office.router, MARRIED).await, [SALES, SUPPORT]);
}

#[tokio::test(start_paused = true)]
async fn sessions_of_a_leaver_end_once_the_source_has_answered() {
    let source = Directory::new(Ids::None);
    source.publish([person(1, ANNA, &[]), person(2, ED, &[])]);
    let world = source.world(1).await;
    let router = world.router();
    let session_of = async |user: &str| {
        let login = log_in(&router, user, PASSWORD).await.expect("a response").expect("a login");
        let notices = NodeLogin::notices(&world.first_running().node, &login.caller()).await;
        notices
            .expect("notices")
            .filter(|notice| std::future::ready(matches!(notice, SessionNotice::Ended(_))))
    };
    let work = async {
        let (mut anna, mut ed) = (session_of(ANNA).await, session_of(ED).await);
        source.publish([person(1, ANNA, &[])]);
        for (is_unreachable, expected) in [(true, None), (false, Some(ED))] {
            *source.is_unreachable.lock() = is_unreachable;
            let ended = tokio::select! {
                _ = anna.next() => Some(ANNA),
                Some(_) = ed.next() => Some(ED),
                () = tokio::time::sleep(Duration::from_mins(21)) => None,
            };
            assert_eq!(ended, expected);
        }
        assert!(tokio::time::timeout(Duration::from_mins(21), anna.next()).await.is_err());
    };
    world.with_maintenance(Box::pin(work)).await;
}

#[tokio::test(start_paused = true)]
async fn user_without_an_account_can_be_made_a_member() {
    let source = Directory::new(Ids::Searchable);
    source.publish([person(1, ANNA, &[])]);
    let world = source.world(3).await;
    world.add_account(SUPPORT, PASSWORD).await.expect("an account");
    let (router, support) = (world.router(), by_address(SUPPORT));
    let work = async {
        assert!(router.member_change(&support, vec![address(ED)], Vec::new()).await.is_err());
        router.member_change(&support, vec![address(ANNA)], Vec::new()).await.expect("a member");
        source.publish([person(1, MARRIED, &[])]);
        assert_eq!(login(&router, MARRIED, PASSWORD).await, Ok(MARRIED.to_owned()));
        let senders = router.sender_logins(&address(SUPPORT).into()).await;
        assert_eq!(senders, Ok(vec![address(SUPPORT), address(MARRIED)]));
    };
    world.with_maintenance(Box::pin(work)).await;
}

/// This source has no cache.
#[tokio::test(start_paused = true)]
async fn delivery_asks_about_the_address_and_the_owner_and_nothing_else() {
    let source = Directory::new(Ids::Searchable);
    source.publish([person(1, ANNA, &[SALES])]);
    let world = source.world(1).await;
    let router = world.router();
    let work = async {
        assert_eq!(mail_for(&router, ANNA).await, Ok(()));
        for (to, lookups) in [(ANNA, 1), (SALES, 2), (ED, 1)] {
            *source.lookups.lock() = 0;
            drop(mail_for(&router, to).await);
            assert_eq!(*source.lookups.lock(), lookups, "{to}");
        }
    };
    world.with_maintenance(Box::pin(work)).await;
}

/// The counts are those of version 0.6.0. `userdb` repeats the search for a leaver's ID as part of the query for their address.
#[tokio::test(start_paused = true)]
async fn delivery_needs_one_query_for_each_alias_and_user() {
    for ids in ALL_IDS {
        let source = Directory::new(ids);
        source.publish([person(1, ANNA, &[SALES]), person(2, ED, &[]), person(3, JOHN, &[])]);
        let mut office = Office::with(|machine| machine.identities = Arc::clone(&source) as _).await;
        office.team(INFO, &[ANNA, ED]).await.expect("a team");
        office.send("A", &[INFO, JOHN]).await;
        let asked = || {
            let queries = std::mem::take(&mut *source.queries.lock());
            (queries.len(), std::mem::take(&mut *source.searches.lock()).len())
        };
        let searches = usize::from(ids == Ids::Searchable);
        source.publish([person(1, ANNA, &[SALES]), person(2, ED, &[])]);
        asked();
        for (to, expected) in [(ANNA, (1, 0)), (SALES, (2, 0)), (SUPPORT, (1, 0)), (JOHN, (1, searches))] {
            drop(office.served(mail_for(&office.router, to)).await);
            assert_eq!(asked(), expected, "{ids:?}, {to}");
        }
        source.publish([person(1, ANNA, &[SALES])]);
        office.send("B", &[INFO]).await;
        assert_eq!(asked(), (2, searches), "{ids:?}, a team with a leaver");
    }
}

#[tokio::test(start_paused = true)]
async fn alias_stays_and_a_leavers_mail_is_refused_before_the_upgrade_is_finalized() {
    let source = Directory::new(Ids::Searchable);
    source.publish([person(1, ANNA, &[SALES]), person(2, ED, &[]), person(3, JOHN, &[])]);
    let mut world = World::new(&WorldOptions { has_topology: true, ..WorldOptions::single(1) });
    let machine = world.machine_mut("node-1");
    machine.identities = Arc::clone(&source) as _;
    machine.options.feature_level = FeatureLevel::FLOOR;
    world.boot_all().await.expect("the node boots");
    let router = world.router();
    let work = async {
        let anna = recipient(&router, ANNA).await;
        assert_eq!([mail_for(&router, ED).await, mail_for(&router, JOHN).await], [Ok(()), Ok(())]);
        source.publish([person(1, ANNA, &[JOHN])]);
        assert_eq!(mail_for(&router, ED).await, REFUSED);
        for to in [SALES, JOHN] {
            assert_eq!(recipient(&router, to).await, anna, "{to}");
        }
        *source.is_unreachable.lock() = true;
        assert_eq!([mail_for(&router, ED).await, mail_for(&router, JOHN).await], [DEFERRED; 2]);
    };
    world.with_maintenance(Box::pin(work)).await;
}
