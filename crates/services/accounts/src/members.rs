//! The [members](mailstore::members) of an account, and the conversion of a team address or a user's account into one that has some.

use std::collections::BTreeSet;

use futures::future::try_join_all;
use mailstore::account::{Account, AccountState, Credentials};
use mailstore::address::{Address, AddressRecord, AddressState};
use mailstore::border::{AccountMarks, Agent, BorderError};
use mailstore::command::AccountCommand;
use mailstore::domain::{DomainIndexCheck, DomainIndexEntry, DomainName};
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::forwarding::ForwardingError;
use mailstore::limits::MEMBERS_MAX;
use mailstore::login_method::LoginMethod;
use mailstore::members::{
    Conversion, MemberEntry, MemberState, Members, MembersCommand, MembersError, SentMail,
};
use mailstore::ports::{AccountSelector, RecipientRefusal};
use mailstore::query::AccountInfo;
use mailstore::support::{
    Actor, Attribution, HistoryItem, HistoryKind, Inventory, InventoryKind, Party, SupportCommand, clipped,
};
use mailstore::target::{Binding, BoundTargets};
use mailstore::{AccountId, Refusal, Rejection, Reply, StoreError};
use topology::FeatureLevel;

use crate::AccountRouter;
use crate::addresses::is_removed;
use crate::recipients::Purpose;
use crate::source_aliases::Confirmation;
use crate::targets::{FoundTarget, NO_LOOKUP, Reach};

/// What a target of a team address becomes in its conversion.
enum Successor {
    Member(AccountId, Address),
    /// A user whose mail reaches others too, or who cannot open a shared folder now.
    MemberAndForward(AccountId, Address),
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
        let AccountInfo { account: owner, members: stored, .. } = self.stored_account(account).await?;
        if owner.is_team() {
            return Err(ForwardingError::IsTeam.into());
        }
        if added.is_empty() && removed.is_empty() {
            return Ok(());
        }
        let added = self.bind_members(&owner.address, added).await?;
        let mut entries = self.member_entries(owner.id).await?;
        // A purged member is not listed, and may still be stored.
        for (account, address) in stored {
            if entries.iter().all(|entry| entry.account != account) {
                entries.push(MemberEntry { account, address, state: MemberState::Removed });
            }
        }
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

    /// Refuses a setting of logins for an account that has none.
    pub(crate) async fn check_has_login(&self, account: &AccountSelector) -> Result<(), StoreError> {
        if self.stored_account(account).await?.account.is_shared() {
            return Err(Refusal::SharedAccount.into());
        }
        Ok(())
    }

    /// Turns a user's account into a shared one. What they have set up ends as in securing, because it could pass the mail on to them.
    pub(crate) async fn convert_account(
        &self,
        account: &AccountSelector,
        members: &[Address],
    ) -> Result<Inventory, StoreError> {
        let AccountInfo { account, members: present, is_from_source, .. } =
            self.stored_account(account).await?;
        if is_from_source && self.agent != Agent::Site {
            return Err(BorderError::SetBySource.into());
        }
        if account.active_backend(self.now())?.is_some() {
            return Err(Refusal::NotServedHere.into());
        }
        if members.is_empty() && present.is_empty() {
            return Err(Refusal::MemberNeeded.into());
        }
        self.change_account_members(&AccountSelector::Id(account.id), members, &[]).await?;
        let credentials = Credentials::from(LoginMethod::MembersOnly);
        if is_from_source {
            // Securing leaves the link to a source alone.
            self.propose_account(account.id, AccountCommand::SetCredentials(credentials.clone())).await?;
        }
        let secure = SupportCommand::Secure { credentials: Some(credentials), is_temporary: false };
        match self.propose_support(account.id, secure).await? {
            Reply::Secured(ended) => {
                tracing::info!(account = %account.id, "converted a user's account into a shared one");
                Ok(self.visible_inventory(ended))
            }
            other => Err(StoreError::Internal(format!("unexpected reply to securing an account: {other:?}"))),
        }
    }

    /// See [`record_sending`](mailstore::ports::MtaDirectory::record_sending).
    pub(crate) async fn record_member_sending(
        &self,
        login: &Address,
        mail: &SentMail,
    ) -> Result<(), StoreError> {
        let known = self.topology().and_then(|topology| topology.known().get());
        if known.is_some_and(|known| known.feature_level < FeatureLevel::SHARED_ACCOUNTS) {
            return Ok(());
        }
        let mut accounts = BTreeSet::new();
        for sender in mail.senders.iter().collect::<BTreeSet<_>>() {
            if !sender.eq_ignore_ascii_case(login.as_str()) {
                accounts.extend(self.account_sent_as(sender).await?);
            }
        }
        if accounts.is_empty() {
            return Ok(());
        }
        let Some(member) = self.account_of_address(login).await? else {
            return Ok(());
        };
        accounts.remove(&member);
        for account in accounts {
            if self.existing_account(account).await?.is_some_and(|info| info.members.contains_key(&member)) {
                let router = self.clone().attributed_to(sending_by(member, mail));
                router
                    .propose_account(account, AccountCommand::Members(MembersCommand::RecordSending))
                    .await?;
            }
        }
        Ok(())
    }

    /// Returns the account that a sender's address belongs to.
    async fn account_sent_as(&self, sender: &str) -> Result<Option<AccountId>, StoreError> {
        let Some(address) = EnvelopeAddress::parse(sender) else {
            return Ok(None);
        };
        match Box::pin(self.resolve_recipient(&address, Purpose::Sending)).await {
            Ok(owner) => Ok(Some(owner.account)),
            Err(RecipientRefusal::Unknown) => Ok(None),
            Err(_) => Err(StoreError::unavailable("the sender cannot be looked up")),
        }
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
                Successor::MemberAndForward(account, login) => {
                    conversion.members.insert(account, login);
                    conversion.forward.insert(found.target.clone());
                }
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
        let info = self.existing_account(account).await?.ok_or(NO_LOOKUP)?;
        let needs_copies = needs_copies(&info);
        let holder = info.account;
        // A user whom the old server still serves sees no shared mailbox.
        if holder.is_team()
            || holder.is_shared()
            || DomainName::of(&holder.address) != DomainName::of(&owner.address)
            || holder.active_backend(self.now())?.is_some()
        {
            return Ok(Successor::Forward);
        }
        match reach {
            Reach::Member(..) => {
                if needs_copies || self.script_passes_mail_on(account).await? {
                    Ok(Successor::MemberAndForward(holder.id, holder.address))
                } else {
                    Ok(Successor::Member(holder.id, holder.address))
                }
            }
            Reach::Account(_) | Reach::Elsewhere | Reach::Unknown | Reach::Nobody => Err(NO_LOOKUP),
        }
    }

    /// Returns whether an account's active script may redirect or notify. Webmail such as Roundcube stores a forward as a script.
    async fn script_passes_mail_on(&self, account: AccountId) -> Result<bool, StoreError> {
        let inventory = self.at_leader(account, |node| async move { node.inventory(account).await });
        let items = Box::pin(inventory).await?.items;
        Ok(items.iter().any(|item| {
            item.kind() == InventoryKind::ActiveScript
                && (item.has_unknown_targets || !item.targets.is_empty())
        }))
    }
}

/// Returns whether somebody would miss the mail if an account were only a member.
fn needs_copies(info: &AccountInfo) -> bool {
    !info.members.is_empty()
        || !info.forwarding.forward.targets.is_empty()
        || info.account.state == AccountState::Suspended
        || !info.login_rules.protocols.contains("imap")
}

/// Returns the cause of the entry that records a member's message.
fn sending_by(member: AccountId, mail: &SentMail) -> Attribution {
    let item = HistoryItem {
        count: mail.recipients,
        recipient: clipped(&mail.recipient),
        transaction: clipped(&mail.queue_id),
        ..HistoryKind::Sent.into()
    };
    let detail = if mail.is_scheduled {
        "scheduled: it leaves later, unless it is cancelled or the account is secured"
    } else {
        ""
    };
    let actor = Actor {
        party: Party::OtherUser.into(),
        name: member.to_string(),
        protocol: mail.protocol.to_owned(),
        ..Actor::default()
    };
    Attribution { actor: Some(actor), decisions: vec![item.with_detail(detail)], ..Attribution::default() }
}

/// Returns whether a blocked or removed member is listed under the address of a new one. A removal could not tell them apart.
fn is_displaced(entry: &MemberEntry, added: &Members) -> bool {
    matches!(entry.state, MemberState::Blocked | MemberState::Removed)
        && added.values().any(|address| *address == entry.address)
}
