//! Files of compressed, sealed frames, and the directories and S3 buckets that hold them.
//!
//! Backups and offloaded mail share the [`file`](mod@file) format and the client of a [`Location`]. [`mail`] is the use that
//! offloading makes of them.
//!
//! The crate deliberately knows nothing of what references a file. Start reading at `file.rs`.
#![deny(missing_docs)]

mod bucket;
mod directory;
mod error;
pub mod file;
mod location;
pub mod mail;
mod s3;
mod seal;

pub use bucket::{Bucket, BucketError, ListedPack, ObjectBucket, ObjectName};
pub use error::{Error, Result};
pub use location::{Location, Memory};
pub use s3::{S3Credentials, S3Identity, S3Location, describe};
pub use seal::SealKey;
