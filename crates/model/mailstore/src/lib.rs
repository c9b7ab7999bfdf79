//! The mail data model: accounts, mailboxes and messages, and the commands, queries and replies that concern them.
//!
//! [`ports`] holds the traits that protocol servers call and storage implements, and [`codec`] encodes values for the log
//! and the network. The state machine that executes commands is in `mailstore-engine`, so that changing it does not
//! rebuild the protocol crates.
//!
//! The crate deliberately knows nothing about IMAP syntax, sequence numbers, sockets, files, clocks or Raft. Start
//! reading at [`command`], then [`ports`].
#![deny(missing_docs)]

pub mod account;
pub mod account_lists;
pub mod address;
pub mod annotation;
pub mod backend;
pub mod body_key;
pub mod border;
pub mod chunks;
pub mod codec;
pub mod command;
pub mod domain;
pub mod emails;
pub mod envelope_address;
pub mod error;
pub mod event;
pub mod fallback;
pub mod filter;
pub mod flags;
pub mod forwarding;
pub mod ids;
pub mod imapsieve_event;
pub mod import;
pub mod last_use;
pub mod limits;
pub mod links;
pub mod log_tail;
pub mod login;
pub mod login_method;
pub mod mailbox;
pub mod members;
pub mod message;
pub mod name;
pub mod name_style;
pub mod namespace;
pub mod network;
pub mod numbering;
pub mod offload;
pub mod outgoing;
pub mod pasted;
pub mod plural;
pub mod policy;
pub mod ports;
pub mod query;
pub mod reply;
pub mod rights;
pub mod script;
pub mod search;
pub mod sharing;
pub mod slots;
pub mod small_read;
pub mod source_key;
pub mod standing;
pub mod subaddress;
pub mod support;
pub mod target;
pub mod threading;
pub mod time;
pub mod transfer;
pub mod uid_set;
pub mod undelete;
pub mod urlauth;
pub mod view;
pub mod virtual_mailbox;
pub mod webhook;

pub use command::{Command, Entry};
pub use error::{
    DecodeError, ErrorKind, Outage, ReachedLimit, Reason, Refusal, Rejection, SourceOutage, StoreError,
    TableError,
};
pub use ids::{
    AccountId, BlobId, ClusterId, GroupId, MailboxId, ModSeq, NodeId, ReplicaId, RequestId, SessionId, Slot,
    Takeover, Uid, UidValidity,
};
pub use reply::Reply;
pub use uid_set::UidSet;

// The fuzz checks name this crate as their targets do.
#[cfg(test)]
extern crate self as mailstore;
