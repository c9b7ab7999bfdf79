//! Sources of S3 credentials.
//!
//! `object_store` falls back to the instance metadata service whenever its configuration is incomplete. Each variant here
//! holds everything that its source needs, so that fallback is never taken.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use object_store::aws::{AmazonS3ConfigKey as Key, AwsCredential, AwsCredentialProvider};
use object_store::{RetryConfig, StaticCredentialProvider};
use zeroize::Zeroizing;

use super::transport::{Route, Transport};
use super::{S3Location, is_header_value, is_url};
use crate::error::{Error, Result};

/// Retries of a request for credentials. Few, so that an unreachable service is reported within seconds.
const RETRIES_MAX: usize = 3;

/// The source of S3 credentials. Temporary credentials are cached and refreshed before they expire.
#[derive(Clone, Debug)]
pub enum S3Identity {
    /// A fixed access key.
    AccessKey(S3Credentials),
    /// STS `AssumeRoleWithWebIdentity`, as used by IAM roles for service accounts (IRSA).
    WebIdentity {
        /// URL of STS.
        endpoint: String,
        /// The role to assume.
        role_arn: String,
        /// File with the OIDC token; read again for each refresh.
        token_file: PathBuf,
    },
    /// A container credentials endpoint, as used by EKS Pod Identity.
    Container {
        /// Full URL of the credentials.
        url: String,
        /// File with the authorization token; read again for each refresh.
        token_file: PathBuf,
    },
    /// The role of an EC2 instance, through `IMDSv2`.
    Instance {
        /// URL of the instance metadata service.
        endpoint: String,
    },
}

/// An access key.
#[derive(Clone)]
pub struct S3Credentials {
    /// The access key ID.
    pub key_id: String,
    /// The secret access key.
    pub secret: Zeroizing<String>,
    /// The session token of a temporary key.
    pub token: Option<Zeroizing<String>>,
}

impl fmt::Debug for S3Credentials {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "S3Credentials({})", self.key_id)
    }
}

impl S3Identity {
    pub(super) fn provider(&self, location: &S3Location) -> Result<AwsCredentialProvider> {
        let builder = |url: &str, route| {
            if is_url(url) {
                Ok(location.builder(Transport::new(location, route)?))
            } else {
                Err(Error::InvalidDestination("the S3 credentials endpoint is not a valid URL"))
            }
        };
        let builder = match self {
            Self::AccessKey(key) => {
                return Ok(Arc::new(StaticCredentialProvider::new(AwsCredential {
                    key_id: key.key_id.clone(),
                    secret_key: key.secret.to_string(),
                    token: key.token.as_deref().cloned(),
                })));
            }
            Self::WebIdentity { endpoint, role_arn, token_file } => builder(endpoint, Route::Proxied)?
                .with_config(Key::StsEndpoint, endpoint)
                .with_config(Key::RoleArn, role_arn)
                .with_config(Key::RoleSessionName, "facteur-backup")
                .with_config(Key::WebIdentityTokenFile, token_file.to_string_lossy()),
            Self::Container { url, token_file } => {
                check_authorization_token(token_file)?;
                builder(url, Route::Direct)?
                    .with_config(Key::ContainerCredentialsFullUri, url)
                    .with_config(Key::ContainerAuthorizationTokenFile, token_file.to_string_lossy())
            }
            Self::Instance { endpoint } => {
                builder(endpoint, Route::Direct)?.with_metadata_endpoint(endpoint.trim_end_matches('/'))
            }
        };
        let retry = RetryConfig { max_retries: RETRIES_MAX, ..RetryConfig::default() };
        // The providers are private to `object_store`: a store is built only to obtain one.
        let store = builder.with_retry(retry).build();
        Ok(Arc::clone(store.map_err(|source| location.error(source))?.credentials()))
    }
}

/// The content of the file is sent as a header, unchanged.
fn check_authorization_token(file: &Path) -> Result<()> {
    let token =
        bounded_file::read(file, bounded_file::SECRET_BYTES_MAX).map_err(|source| Error::io(file, source))?;
    if std::str::from_utf8(&token).is_ok_and(is_header_value) {
        Ok(())
    } else {
        Err(Error::InvalidDestination(
            "the container authorization token file contains a line break or another control character",
        ))
    }
}
