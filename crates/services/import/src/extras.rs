//! The scripts, rights, annotations and subscriptions of an account, as findings and the state file name them.

use std::collections::BTreeMap;
use std::fmt;

use mailstore::address::Address;
use mailstore::annotation::EntryName;
use mailstore::name::MailboxName;
use mailstore::ports::{AccountExtras, ImportedAnnotation, ImportedGrant};
use mailstore::script::ScriptName;
use serde::{Deserialize, Serialize};

use crate::mover::MoveOptions;
use crate::report::{Finding, FindingKind, Part};
use crate::source::FoundMailbox;
use crate::state::digest;

/// A script, right, annotation or subscription. Mailboxes have the names that they were imported under.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Item {
    Script(String),
    /// The mailbox, and the grantee or `None` for anyone.
    Grant(String, Option<String>),
    /// The mailbox or `None` for the server, and the entry.
    Annotation(Option<String>, String),
    Subscription(String),
}

/// What the state file records of an item that the source had.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct ItemRecord {
    /// The digest of the value that an import wrote; `None` if the value here is not an import's.
    #[serde(rename = "brought")]
    pub(crate) written_digest: Option<u64>,
    /// Whether the run also read scripts by ManageSieve.
    pub(crate) is_from_sieve: bool,
}

/// What a run has read of the source. An item missing outside this coverage was not necessarily removed.
#[derive(Debug)]
pub struct Coverage<'a> {
    pub(crate) options: &'a MoveOptions,
    pub(crate) mailboxes: &'a [FoundMailbox],
    pub(crate) findings: &'a [Finding],
}

impl Coverage<'_> {
    /// Returns the items of the source with digests of their values.
    pub(crate) fn items(&self, extras: &AccountExtras) -> BTreeMap<Item, u64> {
        let scripts =
            extras.scripts.iter().map(|(name, content)| (Item::Script(name.to_string()), digest(content)));
        let rights = extras.rights.iter().filter(|grant| grant_value(grant) != 0);
        let rights = rights.map(|grant| (Item::from(grant), grant_value(grant)));
        let annotations =
            extras.annotations.iter().map(|one| Item::annotation(one.mailbox.as_ref(), &one.entry));
        let subscribed = self.mailboxes.iter().filter(|found| found.subscribed);
        let subscribed = subscribed.map(|found| &found.name).chain(&extras.subscriptions);
        let others = annotations.chain(subscribed.map(|name| Item::Subscription(name.to_string())));
        scripts.chain(rights).chain(others.map(|item| (item, 0))).collect()
    }

    /// Returns whether the run looked for an item.
    pub(crate) fn includes(&self, item: &Item, record: ItemRecord) -> bool {
        let mailbox = item.mailbox().and_then(|name| MailboxName::parse(name).ok());
        let needs_sieve = record.is_from_sieve && matches!(item, Item::Script(_));
        item.part().is_none_or(|part| !self.options.skips(part))
            && mailbox.is_none_or(|name| self.options.covers(&name))
            && (!needs_sieve || self.options.scripts.is_some())
    }

    /// Returns whether nothing failed that could hide an item.
    pub(crate) fn is_complete(&self, item: &Item) -> bool {
        let may_hide = |finding: &Finding| match (finding.kind, finding.part) {
            (FindingKind::Failed, None) => finding.messages == 0,
            (FindingKind::Failed | FindingKind::Skipped, part @ Some(_)) if part == item.part() => {
                // The subject has the name before `--into` is applied.
                let name =
                    finding.subject.strip_suffix(": rights").and_then(|name| MailboxName::parse(name).ok());
                let name = name.and_then(|name| self.options.target_name(&name));
                name.is_none_or(|name| Some(name.as_str()) == item.mailbox())
            }
            _ => false,
        };
        !self.findings.iter().any(may_hide)
    }
}

impl Item {
    fn annotation(mailbox: Option<&MailboxName>, entry: &EntryName) -> Self {
        Self::Annotation(mailbox.map(MailboxName::to_string), entry.as_str().to_owned())
    }

    pub(crate) fn part(&self) -> Option<Part> {
        match self {
            Self::Script(_) => Some(Part::Scripts),
            Self::Grant(..) => Some(Part::Rights),
            Self::Annotation(..) => Some(Part::Annotations),
            Self::Subscription(_) => None,
        }
    }

    pub(crate) fn mailbox(&self) -> Option<&str> {
        match self {
            Self::Script(_) => None,
            Self::Grant(name, _) | Self::Subscription(name) => Some(name),
            Self::Annotation(name, _) => name.as_deref(),
        }
    }

    pub(crate) fn finding(&self, kind: FindingKind, reason: String) -> Finding {
        let part = self.part();
        Finding { part, ..Finding::new(kind, self, reason) }
    }
}

impl From<&ImportedGrant> for Item {
    fn from(grant: &ImportedGrant) -> Self {
        Self::Grant(grant.mailbox.to_string(), grant.to.as_ref().map(Address::to_string))
    }
}

impl fmt::Display for Item {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Script(name) => write!(formatter, "script {name}"),
            Self::Grant(mailbox, to) => {
                write!(formatter, "{mailbox}: rights of {}", to.as_deref().unwrap_or("anyone"))
            }
            Self::Annotation(Some(mailbox), entry) => write!(formatter, "{mailbox}: annotation {entry}"),
            Self::Annotation(None, entry) => write!(formatter, "server annotation {entry}"),
            Self::Subscription(name) => write!(formatter, "subscription {name}"),
        }
    }
}

/// Returns the granted and the denied rights as one number, which is zero if there are none.
pub(crate) fn grant_value(grant: &ImportedGrant) -> u64 {
    (u64::from(grant.rights.0) << u16::BITS) | u64::from(grant.denied.0)
}

/// Lists every script, right and annotation.
pub(crate) fn subjects(extras: &AccountExtras) -> impl Iterator<Item = (Part, String)> {
    let scripts = extras.scripts.iter().map(|(name, _)| (Part::Scripts, script(name)));
    let rights = extras.rights.iter().map(|one| (Part::Rights, grant(one)));
    let annotations = extras.annotations.iter();
    let annotations = annotations.map(|one| (Part::Annotations, annotation(one)));
    scripts.chain(rights).chain(annotations)
}

pub(crate) fn script(name: &ScriptName) -> String {
    Item::Script(name.to_string()).to_string()
}

pub(crate) fn grant(grant: &ImportedGrant) -> String {
    Item::from(grant).to_string()
}

pub(crate) fn annotation(annotation: &ImportedAnnotation) -> String {
    entry(annotation.mailbox.as_ref(), &annotation.entry)
}

pub(crate) fn entry(mailbox: Option<&MailboxName>, entry: &EntryName) -> String {
    Item::annotation(mailbox, entry).to_string()
}
