//! Backup errors.

use std::fmt;

use mailstore::{ErrorKind, StoreError, TableError, Takeover};

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// A file or directory of a backup that is damaged or missing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Damage {
    /// The file's path, relative to the backup destination.
    pub file: String,
    /// What is wrong with the file.
    pub detail: String,
}

impl fmt::Display for Damage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}", self.file, self.detail)
    }
}

/// Why a backup could not be made or read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The destination is unreachable or rejected the request.
    #[error("{object}: {}", packs::describe(source))]
    Unreachable {
        /// The requested file.
        object: String,
        /// The destination's error.
        source: object_store::Error,
    },
    /// A referenced file does not exist.
    #[error("{object} is missing")]
    Missing {
        /// The object's name.
        object: String,
    },
    /// A file is corrupt.
    #[error("{object} is damaged: {detail}")]
    Damaged {
        /// The object's name.
        object: String,
        /// What is wrong.
        detail: &'static str,
    },
    /// Damaged or missing files prevent restoring any of the requested data.
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    Unrestorable(Vec<Damage>),
    /// There is no repository yet.
    #[error("the destination contains no backup yet")]
    NoRepository,
    /// The destination holds unrelated files, so no repository may be created there.
    #[error("the destination contains other files and no backup")]
    Foreign,
    /// A newer version wrote the repository.
    #[error("the file `facteur-backup` specifies format {0}, which requires a newer version")]
    NewerFormat(u32),
    /// The key is not the one that the repository was created with.
    #[error("`backup.key_file` does not match the key recorded in the file `facteur-backup`")]
    WrongKey,
    /// The repository is encrypted, and no key is given.
    #[error("the repository is encrypted: a key is required")]
    KeyNeeded,
    /// A key is given for a repository that is not encrypted.
    #[error("the repository is not encrypted, but a key is configured")]
    NotEncrypted,
    /// The destination is empty, and a backup without a key would expose what the node encrypts.
    #[error("{}", mailstore::ports::backup::KEY_REQUIRED)]
    KeyRequired,
    /// The destination's settings are invalid.
    #[error("{0}")]
    InvalidDestination(&'static str),
    /// A directory that held backups holds none now.
    #[error(
        "{0} held this node's backups and holds none now: mount the share again, or create the empty file \
         {0}/facteur-backup to start over"
    )]
    Vanished(String),
    /// The directory is no longer the one that was opened.
    #[error("the backup directory was unmounted, emptied or replaced while in use")]
    Detached,
    /// The cluster was recovered without the node that is writing.
    #[error("the cluster was recovered without this node (takeover {})", .0.0)]
    Superseded(Takeover),
    /// Another cluster with the same ID uses the destination.
    #[error(
        "a copy of this cluster also uses the backup, so this one has stopped writing to it; see `facteur doctor`"
    )]
    Rival,
    /// Runs exist, and none can be read.
    #[error("no run in the backup can be read: `backup.key_file` is wrong, or the backup is damaged")]
    Unreadable,
    /// The key is too short.
    #[error("the key must have at least 32 random characters")]
    WeakKey,
    /// Reading the data to back up failed.
    #[error(transparent)]
    Storage(#[from] StoreError),
    /// Rows in a backup are inconsistent.
    #[error("invalid rows in the backup: {0}")]
    Rows(#[from] TableError),
    /// No backup contains the account at the requested time.
    #[error("no backup contains the account at that time")]
    NoSuchAccount,
    /// A background task panicked or was cancelled.
    #[error("background task failed: {0}")]
    TaskFailed(#[from] tokio::task::JoinError),
}

impl Error {
    /// Returns the error's category.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Unreachable { .. } | Self::Vanished(_) | Self::Detached => ErrorKind::Transient,
            Self::Storage(error) => error.kind(),
            Self::NoRepository
            | Self::Foreign
            | Self::NewerFormat(_)
            | Self::WrongKey
            | Self::KeyNeeded
            | Self::NotEncrypted
            | Self::KeyRequired
            | Self::InvalidDestination(_)
            | Self::Unreadable
            | Self::Superseded(_)
            | Self::Rival
            | Self::WeakKey
            | Self::NoSuchAccount => ErrorKind::Client,
            Self::Missing { .. }
            | Self::Damaged { .. }
            | Self::Unrestorable(_)
            | Self::Rows(_)
            | Self::TaskFailed(_) => ErrorKind::Internal,
        }
    }

    /// Returns whether a retry may succeed.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        self.kind() == ErrorKind::Transient
    }

    pub(crate) fn io(path: &std::path::Path, source: std::io::Error) -> Self {
        packs::Error::io(path, source).into()
    }

    pub(crate) fn damaged(object: impl ToString, detail: &'static str) -> Self {
        let object = object.to_string();
        Self::Damaged { object, detail }
    }

    /// Returns whether data in the repository is lost, as opposed to unreachable.
    #[must_use]
    pub fn is_loss(&self) -> bool {
        matches!(self, Self::Missing { .. } | Self::Damaged { .. } | Self::Unrestorable(_) | Self::Rows(_))
    }
}

impl From<packs::Error> for Error {
    fn from(error: packs::Error) -> Self {
        match error {
            packs::Error::Unreachable { object, source } => Self::Unreachable { object, source },
            packs::Error::Damaged { object, detail } => Self::Damaged { object, detail },
            packs::Error::InvalidDestination(reason) => Self::InvalidDestination(reason),
            packs::Error::WeakKey => Self::WeakKey,
        }
    }
}
