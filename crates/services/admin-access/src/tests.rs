//! Tries every call with every role, inside and outside its domain.

mod samples;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use audit::{Actor, Via};
use mailstore::address::Address;
use mailstore::domain::{DomainChange, DomainField, DomainName};
use mailstore::forwarding::Forward;
use mailstore::ports::ForwardingAdministration;
use mailstore::ports::backup::Backups;
use mailstore::ports::{AccountScope, PasswordResets, SourceLogins, SupportAdministration};
use mailstore::ports::{
    AccountSelector, Administration, Export, Import, ScriptAdministration, TenantAdministration,
};
use mailstore::standing::SourceLogin;
use mailstore::support::{HistoryQuery, MailSelection, RemovalRequest};
use mailstore::undelete::DeletedQuery;
use mailstore::{AccountId, Rejection, StoreError};
use topology::AdminRole::{self, DomainAdmin, HelpDesk, ReadOnly};

use crate::policy::Directory;
use crate::{Authority, Guard, Ports};
pub(crate) use samples::Sample;

/// What [`Storage`] answers to every call.
pub(crate) const REACHED: StoreError = StoreError::NoSpace;
const DENIED: StoreError = StoreError::Unauthorized;

const OWN: &str = "own.example";
const OTHER: &str = "other.example";
const REMOVED: &str = "removed.example";
/// The domain of a master user.
const STAFF: &str = "staff.example";

/// The calls of each role, in addition to those of the role before it.
const READ_ONLY: &str = "account_show address_owner deleted_list session_list domain_list domain_show domain_accounts \
    domain_removed_accounts domain_aliases domain_teams address_show account_page domain_summary reachable_domains member_list use_watch";
const HELP_DESK: &str = "account_set_secret app_password_remove deleted_restore session_kick vacation_set \
    account_inventory account_secure account_history mail_remove mail_undo";
const DOMAIN_ADMIN: &str = "account_add account_suspend account_rename account_remove account_restore \
                            account_set_limits account_switch_protocols alias_add alias_remove app_password_add domain_set \
    team_add team_change team_remove team_convert forward_set forward_change shared_account_add member_change \
    account_convert";

pub(crate) struct Storage;

/// The names of calls, with their errors.
pub(crate) type Outcomes = Vec<(&'static str, Option<StoreError>)>;

/// Makes every call of the port `P`, with arguments in a domain.
pub(crate) trait CallEach<P: ?Sized> {
    async fn call_each(&self, domain: &str) -> Outcomes;
}

/// Implements a port for [`Storage`], and [`CallEach`] for it.
macro_rules! exercise {
    ($port:ident $($name:ident($($type:ty),*) -> $result:ty;)+) => {
        #[async_trait::async_trait]
        impl $port for crate::tests::Storage {
            $(async fn $name(&self, $(_: $type),*) -> Result<$result, StoreError> {
                Err(crate::tests::REACHED)
            })+
        }

        impl crate::tests::CallEach<dyn $port> for Guard {
            async fn call_each(&self, domain: &str) -> crate::tests::Outcomes {
                vec![$((stringify!($name), self.$name($(<$type as crate::tests::Sample>::sample(domain)),*).await.err())),+]
            }
        }
    };
}
pub(crate) use exercise;

async fn call_each(guard: &Guard, domain: &str) -> Outcomes {
    [
        CallEach::<dyn Administration>::call_each(guard, domain).await,
        CallEach::<dyn TenantAdministration>::call_each(guard, domain).await,
        CallEach::<dyn mailstore::ports::AccountLists>::call_each(guard, domain).await,
        CallEach::<dyn ScriptAdministration>::call_each(guard, domain).await,
        CallEach::<dyn ForwardingAdministration>::call_each(guard, domain).await,
        CallEach::<dyn SupportAdministration>::call_each(guard, domain).await,
        CallEach::<dyn Import>::call_each(guard, domain).await,
        CallEach::<dyn Export>::call_each(guard, domain).await,
        CallEach::<dyn Backups>::call_each(guard, domain).await,
    ]
    .concat()
}

/// An id belongs to the domain `OTHER`. The alias `foreign@OWN` does too.
#[async_trait]
impl Directory for Storage {
    async fn login_address(&self, account: &AccountSelector) -> Result<Address, StoreError> {
        match account {
            AccountSelector::Address(address) => self.holder(address).await,
            AccountSelector::Id(_) => Ok(Address::sample(OTHER)),
        }
    }

    async fn aliases(&self, _: &AccountSelector) -> Result<BTreeSet<Address>, StoreError> {
        Ok(BTreeSet::new())
    }

    async fn holder(&self, address: &Address) -> Result<Address, StoreError> {
        match address.as_str().split_once('@') {
            Some(("foreign", _)) => Ok(Address::sample(OTHER)),
            Some(("nobody", _)) => Err(Rejection::NoSuchAccount.into()),
            _ => Ok(address.clone()),
        }
    }

    async fn require_domain(&self, name: &DomainName) -> Result<(), StoreError> {
        match name.as_str() {
            REMOVED => Err(Rejection::NoSuchAddress.into()),
            _ => Ok(()),
        }
    }
}

#[async_trait]
impl PasswordResets for Storage {
    async fn check_reset(
        &self,
        _: &AccountSelector,
        _: &mailstore::ports::SecretChange,
    ) -> Result<(), StoreError> {
        Err(REACHED)
    }
}

#[async_trait]
impl mailstore::ports::DownloadRecords for Storage {
    async fn record_download(
        &self,
        _: AccountId,
        _: mailstore::support::Attribution,
    ) -> Result<(), StoreError> {
        Err(REACHED)
    }
}

#[async_trait]
impl SourceLogins for Storage {
    async fn source_login(
        &self,
        _: AccountId,
        _: IpAddr,
        _: Option<Address>,
    ) -> Result<SourceLogin, StoreError> {
        Err(REACHED)
    }
}

fn guard(authority: Authority) -> Guard {
    let mut ports = Ports::new(|_, _| Storage, Arc::new(Storage), [Address::sample(STAFF)].into());
    ports.policy.directory = Box::new(Storage);
    let actor = Actor { name: "portal".to_owned(), via: Via::Token, address: None };
    Arc::new(ports).guard(actor, authority)
}

fn admin(role: AdminRole, domains: &[&str]) -> Guard {
    guard(Authority::Admin(role, domains.iter().copied().map(DomainName::sample).collect()))
}

fn address(text: &str) -> Address {
    Address::parse(text).expect("an address")
}

/// Returns the calls that reach the storage. All others must be denied.
async fn allowed(guard: &Guard, domain: &str) -> BTreeSet<&'static str> {
    let mut calls = call_each(guard, domain).await;
    calls.retain(|(_, error)| *error != Some(DENIED));
    assert!(calls.iter().all(|(_, error)| *error == Some(REACHED)), "{calls:?}");
    calls.into_iter().map(|(name, _)| name).collect()
}

fn names(lists: &[&'static str]) -> BTreeSet<&'static str> {
    lists.iter().flat_map(|list| list.split_whitespace()).collect()
}

const ROLES: [(AdminRole, &[&str]); 3] = [
    (ReadOnly, &[READ_ONLY]),
    (HelpDesk, &[READ_ONLY, HELP_DESK]),
    (DomainAdmin, &[READ_ONLY, HELP_DESK, DOMAIN_ADMIN]),
];

#[tokio::test]
async fn site_admin_makes_every_call() {
    for domain in [OWN, STAFF, REMOVED] {
        let calls = call_each(&guard(Authority::SITE_ADMIN), domain).await;
        assert!(calls.len() > 50 && calls.iter().all(|(_, error)| *error == Some(REACHED)));
    }
}

#[tokio::test]
async fn each_role_makes_its_calls_in_its_domain_only() {
    for (role, calls) in ROLES {
        let scoped = admin(role, &[OWN]);
        assert_eq!(allowed(&scoped, OWN).await, names(calls), "{role:?}");
        assert_eq!(
            allowed(&scoped, OTHER).await,
            names(&["domain_list reachable_domains use_watch"]),
            "{role:?}"
        );
    }
}

#[tokio::test]
async fn role_without_domains_covers_the_site() {
    for (role, calls) in &ROLES[..2] {
        let expected = &names(calls) | &names(&["account_list"]);
        assert_eq!(allowed(&admin(*role, &[]), OTHER).await, expected, "{role:?}");
    }
}

#[tokio::test]
async fn only_site_admin_changes_or_creates_a_master_user() {
    let expected = names(&[READ_ONLY, "domain_set"]);
    assert_eq!(allowed(&admin(DomainAdmin, &[STAFF]), STAFF).await, expected);
    assert_eq!(allowed(&admin(HelpDesk, &[]), STAFF).await, names(&[READ_ONLY, "account_list"]));
}

#[tokio::test]
async fn owner_manages_only_own_credentials_and_forwarding() {
    let own = AccountId([1; 16]);
    let owner = guard(Authority::Owner(own));
    assert_eq!(allowed(&owner, OWN).await, names(&[]));
    let expected = names(&[
        "account_show account_set_secret account_secure app_password_add app_password_remove",
        "forward_set forward_change vacation_set account_inventory account_history deleted_list deleted_restore",
        "mail_remove",
    ]);
    assert_eq!(allowed(&owner, &own.to_string()).await, expected);
    assert_eq!(allowed(&owner, &AccountId([2; 16]).to_string()).await, names(&[]));
}

#[tokio::test]
async fn id_or_alias_does_not_cross_the_border() {
    let admin = admin(DomainAdmin, &[OWN]);
    let (own, foreign) = (AccountSelector::sample(OWN), address("foreign@own.example"));
    assert_eq!(admin.account_suspend(&AccountSelector::Id(AccountId([1; 16])), true).await, Err(DENIED));
    assert_eq!(admin.alias_remove(&foreign).await, Err(DENIED));
    assert_eq!(admin.account_suspend(&AccountSelector::Address(foreign), true).await, Err(DENIED));
    assert_eq!(admin.alias_add(&own, Address::sample(OTHER)).await, Err(DENIED));
    assert_eq!(admin.account_rename(&own, Address::sample(OTHER), false).await, Err(DENIED));
    assert_eq!(admin.account_rename(&own, address("without-domain"), false).await, Err(DENIED));
    assert_eq!(admin.session_list(None).await, Err(DENIED));
}

#[tokio::test]
async fn denial_does_not_tell_what_exists() {
    let admin = admin(DomainAdmin, &[OWN]);
    let resume = async |text| admin.account_suspend(&AccountSelector::Address(address(text)), false).await;
    assert_eq!(resume("nobody@other.example").await, Err(DENIED));
    assert_eq!(resume("nobody@own.example").await, Err(Rejection::NoSuchAccount.into()));
}

#[tokio::test]
async fn arguments_that_exceed_the_role_are_denied() {
    let admin = admin(DomainAdmin, &[OWN, REMOVED]);
    let account = AccountSelector::sample(OWN);
    assert_eq!(admin.account_remove(&account, Some(Default::default())).await, Err(DENIED));
    let query = DeletedQuery { subject: Some("salary".to_owned()), ..DeletedQuery::default() };
    assert_eq!(admin.deleted_list(&account, &query).await, Err(DENIED));
    assert_eq!(admin.deleted_restore(&account, &query).await, Err(DENIED));
    for field in &DomainField::ALL[3..] {
        let mut change = DomainChange::sample(OWN);
        change.fields.push(*field);
        assert_eq!(admin.domain_set(change).await.err(), Some(DENIED), "{field:?}");
    }
    let revival = admin.account_add(Sample::sample(REMOVED)).await;
    assert_eq!(revival, Err(Rejection::NoSuchAddress.into()));
}

#[tokio::test]
async fn help_desk_ends_a_forward() {
    let ended = admin(HelpDesk, &[OWN]).forward_set(&AccountSelector::sample(OWN), Forward::default()).await;
    assert_eq!(ended, Err(REACHED));
}

#[tokio::test]
async fn only_the_site_selects_by_sender_or_subject() {
    let text = || Some("salary".to_owned());
    let (one, all) =
        (AccountScope::sample(OWN), AccountScope::Domain(DomainName::sample(OWN), Default::default()));
    for (scope, fields, roles) in [
        (&one, "duplicate", &[HelpDesk, DomainAdmin][..]),
        (&all, "duplicate", &[DomainAdmin]),
        (&one, "id", &[DomainAdmin]),
        (&AccountScope::Site, "id", &[]),
        (&AccountScope::SitePage(Default::default()), "id", &[]),
        (&one, "trash", &[HelpDesk, DomainAdmin]),
        (&one, "exact id", &[]),
        (&one, "exact trash", &[]),
        (&one, "mailbox", &[]),
        (&one, "sender duplicate", &[]),
        (&one, "subject id", &[]),
    ] {
        let [message_id, sender, subject, mailbox] =
            ["id", "sender", "subject", "mailbox"].map(|field| text().filter(|_| fields.contains(field)));
        let selection = MailSelection {
            message_id,
            sender,
            subject,
            mailbox,
            exact_senders: text().into_iter().filter(|_| fields.contains("exact")).collect(),
            is_in_trash: fields.contains("trash"),
            is_duplicate: fields.contains("duplicate"),
            ..MailSelection::default()
        };
        for (role, _) in ROLES {
            let request = RemovalRequest { selection: Some(selection.clone()), ..RemovalRequest::default() };
            let error = admin(role, &[OWN]).mail_remove(scope, request).await.err();
            assert_eq!(
                error,
                Some(if roles.contains(&role) { REACHED } else { DENIED }),
                "{role:?} {selection:?}"
            );
        }
    }
    let query = HistoryQuery { sender: text(), ..HistoryQuery::default() };
    assert_eq!(
        admin(DomainAdmin, &[OWN]).account_history(&AccountSelector::sample(OWN), &query).await,
        Err(DENIED)
    );
}
