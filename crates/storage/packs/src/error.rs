//! The errors of this crate.

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// Why a location could not be opened, or a file not be read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The location is unreachable or rejected the request.
    #[error("{object}: {}", crate::describe(source))]
    Unreachable {
        /// The requested file.
        object: String,
        /// The location's error.
        source: object_store::Error,
    },
    /// A file is corrupt.
    #[error("{object} is damaged: {detail}")]
    Damaged {
        /// The file's name.
        object: String,
        /// What is wrong.
        detail: &'static str,
    },
    /// The location's settings are invalid.
    #[error("{0}")]
    InvalidDestination(&'static str),
    /// The key is too short.
    #[error("the key must have at least 32 random characters")]
    WeakKey,
}

impl Error {
    /// Converts the error of a local file or directory.
    #[must_use]
    pub fn io(path: &std::path::Path, source: std::io::Error) -> Self {
        Self::Unreachable {
            object: path.display().to_string(),
            source: object_store::Error::Generic { store: "file system", source: source.into() },
        }
    }

    pub(crate) fn damaged(object: &str, detail: &'static str) -> Self {
        let object = object.to_owned();
        Self::Damaged { object, detail }
    }
}
