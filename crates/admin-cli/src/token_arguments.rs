//! Command-line definitions of `token`.

use std::time::Duration;

use clap::{Args, Subcommand};
use mailstore::domain::DomainName;
use topology::{AdminRole, ApiToken};

use crate::tenant_arguments::domain;

const LIFETIME_MAX: Duration = Duration::from_hours(24 * 3653);

/// Subcommands of `token`.
#[derive(Clone, Debug, Subcommand)]
pub enum TokenCommand {
    /// Create a token and print its secret, which cannot be shown again
    Add(NewToken),
    /// List the tokens, without their secrets
    List,
    /// Revoke a token
    Revoke {
        /// Name of the token
        name: String,
    },
}

/// The token to create.
#[derive(Clone, Debug, Args)]
pub struct NewToken {
    /// Name that identifies its holder in the audit log
    #[arg(value_parser = name)]
    pub(crate) name: String,
    /// site-admin, domain-admin, help-desk or read-only
    #[arg(long, value_parser = role)]
    pub(crate) role: AdminRole,
    /// Limit the token to this domain; may be repeated
    #[arg(long = "domain", value_name = "DOMAIN", value_delimiter = ',', value_parser = domain)]
    pub(crate) domains: Vec<DomainName>,
    /// Time until it expires, at most 10 years
    #[arg(long, value_name = "TIME", default_value = "90d", value_parser = lifetime)]
    pub(crate) expires: Duration,
}

fn name(text: &str) -> Result<String, &'static str> {
    let name = ApiToken::is_valid_name(text).then(|| text.to_owned());
    name.ok_or("expected 1 to 64 letters, digits and .-_@")
}

fn role(text: &str) -> Result<AdminRole, &'static str> {
    let role = AdminRole::ALL
        .into_iter()
        .find(|role| role.as_str().eq_ignore_ascii_case(text));
    role.ok_or("expected site-admin, domain-admin, help-desk or read-only")
}

fn lifetime(text: &str) -> Result<Duration, &'static str> {
    let lifetime = humantime::parse_duration(text).ok();
    let lifetime = lifetime.filter(|lifetime| (Duration::from_secs(1)..=LIFETIME_MAX).contains(lifetime));
    lifetime.ok_or("expected a duration from 1s to 10years, such as 90d")
}
