//! The shutdown marker: a file that records how a shard's last run ended.
//!
//! It is replaced by rename and fsynced before sled opens its files, so a clean marker never accompanies files that
//! were modified afterwards.

use std::io;
use std::path::Path;

use super::BootId;
use crate::shard::{self, SLED_MAGIC as MAGIC};
use crate::{RebuildReason, ShardCount};

/// How a shard's last run ended, as far as is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ShutdownState {
    /// All files were fsynced and not modified since; `fingerprint` is their hash.
    Clean { fingerprint: u128 },
    /// A run started and has not recorded a clean shutdown.
    Running,
}

/// The contents of the marker file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Marker {
    pub(super) shutdown_state: ShutdownState,
    /// The subdirectory that holds the files. Wiping a shard advances it.
    pub(super) generation: u64,
    pub(super) shards: u16,
    pub(super) boot_id: BootId,
}

impl Marker {
    pub(super) fn running(generation: u64, shards: ShardCount, boot_id: &BootId) -> Self {
        Self {
            shutdown_state: ShutdownState::Running,
            generation,
            shards: shards.get(),
            boot_id: boot_id.clone(),
        }
    }

    /// Reads a shard's marker, or returns why its files must be discarded.
    pub(super) fn read(directory: &Path) -> io::Result<Result<Self, RebuildReason>> {
        shard::read_marker(directory, MAGIC, Self::parse)
    }

    /// Durably replaces a shard's marker.
    pub(super) fn write(&self, directory: &Path) -> io::Result<()> {
        shard::write_marker(directory, &self.encode())
    }

    fn encode(&self) -> String {
        let shutdown_state = match self.shutdown_state {
            ShutdownState::Clean { fingerprint } => format!("clean {fingerprint:032x}"),
            ShutdownState::Running => "running -".to_owned(),
        };
        // The boot id comes last because it alone may be empty.
        format!("{MAGIC} {shutdown_state} {} {} {}\n", self.generation, self.shards, self.boot_id.0)
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        let line = std::str::from_utf8(bytes).ok()?.strip_suffix('\n')?;
        let mut words = line.split(' ');
        let magic = words.next()?;
        let shutdown_state = match (words.next()?, words.next()?) {
            ("clean", hash) => ShutdownState::Clean { fingerprint: u128::from_str_radix(hash, 16).ok()? },
            ("running", "-") => ShutdownState::Running,
            _ => return None,
        };
        let generation = words.next()?.parse().ok()?;
        let shards = words.next()?.parse().ok()?;
        let boot_id = BootId(words.next()?.to_owned());
        let whole = magic == MAGIC && words.next().is_none();
        whole.then_some(Self { shutdown_state, generation, shards, boot_id })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marker_round_trips() {
        for (shutdown_state, boot) in
            [(ShutdownState::Clean { fingerprint: 7 << 90 }, "a-b"), (ShutdownState::Running, "")]
        {
            let marker = Marker { shutdown_state, generation: 12, shards: 8, boot_id: BootId::new(boot) };
            assert_eq!(Marker::parse(marker.encode().as_bytes()), Some(marker));
        }
    }

    #[test]
    fn malformed_marker_is_rejected() {
        let good = "facteur-shelf-2 clean 00ff 1 8 boot\n";
        assert!(Marker::parse(good.as_bytes()).is_some());
        for cut in 0..good.len() {
            assert_eq!(Marker::parse(good.get(..cut).unwrap_or_default().as_bytes()), None, "cut at {cut}");
        }
        for text in ["facteur-shelf-1 clean 00ff 1 8 b\n", "facteur-shelf-2 clean 00ff 1 8 b c\n", "\u{0}\n"]
        {
            assert_eq!(Marker::parse(text.as_bytes()), None, "{text}");
        }
    }
}
