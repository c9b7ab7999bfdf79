//! Imports mail from other servers and from files, and exports it to them.
//!
//! A [`Source`] reads one account over IMAP, from a Maildir or from mbox files. A [`Target`] writes one. A [`Mover`]
//! synchronizes the target with the source and can be rerun: messages that were already copied are recognized by UID
//! and skipped. Everything readable is copied, and the rest is listed in a [`Report`].
//!
//! The crate deliberately knows nothing about command lines or about this server's storage, which is behind
//! [`mailstore::ports::Import`]. Start reading at `mover.rs`.
#![deny(missing_docs)]

mod account;
mod accounts;
mod compressed;
mod error;
mod extras;
mod files;
mod flags;
mod identity;
mod imap;
mod location;
mod maildir;
mod manage_sieve;
mod mbox;
mod message;
mod mover;
mod names;
mod pop3;
mod report;
mod script_migration;
mod server;
mod shared_names;
mod site;
mod source;
mod stable_names;
mod state;
mod target;
#[cfg(test)]
mod testing;
mod uidl;
mod uids;
mod user_map;
mod wire;

pub use account::{
    Account, AccountSource, AccountTarget, Archive, ArchiveScope, CompleteExport, CompleteReport, Storage,
    gaps,
};
pub use accounts::{AccountEntry, read_accounts, user_map_of};
pub use error::{ErrorKind, ImportError};
pub use extras::Coverage;
pub use files::{FileTarget, Layout, NodeReserves, file_name, make_private};
pub use identity::{AccountIdentity, check_restored};
pub use imap::{ImapOptions, ImapSource, ImapTarget, Login, Uidls};
pub use imap_wire::list_match::Pattern;
pub use location::{MailLocation, Template, Url};
pub use maildir::MaildirSource;
pub use manage_sieve::SieveServer;
pub use mbox::MboxSource;
pub use mover::{Counts, MoveOptions, Mover, Ownership, Progress};
pub use pop3::PopServer;
pub use report::{Balance, Finding, FindingKind, Part, Report};
pub use script_migration::Naming;
pub use server::{Dial, Security, Server, Transport};
pub use shared_names::SiteNames;
pub use site::{Access, Site, SiteUidls};
pub use source::{
    AccountInventory, Alteration, Batch, Batches, FoundMailbox, Listing, Reader, Source, SourceCounters,
};
pub use state::State;
pub use target::{Added, Mode, Outcome, Target, Writer};
pub use uidl::UidlForm;
pub use user_map::UserMap;
#[cfg(any(test, feature = "fuzzing"))]
pub use {maildir::checks::check_uidlist, mbox::checks::check_mbox};
