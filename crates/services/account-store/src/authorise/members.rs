//! Looks up the [members](mailstore::members) of an account, and applies the borders to them.

use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::members::{MemberEntry, MemberState, MembersError};
use mailstore::ports::AccountSelector;
use mailstore::query::AccountInfo;
use mailstore::sharing::Party;
use mailstore::{AccountId, Rejection, StoreError};
use tokio::time::timeout;

use crate::store::AccountStore;
use crate::tables;

/// How long the members wait for one whose group does not respond. It outlasts an election there.
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(3);

impl AccountStore {
    /// Returns the members of an account as they are now, ordered by address. Nothing is cached, because a former address may send
    /// as the account for as long as it is listed.
    pub fn member_entries<'a>(&'a self, owner: &'a AccountInfo) -> BoxFuture<'a, Vec<MemberEntry>> {
        Box::pin(async move {
            let party = self.party_of(owner);
            let members = owner.members.iter();
            let lookups = members.map(|(account, added_as)| self.member_entry(&party, *account, added_as));
            let mut entries = join_all(lookups).await;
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
        if party.allows(party.domain.as_ref()) {
            Ok(())
        } else {
            Err(MembersError::SharingOff.into())
        }
    }

    async fn member_entry(&self, owner: &Party, account: AccountId, added_as: &Address) -> MemberEntry {
        let lookup = async { self.router()?.stored_account(&AccountSelector::Id(account)).await };
        let found = timeout(LOOKUP_TIME_MAX, Box::pin(lookup)).await;
        let mut address = added_as.clone();
        let state = match found.unwrap_or(Err(StoreError::unavailable("the group does not respond"))) {
            Ok(info) => {
                let party = self.party_of(&info);
                // An address in another domain is the business of another customer.
                if party.domain == owner.domain {
                    address = info.account.address;
                }
                match info.account.state {
                    AccountState::Removed { .. } => MemberState::Removed,
                    _ if !owner.admits_member(&party) => MemberState::Blocked,
                    AccountState::Active | AccountState::Suspended => MemberState::Active,
                }
            }
            Err(StoreError::Rejected(Rejection::NoSuchAccount)) => MemberState::Removed,
            Err(error) => {
                tracing::info!(member = %account, %error, "failed to look up a member, who cannot send as the account meanwhile");
                MemberState::Unknown
            }
        };
        MemberEntry {
            account,
            address,
            state,
        }
    }

    fn party_of(&self, info: &AccountInfo) -> Party {
        self.sharing_rules()
            .party(&info.account.address, info.domain_policy.sharing)
    }
}
