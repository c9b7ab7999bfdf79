//! Mail domains as tenants: their settings, and the index of their accounts.
//!
//! A domain's rows live in the group of its own slot, so no change covers both a domain and an account. The account is the source of
//! truth: it is admitted before it is created or grows, and released after it has left.

use std::fmt;

use crate::account::{Account, AccountState, QuotaLimits, QuotaUsage};
use crate::account_lists::Survey;
use crate::address::{Address, split_address};
use crate::ids::{AccountId, BlobId, Slot};
use crate::links::LinkChange;
use crate::sharing::SharingPolicy;
use crate::time::Timestamp;

/// Maximum length of a domain name, in bytes (RFC 5321 §4.5.3.1.2).
const NAME_BYTES_MAX: usize = 255;

/// A domain name in lower case and with A-labels, so that all spellings of a domain are equal.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct DomainName(Box<str>);

/// Identifies a domain: a hash of its name, which keeps the name out of table keys.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct DomainId(pub [u8; 16]);

impl DomainName {
    /// Returns the domain of an address; `None` for a plain login name.
    #[must_use]
    pub fn of(address: &Address) -> Option<Self> {
        let name = address.ascii_domain()?;
        (1..=NAME_BYTES_MAX).contains(&name.len()).then(|| Self(name.into()))
    }

    /// Parses the name of a domain that may exist, in any spelling.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        if text.contains('@') {
            return None;
        }
        Self::of(&Address::prepared(&format!("x@{}", text.trim()))?.with_ascii_dots())
    }

    /// Parses the name of a new domain, which must be a host name.
    #[must_use]
    pub fn for_new_domain(text: &str) -> Option<Self> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
        let is_label = |label: &str| (1..=63).contains(&label.len()) && label.bytes().all(is_allowed);
        Self::parse(text).filter(|name| name.0.split('.').all(is_label))
    }

    /// Returns the name.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the domain's id.
    #[must_use]
    pub fn id(&self) -> DomainId {
        let BlobId(hash) = BlobId::of(self.0.as_bytes());
        DomainId(hash.first_chunk().copied().unwrap_or_default())
    }

    /// Returns the address with the same local part in this domain.
    #[must_use]
    pub fn address_for(&self, address: &Address) -> Option<Address> {
        let (local, _) = split_address(address.as_str())?;
        Address::parse(&format!("{local}@{self}"))
    }
}

impl fmt::Display for DomainName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl DomainId {
    /// Returns the slot that holds the domain.
    #[must_use]
    pub fn slot(self) -> Slot {
        Slot::of(&self.0)
    }
}

/// What administrators set for a domain.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DomainSettings {
    /// The quota of new accounts. An absent limit is taken from the site's settings.
    pub default_limits: QuotaLimits,
    /// Maximum number of accounts.
    pub accounts_max: Option<u64>,
    /// Maximum sum of the accounts' storage quotas, in bytes.
    pub assigned_bytes_max: Option<u64>,
    /// Whether all accounts are suspended.
    pub is_suspended: bool,
    /// With whom users share mailboxes; `None` for the site's policy.
    pub sharing: Option<SharingPolicy>,
    /// The domain whose accounts receive this one's mail.
    pub alias_of: Option<DomainName>,
    /// Whether this site receives its mail.
    pub hosting: Hosting,
}

/// Whether MTAs deliver a domain's mail here.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Hosting {
    /// MTAs deliver the domain's mail here.
    #[default]
    On,
    /// The site has switched that off.
    Off,
    /// No administrator has added the domain: it exists because of a login or an alias, or has [lapsed](Domain::has_lapsed).
    Unclaimed,
}

impl Hosting {
    /// Returns its name in the admin API and in the log; `None` for the default.
    #[must_use]
    pub fn name(self) -> Option<&'static str> {
        match self {
            Self::On => None,
            Self::Off => Some("off"),
            Self::Unclaimed => Some("unclaimed"),
        }
    }

    /// Returns the value with this [name](Self::name).
    #[must_use]
    pub fn named(name: Option<&str>) -> Option<Self> {
        let all = [Self::On, Self::Off, Self::Unclaimed];
        all.into_iter().find(|hosting| hosting.name() == name)
    }

    /// Returns the value that the site chooses.
    #[must_use]
    pub fn switched(is_on: bool) -> Self {
        if is_on { Self::On } else { Self::Off }
    }
}

/// One of the [`DomainSettings`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DomainField {
    /// The default storage quota.
    DefaultStorage,
    /// The default message quota.
    DefaultMessages,
    /// The default mailbox quota.
    DefaultMailboxes,
    /// [`DomainSettings::accounts_max`].
    AccountsMax,
    /// [`DomainSettings::assigned_bytes_max`].
    AssignedMax,
    /// [`DomainSettings::is_suspended`].
    Suspended,
    /// [`DomainSettings::sharing`].
    Sharing,
    /// [`DomainSettings::alias_of`].
    AliasOf,
    /// [`DomainSettings::hosting`].
    Hosting,
}

impl DomainField {
    /// Every field.
    pub const ALL: [Self; 9] = [
        Self::DefaultStorage,
        Self::DefaultMessages,
        Self::DefaultMailboxes,
        Self::AccountsMax,
        Self::AssignedMax,
        Self::Suspended,
        Self::Sharing,
        Self::AliasOf,
        Self::Hosting,
    ];

    /// Returns the field's path in the admin API. It is also stored in the log.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::DefaultStorage => "default_limits.storage_bytes",
            Self::DefaultMessages => "default_limits.messages",
            Self::DefaultMailboxes => "default_limits.mailboxes",
            Self::AccountsMax => "accounts_max",
            Self::AssignedMax => "assigned_bytes_max",
            Self::Suspended => "suspended",
            Self::Sharing => "sharing",
            Self::AliasOf => "alias_of",
            Self::Hosting => "hosting",
        }
    }

    /// Returns the field with this path.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|field| field.as_str() == text)
    }
}

/// A change of some settings of a domain. The others keep their values, also under concurrent changes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DomainChange {
    /// The domain.
    pub name: DomainName,
    /// The new values.
    pub settings: DomainSettings,
    /// The settings that change.
    pub fields: Vec<DomainField>,
}

impl DomainChange {
    /// Returns the change that gives a new domain these settings. The change names the hosting only if that is not the default.
    #[must_use]
    pub fn of_all(name: DomainName, settings: DomainSettings) -> Self {
        let mut fields = DomainField::ALL.to_vec();
        fields.retain(|field| *field != DomainField::Hosting || settings.hosting != Hosting::On);
        Self { name, settings, fields }
    }

    /// Returns whether the domain is [unclaimed](Hosting::Unclaimed), and this change ends that. Any change claims a domain that has
    /// lapsed, as it would create a missing one.
    #[must_use]
    pub fn claims(&self, domain: &Domain) -> bool {
        domain.has_lapsed() || (domain.settings.hosting == Hosting::Unclaimed && self.is_claim())
    }

    /// Returns whether the change would claim an unclaimed domain.
    #[must_use]
    pub fn is_claim(&self) -> bool {
        self.fields.contains(&DomainField::Hosting) && self.settings.hosting != Hosting::Unclaimed
    }

    /// Applies the change.
    pub fn apply_to(&self, settings: &mut DomainSettings) {
        let new = &self.settings;
        let defaults = &mut settings.default_limits;
        for field in &self.fields {
            match field {
                DomainField::DefaultStorage => defaults.storage_bytes = new.default_limits.storage_bytes,
                DomainField::DefaultMessages => defaults.messages = new.default_limits.messages,
                DomainField::DefaultMailboxes => defaults.mailboxes = new.default_limits.mailboxes,
                DomainField::AccountsMax => settings.accounts_max = new.accounts_max,
                DomainField::AssignedMax => settings.assigned_bytes_max = new.assigned_bytes_max,
                DomainField::Suspended => settings.is_suspended = new.is_suspended,
                DomainField::Sharing => settings.sharing = new.sharing,
                DomainField::AliasOf => settings.alias_of.clone_from(&new.alias_of),
                DomainField::Hosting => settings.hosting = new.hosting,
            }
        }
    }
}

/// A domain. Its counts leave out removed accounts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Domain {
    /// The name.
    pub name: DomainName,
    /// The settings.
    pub settings: DomainSettings,
    /// When the settings were last set; `None` if the domain only exists because it had accounts.
    pub configured: Option<Timestamp>,
    /// The number of accounts.
    pub accounts: u64,
    /// The number of team addresses, which no other count includes. [`DomainSettings::accounts_max`] limits it separately.
    pub teams: u64,
    /// The number of accounts without a storage quota.
    pub unlimited_accounts: u64,
    /// The sum of the other accounts' storage quotas, in bytes.
    pub assigned_bytes: u128,
    /// The version of the domain's [policy](Self::policy).
    pub policy_version: u64,
    /// Whether some accounts may still have an earlier policy.
    pub is_policy_pending: bool,
}

impl Domain {
    /// Returns a domain without settings or accounts.
    #[must_use]
    pub fn new(name: DomainName, created: Timestamp) -> Self {
        Self {
            name,
            settings: DomainSettings::default(),
            configured: None,
            accounts: 0,
            teams: 0,
            unlimited_accounts: 0,
            assigned_bytes: 0,
            policy_version: created.0,
            is_policy_pending: false,
        }
    }

    /// Returns whether the domain has accounts or team addresses.
    #[must_use]
    pub fn has_accounts_or_teams(&self) -> bool {
        self.accounts > 0 || self.teams > 0
    }

    /// Returns whether the domain is hosted only because of accounts or team addresses that have left it.
    #[must_use]
    pub fn may_lapse(&self) -> bool {
        self.configured.is_none() && self.settings.hosting == Hosting::On && !self.has_accounts_or_teams()
    }

    /// Returns whether [`DomainCommand::Lapse`] has ended its hosting. Every other unclaimed domain was created with settings.
    #[must_use]
    pub fn has_lapsed(&self) -> bool {
        self.configured.is_none() && self.settings.hosting == Hosting::Unclaimed
    }

    /// Returns the settings that are copied into its accounts.
    #[must_use]
    pub fn policy(&self) -> DomainPolicy {
        DomainPolicy {
            version: self.policy_version,
            is_suspended: self.settings.is_suspended,
            sharing: self.settings.sharing,
        }
    }
}

/// What the accounts of a domain use.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DomainUsage {
    /// The number of accounts.
    pub accounts: u64,
    /// The accounts' quota usage.
    pub usage: QuotaUsage,
}

impl DomainUsage {
    /// Returns the sum with one more account.
    #[must_use]
    pub fn plus(self, account: &Account) -> Self {
        Self {
            accounts: self.accounts + 1,
            usage: QuotaUsage {
                storage_bytes: self.usage.storage_bytes.saturating_add(account.usage.storage_bytes),
                messages: self.usage.messages.saturating_add(account.usage.messages),
            },
        }
    }
}

/// The settings of a domain of which each account has a copy, so that logins and access checks need no other group.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DomainPolicy {
    /// Orders the policies of a domain, also across its removal, because it is at least the log time of its change.
    pub version: u64,
    /// Whether the domain is suspended.
    pub is_suspended: bool,
    /// The domain's own sharing policy.
    pub sharing: Option<SharingPolicy>,
}

impl DomainPolicy {
    /// Returns whether two policies differ in their version at most.
    #[must_use]
    pub fn has_same_effect(self, other: Self) -> bool {
        (self.is_suspended, self.sharing) == (other.is_suspended, other.sharing)
    }
}

/// An account in the index of its domain.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DomainIndexEntry {
    /// The account.
    pub account: AccountId,
    /// The account's storage quota in bytes, or its usage if that is larger; `None` for unlimited.
    pub storage_bytes: Option<u64>,
    /// Whether the account is a team address.
    pub is_team: bool,
    /// The account's name in the [index of addresses](crate::account_lists). `None` for a team address, and in old entries.
    pub name: Option<String>,
}

impl DomainIndexEntry {
    /// Returns the entry of an account or team address with this address and quota.
    #[must_use]
    pub fn new(account: AccountId, address: &Address, storage_bytes: Option<u64>, is_team: bool) -> Self {
        Self { account, storage_bytes, is_team, name: (!is_team).then(|| address.local_part().to_owned()) }
    }

    /// Returns the entry that an account would have with these limits.
    #[must_use]
    pub fn with_limits(account: &Account, limits: QuotaLimits) -> Self {
        let storage_bytes = limits.covering(&account.usage).storage_bytes;
        Self::new(account.id, &account.address, storage_bytes, account.is_team())
    }

    /// Returns the domain whose index should have this account, and the entry there.
    #[must_use]
    pub fn of(account: &Account) -> Option<(DomainName, Self)> {
        if matches!(account.state, AccountState::Removed { .. }) {
            return None;
        }
        Some((DomainName::of(&account.address)?, Self::with_limits(account, account.limits)))
    }
}

/// Commands on a domain. All are idempotent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DomainCommand {
    /// Changes settings, and creates the domain if it is missing.
    Configure(DomainChange),
    /// Creates or [claims](DomainChange::claims) the domain. Otherwise it fails, unless an attempt with the same random number did that.
    Create(DomainChange, u64),
    /// Deletes a domain that has no accounts.
    Remove,
    /// Changes the index, and creates the domain with its first account.
    ChangeIndex(DomainIndexChange),
    /// Records that every account has this version of the policy, or a later one.
    MarkPolicyApplied(u64),
    /// Changes the index of aliases and removed accounts.
    ChangeLinks(LinkChange),
    /// Replaces the survey, unless the domain is missing.
    RecordSurvey(Box<Survey>),
    /// Hosts an unclaimed domain because an administrator adds an address to it. That does not count as configuring it.
    Claim,
    /// Stops hosting a domain if it [may lapse](Domain::may_lapse). Its next account hosts it again.
    Lapse,
}

/// A change to the index of a domain.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DomainIndexChange {
    /// The domain.
    pub name: DomainName,
    /// The accounts to add or update.
    pub admitted: Vec<DomainIndexEntry>,
    /// The accounts to drop.
    pub released: Vec<AccountId>,
    /// The condition of the change.
    pub check: DomainIndexCheck,
}

/// The condition of a [`DomainIndexChange`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DomainIndexCheck {
    /// The domain's settings must allow it.
    Limits,
    /// As [`Limits`](Self::Limits), and a team address that becomes an account counts as a new one.
    Conversion,
    /// None, as for a restore.
    Nothing,
    /// Accounts whose entry was written after this time are skipped, since an operation on them may be in progress.
    UnchangedSince(Timestamp),
}

/// What a storage node knows of a domain.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DomainLookup {
    /// Whether all accounts have been indexed, including those that are older than the index.
    pub is_complete: bool,
    /// Whether all [links](crate::links) have been indexed, including those that are older than the index.
    pub has_links: bool,
    /// Whether the node may have been reverted to a snapshot, and so may lack addresses.
    pub is_unconfirmed: bool,
    /// Whether the node is known to have no identity source.
    pub lacks_identity_source: bool,
    /// The domain, if it exists.
    pub domain: Option<Domain>,
}

/// Why a domain refuses a change.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum DomainError {
    /// There is no such domain.
    #[error("no such domain")]
    Missing,
    /// The domain already exists.
    #[error("the domain already exists")]
    Exists,
    /// The domain cannot be removed or become an alias.
    #[error("the domain has accounts, team addresses or alias domains")]
    InUse,
    /// An alias domain has no accounts, and no aliases of its own.
    #[error("the domain is an alias of another")]
    IsAlias,
    /// The domain's accounts cannot be resumed, and it takes no new ones.
    #[error("the domain is suspended")]
    Suspended,
    /// [`DomainSettings::accounts_max`] is reached.
    #[error("the domain has reached its limit on accounts")]
    TooManyAccounts,
    /// [`DomainSettings::assigned_bytes_max`] would be exceeded.
    #[error("the storage quota exceeds what the domain has left to assign")]
    TooMuchAssigned,
    /// The domain's first customer would not get that mail.
    #[error("accounts of other domains have aliases or a catch-all in the domain")]
    ForeignAliases,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_a_domain_are_equal() {
        let address = Address::parse("info@bücher.example").expect("an address");
        for spelling in [" BÜCHER.example ", "bu\u{308}cher.example", "XN--bcher-kva.example"] {
            assert_eq!(DomainName::for_new_domain(spelling), DomainName::of(&address), "{spelling}");
        }
        assert_eq!(DomainName::of(&address).expect("a domain").as_str(), "xn--bcher-kva.example");
    }

    #[test]
    fn unicode_domain_is_converted_label_by_label() {
        for (typed, expected) in [
            ("עברית.example", "xn--5dbqzzl.example"),
            ("例え。テスト", "xn--r8jz45g.xn--zckzah"),
            ("例え｡テスト", "xn--r8jz45g.xn--zckzah"),
        ] {
            assert_eq!(DomainName::for_new_domain(typed).expect(typed).as_str(), expected);
        }
    }

    #[test]
    fn new_domain_must_be_a_host_name() {
        for invalid in [
            "",
            "@example.org",
            "a@example.org",
            "example.org.",
            "*.example.org",
            "a b",
            "https://example.org",
        ] {
            assert_eq!(DomainName::for_new_domain(invalid), None, "{invalid}");
        }
        // Accounts can have such a domain.
        assert!(DomainName::parse("a+b.example").is_some());
    }
}
