//! Round trips of the calls for domains and mailbox rights.

use async_trait::async_trait;
use futures::{StreamExt, stream};
use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::domain::{Domain, DomainChange, DomainError, DomainName, DomainSettings};
use mailstore::last_use::UseWatch;
use mailstore::links::{HeldAddress, Holder};
use mailstore::login::{ProtocolSwitch, Protocols};
use mailstore::members::{MemberEntry, MemberState};
use mailstore::name::MailboxName;
use mailstore::ports::Administration;
use mailstore::ports::{
    AccountPage, AccountSelector, AclChange, AclEntry, BoxStream, SharedAccountAdd, TenantAdministration,
};
use mailstore::query::AccountInfo;
use mailstore::rights::Rights;
use mailstore::sharing::SharingPolicy;
use mailstore::time::Timestamp;
use mailstore::{AccountId, StoreError};

use super::recorder::{Recorder, account, address, demo};
use super::{DEMO, Fixture};

const WATCH: UseWatch = UseWatch { since: Timestamp(1), now: Timestamp(2) };

fn domain() -> Domain {
    Domain {
        name: DomainName::parse("bücher.example").expect("a domain"),
        settings: DomainSettings {
            default_limits: account(AccountState::Active).account.limits,
            accounts_max: Some(1),
            assigned_bytes_max: Some(2),
            is_suspended: true,
            sharing: Some(SharingPolicy::Off),
            alias_of: DomainName::parse("example.org"),
            hosting: mailstore::domain::Hosting::Off,
        },
        configured: Some(Timestamp(3)),
        accounts: 4,
        unlimited_accounts: 5,
        assigned_bytes: 6,
        policy_version: 7,
        is_policy_pending: true,
        teams: 8,
    }
}

fn held() -> HeldAddress {
    let holder = Holder {
        id: AccountId([3; 16]),
        address: address("info@example.org"),
        is_team: true,
        is_removed: false,
    };
    HeldAddress { address: address("sales@example.org"), is_alias: true, holder: Some(holder) }
}

fn entry() -> AclEntry {
    AclEntry {
        mailbox: MailboxName::inbox(),
        to: Some(address("*@example.org")),
        rights: Rights::ALL,
        denied: Rights::READ,
        account: Some(AccountId([7; 16])),
        is_blocked: true,
    }
}

#[async_trait]
impl TenantAdministration for Recorder {
    async fn domain_add(&self, name: &DomainName, settings: DomainSettings) -> Result<(), StoreError> {
        self.record(format!("add {name} {settings:?}")).await;
        Ok(())
    }

    async fn domain_list(&self) -> Result<Vec<Domain>, StoreError> {
        Ok(vec![domain()])
    }

    async fn domain_show(&self, name: &DomainName) -> Result<Domain, StoreError> {
        let name = name.clone();
        Ok(Domain { name, ..domain() })
    }

    async fn domain_set(
        &self,
        change: DomainChange,
    ) -> Result<BoxStream<Result<u64, StoreError>>, StoreError> {
        self.record(format!("set {change:?}")).await;
        Ok(stream::iter([Ok(256), Err(StoreError::Overloaded)]).boxed())
    }

    async fn domain_remove(&self, _: &DomainName) -> Result<(), StoreError> {
        Err(DomainError::InUse.into())
    }

    async fn domain_accounts(
        &self,
        name: &DomainName,
        page: AccountPage,
    ) -> Result<BoxStream<Result<AccountInfo, StoreError>>, StoreError> {
        self.record(format!("accounts {name} {page:?}")).await;
        Ok(stream::iter([Ok(account(AccountState::Suspended))]).boxed())
    }

    async fn domain_removed_accounts(
        &self,
        name: &DomainName,
        page: AccountPage,
    ) -> Result<BoxStream<Result<AccountInfo, StoreError>>, StoreError> {
        self.record(format!("removed {name} {page:?}")).await;
        Ok(stream::empty().boxed())
    }

    async fn domain_aliases(
        &self,
        name: &DomainName,
        after: Option<Address>,
        limit: Option<u64>,
    ) -> Result<BoxStream<Result<HeldAddress, StoreError>>, StoreError> {
        self.record(format!("aliases {name} {after:?} {limit:?}")).await;
        Ok(stream::iter([Ok(held())]).boxed())
    }

    async fn use_watch(&self) -> Result<UseWatch, StoreError> {
        Ok(WATCH)
    }

    async fn address_show(&self, address: &Address) -> Result<HeldAddress, StoreError> {
        Ok(HeldAddress { address: address.clone(), holder: None, ..held() })
    }

    async fn acl_list(&self, _: &AccountSelector) -> Result<Vec<AclEntry>, StoreError> {
        Ok(vec![entry()])
    }

    async fn acl_set(&self, account: &AccountSelector, change: AclChange) -> Result<(), StoreError> {
        self.record(format!("acl {account:?} {change:?}")).await;
        Ok(())
    }

    async fn shared_account_add(&self, add: SharedAccountAdd) -> Result<AccountId, StoreError> {
        self.record(format!("shared {add:?}")).await;
        Ok(member().account)
    }

    async fn member_list(&self, _: &AccountSelector) -> Result<Vec<MemberEntry>, StoreError> {
        Ok(vec![member()])
    }

    async fn account_convert(
        &self,
        account: &AccountSelector,
        members: Vec<Address>,
    ) -> Result<mailstore::support::Inventory, StoreError> {
        self.record(format!("convert {account:?} {members:?}")).await;
        Ok(Default::default())
    }

    async fn member_change(
        &self,
        account: &AccountSelector,
        added: Vec<Address>,
        removed: Vec<Address>,
    ) -> Result<(), StoreError> {
        self.record(format!("members {account:?} {added:?} {removed:?}")).await;
        Ok(())
    }
}

fn member() -> MemberEntry {
    MemberEntry { account: AccountId([5; 16]), address: held().address, state: MemberState::Blocked }
}

#[tokio::test]
async fn member_calls_round_trip() {
    let served = Fixture::start();
    let client = &served.client;
    let members = vec![member().address];
    let add = SharedAccountAdd {
        address: Address::parse("support@example.org").expect("an address"),
        members: members.clone(),
        limits: Some(Default::default()),
        idempotency_key: Some("key".to_owned()),
    };
    assert_eq!(client.shared_account_add(add.clone()).await, Ok(member().account));
    served.assert_called(&format!("shared {add:?}")).await;
    assert_eq!(client.member_list(&demo()).await, Ok(vec![member()]));
    assert_eq!(client.member_change(&demo(), members.clone(), Vec::new()).await, Ok(()));
    served.assert_called(&format!("members {DEMO} {members:?} []")).await;
    assert_eq!(client.account_convert(&demo(), members.clone()).await, Ok(Default::default()));
    served.assert_called(&format!("convert {DEMO} {members:?}")).await;
    served.finish().await;
}

#[tokio::test]
async fn tenant_calls_round_trip() {
    let served = Fixture::start();
    let (client, Domain { name, settings, .. }) = (&served.client, domain());
    assert_eq!(client.domain_add(&name, settings.clone()).await, Ok(()));
    served.assert_called(&format!("add {name} {settings:?}")).await;
    assert_eq!(client.domain_list().await, Ok(vec![domain()]));
    assert_eq!(client.domain_show(&name).await, Ok(domain()));
    let change = DomainChange::of_all(name.clone(), settings);
    let steps = client.domain_set(change.clone()).await.expect("steps");
    assert_eq!(steps.collect::<Vec<_>>().await, [Ok(256), Err(StoreError::Overloaded)]);
    served.assert_called(&format!("set {change:?}")).await;
    assert_eq!(client.domain_remove(&name).await, Err(DomainError::InUse.into()));
    let page = AccountPage { after: Some(AccountId([7; 16])), limit: Some(9) };
    let accounts = client.domain_accounts(&name, page).await.expect("a list");
    assert_eq!(accounts.collect::<Vec<_>>().await, [Ok(account(AccountState::Suspended))]);
    served.assert_called(&format!("accounts {name} {page:?}")).await;
    assert_eq!(client.acl_list(&demo()).await, Ok(vec![entry()]));
    let change =
        AclChange { mailbox: MailboxName::inbox(), to: None, rights: Some(Rights::NONE), denied: None };
    assert_eq!(client.acl_set(&demo(), change.clone()).await, Ok(()));
    served.assert_called(&format!("acl {DEMO} {change:?}")).await;
    served.finish().await;
}

#[tokio::test]
async fn portal_calls_round_trip() {
    let served = Fixture::start();
    let (client, name, page) = (&served.client, domain().name, AccountPage::default());
    assert_eq!(client.domain_removed_accounts(&name, page).await.expect("a list").count().await, 0);
    served.assert_called(&format!("removed {name} {page:?}")).await;
    assert_eq!(client.use_watch().await, Ok(WATCH));
    let after = Some(held().address);
    let aliases = client.domain_aliases(&name, after.clone(), Some(2)).await.expect("a list");
    assert_eq!(aliases.collect::<Vec<_>>().await, [Ok(held())]);
    served.assert_called(&format!("aliases {name} {after:?} Some(2)")).await;
    assert_eq!(client.address_show(&held().address).await, Ok(HeldAddress { holder: None, ..held() }));
    assert_eq!(client.account_purge(&demo()).await, Ok(()));
    served.assert_called(&format!("purge {DEMO}")).await;
    let switch = ProtocolSwitch { on: Protocols::NONE, off: Protocols::named(["pop3"]).expect("a protocol") };
    assert_eq!(client.account_switch_protocols(&demo(), switch).await, Ok(()));
    served.assert_called(&format!("switch {DEMO} {switch:?}")).await;
    served.finish().await;
}
