//! Old mail in object storage.

use std::path::PathBuf;
use std::time::Duration;

use crate::choices::S3CredentialSource;
use crate::section::section;
use crate::size::ByteSize;

section! {
    /// Moves the bodies of old messages to object storage (`docs/operate/offload.md`). All storage nodes need the same
    /// destination, and backups at another one.
    Offload = "offload" {
        /// Where old mail is stored: "s3://bucket/path", or an existing directory shared by all storage nodes. Empty keeps all
        /// mail on the nodes.
        destination: Option<String> = "";
        /// Age of a message, by its arrival date (INTERNALDATE), at which its body is offloaded.
        after: Duration = "90d" in "0" to "36500d";
        /// Minimum size of an account's old mail that is worth an object. Less stays on the nodes.
        pack_bytes_min: ByteSize = "4MiB" in "1B" to "32MiB";
        /// Size of the cache of offloaded mail on each storage node's disk.
        cache_bytes: ByteSize = "4GiB" in "256MiB" to "16TiB";
        /// Maximum rate, per second, at which a storage node uploads, verifies and recalls mail. Clients' reads are not limited.
        bytes_per_second_max: ByteSize = "64MiB" in "64KiB" to "16GiB";
        /// URL of the S3 endpoint, such as "https://minio:9000"; Amazon S3 if empty.
        /// For virtual-hosted addresses, write {bucket} in the host name, as in "https://{bucket}.s3.example.com".
        s3_endpoint: Option<String> = "";
        /// Region of the bucket.
        s3_region: String = "us-east-1";
        /// PEM file with the CA certificates trusted for the S3 endpoint; the system's if empty.
        s3_ca_file: Option<PathBuf> = "";
        /// Source of the S3 credentials, as in `[backup]`.
        s3_credentials: S3CredentialSource = "access-key";
        /// URL of the service that `s3_credentials` selects, as in `[backup]`.
        s3_credentials_endpoint: Option<String> = "";
        /// Access key id. If empty, the key is read from the environment, as in `[backup]`.
        s3_key_id: Option<String> = "";
        /// File with the secret access key.
        s3_secret_file: Option<PathBuf> = "";
    }
}
