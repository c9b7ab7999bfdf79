//! Administration of team addresses, forwards and vacation replies. [`AccountInfo::forwarding`] shows them.

use super::declare::port;
pub use super::{AccountPage, AccountSelector, BoxStream};
pub use crate::address::Address;
pub use crate::domain::DomainName;
pub use crate::error::StoreError;
pub use crate::forwarding::{Forward, TargetChange, Targets, Vacation};
pub use crate::ids::AccountId;
pub use crate::query::AccountInfo;

port! {
    pub macro forwarding_calls in forwarding;

    /// Administrative operations on what addresses do with their mail.
    pub trait ForwardingAdministration: Send + Sync {
        /// Creates a team address.
        ///
        /// # Errors
        /// [`Rejection::AddressTaken`](crate::Rejection::AddressTaken), [`Rejection::Forwarding`](crate::Rejection::Forwarding),
        /// a rejection of its domain, or a storage error.
        async fn team_add(&self, address: Address, targets: Targets) -> Result<AccountId, StoreError>;

        /// Changes the targets of a team address. Mail that it has accepted goes to the earlier ones.
        ///
        /// # Errors
        /// [`Rejection::Forwarding`](crate::Rejection::Forwarding), or as [`account_show`](super::Administration::account_show).
        async fn team_change(&self, team: &AccountSelector, change: TargetChange) -> Result<(), StoreError>;

        /// Removes a team address. Mail that it has accepted is still passed on.
        ///
        /// # Errors
        /// As [`team_change`](Self::team_change).
        async fn team_remove(&self, team: &AccountSelector) -> Result<(), StoreError>;

        /// Turns a team address into an account with the same ID and aliases. Its targets become [members](crate::members), and
        /// those that cannot become its forward.
        ///
        /// # Errors
        /// [`StoreError::Refused`] if a target is pending or none can be a member, [`Rejection::Members`](crate::Rejection::Members), a
        /// rejection of its domain, or as [`team_change`](Self::team_change).
        async fn team_convert(&self, team: &AccountSelector) -> Result<(), StoreError>;

        /// Lists the team addresses of a domain, ordered by id.
        ///
        /// # Errors
        /// As [`domain_accounts`](super::TenantAdministration::domain_accounts).
        async fn domain_teams(&self, name: &DomainName, page: AccountPage)
            -> Result<BoxStream<Result<AccountInfo, StoreError>>, StoreError>;

        /// Replaces the forward of an account.
        ///
        /// # Errors
        /// As [`team_change`](Self::team_change).
        async fn forward_set(&self, account: &AccountSelector, forward: Forward) -> Result<(), StoreError>;

        /// Adds and removes targets of an account's forward, and leaves the others as they are.
        ///
        /// # Errors
        /// As [`team_change`](Self::team_change).
        async fn forward_change(
            &self, account: &AccountSelector, change: TargetChange, keeps_copy: Option<bool>
        ) -> Result<(), StoreError>;

        /// Replaces or removes the vacation reply of an account. The caller has [checked](Vacation::checked) it.
        ///
        /// # Errors
        /// As [`team_change`](Self::team_change).
        async fn vacation_set(&self, account: &AccountSelector, vacation: Option<Vacation>) -> Result<(), StoreError>;
    }
}
