//! Delivers mail to accounts and runs their Sieve scripts, and carries out what the scripts queue.
//!
//! [`DeliveryService`] holds the parts. A module imports only from the rows below its own:
//!
//! | Modules | Purpose |
//! |---|---|
//! | `inbound`, `imapsieve` | Run the filter on incoming and on stored messages, and commit its decision |
//! | `outgoing`, `transfers`, `quota_warnings`, `script_failures`, `spam_training`, `webhooks` | Work through queues in the background |
//! | `access_notices` | Tells owners of a new app password or forward |
//! | `filter` | The [`DeliveryFilter`] trait and its implementations |
//! | `sieve_filter`, `owner_notices`, `fallback` | Run scripts; store notices and the messages of failed actions |
//! | `copies`, `mail_log` | Build delivery commands and log their effects |
//! | `incoming` | A message as filters see it |
//! | `decision`, `queues`, `work_queue`, `srs` | Types and queues |
//!
//! The crate deliberately knows nothing of LMTP, SMTP (crate `smarthost`), the Sieve language (crate `sieve`), identity
//! sources or the other services of a node. Start reading in `inbound.rs`.

mod access_notices;
mod copies;
mod decision;
mod fallback;
mod filter;
mod imapsieve;
mod inbound;
mod incoming;
mod mail_log;
mod outgoing;
mod owner_notices;
mod queues;
mod quota_warnings;
mod script_failures;
mod service;
mod share;
mod sieve_filter;
mod spam_training;
mod srs;
mod transfers;
mod webhooks;
mod work_queue;

pub use access_notices::{AccessNotice, AccessNotices};
pub use decision::{ActionOrigins, Decision, Keep, RefusalReason, SharedKeep};
pub use filter::{DeliveryFilter, ImplicitKeep};
pub use imapsieve::ImapSieve;
pub use inbound::Inbound;
pub use incoming::Incoming;
pub use outgoing::{CopyCheck, Outbox, OutgoingOptions};
pub use queues::{AccountQueue, AllQueuesDue, QueuesDue, RequestedScans, find_queues};
pub use quota_warnings::{QuotaWarner, QuotaWarnings};
pub use script_failures::ScriptFailures;
pub use service::{DeliveryOptions, DeliveryParts, DeliveryService};
pub use sieve_filter::{
    Authors, KnownMailbox, NamedScript, ScannerHeaders, ScriptEnvironment, ScriptTrigger, SharedMailboxes,
    SieveFilter, SieveOptions, Site, SiteScripts, TrackingLookup, format_diagnostics,
};
pub use spam_training::{SpamClass, SpamFilter, SpamTraining};
pub use srs::SenderRewriting;
pub use transfers::Transfers;
pub use webhooks::{WebhookHealth, WebhookOptions, Webhooks};
