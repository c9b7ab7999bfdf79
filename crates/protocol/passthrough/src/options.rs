//! Configuration of the legacy backends.

use std::collections::BTreeSet;

use mailstore::backend::BackendServer;
use sasl::Secret;
use smarthost::{Protocol, Security};
use tls::MailClient;

/// How sessions are passed through to backends.
#[derive(Clone, Debug)]
pub struct BackendOptions {
    /// The servers to which passwords may be sent.
    pub servers: BTreeSet<BackendServer>,
    /// The backends' ports.
    pub ports: Ports,
    /// The backends' TLS mode.
    pub tls_mode: BackendTlsMode,
    /// Verifies the backends' certificates.
    pub tls: MailClient,
    /// The master user on the backends.
    pub master: Option<BackendMasterUser>,
}

/// The ports, which are the same on all backends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ports {
    /// The IMAP port.
    pub imap: u16,
    /// The POP3 port.
    pub pop3: u16,
    /// The ManageSieve port, which always uses STARTTLS.
    pub managesieve: u16,
}

/// The TLS mode of an IMAP or POP3 connection to a backend.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BackendTlsMode {
    /// Implicit TLS (RFC 8314 §3.3).
    Implicit,
    /// Mandatory STARTTLS or STLS (RFC 3501 §6.2.1, RFC 2595 §4).
    StartTls,
}

/// A master user, who may log in on behalf of others.
#[derive(Clone, Debug)]
pub struct BackendMasterUser {
    /// The master user's name.
    pub user: String,
    /// The master user's password.
    pub password: Secret<String>,
    /// The separator between user and master name, as in `anna@example.org*master`. Without one, the user's name is
    /// sent as the SASL PLAIN authorization identity (RFC 4616 §2).
    pub separator: Option<String>,
}

/// How mail is delivered to backends.
#[derive(Clone, Debug)]
pub struct BackendMailOptions {
    /// The backends that may receive mail.
    pub servers: BTreeSet<BackendServer>,
    /// A relay host that accepts mail for all backends, instead of delivering directly.
    pub host: Option<String>,
    /// The port.
    pub port: u16,
    /// The delivery protocol.
    pub protocol: Protocol,
    /// The TLS mode.
    pub security: Security,
    /// This host's name in the greeting.
    pub host_name: String,
}
