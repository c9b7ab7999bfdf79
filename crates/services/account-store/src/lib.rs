//! The core of a storage node: reads, changes and authorises access to the accounts of the groups that it leads.
//!
//! [`AccountStore`] offers linearizable reads (`read.rs`), content (`content.rs`, `scan.rs`, `staging.rs`, `offloaded.rs`) and
//! proposals (`propose.rs`). `authorise.rs` and its children are the only code that decides access. The store also holds the soft
//! state that goes with these: tokens, sessions, watchers and the budgets of accounts. Background jobs visit the accounts of a
//! group through [`AccountStore::walk`].
//!
//! The crate deliberately knows none of the services that stand on it (search, delivery, authentication and backups),
//! runs no background task, and does not discover leaders: it returns [`NotLeader`](mailstore::StoreError::NotLeader)
//! and the router retries elsewhere. Start reading at [`AccountStore::propose`].

mod authorise;
mod body_keys;
mod budgets;
mod content;
mod domains;
mod extras;
mod fair_pool;
mod history;
mod last_use;
mod losses;
mod mail_log;
mod moved;
mod numbering;
mod offloaded;
mod options;
mod owner;
mod pack_map;
mod propose;
mod read;
mod refusals;
mod scan;
mod sending;
mod sessions;
mod staging;
mod store;
pub mod tables;
mod threading;
mod tokens;
mod upload_budget;
mod walk;
mod watch;

pub use authorise::{Right, SharingOptions, master_standing, names_script};
pub use budgets::{AccountLimit, BudgetOptions, ScriptWork};
pub use content::{ContentReader, GroupContent, listed_field};
pub use extras::read_extras;
pub use fair_pool::{FairPool, TimeSlice};
pub use losses::{Finding, Losses};
pub use mail_log::MailEvent;
pub use offloaded::{ColdTier, Fetched};
pub use options::{StoreOptions, UndeleteOptions};
pub use owner::Owner;
pub use propose::Proposal;
pub use replicas::SummaryForm;
pub use scan::{FEW_MESSAGES, FillReport, JointWait, Listed, Scan, ScanKind, in_whole_pages};
pub use sessions::{Entitlement, Master, SessionLimits, SessionRegistry, SessionShare};
pub use store::{AccountStore, RouterGuard, StoreParts};
pub use tokens::Tokens;
pub use upload_budget::UploadBudget;
pub use walk::{AccountWalk, ScannedAccounts, WalkFailure};
pub use watch::WatchHub;
