//! Reports the files that keep a node from starting, and lets it start without them.

use std::sync::Arc;

use admin_cli::{Answer, TerminalPrompt};
use blobstore::{BlobStore, BlobStoreOptions, Engine};
use data_dir::completeness::{MissingPart, missing_parts, remedy_for_mounts};
use data_dir::{DataDir, disk_path};
use disk::{Disk, OverlayDisk};
use host::exit::{Exit, Failure, OrExit};
use host::output;
use server::options::storage::{self as options, Reserve};
use settings::Settings;

use crate::arguments::RepairArguments;

const LOSS: &str = "The messages in these segments will be unreadable. A missing segment that returns later is read again, \
                    but the end of one that was cut short is not.";

/// What a data directory lacks.
pub(super) struct Missing(Vec<String>);

/// Prints what is missing, and changes nothing.
///
/// # Errors
///
/// Fails if the node cannot do without a missing part.
pub(super) fn find(data: &DataDir, settings: &Settings) -> Result<Missing, Failure> {
    let parts = missing_parts(data.path());
    let mut lines: Vec<_> = parts.iter().map(ToString::to_string).collect();
    match open_blobs(Arc::new(OverlayDisk::new(data.disk())), settings, false) {
        Err(error @ blobstore::Error::MissingSegments(_)) => lines.push(format!("blobs: {error}")),
        opened => {
            opened.or_exit(Exit::Io, "blobs")?;
        }
    }
    for line in &lines {
        output::print(&format!("{line}\n"))?;
    }
    if parts.is_empty() {
        return Ok(Missing(lines));
    }
    if let Some(remedy) = remedy_for_mounts(data.path(), &parts) {
        return Err(Failure::new(Exit::Data, "a mount is missing; nothing was changed").advise(remedy));
    }
    let remedy = match parts.as_slice() {
        [MissingPart::Watermark] => {
            "put it back, or replace the node (`facteur node replace`); a standalone server can continue with what it has, \
             under new UIDVALIDITY values, after `facteur recover`"
        }
        _ => {
            "put it back, or replace the node (`facteur node replace`), or restore a backup into an empty data \
             directory; `facteur salvage --to DIR` exports the mail that this node can still read"
        }
    };
    Err(Failure::new(Exit::Data, "this cannot be repaired; nothing was changed").advise(remedy))
}

impl Missing {
    /// Makes the blob store forget the missing segments, if the operator has asked for that.
    pub(super) fn settle(
        &self,
        data: &DataDir,
        settings: &Settings,
        repair: &RepairArguments,
    ) -> Result<(), Failure> {
        if self.0.is_empty() {
            return Ok(());
        }
        if !repair.accept_missing {
            let line =
                "files are missing; put them back, or let the node start without them with --accept-missing";
            return Err(Failure::new(Exit::Data, line));
        }
        let agreed = repair.consent.obtain(&mut TerminalPrompt, LOSS, Answer::Given("accept-missing"));
        agreed.or_exit(Exit::Usage, "repair")?;
        let (engine, _) = open_blobs(data.disk(), settings, true).or_exit(Exit::Io, "blobs")?;
        BlobStore::inline(engine).checkpoint().or_exit(Exit::Io, "blobs")?;
        output::print("the node can start without the missing files\n")
    }
}

fn open_blobs(
    disk: Arc<dyn Disk>,
    settings: &Settings,
    accepts_missing_segments: bool,
) -> blobstore::Result<(Engine, blobstore::OpenReport)> {
    let salt = u64::from_le_bytes(host::random());
    let options = BlobStoreOptions {
        accepts_missing_segments,
        ..options::blobs(settings, Reserve::of(settings, 0), salt)
    };
    Engine::open(disk, disk_path("blobs"), options)
}
