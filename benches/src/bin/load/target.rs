//! The server under test and the mailboxes that rows run against.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;

use crate::arguments::Arguments;
use crate::imap::Imap;
use crate::lmtp::Lmtp;
use crate::message::{Topic, message_about, mixed_bytes, tangled};
use crate::processes::Processes;
use crate::stream;

/// Larger mailboxes are filled by copying a mailbox of this size, which takes only seconds.
const APPENDED_MAX: usize = 10_000;
/// Messages per APPEND when a mailbox cannot be filled by copying; 100,000 messages then take a minute or two.
pub const MESSAGES_PER_APPEND: usize = 100;
const RESTART_TIMEOUT: Duration = Duration::from_secs(60);

/// What a mailbox is filled with before a benchmark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Contents {
    /// Generated messages, repeated by COPY in large mailboxes.
    Copies,
    /// Distinct messages.
    Distinct,
    /// Messages that form one deep thread.
    Tangled,
}

/// Cheap to clone: every worker has its own.
#[derive(Clone)]
pub struct Target {
    pub arguments: Arc<Arguments>,
    pub processes: Processes,
    tls: Option<TlsConnector>,
}

impl Target {
    pub fn new(arguments: Arguments) -> anyhow::Result<Self> {
        let tls = arguments.tls.then(|| stream::connector(arguments.cafile.as_deref()));
        Ok(Self {
            tls: tls.transpose()?,
            processes: Processes::new(arguments.pids.clone()),
            arguments: Arc::new(arguments),
        })
    }

    /// Returns the login name of connection `number`.
    pub fn user(&self, number: usize) -> String {
        let account = number % self.arguments.accounts.max(1);
        self.arguments.user.replace("{}", &account.to_string())
    }

    pub fn recipient(&self, number: usize) -> String {
        let account = number % self.arguments.accounts.max(1);
        match &self.arguments.recipient {
            Some(pattern) => pattern.replace("{}", &account.to_string()),
            None => self.user(number),
        }
    }

    /// Connects as connection `number`, which selects the port.
    pub async fn connect(&self, number: usize) -> anyhow::Result<Imap> {
        let Arguments { host, ports, .. } = &*self.arguments;
        let port = round_robin(ports, number)?;
        Imap::read_greeting(stream::connect(host, port, self.tls.as_ref()).await?).await
    }

    /// Logs in to the account of connection `number`.
    pub async fn session(&self, number: usize) -> anyhow::Result<Imap> {
        self.session_as(number, number).await
    }

    /// Connects as connection `number`, but logs in to the account of connection `other`.
    pub async fn session_as(&self, number: usize, other: usize) -> anyhow::Result<Imap> {
        let mut client = self.connect(number).await?;
        client.login(&self.user(other), &self.arguments.password).await?;
        client.detect_capabilities().await?;
        Ok(client)
    }

    pub async fn lmtp(&self, number: usize) -> anyhow::Result<Lmtp> {
        let port = round_robin(&self.arguments.lmtp_ports, number)?;
        Lmtp::read_greeting(stream::connect(&self.arguments.host, port, None).await?).await
    }

    pub async fn pop3(&self, number: usize) -> anyhow::Result<stream::Stream> {
        let port = round_robin(&self.arguments.pop3_ports, number)?;
        stream::connect(&self.arguments.host, port, self.tls.as_ref()).await
    }

    pub fn message(&self, number: usize) -> Vec<u8> {
        self.message_about(Topic::default(), number)
    }

    pub fn message_about(&self, topic: Topic, number: usize) -> Vec<u8> {
        message_about(topic, (self.arguments.seed, number), self.message_bytes(number))
    }

    pub fn message_bytes(&self, number: usize) -> usize {
        if self.arguments.size_mix { mixed_bytes(number) } else { self.arguments.message_bytes }
    }

    /// Returns the name of a mailbox of the first account with `count` messages, reusing an existing one.
    pub async fn filled(&self, count: usize) -> anyhow::Result<String> {
        self.filled_with(Contents::Copies, count).await
    }

    /// Like `filled`, with the given contents.
    pub async fn filled_with(&self, contents: Contents, count: usize) -> anyhow::Result<String> {
        // A mailbox this small has no copies anyway, and can be shared with other rows.
        let contents = match contents {
            Contents::Distinct if count <= APPENDED_MAX => Contents::Copies,
            Contents::Copies | Contents::Distinct | Contents::Tangled => contents,
        };
        let name = self.name_of(contents, count);
        if self.arguments.prepared {
            return Ok(name);
        }
        let mut client = self.session(0).await?;
        if client.messages(&name).await? != Some(count) {
            client.recreate(&name).await?;
            match contents {
                Contents::Copies if count > APPENDED_MAX => {
                    self.fill_with_copies(&mut client, &name, count).await?;
                }
                Contents::Copies | Contents::Distinct => {
                    self.fill(&mut client, &name, count, MESSAGES_PER_APPEND).await?
                }
                Contents::Tangled => {
                    client.fill(&name, count, MESSAGES_PER_APPEND, tangled).await?;
                    expect_full(&mut client, &name, count).await?;
                }
            }
        }
        client.logout().await?;
        Ok(name)
    }

    fn name_of(&self, contents: Contents, count: usize) -> String {
        let (seed, message_bytes) = (self.arguments.seed, self.message_bytes(0));
        let kind = match contents {
            Contents::Copies => "",
            Contents::Distinct => "-distinct",
            Contents::Tangled => "-tangled",
        };
        format!("load-{count}-{message_bytes}-{seed}{kind}")
    }

    async fn fill_with_copies(&self, client: &mut Imap, mailbox: &str, count: usize) -> anyhow::Result<()> {
        let original = Box::pin(self.filled(APPENDED_MAX)).await?;
        client.select(&original).await?;
        for start in (0..count).step_by(APPENDED_MAX) {
            let last = APPENDED_MAX.min(count - start);
            client.command(&format!("COPY 1:{last} {mailbox}")).await?;
        }
        expect_full(client, mailbox, count).await
    }

    /// Returns message `number` (zero-based) of a mailbox filled by [`Target::filled`].
    pub fn message_in_filled(&self, number: usize) -> Vec<u8> {
        self.message(number % APPENDED_MAX)
    }

    /// Fills an empty mailbox, with up to `batch_size` messages per command, and verifies the count.
    pub async fn fill(
        &self,
        client: &mut Imap,
        mailbox: &str,
        count: usize,
        batch_size: usize,
    ) -> anyhow::Result<()> {
        let message = |number| self.message(number);
        client.fill(mailbox, count, batch_size, message).await?;
        expect_full(client, mailbox, count).await
    }

    /// Runs the `--before-first` command, if any, and waits for the server to come back.
    pub async fn make_cold(&self) -> anyhow::Result<()> {
        let Some(command) = &self.arguments.before_first else {
            return Ok(());
        };
        let status = tokio::process::Command::new("sh").arg("-c").arg(command).status().await?;
        ensure!(status.success(), "`{command}` failed: {status}");
        timeout(RESTART_TIMEOUT, async {
            while self.session(0).await.is_err() {
                sleep(Duration::from_millis(50)).await;
            }
        })
        .await
        .context("the server did not come back")
    }
}

async fn expect_full(client: &mut Imap, mailbox: &str, count: usize) -> anyhow::Result<()> {
    let there = client.messages(mailbox).await?;
    ensure!(there == Some(count), "expected {count} messages in the mailbox, found {there:?}");
    Ok(())
}

fn round_robin(ports: &[u16], number: usize) -> anyhow::Result<u16> {
    let port = ports.get(number % ports.len().max(1));
    port.copied().context("no port was given")
}
