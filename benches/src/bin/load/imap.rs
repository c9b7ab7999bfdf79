//! An IMAP client that counts responses instead of storing them.

use anyhow::{bail, ensure};
use memchr::memmem;
use tokio::io::{AsyncWriteExt, WriteHalf};

use crate::reader::{Reader, literal_length};
use crate::stream::Stream;

/// Counts of the responses to one command.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct ResponseCounts {
    /// Untagged FETCH responses.
    pub fetched: usize,
    /// Bytes inside literals.
    pub literal_bytes: usize,
    /// Untagged EXPUNGE responses, and the messages of VANISHED ones.
    pub expunged: usize,
    /// The last EXISTS.
    pub exists: Option<usize>,
    /// Numbers in untagged SEARCH responses.
    pub found: usize,
    /// Untagged LIST and LSUB responses.
    pub listed: usize,
    /// Untagged STATUS responses.
    pub statuses: usize,
    /// MESSAGES of the last STATUS.
    pub messages: Option<usize>,
    /// The text of the tagged OK.
    pub done: String,
}

pub struct Imap {
    reader: Reader,
    writer: WriteHalf<Stream>,
    next_tag: u32,
    /// LITERAL+ (RFC 7888): literals are non-synchronizing.
    literal_plus: bool,
    /// MULTIAPPEND (RFC 3502): one APPEND may carry several messages.
    multi_append: bool,
}

impl Imap {
    /// Reads the greeting.
    pub async fn read_greeting(stream: Stream) -> anyhow::Result<Self> {
        let (read, writer) = tokio::io::split(stream);
        let mut client =
            Self { reader: Reader::new(read), writer, next_tag: 0, literal_plus: false, multi_append: false };
        let greeting = client.reader.line().await?;
        ensure!(greeting.starts_with(b"* OK"), "unexpected greeting {:?}", text(greeting));
        Ok(client)
    }

    pub async fn login(&mut self, user: &str, password: &str) -> anyhow::Result<()> {
        self.command(&format!("LOGIN {} {}", quoted(user), quoted(password))).await?;
        Ok(())
    }

    /// Queries the server's capabilities and enables LITERAL+ and MULTIAPPEND if offered.
    pub async fn detect_capabilities(&mut self) -> anyhow::Result<()> {
        let tag = self.send("CAPABILITY").await?;
        loop {
            let line = self.reader.line().await?;
            if line.starts_with(b"* CAPABILITY") {
                self.literal_plus = memmem::find(line, b" LITERAL+").is_some();
                self.multi_append = memmem::find(line, b" MULTIAPPEND").is_some();
            } else if let Some(rest) = line.strip_prefix(tag.as_bytes()) {
                ensure!(rest.starts_with(b" OK"), "CAPABILITY: {:?}", text(line));
                return Ok(());
            }
        }
    }

    /// Sends a command without literals and reads everything up to its OK; NO and BAD are errors.
    pub async fn command(&mut self, command: &str) -> anyhow::Result<ResponseCounts> {
        let tag = self.send(command).await?;
        let mut counts = ResponseCounts::default();
        self.finish(&tag, command, &mut counts).await?;
        Ok(counts)
    }

    pub async fn select(&mut self, mailbox: &str) -> anyhow::Result<usize> {
        let counts = self.command(&format!("SELECT {}", quoted(mailbox))).await?;
        counts.exists.ok_or_else(|| anyhow::anyhow!("no EXISTS in the SELECT response"))
    }

    /// Returns the number of messages, or `None` if the mailbox does not exist.
    pub async fn messages(&mut self, mailbox: &str) -> anyhow::Result<Option<usize>> {
        let command = format!("STATUS {} (MESSAGES)", quoted(mailbox));
        match self.command(&command).await {
            Ok(counts) => Ok(counts.messages),
            Err(error) if error.is::<Refused>() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Creates an empty mailbox, deleting any existing one of that name.
    pub async fn recreate(&mut self, mailbox: &str) -> anyhow::Result<()> {
        if self.messages(mailbox).await?.is_some() {
            self.command(&format!("DELETE {}", quoted(mailbox))).await?;
        }
        self.command(&format!("CREATE {}", quoted(mailbox))).await?;
        Ok(())
    }

    /// Empties a mailbox, or creates it. Unlike a deleted mailbox, an expunged message does not return from Dovecot's replica.
    pub async fn clear(&mut self, mailbox: &str) -> anyhow::Result<()> {
        match self.messages(mailbox).await? {
            None => self.recreate(mailbox).await,
            Some(0) => Ok(()),
            Some(_) => {
                self.select(mailbox).await?;
                self.command("STORE 1:* +FLAGS.SILENT (\\Deleted)").await?;
                self.command("CLOSE").await.map(drop)
            }
        }
    }

    pub async fn append(&mut self, mailbox: &str, message: &[u8]) -> anyhow::Result<()> {
        let tag = self.tag();
        let plus = if self.literal_plus { "+" } else { "" };
        let mut start =
            format!("{tag} APPEND {} {{{}{plus}}}\r\n", quoted(mailbox), message.len()).into_bytes();
        if !self.literal_plus {
            self.write(&start).await?;
            self.read_continuation().await?;
            start.clear();
        }
        start.extend_from_slice(message);
        start.extend_from_slice(b"\r\n");
        self.write(&start).await?;
        self.finish(&tag, "APPEND", &mut ResponseCounts::default()).await
    }

    /// Returns whether an APPEND may carry several messages as non-synchronizing literals.
    pub fn supports_multi_append(&self) -> bool {
        self.multi_append && self.literal_plus
    }

    /// Appends `count` messages, up to `batch_size` per command. Uses MULTIAPPEND and pipelining where the server
    /// supports them.
    pub async fn fill(
        &mut self,
        mailbox: &str,
        count: usize,
        batch_size: usize,
        message: impl Fn(usize) -> Vec<u8>,
    ) -> anyhow::Result<()> {
        if !self.literal_plus {
            for number in 0..count {
                self.append(mailbox, &message(number)).await?;
            }
            return Ok(());
        }
        let batch_size = if self.multi_append { batch_size.max(1) } else { 1 };
        let commands = (0..count).step_by(batch_size).map(|first| {
            let mut command = format!("APPEND {}", quoted(mailbox)).into_bytes();
            for number in first..count.min(first + batch_size) {
                let body = message(number);
                command.extend_from_slice(format!(" {{{}+}}\r\n", body.len()).as_bytes());
                command.extend_from_slice(&body);
            }
            command
        });
        self.pipeline(commands).await
    }

    /// Pipelines the commands and returns once all have completed.
    pub async fn pipeline(&mut self, commands: impl ExactSizeIterator<Item = Vec<u8>>) -> anyhow::Result<()> {
        let count = commands.len();
        let (reader, writer) = (&mut self.reader, &mut self.writer);
        let send = async {
            for (number, command) in commands.enumerate() {
                let tag = format!("p{number} ");
                let line = [tag.as_bytes(), &command, b"\r\n"].concat();
                writer.write_all(&line).await?;
            }
            writer.flush().await?;
            anyhow::Ok(())
        };
        let receive = async {
            let mut done = 0;
            while done < count {
                let line = reader.line().await?;
                if line.starts_with(b"p") {
                    ensure!(
                        memmem::find(line, b" OK ").is_some(),
                        "a pipelined command failed: {:?}",
                        text(line)
                    );
                    done += 1;
                }
            }
            anyhow::Ok(())
        };
        tokio::try_join!(send, receive)?;
        Ok(())
    }

    /// Starts IDLE (RFC 2177) and waits for the continuation request.
    pub async fn idle(&mut self) -> anyhow::Result<()> {
        self.send("IDLE").await?;
        self.read_continuation().await?;
        self.reader.release();
        Ok(())
    }

    /// In IDLE or with NOTIFY, reads until the server reports at least `count` messages, and returns the reported
    /// number.
    pub async fn wait_for_messages(&mut self, count: usize) -> anyhow::Result<usize> {
        loop {
            let mut counts = ResponseCounts::default();
            counts.count(self.reader.line().await?);
            // IDLE reports with EXISTS, NOTIFY with the STATUS of an unselected mailbox.
            let reported = counts.exists.or(counts.messages).unwrap_or_default();
            if reported >= count {
                return Ok(reported);
            }
        }
    }

    pub async fn logout(mut self) -> anyhow::Result<()> {
        self.command("LOGOUT").await?;
        Ok(())
    }

    fn tag(&mut self) -> String {
        self.next_tag += 1;
        format!("a{}", self.next_tag)
    }

    async fn send(&mut self, command: &str) -> anyhow::Result<String> {
        let tag = self.tag();
        self.write(format!("{tag} {command}\r\n").as_bytes()).await?;
        Ok(tag)
    }

    async fn write(&mut self, bytes: &[u8]) -> anyhow::Result<()> {
        self.writer.write_all(bytes).await?;
        self.writer.flush().await?;
        Ok(())
    }

    /// Reads up to a continuation request.
    async fn read_continuation(&mut self) -> anyhow::Result<()> {
        loop {
            let line = self.reader.line().await?;
            match line.first() {
                Some(b'+') => return Ok(()),
                Some(b'*') => {}
                _ => bail!("expected a continuation request, got {:?}", text(line)),
            }
        }
    }

    async fn finish(&mut self, tag: &str, command: &str, counts: &mut ResponseCounts) -> anyhow::Result<()> {
        loop {
            let line = self.reader.line().await?;
            if let Some(rest) = line.strip_prefix(tag.as_bytes()).and_then(|rest| rest.strip_prefix(b" ")) {
                let rest = text(rest);
                if !rest.starts_with("OK") {
                    let verb = command.split(' ').next().unwrap_or_default().to_owned();
                    return Err(Refused { verb, response: rest }.into());
                }
                counts.done = rest;
                return Ok(());
            }
            counts.count(line);
            let mut literal = literal_length(line);
            while let Some(length) = literal {
                counts.literal_bytes += length;
                self.reader.skip(length).await?;
                literal = literal_length(self.reader.line().await?);
            }
        }
    }
}

/// A NO or BAD response.
#[derive(Debug)]
pub struct Refused {
    verb: String,
    response: String,
}

impl std::fmt::Display for Refused {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{} failed: {}", self.verb, self.response)
    }
}

impl std::error::Error for Refused {}

impl ResponseCounts {
    fn count(&mut self, line: &[u8]) {
        let Some(rest) = line.strip_prefix(b"* ") else {
            return;
        };
        let word_end = memchr::memchr(b' ', rest).unwrap_or(rest.len());
        let (first, rest) = rest.split_at(word_end);
        let rest = rest.strip_prefix(b" ").unwrap_or(rest);
        match (number(first), first) {
            (Some(_), _) if rest.starts_with(b"FETCH ") => self.fetched += 1,
            (Some(_), _) if rest == b"EXPUNGE" => self.expunged += 1,
            (Some(count), _) if rest == b"EXISTS" => self.exists = Some(count),
            (None, b"SEARCH" | b"SORT") => {
                let numbers = rest.split(|byte| *byte == b' ');
                self.found += numbers.filter(|word| number(word).is_some()).count();
            }
            (None, b"THREAD") => {
                let numbers = rest.split(|byte| !byte.is_ascii_digit());
                self.found += numbers.filter(|word| !word.is_empty()).count();
            }
            (None, b"LIST" | b"LSUB") => self.listed += 1,
            (None, b"STATUS") => {
                self.statuses += 1;
                self.messages = after(rest, b"MESSAGES ");
            }
            _ => {}
        }
    }
}

fn number(word: &[u8]) -> Option<usize> {
    let first = word.first()?;
    if !first.is_ascii_digit() {
        return None;
    }
    std::str::from_utf8(word).ok()?.parse().ok()
}

fn after(line: &[u8], word: &[u8]) -> Option<usize> {
    let at = memmem::find(line, word)? + word.len();
    let rest = line.get(at..)?;
    let end = rest.iter().position(|byte| !byte.is_ascii_digit()).unwrap_or(rest.len());
    number(rest.get(..end)?)
}

fn text(line: &[u8]) -> String {
    String::from_utf8_lossy(line).into_owned()
}

fn quoted(word: &str) -> String {
    format!("\"{}\"", word.replace('\\', "\\\\").replace('"', "\\\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_are_counted() {
        let mut counts = ResponseCounts::default();
        for line in [
            "* 3 FETCH (FLAGS ())",
            "* 4 FETCH (BODY[] {12}",
            "* 17 EXISTS",
            "* 2 EXPUNGE",
            "* SEARCH 1 2 30",
            "* SORT 30 2",
            "* THREAD (2)((3 14)(5))",
            "* LIST (\\HasNoChildren) \"/\" INBOX",
            "* LSUB () \"/\" INBOX",
            "* STATUS \"a MESSAGES\" (MESSAGES 8 UNSEEN 2)",
            "* OK [UIDNEXT 5] next",
        ] {
            counts.count(line.as_bytes());
        }
        let expected = ResponseCounts {
            fetched: 2,
            expunged: 1,
            exists: Some(17),
            found: 9,
            listed: 2,
            statuses: 1,
            messages: Some(8),
            ..ResponseCounts::default()
        };
        assert_eq!(counts, expected);
    }
}
