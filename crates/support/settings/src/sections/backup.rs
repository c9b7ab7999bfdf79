//! Backups.

use std::path::PathBuf;
use std::time::Duration;

use crate::choices::S3CredentialSource;
use crate::section::section;
use crate::size::ByteSize;

section! {
    /// Online backups of all mail (`docs/operate/backup.md`). All storage nodes need the same settings and the same
    /// destination.
    Backup = "backup" {
        /// Backup destination: "s3://bucket/path", or a directory shared by all storage nodes, such as
        /// "/mnt/backup/facteur". Empty disables backups.
        destination: Option<String> = "";
        /// File with the backup encryption key: at least 32 random characters. Backups cannot be read without it, so
        /// keep a copy off site, apart from the backups.
        key_file: Option<PathBuf> = "";
        /// Interval between backup runs, each of which saves all accounts.
        interval: Duration = "1d" in "1m" to "365d";
        /// Interval at which changes between runs are saved. This is the recovery point objective: if all storage nodes
        /// are lost, so are the changes since the last save.
        log_interval: Duration = "1m" in "1s" to "1d";
        /// Retention window for point-in-time recovery.
        pitr_window: Duration = "14d" in "0" to "3650d";
        /// Number of days for which the last run of each day is kept.
        keep_daily: u32 = "30" in "0" to "10000";
        /// Number of weeks for which the last run of each week is kept.
        keep_weekly: u32 = "12" in "0" to "10000";
        /// Number of months, of 30 days each, for which the last run of each month is kept.
        keep_monthly: u32 = "12" in "0" to "10000";
        /// Maximum rate, per second, at which a storage node reads message bodies for backups.
        bytes_per_second_max: ByteSize = "128MiB" in "64KiB" to "16GiB";
        /// URL of the S3 endpoint, such as "https://minio:9000"; Amazon S3 if empty.
        /// For virtual-hosted addresses, write {bucket} in the host name, as in "https://{bucket}.s3.example.com".
        s3_endpoint: Option<String> = "";
        /// Region of the bucket.
        s3_region: String = "us-east-1";
        /// PEM file with the CA certificates trusted for the S3 endpoint; the system's if empty.
        s3_ca_file: Option<PathBuf> = "";
        /// Maximum time that an S3 request may go without transferring data before it is retried. The total duration of a
        /// request is not limited.
        s3_stall_timeout: Duration = "1m" in "1s" to "1h";
        /// Source of the S3 credentials. No other source is tried, so no metadata service is contacted unless it is selected here.
        s3_credentials: S3CredentialSource = "access-key";
        /// URL of the service that `s3_credentials` selects: STS, the Pod Identity agent or the instance metadata service. When
        /// empty, it comes from AWS_ENDPOINT_URL_STS, AWS_CONTAINER_CREDENTIALS_FULL_URI or AWS_EC2_METADATA_SERVICE_ENDPOINT,
        /// and otherwise is Amazon's.
        s3_credentials_endpoint: Option<String> = "";
        /// Access key id. If empty, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN are read from the
        /// environment.
        s3_key_id: Option<String> = "";
        /// File with the secret access key.
        s3_secret_file: Option<PathBuf> = "";
    }
}
