//! Backend login over POP3 (RFC 1939).

use std::net::IpAddr;

use listener::ByteStream;
use logins::BackendConnection;
use sasl::Secret;

use crate::connection::{LineConnection, TlsParameters};
use crate::credentials::BackendLogin;
use crate::error::BackendError;
use crate::options::BackendTlsMode;

/// Response codes that indicate a transient failure rather than wrong credentials (RFC 2449 §8, RFC 3206 §4).
const TRANSIENT_CODES: [&str; 3] = ["[IN-USE]", "[LOGIN-DELAY]", "[SYS/"];

/// Logs a user in.
pub(crate) async fn log_in(
    stream: Box<dyn ByteStream>,
    tls_parameters: &TlsParameters<'_>,
    credentials: &BackendLogin,
    address: IpAddr,
) -> Result<BackendConnection, BackendError> {
    let mut connection = tls_parameters.begin(stream).await?;
    let greeting = read_response(&mut connection).await;
    let greeting = greeting.map_err(BackendError::before_login)?;
    if tls_parameters.tls_mode == BackendTlsMode::StartTls {
        let ready = run_command(&mut connection, b"STLS").await;
        ready.map_err(BackendError::before_login)?;
        connection = tls_parameters.start_tls(connection).await?;
    }
    if greeting.contains("[XCLIENT]") {
        // Dovecot offers XCLIENT to trusted hosts. It then blocks the client's address, not ours, on password guessing.
        let sent = run_command(&mut connection, format!("XCLIENT ADDR={address}").as_bytes()).await;
        sent.map_err(BackendError::before_login)?;
    }
    match &credentials.acts_for {
        None => {
            run_command(&mut connection, format!("USER {}", credentials.user).as_bytes()).await?;
            let password = Secret::new([b"PASS ", credentials.password.expose().as_slice()].concat());
            run_command(&mut connection, password.expose()).await?;
        }
        // RFC 5034 §4.
        Some(_) => {
            run_command(&mut connection, b"AUTH PLAIN").await?;
            run_command(&mut connection, credentials.plain().expose().as_bytes()).await?;
        }
    }
    Ok(BackendConnection { stream: connection.into_stream(), capabilities: String::new() })
}

async fn run_command(connection: &mut LineConnection, command: &[u8]) -> Result<String, BackendError> {
    connection.write_line(command).await?;
    read_response(connection).await
}

/// Returns the text after `+OK`, or after the `+` of a continuation request.
async fn read_response(connection: &mut LineConnection) -> Result<String, BackendError> {
    let line = connection.read_line().await?;
    if let Some(text) = line.strip_prefix('+') {
        return Ok(text.to_owned());
    }
    let text = line.strip_prefix("-ERR").ok_or(BackendError::Malformed)?.trim();
    let code = text.to_ascii_uppercase();
    if TRANSIENT_CODES.iter().any(|transient| code.starts_with(transient)) {
        Err(BackendError::Unavailable(text.to_owned()))
    } else {
        Err(BackendError::Refused(text.to_owned()))
    }
}
