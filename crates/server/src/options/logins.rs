//! Login options: passwords, access tokens, client certificates and master users.

use std::collections::BTreeSet;
use std::sync::Arc;

use host::exit::{Exit, Failure, OrExit};
use http_client::{Endpoint, HttpError};
use logins::LoginOptions;
use mailstore::address::Address;
use oauth::{ClientCredentials, IssuerOptions, SignatureAlgorithm, TokenRules};
use sasl::NameRules;
use settings::{Settings, UserSource};

/// Returns the login options shared by all protocols, for a process with this name.
pub fn logins(settings: &Settings, name: &str) -> LoginOptions {
    LoginOptions {
        name: name.into(),
        plaintext_on_loopback: settings.imap.plaintext_on_loopback,
        announce_scram: settings.imap.announce_scram
            && (settings.is_set("imap.announce_scram")
                || settings.identity.sources == [UserSource::Accounts])
            && super::passthrough::supports_passwordless_login(settings),
        access_tokens: settings.oauth.issuer.is_some(),
        names: names(settings),
        failures_max: settings.auth.failures_per_connection_max,
        failure_delay: settings.auth.failure_delay,
        backends: None,
        lacks_scram: None,
    }
}

/// Returns the OAuth issuer's options, if one is configured.
pub fn issuer(settings: &Settings) -> Result<Option<IssuerOptions>, Failure> {
    let oauth = &settings.oauth;
    let Some(issuer) = &oauth.issuer else {
        return Ok(None);
    };
    let algorithms = oauth.algorithms.iter();
    let algorithms = algorithms.map(|algorithm| algorithm.word().parse::<SignatureAlgorithm>());
    Ok(Some(IssuerOptions {
        rules: TokenRules {
            issuer: issuer.clone(),
            audiences: oauth.audiences.clone(),
            scope: oauth.scope.clone(),
            user_claim: oauth.user_claim.clone(),
            leeway: oauth.clock_leeway,
        },
        keys: endpoint(oauth.keys_url.as_ref()).or_exit(Exit::Config, "settings: `oauth.keys_url`")?,
        algorithms: algorithms
            .collect::<Result<_, _>>()
            .or_exit(Exit::Config, "settings: `oauth.algorithms`")?,
        keys_interval: oauth.keys_interval,
        introspection: endpoint(oauth.introspection_url.as_ref())
            .or_exit(Exit::Config, "settings: `oauth.introspection_url`")?,
        credentials: credentials(settings)?,
        timeout: oauth.timeout,
    }))
}

/// Returns the options of the further issuers, which share the rules of the main one.
pub(crate) fn other_issuers(
    settings: &Settings,
    main: &IssuerOptions,
) -> Result<Vec<IssuerOptions>, Failure> {
    let others = settings.oauth.other_issuers.iter().map(|other| {
        Ok(IssuerOptions {
            rules: TokenRules { issuer: other.name.clone(), ..main.rules.clone() },
            keys: endpoint(Some(&other.value)).or_exit(Exit::Config, "settings: `oauth.other_issuers`")?,
            introspection: None,
            credentials: None,
            ..main.clone()
        })
    });
    others.collect()
}

fn endpoint(url: Option<&String>) -> Result<Option<Endpoint>, HttpError> {
    url.map(|url| url.parse()).transpose()
}

fn credentials(settings: &Settings) -> Result<Option<ClientCredentials>, Failure> {
    let oauth = &settings.oauth;
    let Some((id, file)) = oauth.client_id.as_ref().zip(oauth.client_secret_file.as_ref()) else {
        return Ok(None);
    };
    Ok(Some(ClientCredentials {
        id: id.clone(),
        secret: super::read_secret("oauth.client_secret_file", file)?,
    }))
}

/// Returns the master users, who may log in as other users.
pub fn masters(settings: &Settings) -> BTreeSet<Address> {
    addresses(&settings.auth.master_users)
}

/// Returns the master users who may change quotas.
pub fn quota_masters(settings: &Settings) -> BTreeSet<Address> {
    addresses(&settings.auth.quota_master_users)
}

/// Returns the accounts of submission servers.
pub fn submission_users(settings: &Settings) -> BTreeSet<Address> {
    addresses(&settings.auth.submission_users)
}

fn addresses(names: &[String]) -> BTreeSet<Address> {
    names.iter().filter_map(|name| Address::prepared(name)).collect()
}

/// Returns the rules for parsing login names.
pub fn names(settings: &Settings) -> NameRules {
    let separator = settings.auth.master_separator.as_ref();
    NameRules {
        master_separator: separator.and_then(|text| text.chars().next()),
        default_domain: default_domain(settings),
    }
}

/// Returns the normalized default domain for names without one.
pub fn default_domain(settings: &Settings) -> Option<Arc<str>> {
    let domain = settings.identity.default_domain.as_ref()?;
    let address = Address::unquoted(&format!("x@{domain}"))?;
    address.domain().map(Into::into)
}

/// Returns the problems that the `settings` crate cannot detect, one line each.
pub fn problems(settings: &Settings) -> Vec<String> {
    let mut problems = Vec::new();
    let auth = &settings.auth;
    for (option, names) in
        [("master_users", &auth.master_users), ("submission_users", &auth.submission_users)]
    {
        let wrong = names.iter().filter(|name| Address::prepared(name).is_none());
        problems.extend(
            wrong.map(|name| format!("settings: `auth.{option}`: `{name}` is not a valid account name")),
        );
        // Qualifying the name here could give its rights to an ordinary user.
        let bare = names.iter().filter(|name| !name.contains('@'));
        for (name, domain) in bare.zip(default_domain(settings).iter().cycle()) {
            problems.push(format!(
                "settings: `auth.{option}`: `{name}` cannot log in while `identity.default_domain` is set; write `{name}@{domain}`"
            ));
        }
    }
    let masters = masters(settings);
    for name in &settings.auth.quota_master_users {
        if Address::prepared(name).is_none_or(|name| !masters.contains(&name)) {
            problems.push(format!(
                "settings: `auth.quota_master_users`: `{name}` is not one of `auth.master_users`"
            ));
        }
    }
    let oauth = &settings.oauth;
    let main =
        [("keys_url", oauth.keys_url.as_ref()), ("introspection_url", oauth.introspection_url.as_ref())];
    let others = oauth.other_issuers.iter().map(|other| ("other_issuers", Some(&other.value)));
    for (option, url) in main.into_iter().chain(others) {
        if let Err(error) = endpoint(url) {
            problems.push(format!("settings: `oauth.{option}`: {error}"));
        }
    }
    problems
}

#[cfg(test)]
mod tests {
    use std::fs;

    use testkit::settings_of;

    use super::*;

    #[test]
    fn issuer_options_follow_the_settings() {
        assert!(issuer(&Settings::default()).expect("none").is_none());
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("secret");
        fs::write(&file, "a secret\n").expect("written");
        let settings = settings_of(&[
            ("oauth.issuer", "https://id.example.org"),
            ("oauth.keys_url", "https://id.example.org/certs"),
            ("oauth.introspection_url", "https://id.example.org/introspect"),
            ("oauth.audiences", "mail"),
            ("oauth.client_id", "facteur"),
            ("oauth.client_secret_file", &file.display().to_string()),
        ]);
        assert!(problems(&settings).is_empty());
        let options = issuer(&settings).expect("valid").expect("an issuer");
        assert_eq!(options.rules.audiences, ["mail"]);
        assert_eq!(options.algorithms.len(), 3);
        let credentials = options.credentials.expect("a password");
        assert_eq!(credentials.secret.expose(), "a secret");
        fs::remove_file(&file).expect("removed");
        let failure = issuer(&settings).expect_err("refused");
        assert!(failure.lines()[0].contains("oauth.client_secret_file"));
    }

    #[test]
    fn invalid_names_and_urls_are_reported() {
        let settings = settings_of(&[
            ("auth.master_users", "admin@example.org, a b@"),
            ("auth.quota_master_users", "Admin@example.org, you@example.org"),
            ("auth.master_separator", "*"),
            ("auth.submission_users", "submission@example.org, @"),
            ("oauth.issuer", "https://id.example.org"),
            ("oauth.introspection_url", "http://id.example.org/introspect"),
        ]);
        let problems = problems(&settings);
        assert_eq!(problems.len(), 4, "{problems:?}");
        assert!(problems[0].contains("`a b@`") && problems[1].contains("auth.submission_users"));
        assert!(problems[2].contains("`you@example.org`"));
        assert!(problems[3].contains("oauth.introspection_url"));
        let bare = settings_of(&[("auth.master_users", "admin"), ("identity.default_domain", "example.org")]);
        assert!(super::problems(&bare)[0].contains("write `admin@example.org`"));
        assert_eq!(masters(&settings).len(), 1);
        assert!(quota_masters(&settings).is_superset(&masters(&settings)));
        assert_eq!(submission_users(&settings).len(), 1);
        assert_eq!(names(&settings).master_separator, Some('*'));
    }
}
