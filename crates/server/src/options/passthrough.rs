//! Options for passthrough to backends during a migration.

use std::collections::BTreeSet;

use host::exit::{Exit, Failure, OrExit};
use mailstore::backend::{BackendServer, DefaultBackends};
use passthrough::{BackendMailOptions, BackendMasterUser, BackendOptions, BackendTlsMode, Ports};
use settings::{MailProtocol, Settings, SmarthostTls};
use smarthost::{Protocol, Security};
use tls::{Clock, MailClient};

use super::read_secret;

/// Returns the default backends for users without a local account.
pub fn default_backends(settings: &Settings) -> DefaultBackends {
    let backends = settings.passthrough.default_backends.iter();
    DefaultBackends::new(
        backends.filter_map(|home| Some((home.name.clone(), BackendServer::parse(&home.value)?))),
    )
}

/// Returns all allowed backends; empty if passthrough is off.
fn servers(settings: &Settings) -> BTreeSet<BackendServer> {
    let passthrough = &settings.passthrough;
    let backends = passthrough.default_backends.iter().map(|home| &home.value);
    let named = passthrough.servers.iter().chain(backends);
    named.filter_map(|name| BackendServer::parse(name)).collect()
}

/// Returns whether passthrough is enabled.
pub fn is_enabled(settings: &Settings) -> bool {
    !servers(settings).is_empty()
}

/// Returns whether logins that send no password work for every user, including those on a backend.
pub fn supports_passwordless_login(settings: &Settings) -> bool {
    settings.passthrough.master_user.is_some() || !is_enabled(settings)
}

/// Returns the options for logging in to backends, if passthrough is enabled.
///
/// # Errors
///
/// Fails if a configured file is unusable.
pub fn backends(settings: &Settings) -> Result<Option<BackendOptions>, Failure> {
    let passthrough = &settings.passthrough;
    let servers = servers(settings);
    if servers.is_empty() {
        return Ok(None);
    }
    let file = passthrough.master_password_file.as_ref();
    let key = "passthrough.master_password_file";
    let password = file.map(|file| read_secret(key, file));
    let master = passthrough.master_user.clone().zip(password.transpose()?);
    Ok(Some(BackendOptions {
        servers,
        ports: Ports {
            imap: passthrough.imap_port,
            pop3: passthrough.pop3_port,
            managesieve: passthrough.managesieve_port,
        },
        tls_mode: if passthrough.starttls { BackendTlsMode::StartTls } else { BackendTlsMode::Implicit },
        tls: tls_client(settings)?,
        master: master.map(|(user, password)| BackendMasterUser {
            user,
            password,
            separator: passthrough.master_separator.clone(),
        }),
    }))
}

/// Returns the options for delivering to backends, if passthrough is enabled.
///
/// # Errors
///
/// Fails if a configured file is unusable.
pub fn mail(settings: &Settings, host: &str) -> Result<Option<BackendMailOptions>, Failure> {
    let passthrough = &settings.passthrough;
    let servers = servers(settings);
    if servers.is_empty() {
        return Ok(None);
    }
    Ok(Some(BackendMailOptions {
        servers,
        host: passthrough.mail_host.clone(),
        port: passthrough.mail_port,
        protocol: match passthrough.mail_protocol {
            MailProtocol::Lmtp => Protocol::Lmtp,
            MailProtocol::Smtp => Protocol::Smtp,
        },
        security: match passthrough.mail_tls {
            SmarthostTls::None => Security::None,
            SmarthostTls::StartTls => Security::StartTls(tls_client(settings)?),
            SmarthostTls::Implicit => Security::Implicit(tls_client(settings)?),
        },
        host_name: host.to_owned(),
    }))
}

fn tls_client(settings: &Settings) -> Result<MailClient, Failure> {
    let file = &settings.passthrough.ca_file;
    let context = super::file_context("passthrough.ca_file", file);
    MailClient::pinning_file(file, Clock::system()).or_exit(Exit::Config, context)
}

/// Returns the problems that the `settings` crate cannot detect, one line each.
pub fn problems(settings: &Settings) -> Vec<String> {
    let passthrough = &settings.passthrough;
    let servers = passthrough.servers.iter().map(|name| ("passthrough.servers", name));
    let backends = passthrough.default_backends.iter();
    let backends = backends.map(|home| ("passthrough.default_backends", &home.value));
    let wrong = servers.chain(backends).filter(|(_, name)| BackendServer::parse(name).is_none());
    let wrong = wrong.map(|(key, name)| {
        format!("settings: `{key}`: `{name}` is not a host name; ports have separate settings")
    });
    wrong.collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use mailstore::address::Address;
    use testkit::settings_of;

    use super::*;

    #[test]
    fn passthrough_is_off_by_default() {
        let settings = Settings::default();
        assert!(backends(&settings).expect("valid").is_none());
        assert!(mail(&settings, "mail").expect("valid").is_none());
        assert!(supports_passwordless_login(&settings));
    }

    #[test]
    fn backend_options_follow_the_settings() {
        let directory = tempfile::tempdir().expect("a directory");
        let (password, authority) = (directory.path().join("password"), directory.path().join("ca.pem"));
        fs::write(&password, "a secret\n").expect("written");
        let validity = tls::pki::Validity {
            issued: std::time::SystemTime::UNIX_EPOCH,
            lasts: std::time::Duration::from_secs(86_400),
        };
        let made = tls::pki::CertificateAuthority::create("Test", validity).expect("keys");
        fs::write(&authority, made.certificate_pem()).expect("written");
        let (password, authority) = (password.display().to_string(), authority.display().to_string());
        let settings = settings_of(&[
            ("passthrough.servers", "imap.example.org"),
            ("passthrough.default_backends", "example.net=imap.example.net"),
            ("passthrough.ca_file", authority.as_str()),
            ("passthrough.master_user", "chief"),
            ("passthrough.master_password_file", password.as_str()),
            ("passthrough.mail_protocol", "smtp"),
            ("passthrough.mail_tls", "none"),
        ]);
        assert!(problems(&settings).is_empty());
        let backends = backends(&settings).expect("valid").expect("servers");
        assert_eq!((backends.servers.len(), backends.ports.imap), (2, 993));
        let master = backends.master.expect("a master user");
        assert_eq!(master.password.expose(), "a secret");
        let mail = mail(&settings, "mx.example.org").expect("valid").expect("servers");
        assert_eq!((mail.protocol, mail.port), (Protocol::Smtp, 24));
        let anna = Address::parse("anna@example.net").expect("an address");
        assert!(default_backends(&settings).of(&anna).is_some());
    }

    #[test]
    fn scram_is_hidden_without_a_master_user() {
        let settings = settings_of(&[("passthrough.servers", "imap.example.org")]);
        assert!(!supports_passwordless_login(&settings));
        assert!(!super::super::logins::logins(&settings, "node-1").announce_scram);
    }

    #[test]
    fn backend_name_with_port_is_rejected() {
        let settings = settings_of(&[("passthrough.default_backends", "*=imap.example.org:993")]);
        let problems = problems(&settings);
        assert!(problems.len() == 1 && problems[0].contains("default_backends"), "{problems:?}");
    }
}
