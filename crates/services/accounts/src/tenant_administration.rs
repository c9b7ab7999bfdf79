//! The administration of domains and mailbox rights.

use std::sync::Arc;

use async_trait::async_trait;
use futures::{Stream, StreamExt, TryStreamExt, future, stream};
use mailstore::address::Address;
use mailstore::border::{AccountMarks, Agent};
use mailstore::command::{Command, MailboxCommand, Subject};
use mailstore::domain::{
    Domain, DomainChange, DomainCommand, DomainError, DomainField, DomainName, DomainSettings, Hosting,
};
use mailstore::last_use::UseWatch;
use mailstore::links::{HeldAddress, Link, LinkKind};
use mailstore::login::LoginRules;
use mailstore::members::MemberEntry;
use mailstore::ports::{
    AccountPage, AccountSelector, AclChange, AclEntry, BoxStream, SharedAccountAdd, TenantAdministration,
};
use mailstore::query::AccountInfo;
use mailstore::rights::{GrantChange, Grantee, Rights};
use mailstore::support::Inventory;
use mailstore::{AccountId, Refusal, Rejection, StoreError};
use router::Listing;

use crate::AccountRouter;
use crate::creation::{Access, Creation};
use crate::domain_index::{CONCURRENT_CALLS_MAX, in_rounds};

const NOT_WATCHED: StoreError =
    StoreError::unavailable("the cluster is about to begin recording the use of accounts");
const NOT_INDEXED: StoreError =
    StoreError::unavailable("the existing accounts are still being sorted into domains");

#[async_trait]
impl TenantAdministration for AccountRouter {
    async fn domain_add(&self, name: &DomainName, settings: DomainSettings) -> Result<(), StoreError> {
        let known = self.indexed_domain(name).await?;
        if known.as_ref().is_some_and(|known| known.settings.hosting != Hosting::Unclaimed) {
            return Err(DomainError::Exists.into());
        }
        if let Some(target) = &settings.alias_of {
            self.check_alias_target(target).await?;
        }
        let mut change = DomainChange::of_all(name.clone(), settings);
        if known.is_some() {
            self.check_no_foreign_aliases(name).await?;
            change.fields = DomainField::ALL.to_vec();
            let claim = DomainCommand::Create(change, u64::from_le_bytes(self.random()));
            self.propose_domain(name, claim).await?;
            return self.apply_current_policy(name).await?.try_for_each(|_| future::ok(())).await;
        }
        let attempt = u64::from_le_bytes(self.random());
        self.propose_domain(name, DomainCommand::Create(change, attempt)).await
    }

    async fn domain_list(&self) -> Result<Vec<Domain>, StoreError> {
        // Any name shows whether the index is complete.
        if let Some(any) = DomainName::parse("invalid") {
            self.indexed_domain(&any).await?;
        }
        self.all_domains().await
    }

    async fn domain_show(&self, name: &DomainName) -> Result<Domain, StoreError> {
        Ok(self.indexed_domain(name).await?.ok_or(DomainError::Missing)?)
    }

    async fn domain_set(
        &self,
        change: DomainChange,
    ) -> Result<BoxStream<Result<u64, StoreError>>, StoreError> {
        let domain = self.domain_show(&change.name).await?;
        let mut settings = domain.settings.clone();
        change.apply_to(&mut settings);
        let suspends = change.fields.contains(&DomainField::Suspended) && settings.is_suspended;
        // It has no accounts, so that would have no effect.
        if suspends && settings.alias_of.is_some() {
            return Err(DomainError::IsAlias.into());
        }
        if change.fields.contains(&DomainField::AliasOf)
            && let Some(target) = &change.settings.alias_of
        {
            if *target == domain.name {
                return Err(DomainError::IsAlias.into());
            }
            self.check_alias_target(target).await?;
            self.check_unused(&domain).await?;
        }
        self.configure(change).await
    }

    async fn domain_remove(&self, name: &DomainName) -> Result<(), StoreError> {
        self.check_unused(&self.domain_show(name).await?).await?;
        Box::pin(self.release_domain(name)).await?;
        self.propose_domain(name, DomainCommand::Remove).await
    }

    async fn domain_accounts(
        &self,
        name: &DomainName,
        page: AccountPage,
    ) -> Result<BoxStream<Result<AccountInfo, StoreError>>, StoreError> {
        self.list_members(name, false, page).await
    }

    async fn domain_removed_accounts(
        &self,
        name: &DomainName,
        page: AccountPage,
    ) -> Result<BoxStream<Result<AccountInfo, StoreError>>, StoreError> {
        let linked = self.list_links(name, LinkKind::Removed, page.after.map(Link::Removed)).await?;
        Ok(one_page(linked.map_ok(|(_, info)| info), page.limit))
    }

    async fn use_watch(&self) -> Result<UseWatch, StoreError> {
        let known = self.topology().and_then(|access| access.known().get());
        let since = known.and_then(|known| known.use_watched_since());
        Ok(UseWatch { since: since.ok_or(NOT_WATCHED)?, now: self.now() })
    }

    async fn domain_aliases(
        &self,
        name: &DomainName,
        after: Option<Address>,
        limit: Option<u64>,
    ) -> Result<BoxStream<Result<HeldAddress, StoreError>>, StoreError> {
        let linked = self.list_links(name, LinkKind::Alias, after.map(Link::Alias)).await?;
        let agent = self.agent;
        let aliases = linked.try_filter_map(move |(link, info)| {
            future::ok(match link {
                Link::Alias(alias) => Some(held_address(alias, &info, agent)),
                Link::Removed(_) => None,
            })
        });
        Ok(one_page(aliases, limit))
    }

    async fn address_show(&self, address: &Address) -> Result<HeldAddress, StoreError> {
        for spelling in Address::candidates(address.as_str()) {
            if let Some(info) = self.holder_of(&spelling).await? {
                return Ok(held_address(spelling, &info, self.agent));
            }
        }
        Err(Rejection::NoSuchAddress.into())
    }

    async fn acl_list(&self, account: &AccountSelector) -> Result<Vec<AclEntry>, StoreError> {
        let account = self.select(account).await?;
        self.at_leader(account, |node| async move { node.acl_entries(account).await }).await
    }

    async fn acl_set(&self, account: &AccountSelector, change: AclChange) -> Result<(), StoreError> {
        let account = self.select(account).await?;
        let is_deletion = change.rights == Some(Rights::NONE) && change.denied == Some(Rights::NONE);
        let listed = if is_deletion { self.listed_grantees(account, &change).await? } else { Vec::new() };
        let grantees = if listed.is_empty() {
            vec![self.grantee(change.to.as_ref()).await?.ok_or(Rejection::NoSuchAddress)?]
        } else {
            listed
        };
        for to in grantees {
            if to.account() == Some(account) {
                return Err(Rejection::NotPermitted.into());
            }
            self.replace_rights(account, to, change.clone()).await?;
        }
        Ok(())
    }

    async fn shared_account_add(&self, add: SharedAccountAdd) -> Result<AccountId, StoreError> {
        if add.members.is_empty() {
            return Err(Refusal::MemberNeeded.into());
        }
        let creation = Creation {
            address: add.address,
            access: Access::Members(add.members),
            limits: add.limits,
            login_rules: LoginRules::default(),
            idempotency_key: add.idempotency_key,
        };
        Box::pin(self.add_account(creation)).await
    }

    async fn member_list(&self, account: &AccountSelector) -> Result<Vec<MemberEntry>, StoreError> {
        self.member_entries(self.select(account).await?).await
    }

    async fn member_change(
        &self,
        account: &AccountSelector,
        added: Vec<Address>,
        removed: Vec<Address>,
    ) -> Result<(), StoreError> {
        Box::pin(self.change_account_members(account, &added, &removed)).await
    }

    async fn account_convert(
        &self,
        account: &AccountSelector,
        members: Vec<Address>,
    ) -> Result<Inventory, StoreError> {
        Box::pin(self.convert_account(account, &members)).await
    }
}

impl AccountRouter {
    /// Returns a domain once the index has all accounts. In a new cluster, that takes a moment.
    pub(crate) async fn indexed_domain(&self, name: &DomainName) -> Result<Option<Domain>, StoreError> {
        self.at_leader(name.id().slot(), |node| async move {
            let found = node.domain(name).await?;
            if found.is_complete { Ok(found.domain) } else { Err(NOT_INDEXED) }
        })
        .await
    }

    /// Lists the accounts of a domain, or else its team addresses.
    pub(crate) async fn list_members(
        &self,
        name: &DomainName,
        lists_teams: bool,
        page: AccountPage,
    ) -> Result<BoxStream<Result<AccountInfo, StoreError>>, StoreError> {
        self.domain_show(name).await?;
        let members = self
            .index_pages(name, page.after)
            .map_ok(move |page| {
                stream::iter(page.into_iter().filter(move |member| member.is_team == lists_teams)).map(Ok)
            })
            .try_flatten();
        let router = self.clone();
        let name = name.clone();
        let lookups = members.map_ok(move |member| {
            let router = router.clone();
            let name = name.clone();
            async move {
                let found = router.account_in(&name, member.account).await?;
                Ok(match found.filter(|(_, actual)| actual.is_team == lists_teams) {
                    Some((info, _)) => Some(router.with_current_targets(info).await),
                    None => None,
                })
            }
        });
        Ok(one_page(in_rounds(lookups).try_filter_map(future::ok), page.limit))
    }

    /// Returns the domains of all groups, ordered by name.
    pub(crate) async fn all_domains(&self) -> Result<Vec<Domain>, StoreError> {
        let mut domains: Vec<_> = self.domains_of_groups().try_collect().await?;
        domains.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(domains)
    }

    /// An unavailable group yields an error, and the others follow.
    pub(crate) fn domains_of_groups(&self) -> BoxStream<Result<Domain, StoreError>> {
        self.list_groups(Listing {
            subject: "domains",
            concurrency: CONCURRENT_CALLS_MAX,
            position: |domain: &Domain| (domain.name.id().slot(), domain.name.id()),
            list: Arc::new(|node, group| {
                Box::pin(async move { Ok(stream::iter(node.domains(group).await?).map(Ok).boxed()) })
            }),
        })
    }

    async fn check_alias_target(&self, target: &DomainName) -> Result<(), StoreError> {
        match self.domain_show(target).await?.settings.alias_of {
            Some(_) => Err(DomainError::IsAlias.into()),
            None => Ok(()),
        }
    }

    /// Fails if a domain has accounts, team addresses or alias domains.
    async fn check_unused(&self, domain: &Domain) -> Result<(), StoreError> {
        let name = &domain.name;
        let is_alias = |other: &Domain| other.settings.alias_of.as_ref() == Some(name);
        for lists_teams in [false, true] {
            let mut members = self.list_members(name, lists_teams, AccountPage::default()).await?;
            if members.try_next().await?.is_some() {
                return Err(DomainError::InUse.into());
            }
        }
        if self.all_domains().await?.iter().any(is_alias) {
            return Err(DomainError::InUse.into());
        }
        // Drops the entries that interrupted operations have left. Those that stay belong to one in progress.
        self.reconcile_domain(domain).await?;
        if self.domain_show(name).await?.has_accounts_or_teams() {
            Err(StoreError::unavailable(
                "an account of the domain has just changed; try again in five minutes",
            ))
        } else {
            Ok(())
        }
    }

    async fn configure(
        &self,
        change: DomainChange,
    ) -> Result<BoxStream<Result<u64, StoreError>>, StoreError> {
        let name = change.name.clone();
        self.propose_domain(&name, DomainCommand::Configure(change)).await?;
        self.apply_current_policy(&name).await
    }

    async fn apply_current_policy(
        &self,
        name: &DomainName,
    ) -> Result<BoxStream<Result<u64, StoreError>>, StoreError> {
        let domain = self.look_up_domain(name).await?.domain.ok_or(DomainError::Missing)?;
        Ok(self.apply_domain_policy(&domain))
    }

    /// Gives a domain its settings from a backup, unless it was configured in this cluster.
    pub async fn restore_domain(&self, saved: Domain) -> Result<(), StoreError> {
        let known = self.look_up_domain(&saved.name).await?.domain;
        let mut change = DomainChange::of_all(saved.name, saved.settings);
        match known {
            Some(known) if known.settings.hosting == Hosting::Unclaimed => {
                change.fields = DomainField::ALL.to_vec()
            }
            Some(known) if known.configured.is_some() => return Ok(()),
            // It has an administrator's accounts here.
            Some(_) if change.settings.hosting == Hosting::Unclaimed => change.settings.hosting = Hosting::On,
            Some(_) | None => {}
        }
        self.configure(change).await?.try_for_each(|_| future::ok(())).await
    }

    /// Resolves an ACL identifier; `None` if nobody has the address.
    pub(crate) async fn grantee(&self, address: Option<&Address>) -> Result<Option<Grantee>, StoreError> {
        let Some(address) = address else {
            return Ok(Some(Grantee::Anyone));
        };
        Ok(match self.record_named(address.as_str()).await? {
            Some(record) => Some(Grantee::Account { account: record.account, address: address.clone() }),
            None => Grantee::for_wildcard(address),
        })
    }

    /// Returns the accounts that an ACL lists under the address of a change. One that is gone or beyond a border no longer has it.
    async fn listed_grantees(
        &self,
        owner: AccountId,
        change: &AclChange,
    ) -> Result<Vec<Grantee>, StoreError> {
        let Some(address) = change.to.as_ref().filter(|to| Grantee::for_wildcard(to).is_none()) else {
            return Ok(Vec::new());
        };
        let spellings = Address::candidates(address.as_str());
        let mut grantees = Vec::new();
        for entry in self.acl_list(&AccountSelector::Id(owner)).await? {
            if let Some(address) = entry.to
                && entry.mailbox == change.mailbox
                && spellings.contains(&address)
            {
                // The previous release tells no ID, and drops the entry under this address in a change for any other account.
                let account = entry.account.unwrap_or_else(|| AccountId(self.random()));
                grantees.push(Grantee::Account { account, address });
            }
        }
        Ok(grantees)
    }

    /// Replaces the rights and the negative rights of a grantee, as far as the change has them.
    pub(crate) async fn replace_rights(
        &self,
        account: AccountId,
        to: Grantee,
        change: AclChange,
    ) -> Result<(), StoreError> {
        for (denied, added) in [(false, change.rights), (true, change.denied)] {
            let Some(added) = added else { continue };
            let grant = MailboxCommand::Grant(GrantChange {
                mailbox: change.mailbox.clone(),
                to: to.clone(),
                denied,
                removed: Rights::ALL,
                added,
            });
            self.propose(Subject::Account(account), Command::Mailbox(grant)).await?;
        }
        Ok(())
    }
}

/// Only the site sees a former account. Its last address may be in a domain that has another customer now.
fn held_address(address: Address, info: &AccountInfo, agent: Agent) -> HeldAddress {
    let mut held = HeldAddress::new(address, info);
    if agent != Agent::Site && info.account.marks.has(AccountMarks::FORMER) {
        held.holder = None;
    }
    held
}

/// Ends a list at its limit, or with its first error: a page with a gap would make the next one skip items.
fn one_page<T: Send + 'static>(
    items: impl Stream<Item = Result<T, StoreError>> + Send + 'static,
    limit: Option<u64>,
) -> BoxStream<Result<T, StoreError>> {
    let until_error = items.scan(false, |has_failed, item| {
        let has_failed_before = std::mem::replace(has_failed, item.is_err());
        future::ready((!has_failed_before).then_some(item))
    });
    let limit = limit.and_then(|limit| usize::try_from(limit).ok());
    until_error.take(limit.unwrap_or(usize::MAX)).boxed()
}
