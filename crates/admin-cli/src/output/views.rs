//! Output representations of the model's types. Field names are the JSON keys.

use jiff::Timestamp as Instant;
use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::backend::{BackendAssignment, BackendState};
use mailstore::links::{HeldAddress, Holder};
use mailstore::login::{AppPassword, Protocols};
use mailstore::mailbox::SpecialUse;
use mailstore::outgoing::QueuedMail;
use mailstore::ports::{GroupStatus, LeaderStatus, NodeStatus, SessionInfo};
use mailstore::query::{AccountInfo, TreeEntry};
use mailstore::script::{ScriptFailure, ScriptList};
use mailstore::target::TargetList;
use mailstore::time::Timestamp;
use mailstore::undelete::{DeletedMail, DeletedMailbox, DeletedMessage};
use serde::Serialize;

/// Formats a timestamp in RFC 3339, in whole seconds.
pub(crate) fn time(timestamp: Timestamp) -> String {
    let seconds = i64::try_from(timestamp.seconds()).unwrap_or(i64::MAX);
    Instant::from_second(seconds).unwrap_or(Instant::MAX).to_string()
}

#[derive(Debug, Serialize)]
pub(crate) struct AccountView {
    pub(crate) id: String,
    pub(crate) address: String,
    pub(crate) state: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) purge_after: Option<String>,
    #[serde(rename = "home", skip_serializing_if = "Option::is_none")]
    pub(crate) backend: Option<BackendView>,
    #[serde(flatten)]
    pub(crate) quota: QuotaView,
    pub(crate) created: String,
    pub(crate) aliases: Vec<String>,
    /// Allowed login protocols; omitted if all are allowed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) protocols: Option<Vec<&'static str>>,
    /// Allowed client networks; empty if all are allowed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) networks: Vec<String>,
    /// Whether the account is only suspended because its domain is; omitted if not.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) suspended_by_domain: bool,
    /// Accurate to a day; omitted if none is recorded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) last_login: Option<String>,
    /// The last login, open session or access by another user; omitted if none is recorded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) last_use: Option<String>,
    /// Whether it has no login, and exists for its members; omitted if not.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) shared: bool,
    /// Whether an identity source holds its password; omitted if not.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) from_source: bool,
    /// The names under which the account follows its identity source; omitted if it has none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) login_names: Vec<String>,
    /// The targets of the account's forward; omitted if it has none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) forward: Vec<String>,
}

/// The migration state of an account that has or had a backend.
#[derive(Debug, Serialize)]
pub(crate) struct BackendView {
    pub(crate) server: String,
    /// The state's released name in JSON.
    pub(crate) state: &'static str,
    #[serde(skip)]
    pub(crate) description: &'static str,
    pub(crate) taken_over: Option<String>,
}

impl From<&BackendAssignment> for BackendView {
    fn from(backend: &BackendAssignment) -> Self {
        let (state, description) = match backend.state {
            BackendState::Passthrough => ("there", "proxied"),
            BackendState::Frozen { .. } => ("held", "frozen"),
            BackendState::Local => ("here", "cut over"),
        };
        Self {
            server: backend.server.to_string(),
            state,
            description,
            taken_over: backend.cut_over_at.map(time),
        }
    }
}

/// Usage and limits. A limit is `null` if unlimited.
#[derive(Debug, Serialize)]
pub(crate) struct QuotaView {
    pub(crate) storage_bytes: u64,
    pub(crate) storage_bytes_limit: Option<u64>,
    pub(crate) messages: u64,
    pub(crate) messages_limit: Option<u64>,
    pub(crate) mailboxes: u32,
    pub(crate) mailboxes_limit: Option<u64>,
}

impl From<&AccountInfo> for QuotaView {
    fn from(info: &AccountInfo) -> Self {
        let limits = info.account.limits;
        let usage = info.account.usage;
        Self {
            storage_bytes: usage.storage_bytes,
            storage_bytes_limit: limits.storage_bytes,
            messages: usage.messages,
            messages_limit: limits.messages,
            mailboxes: info.mailboxes,
            mailboxes_limit: limits.mailboxes,
        }
    }
}

impl From<&AccountInfo> for AccountView {
    fn from(info: &AccountInfo) -> Self {
        let account = &info.account;
        let (state, purge_after) = match account.state {
            AccountState::Active | AccountState::Suspended if account.is_being_restored() => {
                ("restoring", None)
            }
            AccountState::Active => ("active", None),
            AccountState::Suspended => ("suspended", None),
            AccountState::Removed { purge_after } => ("removed", Some(time(purge_after))),
        };
        Self {
            id: account.id.to_string(),
            address: account.address.to_string(),
            state,
            purge_after,
            backend: account.backend.as_ref().map(BackendView::from),
            quota: QuotaView::from(info),
            created: time(account.created),
            aliases: info.aliases.iter().map(ToString::to_string).collect(),
            suspended_by_domain: info.is_suspended_by_domain,
            last_login: info.last_login.map(time),
            last_use: info.last_use.map(time),
            from_source: info.is_from_source,
            shared: account.is_shared(),
            login_names: info.login_names.iter().map(ToString::to_string).collect(),
            forward: TargetList::from(&info.forwarding.forward.targets).targets,
            protocols: some_protocols(info.login_rules.protocols),
            networks: info.login_rules.networks.iter().map(ToString::to_string).collect(),
        }
    }
}

fn some_protocols(protocols: Protocols) -> Option<Vec<&'static str>> {
    (protocols != Protocols::ALL).then(|| protocols.names().collect())
}

/// Formats an app password's protocols for a table.
pub(crate) fn protocols_cell(protocols: Option<&[&'static str]>) -> String {
    protocols.map_or_else(|| "all".to_owned(), |names| names.join(", "))
}

#[derive(Debug, Serialize)]
pub(crate) struct AppPasswordView {
    pub(crate) name: String,
    /// `null` if all protocols are allowed.
    pub(crate) protocols: Option<Vec<&'static str>>,
    pub(crate) created: String,
    pub(crate) used: Option<String>,
}

impl From<&AppPassword> for AppPasswordView {
    fn from(password: &AppPassword) -> Self {
        Self {
            name: password.name.as_str().to_owned(),
            protocols: some_protocols(password.protocols),
            created: time(password.created),
            used: password.used.map(time),
        }
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct AliasView {
    pub(crate) alias: String,
    pub(crate) address: String,
    pub(crate) account: String,
}

impl AliasView {
    /// Returns an alias in a domain.
    pub(crate) fn of_held(held: &HeldAddress) -> Vec<Self> {
        let view = |holder: &Holder| Self {
            alias: held.address.to_string(),
            address: holder.address.to_string(),
            account: holder.id.to_string(),
        };
        held.holder.iter().map(view).collect()
    }

    /// Returns the aliases of an account.
    pub(crate) fn each(info: &AccountInfo) -> Vec<Self> {
        let view = |alias: &Address| Self {
            alias: alias.to_string(),
            address: info.account.address.to_string(),
            account: info.account.id.to_string(),
        };
        info.aliases.iter().map(view).collect()
    }
}

/// A mailbox. A subscription without a mailbox has no ID.
#[derive(Debug, Serialize)]
pub(crate) struct MailboxView {
    pub(crate) name: String,
    pub(crate) id: Option<u32>,
    pub(crate) subscribed: bool,
    pub(crate) special_use: Vec<&'static str>,
    pub(crate) messages: u32,
    pub(crate) unseen: u32,
    pub(crate) size_bytes: u64,
    pub(crate) uid_validity: Option<u32>,
}

impl From<&TreeEntry> for MailboxView {
    fn from(entry: &TreeEntry) -> Self {
        let mailbox = entry.mailbox.as_ref();
        Self {
            name: entry.name.to_string(),
            id: mailbox.map(|mailbox| mailbox.id.0),
            subscribed: entry.subscribed,
            special_use: mailbox.map_or_else(Vec::new, |mailbox| special_use(mailbox.special_use)),
            messages: mailbox.map_or(0, |mailbox| mailbox.messages),
            unseen: mailbox.map_or(0, |mailbox| mailbox.unseen),
            size_bytes: mailbox.map_or(0, |mailbox| mailbox.size_bytes),
            uid_validity: mailbox.map(|mailbox| mailbox.uid_validity.get()),
        }
    }
}

fn special_use(uses: SpecialUse) -> Vec<&'static str> {
    let names = [
        (SpecialUse::ALL, "all"),
        (SpecialUse::ARCHIVE, "archive"),
        (SpecialUse::DRAFTS, "drafts"),
        (SpecialUse::FLAGGED, "flagged"),
        (SpecialUse::JUNK, "junk"),
        (SpecialUse::SENT, "sent"),
        (SpecialUse::TRASH, "trash"),
        (SpecialUse::IMPORTANT, "important"),
    ];
    names.into_iter().filter(|(bit, _)| uses.contains(*bit)).map(|(_, name)| name).collect()
}

/// Deleted mail. `messages` is the total count and `last` lists the most recent.
#[derive(Debug, Serialize)]
pub(crate) struct DeletedMailView {
    pub(crate) mailboxes: Vec<DeletedMailboxView>,
    pub(crate) messages: u64,
    pub(crate) last: Vec<DeletedMessageView>,
}

#[derive(Debug, Serialize)]
pub(crate) struct DeletedMailboxView {
    pub(crate) name: String,
    pub(crate) deleted: String,
    pub(crate) messages: u64,
}

/// A deleted message. `mailbox` is `None` if its origin is no longer known.
#[derive(Debug, Serialize)]
pub(crate) struct DeletedMessageView {
    pub(crate) mailbox: Option<String>,
    pub(crate) deleted: String,
    pub(crate) size_bytes: u32,
    pub(crate) from: String,
    pub(crate) subject: String,
}

impl From<&DeletedMail> for DeletedMailView {
    fn from(mail: &DeletedMail) -> Self {
        let mailbox = |mailbox: &DeletedMailbox| DeletedMailboxView {
            name: mailbox.name.to_string(),
            deleted: time(mailbox.deleted),
            messages: mailbox.messages,
        };
        let message = |message: &DeletedMessage| DeletedMessageView {
            mailbox: message.mailbox.as_ref().map(ToString::to_string),
            deleted: time(message.deleted),
            size_bytes: message.size,
            from: message.sender.clone(),
            subject: message.subject.clone(),
        };
        Self {
            mailboxes: mail.mailboxes.iter().map(mailbox).collect(),
            messages: mail.messages,
            last: mail.last.iter().map(message).collect(),
        }
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct SessionView {
    pub(crate) id: String,
    pub(crate) address: String,
    pub(crate) account: String,
    pub(crate) protocol: String,
    pub(crate) peer: String,
    pub(crate) proxy: String,
    /// The backend, for a passthrough session.
    #[serde(rename = "home", skip_serializing_if = "Option::is_none")]
    pub(crate) backend: Option<String>,
    /// The master user who logged in, if it was not the owner.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) master: Option<String>,
    pub(crate) since: String,
}

impl From<&SessionInfo> for SessionView {
    fn from(session: &SessionInfo) -> Self {
        Self {
            id: session.session.to_string(),
            address: session.address.to_string(),
            account: session.account.to_string(),
            protocol: session.protocol.clone(),
            peer: session.peer.clone(),
            proxy: session.proxy.clone(),
            backend: session.backend.as_ref().map(ToString::to_string),
            master: session.master.as_ref().map(ToString::to_string),
            since: time(session.since),
        }
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct NodeView {
    pub(crate) node: String,
    pub(crate) version: String,
    pub(crate) started: String,
    pub(crate) sessions: u64,
    pub(crate) blob_bytes: u64,
    pub(crate) disk_free_bytes: u64,
    pub(crate) groups: Vec<GroupView>,
}

/// A group on one node. `leader` is `None` if unknown.
#[derive(Debug, Serialize)]
pub(crate) struct GroupView {
    pub(crate) group: u32,
    pub(crate) leader: Option<String>,
    pub(crate) term: u64,
    pub(crate) last_log_index: u64,
    pub(crate) applied_index: u64,
    pub(crate) snapshot_index: u64,
    pub(crate) voters: Vec<String>,
}

impl From<&NodeStatus> for NodeView {
    fn from(status: &NodeStatus) -> Self {
        let group = |group: &GroupStatus| GroupView {
            group: group.group.0,
            leader: match &group.leader {
                LeaderStatus::Local => Some(status.node.clone()),
                LeaderStatus::Remote(node) => Some(node.clone()),
                LeaderStatus::Unknown => None,
            },
            term: group.term,
            last_log_index: group.last_log_index,
            applied_index: group.applied_index,
            snapshot_index: group.snapshot_index,
            voters: group.voters.clone(),
        };
        Self {
            node: status.node.clone(),
            version: status.version.clone(),
            started: time(status.started),
            sessions: status.sessions,
            blob_bytes: status.blob_bytes,
            disk_free_bytes: status.disk_free_bytes,
            groups: status.groups.iter().map(group).collect(),
        }
    }
}

/// A script. `last_failure` is `None` if it has not failed since it was stored.
#[derive(Debug, Serialize)]
pub(crate) struct ScriptView {
    pub(crate) name: String,
    pub(crate) active: bool,
    pub(crate) size_bytes: u32,
    pub(crate) imapsieve: Option<bool>,
    pub(crate) last_failure: Option<ScriptFailureView>,
}

#[derive(Debug, Serialize)]
pub(crate) struct ScriptFailureView {
    pub(crate) time: String,
    pub(crate) line: u32,
    pub(crate) cause: String,
}

impl ScriptView {
    /// Returns the scripts of an account.
    pub(crate) fn each(list: &ScriptList) -> impl Iterator<Item = Self> {
        let failure = |failure: &ScriptFailure| ScriptFailureView {
            time: time(failure.time),
            line: failure.line,
            cause: failure.cause.clone(),
        };
        list.sizes.iter().map(move |(name, size)| Self {
            name: name.to_string(),
            active: list.active.as_ref() == Some(name),
            imapsieve: None,
            size_bytes: *size,
            last_failure: list.failures.get(name).map(failure),
        })
    }
}

/// A queued message. `last_answer` is `None` before the first attempt and during an attempt.
#[derive(Debug, Serialize)]
pub(crate) struct QueuedView {
    pub(crate) address: String,
    pub(crate) account: String,
    pub(crate) number: u64,
    pub(crate) sender: String,
    pub(crate) recipients: Vec<String>,
    pub(crate) since: String,
    pub(crate) attempts: u32,
    pub(crate) next_attempt: String,
    pub(crate) last_answer: Option<String>,
}

impl From<&QueuedMail> for QueuedView {
    fn from(queued: &QueuedMail) -> Self {
        Self {
            address: queued.address.to_string(),
            account: queued.account.to_string(),
            number: queued.number.0,
            sender: queued.sender.clone(),
            recipients: queued.recipients.clone(),
            since: time(queued.created),
            attempts: queued.attempts,
            next_attempt: time(queued.due),
            last_answer: queued.last_result.clone(),
        }
    }
}
