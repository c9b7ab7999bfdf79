//! Binds the [targets](mailstore::target) of team addresses and forwards to accounts, and finds whom they stand for now.
//!
//! Deliveries, listings and the right to send as a team address all use [`AccountRouter::look_up_targets`], which also stores what it finds.

use std::time::Duration;

use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use mailstore::account::Account;
use mailstore::address::Address;
use mailstore::border::AccountMarks;
use mailstore::command::AccountCommand;
use mailstore::domain::{DomainName, Hosting};
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::forwarding::{ForwardingCommand, Targets, parse_target};
use mailstore::ports::RecipientRefusal;
use mailstore::query::AccountInfo;
use mailstore::target::{Binding, BoundTargets, Target};
use mailstore::{AccountId, StoreError};
use tokio::time::{Instant, timeout_at};

use crate::AccountRouter;
use crate::addresses::is_removed;
use crate::domain_index::CONCURRENT_CALLS_MAX;
use crate::recipients::{Purpose, Reached};

/// How long the lookups of one list of targets may take, so that an unavailable group delays nobody else's copy for long.
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(5);
/// The levels of nested team addresses that are searched for a live target. A deeper one counts as live.
const NESTING_MAX: u8 = 8;

pub(crate) const NO_LOOKUP: StoreError = StoreError::unavailable("a target cannot be looked up");

/// A target as it is now.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FoundTarget {
    /// The target, with its current address and binding.
    pub target: Target,
    /// Where the target's mail goes.
    pub reach: Reach,
}

/// Where the mail for a target goes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reach {
    /// To an account that the target stands for, with this login address.
    Member(AccountId, Address),
    /// To a team address, a catch-all, or an account that cannot be looked up at present.
    Account(AccountId),
    /// To the smarthost.
    Elsewhere,
    /// The target's address cannot be looked up at present.
    Unknown,
    /// Nowhere: the target is skipped.
    Nobody,
}

/// Whom an address leads to.
enum Holder {
    Account(Box<AccountInfo>, Option<String>),
    CatchAll(AccountId),
    Elsewhere,
    Nobody,
}

impl Reach {
    /// Returns the account of this cluster that gets the mail.
    #[must_use]
    pub fn account(&self) -> Option<AccountId> {
        match self {
            Self::Member(account, _) | Self::Account(account) => Some(*account),
            Self::Elsewhere | Self::Unknown | Self::Nobody => None,
        }
    }
}

impl AccountRouter {
    /// Looks up the targets of an account, and stores their new addresses and bindings. One that cannot be looked up stays as it is,
    /// and counts as live.
    pub fn look_up_targets<'a>(
        &'a self,
        owner: &'a Account,
        targets: &'a BoundTargets,
    ) -> BoxFuture<'a, Vec<FoundTarget>> {
        Box::pin(async move {
            let deadline = Instant::now() + LOOKUP_TIME_MAX;
            let lookups: Vec<_> = targets
                .iter()
                .map(|target| async move { (target, self.look_up_until(deadline, owner, 0, target).await) })
                .collect();
            let mut found: Vec<_> =
                stream::iter(lookups).buffer_unordered(CONCURRENT_CALLS_MAX).collect().await;
            found.sort_by(|(_, one), (_, other)| one.target.cmp(&other.target));
            let changed = found.iter().filter(|(before, now)| **before != now.target);
            let changed: Vec<_> =
                changed.map(|(before, now)| ((*before).clone(), now.target.clone())).collect();
            if !owner.marks.has(AccountMarks::TEAM_FROM_SOURCE) {
                let stored = tokio::time::timeout(LOOKUP_TIME_MAX, self.rebind(owner, changed)).await;
                if let Err(error) = stored.unwrap_or(Err(StoreError::OutcomeUnknown)) {
                    tracing::debug!(account = %owner.id, %error, "failed to store the bindings of targets; the next lookup retries");
                }
            }
            found.into_iter().map(|(_, now)| now).collect()
        })
    }

    /// Returns whether the mail of a team address would go anywhere.
    pub async fn has_live_target(&self, team: &Account, targets: &BoundTargets) -> bool {
        self.any_live(Instant::now() + LOOKUP_TIME_MAX, team, 0, targets).await
    }

    /// Returns an account as it is listed: its targets have their current addresses, and skipped accounts are orphaned.
    pub(crate) async fn with_current_targets(&self, mut info: AccountInfo) -> AccountInfo {
        let targets = &mut info.forwarding.forward.targets;
        if targets.is_empty() || info.account.marks.has(AccountMarks::TEAM_FROM_SOURCE) {
            return info;
        }
        let listed = |FoundTarget { mut target, reach }| {
            target.binding = match (reach, target.binding) {
                (Reach::Nobody, Binding::Account { .. }) => Binding::Orphaned,
                // Its domain has become hosted.
                (Reach::Nobody, Binding::Elsewhere) => Binding::Pending,
                (_, binding) => binding,
            };
            target
        };
        *targets = self.look_up_targets(&info.account, targets).await.into_iter().map(listed).collect();
        info
    }

    /// Binds the addresses that an administrator or a user sets as targets of `owner`.
    pub(crate) async fn bind_targets(
        &self,
        owner: &Address,
        addresses: &Targets,
    ) -> Result<BoundTargets, StoreError> {
        let bind = async |address: &Address| {
            let binding = match self.holder_of_target(address).await? {
                Holder::Account(info, detail) => {
                    self.mark_as_target(&info.account).await;
                    Binding::Account { id: info.account.id, detail }
                }
                // In the owner's domain, the catch-all only stands in until the address exists.
                Holder::CatchAll(id) if !self.is_in_domain_of(owner, address).await? => {
                    Binding::Account { id, detail: None }
                }
                Holder::CatchAll(_) | Holder::Nobody => Binding::Pending,
                Holder::Elsewhere => Binding::Elsewhere,
            };
            let address = address.clone();
            Ok(Target { address, binding })
        };
        let lookups: Vec<_> = addresses.iter().map(|address| Box::pin(bind(address))).collect();
        stream::iter(lookups).buffer_unordered(CONCURRENT_CALLS_MAX).try_collect().await
    }

    /// Returns whether an address is in a hosted domain, and mail for it would be refused.
    pub(crate) async fn reaches_nobody(&self, address: &Address) -> Result<bool, StoreError> {
        Ok(match self.holder_of_target(address).await? {
            Holder::Account(info, _) => is_removed(&info.account),
            Holder::CatchAll(_) | Holder::Elsewhere => false,
            Holder::Nobody => true,
        })
    }

    /// Returns the account and detail that an address stands for, without binding anything.
    pub(crate) async fn identity_of(&self, address: &Address) -> Result<Target, StoreError> {
        let binding = match self.holder_of_target(address).await? {
            Holder::Account(info, detail) => Binding::Account { id: info.account.id, detail },
            Holder::CatchAll(_) | Holder::Elsewhere | Holder::Nobody => Binding::Unbound,
        };
        let address = address.clone();
        Ok(Target { address, binding })
    }

    pub(crate) async fn rebind(
        &self,
        owner: &Account,
        changed: Vec<(Target, Target)>,
    ) -> Result<(), StoreError> {
        if !changed.is_empty() {
            let count = changed.len();
            self.propose_account(owner.id, AccountCommand::Forwarding(ForwardingCommand::Rebind(changed)))
                .await?;
            tracing::info!(account = %owner.id, count, "stored new addresses or bindings of targets");
        }
        Ok(())
    }

    fn any_live<'a>(
        &'a self,
        deadline: Instant,
        owner: &'a Account,
        depth: u8,
        targets: &'a BoundTargets,
    ) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            for target in targets {
                if self.look_up_until(deadline, owner, depth, target).await.reach != Reach::Nobody {
                    return true;
                }
            }
            false
        })
    }

    /// Looks up one target of an owner that is nested so many levels deep.
    async fn look_up_until(
        &self,
        deadline: Instant,
        owner: &Account,
        depth: u8,
        target: &Target,
    ) -> FoundTarget {
        let lookup = async {
            let mut target = target.clone();
            let reach = match Box::pin(self.update_target(owner, &mut target)).await? {
                Holder::Account(info, _) => self.reach_of(deadline, &info, depth).await?,
                Holder::CatchAll(id) => match self.existing_account(id).await? {
                    Some(info) if !is_removed(&info.account) => Reach::Account(id),
                    Some(_) | None => Reach::Nobody,
                },
                Holder::Elsewhere => Reach::Elsewhere,
                Holder::Nobody => Reach::Nobody,
            };
            Ok(FoundTarget { target, reach })
        };
        let found = timeout_at(deadline, Box::pin(lookup)).await.unwrap_or(Err(NO_LOOKUP));
        found.unwrap_or_else(|error| {
            tracing::debug!(account = %owner.id, %error, "failed to look up a target");
            let is_foreign = DomainName::of(&target.address) != DomainName::of(&owner.address);
            let reach = match target.binding {
                Binding::Account { id, .. } => Reach::Account(id),
                Binding::Orphaned | Binding::Lapsed => Reach::Nobody,
                // A copy for the address could reach a later holder, whom only a team's target may stand for.
                Binding::Pending if is_foreign || !owner.is_team() => Reach::Nobody,
                Binding::Pending | Binding::Unbound | Binding::Elsewhere => Reach::Unknown,
            };
            let target = target.clone();
            FoundTarget { target, reach }
        })
    }

    /// Gives a target its current address and binding, and returns whom it leads to.
    async fn update_target(&self, owner: &Account, target: &mut Target) -> Result<Holder, StoreError> {
        let holder = Box::pin(self.follow_binding(owner, target)).await?;
        let was_here = matches!(target.binding, Binding::Account { .. } | Binding::Pending);
        // The domain was hosted by mistake, so the address has always meant its user on another server.
        if was_here
            && matches!(holder, Holder::Nobody)
            && self.domain_of(&target.address).await?.is_some_and(|domain| domain.has_lapsed())
        {
            target.binding = Binding::Elsewhere;
            return Ok(Holder::Elsewhere);
        }
        Ok(holder)
    }

    async fn follow_binding(&self, owner: &Account, target: &mut Target) -> Result<Holder, StoreError> {
        let is_unbound = match target.binding {
            Binding::Account { id, .. } => return self.follow_account(id, target).await,
            Binding::Orphaned | Binding::Lapsed => return Ok(Holder::Nobody),
            Binding::Pending if !self.is_in_domain_of(&owner.address, &target.address).await? => {
                return Ok(Holder::Nobody);
            }
            Binding::Pending | Binding::Elsewhere => false,
            Binding::Unbound => true,
        };
        let holder = self.holder_of_target(&target.address).await?;
        if target.binding == Binding::Pending && !owner.is_team() && matches!(holder, Holder::Account(..)) {
            // The address may be a typing error, and its new holder a stranger.
            target.binding = Binding::Lapsed;
            return Ok(Holder::Nobody);
        }
        target.binding = match &holder {
            Holder::Account(info, detail) => Binding::Account { id: info.account.id, detail: detail.clone() },
            Holder::CatchAll(id) if is_unbound => Binding::Account { id: *id, detail: None },
            Holder::Nobody if is_unbound => Binding::Orphaned,
            Holder::CatchAll(_) | Holder::Nobody => target.binding.clone(),
            Holder::Elsewhere => Binding::Elsewhere,
        };
        Ok(holder)
    }

    /// Follows a bound target through renames, and through a restore from a backup, which gives its account a new ID.
    async fn follow_account(&self, bound: AccountId, target: &mut Target) -> Result<Holder, StoreError> {
        let deferral = self.deferral();
        let info = match self.existing_account(bound).await? {
            Some(info) if !is_removed(&info.account) => Some(info),
            Some(_) | None => match self.account_reached_by(&target.address).await? {
                Some(holder) if holder != bound => self.restored_from(bound, holder).await?,
                Some(_) | None => None,
            },
        };
        let (Some(info), Binding::Account { id, detail }) = (info, &mut target.binding) else {
            // It may yet return from a backup, even if another account has its address now.
            deferral.check_address(&target.address)?;
            return Ok(Holder::Nobody);
        };
        *id = info.account.id;
        let own = || std::iter::once(&info.account.address).chain(&info.aliases);
        if !own().any(|own| *own == target.address)
            && self.account_reached_by(&target.address).await? != Some(*id)
        {
            let renamed = own().find_map(|own| with_detail(own, &target.address, detail.as_deref()));
            target.address = renamed.unwrap_or_else(|| target.address.clone());
        }
        let hosting = self.domain_of(&target.address).await?.map(|domain| domain.settings.hosting);
        Ok(match hosting {
            Some(Hosting::Off) => Holder::Elsewhere,
            Some(Hosting::On | Hosting::Unclaimed) | None => Holder::Account(Box::new(info), detail.clone()),
        })
    }

    /// Returns an account if a restore from a backup has created it in place of `saved`.
    pub(crate) async fn restored_from(
        &self,
        saved: AccountId,
        account: AccountId,
    ) -> Result<Option<AccountInfo>, StoreError> {
        let is_restored = |info: &AccountInfo| {
            info.account.restoration.is_some_and(|restoration| restoration.of == Some(saved))
        };
        Ok(self.existing_account(account).await?.filter(is_restored))
    }

    async fn reach_of(&self, deadline: Instant, info: &AccountInfo, depth: u8) -> Result<Reach, StoreError> {
        let account = &info.account;
        if is_removed(account) {
            return Ok(Reach::Nobody);
        }
        self.mark_as_target(account).await;
        if account.is_team() {
            let targets = &info.forwarding.forward.targets;
            let is_live = depth >= NESTING_MAX || self.any_live(deadline, account, depth + 1, targets).await;
            return Ok(if is_live { Reach::Account(account.id) } else { Reach::Nobody });
        }
        // The account outlives a user whom the identity source has lost.
        if info.is_from_source && self.check_account(account.id).await == Err(RecipientRefusal::Unknown) {
            return Ok(Reach::Nobody);
        }
        Ok(Reach::Member(account.id, account.address.clone()))
    }

    /// A failure risks a second copy, until the next lookup.
    async fn mark_as_target(&self, account: &Account) {
        if account.marks.has(AccountMarks::TARGET) {
            return;
        }
        let mark = AccountCommand::Forwarding(ForwardingCommand::MarkAsTarget);
        if let Err(error) = Box::pin(self.propose_account(account.id, mark)).await {
            tracing::debug!(account = %account.id, %error, "failed to mark an account as a target");
        }
    }

    async fn holder_of_target(&self, address: &Address) -> Result<Holder, StoreError> {
        let address = &EnvelopeAddress::from(address.clone());
        let resolve = async |purpose| match Box::pin(self.resolve_target_for(address, purpose)).await {
            Ok(found) => Ok(Some(found)),
            Err(RecipientRefusal::Unknown) => Ok(None),
            Err(_) => Err(NO_LOOKUP),
        };
        Ok(match resolve(Purpose::Sending).await? {
            Some(Some(recipient)) => match self.existing_account(recipient.account).await? {
                Some(info) if !self.is_past_retention(&info.account) => {
                    Holder::Account(Box::new(info), recipient.detail)
                }
                Some(_) | None => Holder::Nobody,
            },
            Some(None) => Holder::Elsewhere,
            None => match resolve(Purpose::Routing).await?.flatten() {
                Some(recipient) => Holder::CatchAll(recipient.account),
                None => Holder::Nobody,
            },
        })
    }

    async fn account_reached_by(&self, address: &Address) -> Result<Option<AccountId>, StoreError> {
        let reached = Box::pin(self.would_reach(&address.clone().into(), None)).await;
        Ok(match reached.map_err(|_| NO_LOOKUP)? {
            Reached::Account(account) => Some(account),
            Reached::Address | Reached::Nobody => None,
        })
    }

    /// Returns whether an address is in the domain of `owner`, or in one of its alias domains.
    async fn is_in_domain_of(&self, owner: &Address, address: &Address) -> Result<bool, StoreError> {
        let own = DomainName::of(owner);
        if DomainName::of(address) == own {
            return Ok(true);
        }
        let alias_of = self.domain_of(address).await?.and_then(|domain| domain.settings.alias_of);
        Ok(own.is_some() && alias_of == own)
    }
}

/// Returns the target for an account's address, with the detail and the delimiter of its `former` one.
fn with_detail(own: &Address, former: &Address, detail: Option<&str>) -> Option<Address> {
    let suffix = detail.and_then(|detail| {
        let delimiter = former.local_part().strip_suffix(detail)?.chars().next_back()?;
        Some(format!("{delimiter}{detail}"))
    });
    parse_target(&format!("{}{}@{}", own.local_part(), suffix.unwrap_or_default(), own.domain()?))
}
