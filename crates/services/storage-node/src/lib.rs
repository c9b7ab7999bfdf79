//! A storage node: implements the ports of `mailstore` for the groups that the node leads.
//!
//! [`Node`] holds an `account-store`, which reads, proposes and authorises, and the services that stand on it:
//! `authentication`, `search`, `delivery`, `backup-service` and `offload`. The services do not know each other. This crate
//! delegates each call of a port, combines services where a call needs several, and runs their background tasks. It also keeps the
//! node in its cluster ([`Membership`]) and removes expired accounts, mail and content.
//!
//! The crate deliberately knows nothing of IMAP, gRPC or sequence numbers, and does not discover leaders: it returns
//! [`NotLeader`](mailstore::StoreError::NotLeader) and the router retries elsewhere. Start reading at [`Node`], then
//! `mail.rs`.

mod addresses;
mod admin;
mod domains;
mod emails;
mod events;
mod expiry;
mod export;
mod group_schedule;
mod inbound;
mod last_use;
mod leadership;
mod login;
mod losses;
mod mail;
mod mail_log;
mod maintenance;
mod maintenance_counters;
mod membership;
mod node;
mod old_data;
mod options;
mod page_fill;
mod queue_scan;
mod reconciliation;
mod recovery;
mod redate;
mod salvage;
mod script_admin;
mod scripts;
mod steady_clock;
mod stranded_mail;
mod support;
mod sweep;
mod takeover;
mod targets;
mod unfinished_restores;

pub use account_store::{
    AccountLimit, BudgetOptions, ColdTier, SessionLimits, SessionShare, SharingOptions, UndeleteOptions,
};
pub use backup_service::{
    BackupAge, BackupOptions, BackupService, BackupStats, NodeBackups, find_predecessor, visit_interval_max,
};
pub use delivery::{
    Decision, DeliveryFilter, ImplicitKeep, Incoming, Keep, KnownMailbox, NamedScript, OutgoingOptions,
    QuotaWarnings, ScannerHeaders, ScriptEnvironment, ScriptTrigger, SenderRewriting, SharedKeep,
    SharedMailboxes, SieveFilter, SieveOptions, Site, SiteScripts, SpamClass, SpamFilter, TrackingLookup,
    WebhookHealth, WebhookOptions, format_diagnostics,
};
pub use offload::{
    OffloadError, OffloadOptions, OffloadStats, OffloadTimes, Offloader, probe as probe_bucket,
};
pub use search::{
    AttachmentOptions, Extraction, ExtractorError, Omission, TextExtractor, TextIndexMetrics, TextIndexes,
};

pub use addresses::UnsettledAddresses;
pub use events::NodeEvents;
pub use expiry::Retention;
pub use membership::{LocalTopology, Membership};
pub use node::{Node, NodeParts};
pub use options::{NodeOptions, QuotaOptions};
pub use recovery::{Recovered, Recovery, RecoveryError};
pub use salvage::{QueuedMessage, StoredMailbox};
pub use steady_clock::{SteadyClock, UnprovenTime};
pub use sweep::ContentReport;

/// For the tests in `tests/node/internals`. With tests of its own, this crate would be compiled twice.
#[doc(hidden)]
pub mod internals {
    pub use crate::mail::ranges::{CHUNK_BYTES, LocatedRange, PORTION_BYTES, Part, Portions};
    pub use crate::steady_clock::PROBATION_TIME;
}
