//! Options for the external user sources.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use host::exit::{Exit, Failure, OrExit};
use settings::{Settings, UserSource};
use tls::{Clock, MailClient};
use userdb::{LdapLogin, LdapOptions, Pattern, SourceLimits, SourceOptions, SqlOptions, Statement};

use super::lmtp::subaddresses;
use super::logins::default_domain;
use super::read_secret;

/// Returns the sources in lookup order, or `None` if only local accounts are used.
///
/// # Errors
///
/// Fails if the settings, or a file that they name, are invalid.
pub fn sources(settings: &Settings) -> Result<Option<Vec<SourceOptions>>, Failure> {
    let sources = &settings.identity.sources;
    if sources.iter().all(|source| *source == UserSource::Accounts) {
        return Ok(None);
    }
    let options = sources.iter().map(|source| {
        Ok::<_, Failure>(match source {
            UserSource::Accounts => SourceOptions::Accounts,
            UserSource::Ldap => SourceOptions::Ldap(Box::new(ldap(settings)?)),
            UserSource::Sql => SourceOptions::Sql(Box::new(sql(settings)?)),
            UserSource::PasswdFile => {
                let file = settings.identity.passwd_file.clone().unwrap_or_default();
                SourceOptions::PasswdFile(file, default_domain(settings))
            }
        })
    });
    options.collect::<Result<_, _>>().map(Some)
}

/// Returns the timeout, queue and cache limits of each source.
pub fn lookup_limits(settings: &Settings) -> SourceLimits {
    let identity = &settings.identity;
    let count = |number: u32| usize::try_from(number).unwrap_or(usize::MAX);
    SourceLimits {
        timeout: identity.timeout,
        pending_lookups_max: count(identity.pending_lookups_max),
        mail_ttl: identity.mail_ttl,
        outage_ttl: identity.outage_ttl,
        cache_entries_max: NonZeroUsize::new(count(identity.cache_entries_max)).unwrap_or(NonZeroUsize::MIN),
        delimiters: subaddresses(settings),
    }
}

fn ldap(settings: &Settings) -> Result<LdapOptions, Failure> {
    let ldap = &settings.ldap;
    let login = ldap.bind_dn.clone().zip(ldap.password_file.as_ref());
    let login = login.map(|(dn, file)| {
        // A server takes a bind without a password as anonymous (RFC 4513 §5.1.2), and then finds no user.
        let password = super::read_required_secret("ldap.password_file", file)?;
        Ok::<_, Failure>(LdapLogin { dn, password })
    });
    let authorities = &ldap.ca_file;
    let context = super::file_context("ldap.ca_file", authorities);
    let tls = uses_tls(settings).then(|| MailClient::pinning_file(authorities, Clock::system()));
    Ok(LdapOptions {
        urls: ldap.urls.clone(),
        start_tls: ldap.start_tls,
        tls: tls.transpose().or_exit(Exit::Config, context)?,
        login: login.transpose()?,
        base: ldap.base.clone(),
        filter: ldap.filter.parse::<Pattern>().or_exit(Exit::Config, "settings: `ldap.filter`")?,
        address: ldap.address_attribute.clone(),
        password: ldap.password_attribute.clone(),
        quota: ldap.quota_attribute.clone(),
        quota_unit: ldap.quota_unit.bytes(),
        aliases: ldap.alias_attribute.clone(),
        connections_max: usize::try_from(ldap.connections_max).unwrap_or(usize::MAX),
        ids: ldap.id_attributes.clone(),
        networks: ldap.networks_attribute.clone(),
        timeout: settings.identity.timeout,
    })
}

/// Returns the files that the enabled sources need, each with its setting.
pub fn files(settings: &Settings) -> [(&'static str, Option<&PathBuf>); 5] {
    let identity = &settings.identity;
    let ldap = &settings.ldap;
    let sql = &settings.sql;
    let is_enabled = |source| identity.sources.contains(&source);
    let with_ldap = is_enabled(UserSource::Ldap);
    let with_sql = is_enabled(UserSource::Sql);

    [
        (
            "identity.passwd_file",
            if is_enabled(UserSource::PasswdFile) { identity.passwd_file.as_ref() } else { None },
        ),
        ("ldap.ca_file", uses_tls(settings).then_some(&ldap.ca_file)),
        ("ldap.password_file", if with_ldap { ldap.password_file.as_ref() } else { None }),
        ("sql.ca_file", if with_sql { sql.ca_file.as_ref() } else { None }),
        ("sql.password_file", if with_sql { sql.password_file.as_ref() } else { None }),
    ]
}

/// Returns whether LDAP is enabled with at least one TLS server.
fn uses_tls(settings: &Settings) -> bool {
    let ldap = &settings.ldap;
    let is_tls = |url: &String| url.starts_with("ldaps:") || (ldap.start_tls && url.starts_with("ldap:"));
    settings.identity.sources.contains(&UserSource::Ldap) && ldap.urls.iter().any(is_tls)
}

fn sql(settings: &Settings) -> Result<SqlOptions, Failure> {
    let sql = &settings.sql;
    let password = sql.password_file.as_ref();
    let password = password.map(|file| read_secret("sql.password_file", file));
    Ok(SqlOptions {
        url: sql.url.clone().unwrap_or_default(),
        password: password.transpose()?,
        tls: sql.tls,
        ca_file: sql.ca_file.clone(),
        query: sql.query.parse::<Statement>().or_exit(Exit::Config, "settings: `sql.query`")?,
        connections_max: sql.connections_max,
        fallback_hosts: sql.fallback_hosts.clone(),
        timeout: settings.identity.timeout,
    })
}

/// Returns the problems that the `settings` crate cannot detect, one line each.
pub fn problems(settings: &Settings) -> Vec<String> {
    let identity = &settings.identity;
    let ldap = &settings.ldap;
    let sql = &settings.sql;
    let mut problems = Vec::new();
    if let Some(domain) = &identity.default_domain
        && default_domain(settings).is_none()
    {
        problems.push(format!("settings: `identity.default_domain`: `{domain}` is not a valid domain"));
    }
    if let Err(error) = ldap.filter.parse::<Pattern>() {
        problems.push(format!("settings: `ldap.filter`: {error}"));
    }
    if let Err(error) = sql.query.parse::<Statement>() {
        problems.push(format!("settings: `sql.query`: {error}"));
    }
    let schemes = ["ldap://", "ldaps://", "ldapi://"];
    let is_known = |url: &&String| schemes.iter().any(|scheme| url.starts_with(scheme));
    let wrong = ldap.urls.iter().filter(|url| !is_known(url));
    problems.extend(wrong.map(|url| {
        format!(
            "settings: `ldap.urls`: `{}` must start with one of {}",
            http_client::without_secrets(url),
            schemes.join(", ")
        )
    }));
    problems
}

#[cfg(test)]
mod tests {
    use std::fs;

    use testkit::settings_of;

    use super::*;

    #[test]
    fn source_options_follow_the_settings() {
        assert!(sources(&Settings::default()).expect("none").is_none());
        let directory = tempfile::tempdir().expect("a directory");
        let password = directory.path().join("password");
        fs::write(&password, "a secret\n").expect("written");
        let settings = settings_of(&[
            ("identity.sources", "accounts, ldap, sql, passwd-file"),
            ("identity.default_domain", "Example.ORG"),
            ("identity.passwd_file", "/etc/dovecot/users"),
            ("ldap.urls", "ldapi://%2Frun%2Fldapi"),
            ("ldap.base", "dc=example"),
            ("ldap.bind_dn", "cn=mail"),
            ("ldap.password_file", &password.display().to_string()),
            ("sql.url", "sqlite:/etc/users.db"),
            ("sql.query", "SELECT 1"),
        ]);
        assert!(problems(&settings).is_empty());
        let sources = sources(&settings).expect("valid").expect("sources");
        let [
            SourceOptions::Accounts,
            SourceOptions::Ldap(ldap),
            SourceOptions::Sql(_),
            SourceOptions::PasswdFile(_, domain),
        ] = &sources[..]
        else {
            panic!("wrong order");
        };
        let login = ldap.login.as_ref().expect("a login");
        assert_eq!(login.password.expose(), "a secret");
        assert!(ldap.tls.is_none(), "a Unix socket needs no TLS");
        assert_eq!(domain.as_deref(), Some("example.org"));
    }

    #[test]
    fn invalid_source_settings_are_reported() {
        let settings = settings_of(&[
            ("identity.default_domain", "two words"),
            ("ldap.urls", "http://ldap.example.org"),
            ("ldap.filter", "(uid=%x)"),
            ("sql.query", "SELECT '%u"),
        ]);
        let problems = problems(&settings);
        assert_eq!(problems.len(), 4, "{problems:?}");
        assert!(problems[1].contains("`%x)`"), "{problems:?}");
    }
}
