//! Backend login over ManageSieve (RFC 5804).

use listener::ByteStream;
use logins::BackendConnection;
use tls::MailClient;

use crate::connection::{LineConnection, TlsParameters};
use crate::credentials::BackendLogin;
use crate::error::BackendError;
use crate::options::BackendTlsMode;

/// Logs a user in.
pub(crate) async fn log_in(
    stream: Box<dyn ByteStream>,
    host: &str,
    tls: &MailClient,
    credentials: &BackendLogin,
) -> Result<BackendConnection, BackendError> {
    let tls_parameters = TlsParameters {
        host,
        tls,
        // ManageSieve has no implicit TLS port (RFC 5804 §1.8).
        tls_mode: BackendTlsMode::StartTls,
    };
    let mut connection = tls_parameters.begin(stream).await?;
    read_response(&mut connection).await.map_err(BackendError::before_login)?;
    connection.write_line("STARTTLS").await?;
    read_response(&mut connection).await.map_err(BackendError::before_login)?;
    connection = tls_parameters.start_tls(connection).await?;
    // The server reissues its capabilities (RFC 5804 §2.2).
    read_response(&mut connection).await.map_err(BackendError::before_login)?;
    let message = credentials.plain();
    let command = format!("AUTHENTICATE \"PLAIN\" {{{}+}}", message.expose().len());
    connection.write_line(command).await?;
    connection.write_line(message.expose()).await?;
    read_response(&mut connection).await?;
    Ok(BackendConnection { stream: connection.into_stream(), capabilities: String::new() })
}

/// Reads a response up to its final status line, skipping capability lines.
async fn read_response(connection: &mut LineConnection) -> Result<(), BackendError> {
    loop {
        let line = connection.read_line().await?;
        let (word, text) = line.split_once(' ').unwrap_or((line.as_str(), ""));
        match word.to_ascii_uppercase().as_str() {
            "OK" => return Ok(()),
            // RFC 5804 §1.3: TRYLATER is a transient failure.
            "NO" if !text.to_ascii_uppercase().starts_with("(TRYLATER") => {
                return Err(BackendError::Refused(text.to_owned()));
            }
            "NO" | "BYE" => return Err(BackendError::Unavailable(text.to_owned())),
            _ => {}
        }
    }
}
