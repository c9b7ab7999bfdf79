//! Keeps accounts and their domain in step: the domain's index of accounts, and each account's copy of the domain's policy.
//!
//! An account is admitted before it is created or its quota changes, and released after it has left. An interruption can therefore
//! leave a stale entry but no missing one, and [`AccountRouter::reconcile_domain`] corrects it.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::{self, join_all};
use futures::stream::try_unfold;
use futures::{FutureExt, Stream, StreamExt, TryFutureExt, TryStreamExt, stream};
use mailstore::account::{Account, QuotaLimits};
use mailstore::account_lists::{SMALL_DOMAIN_ACCOUNTS_MAX, Surveyor};
use mailstore::address::Address;
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::domain::{
    Domain, DomainCommand, DomainIndexChange, DomainIndexCheck, DomainIndexEntry, DomainName, DomainPolicy,
};
use mailstore::links::Link;
use mailstore::ports::BoxStream;
use mailstore::query::AccountInfo;
use mailstore::{AccountId, Rejection, StoreError};

use crate::AccountRouter;
use crate::scan::Scan;

/// Entries of an index that are read at once.
const PAGE_MEMBERS: u32 = 256;
/// Maximum concurrent calls for the accounts of one page.
pub const CONCURRENT_CALLS_MAX: usize = 32;

/// Runs calls concurrently, and returns their results in order. Unlike `try_buffered`, it leaves no call in flight while the
/// consumer pauses, where it would hold a request permit.
pub(crate) fn in_rounds<T>(
    calls: impl Stream<Item = Result<impl Future<Output = Result<T, StoreError>>, StoreError>>,
) -> impl Stream<Item = Result<T, StoreError>> {
    let rounds = calls
        .chunks(CONCURRENT_CALLS_MAX)
        .then(|round| join_all(round.into_iter().map(|call| future::ready(call).try_flatten())));
    rounds.flat_map(stream::iter)
}

/// Accounts of old data that are indexed together, with one entry for each of their domains.
const BATCH_ACCOUNTS: usize = 4_096;
/// An account that keeps changing for longer is left to [`AccountRouter::reconcile_domain`].
const SETTLING_ROUNDS_MAX: usize = 8;
/// Upper bound on the duration of an operation on an account, including clock skew.
pub(crate) const OPERATION_TIME_MAX: Duration = Duration::from_mins(5);

impl AccountRouter {
    /// Returns the quota of a new account with this address.
    pub(crate) async fn default_limits(&self, address: &Address) -> Result<QuotaLimits, StoreError> {
        let of_domain = self.domain_of(address).await?.map(|domain| domain.settings.default_limits);
        Ok(of_domain.unwrap_or_default().or(self.account_defaults().limits))
    }

    pub(crate) async fn propose_domain(
        &self,
        name: &DomainName,
        command: DomainCommand,
    ) -> Result<(), StoreError> {
        self.propose_idempotent(Subject::Domain(name.id()), Command::Domain(command)).await
    }

    async fn propose_idempotent(&self, subject: Subject, command: Command) -> Result<(), StoreError> {
        let slot = subject.slot().ok_or(StoreError::Unauthorized)?;
        let subject = &subject;
        let command = &command;
        let proposed =
            self.at_leader(
                slot,
                |node| async move { node.propose(subject.clone(), None, command.clone()).await },
            );
        proposed.await.map(drop)
    }

    /// Changes the index of a domain.
    async fn change_index(&self, change: DomainIndexChange) -> Result<(), StoreError> {
        let name = change.name.clone();
        self.propose_domain(&name, DomainCommand::ChangeIndex(change)).await
    }

    /// Adds an account to the domain of an address, or updates it there.
    pub(crate) async fn admit(
        &self,
        address: &Address,
        member: DomainIndexEntry,
        check: DomainIndexCheck,
    ) -> Result<(), StoreError> {
        match DomainName::of(address) {
            Some(name) => self.change_index(admission(name, vec![member], check)).await,
            None => Ok(()),
        }
    }

    /// Drops an account from the domain of an address.
    pub(crate) async fn release(&self, address: &Address, account: AccountId) -> Result<(), StoreError> {
        let Some(name) = DomainName::of(address) else {
            return Ok(());
        };
        self.change_index(release(name, account, DomainIndexCheck::Nothing)).await
    }

    /// Records the quota that an account is about to get in its domain.
    ///
    /// # Errors
    /// [`Rejection::Domain`] if the domain's settings do not allow it, or a storage error.
    pub(crate) async fn assign_quota(
        &self,
        account: &Account,
        limits: QuotaLimits,
        check: DomainIndexCheck,
    ) -> Result<(), StoreError> {
        match DomainIndexEntry::of(account) {
            Some(_) => {
                self.admit(&account.address, DomainIndexEntry::with_limits(account, limits), check).await
            }
            None => Ok(()),
        }
    }

    /// Gives an account the entry that its committed state calls for, after a change that may have overlapped with others. The
    /// domain of `former` may list it. The account is read again after each write, so the last writer leaves the right entry.
    pub async fn settle_index_entry(&self, account: AccountId, former: &Address) -> Result<(), StoreError> {
        let mut listed_in = DomainName::of(former);
        let mut written = None;
        for _ in 0..SETTLING_ROUNDS_MAX {
            let info = self.existing_account(account).await?;
            let entry = info.and_then(|info| DomainIndexEntry::of(&info.account));
            if written.as_ref() == Some(&entry) {
                break;
            }
            let domain = entry.as_ref().map(|(name, _)| name.clone());
            if let Some(left) = listed_in.filter(|name| Some(name) != domain.as_ref()) {
                self.change_index(release(left, account, DomainIndexCheck::Nothing)).await?;
            }
            if let Some((name, member)) = entry.clone() {
                self.change_index(admission(name, vec![member], DomainIndexCheck::Nothing)).await?;
            }
            listed_in = domain;
            written = Some(entry);
        }
        Ok(())
    }

    /// Gives an admitted account the policy of its domain, unless its `own` has the same effect. Later changes reach it through the
    /// index.
    pub(crate) async fn adopt_policy(
        &self,
        address: &Address,
        account: AccountId,
        own: DomainPolicy,
    ) -> Result<(), StoreError> {
        match self.domain_of(address).await? {
            Some(domain) if !domain.policy().has_same_effect(own) => self.set_policy(&domain, account).await,
            _ => Ok(()),
        }
    }

    async fn set_policy(&self, domain: &Domain, account: AccountId) -> Result<(), StoreError> {
        let set = AccountCommand::SetDomainPolicy(domain.name.id(), domain.policy());
        match self.propose_idempotent(Subject::Account(account), Command::Account(set)).await {
            // Its creation reads the policy afterwards, or was abandoned.
            Err(StoreError::Rejected(Rejection::NoSuchAccount)) => Ok(()),
            outcome => outcome,
        }
    }

    async fn members(
        &self,
        name: &DomainName,
        first: AccountId,
        limit: u32,
    ) -> Result<Vec<DomainIndexEntry>, StoreError> {
        self.at_leader(name.id().slot(), |node| async move { node.domain_members(name, first, limit).await })
            .await
    }

    /// Reads the index of a domain page by page.
    pub(crate) fn index_pages(
        &self,
        name: &DomainName,
        after: Option<AccountId>,
    ) -> BoxStream<Result<Vec<DomainIndexEntry>, StoreError>> {
        let first = after.map_or(Some(AccountId([0; 16])), successor);
        let pages = try_unfold((self.clone(), name.clone(), first), |(router, name, first)| async move {
            let Some(first) = first else {
                return Ok(None);
            };
            let page = router.members(&name, first, PAGE_MEMBERS).await?;
            let next = match page.last() {
                Some(last) if page.len() == PAGE_MEMBERS as usize => successor(last.account),
                Some(_) | None => None,
            };
            Ok(Some((page, (router, name, next))))
        });
        pages.boxed()
    }

    /// Copies a domain's pending policy into its accounts, and yields the number of each page.
    pub fn apply_domain_policy(&self, domain: &Domain) -> BoxStream<Result<u64, StoreError>> {
        if !domain.is_policy_pending {
            return stream::empty().boxed();
        }
        let pages = self.index_pages(&domain.name, None);
        let version = domain.policy_version;
        let steps = try_unfold(
            (self.clone(), domain.name.clone(), pages),
            move |(router, name, mut pages)| async move {
                let Some(page) = pages.try_next().await? else {
                    router.propose_domain(&name, DomainCommand::MarkPolicyApplied(version)).await?;
                    return Ok(None);
                };
                // An account that joined after a later change must not get this earlier one.
                if let Some(domain) = router.look_up_domain(&name).await?.domain {
                    let changes: Vec<_> =
                        page.iter().map(|member| router.set_policy(&domain, member.account)).collect();
                    stream::iter(changes).buffer_unordered(CONCURRENT_CALLS_MAX).try_collect::<()>().await?;
                }
                Ok(Some((page.len() as u64, (router, name, pages))))
            },
        );
        steps.boxed()
    }

    fn unless_in_progress(&self) -> DomainIndexCheck {
        DomainIndexCheck::UnchangedSince(self.now().before(OPERATION_TIME_MAX))
    }

    /// Adds every account to the index of its domain, and returns their number.
    pub async fn index_all_accounts(&self) -> Result<u64, StoreError> {
        let check = self.unless_in_progress();
        let mut count = 0;
        let mut batches = self.accounts_and_teams().try_chunks(BATCH_ACCOUNTS);
        while let Some(batch) = batches.try_next().await.map_err(|failed| failed.1)? {
            let mut domains = BTreeMap::<DomainName, Vec<DomainIndexEntry>>::new();
            for (name, member) in batch.iter().filter_map(|info| DomainIndexEntry::of(&info.account)) {
                domains.entry(name).or_default().push(member);
                count += 1;
            }
            let changes =
                domains.into_iter().map(|(name, members)| self.change_index(admission(name, members, check)));
            let changes: Vec<_> = changes.collect();
            stream::iter(changes).buffer_unordered(CONCURRENT_CALLS_MAX).try_collect::<()>().await?;
        }
        Ok(count)
    }

    /// Adds an account to the index of its domain if it is missing there, as after a recovery that lost changes.
    pub async fn reconcile_index_entry(&self, account: &Account) -> Result<(), StoreError> {
        let Some((name, member)) = DomainIndexEntry::of(account) else {
            return Ok(());
        };
        let listed = self.members(&name, account.id, 1).await?;
        if listed.iter().any(|listed| listed.account == account.id) {
            return Ok(());
        }
        self.change_index(admission(name, vec![member], self.unless_in_progress())).await?;
        self.adopt_policy(&account.address, account.id, DomainPolicy::default()).await
    }

    /// Adds these accounts, and with `has_links` their aliases, to the indexes of their domains wherever they are missing.
    ///
    /// # Errors
    /// The first error, after all accounts have been checked whose domains are available.
    pub async fn reconcile_index(
        &self,
        accounts: BoxStream<Result<AccountInfo, StoreError>>,
        has_links: bool,
    ) -> Result<(), StoreError> {
        let mut scan = Scan::default();
        let mut pages = accounts.try_chunks(PAGE_MEMBERS as usize);
        while let Some(page) = pages.try_next().await.map_err(|failed| failed.1)? {
            let mut checks = Vec::new();
            for info in &page {
                let domain = DomainName::of(&info.account.address);
                let slot = domain.map_or(info.account.id.slot(), |name| name.id().slot());
                checks.push((self.group_at(slot), self.reconcile_index_entry(&info.account).boxed()));
                if has_links {
                    for (name, link) in Link::all_of(info) {
                        let group = self.group_at(name.id().slot());
                        checks.push((group, self.reconcile_link(name, link).boxed()));
                    }
                }
            }
            scan.run(checks).await;
        }
        scan.finish()
    }

    /// Checks every entry of a domain's index against its account, with one call each, and corrects both. It also renews the survey.
    ///
    /// # Errors
    /// The first error, after all accounts have been checked whose groups are available.
    pub async fn reconcile_domain(&self, domain: &Domain) -> Result<(), StoreError> {
        self.reconcile_domains(vec![domain.clone()], false).await
    }

    /// Like [`reconcile_domain`](Self::reconcile_domain), for several. With `has_links`, it also drops their stale links, and
    /// lets those lapse that are unused.
    ///
    /// # Errors
    /// The first error, after all accounts have been checked whose groups are available.
    pub async fn reconcile_domains(&self, domains: Vec<Domain>, has_links: bool) -> Result<(), StoreError> {
        let mut scan = Scan::default();
        for domain in &domains {
            let outcome = self.scan_entries(domain, &mut scan).await;
            scan.note(outcome)?;
        }
        // Readers ignore a stale link, so these can wait until all groups are available.
        if has_links && !scan.has_skipped() {
            for domain in &domains {
                scan.note(self.drop_stale_links(&domain.name).await)?;
                if domain.may_lapse() {
                    scan.note(Box::pin(self.lapse_if_unused(&domain.name)).await)?;
                }
            }
        }
        scan.finish()
    }

    /// Also surveys a large domain, provided that every account could be read.
    async fn scan_entries(&self, domain: &Domain, scan: &mut Scan) -> Result<(), StoreError> {
        let name = &domain.name;
        let mut surveyor = Surveyor::new(self.now());
        let mut is_whole = true;
        let mut pages = self.index_pages(name, None);
        while let Some(page) = pages.try_next().await? {
            let mut change = admission(name.clone(), Vec::new(), self.unless_in_progress());
            let mut found = vec![None; page.len()];
            let checks = page.iter().zip(&mut found).map(|(listed, found)| {
                let check = async move {
                    *found = Some(self.checked_account(domain, listed.account).await?);
                    Ok(())
                };
                (self.group_at(listed.account), check.boxed())
            });
            scan.run(checks.collect()).await;
            for (listed, found) in page.into_iter().zip(found) {
                match found {
                    None => is_whole = false,
                    Some(None) => change.released.push(listed.account),
                    Some(Some((info, actual))) => {
                        if !actual.is_team {
                            surveyor.add(&info);
                        }
                        if actual != listed {
                            change.admitted.push(actual);
                        }
                    }
                }
            }
            if !change.admitted.is_empty() || !change.released.is_empty() {
                tracing::debug!(domain = %name, updated = change.admitted.len(), dropped = change.released.len(), "correcting a domain's index");
                self.change_index(change).await?;
            }
        }
        if is_whole && domain.accounts > SMALL_DOMAIN_ACCOUNTS_MAX {
            let record = DomainCommand::RecordSurvey(Box::new(surveyor.finish()));
            self.propose_domain(name, record).await?;
        }
        Ok(())
    }

    /// Like [`account_in`](Self::account_in), and gives the account its domain's policy if it lacks that.
    async fn checked_account(
        &self,
        domain: &Domain,
        account: AccountId,
    ) -> Result<Option<(AccountInfo, DomainIndexEntry)>, StoreError> {
        let found = self.account_in(&domain.name, account).await?;
        if let Some((info, _)) = &found
            && !domain.policy().has_same_effect(info.domain_policy)
        {
            self.adopt_policy(&info.account.address, account, info.domain_policy).await?;
        }
        Ok(found)
    }

    /// Returns an account and the entry that it should have, if it belongs to this domain.
    pub(crate) async fn account_in(
        &self,
        name: &DomainName,
        account: AccountId,
    ) -> Result<Option<(AccountInfo, DomainIndexEntry)>, StoreError> {
        Ok(self.existing_account(account).await?.and_then(|info| {
            let (own, member) = DomainIndexEntry::of(&info.account)?;
            (own == *name).then_some((info, member))
        }))
    }
}

fn admission(
    name: DomainName,
    admitted: Vec<DomainIndexEntry>,
    check: DomainIndexCheck,
) -> DomainIndexChange {
    let released = Vec::new();
    DomainIndexChange { name, admitted, released, check }
}

fn release(name: DomainName, account: AccountId, check: DomainIndexCheck) -> DomainIndexChange {
    let admitted = Vec::new();
    let released = vec![account];
    DomainIndexChange { name, admitted, released, check }
}

fn successor(account: AccountId) -> Option<AccountId> {
    Some(AccountId(u128::from_be_bytes(account.0).checked_add(1)?.to_be_bytes()))
}
