//! Ordered lists of a domain's accounts: by address, from an index, and by usage or state, from a [`Survey`].
//!
//! Both are kept with the domain. Either may be stale, so readers check each entry against its account.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

use crate::account::{Account, AccountState};
use crate::address::Address;
use crate::ids::AccountId;
use crate::query::AccountInfo;
use crate::time::Timestamp;

/// Maximum number of accounts in each ranking of a survey.
pub const RANKED_ACCOUNTS_MAX: usize = 1_000;
/// A domain with at most this many accounts is surveyed on request, and stores no survey.
pub const SMALL_DOMAIN_ACCOUNTS_MAX: u64 = 100;
/// An account is dormant after this long without a login.
const DORMANT_AFTER: Duration = Duration::from_hours(90 * 24);
/// An account is nearly full from this share of its quota on.
const NEARLY_FULL_PERMILLE: u64 = 900;

/// Returns a name as a search compares it: in lower case, and without accents and apostrophes.
#[must_use]
pub fn search_key(name: &str) -> String {
    let mut key = String::new();
    for character in name.nfkd().flat_map(char::to_lowercase) {
        match character {
            '\'' | '‘' | '’' | 'ʼ' => {}
            'æ' => key.push_str("ae"),
            'œ' => key.push_str("oe"),
            'ß' => key.push_str("ss"),
            'đ' => key.push('d'),
            'ı' => key.push('i'),
            'ł' => key.push('l'),
            'ø' => key.push('o'),
            _ if is_combining_mark(character) => {}
            _ => key.push(character),
        }
    }
    key
}

/// An entry in a domain's index of addresses, which has this order.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct NamedAccount {
    /// The local part of its address. During a rename, two entries can have the same.
    pub name: String,
    /// The account.
    pub account: AccountId,
}

/// A part of that index.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct AddressPage {
    /// The entries.
    pub entries: Vec<NamedAccount>,
    /// Whether the index has all accounts of the domain, including those that are older than the index.
    pub is_complete: bool,
}

/// The lists of a survey.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ranking {
    /// Accounts with mail, by the used share of their quota, and then by size.
    Fullest,
    /// Accounts without a login for 90 days, the longest first.
    Dormant,
    /// Suspended accounts, by address.
    Suspended,
}

/// What a scan of all accounts of a domain has found.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Survey {
    /// When the scan began.
    pub time: Timestamp,
    /// The number of accounts.
    pub accounts: u64,
    /// The size of the accounts' mail.
    pub storage_bytes: u64,
    /// The number of the accounts' messages.
    pub messages: u64,
    /// See [`Ranking::Fullest`]. It counts only the accounts that use 90 % of a quota.
    pub fullest: RankedAccounts,
    /// See [`Ranking::Dormant`].
    pub dormant: RankedAccounts,
    /// See [`Ranking::Suspended`].
    pub suspended: RankedAccounts,
}

/// One ranking of a survey.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RankedAccounts {
    /// How many accounts there are of this kind.
    pub count: u64,
    /// The first [`RANKED_ACCOUNTS_MAX`].
    pub first: Vec<AccountId>,
}

/// Selects one page of a domain's accounts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ListQuery {
    /// Which accounts, in which order.
    pub order: ListOrder,
    /// The [`AccountList::next`] of the previous page.
    pub after: Option<String>,
    /// Maximum number of accounts.
    pub limit: u16,
    /// Whether the accounts of unavailable groups are left out, instead of failing the call.
    pub may_be_partial: bool,
}

/// The order of a list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ListOrder {
    /// By address, of the accounts whose local part begins with this text.
    Address(String),
    /// By address, of the accounts whose local part contains all these texts. One page scans a bounded part of the index.
    Containing(Vec<String>),
    /// As in the last survey.
    Ranked(Ranking),
}

/// One page of a domain's accounts, as they are now.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct AccountList {
    /// The accounts. Stale entries are left out, so even a page that has a successor may be short.
    pub accounts: Vec<AccountInfo>,
    /// The cursor of the next page, if there is one.
    pub next: Option<String>,
    /// Whether accounts were left out, because their groups are unavailable.
    pub is_partial: bool,
}

/// The domains of the groups that respond.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DomainList {
    /// In no particular order.
    pub domains: Vec<crate::domain::Domain>,
    /// Whether a group did not respond.
    pub is_partial: bool,
}

impl Ranking {
    /// Returns whether an account belongs in this ranking.
    #[must_use]
    pub fn includes(self, info: &AccountInfo, now: Timestamp) -> bool {
        match self {
            Self::Fullest => info.account.usage.messages > 0,
            Self::Dormant => last_activity(info) < now.before(DORMANT_AFTER),
            Self::Suspended => info.account.state == AccountState::Suspended || info.is_suspended_by_domain,
        }
    }
}

impl Survey {
    /// Returns one of its rankings.
    #[must_use]
    pub fn ranked(&self, ranking: Ranking) -> &RankedAccounts {
        match ranking {
            Ranking::Fullest => &self.fullest,
            Ranking::Dormant => &self.dormant,
            Ranking::Suspended => &self.suspended,
        }
    }
}

/// Makes a survey in bounded memory, whatever the order of the accounts.
pub struct Surveyor {
    totals: Survey,
    fullest: BTreeSet<(Reverse<(u64, u64)>, AccountId)>,
    dormant: BTreeSet<(Timestamp, AccountId)>,
    suspended: BTreeSet<(Address, AccountId)>,
}

impl Surveyor {
    /// Begins a survey.
    #[must_use]
    pub fn new(time: Timestamp) -> Self {
        Self {
            totals: Survey { time, ..Survey::default() },
            fullest: BTreeSet::new(),
            dormant: BTreeSet::new(),
            suspended: BTreeSet::new(),
        }
    }

    /// Counts an account.
    pub fn add(&mut self, info: &AccountInfo) {
        let account = &info.account;
        let totals = &mut self.totals;
        totals.accounts += 1;
        totals.storage_bytes = totals.storage_bytes.saturating_add(account.usage.storage_bytes);
        totals.messages = totals.messages.saturating_add(account.usage.messages);
        if Ranking::Fullest.includes(info, totals.time) {
            let share = used_permille(account);
            totals.fullest.count += u64::from(share >= NEARLY_FULL_PERMILLE);
            let fullness = Reverse((share, account.usage.storage_bytes));
            rank(&mut self.fullest, fullness, account.id);
        }
        if Ranking::Dormant.includes(info, totals.time) {
            totals.dormant.count += 1;
            rank(&mut self.dormant, last_activity(info), account.id);
        }
        if Ranking::Suspended.includes(info, totals.time) {
            totals.suspended.count += 1;
            rank(&mut self.suspended, account.address.clone(), account.id);
        }
    }

    /// Returns the survey.
    #[must_use]
    pub fn finish(self) -> Survey {
        let mut survey = self.totals;
        survey.fullest.first = accounts_of(self.fullest);
        survey.dormant.first = accounts_of(self.dormant);
        survey.suspended.first = accounts_of(self.suspended);
        survey
    }
}

fn rank<K: Ord>(first: &mut BTreeSet<(K, AccountId)>, key: K, account: AccountId) {
    first.insert((key, account));
    if first.len() > RANKED_ACCOUNTS_MAX {
        first.pop_last();
    }
}

fn accounts_of<K>(ranked: BTreeSet<(K, AccountId)>) -> Vec<AccountId> {
    ranked.into_iter().map(|(_, account)| account).collect()
}

/// An account that nobody has logged in to counts from its creation.
fn last_activity(info: &AccountInfo) -> Timestamp {
    info.last_login.unwrap_or(info.account.created)
}

/// Returns the larger of the used shares of the storage and message quotas; 0 without either.
fn used_permille(account: &Account) -> u64 {
    let share =
        |used: u64, limit: Option<u64>| limit.map_or(0, |limit| used.saturating_mul(1000) / limit.max(1));
    let of_storage = share(account.usage.storage_bytes, account.limits.storage_bytes);
    of_storage.max(share(account.usage.messages, account.limits.messages))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranking_keeps_the_first_accounts_whatever_their_order() {
        let id = |number: u128| AccountId(number.to_be_bytes());
        let mut first = BTreeSet::new();
        for number in (0..3001).map(|step| step * 7 % 3001) {
            rank(&mut first, number, id(number));
        }
        assert_eq!(accounts_of(first), Vec::from_iter((0..1000).map(id)));
    }
}
