//! Two administrators change one account at once, through different processes.

use std::time::Duration;

use accounts::AccountRouter;
use mailstore::account::{AccountState, QuotaChange, QuotaLimits};
use mailstore::command::{AccountCommand, Command};
use mailstore::domain::{DomainError, DomainIndexEntry, DomainSettings, Hosting};
use mailstore::login::{LoginRules, Protocols, RulesChange};
use mailstore::ports::{AccountSelector, Administration, TenantAdministration};
use mailstore::query::AccountInfo;
use mailstore::{AccountId, StoreError};
use simulation::{Session, World, WorldOptions};

use crate::domains::{configure, domain};
use crate::external_credentials::session_of;
use crate::support::{PASSWORD, address};

#[derive(Clone, Copy, PartialEq, Debug)]
enum Change {
    Storage(u64),
    Messages,
    Mailboxes,
    Protocols,
    Networks,
    Alias,
    Suspend,
    Rename,
    Remove,
}

const MASTER: &str = "master@example.org";
const CHANGES: [Change; 10] = [
    Change::Storage(2_000),
    Change::Storage(3_000),
    Change::Messages,
    Change::Mailboxes,
    Change::Protocols,
    Change::Networks,
    Change::Alias,
    Change::Suspend,
    Change::Rename,
    Change::Remove,
];

fn rules() -> LoginRules {
    LoginRules {
        protocols: Protocols::named(["imap"]).expect("a protocol"),
        networks: vec!["192.0.2.0/24".parse().expect("a network")],
    }
}

impl Change {
    async fn make(self, router: &AccountRouter, id: AccountId) -> Result<(), StoreError> {
        let account = &AccountSelector::Id(id);
        let storage_bytes = if let Self::Storage(bytes) = self { Some(bytes) } else { None };
        match self {
            Self::Storage(_) | Self::Messages | Self::Mailboxes => {
                let change = QuotaChange {
                    limits: QuotaLimits { storage_bytes, messages: Some(7), mailboxes: Some(9) },
                    keeps_storage: storage_bytes.is_none(),
                    keeps_messages: self != Self::Messages,
                    keeps_mailboxes: self != Self::Mailboxes,
                };
                router.account_set_limits(account, change).await
            }
            Self::Protocols | Self::Networks => {
                let change = RulesChange {
                    rules: rules(),
                    keeps_protocols: self != Self::Protocols,
                    keeps_networks: self != Self::Networks,
                };
                router.account_allow(account, change).await
            }
            Self::Alias => router.alias_add(account, address(&format!("alias@{id}.example"))).await,
            Self::Suspend => router.account_suspend(account, true).await,
            Self::Rename => router.account_rename(account, address(&format!("new@{id}.example")), true).await,
            Self::Remove => router.account_remove(account, None).await.map(drop),
        }
    }

    fn holds(self, info: &AccountInfo) -> bool {
        let account = &info.account;
        match self {
            Self::Storage(bytes) => account.limits.storage_bytes == Some(bytes),
            Self::Messages => account.limits.messages == Some(7),
            Self::Mailboxes => account.limits.mailboxes == Some(9),
            Self::Protocols => info.login_rules.protocols == rules().protocols,
            Self::Networks => info.login_rules.networks == rules().networks,
            Self::Alias => info.aliases.len() == 1,
            Self::Suspend => account.state != AccountState::Active,
            Self::Rename => account.address.local_part() == "new",
            Self::Remove => matches!(account.state, AccountState::Removed { .. }),
        }
    }

    /// Returns whether the server may refuse one of the two.
    fn conflicts_with(self, other: Self) -> bool {
        matches!((self, other), (Self::Alias, Self::Rename) | (Self::Suspend, Self::Remove))
    }
}

/// Checks that the domains of the account count exactly what it has.
async fn check_counts(router: &AccountRouter, first_domain: &str, info: &AccountInfo, case: &str) {
    for name in [domain(first_domain), domain(&format!("{}.example", info.account.id))] {
        let member = DomainIndexEntry::of(&info.account).filter(|(own, _)| *own == name);
        let expected = member.map_or((0, 0), |(_, member)| (1, member.storage_bytes.unwrap_or(0).into()));
        let counted = router.domain_show(&name).await;
        assert_eq!(
            counted.map_or((0, 0), |domain| (domain.accounts, domain.assigned_bytes)),
            expected,
            "{case} in {name}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn changes_in_pairs_both_hold_and_their_domains_count_the_result() {
    let mut world = World::new(&WorldOptions { machines: 3, groups: 3, ..WorldOptions::single(1) });
    world.boot_all().await.expect("the nodes boot");
    let routers = [world.router(), world.router()];
    let pairs = CHANGES.iter().flat_map(|one| CHANGES.iter().map(move |other| (*one, *other)));
    let cases =
        pairs.filter(|(one, other)| one != other).flat_map(|pair| [0, 4, 12].map(|delay| (pair, delay)));
    let run = world.with_maintenance(async {
        for (number, ((one, other), delay)) in cases.enumerate() {
            let (case, first_domain) =
                (format!("{one:?}, {other:?} after {delay} ms"), format!("d{number}.example"));
            let id = world.add_account(&format!("old@{first_domain}"), PASSWORD).await.expect("an account");
            Change::Storage(1_000).make(&routers[0], id).await.expect("a quota");
            let later = async {
                tokio::time::sleep(Duration::from_millis(delay)).await;
                other.make(&routers[1], id).await
            };
            let results: [_; 2] = tokio::join!(one.make(&routers[0], id), later).into();
            let info = routers[0].account_show(&AccountSelector::Id(id)).await.expect("shown");
            if matches!((one, other), (Change::Storage(_), Change::Storage(_))) {
                assert!(results == [Ok(()), Ok(())] && (one.holds(&info) || other.holds(&info)), "{case}");
            } else {
                let may_fail = one.conflicts_with(other) || other.conflicts_with(one);
                for (change, result) in [one, other].into_iter().zip(results) {
                    assert!(
                        if result.is_ok() { change.holds(&info) } else { may_fail },
                        "{case}: {change:?} {result:?}"
                    );
                }
            }
            check_counts(&routers[0], &first_domain, &info, &case).await;
        }
    });
    run.await;
}

async fn check_assigned(router: &AccountRouter, name: &str, ids: Vec<AccountId>, case: &str) {
    let mut assigned = 0;
    for id in ids {
        let info = router.account_show(&AccountSelector::Id(id)).await.expect("shown");
        assigned += u128::from(info.account.limits.storage_bytes.expect("a quota"));
    }
    let counted = router.domain_show(&domain(name)).await.expect("shown").assigned_bytes;
    assert!(assigned <= 10_000 && counted == assigned, "{case}: {assigned}, counted {counted}");
}

/// Raises the quota as IMAP's SETQUOTA does, after 10 ms.
async fn set_quota(session: &mut Session) -> Result<(), StoreError> {
    tokio::time::sleep(Duration::from_millis(10)).await;
    let limits = QuotaLimits { storage_bytes: Some(8_000), ..QuotaLimits::default() };
    session.submit(Command::Account(AccountCommand::SetLimits(limits))).await.map(drop)
}

#[tokio::test(start_paused = true)]
async fn overlapping_changes_never_leave_a_domain_above_its_limit() {
    let mut world = World::new(&WorldOptions { machines: 3, groups: 3, ..WorldOptions::single(2) });
    for name in world.names().to_vec() {
        let node = &mut world.machine_mut(&name).options.node;
        node.masters = [address(MASTER)].into();
        node.quota_masters = [address(MASTER)].into();
    }
    world.boot_all().await.expect("the nodes boot");
    world.add_account(MASTER, PASSWORD).await.expect("an account");
    let run = world.with_maintenance(async {
        let router = &world.router();
        let after = async |delay, change: Change, id| {
            tokio::time::sleep(Duration::from_millis(delay)).await;
            change.make(router, id).await
        };
        let cases = [(Change::Messages, false), (Change::Storage(500), false), (Change::Storage(500), true)]
            .into_iter()
            .flat_map(|other| (0..60).map(move |delay| (other, delay)));
        for (number, ((other, is_by_imap), delay)) in cases.enumerate() {
            let name = format!("d{number}.example");
            let mut ids = Vec::new();
            for user in ["one", "two"] {
                let id = world.add_account(&format!("{user}@{name}"), PASSWORD).await.expect("an account");
                Change::Storage(1_000).make(router, id).await.expect("a quota");
                ids.push(id);
            }
            configure(router, &name, |settings| settings.assigned_bytes_max = Some(10_000))
                .await
                .expect("a limit");
            let mut session = session_of(&world, &format!("one@{name}"), MASTER).await;
            let raise = async {
                if is_by_imap {
                    set_quota(&mut session).await
                } else {
                    after(10, Change::Storage(8_000), ids[0]).await
                }
            };
            let (raised, changed, _) = tokio::join!(
                raise,
                after(delay % 10, other, ids[0]),
                after(8 + delay / 10 * 2, Change::Storage(8_000), ids[1])
            );
            let info = router.account_show(&AccountSelector::Id(ids[0])).await.expect("shown");
            assert!(changed.is_ok() && (raised.is_ok() || other.holds(&info)), "{other:?} {delay}: {info:?}");
            check_assigned(router, &name, ids, &format!("{other:?} {is_by_imap} {delay}")).await;
        }
    });
    run.await;
}

#[tokio::test(start_paused = true)]
async fn only_one_administrator_adds_an_unclaimed_domain() {
    let site = crate::customers::Site::new(1, 3).await;
    let router = &site.router;
    for delay in 0..10 {
        let name = &domain(&format!("d{delay}.example"));
        let unclaimed = DomainSettings { hosting: Hosting::Unclaimed, ..DomainSettings::default() };
        router.domain_add(name, unclaimed).await.expect("created");
        let add = async |delay, accounts| {
            tokio::time::sleep(Duration::from_millis(delay)).await;
            let settings = DomainSettings { accounts_max: Some(accounts), ..DomainSettings::default() };
            router.domain_add(name, settings.clone()).await.map(|()| settings)
        };
        let results: [_; 2] = tokio::join!(add(0, 1), add(delay, 2)).into();
        let stored = router.domain_show(name).await.expect("shown").settings;
        assert!(
            results.contains(&Ok(stored)) && results.contains(&Err(DomainError::Exists.into())),
            "{results:?}"
        );
    }
}
