//! mbox files: all messages of a mailbox in one file (RFC 4155).

#[cfg(any(test, feature = "fuzzing"))]
#[path = "../../../../fuzz/checks/mbox.rs"]
pub(crate) mod checks;
mod encoding;
mod scan;
mod separator;
mod source;
mod status;
mod takeout;
mod tree;
mod write;

pub use source::MboxSource;
pub(crate) use status::Status;
pub(crate) use write::MboxFile;
