//! `facteur-next`: a mock next version of the server, for upgrade tests.
//!
//! It makes each kind of change that a release may make: a new entry kind, a new field, a new snapshot version and a
//! new feature level. Everything else is the real server.

use std::process::ExitCode;
use std::sync::Arc;

use bytes::Bytes;
use consensus::{CurrentFormatVersion, FormatVersion, Formats};
use mailstore::command::{Command, MessageCommand};
use mailstore::{DecodeError, Entry, codec};
use prost::Message as _;
use topology::FeatureLevel;

fn main() -> ExitCode {
    if let Some(code) = cli::run_if_extractor(document_text::extract) {
        return code;
    }
    cli::run(cli::Build {
        version: env!("CARGO_PKG_VERSION"),
        formats: Formats::new(Arc::new(NextFormatVersion)),
        is_optimised: !cfg!(debug_assertions),
    })
}

/// The feature level that enables the new formats.
const LEVEL: FeatureLevel = FeatureLevel(FeatureLevel::NEWEST.0 + 1);

/// The value of the new field, which tests search for in the log.
const PROGRAM: &str = "written by facteur-next";

/// The formats of the next version.
struct NextFormatVersion;

impl FormatVersion for NextFormatVersion {
    fn level_max(&self) -> FeatureLevel {
        LEVEL
    }

    fn encode_entry(&self, entry: &Entry, level: FeatureLevel) -> Bytes {
        let known = CurrentFormatVersion.encode_entry(entry, level);
        if level >= LEVEL { to_next_format(entry, known) } else { known }
    }

    fn decode_entry(&self, entry: Bytes) -> Result<Entry, DecodeError> {
        let malformed = |error: prost::DecodeError| DecodeError::Malformed(error.to_string());
        let mut next = NextEntry::decode(entry).map_err(malformed)?;
        let command = NextCommand::decode(next.command.clone()).map_err(malformed)?;
        if let Some(mark) = command.mark {
            next.command = mark;
        }
        next.program = None;
        codec::decode_entry(Bytes::from(next.encode_to_vec()))
    }

    fn snapshot_version(&self, level: FeatureLevel) -> u32 {
        CurrentFormatVersion.snapshot_version(level) + u32::from(level >= LEVEL)
    }
}

/// Re-encodes an entry in the new format: with the new field, and with a flag change as the new kind.
fn to_next_format(entry: &Entry, known: Bytes) -> Bytes {
    let mut next = NextEntry::decode(known).expect("invariant: an entry was encoded");
    next.program = Some(PROGRAM.to_owned());
    if let Command::Message(MessageCommand::Store { .. }) = entry.command {
        let mark = Some(next.command);
        next.command = NextCommand { mark }.encode_to_vec().into();
    }
    next.encode_to_vec().into()
}

/// `facteur.mailstore.v1.Entry` with one more field. Nested messages are kept as raw bytes.
#[derive(Clone, PartialEq, prost::Message)]
struct NextEntry {
    #[prost(uint32, tag = "1")]
    format: u32,
    #[prost(bytes = "bytes", tag = "2")]
    subject: Bytes,
    #[prost(bytes = "bytes", optional, tag = "3")]
    request: Option<Bytes>,
    #[prost(uint64, tag = "4")]
    time: u64,
    #[prost(bytes = "bytes", tag = "5")]
    command: Bytes,
    #[prost(bytes = "bytes", repeated, tag = "6")]
    inline_blobs: Vec<Bytes>,
    #[prost(string, optional, tag = "1000")]
    program: Option<String>,
}

/// `facteur.mailstore.v1.Command` with one more kind, which is a new encoding of STORE.
#[derive(Clone, PartialEq, prost::Message)]
struct NextCommand {
    #[prost(bytes = "bytes", optional, tag = "1000")]
    mark: Option<Bytes>,
}

#[cfg(test)]
mod tests {
    use mailstore::command::Subject;
    use mailstore::flags::{FlagOperation, NamedFlags};
    use mailstore::time::Timestamp;
    use mailstore::{AccountId, MailboxId, Uid};

    use super::*;

    fn store() -> Entry {
        let uid = Uid::new(7).expect("a UID");
        Entry {
            subject: Subject::Account(AccountId([3; 16])),
            request: None,
            time: Timestamp(5),
            command: Command::Message(MessageCommand::Store {
                mailbox: MailboxId(1),
                uids: [uid].into_iter().collect(),
                operation: FlagOperation::Add,
                flags: NamedFlags::default(),
                unchanged_since: None,
            }),
            inline_blobs: Vec::new(),
            policy: None,
        }
    }

    #[test]
    fn only_next_version_decodes_next_level_entries() {
        let old = NextFormatVersion.encode_entry(&store(), FeatureLevel::NEWEST);
        assert_eq!(CurrentFormatVersion.decode_entry(old.clone()), Ok(store()));
        assert_eq!(NextFormatVersion.decode_entry(old), Ok(store()));
        let new = NextFormatVersion.encode_entry(&store(), LEVEL);
        assert_eq!(NextFormatVersion.decode_entry(new.clone()), Ok(store()));
        assert_eq!(CurrentFormatVersion.decode_entry(new), Err(DecodeError::Unknown("command")));
    }
}
