//! Multi-step changes to an account's addresses.
//!
//! An account and its address records live in different groups, so adding or renaming an account or adding an alias is
//! not atomic. After an interruption the account is the source of truth for its addresses.
//!
//! A reserved address belongs to an unfinished `account add`, is a source key, or stands for a
//! [vacated address](crate::vacated_addresses). A rename activates the new address first and releases the old one last, so both reach
//! the account in between.

use std::ops::ControlFlow;
use std::time::Duration;

use mailstore::account::{Account, AccountState, NewAccount};
use mailstore::address::{Address, AddressRecord, AddressState};
use mailstore::backend::{BackendChange, BackendServer};
use mailstore::border::AccountMarks;
use mailstore::command::{AccountCommand, AddressCommand, Command, Subject};
use mailstore::domain::{DomainIndexCheck, DomainIndexEntry, DomainPolicy};
use mailstore::forwarding::ForwardingCommand;
use mailstore::ids::ModSeq;
use mailstore::links::Link;
use mailstore::login::LoginRules;
use mailstore::members::{Members, MembersCommand};
use mailstore::ports::AccountSelector;
use mailstore::query::AccountInfo;
use mailstore::{AccountId, Rejection, Reply, StoreError};

use crate::AccountRouter;

/// How often a reconciliation starts, if concurrent ones keep interrupting it.
const RECONCILE_ATTEMPTS_MAX: u32 = 3;
/// The MODSEQ of a newly created account.
const NEW: ModSeq = ModSeq(1);

/// Maximum length of a new address, in bytes: no longer one fits into a path (RFC 5321 §4.5.3.1.3).
const NEW_ADDRESS_BYTES_MAX: usize = 254;

/// Number of bytes of an account id that an idempotency key determines.
const KEYED_ID_BYTES: usize = 8;

/// How long a new address waits for a catch-up. One that has nothing to merge ends sooner.
const CATCH_UP_WAIT_MAX: Duration = Duration::from_secs(10);
const CATCH_UP_POLL_INTERVAL: Duration = Duration::from_millis(100);
const MAY_RETURN: StoreError = StoreError::unavailable(
    "the backup may have an owner of this address; try again after the catch-up, whose progress `facteur doctor` shows",
);

/// The state from which `account add` starts.
pub(crate) enum AccountCreation {
    /// The address is free.
    New(AccountId),
    /// An earlier attempt was interrupted. The account was never reachable, but may already exist with that attempt's
    /// parameters.
    Resumed(AccountId),
}

/// Returns the command that puts a new account in passthrough to a backend.
pub(crate) fn passthrough_command(server: &BackendServer) -> AccountCommand {
    AccountCommand::ChangeBackend(BackendChange::Proxy(server.clone()))
}

/// Returns an account's addresses with the state that each record should have.
pub(crate) fn addresses_of(info: &AccountInfo) -> impl Iterator<Item = (&Address, AddressState)> {
    let aliases = info.aliases.iter().map(|alias| (alias, AddressState::Alias));
    let key = info.source_key.iter().map(|key| (key.as_address(), AddressState::Reserved));
    let has_address = !info.account.marks.has(AccountMarks::FORMER);
    let own = has_address.then_some((&info.account.address, AddressState::Active));
    own.into_iter().chain(aliases).chain(key)
}

/// Returns the state that the address record should have, if the account has the address.
fn expected_state(address: &Address, info: &AccountInfo) -> Option<AddressState> {
    addresses_of(info).find_map(|(known, state)| (known == address).then_some(state))
}

/// Refuses an address at which no mail could arrive.
pub(crate) fn check_new_address(address: &Address) -> Result<(), Rejection> {
    if address.as_str().len() > NEW_ADDRESS_BYTES_MAX { Err(Rejection::UnusableAddress) } else { Ok(()) }
}

impl AccountRouter {
    /// Checks the login address of a new account.
    ///
    /// # Errors
    /// [`Rejection::UnusableAddress`] if no mail could arrive at it, or a login would split it in two.
    pub fn check_new_login(&self, address: &Address) -> Result<(), Rejection> {
        if self.master_separator().is_some_and(|separator| address.as_str().contains(separator)) {
            Err(Rejection::UnusableAddress)
        } else {
            check_new_address(address)
        }
    }

    /// Refuses an address that a catch-up may bring back, because its new holder would get the owner's mail.
    pub(crate) async fn check_not_reserved(&self, address: &Address) -> Result<(), StoreError> {
        let released = async {
            while !self.is_restoring && self.deferral().reserves(address) {
                tokio::time::sleep(CATCH_UP_POLL_INTERVAL).await;
            }
        };
        tokio::time::timeout(CATCH_UP_WAIT_MAX, released).await.or(Err(MAY_RETURN))
    }

    pub(crate) async fn propose_address(
        &self,
        address: &Address,
        command: AddressCommand,
    ) -> Result<Reply, StoreError> {
        self.propose(Subject::Address(address.clone()), Command::Address(command)).await
    }

    /// Releases an address unless another account owns it. The caller retries until it succeeds.
    pub(crate) async fn release_address(
        &self,
        address: &Address,
        account: AccountId,
    ) -> Result<(), StoreError> {
        self.propose_address(address, AddressCommand::Release { account }).await.map(|_| ())
    }

    /// Releases all addresses of an account. The caller retries until it succeeds.
    pub async fn release_addresses(&self, info: &AccountInfo) -> Result<(), StoreError> {
        for address in addresses_of(info).map(|(address, _)| address).chain(&info.unsettled_address) {
            self.release_address(address, info.account.id).await?;
        }
        for (address, _) in addresses_of(info) {
            self.note_lost_address(address).await;
        }
        Ok(())
    }

    /// Assigns an address to an account in the given state.
    pub(crate) async fn take_address(
        &self,
        address: &Address,
        account: AccountId,
        state: AddressState,
    ) -> Result<(), StoreError> {
        self.propose_address(address, AddressCommand::Reserve { account }).await?;
        let activate = match state {
            AddressState::Reserved => return Ok(()),
            AddressState::Active => AddressCommand::Activate { account },
            AddressState::Alias => {
                self.link(address, Link::Alias(address.clone())).await?;
                AddressCommand::ActivateAlias { account }
            }
        };
        self.propose_address(address, activate).await.map(|_| ())
    }

    /// Returns the account id for a new address: that of an interrupted `account add`, or a new one.
    pub(crate) async fn prepare_creation(&self, address: &Address) -> Result<AccountCreation, StoreError> {
        self.reclaim_address(address, None).await?;
        let Some(record) = self.address_record(address).await? else {
            return Ok(AccountCreation::New(AccountId(self.random())));
        };
        if self.is_unfinished(&record).await? {
            Ok(AccountCreation::Resumed(record.account))
        } else {
            Err(Rejection::AddressTaken.into())
        }
    }

    /// Returns whether a record belongs to a creation that is running or was interrupted.
    pub(crate) async fn is_unfinished(&self, record: &AddressRecord) -> Result<bool, StoreError> {
        // In old data, a rename may also have left an address reserved. Never hand an account that has been used to a new user.
        let is_new = |info: AccountInfo| info.account.address == record.address && is_unused(&info);
        Ok(record.state == AddressState::Reserved && self.record_owner(record).await?.is_none_or(is_new))
    }

    /// Returns a new account id. With an idempotency key, its first half is a hash of the address and the key.
    pub(crate) fn new_account_id(&self, address: &Address, key: Option<&str>) -> AccountId {
        let mut account = AccountId(self.random());
        if let Some(key) = key {
            account.0[..KEYED_ID_BYTES].copy_from_slice(&key_mark(address, key));
        }
        account
    }

    /// Like [`prepare_creation`](Self::prepare_creation), but breaks with the account that an earlier call with this key
    /// created. The first half of the id is a hash of the address and the key, so no record of keys is needed.
    pub(crate) async fn prepare_keyed_creation(
        &self,
        address: &Address,
        key: &str,
    ) -> Result<ControlFlow<AccountId, AccountCreation>, StoreError> {
        let mark = &key_mark(address, key);
        match self.prepare_creation(address).await {
            Ok(AccountCreation::New(_)) => {
                let account = self.new_account_id(address, Some(key));
                Ok(ControlFlow::Continue(AccountCreation::New(account)))
            }
            Ok(resumed) => Ok(ControlFlow::Continue(resumed)),
            Err(taken @ StoreError::Rejected(Rejection::AddressTaken)) => {
                let record = self.address_record(address).await?;
                let Some(record) = record.filter(|record| record.account.0.starts_with(mark)) else {
                    return Err(taken);
                };
                let owner = self.record_owner(&record).await?.map(|info| info.account);
                let owner = owner.filter(|account| {
                    account.address == *address && !matches!(account.state, AccountState::Removed { .. })
                });
                owner.map(|account| ControlFlow::Break(account.id)).ok_or(taken)
            }
            Err(error) => Err(error),
        }
    }

    /// Creates the account and activates its address. `first` is applied before the account becomes reachable.
    pub(crate) async fn complete_creation(
        &self,
        prepare_creation: AccountCreation,
        new: NewAccount,
        login_rules: LoginRules,
        first: Vec<AccountCommand>,
    ) -> Result<AccountId, StoreError> {
        let (AccountCreation::New(account) | AccountCreation::Resumed(account)) = prepare_creation;
        let address = new.address.clone();
        self.propose_address(&address, AddressCommand::Reserve { account }).await?;
        self.create_unreachable(prepare_creation, new, login_rules, first).await?;
        match self.propose_address(&address, AddressCommand::Activate { account }).await {
            // The reservation has been released meanwhile.
            Err(StoreError::Rejected(_)) => {
                self.take_address(&address, account, AddressState::Active).await?
            }
            Err(error) => return Err(error),
            Ok(_) => {}
        }
        Ok(account)
    }

    /// Creates the account for a reserved address, or the team address that `first` describes.
    pub(crate) async fn create_unreachable(
        &self,
        prepare_creation: AccountCreation,
        new: NewAccount,
        login_rules: LoginRules,
        mut first: Vec<AccountCommand>,
    ) -> Result<(), StoreError> {
        let (AccountCreation::New(account) | AccountCreation::Resumed(account)) = prepare_creation;
        let address = new.address.clone();
        let credentials = new.credentials.clone();
        let limits = new.limits;
        let check = match first.first() {
            // Lost mail comes back whatever the domain allows today.
            Some(AccountCommand::SetRestoration(_)) => DomainIndexCheck::Nothing,
            // The alias exists already, and its mail must not be refused.
            Some(AccountCommand::Forwarding(ForwardingCommand::MakeTeam {
                is_from_source: true, ..
            })) => DomainIndexCheck::Nothing,
            _ => DomainIndexCheck::Limits,
        };
        let team = first.pop_if(|first| matches!(first, AccountCommand::Forwarding(_)));
        let member = DomainIndexEntry::new(account, &address, limits.storage_bytes, team.is_some());
        let admitted = self.admit(&address, member, check).await;
        if let (Err(StoreError::Rejected(_)), AccountCreation::New(_)) = (&admitted, &prepare_creation) {
            self.release_address(&address, account).await?;
        }
        admitted?;
        self.propose_account(account, team.unwrap_or(AccountCommand::Create(new))).await?;
        let mut known_rules = LoginRules::default();
        if let AccountCreation::Resumed(_) = prepare_creation {
            // The earlier attempt may have finished concurrently.
            let record = self.address_record(&address).await?;
            let is_open = record
                .is_some_and(|record| record.account == account && record.state == AddressState::Reserved);
            if !is_open {
                return Err(Rejection::AddressTaken.into());
            }
            // Creating an existing account is a no-op, so apply this attempt's parameters explicitly.
            self.propose_account(account, AccountCommand::SetCredentials(credentials)).await?;
            self.propose_account(account, AccountCommand::SetLimits(limits)).await?;
            let info = self.stored_account(&AccountSelector::Id(account)).await?;
            known_rules = info.login_rules;
            // The account may be for somebody else now, such as a user of an identity source.
            if !info.members.is_empty() {
                let change = MembersCommand::Change { added: Members::new(), removed: info.members };
                self.propose_account(account, AccountCommand::Members(change)).await?;
            }
        }
        if login_rules != known_rules {
            self.set_login_rules(account, login_rules).await?;
        }
        for command in first {
            if matches!(command, AccountCommand::Members(_)) {
                // The domain's sharing policy decides whether it may have members.
                self.adopt_policy(&address, account, DomainPolicy::default()).await?;
            }
            self.propose_account(account, command).await?;
        }
        self.adopt_policy(&address, account, DomainPolicy::default()).await
    }

    /// Releases an address for reuse if its owner is past the retention period. Fails if another account owns it under
    /// a different spelling of the domain.
    pub(crate) async fn reclaim_address(
        &self,
        address: &Address,
        account: Option<AccountId>,
    ) -> Result<(), StoreError> {
        self.release_if_expired(address, account).await?;
        for other in address.other_spellings() {
            self.release_if_expired(&other, account).await?;
            let record = self.address_record(&other).await?;
            if record.is_some_and(|record| Some(record.account) != account) {
                return Err(Rejection::AddressTaken.into());
            }
        }
        Ok(())
    }

    /// Releases an address whose account is past the retention period or gone, unless that account is `but`.
    async fn release_if_expired(&self, address: &Address, but: Option<AccountId>) -> Result<(), StoreError> {
        let Some(record) = self.address_record(address).await? else {
            return Ok(());
        };
        match self.record_owner(&record).await? {
            Some(old) if Some(old.account.id) != but && self.is_past_retention(&old.account) => {
                self.release_address(address, old.account.id).await?;
                self.purge(&old).await
            }
            // A takeover has lost the account. No creation is under way, because its record would only be reserved.
            None if Some(record.account) != but && record.state != AddressState::Reserved => {
                self.release_address(address, record.account).await
            }
            _ => Ok(()),
        }
    }

    /// Returns whether a removed account is past its retention period, and so no longer owns its addresses.
    pub(crate) fn is_past_retention(&self, account: &Account) -> bool {
        matches!(account.state, AccountState::Removed { purge_after } if purge_after <= self.now())
    }

    /// Releases the addresses of an expired account, then deletes its data. If that is not possible yet, such as during
    /// a transfer to another account, the group leader deletes it later.
    pub(crate) async fn purge(&self, info: &AccountInfo) -> Result<(), StoreError> {
        self.release_addresses(info).await?;
        let account = info.account.id;
        match self.propose_account(account, AccountCommand::Purge).await {
            Ok(_) => tracing::info!(%account, "purged a removed account, with its queued webhook events"),
            Err(error) => {
                tracing::info!(%account, %error, "failed to purge removed account; the group leader will retry")
            }
        }
        Ok(())
    }

    /// Returns the account that a record points to, if it exists.
    pub(crate) async fn record_owner(
        &self,
        record: &AddressRecord,
    ) -> Result<Option<AccountInfo>, StoreError> {
        self.existing_account(record.account).await
    }

    /// Returns an account, if it exists.
    pub(crate) async fn existing_account(
        &self,
        account: AccountId,
    ) -> Result<Option<AccountInfo>, StoreError> {
        match self.at_leader(account, |node| async move { node.account(account).await }).await {
            Ok(info) => Ok(Some(info)),
            Err(StoreError::Rejected(Rejection::NoSuchAccount)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns whether a record agrees with its account. It does not during an address change, after an interrupted one, or if it
    /// stands for a vacancy that has expired.
    pub async fn is_consistent(&self, record: &AddressRecord) -> Result<bool, StoreError> {
        let Some(info) = self.record_owner(record).await? else {
            return Ok(false);
        };
        match expected_state(&record.address, &info) {
            Some(state) => Ok(state == record.state || is_removed(&info.account)),
            None => self.is_current_vacancy(&record.address).await,
        }
    }

    /// Completes or rolls back an interrupted change, so that exactly the account's own addresses point to it.
    ///
    /// # Errors
    /// When a group is unavailable, or another account owns this account's address. No address is released in that case.
    pub async fn reconcile(&self, record: &AddressRecord) -> Result<(), StoreError> {
        let mut attempts = 1;
        loop {
            match Box::pin(self.reconcile_once(record)).await {
                // A concurrent reconciliation has released an address between its reservation and its activation. Only the
                // account knows which of the two was right.
                Err(StoreError::Rejected(Rejection::NoSuchAddress)) if attempts < RECONCILE_ATTEMPTS_MAX => {
                    attempts += 1
                }
                reconciled => return reconciled,
            }
        }
    }

    async fn reconcile_once(&self, record: &AddressRecord) -> Result<(), StoreError> {
        let address = &record.address;
        let account = record.account;
        if let Some(info) = self.record_owner(record).await? {
            if let Some(state) = expected_state(address, &info) {
                return self.take_address(address, account, state).await;
            }
            // A removed account's address may have been released on purpose.
            if !is_removed(&info.account) {
                let own = &info.account.address;
                self.take_address(own, account, AddressState::Active).await?;
            }
        }
        self.release_address(address, account).await?;
        // A very slow concurrent change may have given the account this address in the meantime.
        let record_owner = self.record_owner(record).await?;
        match record_owner.and_then(|info| expected_state(address, &info)) {
            Some(state) => self.take_address(address, account, state).await,
            None => Ok(()),
        }
    }
}

/// Returns the part of an account id that an idempotency key determines.
pub(crate) fn key_mark(address: &Address, key: &str) -> [u8; KEYED_ID_BYTES] {
    let hash = blake3::hash(format!("{address}\0{key}").as_bytes());
    hash.as_bytes().first_chunk().copied().unwrap_or_default()
}

pub(crate) fn is_removed(account: &Account) -> bool {
    matches!(account.state, AccountState::Removed { .. })
}

/// Returns whether the account is unchanged since its creation.
fn is_unused(info: &AccountInfo) -> bool {
    let account = &info.account;
    (account.state == AccountState::Active || info.is_suspended_by_domain)
        && account.modseq <= NEW
        && account.usage.messages == 0
}
