//! The servers that a site advertises to mail clients.

/// The settings advertised to mail clients.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AdvertisedServers {
    /// This server's host name.
    pub host: String,
    /// The account name that clients display.
    pub display_name: String,
    /// The servers, in order of preference.
    pub servers: Vec<AdvertisedServer>,
}

/// A server advertised to mail clients.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AdvertisedServer {
    /// The service that the server provides.
    pub service: Service,
    /// The server's TLS mode.
    pub socket_type: SocketType,
    /// The server's host name.
    pub host: String,
    /// The server's port.
    pub port: u16,
}

/// The service that a server provides.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Service {
    /// Mail access over IMAP.
    Imap,
    /// Mail download over POP3.
    Pop3,
    /// Message submission.
    Submission,
    /// Sieve script management.
    ManageSieve,
}

/// How TLS is started. Servers without TLS are never advertised.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SocketType {
    /// Implicit TLS (RFC 8314 §3.3).
    Implicit,
    /// STARTTLS.
    StartTls,
}

impl AdvertisedServers {
    /// Returns the IMAP and POP3 servers.
    pub(crate) fn incoming(&self) -> impl Iterator<Item = &AdvertisedServer> {
        let has_mail = |offer: &&AdvertisedServer| matches!(offer.service, Service::Imap | Service::Pop3);
        self.servers.iter().filter(has_mail)
    }

    /// Returns the submission servers.
    pub(crate) fn outgoing(&self) -> impl Iterator<Item = &AdvertisedServer> {
        let sends = |offer: &&AdvertisedServer| offer.service == Service::Submission;
        self.servers.iter().filter(sends)
    }
}

#[cfg(test)]
pub(crate) fn example() -> AdvertisedServers {
    let offer = |service, socket_type, port| AdvertisedServer {
        service,
        socket_type,
        host: "mail.example.org".to_owned(),
        port,
    };
    AdvertisedServers {
        host: "mail.example.org".to_owned(),
        display_name: "Baker & Sons".to_owned(),
        servers: vec![
            offer(Service::Imap, SocketType::Implicit, 993),
            offer(Service::Imap, SocketType::StartTls, 143),
            offer(Service::Pop3, SocketType::Implicit, 995),
            offer(Service::Submission, SocketType::StartTls, 587),
        ],
    }
}
