//! Small checksummed files that are replaced atomically.

use std::sync::Arc;

use disk::{Disk, DiskPath};
use prost::Message;

use super::{Replicas, StartError};

const PLACEMENT_DIR: &str = "placement";
const HASH_BYTES: usize = 32;

/// A file with state that the node needs after a restart, before it can reach any peer.
pub(super) struct ChecksummedFile {
    name: &'static str,
    /// The file's prefix, followed by the BLAKE3 hash of the content and the content.
    magic: &'static [u8; 8],
}

impl ChecksummedFile {
    pub(super) const fn new(name: &'static str, magic: &'static [u8; 8]) -> Self {
        Self { name, magic }
    }

    /// Returns the error for a corrupt file.
    pub(super) fn corrupt(&self, detail: &str) -> StartError {
        StartError::Damaged { file: format!("{PLACEMENT_DIR}/{}", self.name), detail: detail.to_owned() }
    }

    /// Reads and verifies the content; `None` if the file does not exist. Blocks.
    pub(super) fn read(&self, disk: &dyn Disk) -> Result<Option<Vec<u8>>, StartError> {
        let path = DiskPath::new(PLACEMENT_DIR)?.join(self.name)?;
        let file = match disk.open(&path) {
            Ok(file) => file,
            Err(disk::Error::NotFound { .. }) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let length = usize::try_from(file.len()?).map_err(|_| self.corrupt("too long"))?;
        let mut data = vec![0; length];
        file.read_exact_at(&mut data, 0)?;
        let hashed = data.strip_prefix(self.magic);
        let hashed = hashed.ok_or_else(|| self.corrupt("unknown format"))?;
        let split = hashed.split_at_checked(HASH_BYTES);
        let (hash, content) = split.ok_or_else(|| self.corrupt("truncated"))?;
        if blake3::hash(content).as_bytes() != hash {
            return Err(self.corrupt("checksum mismatch"));
        }
        Ok(Some(content.to_owned()))
    }

    /// As [`read`](Self::read), for a file that holds a protobuf message.
    pub(super) fn read_message<M: Message + Default>(
        &self,
        disk: &dyn Disk,
    ) -> Result<Option<M>, StartError> {
        let message = self.read(disk)?.map(|content| M::decode(&content[..]));
        message.transpose().map_err(|error| self.corrupt(&error.to_string()))
    }

    /// Replaces the file atomically and durably. Blocks.
    pub(super) fn write(&self, disk: &dyn Disk, content: &[u8]) -> Result<(), StartError> {
        let data = [&self.magic[..], blake3::hash(content).as_bytes(), content].concat();
        let directory = DiskPath::new(PLACEMENT_DIR)?;
        disk.create_dir_all(&directory)?;
        let staged = directory.join(&format!("{}.new", self.name))?;
        match disk.remove(&staged) {
            Ok(()) | Err(disk::Error::NotFound { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        let file = disk.create_new(&staged)?;
        file.write_all_at(&data, 0)?;
        file.sync_data()?;
        disk.rename(&staged, &directory.join(self.name)?)?;
        Ok(disk.sync_dir(&directory)?)
    }
}

impl Replicas {
    /// Runs [`ChecksummedFile::write`] on a thread that may block.
    pub(super) async fn write_file(&self, file: ChecksummedFile, content: Vec<u8>) -> Result<(), StartError> {
        let disk = Arc::clone(&self.inner.disk);
        let written = self.inner.blocking.run(move || file.write(&*disk, &content));
        written.await.map_err(StartError::PersistInterrupted)?
    }
}
