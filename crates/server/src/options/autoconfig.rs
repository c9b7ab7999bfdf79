//! Options for client autoconfiguration.

use std::net::SocketAddr;

use autoconfig::{AdvertisedServer, AdvertisedServers, AutoconfigOptions, Service, SocketType};
use settings::Settings;

use super::outgoing::host_and_port;

/// The implicit TLS submission port (RFC 8314 §3.3).
const SUBMISSIONS_PORT: u16 = 465;

/// Returns the autoconfiguration service's options.
pub fn autoconfig(settings: &Settings, host: &str) -> AutoconfigOptions {
    AutoconfigOptions {
        offers: offers(settings, host),
        connections: super::proxy::http_connections(settings),
        handshake_max: settings.tls.handshake_timeout,
    }
}

/// Returns the services to advertise, derived from the configured listeners.
pub fn offers(settings: &Settings, host: &str) -> AdvertisedServers {
    let autoconfig = &settings.autoconfig;
    let host = autoconfig.host.as_deref().unwrap_or(host);
    let listeners = listeners(settings).into_iter();
    let mut servers: Vec<AdvertisedServer> = listeners
        .filter_map(|(name, service, protection, addresses)| {
            let outside = autoconfig.ports.iter().find(|port| port.name == name);
            let outside = outside.and_then(|port| port.value.parse().ok());
            Some(AdvertisedServer {
                service,
                socket_type: protection,
                host: host.to_owned(),
                port: outside.unwrap_or(addresses.first()?.port()),
            })
        })
        .collect();
    let submission = autoconfig.submission.as_deref().and_then(host_and_port);
    servers.extend(submission.map(|(host, port)| AdvertisedServer {
        service: Service::Submission,
        socket_type: match port {
            SUBMISSIONS_PORT => SocketType::Implicit,
            _ => SocketType::StartTls,
        },
        host: host.to_owned(),
        port,
    }));
    AdvertisedServers {
        host: host.to_owned(),
        display_name: autoconfig.display_name.clone().unwrap_or_else(|| host.to_owned()),
        servers,
    }
}

/// Returns the client listeners in order of preference (RFC 8314 §3).
fn listeners(settings: &Settings) -> [(&'static str, Service, SocketType, &[SocketAddr]); 5] {
    let listen = &settings.listen;
    [
        ("imaps", Service::Imap, SocketType::Implicit, &listen.imaps),
        ("imap", Service::Imap, SocketType::StartTls, &listen.imap),
        ("pop3s", Service::Pop3, SocketType::Implicit, &listen.pop3s),
        ("pop3", Service::Pop3, SocketType::StartTls, &listen.pop3),
        ("managesieve", Service::ManageSieve, SocketType::StartTls, &listen.managesieve),
    ]
}

/// Returns the problems that the `settings` crate cannot detect, one line each.
pub fn problems(settings: &Settings) -> Vec<String> {
    let autoconfig = &settings.autoconfig;
    let names: Vec<&str> = listeners(settings).into_iter().map(|(name, ..)| name).collect();
    let is_wrong = |port: &&settings::NamedValue| {
        !names.contains(&port.name.as_str()) || port.value.parse::<u16>().is_err()
    };
    let ports = autoconfig.ports.iter().filter(is_wrong).map(|port| {
        let names = names.join(", ");
        format!(
            "settings: `autoconfig.ports`: `{port}` is not LISTENER=PORT with one of these listeners: \
             {names}"
        )
    });
    let submission = autoconfig.submission.iter();
    let submission = submission.filter(|server| host_and_port(server).is_none()).map(|server| {
        format!(
            "settings: `autoconfig.submission`: `{server}` is not host:port, such as \
             \"mail.example.org:465\""
        )
    });
    ports.chain(submission).collect()
}

#[cfg(test)]
mod tests {
    use testkit::settings_of;

    use super::*;

    #[test]
    fn offers_follow_the_listeners() {
        let settings = settings_of(&[
            ("listen.imap", ""),
            ("listen.imaps", "[::]:1993"),
            ("listen.managesieve", "[::]:4190"),
            ("autoconfig.ports", "imaps=993"),
            ("autoconfig.submission", "smtp.example.org:465"),
        ]);
        assert!(problems(&settings).is_empty());
        let offers = offers(&settings, "mail.example.org");
        assert_eq!(offers.display_name, "mail.example.org");
        let servers = offers.servers.iter();
        let servers: Vec<_> = servers.map(|offer| (offer.service, offer.host.as_str(), offer.port)).collect();
        let expected = [
            (Service::Imap, "mail.example.org", 993),
            (Service::ManageSieve, "mail.example.org", 4190),
            (Service::Submission, "smtp.example.org", 465),
        ];
        assert_eq!(servers, expected);
        assert_eq!(offers.servers[2].socket_type, SocketType::Implicit);
    }

    #[test]
    fn invalid_ports_and_servers_are_reported() {
        let settings = settings_of(&[
            ("autoconfig.ports", "imaps=993, smtp=25, imap=x"),
            ("autoconfig.submission", "smtp.example.org"),
        ]);
        assert_eq!(problems(&settings).len(), 3);
    }
}
