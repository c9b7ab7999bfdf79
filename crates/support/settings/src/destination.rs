//! The options that `[backup]` and `[offload]` have in common.

use std::path::PathBuf;

use crate::choices::S3CredentialSource;
use crate::settings::Settings;

/// Prefix of an S3 destination.
const S3_PREFIX: &str = "s3://";

/// A directory or a bucket, and how to reach it. The fields are the section's options of the same names.
#[derive(Clone, Copy, Debug)]
#[expect(missing_docs, reason = "the sections describe them")]
pub struct DestinationSettings<'a> {
    /// The name of the section.
    pub section: &'static str,
    pub destination: Option<&'a str>,
    pub s3_endpoint: Option<&'a str>,
    pub s3_region: &'a str,
    /// The setting's key, and the file that it names.
    pub s3_ca_file: (&'static str, Option<&'a PathBuf>),
    pub s3_credentials: S3CredentialSource,
    pub s3_credentials_endpoint: Option<&'a str>,
    pub s3_key_id: Option<&'a str>,
    pub s3_secret_file: (&'static str, Option<&'a PathBuf>),
}

macro_rules! destination_of {
    ($settings:ident.$section:ident) => {{
        let section = &$settings.$section;
        DestinationSettings {
            section: stringify!($section),
            destination: section.destination.as_deref(),
            s3_endpoint: section.s3_endpoint.as_deref(),
            s3_region: &section.s3_region,
            s3_ca_file: (concat!(stringify!($section), ".s3_ca_file"), section.s3_ca_file.as_ref()),
            s3_credentials: section.s3_credentials,
            s3_credentials_endpoint: section.s3_credentials_endpoint.as_deref(),
            s3_key_id: section.s3_key_id.as_deref(),
            s3_secret_file: (
                concat!(stringify!($section), ".s3_secret_file"),
                section.s3_secret_file.as_ref(),
            ),
        }
    }};
}

impl Settings {
    /// Returns the destination of backups, then that of offloaded mail.
    pub fn destinations(&self) -> [DestinationSettings<'_>; 2] {
        [destination_of!(self.backup), destination_of!(self.offload)]
    }
}

impl<'a> DestinationSettings<'a> {
    /// Returns the bucket and the prefix, if the destination is in S3.
    pub fn bucket(&self) -> Option<(&'a str, &'a str)> {
        let location = self.destination?.strip_prefix(S3_PREFIX)?;
        let (bucket, prefix) = location.split_once('/').unwrap_or((location, ""));
        Some((bucket, prefix.trim_end_matches('/')))
    }
}
