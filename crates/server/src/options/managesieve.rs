//! The ManageSieve role.

use managesieve::ManageSieveOptions;
use settings::Settings;

/// Returns the ManageSieve options for a process with this name.
pub fn managesieve(settings: &Settings, name: &str) -> ManageSieveOptions {
    let mut service = super::line_protocol::service(settings, name);
    // SnappyMail chooses SCRAM if it is offered, and then fails to use it.
    service.logins.announce_scram &= settings.is_set("imap.announce_scram");
    ManageSieveOptions {
        service,
        scripts: super::sieve::language(settings),
        redirects_max: usize::try_from(settings.sieve.redirects_max).unwrap_or(usize::MAX),
        unauthenticate: settings.imap.unauthenticate,
    }
}

/// Returns the ManageSieve URL that IMAP advertises (RFC 6785 §2.1), if ManageSieve is enabled.
///
/// The string is leaked, because every session lists it as a capability for the life of the process.
pub fn url(settings: &Settings, host: &str) -> Option<&'static str> {
    let url = match settings.listen.managesieve.first()?.port() {
        4190 => format!("sieve://{host}"),
        port => format!("sieve://{host}:{port}"),
    };
    Some(url.leak())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use sieve::Extension;

    use super::*;

    #[test]
    fn settings_reach_the_role() {
        let mut settings = Settings::default();
        settings.sieve.disabled_extensions = vec!["regex".to_owned()];
        settings.sieve.redirects_max = 2;
        settings.imap.inactivity_timeout = Duration::from_secs(3600);
        settings.imap.unauthenticate = false;
        settings.limits.connections_per_user_and_ip_max = 3;
        let options = managesieve(&settings, "node-1");
        assert_eq!((&*options.service.logins.name, options.redirects_max), ("node-1", 2));
        assert!(!options.service.logins.announce_scram);
        assert!(!options.scripts.extensions.has(Extension::Regex) && !options.unauthenticate);
        assert_eq!(options.service.timeouts.inactivity_max, Duration::from_secs(3600));
        assert_eq!(options.service.connections.per_account_and_peer_max, 3);
    }

    #[test]
    fn url_follows_the_listener() {
        let mut settings = Settings::default();
        assert_eq!(url(&settings, "mail.example.org"), None);
        for (address, expected) in
            [("[::]:4190", "sieve://mail.example.org"), ("127.0.0.1:44190", "sieve://mail.example.org:44190")]
        {
            settings.listen.managesieve = vec![address.parse().expect("an address")];
            assert_eq!(url(&settings, "mail.example.org"), Some(expected));
        }
    }
}
