//! The tools of a help desk: an account's inventory, its history, and the removal of selected mail.
//!
//! Their reports are plain data, so rows, nodes and the admin API all use the messages of `proto/facteur/support` as they are.

mod history;
mod removal;

mod generated {
    #![allow(
        clippy::all,
        clippy::pedantic,
        clippy::too_many_lines,
        missing_docs,
        reason = "generated from proto/facteur/support/v1"
    )]
    include!("../generated/facteur.support.v1.rs");
}

pub use generated::*;
pub use history::{Ring, Tallies, TallyEviction, clipped};
pub use removal::{InheritedFlags, RemoveMail, SenderCounts, check_removal_id};

use crate::account::Credentials;
use crate::annotation::EntryName;
use crate::imapsieve_event::IMAPSIEVE_SCRIPT_ENTRY;
use crate::login::ProtocolSwitch;
use crate::time::Timestamp;

/// The owner's annotation that holds the identities of JMAP.
pub const IDENTITIES_ENTRY: &str = "/private/vendor/facteur/jmap/identities";

impl Eq for Inventory {}
impl Eq for Attribution {}
impl Eq for SubmissionChange {}

impl SubmissionRecord {
    /// Returns its ID.
    #[must_use]
    pub fn id(&self) -> &[u8] {
        self.label.as_ref().map_or(&[], |label| &label.id)
    }
}

/// Returns whether an annotation can make an account pass mail on.
#[must_use]
pub fn passes_mail_on(entry: &EntryName) -> bool {
    [IMAPSIEVE_SCRIPT_ENTRY, IDENTITIES_ENTRY].contains(&entry.as_str())
}

/// The commands of these tools on an account.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SupportCommand {
    /// Ends all sessions and disables the [`Inventory`], which is the reply.
    Secure {
        /// The new credentials. They are ignored if an identity source holds the password.
        credentials: Option<Credentials>,
        /// Whether a help desk sets them.
        is_temporary: bool,
    },
    /// Sets [`Safeguards::recipients_per_hour`].
    SetSendingLimit(Option<u32>),
    /// Tells the webhook and the history that the sending budget is used up.
    ReportSendingLimit,
    /// A help desk switches protocols off, or undoes the switch of a help desk.
    SwitchProtocols {
        /// The change.
        switch: ProtocolSwitch,
        /// Whether the help desk is a customer's.
        is_by_customer: bool,
    },
    /// Ends the hold on the queue of a removed team address.
    ReleaseQueue,
    /// Drops the part of the history whose retention is over.
    PruneHistory,
    /// Sets [`Safeguards::secured`] of a restored account, unless that is later.
    RestoreSecured(Timestamp),
    /// Ends all sessions, as a new password does.
    EndSessions,
    /// Tells the history that the owner downloads all their mail.
    RecordDownload,
    /// Keeps the logins that had ended from going on in a restored account. Neither value is lowered.
    RestoreAccess {
        /// A version that no login has.
        credentials_version: u64,
        /// [`Safeguards::access_changed`] of the saved account.
        access_changed: Option<Timestamp>,
    },
}

/// What limits the use of an account by someone who has, or had, its password.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Safeguards {
    /// When the account was last secured.
    pub secured: Option<Timestamp>,
    /// The version that this gave its credentials.
    pub secured_version: u64,
    /// When a change last took access away.
    pub access_changed: Option<Timestamp>,
    /// Replaces the site's sending budget; zero for no limit.
    pub recipients_per_hour: Option<u32>,
}

macro_rules! labelled {
    ($($type:ident: $prefix:literal;)+) => {$(
        impl $type {
            /// Returns its name in commands and JSON.
            #[must_use]
            pub fn label(self) -> String {
                self.as_str_name().trim_start_matches($prefix).to_ascii_lowercase()
            }
        }
    )+};
}

labelled! {
    HistoryKind: "HISTORY_KIND_";
    InventoryKind: "INVENTORY_KIND_";
    Party: "PARTY_";
}

impl From<InventoryKind> for InventoryItem {
    fn from(kind: InventoryKind) -> Self {
        Self { kind: kind.into(), ..Self::default() }
    }
}

impl Inventory {
    /// Describes its first items briefly, once for each target. Texts of mail and recipients of queued mail are left out.
    pub fn descriptions(&self) -> impl Iterator<Item = String> {
        const DESCRIPTIONS_MAX: usize = 48;
        self.items.iter().flat_map(InventoryItem::descriptions).take(DESCRIPTIONS_MAX)
    }
}

impl InventoryItem {
    fn descriptions(&self) -> Vec<String> {
        let kind = self.kind().label().replace('_', " ");
        let targets = self.targets.iter();
        match self.kind() {
            InventoryKind::Forward => targets.map(|to| format!("{kind} to {to}")).collect(),
            InventoryKind::Grant => targets.map(|to| format!("{kind} to {to} on {}", self.mailbox)).collect(),
            InventoryKind::AppPassword | InventoryKind::ActiveScript | InventoryKind::ImapsieveScript => {
                vec![format!("{kind} {}", self.name)]
            }
            InventoryKind::Vacation | InventoryKind::Identity | InventoryKind::UrlauthKey => vec![kind],
            InventoryKind::ImapsieveEvents
            | InventoryKind::QueuedMail
            | InventoryKind::OtherScript
            | InventoryKind::Member
            | InventoryKind::Membership
            | InventoryKind::Unspecified => Vec::new(),
        }
    }
}
