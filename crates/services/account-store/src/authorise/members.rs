//! Looks up the [members](mailstore::members) of an account, and applies the borders to them.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::members::{MemberEntry, MemberState, MembersError};
use mailstore::ports::AccountSelector;
use mailstore::query::AccountInfo;
use mailstore::sharing::Party;
use mailstore::{AccountId, GroupId, Rejection, StoreError};
use mailstore_engine::read;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::store::AccountStore;
use crate::tables;

/// How long the members wait for one whose group does not respond. It outlasts an election there.
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(3);
/// How long they wait for that group during [`SILENCE_TIME`] after it has failed to respond.
const SILENT_LOOKUP_TIME_MAX: Duration = Duration::from_millis(200);
const SILENCE_TIME: Duration = Duration::from_secs(60);

/// The groups that have not responded to a lookup of a member, and when that was.
#[derive(Default)]
pub(crate) struct SilentGroups(Mutex<BTreeMap<GroupId, Instant>>);

impl SilentGroups {
    /// Waits for a lookup in a group: briefly if that has just been silent, so that its outage delays few messages of other members.
    pub(super) async fn wait_for<T>(&self, group: GroupId, lookup: impl Future<Output = T>) -> Option<T> {
        let is_silent = self.0.lock().get(&group).is_some_and(|since| since.elapsed() < SILENCE_TIME);
        let patience = if is_silent { SILENT_LOOKUP_TIME_MAX } else { LOOKUP_TIME_MAX };
        let found = timeout(patience, lookup).await.ok();
        if found.is_some() {
            self.0.lock().remove(&group);
        } else if !is_silent {
            self.0.lock().insert(group, Instant::now());
        }
        found
    }
}

impl AccountStore {
    /// Returns the members of an account as they are now, ordered by address and without purged ones. Nothing is cached,
    /// because a former address may send as the account for as long as it is listed.
    pub fn member_entries<'a>(&'a self, owner: &'a AccountInfo) -> BoxFuture<'a, Vec<MemberEntry>> {
        Box::pin(async move {
            let party = self.party_of(owner);
            let members = owner.members.iter();
            let lookups = members.map(|(account, added_as)| self.member_entry(&party, *account, added_as));
            let mut entries: Vec<_> = join_all(lookups).await.into_iter().flatten().collect();
            entries.sort_by(|one, other| one.address.cmp(&other.address));
            entries
        })
    }

    /// Checks that the policy of an account's domain lets it have members.
    ///
    /// # Errors
    /// [`MembersError::SharingOff`], or if the account cannot be read.
    pub async fn check_admits_members(&self, account: AccountId) -> Result<(), StoreError> {
        let party = self.party_of(&self.read_account(account, tables::account_info).await?);
        if party.allows(party.domain.as_ref()) { Ok(()) } else { Err(MembersError::SharingOff.into()) }
    }

    /// Returns whether the borders let a user work in the account with this address, of which they are a member.
    #[must_use]
    pub fn is_membership_active(&self, user: &AccountInfo, account: &Address) -> bool {
        // In the user's own domain, the account has the same policy.
        let owner = self.sharing_rules().party(account, user.domain_policy.sharing);
        owner.admits_member(&self.party_of(user))
    }

    /// Returns the accounts that have a user as a member, as their notices have told.
    ///
    /// # Errors
    /// If the user's account cannot be read.
    pub async fn memberships(&self, user: AccountId) -> Result<Vec<MemberEntry>, StoreError> {
        let stored =
            self.read_account(user, |rows| Ok((tables::account_info(rows)?, read::memberships(rows)?)));
        let (info, accounts) = stored.await?;
        let entries = accounts.into_iter().map(|(account, address)| {
            let is_active = self.is_membership_active(&info, &address);
            let state = if is_active { MemberState::Active } else { MemberState::Blocked };
            MemberEntry { account, address, state }
        });
        Ok(entries.collect())
    }

    /// Refuses a member who wants to give up their rights.
    pub(super) async fn check_may_leave(&self, owner: AccountId, user: AccountId) -> Result<(), StoreError> {
        let is_member = self.read_account(owner, move |rows| Ok(read::is_member(rows, user)?));
        if is_member.await? {
            return Err(MembersError::CannotLeave.into());
        }
        Ok(())
    }

    async fn member_entry(
        &self,
        owner: &Party,
        account: AccountId,
        added_as: &Address,
    ) -> Option<MemberEntry> {
        let lookup = async { self.router()?.stored_account(&AccountSelector::Id(account)).await };
        let found = self.silent_groups().wait_for(self.group_of(account), Box::pin(lookup)).await;
        let mut address = added_as.clone();
        let state = match found.unwrap_or(Err(StoreError::unavailable("the group does not respond"))) {
            Ok(info) => {
                let party = self.party_of(&info);
                // An address in another domain is the business of another customer.
                if party.domain == owner.domain {
                    address = info.account.address;
                }
                match info.account.state {
                    // Its data may stay until the next scan.
                    AccountState::Removed { purge_after } if purge_after <= self.steady_now() => return None,
                    AccountState::Removed { .. } => MemberState::Removed,
                    _ if !owner.admits_member(&party) => MemberState::Blocked,
                    AccountState::Active | AccountState::Suspended => MemberState::Active,
                }
            }
            Err(StoreError::Rejected(Rejection::NoSuchAccount)) => return None,
            Err(error) => {
                tracing::info!(member = %account, %error, "failed to look up a member, who cannot send as the account meanwhile");
                MemberState::Unknown
            }
        };
        Some(MemberEntry { account, address, state })
    }

    fn party_of(&self, info: &AccountInfo) -> Party {
        self.sharing_rules().party(&info.account.address, info.domain_policy.sharing)
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn silent_group_gets_the_long_wait_once_a_minute() {
        let groups = SilentGroups::default();
        let wait = async |group| {
            let began = tokio::time::Instant::now();
            assert_eq!(groups.wait_for(GroupId(group), pending::<()>()).await, None);
            began.elapsed()
        };
        assert_eq!(wait(1).await, LOOKUP_TIME_MAX);
        assert_eq!(wait(1).await, SILENT_LOOKUP_TIME_MAX);
        assert_eq!(wait(2).await, LOOKUP_TIME_MAX);
        tokio::time::advance(SILENCE_TIME).await;
        assert_eq!(wait(1).await, LOOKUP_TIME_MAX);
        assert_eq!(groups.wait_for(GroupId(1), ready(7)).await, Some(7));
        assert_eq!(wait(1).await, LOOKUP_TIME_MAX, "it has answered since");
    }
}
