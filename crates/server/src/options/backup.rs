//! Options for backups.

use std::num::NonZeroU64;
use std::path::Path;

use backup::{BackupKey, Destination, Retention};
use host::exit::{Exit, Failure, OrExit};
use settings::Settings;
use storage_node::BackupOptions;

use super::{destination, read_secret};

/// Returns the backup options, if a destination is configured.
///
/// # Errors
///
/// Fails if a configured file is unusable or the access key is missing.
pub fn backups(settings: &Settings) -> Result<Option<BackupOptions>, Failure> {
    let backup = &settings.backup;
    let [own, _] = settings.destinations();
    let Some(location) = destination::location(&own, backup.s3_stall_timeout)? else {
        return Ok(None);
    };
    let key = backup.key_file.as_ref().map(|file| key(file)).transpose()?;
    Ok(Some(BackupOptions {
        destination: Destination {
            location,
            key,
            encrypts_disk: settings.encryption.keys_file.is_some(),
            data_dir: settings.server.data_dir.clone(),
        },
        interval: backup.interval,
        log_interval: backup.log_interval,
        retention: Retention {
            pitr_window: backup.pitr_window,
            daily: backup.keep_daily,
            weekly: backup.keep_weekly,
            monthly: backup.keep_monthly,
        },
        bytes_per_second_max: NonZeroU64::new(backup.bytes_per_second_max.bytes()).unwrap_or(NonZeroU64::MIN),
        has_identity_source: settings
            .identity
            .sources
            .iter()
            .any(|source| *source != settings::UserSource::Accounts),
    }))
}

fn key(file: &Path) -> Result<BackupKey, Failure> {
    let text = read_secret("backup.key_file", file)?;
    let key = BackupKey::from_key_file(&text.expose().clone().into());
    key.or_exit(Exit::Config, format!("settings: `backup.key_file` ({})", file.display()))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use backup::{BackupLocation, S3Identity};
    use testkit::settings_of;

    use super::*;

    #[test]
    fn backups_are_off_without_a_destination() {
        assert!(backups(&Settings::default()).expect("valid").is_none());
    }

    #[test]
    fn s3_destination_follows_the_settings() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("secret");
        fs::write(&file, "0123456789abcdef0123456789abcdef\n").expect("written");
        let named = file.display().to_string();
        let settings = settings_of(&[
            ("backup.destination", "s3://mail/of/us/"),
            ("backup.key_file", named.as_str()),
            ("backup.s3_key_id", "us"),
            ("backup.s3_secret_file", named.as_str()),
        ]);
        assert!(destination::problems(&settings).is_empty());
        let options = backups(&settings).expect("valid").expect("a destination");
        assert!(options.destination.key.is_some());
        let BackupLocation::S3(location) = options.destination.location else {
            panic!("{:?}", options.destination.location);
        };
        let S3Identity::AccessKey(key) = &location.identity else {
            panic!("{:?}", location.identity);
        };
        assert_eq!((location.bucket.as_str(), location.prefix.as_str()), ("mail", "of/us"));
        assert_eq!(key.key_id, "us");
        assert_eq!(key.secret.len(), 32, "without its trailing newline");
        fs::write(&file, "short\n").expect("written");
        let failure = backups(&settings).expect_err("refused");
        assert!(failure.lines()[0].contains("backup.key_file"), "{failure:?}");
    }
}
