//! Keeps the [links](mailstore::links) of a domain in step with the accounts.

use futures::stream::try_unfold;
use futures::{StreamExt, TryStreamExt, future, stream};
use mailstore::StoreError;
use mailstore::address::{Address, AddressState};
use mailstore::domain::{DomainCommand, DomainError, DomainName};
use mailstore::links::{Link, LinkChange, LinkKey, LinkKind};
use mailstore::ports::BoxStream;
use mailstore::query::AccountInfo;

use crate::AccountRouter;
use crate::domain_index::{CONCURRENT_CALLS_MAX, OPERATION_TIME_MAX, in_rounds};

/// Links that are read at once.
const PAGE_LINKS: u32 = 256;

const NOT_INDEXED: StoreError =
    StoreError::unavailable("the existing aliases and removed accounts are still being sorted into domains");

impl AccountRouter {
    /// Adds a link to the domain of an address, if that domain exists.
    pub(crate) async fn link(&self, address: &Address, link: Link) -> Result<(), StoreError> {
        match DomainName::of(address) {
            Some(name) => self.change_links(&name, vec![link], Vec::new()).await,
            None => Ok(()),
        }
    }

    async fn change_links(
        &self,
        name: &DomainName,
        added: Vec<Link>,
        dropped: Vec<Link>,
    ) -> Result<(), StoreError> {
        if added.iter().any(|link| link.kind() == LinkKind::Alias) {
            // Its first customer must learn of the alias.
            self.note_domain(Some(name.clone())).await?;
        }
        if self.look_up_domain(name).await?.domain.is_none() {
            return Ok(());
        }
        let unchanged_since = self.now().before(OPERATION_TIME_MAX);
        let change = LinkChange { added, dropped, unchanged_since };
        Box::pin(self.propose_domain(name, DomainCommand::ChangeLinks(change))).await
    }

    /// Adds the links of an account that its domains lack, as in old data. It costs one call for each link.
    pub async fn reconcile_links_of(&self, info: &AccountInfo) -> Result<(), StoreError> {
        for (name, link) in Link::all_of(info).collect::<Vec<_>>() {
            self.reconcile_link(name, link).await?;
        }
        Ok(())
    }

    pub(crate) async fn reconcile_link(&self, name: DomainName, link: Link) -> Result<(), StoreError> {
        let before = u128::from_be_bytes(link.key().0).checked_sub(1);
        let after = before.map(|key| LinkKey(key.to_be_bytes()));
        let domain = &name;
        let kind = link.kind();
        let page = self.at_leader(name.id().slot(), |node| async move {
            node.domain_links(domain, kind, after, 1).await
        });
        if page.await?.first() != Some(&link) {
            self.change_links(&name, vec![link], Vec::new()).await?;
        }
        Ok(())
    }

    /// Adds the links of all accounts.
    pub async fn link_all_accounts(&self) -> Result<(), StoreError> {
        let link = |info| async move { self.reconcile_links_of(&info).await };
        self.accounts_and_teams().try_for_each_concurrent(CONCURRENT_CALLS_MAX, link).await
    }

    /// Drops the links of a domain that no account needs any more.
    pub async fn drop_stale_links(&self, name: &DomainName) -> Result<(), StoreError> {
        for kind in [LinkKind::Alias, LinkKind::Removed] {
            let mut links = self.checked_links(name, kind, None);
            while let Some((link, holder)) = links.try_next().await? {
                if holder.is_none() {
                    self.change_links(name, Vec::new(), vec![link]).await?;
                }
            }
        }
        Ok(())
    }

    /// Lists the valid links of one kind with their accounts, once the index has all.
    pub(crate) async fn list_links(
        &self,
        name: &DomainName,
        kind: LinkKind,
        after: Option<Link>,
    ) -> Result<BoxStream<Result<(Link, AccountInfo), StoreError>>, StoreError> {
        let found = self.at_leader(name.id().slot(), |node| async move {
            let found = node.domain(name).await?;
            if found.has_links { Ok(found.domain) } else { Err(NOT_INDEXED) }
        });
        found.await?.ok_or(DomainError::Missing)?;
        let links = self.checked_links(name, kind, after);
        Ok(links.try_filter_map(|(link, holder)| future::ok(holder.map(|info| (link, info)))).boxed())
    }

    /// Reads the links of one kind, each with its account unless it is stale.
    fn checked_links(
        &self,
        name: &DomainName,
        kind: LinkKind,
        after: Option<Link>,
    ) -> BoxStream<Result<(Link, Option<AccountInfo>), StoreError>> {
        let first = (self.clone(), name.clone(), Some(after.map(|link| link.key())));
        let pages = try_unfold(first, move |(router, name, position)| async move {
            let (Some(after), domain) = (position, &name) else {
                return Ok::<_, StoreError>(None);
            };
            let page = router.at_leader(name.id().slot(), |node| async move {
                node.domain_links(domain, kind, after, PAGE_LINKS).await
            });
            let page = page.await?;
            let next = page.get(PAGE_LINKS as usize - 1).map(|last| Some(last.key()));
            Ok(Some((stream::iter(page).map(Ok), (router, name, next))))
        });
        let router = self.clone();
        let name = name.clone();
        let checks = pages.try_flatten().map_ok(move |link: Link| {
            let router = router.clone();
            let name = name.clone();
            async move {
                let holder = match &link {
                    Link::Alias(alias) => router.holder_of(alias).await?,
                    Link::Removed(account) => router.existing_account(*account).await?,
                };
                let needs_it = |info: &AccountInfo| {
                    !router.is_past_retention(&info.account)
                        && Link::all_of(info).any(|(domain, own)| domain == name && own == link)
                };
                let holder = holder.filter(needs_it);
                Ok((link, holder))
            }
        });
        in_rounds(checks).boxed()
    }

    /// Returns the account that keeps others from taking an address.
    pub(crate) async fn holder_of(&self, address: &Address) -> Result<Option<AccountInfo>, StoreError> {
        match self.address_record(address).await? {
            Some(record) if record.state != AddressState::Reserved => {
                Ok(self.record_owner(&record).await?.filter(|info| !self.is_past_retention(&info.account)))
            }
            _ => Ok(None),
        }
    }
}
