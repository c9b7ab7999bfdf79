//! Opens, verifies and removes an index, and defines its schema.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;

use disk::{Disk, DiskPath};
use parking_lot::Mutex;
use tantivy::schema::{
    BytesOptions, FAST, Field, INDEXED, IndexRecordOption, Schema, SchemaBuilder, TextFieldIndexing,
    TextOptions,
};
use tantivy::tokenizer::TextAnalyzer;
use tantivy::{Index, IndexReader, IndexSettings, ReloadPolicy};

use crate::disk_directory::DiskDirectory;
use crate::error::Error;
use crate::grams::Terms;

/// The format version, which prefixes the name of the index's subdirectory.
const FORMAT: &str = "2";

const TERMS: &str = "grams";
pub(crate) const CONTENT_HIGH: &str = "content_high";
pub(crate) const CONTENT_LOW: &str = "content_low";

/// The fields of a message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fields {
    pub(crate) owner: Field,
    pub(crate) content_high: Field,
    pub(crate) content_low: Field,
    pub(crate) header: Field,
    pub(crate) body: Field,
    /// Words are prefixed with their owner, so that an account's words are contiguous.
    pub(crate) header_words: Field,
    pub(crate) body_words: Field,
}

/// The number of the next index that this process creates. Never reused, so that a writer of a discarded index cannot
/// write into its replacement.
static NEXT_NUMBER: AtomicU64 = AtomicU64::new(0);

/// How an opened index came to exist.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Origin {
    /// The index already existed.
    Kept,
    /// The index was created because none existed for this text version.
    New,
    /// The index was created to replace an unreadable one.
    Replaced,
}

/// The disk usage of an index.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Usage {
    /// Total file size in bytes.
    pub bytes: u64,
    /// The latest modification time.
    pub written: Option<SystemTime>,
}

/// The index of the messages of many accounts.
pub struct TextIndex {
    index_dir: PathBuf,
    origin: Origin,
    pub(crate) fields: Fields,
    pub(crate) index: Index,
    pub(crate) reader: IndexReader,
    pub(crate) changing: Mutex<()>,
}

impl TextIndex {
    /// Opens the index in a directory, which must not already be open. An index that is unreadable or has another text
    /// version is discarded. Other files are left alone.
    ///
    /// # Errors
    ///
    /// If the directory is not writable.
    pub fn open(directory: &Path, text_version: &str) -> Result<Self, Error> {
        Self::open_with(directory, None, text_version)
    }

    /// Opens the index of a directory as [`open`](Self::open) does, and reads and writes its files through a disk that has the
    /// directory at `path`.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn open_on(
        disk: &Arc<dyn Disk>,
        path: &DiskPath,
        directory: &Path,
        text_version: &str,
    ) -> Result<Self, Error> {
        let files = DiskDirectory { disk: Arc::clone(disk), path: path.clone() };
        Self::open_with(directory, Some(files), text_version)
    }

    fn open_with(directory: &Path, files: Option<DiskDirectory>, text_version: &str) -> Result<Self, Error> {
        let prefix = format!("{FORMAT}-{text_version}.");
        let number_of = |index_dir: &PathBuf| -> Option<u64> {
            let name = index_dir.file_name()?.to_str()?;
            name.strip_prefix(&prefix)?.parse().ok()
        };
        let newest = index_dirs(directory).iter().filter_map(number_of).max();
        let mut origin = Origin::New;
        if let Some(number) = newest {
            let name = format!("{prefix}{number}");
            match Self::open_existing(&directory.join(&name), subdirectory(&files, &name)?) {
                Ok(opened) => return Ok(opened),
                Err(_) => origin = Origin::Replaced,
            }
        }
        Self::remove(directory)?;
        NEXT_NUMBER.fetch_max(newest.map_or(0, |newest| newest.saturating_add(1)), Ordering::Relaxed);
        let number = NEXT_NUMBER.fetch_add(1, Ordering::Relaxed);
        let name = format!("{prefix}{number}");
        let index_dir = directory.join(&name);
        fs::create_dir_all(&index_dir)?;
        let (schema, fields) = schema();
        let index = match subdirectory(&files, &name)? {
            Some(files) => Index::create(files, schema, IndexSettings::default())?,
            None => Index::create_in_dir(&index_dir, schema)?,
        };
        Self::with(index_dir, origin, index, fields)
    }

    fn open_existing(index_dir: &Path, files: Option<DiskDirectory>) -> Result<Self, Error> {
        let (schema, fields) = schema();
        let index = match files {
            Some(files) => Index::open(files)?,
            None => Index::open_in_dir(index_dir)?,
        };
        if index.schema() != schema {
            return Err(tantivy::TantivyError::SchemaError("another version".to_owned()).into());
        }
        Self::with(index_dir.to_owned(), Origin::Kept, index, fields)
    }

    fn with(index_dir: PathBuf, origin: Origin, index: Index, fields: Fields) -> Result<Self, Error> {
        let terms = TextAnalyzer::from(Terms::default());
        index.tokenizers().register(TERMS, terms);
        let reader = index.reader_builder().reload_policy(ReloadPolicy::Manual);
        Ok(Self { index_dir, origin, fields, reader: reader.try_into()?, index, changing: Mutex::default() })
    }

    /// Returns whether a directory contains an index, readable or not.
    #[must_use]
    pub fn is_in(directory: &Path) -> bool {
        !index_dirs(directory).is_empty()
    }

    /// Returns the disk usage of a directory's indexes without opening them.
    #[must_use]
    pub fn usage(directory: &Path) -> Usage {
        let index_dirs = index_dirs(directory).into_iter();
        let files = index_dirs.flat_map(|index_dir| fs::read_dir(index_dir).into_iter().flatten().flatten());
        let files = files.filter_map(|file| file.metadata().ok());
        files.fold(Usage::default(), |usage, file| Usage {
            bytes: usage.bytes + file.len(),
            written: usage.written.max(file.modified().ok()),
        })
    }

    /// Returns how the index came to exist.
    #[must_use]
    pub fn origin(&self) -> Origin {
        self.origin
    }

    /// Removes all indexes in a directory. Open readers keep working; a batch in progress fails.
    pub fn remove(directory: &Path) -> Result<(), Error> {
        for index_dir in index_dirs(directory) {
            fs::remove_dir_all(index_dir)?;
        }
        Ok(())
    }

    /// Reads all files and verifies their checksums. Queries do not: they touch only a few pages of memory-mapped
    /// files.
    pub fn check(&self) -> Result<(), Error> {
        let _nothing_is_removed = self.changing.lock();
        for file in fs::read_dir(&self.index_dir)? {
            // A bad sector is an error here, but would kill the process if read through the memory map.
            io::copy(&mut File::open(file?.path())?, &mut io::sink())?;
        }
        match self.index.validate_checksum()?.into_iter().next() {
            Some(damaged) => Err(Error::Damaged(damaged.display().to_string())),
            None => Ok(()),
        }
    }

    /// Returns the number of indexed messages.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.reader.searcher().num_docs()
    }

    /// Returns whether the index is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// Returns the `Disk`-backed subdirectory with this name, if a `Disk` is used.
fn subdirectory(files: &Option<DiskDirectory>, name: &str) -> Result<Option<DiskDirectory>, Error> {
    let Some(DiskDirectory { disk, path }) = files else {
        return Ok(None);
    };
    Ok(Some(DiskDirectory { disk: Arc::clone(disk), path: path.join(name).map_err(io::Error::other)? }))
}

/// Returns the indexes of a directory, of any version.
fn index_dirs(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let index_dirs = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    index_dirs.map(|entry| entry.path()).collect()
}

fn schema() -> (Schema, Fields) {
    let mut schema = SchemaBuilder::default();
    let terms = TextFieldIndexing::default()
        .set_tokenizer(TERMS)
        .set_fieldnorms(false)
        .set_index_option(IndexRecordOption::Basic);
    let text = TextOptions::default().set_indexing_options(terms);
    let words = BytesOptions::default().set_indexed();
    let fields = Fields {
        owner: schema.add_bytes_field("owner", INDEXED),
        content_high: schema.add_u64_field(CONTENT_HIGH, FAST),
        content_low: schema.add_u64_field(CONTENT_LOW, FAST),
        header: schema.add_text_field("header", text.clone()),
        body: schema.add_text_field("body", text),
        header_words: schema.add_bytes_field("header_words", words.clone()),
        body_words: schema.add_bytes_field("body_words", words),
    };
    (schema.build(), fields)
}
