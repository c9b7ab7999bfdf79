//! Fetches the UIDLs of a remote account over POP3 (RFC 1939).

use std::collections::HashMap;

use mailstore::import::Uidl;
use sasl::Secret;
use tokio::io::AsyncWriteExt;

use crate::error::ImportError;
use crate::server::{Security, Server, Transport};
use crate::uidl::PopMessage;
use crate::wire::ReadBuffer;

/// A POP3 server and its credentials.
#[derive(Clone, Debug)]
pub struct PopServer {
    /// The server.
    pub server: Server,
    /// The login name; a master user's includes the user's name.
    pub name: String,
    /// The password.
    pub password: Secret<String>,
}

struct PopConnection {
    stream: Box<dyn Transport>,
    wire: ReadBuffer,
}

impl PopServer {
    /// Lists the account's messages in POP3 order.
    pub(crate) async fn list(&self) -> Result<Vec<PopMessage>, ImportError> {
        let mut dialogue =
            PopConnection { stream: self.server.connect().await?, wire: ReadBuffer::default() };
        dialogue.reply("the connection").await?;
        if let Security::StartTls(client) = &self.server.security {
            dialogue.run_command("STLS", "").await?;
            // Buffered plaintext may have been injected, and would be treated as protected by TLS (RFC 2595 §4).
            if !dialogue.wire.is_empty() {
                return Err(ImportError::Malformed("no data before the TLS handshake"));
            }
            dialogue.stream = self.server.start_tls(client, dialogue.stream).await?;
        }
        dialogue.run_command("USER", &self.name).await?;
        let password = dialogue.run_command("PASS", self.password.expose()).await;
        password.map_err(|error| match error {
            ImportError::Refused { text, .. } => ImportError::Login(text),
            error => error,
        })?;
        let sizes = dialogue.lines("LIST").await?;
        let sizes: HashMap<&str, u64> = sizes
            .iter()
            .filter_map(|line| {
                let (number, size) = line.split_once(' ')?;
                Some((number, size.split(' ').next()?.parse().ok()?))
            })
            .collect();
        let names = dialogue.lines("UIDL").await?;
        // The listing is complete, so the response does not matter.
        let _ = dialogue.run_command("QUIT", "").await;
        let messages = names.iter().filter_map(|line| {
            let (number, name) = line.split_once(' ')?;
            let uidl = Uidl::parse(name.trim())?;
            let size = *sizes.get(number)?;
            Some(PopMessage { uidl, size })
        });
        Ok(messages.collect())
    }
}

impl PopConnection {
    /// Sends a command and waits for its response.
    async fn run_command(&mut self, command: &'static str, argument: &str) -> Result<(), ImportError> {
        let space = if argument.is_empty() { "" } else { " " };
        let line = Secret::new(format!("{command}{space}{argument}\r\n"));
        self.stream.write_all(line.expose().as_bytes()).await?;
        self.stream.flush().await?;
        self.reply(command).await
    }

    async fn reply(&mut self, command: &'static str) -> Result<(), ImportError> {
        let line = self.line().await?;
        match line.strip_prefix("+OK") {
            Some(_) => Ok(()),
            None => Err(ImportError::Refused { command, text: line }),
        }
    }

    async fn line(&mut self) -> Result<String, ImportError> {
        let line = self.wire.line(&mut self.stream).await?;
        Ok(String::from_utf8_lossy(&line).into_owned())
    }

    /// Sends a command and returns the lines of its multi-line response.
    async fn lines(&mut self, command: &'static str) -> Result<Vec<String>, ImportError> {
        self.run_command(command, "").await?;
        let mut lines = Vec::new();
        loop {
            match self.line().await?.as_str() {
                "." => return Ok(lines),
                line => lines.push(line.to_owned()),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Script;

    async fn list(dialogue: &str) -> Result<Vec<(String, u64)>, ImportError> {
        let (server, script) = Script::server(&[dialogue]);
        let server =
            PopServer { server, name: "anna".to_owned(), password: Secret::new("a secret ".to_owned()) };
        let listed = server.list().await;
        script.check().await;
        Ok(listed?.into_iter().map(|message| (message.uidl.to_string(), message.size)).collect())
    }

    /// RFC 1939 §7.
    #[tokio::test(start_paused = true)]
    async fn messages_are_listed_in_pop3_order() {
        let login = "S: +OK ready\nC: USER anna\nS: +OK\nC: PASS a secret \n";
        let lists = "S: +OK\nC: LIST\nS: +OK\nS: 1 120\nS: 2 200 x\nS: .\nC: UIDL\nS: +OK\nS: 1 b7\nS: 2 a9\nS: .\nC: QUIT\nS: +OK";
        let expected = [("b7".to_owned(), 120), ("a9".to_owned(), 200)];
        assert_eq!(list(&format!("{login}{lists}")).await.expect("a list"), expected);
        let refused = list(&format!("{login}S: -ERR no")).await;
        assert!(matches!(refused, Err(ImportError::Login(_))), "{refused:?}");
    }
}
