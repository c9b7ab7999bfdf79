//! A POP3 client (RFC 1939) that polls for new mail.

use anyhow::ensure;
use tokio::io::{AsyncWriteExt, WriteHalf};

use crate::reader::Reader;
use crate::stream::Stream;

struct Pop3 {
    reader: Reader,
    writer: WriteHalf<Stream>,
}

/// Logs in, lists the unique IDs and quits. Returns the number of messages.
pub async fn poll(stream: Stream, user: &str, password: &str) -> anyhow::Result<usize> {
    let (read, writer) = tokio::io::split(stream);
    let mut client = Pop3 { reader: Reader::new(read), writer };
    client.expect_ok().await?;
    for command in [&format!("USER {user}"), &format!("PASS {password}"), "STAT", "UIDL"] {
        client.command(command).await?;
    }
    let mut messages = 0;
    while client.reader.line().await? != b"." {
        messages += 1;
    }
    client.command("QUIT").await?;
    Ok(messages)
}

impl Pop3 {
    async fn command(&mut self, command: &str) -> anyhow::Result<()> {
        self.writer.write_all(format!("{command}\r\n").as_bytes()).await?;
        self.writer.flush().await?;
        self.expect_ok().await
    }

    async fn expect_ok(&mut self) -> anyhow::Result<()> {
        let line = self.reader.line().await?;
        ensure!(line.starts_with(b"+OK"), "unexpected POP3 reply {:?}", String::from_utf8_lossy(line));
        Ok(())
    }
}
