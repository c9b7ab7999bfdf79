//! SEARCH, SORT and THREAD on the node that stores the messages, and the full-text indexes that speed them up.
//!
//! [`SearchService`] owns the caches of sort and threading keys, the [`TextIndexes`] and their background maintenance.
//! It also evaluates the saved searches of virtual mailboxes, searches deleted mail, and has the text of attachments extracted.
//!
//! The crate deliberately knows nothing of IMAP syntax, sequence numbers, the index format (crate `fts`) or the other
//! services of a node. Start reading in `mailbox_search.rs`, then `matcher.rs`.

mod attachments;
mod candidate;
mod cpu_budget;
mod deleted;
mod index_admin;
mod key_cache;
mod mailbox_search;
mod matcher;
mod message_keys;
mod order;
mod search_times;
mod selection;
mod service;
mod text;
mod text_indexes;
mod text_maintenance;
mod virtual_refresh;

pub use attachments::{AttachmentOptions, Extraction, ExtractorError, Omission, TextExtractor};
pub use selection::{Selected, SelectedMail};
pub use service::{SearchOptions, SearchService};
pub use text_indexes::{TextIndexMetrics, TextIndexes};
