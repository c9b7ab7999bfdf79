//! Options for the outgoing queue of Sieve mail and for the smarthost.

use host::exit::{Exit, Failure, OrExit};
use settings::{Settings, SmarthostTls};
use smarthost::{Credentials, Protocol, Security, SmtpClient};
use storage_node::{OutgoingOptions, SenderRewriting};
use tls::{Clock, MailClient};

use super::read_secret;

/// Returns the outgoing queue's options for this host name.
pub fn outgoing(settings: &Settings, host: &str) -> Result<OutgoingOptions, Failure> {
    let submission = &settings.submission;
    let secret = submission.srs_secret_file.as_ref();
    let secret = secret.map(|file| read_secret("submission.srs_secret_file", file));
    let rewriting = submission.srs_domain.as_ref().zip(secret.transpose()?);
    Ok(OutgoingOptions {
        host_name: host.to_owned(),
        senders: usize::try_from(submission.connections_max).unwrap_or(usize::MAX),
        pause_min: submission.retry_min,
        pause_max: submission.retry_max,
        lifetime: submission.give_up_after,
        sender_rewriting: rewriting.map(|(domain, secret)| {
            // PostSRSd signs with the first line and uses the others only to verify.
            let secret = secret.expose().lines().next().unwrap_or_default();
            SenderRewriting::new(domain, secret.as_bytes())
        }),
    })
}

/// Returns the smarthost client, if one is configured.
///
/// # Errors
///
/// Fails if the settings, or a file that they name, are invalid.
pub fn smarthost(settings: &Settings, host: &str) -> Result<Option<SmtpClient>, Failure> {
    let submission = &settings.submission;
    let Some((smarthost, port)) = submission.smarthost.as_deref().and_then(host_and_port) else {
        return Ok(None);
    };
    let tls_client = || {
        let file = &submission.ca_file;
        let context = super::file_context("submission.ca_file", file);
        MailClient::pinning_file(file, Clock::system()).or_exit(Exit::Config, context)
    };
    let password = submission.password_file.as_ref();
    let password = password.map(|file| read_secret("submission.password_file", file));
    let login = submission.user.clone().zip(password.transpose()?);
    Ok(Some(SmtpClient {
        protocol: Protocol::Smtp,
        host: smarthost.to_owned(),
        port,
        security: match submission.tls {
            SmarthostTls::None => Security::None,
            SmarthostTls::StartTls => Security::StartTls(tls_client()?),
            SmarthostTls::Implicit => Security::Implicit(tls_client()?),
        },
        credentials: login.map(|(user, password)| Credentials { user, password }),
        host_name: host.to_owned(),
    }))
}

/// Parses `host:port`.
pub(super) fn host_and_port(text: &str) -> Option<(&str, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let port = port.parse().ok()?;
    (!host.is_empty()).then_some((host, port))
}

/// Returns the problems that the `settings` crate cannot detect, one line each.
pub fn problems(settings: &Settings) -> Vec<String> {
    let submission = &settings.submission;
    let Some(smarthost) = &submission.smarthost else {
        return Vec::new();
    };
    let Some((host, _)) = host_and_port(smarthost) else {
        return vec![format!(
            "settings: `submission.smarthost`: `{smarthost}` is not host:port, such as \
             \"mail.example.org:587\""
        )];
    };
    let is_local = tls::is_loopback_host(host);
    if submission.tls == SmarthostTls::None && submission.user.is_some() && !is_local {
        vec![
            "settings: `submission.tls`: the password would be sent in clear text; use \"starttls\" or \
             \"implicit\""
                .to_owned(),
        ]
    } else {
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::Duration;

    use testkit::settings_of;

    use super::*;

    #[test]
    fn smarthost_is_off_by_default() {
        let settings = Settings::default();
        assert!(smarthost(&settings, "mail").expect("valid").is_none());
        let options = outgoing(&settings, "mail").expect("valid");
        assert_eq!(options.lifetime, Duration::from_secs(5 * 86_400));
        assert!(options.sender_rewriting.is_none());
    }

    #[test]
    fn smarthost_client_follows_the_settings() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("secret");
        fs::write(&file, "a secret\n").expect("written");
        let named = file.display().to_string();
        let settings = settings_of(&[
            ("submission.smarthost", "[::1]:25"),
            ("submission.tls", "none"),
            ("submission.user", "facteur"),
            ("submission.password_file", named.as_str()),
            ("submission.srs_domain", "example.org"),
            ("submission.srs_secret_file", named.as_str()),
        ]);
        assert!(problems(&settings).is_empty());
        let client = smarthost(&settings, "mail.example.org").expect("valid").expect("a smarthost");
        assert_eq!((client.host.as_str(), client.port), ("::1", 25));
        let credentials = client.credentials.expect("a login");
        assert_eq!(credentials.password.expose(), "a secret");
        let options = outgoing(&settings, "mail.example.org").expect("valid");
        assert!(options.sender_rewriting.is_some());
        fs::remove_file(&file).expect("removed");
        let failure = smarthost(&settings, "mail").expect_err("refused");
        assert!(failure.lines()[0].contains("submission.password_file"));
    }

    #[test]
    fn invalid_smarthost_settings_are_reported() {
        let check = |assignments: &[(&str, &str)], expected: &str| {
            let problems = problems(&settings_of(assignments));
            assert_eq!(problems.len(), 1, "{problems:?}");
            assert!(problems[0].contains(expected), "{problems:?}");
        };
        check(&[("submission.smarthost", "mail.example.org")], "is not host:port");
        let open = [
            ("submission.smarthost", "mail.example.org:25"),
            ("submission.tls", "none"),
            ("submission.user", "facteur"),
            ("submission.password_file", "/etc/facteur/password"),
        ];
        check(&open, "clear text");
    }
}
