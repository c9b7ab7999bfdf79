//! The directory or bucket of backups, and that of offloaded mail.

use std::path::PathBuf;
use std::time::Duration;

use host::bounded_file::{self, SECRET_BYTES_MAX};
use host::exit::{Exit, Failure, OrExit};
use packs::{Location, S3Credentials, S3Identity, S3Location};
use settings::{DestinationSettings, S3CredentialSource, S3Login, Settings, aws_variable};

use super::read_secret;

/// The address of the EC2 instance metadata service.
const INSTANCE_METADATA: &str = "http://169.254.169.254";

/// Returns the location, if one is configured.
pub(super) fn location(
    of: &DestinationSettings<'_>,
    stall_timeout: Duration,
) -> Result<Option<Location>, Failure> {
    let Some((bucket, prefix)) = of.bucket() else {
        return Ok(of.destination.map(|path| Location::Directory(PathBuf::from(path))));
    };
    let (key, file) = of.s3_ca_file;
    let authority = file.map(|file| {
        bounded_file::read(file, SECRET_BYTES_MAX).or_exit(Exit::Config, super::file_context(key, file))
    });
    Ok(Some(Location::S3(Box::new(S3Location {
        bucket: bucket.to_owned(),
        prefix: prefix.to_owned(),
        region: of.s3_region.to_owned(),
        endpoint: of.s3_endpoint.map(str::to_owned),
        ca_pem: authority.transpose()?,
        identity: identity(of, &aws_variable)?,
        stall_timeout,
    }))))
}

/// Returns the source of credentials that the settings select, completed from the environment.
fn identity(
    of: &DestinationSettings<'_>,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<S3Identity, Failure> {
    let unset = |name: &str| {
        let line =
            format!("settings: `{}.s3_credentials`: the environment variable {name} is not set", of.section);
        Failure::new(Exit::Config, line)
            .advise("on EKS it is set in pods whose service account has an IAM role")
    };
    let required = |name| variable(name).ok_or_else(|| unset(name));
    let endpoint = |name| of.s3_credentials_endpoint.map(str::to_owned).or_else(|| variable(name));
    Ok(match of.s3_credentials {
        S3CredentialSource::AccessKey => S3Identity::AccessKey(credentials(of)?),
        S3CredentialSource::WebIdentity => S3Identity::WebIdentity {
            endpoint: endpoint("AWS_ENDPOINT_URL_STS")
                .unwrap_or_else(|| format!("https://sts.{}.amazonaws.com", of.s3_region)),
            role_arn: required("AWS_ROLE_ARN")?,
            token_file: required("AWS_WEB_IDENTITY_TOKEN_FILE")?.into(),
        },
        S3CredentialSource::PodIdentity => {
            let url = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
            S3Identity::Container {
                url: endpoint(url).ok_or_else(|| unset(url))?,
                token_file: required("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")?.into(),
            }
        }
        S3CredentialSource::InstanceRole => S3Identity::Instance {
            endpoint: endpoint("AWS_EC2_METADATA_SERVICE_ENDPOINT")
                .unwrap_or_else(|| INSTANCE_METADATA.to_owned()),
        },
    })
}

fn credentials(of: &DestinationSettings<'_>) -> Result<S3Credentials, Failure> {
    if let (Some(key_id), (key, Some(file))) = (of.s3_key_id, of.s3_secret_file) {
        return Ok(S3Credentials {
            key_id: key_id.to_owned(),
            secret: read_secret(key, file)?.expose().trim().to_owned().into(),
            token: None,
        });
    }
    let login = S3Login::of_environment().ok_or_else(|| {
        let section = of.section;
        let line = format!(
            "settings: `{section}.s3_key_id`: S3 needs an access key, here or in AWS_ACCESS_KEY_ID and \
             AWS_SECRET_ACCESS_KEY; `{section}.s3_credentials` selects a workload identity instead"
        );
        Failure::new(Exit::Config, line)
    })?;
    Ok(S3Credentials {
        key_id: login.key_id,
        secret: login.secret.into(),
        token: login.token.map(Into::into),
    })
}

/// Returns the files that backups and offloading need, each with its setting.
pub fn files(settings: &Settings) -> impl Iterator<Item = (&'static str, Option<&PathBuf>)> {
    let backup = &settings.backup;
    let key = backup.destination.as_ref().map(|_| ("backup.key_file", backup.key_file.as_ref()));
    let in_s3 = settings.destinations().into_iter().filter(|of| of.bucket().is_some());
    key.into_iter().chain(in_s3.flat_map(|of| [of.s3_secret_file, of.s3_ca_file]))
}

/// Returns the problems that the `settings` crate cannot detect, one line each.
pub(super) fn problems(settings: &Settings) -> Vec<String> {
    let mut problems = Vec::new();
    let [backup, offload] = settings.destinations();
    for (of, key) in [(backup, "backup.destination"), (offload, "offload.destination")] {
        let is_valid =
            |path: &&str| of.bucket().map_or(path.starts_with('/'), |(bucket, _)| !bucket.is_empty());
        if let Some(location) = of.destination.filter(|path| !is_valid(path)) {
            let section = of.section;
            problems.push(format!(
                "settings: `{key}`: `{location}` is neither an absolute path, such as /mnt/{section}, nor s3://bucket/path"
            ));
        }
        for (name, url) in
            [("s3_endpoint", of.s3_endpoint), ("s3_credentials_endpoint", of.s3_credentials_endpoint)]
        {
            if let Some(url) = url.filter(|url| !url.starts_with("https://") && !url.starts_with("http://")) {
                problems.push(format!(
                    "settings: `{}.{name}`: `{}` is not a URL, such as \"https://minio.example.org:9000\"",
                    of.section,
                    http_client::without_secrets(url)
                ));
            }
        }
    }
    let data_dir = std::path::absolute(&settings.server.data_dir).unwrap_or_default();
    let directory = |of: &DestinationSettings<'_>| {
        if of.bucket().is_some() { None } else { of.destination.map(PathBuf::from) }
    };
    let bucket = |of: &DestinationSettings<'_>| {
        of.bucket().map(|(bucket, _)| {
            let service = of.s3_endpoint.unwrap_or_default().replace("{bucket}.", "");
            format!("{}/{bucket}", service.trim_end_matches('/'))
        })
    };
    let overlaps = |other: &PathBuf| {
        directory(&offload).is_some_and(|own| own.starts_with(other) || other.starts_with(own))
    };
    if directory(&backup).as_ref().is_some_and(overlaps)
        || bucket(&offload).is_some_and(|own| Some(own) == bucket(&backup))
    {
        problems.push("settings: `offload.destination` must be another bucket or directory than the backup, which repairs it".to_owned());
    }
    if directory(&offload).is_some_and(|own| own.starts_with(&data_dir)) {
        problems.push("settings: `offload.destination` must be outside the data directory".to_owned());
    }
    problems
}

#[cfg(test)]
mod tests {
    use testkit::settings_of;

    use super::*;

    #[test]
    fn offloaded_mail_is_kept_apart_from_its_backup() {
        for (backup, offload, expected) in [
            ("s3://mail/backup", "s3://mail/old", 1),
            ("s3://backup", "s3://mail", 0),
            ("/mnt/backup/", "/mnt/backup/old", 1),
            ("/mnt/share/backup", "/mnt/share", 1),
            ("/mnt/backup", "/mnt/backup2", 0),
            ("", "/srv/data/old", 1),
            ("", "old", 1),
        ] {
            let settings = [
                ("backup.destination", backup),
                ("offload.destination", offload),
                ("server.data_dir", "/srv/data"),
            ];
            assert_eq!(problems(&settings_of(&settings)).len(), expected, "{offload}");
        }
    }

    #[test]
    fn incomplete_workload_identity_fails_without_fallback() {
        let sources = [
            ("web-identity", ["AWS_ROLE_ARN", "AWS_WEB_IDENTITY_TOKEN_FILE"]),
            (
                "pod-identity",
                ["AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"],
            ),
        ];
        for (source, variables) in sources {
            let settings = settings_of(&[("backup.s3_credentials", source)]);
            for unset in variables {
                let environment = |name: &str| (name != unset).then(|| "http://127.0.0.1:9".to_owned());
                let failure = identity(&settings.destinations()[0], &environment).expect_err("refused");
                assert!(failure.lines()[0].contains(unset), "{failure:?}");
            }
        }
    }

    #[test]
    fn spaces_around_the_s3_secret_are_trimmed() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, " the secret \n").expect("written");
        let settings = settings_of(&[
            ("backup.s3_key_id", "tests"),
            ("backup.s3_secret_file", file.path().to_str().expect("UTF-8")),
        ]);
        let key = credentials(&settings.destinations()[0]).expect("an access key");
        assert_eq!(key.secret.as_str(), "the secret");
    }

    #[test]
    fn invalid_destination_is_reported() {
        for location in ["backups", "s3://", "s3:///path"] {
            let problems = problems(&settings_of(&[("backup.destination", location)]));
            assert_eq!(problems.len(), 1, "{location}");
        }
        let problems = problems(&settings_of(&[("backup.s3_endpoint", "minio:9000")]));
        assert!(problems[0].contains("s3_endpoint"), "{problems:?}");
    }
}
