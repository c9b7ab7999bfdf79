//! Backend login over IMAP (RFC 3501).

use std::net::IpAddr;

use listener::ByteStream;
use logins::BackendConnection;

use crate::connection::{LineConnection, TlsParameters};
use crate::credentials::BackendLogin;
use crate::error::BackendError;
use crate::options::BackendTlsMode;

/// Response codes that indicate a transient failure rather than wrong credentials (RFC 5530 §3).
const TRANSIENT_CODES: [&str; 5] = ["UNAVAILABLE", "INUSE", "LIMIT", "SERVERBUG", "CONTACTADMIN"];

/// An IMAP connection to a backend during login.
struct ImapBackend {
    connection: LineConnection,
    commands: u32,
    /// The most recently advertised capabilities.
    capabilities: Option<String>,
}

/// Logs a user in.
pub(crate) async fn log_in(
    stream: Box<dyn ByteStream>,
    tls_parameters: &TlsParameters<'_>,
    credentials: &BackendLogin,
    address: IpAddr,
) -> Result<BackendConnection, BackendError> {
    let mut server = greet(stream, tls_parameters).await?;
    if server.offers("ID") {
        // A backend that trusts us blocks the client's address, not ours, on password guessing. It may reject ID
        // (RFC 2971 §3.1).
        let identity = format!("ID (\"x-originating-ip\" \"{address}\")");
        let _ = server.prepare(&identity).await;
    }
    server.authenticate(credentials).await?;
    if server.capabilities.is_none() {
        server.run_command("CAPABILITY", &[]).await?;
    }
    // Exchange responds OK to a wrong password and rejects the next command.
    server.run_command("LIST \"\" \"\"", &[]).await?;
    Ok(BackendConnection {
        stream: server.connection.into_stream(),
        capabilities: server.capabilities.unwrap_or_default(),
    })
}

/// Checks that a backend greets and that its certificate is trusted, without a login.
pub(crate) async fn probe(
    stream: Box<dyn ByteStream>,
    tls_parameters: &TlsParameters<'_>,
) -> Result<(), BackendError> {
    // Some servers close the connection without a response.
    let _ = greet(stream, tls_parameters).await?.prepare("LOGOUT").await;
    Ok(())
}

async fn greet(
    stream: Box<dyn ByteStream>,
    tls_parameters: &TlsParameters<'_>,
) -> Result<ImapBackend, BackendError> {
    let mut server =
        ImapBackend { connection: tls_parameters.begin(stream).await?, commands: 0, capabilities: None };
    let greeting = server.connection.read_line().await?;
    if !greeting.starts_with("* OK") {
        return Err(BackendError::Unavailable(greeting));
    }
    if tls_parameters.tls_mode == BackendTlsMode::StartTls {
        server.prepare("STARTTLS").await?;
        server.connection = tls_parameters.start_tls(server.connection).await?;
    }
    server.prepare("CAPABILITY").await?;
    Ok(server)
}

impl ImapBackend {
    fn offers(&self, capability: &str) -> bool {
        let offered = self.capabilities.as_deref().unwrap_or_default();
        offered.split(' ').any(|word| word.eq_ignore_ascii_case(capability))
    }

    async fn authenticate(&mut self, credentials: &BackendLogin) -> Result<(), BackendError> {
        let has_plain = self.offers("AUTH=PLAIN");
        let has_login = !self.offers("LOGINDISABLED");
        // Capabilities may change with authentication (RFC 3501 §7.2.1).
        self.capabilities = None;
        if has_plain {
            return self.run_command("AUTHENTICATE PLAIN", &[credentials.plain().expose().as_bytes()]).await;
        }
        if !has_login || credentials.acts_for.is_some() {
            return Err(BackendError::NotOffered("AUTH=PLAIN"));
        }
        // Literals can carry any name and password.
        let user = &credentials.user;
        let password = credentials.password.expose();
        let login = format!("LOGIN {{{}}}", user.len());
        let user = format!("{user} {{{}}}", password.len());
        self.run_command(&login, &[user.as_bytes(), password]).await
    }

    /// Sends a command that precedes authentication.
    async fn prepare(&mut self, command: &str) -> Result<(), BackendError> {
        self.run_command(command, &[]).await.map_err(BackendError::before_login)
    }

    /// Sends a command, and the next line of `more` for each continuation request.
    async fn run_command(&mut self, command: &str, more: &[&[u8]]) -> Result<(), BackendError> {
        self.commands += 1;
        let tag = format!("a{}", self.commands);
        self.connection.write_line(format!("{tag} {command}")).await?;
        let mut more = more.iter();
        loop {
            let line = self.connection.read_line().await?;
            let (first, rest) = line.split_once(' ').unwrap_or((line.as_str(), ""));
            if first == tag {
                return self.handle_tagged(rest);
            }
            match first {
                "+" => {
                    let next = more.next().ok_or(BackendError::Malformed)?;
                    self.connection.write_line(next).await?;
                }
                "*" => self.handle_untagged(rest)?,
                // The rest of a literal.
                _ => {}
            }
        }
    }

    /// Handles an untagged response.
    fn handle_untagged(&mut self, response: &str) -> Result<(), BackendError> {
        let (word, rest) = response.split_once(' ').unwrap_or((response, ""));
        match word.to_ascii_uppercase().as_str() {
            "BYE" => Err(BackendError::Unavailable(rest.to_owned())),
            "CAPABILITY" => {
                self.capabilities = Some(rest.trim().to_owned());
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Handles a tagged response such as `OK [CAPABILITY IMAP4rev1 ID] Logged in`.
    fn handle_tagged(&mut self, response: &str) -> Result<(), BackendError> {
        let (word, text) = response.split_once(' ').unwrap_or((response, ""));
        let code = text.strip_prefix('[').and_then(|text| text.split_once(']'));
        let code = code.map_or("", |(code, _)| code);
        let (name, rest) = code.split_once(' ').unwrap_or((code, ""));
        if word.eq_ignore_ascii_case("OK") {
            if name.eq_ignore_ascii_case("CAPABILITY") {
                self.capabilities = Some(rest.trim().to_owned());
            }
            return Ok(());
        }
        if TRANSIENT_CODES.iter().any(|transient| transient.eq_ignore_ascii_case(name)) {
            Err(BackendError::Unavailable(text.to_owned()))
        } else {
            Err(BackendError::Refused(text.to_owned()))
        }
    }
}
