//! The [members](mailstore::members) of an account, and the conversion of a team address into an account that has some.

use futures::future::try_join_all;
use mailstore::account::Account;
use mailstore::address::{Address, AddressRecord, AddressState};
use mailstore::border::{AccountMarks, BorderError};
use mailstore::command::AccountCommand;
use mailstore::domain::{DomainIndexCheck, DomainIndexEntry, DomainName};
use mailstore::forwarding::ForwardingError;
use mailstore::limits::MEMBERS_MAX;
use mailstore::members::{Conversion, MemberEntry, MemberState, Members, MembersCommand, MembersError};
use mailstore::ports::AccountSelector;
use mailstore::query::AccountInfo;
use mailstore::target::{Binding, BoundTargets};
use mailstore::{AccountId, Refusal, Rejection, StoreError};

use crate::AccountRouter;
use crate::addresses::is_removed;
use crate::source_aliases::Confirmation;
use crate::targets::{FoundTarget, NO_LOOKUP, Reach};

/// What a target of a team address becomes in its conversion.
enum Successor {
    Member(AccountId, Address),
    Forward,
    /// The target gets no mail today.
    Nothing,
}

impl AccountRouter {
    pub(crate) async fn member_entries(&self, account: AccountId) -> Result<Vec<MemberEntry>, StoreError> {
        self.at_leader(account, |node| async move { node.member_entries(account).await }).await
    }

    pub(crate) async fn change_account_members(
        &self,
        account: &AccountSelector,
        added: &[Address],
        removed: &[Address],
    ) -> Result<(), StoreError> {
        let owner = self.stored_account(account).await?.account;
        if owner.is_team() {
            return Err(ForwardingError::IsTeam.into());
        }
        if added.is_empty() && removed.is_empty() {
            return Ok(());
        }
        let added = self.bind_members(&owner.address, added).await?;
        let entries = self.member_entries(owner.id).await?;
        let mut removed = self.leaving_members(&entries, removed).await?;
        for entry in entries.into_iter().filter(|entry| is_displaced(entry, &added)) {
            tracing::info!(account = %owner.id, member = %entry.account, "the next holder of an inactive member's address replaces them");
            removed.insert(entry.account, entry.address);
        }
        let change = MembersCommand::Change { added, removed };
        self.propose_account(owner.id, AccountCommand::Members(change)).await.map(drop)
    }

    /// Returns the accounts that have these addresses. An address without one is refused, because its first holder would get all
    /// past mail.
    pub(crate) async fn bind_members(
        &self,
        owner: &Address,
        addresses: &[Address],
    ) -> Result<Members, StoreError> {
        if addresses.len() > MEMBERS_MAX {
            return Err(MembersError::TooMany.into());
        }
        let members = addresses.iter().map(|address| self.bind_member(owner, address));
        Ok(try_join_all(members).await?.into_iter().collect())
    }

    async fn bind_member(
        &self,
        owner: &Address,
        address: &Address,
    ) -> Result<(AccountId, Address), StoreError> {
        let domain = DomainName::of(owner);
        // The refusal is the same whatever exists in another domain.
        let holder =
            if DomainName::of(address) == domain { Box::pin(self.user_at(address)).await? } else { None };
        let info = match holder {
            Some(holder) => self.existing_account(holder).await?,
            None => None,
        };
        let is_eligible = |member: &Account| {
            DomainName::of(&member.address) == domain
                && member.address != *owner
                && !member.is_team()
                && !is_removed(member)
        };
        match info.map(|info| info.account).filter(is_eligible) {
            Some(member) => Ok((member.id, member.address)),
            None => Err(Refusal::IneligibleMember { address: address.as_str().into() }.into()),
        }
    }

    /// Returns the account of the user who has an address, and creates it for a user whom only an identity source knows.
    async fn user_at(&self, address: &Address) -> Result<Option<AccountId>, StoreError> {
        if let Some(account) = self.address_holder(address).await? {
            let record = AddressRecord { address: address.clone(), account, state: AddressState::Active };
            let holder = match self.confirm(&record).await? {
                Confirmation::Holder(holder) => Some(holder),
                Confirmation::Released => self.address_holder(address).await?,
            };
            if holder.is_some() {
                return Ok(holder);
            }
        }
        // A user whom the old server still serves sees no shared mailbox.
        if self.backends().default_backends.of(address).is_some() {
            return Ok(None);
        }
        let created =
            self.at_leader(address.slot(), |node| async move { node.auto_provision(address).await });
        Ok(created.await?.map(|record| record.account))
    }

    /// Returns the members who are listed under these addresses, or else have them. The former needs no answer from their groups.
    /// Any other address is refused, since a typing error would leave somebody with the mail.
    async fn leaving_members(
        &self,
        entries: &[MemberEntry],
        addresses: &[Address],
    ) -> Result<Members, StoreError> {
        if addresses.len() > MEMBERS_MAX {
            return Err(MembersError::TooMany.into());
        }
        let mut leaving = Members::new();
        for address in addresses {
            let spellings = Address::candidates(address.as_str());
            let mut named: Vec<_> =
                entries.iter().filter(|entry| spellings.contains(&entry.address)).collect();
            if named.is_empty() {
                let holder = self.address_holder(address).await?;
                let entry = entries.iter().find(|entry| Some(entry.account) == holder);
                named.push(entry.ok_or_else(|| Refusal::NotAMember { address: address.as_str().into() })?);
            }
            leaving.extend(named.into_iter().map(|entry| (entry.account, entry.address.clone())));
        }
        Ok(leaving)
    }

    pub(crate) async fn convert_team(&self, team: &AccountInfo) -> Result<(), StoreError> {
        let account = &team.account;
        if is_removed(account) {
            return Err(Rejection::AccountNotActive.into());
        }
        if account.marks.has(AccountMarks::TEAM_FROM_SOURCE) {
            return Err(BorderError::SetBySource.into());
        }
        let conversion = self.plan_conversion(team).await?;
        let storage_bytes = conversion.limits.covering(&account.usage).storage_bytes;
        let entry = DomainIndexEntry::new(account.id, &account.address, storage_bytes, false);
        self.admit(&account.address, entry, DomainIndexCheck::Conversion).await?;
        let convert = AccountCommand::Members(MembersCommand::Convert(Box::new(conversion)));
        let converted = self.propose_account(account.id, convert).await;
        // After a refusal, the domain counts it as a team address again.
        self.settle_index_entry(account.id, &account.address).await?;
        match converted {
            Err(StoreError::Rejected(Rejection::DecisionConflict)) => {
                Err(StoreError::unavailable("the targets have changed meanwhile; try again"))
            }
            converted => converted.map(drop),
        }
    }

    async fn plan_conversion(&self, team: &AccountInfo) -> Result<Conversion, StoreError> {
        let owner = &team.account;
        let mut conversion = Conversion {
            targets: BoundTargets::new(),
            members: Members::new(),
            forward: BoundTargets::new(),
            limits: self.default_limits(&owner.address).await?,
            mailboxes: self.account_defaults().mailboxes.clone(),
        };
        // This also stores the bindings that it finds, so they are what the command must expect.
        for found in self.look_up_targets(owner, &team.forwarding.forward.targets).await {
            match self.successor(owner, &found).await? {
                Successor::Member(account, login) => conversion.members.extend([(account, login)]),
                Successor::Forward => conversion.forward.extend([found.target.clone()]),
                Successor::Nothing => {}
            }
            conversion.targets.insert(found.target);
        }
        if conversion.members.is_empty() {
            return Err(Refusal::NoReader.into());
        }
        Ok(conversion)
    }

    async fn successor(&self, owner: &Account, found: &FoundTarget) -> Result<Successor, StoreError> {
        let FoundTarget { target, reach } = found;
        let account = match (reach, &target.binding) {
            (Reach::Unknown, _) => return Err(NO_LOOKUP),
            (_, Binding::Pending) | (Reach::Nobody | Reach::Account(_), Binding::Elsewhere) => {
                return Err(Refusal::PendingTarget { address: target.address.to_string().into() }.into());
            }
            (Reach::Nobody, _) => return Ok(Successor::Nothing),
            (Reach::Elsewhere, _) => return Ok(Successor::Forward),
            (Reach::Member(account, _) | Reach::Account(account), _) => *account,
        };
        let holder = self.existing_account(account).await?.ok_or(NO_LOOKUP)?.account;
        // A user whom the old server still serves sees no shared mailbox.
        if holder.is_team()
            || DomainName::of(&holder.address) != DomainName::of(&owner.address)
            || holder.active_backend(self.now())?.is_some()
        {
            return Ok(Successor::Forward);
        }
        match reach {
            Reach::Member(..) => Ok(Successor::Member(holder.id, holder.address)),
            Reach::Account(_) | Reach::Elsewhere | Reach::Unknown | Reach::Nobody => Err(NO_LOOKUP),
        }
    }
}

/// Returns whether a blocked or removed member is listed under the address of a new one. A removal could not tell them apart.
fn is_displaced(entry: &MemberEntry, added: &Members) -> bool {
    matches!(entry.state, MemberState::Blocked | MemberState::Removed)
        && added.values().any(|address| *address == entry.address)
}
