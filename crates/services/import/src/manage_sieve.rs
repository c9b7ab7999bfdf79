//! Fetches Sieve scripts from the remote server over ManageSieve (RFC 5804).

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use mailstore::limits::SCRIPT_BYTES_MAX;
use mailstore::ports::AccountExtras;
use mailstore::script::ScriptName;
use sasl::Secret;
use tokio::io::AsyncWriteExt;

use crate::error::ImportError;
use crate::imap::{Login, Value, read_values};
use crate::report::{Finding, Part};
use crate::server::{Security, Server, Transport};
use crate::wire::ReadBuffer;

/// A ManageSieve server and its credentials.
#[derive(Clone, Debug)]
pub struct SieveServer {
    /// The server.
    pub server: Server,
    /// The credentials.
    pub login: Login,
}

struct SieveConnection {
    stream: Box<dyn Transport>,
    wire: ReadBuffer,
}

impl SieveServer {
    /// Reads the account's scripts and which one is active. Returns a finding for each skipped script.
    ///
    /// # Errors
    /// Fails if the server is unreachable, or refuses the login or LISTSCRIPTS.
    pub async fn read(&self, extras: &mut AccountExtras) -> Result<Vec<Finding>, ImportError> {
        let message = self
            .login
            .plain_message()
            .ok_or(ImportError::NotOffered("this login method over ManageSieve"))?;
        let mut dialogue =
            SieveConnection { stream: self.server.connect().await?, wire: ReadBuffer::default() };
        dialogue.wire.literal_bytes_max = Some(SCRIPT_BYTES_MAX);
        dialogue.read_response("the connection").await?;
        if let Security::StartTls(client) = &self.server.security {
            dialogue.run_command("STARTTLS", "").await?;
            // Buffered plaintext may have been injected, and would be treated as protected by TLS (RFC 5804 §2.2).
            if !dialogue.wire.is_empty() {
                return Err(ImportError::Malformed("no data before the TLS handshake"));
            }
            dialogue.stream = self.server.start_tls(client, dialogue.stream).await?;
            dialogue.read_response("STARTTLS").await?;
        }
        let message = Secret::new(format!("\"PLAIN\" \"{}\"", STANDARD.encode(message.expose())));
        let login = dialogue.run_command("AUTHENTICATE", message.expose()).await;
        login.map_err(|error| match error {
            ImportError::Refused { text, .. } => ImportError::Login(text),
            error => error,
        })?;
        let mut findings = Vec::new();
        for script in dialogue.run_command("LISTSCRIPTS", "").await? {
            let Some(name) = script.first().and_then(Value::bytes) else {
                continue;
            };
            let text = String::from_utf8_lossy(name);
            let subject = format!("script {text}");
            match (ScriptName::parse(&text), dialogue.script(&text).await) {
                (Some(name), Ok(content)) => {
                    let is_active = script.get(1).is_some_and(|word| word.is("ACTIVE"));
                    extras.active_script = extras.active_script.take().or(is_active.then(|| name.clone()));
                    extras.scripts.push((name, content));
                }
                (None, _) => {
                    findings.push(Finding::skipped(subject, "not a valid script name").about(Part::Scripts))
                }
                (_, Err(error)) => findings.push(Finding::failed(subject, &error).about(Part::Scripts)),
            }
        }
        Ok(findings)
    }
}

/// Returns whether a ManageSieve server greets there. Sends nothing.
pub(crate) async fn is_listening(server: &Server) -> bool {
    // A firewall may drop the packets.
    const TIMEOUT: Duration = Duration::from_secs(10);
    let greeting = async {
        let mut dialogue = SieveConnection { stream: server.connect().await?, wire: ReadBuffer::default() };
        dialogue.read_response("the connection").await
    };
    matches!(tokio::time::timeout(TIMEOUT, greeting).await, Ok(Ok(_)))
}

/// `quoted = <"> *QUOTED-CHAR <">` (RFC 5804 §4)
fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

impl SieveConnection {
    async fn script(&mut self, name: &str) -> Result<Bytes, ImportError> {
        let lines = self.run_command("GETSCRIPT", &quoted(name)).await?;
        let content = lines.first().and_then(|line| line.first());
        if content == Some(&Value::Oversized) {
            return Err(ImportError::ScriptTooLarge);
        }
        content.and_then(Value::bytes).cloned().ok_or(ImportError::Malformed("a script"))
    }

    async fn run_command(
        &mut self,
        command: &'static str,
        argument: &str,
    ) -> Result<Vec<Vec<Value>>, ImportError> {
        let space = if argument.is_empty() { "" } else { " " };
        let line = Secret::new(format!("{command}{space}{argument}\r\n"));
        self.stream.write_all(line.expose().as_bytes()).await?;
        self.stream.flush().await?;
        self.read_response(command).await
    }

    /// Reads a response and returns the lines before its status.
    async fn read_response(&mut self, command: &'static str) -> Result<Vec<Vec<Value>>, ImportError> {
        let mut lines = Vec::new();
        loop {
            let line = self.wire.line(&mut self.stream).await?;
            let values = read_values(&mut self.wire, &mut self.stream, line).await?;
            match values.first() {
                Some(first) if first.is("OK") => return Ok(lines),
                Some(first) if first.is("NO") || first.is("BYE") => {
                    let words = values.iter().skip(1).filter_map(Value::bytes);
                    let words: Vec<_> = words.map(|word| String::from_utf8_lossy(word)).collect();
                    let text = words.join(" ");
                    return Err(ImportError::Refused { command, text });
                }
                _ => lines.push(values),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Script;

    #[tokio::test(start_paused = true)]
    async fn only_a_greeting_counts_as_a_server() {
        for (dialogue, expected) in [("S: \"SASL\" \"PLAIN\"\nS: OK", true), ("S: BYE", false)] {
            let (server, script) = Script::server(&[dialogue]);
            assert_eq!(is_listening(&server).await, expected);
            script.check().await;
        }
    }

    /// RFC 5804 §2.7, §2.9.
    #[tokio::test(start_paused = true)]
    async fn scripts_and_the_active_script_are_fetched() {
        let dialogue = "S: \"IMPLEMENTATION\" \"x\"
            S: \"SASL\" \"PLAIN\"
            S: OK
            C: AUTHENTICATE \"PLAIN\" \"AGFubmEAcGFzcw==\"
            S: OK
            C: LISTSCRIPTS
            S: \"a \\\"b\\\"\"
            S: \"unreadable\"
            S: {4}
            S: main ACTIVE
            S: OK
            C: GETSCRIPT \"a \\\"b\\\"\"
            S: {7}
            S: keep;
            S:
            S: OK
            C: GETSCRIPT \"unreadable\"
            S: NO \"Internal error\"
            C: GETSCRIPT \"main\"
            S: \"stop;\"
            S: OK \"done\"";
        let (server, script) = Script::server(&[dialogue]);
        let login = Login::Password { name: "anna".to_owned(), password: Secret::new("pass".to_owned()) };
        let mut extras = AccountExtras::default();
        let findings = SieveServer { server, login }.read(&mut extras).await.expect("scripts");
        script.check().await;
        let left_out: Vec<&str> = findings.iter().map(|finding| &*finding.subject).collect();
        assert_eq!(left_out, ["script unreadable"]);
        let scripts: Vec<_> =
            extras.scripts.iter().map(|(name, text)| (name.as_str(), text.as_ref())).collect();
        let expected: [(&str, &[u8]); 2] = [("a \"b\"", b"keep;\r\n"), ("main", b"stop;")];
        assert_eq!(scripts, expected);
        assert_eq!(extras.active_script.as_ref().map(ScriptName::as_str), Some("main"));
    }
}
