//! Decides whom a recipient address belongs to, for LMTP, the MTA's lookups and Sieve.
//!
//! The longest user wins, wherever it exists. For the same user, an account or alias here comes first, then one in the target of
//! an alias domain, then the domain's default backend or else the identity sources. The catch-all is the last resort.

use mailstore::address::{Address, AddressRecord, AddressState};
use mailstore::backend::{BackendServer, passthrough_account_id};
use mailstore::envelope_address::{EnvelopeAddress, Reading};
use mailstore::ports::{Acceptance, BackendDelivery, Recipient, RecipientRefusal};
use mailstore::{AccountId, StoreError};

use router::{Deferral, log_outage};

use crate::AccountRouter;
use crate::delivery::refusal;
use crate::source_aliases::Confirmation;

/// A user and detail that nobody has, with which a backend is asked what it accepts.
const UNUSED: &str = "facteur.probe";
/// Maximum number of records of one address that are confirmed in a row, while it passes from one account to the next.
const CONFIRMATIONS_MAX: usize = 3;

/// One reading of the address as it was sent, and the same reading in the target of its alias domain.
#[derive(Clone, Copy)]
struct Candidate<'a> {
    sent: Reading<'a>,
    /// Equals `sent` outside alias domains.
    target: Reading<'a>,
}

impl Candidate<'_> {
    fn spellings(self) -> impl Iterator<Item = Address> {
        [self.sent, self.target].into_iter().flat_map(|reading| reading.spellings())
    }
}

/// An account that has a candidate's user as its address or alias.
#[derive(Clone, Copy)]
struct Found<'a> {
    account: AccountId,
    by: Candidate<'a>,
}

/// Why an address is resolved.
#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    /// The address's account has to accept a message of this size.
    Delivery(u64),
    /// Only the address's owner matters. A catch-all owns nothing.
    Sending,
    /// Only the account that would get the mail matters.
    Routing,
}

/// Where the mail for an address would go, as far as this cluster's own records say.
pub(crate) enum Reached {
    /// To the address in question, whether or not it exists yet.
    Address,
    Account(AccountId),
    Nobody,
}

impl AccountRouter {
    /// Finds the recipient of an address.
    pub(crate) async fn resolve_recipient(
        &self,
        sent: &EnvelopeAddress,
        purpose: Purpose,
    ) -> Result<Recipient, RecipientRefusal> {
        let deferral = self.deferral();
        let found = self.find_recipient(sent, purpose, &deferral).await;
        let checked = match &found {
            // A removed account may have been brought back.
            Err(RecipientRefusal::Unknown) => {
                let readings = sent.readings(self.delimiters()).into_iter();
                let awaited = deferral.check_addresses(readings.flat_map(|reading| reading.spellings()));
                match (awaited, purpose) {
                    (Ok(()), Purpose::Delivery(_)) => {
                        self.check_confirmed(sent.catch_all()).await.map_err(temporary)?;
                        self.check_not_empty(sent.catch_all()).await?;
                        Ok(())
                    }
                    (Ok(()), Purpose::Routing) => self.check_confirmed(sent.catch_all()).await,
                    (awaited, _) => awaited,
                }
            }
            Ok(recipient) if recipient.backend.is_some() && matches!(purpose, Purpose::Delivery(_)) => {
                deferral.check_backends()
            }
            Ok(_) | Err(_) => Ok(()),
        };
        checked.map_err(temporary).and(found)
    }

    async fn find_recipient(
        &self,
        sent: &EnvelopeAddress,
        purpose: Purpose,
        deferral: &Deferral,
    ) -> Result<Recipient, RecipientRefusal> {
        let whole = sent.whole();
        if let Some(account) = self.local_account(whole, purpose).await? {
            let by = Candidate { sent: whole, target: whole };
            check_holder(deferral, purpose, by.spellings())?;
            return self.accept_recipient(Found { account, by }, purpose).await;
        }
        let target = self.in_target_domain(sent).await?;
        let readings = sent.readings(self.delimiters()).into_iter().zip(target.readings(self.delimiters()));
        let candidates: Vec<_> = readings.map(|(sent, target)| Candidate { sent, target }).collect();
        let local = self.find_local(&candidates, purpose).await?;
        let is_longer =
            |candidate: &&Candidate<'_>| local.is_none_or(|found| found.by.sent != candidate.sent);
        let longer: Vec<_> = candidates.iter().take_while(is_longer).copied().collect();
        // A missing account would come before a shorter user, a backend, an identity source and the catch-all.
        if !local.is_some_and(|found| longer.is_empty() || found.by.sent.has_plus()) {
            let spellings = longer.iter().flat_map(|candidate| candidate.spellings());
            let wildcards = match local {
                Some(_) => [None, None],
                None => [sent.catch_all(), target.catch_all()],
            };
            deferral.check_addresses(spellings.chain(wildcards.into_iter().flatten())).map_err(temporary)?;
        }
        let found = match self.default_backend(&target) {
            // The backend knows its own users, and asking an identity source would auto-provision an account here.
            Some(backend) => match self.find_on_backend(backend, &longer, local).await? {
                Some(recipient) => return Ok(recipient),
                None => local,
            },
            None => self.find_in_sources(&longer).await?.or(local),
        };
        if let Some(found) = found {
            check_holder(deferral, purpose, found.by.spellings())?;
            return self.accept_recipient(found, purpose).await;
        }
        if matches!(purpose, Purpose::Sending) {
            return Err(RecipientRefusal::Unknown);
        }
        // Scripts find the detail after the first delimiter.
        let by = *candidates.last().ok_or(RecipientRefusal::Unknown)?;
        let account = self.find_catch_all([sent, &target]).await?;
        let wildcards = [sent, &target].into_iter().filter_map(EnvelopeAddress::catch_all);
        check_holder(deferral, purpose, wildcards.flat_map(|any| Address::candidates(any.as_str())))?;
        let recipient = self.accept_recipient(Found { account, by }, purpose).await?;
        Ok(Recipient { detail: None, ..recipient })
    }

    /// Returns whom `sent` would reach if `address` existed. It asks no identity source or backend, and so creates nothing.
    pub(crate) async fn would_reach(
        &self,
        sent: &EnvelopeAddress,
        address: Option<&Address>,
    ) -> Result<Reached, RecipientRefusal> {
        let target = self.in_target_domain(sent).await?;
        let readings = sent.readings(self.delimiters()).into_iter().zip(target.readings(self.delimiters()));
        let mut readings: Vec<_> = readings.flat_map(<[Reading<'_>; 2]>::from).collect();
        readings.dedup();
        for reading in readings {
            if address.is_some_and(|address| reading.spellings().contains(address)) {
                return Ok(Reached::Address);
            }
            if let Some(record) = self.local_record(reading).await? {
                return Ok(Reached::Account(record.account));
            }
        }
        match self.find_catch_all([sent, &target]).await {
            Err(RecipientRefusal::Unknown) => Ok(Reached::Nobody),
            found => found.map(Reached::Account),
        }
    }

    /// Returns the account that has a user as its address or alias, as far as the identity source agrees. For a delivery, a main
    /// address is confirmed only if the check of its account raises a doubt, which saves a call.
    async fn local_account(
        &self,
        reading: Reading<'_>,
        purpose: Purpose,
    ) -> Result<Option<AccountId>, RecipientRefusal> {
        let mut released = None;
        for _ in 0..CONFIRMATIONS_MAX {
            let Some(record) = self.local_record(reading).await? else { return Ok(None) };
            let is_trusted = record.state == AddressState::Active && matches!(purpose, Purpose::Delivery(_));
            // During a rename, an address that the account does not have still leads to it.
            if is_trusted || released.as_ref() == Some(&record) {
                return Ok(Some(record.account));
            }
            match Box::pin(self.confirm(&record)).await.map_err(temporary)? {
                Confirmation::Holder(account) => return Ok(Some(account)),
                Confirmation::Released => released = Some(record),
            }
        }
        Err(RecipientRefusal::Temporary)
    }

    /// Returns the account of the user whom the identity source gives a candidate to, whoever had it a moment ago.
    async fn confirmed_holder(&self, by: Candidate<'_>) -> Result<Option<AccountId>, RecipientRefusal> {
        let target = Some(by.target).filter(|target| *target != by.sent);
        for reading in [Some(by.sent), target].into_iter().flatten() {
            if let Some(account) = self.local_account(reading, Purpose::Routing).await? {
                return Ok(Some(account));
            }
        }
        if self.default_backend(&by.target.address()).is_some() {
            return Ok(None);
        }
        Ok(self.find_in_sources(&[by]).await?.map(|found| found.account))
    }

    async fn local_record(&self, reading: Reading<'_>) -> Result<Option<AddressRecord>, RecipientRefusal> {
        for spelling in reading.spellings() {
            let record = self.address_record(&spelling).await.map_err(temporary)?;
            if let Some(record) = record.filter(|record| record.state != AddressState::Reserved) {
                return Ok(Some(record));
            }
        }
        Ok(None)
    }

    /// Returns the address that a recipient stands for, which differs in an alias domain.
    pub(crate) async fn in_target_domain(
        &self,
        sent: &EnvelopeAddress,
    ) -> Result<EnvelopeAddress, RecipientRefusal> {
        let domain = match sent.catch_all() {
            Some(any) => self.domain_of(&any).await.map_err(temporary)?,
            None => None,
        };
        let target = domain.and_then(|domain| domain.settings.alias_of);
        Ok(target.map_or_else(|| sent.clone(), |target| sent.in_domain(&target)))
    }

    async fn find_local<'a>(
        &self,
        candidates: &[Candidate<'a>],
        purpose: Purpose,
    ) -> Result<Option<Found<'a>>, RecipientRefusal> {
        for &by in candidates {
            // The caller has looked up the whole address.
            let sent = by.sent.detail().map(|_| by.sent);
            let target = Some(by.target).filter(|target| *target != by.sent);
            for reading in [sent, target].into_iter().flatten() {
                if let Some(account) = self.local_account(reading, purpose).await? {
                    return Ok(Some(Found { account, by }));
                }
            }
        }
        Ok(None)
    }

    async fn find_in_sources<'a>(
        &self,
        candidates: &[Candidate<'a>],
    ) -> Result<Option<Found<'a>>, RecipientRefusal> {
        for &by in candidates {
            for user in &by.target.spellings() {
                let asked =
                    self.at_leader(user.slot(), |node| async move { node.auto_provision(user).await });
                if let Some(record) = asked.await.map_err(temporary)? {
                    let account = record.account;
                    return Ok(Some(Found { account, by }));
                }
            }
        }
        Ok(None)
    }

    pub(crate) fn default_backend(&self, address: &EnvelopeAddress) -> Option<&BackendServer> {
        let any = address.catch_all().or_else(|| Address::parse(address.as_str()))?;
        self.backends().default_backends.of(&any)
    }

    /// Looks on a backend for a user who is longer than the `local` one.
    async fn find_on_backend(
        &self,
        backend: &BackendServer,
        longer: &[Candidate<'_>],
        local: Option<Found<'_>>,
    ) -> Result<Option<Recipient>, RecipientRefusal> {
        if longer.is_empty() {
            return Ok(None);
        }
        let Some(delivery) = self.backends().delivery.as_deref() else {
            return Ok(None);
        };
        if let Some(local) = local
            && !self.tells_users_apart(delivery, backend, local).await?
        {
            return Ok(None);
        }
        // The whole address keeps the detail of the shortest user, in case the backend splits it there.
        let shortest = longer.last().map(|candidate| candidate.target.address());
        let bare = longer.iter().skip(1).map(|candidate| candidate.target.bare());
        for address in shortest.into_iter().chain(bare) {
            if accepts(delivery, backend, &address).await? {
                return Ok(Some(Recipient {
                    account: passthrough_account_id(address.as_str()),
                    address,
                    detail: None,
                    backend: Some(backend.clone()),
                    passes_on: false,
                }));
            }
        }
        Ok(None)
    }

    /// Returns whether a backend that accepts a subaddress of `local` thereby shows that it has another user. It may still have
    /// the old copy of that account instead, where the mail would never be read.
    async fn tells_users_apart(
        &self,
        delivery: &dyn BackendDelivery,
        backend: &BackendServer,
        local: Found<'_>,
    ) -> Result<bool, RecipientRefusal> {
        let reading = local.by.target;
        match delivery.check(backend, &reading.with_detail(UNUSED)).await {
            Err(RecipientRefusal::Unknown) => return Ok(true),
            Ok(()) | Err(RecipientRefusal::OverQuota) => {}
            Err(other) => return Err(other),
        }
        // If the account is still on that backend, the mail goes there anyway.
        let home = self.backend_for_delivery(local.account).await.map_err(temporary)?;
        if home.as_ref() == Some(backend) || reading.has_plus() {
            return Ok(false);
        }
        if !delivery.tries_whole_address() && !accepts(delivery, backend, &reading.with_user(UNUSED)).await? {
            return Ok(false);
        }
        tracing::warn!(
            address = reading.address().as_str(), %backend,
            "deferring mail, because the backend does not show whether this is a user or a subaddress; run `facteur account \
             proxy` for a user or `facteur alias add` for a subaddress"
        );
        Err(RecipientRefusal::Temporary)
    }

    /// Returns the catch-all account of the first address's domain, or else of the second's.
    async fn find_catch_all(&self, addresses: [&EnvelopeAddress; 2]) -> Result<AccountId, RecipientRefusal> {
        let aliases = addresses.into_iter().filter_map(EnvelopeAddress::catch_all);
        let mut spellings: Vec<_> = aliases.map(|alias| Address::candidates(alias.as_str())).collect();
        spellings.dedup();
        for alias in spellings.concat() {
            let record = self.address_record(&alias).await.map_err(temporary)?;
            if let Some(record) = record.filter(|record| record.state == AddressState::Alias) {
                return Ok(record.account);
            }
        }
        if let Some(any) = addresses[0].catch_all() {
            self.check_not_awaited(&any).await.map_err(temporary)?;
        }
        Err(RecipientRefusal::Unknown)
    }

    async fn accept_recipient(
        &self,
        Found { mut account, by }: Found<'_>,
        purpose: Purpose,
    ) -> Result<Recipient, RecipientRefusal> {
        let mut checked = Ok((None, Acceptance::default()));
        if let Purpose::Delivery(size) = purpose {
            checked = self.check_recipient(account, size).await;
            let is_doubtful = match &checked {
                Ok((_, accepted)) => accepted.has_lost_address,
                Err(error) => matches!(error, StoreError::Rejected(_) | StoreError::SourceUnavailable(_)),
            };
            if is_doubtful
                && let Some(holder) = Box::pin(self.confirmed_holder(by)).await?
                && holder != account
            {
                account = holder;
                checked = self.check_recipient(account, size).await;
            }
        }
        let checked = self.log_refusal(Some(account), checked).inspect_err(log_outage);
        let (backend, Acceptance { passes_on, .. }) = checked.map_err(|error| refusal(&error))?;
        // A backend does not know the alias domains of this cluster.
        let reading = if backend.is_some() { by.target } else { by.sent };
        Ok(Recipient {
            address: reading.address(),
            account,
            detail: reading.detail().map(str::to_owned),
            backend,
            passes_on,
        })
    }

    /// Returns the account's backend if it has one; otherwise checks that the account accepts a message of this size. Also returns
    /// what it will do with the message.
    async fn check_recipient(
        &self,
        account: AccountId,
        size: u64,
    ) -> Result<(Option<BackendServer>, Acceptance), StoreError> {
        if let Some(backend) = self.backend_for_delivery(account).await? {
            return Ok((Some(backend), Acceptance::default()));
        }
        let checked = self.at_leader(account, |node| async move { node.check_delivery(account, size).await });
        Ok((None, checked.await?))
    }
}

/// Defers a delivery to an address that the catch-up is about to take from its holder. Users can send from it meanwhile.
fn check_holder(
    deferral: &Deferral,
    purpose: Purpose,
    spellings: impl Iterator<Item = Address>,
) -> Result<(), RecipientRefusal> {
    match purpose {
        Purpose::Delivery(_) => deferral.check_holder(spellings).map_err(temporary),
        Purpose::Sending | Purpose::Routing => Ok(()),
    }
}

async fn accepts(
    delivery: &dyn BackendDelivery,
    backend: &BackendServer,
    address: &EnvelopeAddress,
) -> Result<bool, RecipientRefusal> {
    match delivery.check(backend, address).await {
        Err(RecipientRefusal::Unknown) => Ok(false),
        checked => checked.map(|()| true),
    }
}

#[expect(clippy::needless_pass_by_value, reason = "an argument of `map_err`")]
pub(crate) fn temporary(error: StoreError) -> RecipientRefusal {
    log_outage(&error);
    if matches!(error, StoreError::SourceUnavailable(_)) {
        RecipientRefusal::Undecided
    } else {
        RecipientRefusal::Temporary
    }
}
