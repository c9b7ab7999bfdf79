//! Access to S3 and compatible services.

mod identity;
mod transport;

use std::sync::Arc;
use std::time::Duration;

use object_store::ObjectStore;
use object_store::aws::AmazonS3Builder;
use object_store::prefix::PrefixStore;

use crate::error::{Error, Result};
use transport::{Route, Transport};

pub use identity::{S3Credentials, S3Identity};

/// The place of the bucket in a virtual-hosted endpoint.
const BUCKET: &str = "{bucket}";

/// A prefix in a bucket, and how to reach it.
#[derive(Clone, Debug)]
pub struct S3Location {
    /// Name of the bucket.
    pub bucket: String,
    /// Prefix of all object keys; may be empty.
    pub prefix: String,
    /// Region of the bucket.
    pub region: String,
    /// URL of the service; `None` for Amazon S3. With `{bucket}` in it, paths do not begin with the bucket.
    pub endpoint: Option<String>,
    /// CA certificates to trust in addition to the system's, PEM.
    pub ca_pem: Option<Vec<u8>>,
    /// Source of the credentials.
    pub identity: S3Identity,
    /// How long a request may go without transferring any data. Its total duration is not limited.
    pub stall_timeout: Duration,
}

impl S3Location {
    /// Builds the client. No request is sent yet.
    pub(crate) fn open(&self) -> Result<Arc<dyn ObjectStore>> {
        let amazon = || format!("https://s3.{}.amazonaws.com", self.region);
        let endpoint = self.endpoint.clone().unwrap_or_else(amazon);
        let is_virtual_hosted = endpoint.contains(BUCKET);
        let endpoint = endpoint.trim_end_matches('/').replace(BUCKET, &self.bucket);
        let bucket_url = format!("{endpoint}/{}", self.bucket);
        if !is_url(&bucket_url) || !is_header_value(&self.region) {
            return Err(Error::InvalidDestination(
                "the S3 endpoint, region or bucket name is not valid in a URL",
            ));
        }
        let credentials = self.identity.provider(self)?;
        let transport = Transport::new(self, Route::Proxied)?.signing(Arc::clone(&credentials), &self.region);
        let store = self
            .builder(transport)
            .with_endpoint(endpoint)
            .with_virtual_hosted_style_request(is_virtual_hosted)
            .with_credentials(credentials)
            // The transport signs, after it has added the checksum.
            .with_skip_signature(true)
            // Not every service implements DeleteObjects, and objects are deleted one at a time anyway.
            .with_disable_bulk_delete(true)
            .build();
        let store = store.map_err(|source| self.error(source))?;
        if self.prefix.is_empty() {
            Ok(Arc::new(store))
        } else {
            Ok(Arc::new(PrefixStore::new(store, self.prefix.as_str())))
        }
    }

    fn builder(&self, transport: Transport) -> AmazonS3Builder {
        AmazonS3Builder::new()
            .with_bucket_name(&self.bucket)
            .with_region(&self.region)
            .with_http_connector(transport)
    }

    fn error(&self, source: object_store::Error) -> Error {
        let object = format!("s3://{}", self.bucket);
        Error::Unreachable { object, source }
    }
}

/// `object_store` panics on a URL that it cannot parse, so each one is checked first.
fn is_url(text: &str) -> bool {
    let is_http = reqwest::Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https"));
    is_http && text.parse::<http::Uri>().is_ok()
}

/// `object_store` panics on an invalid header value, so each one is checked first.
fn is_header_value(text: &str) -> bool {
    http::HeaderValue::from_str(text).is_ok()
}

/// Returns the text of a storage error on one line, with the XML of an S3 error response reduced to its code and message.
/// The rest of that XML can repeat the request's headers, session token included.
#[must_use]
pub fn describe(error: &object_store::Error) -> String {
    let text = error.to_string();
    let element = |name: &str| {
        let (_, rest) = text.split_once(&format!("<{name}>"))?;
        Some(rest.split_once('<')?.0)
    };
    let short = match (text.split_once('<'), element("Code")) {
        (Some((request, _)), Some(code)) => {
            format!("{request}{code}: {}", element("Message").unwrap_or_default())
        }
        _ => text.clone(),
    };
    let printable = short.chars().map(|c| if c.is_control() { ' ' } else { c });
    printable.take(DESCRIPTION_CHARS_MAX).collect()
}

/// A proxy may answer with a whole HTML page.
const DESCRIPTION_CHARS_MAX: usize = 1000;

#[cfg(test)]
mod tests {
    use super::*;

    fn location() -> S3Location {
        S3Location {
            bucket: "mail".to_owned(),
            prefix: String::new(),
            region: "us-east-1".to_owned(),
            endpoint: Some("http://127.0.0.1:9".to_owned()),
            ca_pem: None,
            identity: S3Identity::AccessKey(S3Credentials {
                key_id: "id".to_owned(),
                secret: "secret".to_owned().into(),
                token: None,
            }),
            stall_timeout: Duration::from_secs(1),
        }
    }

    #[test]
    fn malformed_settings_are_refused_before_any_request() {
        assert!(location().open().is_ok());
        let directory = tempfile::tempdir().expect("a directory");
        let token_file = directory.path().join("token");
        std::fs::write(&token_file, "token\n").expect("written");
        let with = |change: &dyn Fn(&mut S3Location)| {
            let mut location = location();
            change(&mut location);
            location.open().expect_err("refused").to_string()
        };
        let container = |token_file: &std::path::Path| S3Identity::Container {
            url: "http://127.0.0.1:9/credentials".to_owned(),
            token_file: token_file.to_owned(),
        };
        let instance = S3Identity::Instance { endpoint: "127.0.0.1:9".to_owned() };
        for (error, cause) in [
            (with(&|location| location.bucket = "my mail".to_owned()), "bucket name"),
            (with(&|location| location.region = "eu\n".to_owned()), "region"),
            (with(&|location| location.ca_pem = Some(b"-----BEGIN CERTIFICATE-----\n".to_vec())), "PEM"),
            (with(&|location| location.identity = instance.clone()), "credentials endpoint"),
            (with(&|location| location.identity = container(&token_file)), "line break"),
            (with(&|location| location.identity = container(&directory.path().join("absent"))), "absent"),
        ] {
            assert!(error.contains(cause), "{error}");
        }
    }

    #[test]
    fn error_response_is_reduced_to_code_and_message() {
        let response = "403 Forbidden: <?xml version=\"1.0\"?>\n<Error><Code>SignatureDoesNotMatch</Code>\
            <Message>Check your\nkey.</Message><CanonicalRequest>x-amz-security-token:abc</CanonicalRequest></Error>";
        let error = object_store::Error::Generic { store: "S3", source: response.into() };
        assert_eq!(
            describe(&error),
            "Generic S3 error: 403 Forbidden: SignatureDoesNotMatch: Check your key."
        );
    }
}
