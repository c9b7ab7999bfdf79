//! Tests the external user sources by looking up a user who cannot exist.

use host::exit::{Exit, Failure};
use log_lines::with_causes;
use mailstore::address::Address;
use sasl::{AuthError, IdentityQuery, KnownUser, Verifiers};
use settings::{Settings, UserSource};
use userdb::IdentitySources;

use super::Probed;
use crate::compose::user_sources;
use crate::options;

/// An address that cannot exist (RFC 2606 §2).
const NOBODY: &str = "nobody@facteur.invalid";

/// The response of each source.
pub type Responses = Vec<(&'static str, Result<Option<KnownUser>, AuthError>)>;

pub(super) async fn probe(settings: &Settings, sources: Option<&IdentitySources>) -> Probed {
    let problems = lookup_problems(settings);
    if !problems.is_empty() {
        return Err(Failure::of_lines(Exit::Config, problems));
    }
    let Some(sources) = sources else {
        return Ok(Vec::new());
    };
    let query = IdentityQuery::for_mail(qualified(settings, NOBODY)?);
    let login = IdentityQuery { protocol: "imap", secure: true, ..query.clone() };
    let mut responses = sources.answers(&query).await;
    if failures(&responses).is_none() {
        // A query may use other columns for a login.
        responses = sources.answers(&login).await;
        probe_each_directory(settings, &query).await?;
    }
    let reached = responses.iter().map(|(source, _)| format!("{source}: reachable"));
    failures(&responses).map_or_else(|| Ok(reached.collect()), Err)
}

/// Queries the LDAP servers one by one, because failover hides a broken one.
async fn probe_each_directory(settings: &Settings, query: &IdentityQuery) -> Result<(), Failure> {
    let mut single = settings.clone();
    single.identity.sources.retain(|source| *source == UserSource::Ldap);
    if single.identity.sources.is_empty() || settings.ldap.urls.len() < 2 {
        return Ok(());
    }
    for url in &settings.ldap.urls {
        single.ldap.urls = vec![url.clone()];
        if let Some(failure) = failures(&query_sources(&single, query).await?) {
            let line = format!("{url}: {}", failure.lines().concat());
            return Err(Failure::new(Exit::Unavailable, line));
        }
    }
    Ok(())
}

/// Returns the settings that cannot work, although the lookup of an unknown user succeeds with them.
fn lookup_problems(settings: &Settings) -> Vec<String> {
    let uses = |source| settings.identity.sources.contains(&source);
    let has_name = |text: &str| ["%u", "%n", "%Lu", "%Ln"].iter().any(|name| text.contains(name));
    let query = &settings.sql.query;
    let lower = query.to_ascii_lowercase();
    let mut words = lower.split(|c: char| !c.is_alphanumeric() && c != '_');
    let has_user =
        words.any(|word| word == "user") || ["select *", ".*", ", *"].iter().any(|all| lower.contains(all));
    let hash = Verifiers::import(&format!("{{{}}}", settings.identity.default_scheme));
    let problems = [
        (uses(UserSource::Ldap) && !has_name(&settings.ldap.filter), "`ldap.filter` has neither %u nor %n"),
        (uses(UserSource::Sql) && !has_name(query), "`sql.query` has neither %u nor %n"),
        (uses(UserSource::Sql) && !has_user, "`sql.query` returns no column `user`"),
        (
            matches!(hash, Err(AuthError::UnsupportedHash)),
            "`identity.default_scheme` is not a supported scheme",
        ),
    ];
    let found = problems.into_iter().filter(|(is_found, _)| *is_found);
    found.map(|(_, problem)| format!("settings: {problem}")).collect()
}

/// Normalizes a name and appends the default domain, as a login does.
pub fn qualified(settings: &Settings, name: &str) -> Result<Address, Failure> {
    let name = match options::logins::default_domain(settings) {
        Some(domain) if !name.contains('@') => format!("{name}@{domain}"),
        _ => name.to_owned(),
    };
    Address::prepared(&name)
        .ok_or_else(|| Failure::new(Exit::Usage, format!("{name:?} is not a valid user name")))
}

/// Connects to the sources that the settings name, and returns the response of each.
pub async fn query_sources(settings: &Settings, query: &IdentityQuery) -> Result<Responses, Failure> {
    match user_sources::sources(settings)? {
        Some(sources) => Ok(sources.answers(query).await),
        None => Ok(Responses::new()),
    }
}

/// Returns the errors of the sources that failed.
pub fn failures(responses: &Responses) -> Option<Failure> {
    let failed = responses.iter().filter_map(|(source, response)| {
        let error = response.as_ref().err()?;
        Some(match error {
            // The detail starts with the source's name.
            AuthError::SourceUnavailable { detail } => detail.clone(),
            error => format!("{source}: {}", with_causes(error)),
        })
    });
    let failed: Vec<String> = failed.collect();
    (!failed.is_empty()).then(|| Failure::of_lines(Exit::Unavailable, failed))
}
