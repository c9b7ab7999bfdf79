//! The JSON objects that several operations share.

use mailstore::account::{AccountState, QuotaChange, QuotaLimits};
use mailstore::border::AccountMarks;
use mailstore::login::{AppPassword as StoredAppPassword, Protocols};
use mailstore::query::AccountInfo;
use mailstore::time::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::input::present_amount;
use crate::problem::Problem;

/// A time in RFC 3339 format.
#[derive(Serialize, ToSchema)]
#[schema(value_type = String, format = DateTime)]
pub(crate) struct Time(pub(crate) String);

impl From<Timestamp> for Time {
    fn from(time: Timestamp) -> Self {
        let seconds = i64::try_from(time.seconds()).unwrap_or(i64::MAX);
        Self(jiff::Timestamp::from_second(seconds).unwrap_or(jiff::Timestamp::MAX).to_string())
    }
}

/// One page of a list.
#[derive(Serialize, ToSchema)]
pub(crate) struct Page<T> {
    items: Vec<T>,
    /// The `after` of the next page; `null` on the last one.
    next: Option<String>,
    /// Only in the answer to `partial=true`: whether items are missing, because a part of the cluster is unavailable.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    partial: Option<bool>,
}

impl<T> Page<T> {
    pub(crate) fn new(items: Vec<T>, next: Option<String>) -> Self {
        Self { items, next, partial: None }
    }

    pub(crate) fn with_partial(self, partial: Option<bool>) -> Self {
        Self { partial, ..self }
    }

    /// Takes the items of a page, and one more if there is a next page.
    pub(crate) fn of(mut items: Vec<T>, limit: u16, cursor: impl Fn(&T) -> String) -> Self {
        let has_more = items.len() > usize::from(limit);
        items.truncate(limit.into());
        let next = if has_more { items.last().map(cursor) } else { None };
        Self::new(items, next)
    }
}

/// A list that is short enough for one page.
impl<T> FromIterator<T> for Page<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        Self::new(items.into_iter().collect(), None)
    }
}

/// The limits of an account. `null` is unlimited, and 0 is refused. In a change, a limit that is left out stays as it is.
#[derive(Default, Deserialize, Serialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Quota {
    #[serde(deserialize_with = "present_amount")]
    #[schema(value_type = Option<u64>)]
    pub(crate) storage_bytes: Option<Option<u64>>,
    #[serde(deserialize_with = "present_amount")]
    #[schema(value_type = Option<u64>)]
    pub(crate) messages: Option<Option<u64>>,
    #[serde(deserialize_with = "present_amount")]
    #[schema(value_type = Option<u64>)]
    pub(crate) mailboxes: Option<Option<u64>>,
}

impl Quota {
    pub(crate) fn change(&self) -> Result<QuotaChange, Problem> {
        // Other servers read 0 as unlimited.
        if [self.storage_bytes, self.messages, self.mailboxes].contains(&Some(Some(0))) {
            return Err(Problem::invalid("a quota of 0 would refuse all mail; send null for no limit"));
        }
        Ok(QuotaChange {
            limits: QuotaLimits {
                storage_bytes: self.storage_bytes.flatten(),
                messages: self.messages.flatten(),
                mailboxes: self.mailboxes.flatten(),
            },
            keeps_storage: self.storage_bytes.is_none(),
            keeps_messages: self.messages.is_none(),
            keeps_mailboxes: self.mailboxes.is_none(),
        })
    }
}

impl From<QuotaLimits> for Quota {
    fn from(limits: QuotaLimits) -> Self {
        Self {
            storage_bytes: Some(limits.storage_bytes),
            messages: Some(limits.messages),
            mailboxes: Some(limits.mailboxes),
        }
    }
}

/// The protocols that an account may use.
#[derive(Serialize, ToSchema)]
#[expect(clippy::struct_excessive_bools, reason = "one switch for each protocol")]
pub(crate) struct Switches {
    imap: bool,
    pop3: bool,
    managesieve: bool,
    /// Sending mail.
    submission: bool,
}

impl From<Protocols> for Switches {
    fn from(protocols: Protocols) -> Self {
        let [imap, pop3, managesieve, submission] = Protocols::NAMES.map(|name| protocols.contains(name));
        Self { imap, pop3, managesieve, submission }
    }
}

/// What counts against the quota.
#[derive(Serialize, ToSchema)]
struct Usage {
    storage_bytes: u64,
    messages: u64,
    mailboxes: u32,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum State {
    Active,
    Suspended,
    Removed,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct Account {
    /// Stays the same when the account is renamed.
    pub(crate) id: String,
    /// The login address.
    address: String,
    state: State,
    /// Whether the suspension is that of its domain.
    suspended_by_domain: bool,
    aliases: Vec<String>,
    quota: Quota,
    usage: Usage,
    created: Time,
    /// The last login of its owner, accurate to a day; `null` if none is recorded.
    last_login: Option<Time>,
    /// The last login, also of a master user, open session or access by another user, accurate to about a day; `null` if none is recorded.
    last_use: Option<Time>,
    /// Whether an identity source holds its password, and may determine its address and quota.
    from_source: bool,
    /// Whether it has no login, and exists for its members.
    shared: bool,
    protocols: Switches,
    /// The networks from which it may log in; empty for all.
    networks: Vec<String>,
    /// Whether a help desk has set its password, which the owner must change.
    temporary_password: bool,
    /// For a removed account, when its data is deleted.
    purge_after: Option<Time>,
}

impl From<AccountInfo> for Account {
    fn from(info: AccountInfo) -> Self {
        let account = info.account;
        Self {
            id: account.id.to_string(),
            address: account.address.to_string(),
            state: match account.state {
                AccountState::Removed { .. } => State::Removed,
                AccountState::Active if !info.is_suspended_by_domain => State::Active,
                AccountState::Active | AccountState::Suspended => State::Suspended,
            },
            suspended_by_domain: info.is_suspended_by_domain,
            aliases: info.aliases.iter().map(ToString::to_string).collect(),
            quota: account.limits.into(),
            usage: Usage {
                storage_bytes: account.usage.storage_bytes,
                messages: account.usage.messages,
                mailboxes: info.mailboxes,
            },
            created: account.created.into(),
            last_login: info.last_login.map(Time::from),
            last_use: info.last_use.map(Time::from),
            from_source: info.is_from_source,
            shared: account.is_shared(),
            protocols: info.login_rules.protocols.into(),
            networks: info.login_rules.networks.iter().map(ToString::to_string).collect(),
            temporary_password: account.marks.has(AccountMarks::TEMPORARY_PASSWORD),
            purge_after: match account.state {
                AccountState::Removed { purge_after } => Some(purge_after.into()),
                AccountState::Active | AccountState::Suspended => None,
            },
        }
    }
}

#[derive(Serialize, ToSchema)]
pub(crate) struct AppPassword {
    name: String,
    protocols: Vec<String>,
    created: Time,
    /// The last login with it, accurate to a day.
    used: Option<Time>,
}

impl From<StoredAppPassword> for AppPassword {
    fn from(password: StoredAppPassword) -> Self {
        Self {
            name: password.name.as_str().to_owned(),
            protocols: password.protocols.names().map(str::to_owned).collect(),
            created: password.created.into(),
            used: password.used.map(Time::from),
        }
    }
}
