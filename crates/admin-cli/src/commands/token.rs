//! `facteur token`.

use std::time::{Duration, UNIX_EPOCH};

use admin_access::tokens;
use clap::{Args, Subcommand};
use mailstore::StoreError;
use mailstore::domain::DomainName;
use mailstore::time::Timestamp;
use serde::Serialize;
use topology::{AdminRole, ApiToken, Command};

use crate::arguments::addresses::parse_domain;
use crate::cluster_service::Services;
use crate::console::Console;
use crate::error::CliError;
use crate::output::list::list_all;
use crate::output::table::{Align, Column};
use crate::output::views::time;
use crate::output::{Format, confirm, json};
use crate::snapshot::known;

const LIFETIME_MAX: Duration = Duration::from_hours(24 * 3653);

/// Subcommands of `token`.
#[derive(Clone, Debug, Subcommand)]
pub enum TokenCommand {
    /// Create a token and print its secret, which cannot be shown again
    Add(NewToken),
    /// List the tokens, without their secrets
    List,
    /// Revoke a token, and all that were issued with it through the API
    Revoke {
        /// Name of the token
        name: String,
    },
}

/// The token to create.
#[derive(Clone, Debug, Args)]
pub struct NewToken {
    /// Name that identifies its holder in the audit log
    #[arg(value_parser = parse_name)]
    pub(crate) name: String,
    /// site-admin, domain-admin, help-desk or read-only
    #[arg(long, value_parser = parse_role)]
    pub(crate) role: AdminRole,
    /// Limit the token to this domain; may be repeated
    #[arg(long = "domain", value_name = "DOMAIN", value_delimiter = ',', value_parser = parse_domain)]
    pub(crate) domains: Vec<DomainName>,
    /// Time until it expires, at most 10 years
    #[arg(long, value_name = "TIME", default_value = "90d", value_parser = parse_lifetime)]
    pub(crate) expires: Duration,
    /// Give the role to the person with this `sub` claim, who logs in to the console with OpenID Connect; there is no secret
    #[arg(long, requires = "issuer")]
    subject: Option<String>,
    /// URL of that person's provider, as in `oauth.issuer`
    #[arg(long, value_name = "URL", requires = "subject")]
    issuer: Option<String>,
}

const COLUMNS: [Column; 5] = [
    ("NAME", Align::Left),
    ("ROLE", Align::Left),
    ("CREATED", Align::Left),
    ("EXPIRES", Align::Left),
    ("DOMAINS", Align::Left),
];

#[derive(Serialize)]
struct TokenView<'a> {
    name: &'a str,
    role: &'static str,
    domains: Vec<String>,
    created: String,
    expires: String,
    expired: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    token: Option<&'a str>,
}

pub(crate) async fn run(
    command: &TokenCommand,
    format: Format,
    services: Services<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let topology = known(services.cluster).await?;
    match command {
        TokenCommand::Add(new) => add(new, format, services, console).await,
        TokenCommand::List => {
            let mut views: Vec<_> = topology.api_tokens.values().map(|token| view(token, None)).collect();
            views.sort_unstable_by_key(|view| view.name);
            list_all(views, COLUMNS, row, format, console)
        }
        TokenCommand::Revoke { name } => {
            services.cluster.submit(Command::RevokeApiToken(name.clone())).await??;
            let issued = topology
                .api_tokens
                .values()
                .filter(|token| token.stems_from(name) && token.name != *name)
                .count();
            let others =
                if issued > 0 { format!(", and {issued} that descended from it") } else { String::new() };
            confirm(format, console, &format!("Revoked the token {name}{others}."))
        }
    }
}

async fn add(
    new: &NewToken,
    format: Format,
    services: Services<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    if matches!(
        (new.role, new.domains.is_empty()),
        (AdminRole::SiteAdmin, false) | (AdminRole::DomainAdmin, true)
    ) {
        return Err(CliError::TokenScope);
    }
    for domain in &new.domains {
        if let Err(StoreError::Rejected(_)) = services.administration.domain_show(domain).await {
            writeln!(console.errors, "warning: the domain {domain} does not exist yet")?;
        }
    }
    let person = new.issuer.as_deref().zip(new.subject.as_deref());
    let secret = tokens::new_secret(host::random());
    let created = now();
    let token = ApiToken {
        name: new.name.clone(),
        hash: person
            .map_or_else(|| tokens::hash(&secret), |(issuer, subject)| tokens::subject_hash(issuer, subject)),
        role: new.role,
        domains: new.domains.iter().cloned().collect(),
        created,
        expires: created.after(new.expires),
    };
    services.cluster.submit(Command::AddApiToken(token.clone())).await??;
    if format == Format::Json {
        return Ok(json::write_value(
            console.output,
            &view(&token, person.is_none().then_some(secret.as_str())),
        )?);
    }
    if let Some((_, subject)) = person {
        return confirm(format, console, &format!("{subject} has this role until {}.", time(token.expires)));
    }
    writeln!(console.output, "{}", *secret)?;
    writeln!(console.errors, "This token expires at {}, and cannot be shown again.", time(token.expires))?;
    Ok(())
}

pub(super) fn now() -> Timestamp {
    let since = host::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

fn view<'a>(token: &'a ApiToken, secret: Option<&'a str>) -> TokenView<'a> {
    TokenView {
        name: &token.name,
        role: token.role.as_str(),
        domains: token.domains.iter().map(ToString::to_string).collect(),
        created: time(token.created),
        expires: time(token.expires),
        expired: token.expires <= now(),
        token: secret,
    }
}

fn row(view: TokenView<'_>) -> [String; 5] {
    [
        view.name.to_owned(),
        view.role.to_owned(),
        view.created,
        if view.expired { "expired".to_owned() } else { view.expires },
        if view.domains.is_empty() { "all".to_owned() } else { view.domains.join(",") },
    ]
}

fn parse_name(text: &str) -> Result<String, &'static str> {
    let name = ApiToken::is_valid_name(text).then(|| text.to_owned());
    name.ok_or("expected 1 to 64 letters, digits and .-_@")
}

fn parse_role(text: &str) -> Result<AdminRole, &'static str> {
    let role = AdminRole::ALL.into_iter().find(|role| role.as_str().eq_ignore_ascii_case(text));
    role.ok_or("expected site-admin, domain-admin, help-desk or read-only")
}

fn parse_lifetime(text: &str) -> Result<Duration, &'static str> {
    let lifetime = humantime::parse_duration(text).ok();
    lifetime
        .filter(|lifetime| (Duration::from_secs(1)..=LIFETIME_MAX).contains(lifetime))
        .ok_or("expected a duration from 1s to 10years, such as 90d")
}
