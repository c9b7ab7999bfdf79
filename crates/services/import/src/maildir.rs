//! Maildirs, as Dovecot, Courier, qmail and mail clients write them, and as an export does.

#[cfg(any(test, feature = "fuzzing"))]
#[path = "../../../../fuzz/checks/uidlist.rs"]
pub(crate) mod checks;
mod metadata;
mod name;
mod source;
mod tree;
mod write;

pub use source::MaildirSource;
pub(crate) use tree::is_maildir;
pub(crate) use write::MaildirFiles;
