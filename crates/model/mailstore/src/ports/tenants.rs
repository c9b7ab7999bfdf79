//! Administration of domains and of mailbox rights.

use super::declare::port;
pub use super::{AccountSelector, BoxStream};
use crate::account::QuotaLimits;
pub use crate::account_lists::{AccountList, AddressPage, DomainList, ListQuery, NamedAccount, Survey};
pub use crate::address::Address;
pub use crate::border::SourceValues;
pub use crate::domain::{Domain, DomainChange, DomainName, DomainSettings};
pub use crate::domain::{DomainIndexEntry, DomainLookup};
pub use crate::error::StoreError;
pub use crate::ids::{AccountId, GroupId};
pub use crate::last_use::UseWatch;
pub use crate::links::HeldAddress;
pub use crate::links::{Link, LinkKey, LinkKind};
pub use crate::members::MemberEntry;
pub use crate::name::MailboxName;
pub use crate::query::AccountInfo;
pub use crate::rights::Rights;
pub use crate::support::Inventory;
pub use crate::time::Timestamp;

/// A part of the accounts of a domain, which are ordered by id.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct AccountPage {
    /// The last account of the previous page.
    pub after: Option<AccountId>,
    /// Maximum number of accounts; `None` for all.
    pub limit: Option<u64>,
}

/// An ACL entry as shown to administrators.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AclEntry {
    /// The mailbox.
    pub mailbox: MailboxName,
    /// The grantee's address or `*@domain`; `None` for `anyone`.
    pub to: Option<Address>,
    /// The grantee, if it is one account. `to` is its present address, or beyond a border the one that it had.
    pub account: Option<AccountId>,
    /// The rights granted.
    pub rights: Rights,
    /// The negative rights.
    pub denied: Rights,
    /// Whether a sharing policy keeps the entry from having any effect.
    pub is_blocked: bool,
}

/// An administrator's change to an ACL entry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AclChange {
    /// The mailbox.
    pub mailbox: MailboxName,
    /// The grantee, as in [`AclEntry::to`].
    pub to: Option<Address>,
    /// Replaces the rights granted.
    pub rights: Option<Rights>,
    /// Replaces the negative rights.
    pub denied: Option<Rights>,
}

/// A new account that has members and no password.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SharedAccountAdd {
    /// The account's address.
    pub address: Address,
    /// The addresses of the account's members, of whom it needs at least one.
    pub members: Vec<Address>,
    /// The quota limits; `None` uses the defaults of the domain and the site.
    pub limits: Option<QuotaLimits>,
    /// As in [`AccountAdd`](super::AccountAdd).
    pub idempotency_key: Option<String>,
}

port! {
    pub macro tenant_calls in tenants;

    /// Administrative operations on domains and mailbox rights. Those on domains are unavailable until the existing
    /// accounts are indexed.
    pub trait TenantAdministration: Send + Sync {
        /// Creates a domain.
        ///
        /// # Errors
        /// [`Rejection::Domain`](crate::Rejection::Domain), or a storage error.
        async fn domain_add(&self, name: &DomainName, settings: DomainSettings) -> Result<(), StoreError>;

        /// Lists all domains, ordered by name.
        async fn domain_list(&self) -> Result<Vec<Domain>, StoreError>;

        /// Returns one domain.
        ///
        /// # Errors
        /// As [`domain_add`](Self::domain_add).
        async fn domain_show(&self, name: &DomainName) -> Result<Domain, StoreError>;

        /// Changes settings of a domain. If its policy has changed, the stream applies that to the accounts and yields how many each step
        /// covered. What it leaves undone is completed by the next call, or in the background.
        ///
        /// # Errors
        /// As [`domain_add`](Self::domain_add).
        async fn domain_set(&self, change: DomainChange) -> Result<BoxStream<Result<u64, StoreError>>, StoreError>;

        /// Removes a domain that has neither accounts nor alias domains.
        ///
        /// # Errors
        /// As [`domain_add`](Self::domain_add).
        async fn domain_remove(&self, name: &DomainName) -> Result<(), StoreError>;

        /// Lists accounts of a domain, except removed ones and team addresses. The cost does not depend on other domains.
        ///
        /// # Errors
        /// As [`domain_add`](Self::domain_add). The stream ends with an error at the first unavailable group.
        async fn domain_accounts(&self, name: &DomainName, page: AccountPage)
            -> Result<BoxStream<Result<AccountInfo, StoreError>>, StoreError>;

        /// Lists the accounts of a domain that are removed and can still be restored, ordered by id.
        ///
        /// # Errors
        /// As [`domain_accounts`](Self::domain_accounts).
        async fn domain_removed_accounts(&self, name: &DomainName, page: AccountPage)
            -> Result<BoxStream<Result<AccountInfo, StoreError>>, StoreError>;

        /// Returns since when the [use](crate::last_use) of accounts is recorded.
        ///
        /// # Errors
        /// [`StoreError::Unavailable`] if the recording has not begun.
        async fn use_watch(&self) -> Result<UseWatch, StoreError>;

        /// Lists up to `limit` aliases in a domain, whichever accounts have them. The order is fixed, but means nothing.
        ///
        /// # Errors
        /// As [`domain_accounts`](Self::domain_accounts).
        async fn domain_aliases(&self, name: &DomainName, after: Option<Address>, limit: Option<u64>)
            -> Result<BoxStream<Result<HeldAddress, StoreError>>, StoreError>;

        /// Returns who has an address. A subaddress, a catch-all or an alias domain holds none.
        ///
        /// # Errors
        /// [`Rejection::NoSuchAddress`](crate::Rejection::NoSuchAddress) if it is free, or a storage error.
        async fn address_show(&self, address: &Address) -> Result<HeldAddress, StoreError>;

        /// Lists the ACL entries of an account's mailboxes.
        ///
        /// # Errors
        /// As [`account_show`](super::Administration::account_show).
        async fn acl_list(&self, account: &AccountSelector) -> Result<Vec<AclEntry>, StoreError>;

        /// Changes an ACL entry, whatever the sharing policies say.
        ///
        /// # Errors
        /// [`Rejection::NoSuchAddress`](crate::Rejection::NoSuchAddress) for an unknown grantee,
        /// [`Rejection::NotPermitted`](crate::Rejection::NotPermitted) for the owner, another rejection, or a storage error.
        async fn acl_set(&self, account: &AccountSelector, change: AclChange) -> Result<(), StoreError>;

        /// Creates an account that has members and no password.
        ///
        /// # Errors
        /// As [`account_add`](super::Administration::account_add) and [`member_change`](Self::member_change).
        async fn shared_account_add(&self, add: SharedAccountAdd) -> Result<AccountId, StoreError>;

        /// Lists the members of an account, ordered by address.
        ///
        /// # Errors
        /// As [`account_show`](super::Administration::account_show).
        async fn member_list(&self, account: &AccountSelector) -> Result<Vec<MemberEntry>, StoreError>;

        /// Removes some members of an account, and then adds some. Removing somebody who is no member changes nothing.
        ///
        /// # Errors
        /// [`StoreError::Refused`] if an added address is not that of another account in the same domain,
        /// [`Rejection::Members`](crate::Rejection::Members), or as [`account_show`](super::Administration::account_show).
        async fn member_change(&self, account: &AccountSelector, added: Vec<Address>, removed: Vec<Address>) -> Result<(), StoreError>;

        /// Turns a user's account into a shared one: adds members, removes its login, and disables its inventory, which it returns.
        /// An interrupted call can be repeated.
        ///
        /// # Errors
        /// As [`member_change`](Self::member_change).
        async fn account_convert(&self, account: &AccountSelector, members: Vec<Address>) -> Result<Inventory, StoreError>;
    }
}

port! {
    pub macro account_list_calls in tenants;

    /// The [ordered lists](crate::account_lists) of a domain's accounts. Only the REST API offers them. The cost of a call does not depend
    /// on the size of the domain.
    pub trait AccountLists: Send + Sync {
        /// Returns one page; `None` until the domain has the index or survey that it needs.
        ///
        /// # Errors
        /// [`Rejection::Domain`](crate::Rejection::Domain), [`StoreError::Refused`] for an invalid cursor, or a storage error.
        async fn account_page(&self, name: &DomainName, query: &ListQuery) -> Result<Option<AccountList>, StoreError>;

        /// Returns a domain's totals and rankings; `None` until a large domain has been scanned.
        ///
        /// # Errors
        /// [`Rejection::Domain`](crate::Rejection::Domain), or a storage error.
        async fn domain_summary(&self, name: &DomainName) -> Result<Option<Survey>, StoreError>;

        /// Lists the domains of the groups that respond within a few seconds.
        ///
        /// # Errors
        /// If the domains are still being indexed, or a storage error other than an outage.
        async fn reachable_domains(&self) -> Result<DomainList, StoreError>;
    }
}

port! {
    pub macro node_tenant_calls in tenants;

    /// Domains and mailbox rights at one node, for the groups that it leads.
    pub trait NodeTenants: Send + Sync {
        /// Looks up a domain. Unlike the other calls, this one is open to every role.
        async fn domain(&self, name: &DomainName) -> Result<DomainLookup, StoreError>;

        /// Lists the domains of a group.
        ///
        /// # Errors
        /// If the node is unavailable.
        async fn domains(&self, group: GroupId) -> Result<Vec<Domain>, StoreError>;

        /// Returns up to `limit` entries of a domain's index, from the account `first` on.
        async fn domain_members(&self, name: &DomainName, first: AccountId, limit: u32) -> Result<Vec<DomainIndexEntry>, StoreError>;

        /// Returns up to `limit` of a domain's links of one kind.
        async fn domain_links(
            &self,
            name: &DomainName,
            kind: LinkKind,
            after: Option<LinkKey>,
            limit: u32,
        ) -> Result<Vec<Link>, StoreError>;

        /// Returns up to `limit` entries of a domain's index of addresses that follow `after`.
        async fn domain_addresses(&self, name: &DomainName, after: &NamedAccount, limit: u32) -> Result<AddressPage, StoreError>;

        /// Returns a domain's last survey, if it has one.
        async fn domain_survey(&self, name: &DomainName) -> Result<Option<Survey>, StoreError>;

        /// Lists the ACL entries of an account's mailboxes.
        async fn acl_entries(&self, account: AccountId) -> Result<Vec<AclEntry>, StoreError>;

        /// Returns the accounts of a group that name a domain without being its members: by an alias, by a grant, or as removed accounts.
        /// It reads the whole group.
        async fn accounts_naming(&self, group: GroupId, name: &DomainName) -> Result<Vec<AccountId>, StoreError>;

        /// Returns what an identity source determines for an account.
        async fn source_values(&self, account: AccountId) -> Result<SourceValues, StoreError>;

        /// Lists the members of an account, ordered by address.
        ///
        /// # Errors
        /// [`Rejection::NoSuchAccount`](crate::Rejection::NoSuchAccount), or if the node is unavailable.
        async fn member_entries(&self, account: AccountId) -> Result<Vec<MemberEntry>, StoreError>;

        /// Returns when an address record was last written, or `None` if the address is free.
        async fn address_changed_at(&self, address: &Address) -> Result<Option<Timestamp>, StoreError>;

        /// Records that staff have set an account's forward, so that it takes mail even if its owner has left the identity source.
        async fn note_staff_forward(&self, account: AccountId) -> Result<(), StoreError>;

        /// Returns whether an identity source may still give a renamed account's former address to its owner.
        async fn source_keeps_address(&self, account: AccountId, address: &Address) -> Result<bool, StoreError>;
    }
}
