//! Trains rspamd with the messages that users move into or out of Junk.

use std::path::Path;

use async_trait::async_trait;
use bytes::Bytes;
use host::exit::{Exit, Failure, OrExit};
use http::HeaderValue;
use rspamd::Rspamd;
use settings::Settings;
use storage_node::{SpamClass, SpamFilter};
use tls::{Clock, MailClient};

use crate::options::read_secret;
use crate::options::rspamd::training_endpoints;

/// rspamd as the storage node's spam filter.
pub struct RspamdFilter(pub Rspamd);

/// Returns the rspamd client, if one is configured.
///
/// # Errors
///
/// Fails if its settings, or a file that they name, are invalid.
pub fn rspamd(settings: &Settings) -> Result<Option<RspamdFilter>, Failure> {
    let training_endpoints = training_endpoints(settings).or_exit(Exit::Config, "settings: `rspamd.url`")?;
    let Some(training_endpoints) = training_endpoints else {
        return Ok(None);
    };
    let rspamd = &settings.rspamd;
    let authorities = &rspamd.ca_file;
    let context = crate::options::file_context("rspamd.ca_file", authorities);
    let tls = MailClient::pinning_file(authorities, Clock::system()).or_exit(Exit::Config, context)?;
    let password = rspamd.password_file.as_deref().map(password).transpose()?;
    let client = Rspamd::new(training_endpoints, tls, password, rspamd.timeout);
    Ok(Some(RspamdFilter(client)))
}

fn password(file: &Path) -> Result<HeaderValue, Failure> {
    let secret = read_secret("rspamd.password_file", file)?;
    let password = HeaderValue::try_from(secret.expose().as_str());
    let mut password = password.or_exit(Exit::Config, "settings: `rspamd.password_file`")?;
    password.set_sensitive(true);
    Ok(password)
}

#[async_trait]
impl SpamFilter for RspamdFilter {
    async fn learn(&self, message: Bytes, class: SpamClass) -> bool {
        match class {
            SpamClass::Spam => self.0.learn_spam(message).await,
            SpamClass::Ham => self.0.learn_ham(message).await,
        }
    }
}
