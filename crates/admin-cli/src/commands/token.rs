//! `facteur token`.

use std::time::{Duration, UNIX_EPOCH};

use admin_access::tokens;
use mailstore::StoreError;
use mailstore::time::Timestamp;
use serde::Serialize;
use topology::{AdminRole, ApiToken, Command, FeatureLevel};

use super::confirm;
use super::list::list_all;
use crate::arguments::Format;
use crate::cluster_service::Services;
use crate::console::Console;
use crate::error::CliError;
use crate::json;
use crate::snapshot::known;
use crate::table::{Align, Column};
use crate::token_arguments::{NewToken, TokenCommand};
use crate::views::time;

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
    if topology.feature_level.max(topology.founding_level) < FeatureLevel::REST_API {
        return Err(CliError::InvalidState(
            "tokens need `facteur cluster finalize-upgrade`",
        ));
    }
    match command {
        TokenCommand::Add(new) => add(new, format, services, console).await,
        TokenCommand::List => {
            let mut views: Vec<_> = topology
                .api_tokens
                .values()
                .map(|token| view(token, None))
                .collect();
            views.sort_unstable_by_key(|view| view.name);
            list_all(views, (COLUMNS, row), (format, console))
        }
        TokenCommand::Revoke { name } => {
            services
                .cluster
                .submit(Command::RevokeApiToken(name.clone()))
                .await??;
            confirm(format, console, &format!("Revoked the token {name}."))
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
    let secret = tokens::new_secret(host::random());
    let token = ApiToken {
        name: new.name.clone(),
        hash: tokens::hash(&secret),
        role: new.role,
        domains: new.domains.iter().cloned().collect(),
        created: from_now(Duration::ZERO),
        expires: from_now(new.expires),
    };
    services
        .cluster
        .submit(Command::AddApiToken(token.clone()))
        .await??;
    if format == Format::Json {
        return Ok(json::write_value(console.output, &view(&token, Some(&secret)))?);
    }
    writeln!(console.output, "{}", *secret)?;
    writeln!(
        console.errors,
        "This token expires at {}, and cannot be shown again.",
        time(token.expires)
    )?;
    Ok(())
}

fn from_now(span: Duration) -> Timestamp {
    let since = host::now().duration_since(UNIX_EPOCH).unwrap_or_default() + span;
    Timestamp(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

fn view<'a>(token: &'a ApiToken, secret: Option<&'a str>) -> TokenView<'a> {
    TokenView {
        name: &token.name,
        role: token.role.as_str(),
        domains: token.domains.iter().map(ToString::to_string).collect(),
        created: time(token.created),
        expires: time(token.expires),
        expired: token.expires <= from_now(Duration::ZERO),
        token: secret,
    }
}

fn row(view: TokenView<'_>) -> [String; 5] {
    [
        view.name.to_owned(),
        view.role.to_owned(),
        view.created,
        if view.expired {
            "expired".to_owned()
        } else {
            view.expires
        },
        if view.domains.is_empty() {
            "all".to_owned()
        } else {
            view.domains.join(",")
        },
    ]
}
