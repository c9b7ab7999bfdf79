//! Fixture for sharing tests: two users, each with an IMAP client, and an account for public folders.

use std::time::Duration;

use simulation::{World, WorldOptions};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::slots_fixture::until;
use crate::support::PASSWORD;

pub(crate) const PROXY: &str = "proxy-1";
/// The owner of the mailbox `Work`.
pub(crate) const ADA: &str = "ada@example.org";
/// The configured public account. It does not exist until a test creates it.
pub(crate) const PUBLIC: &str = "public@example.org";
/// The message that clients append.
pub(crate) const MESSAGE: &str = "Subject: one\r\n\r\ntext\r\n";

/// A minimal IMAP client.
pub(crate) struct ImapClient {
    stream: BufReader<DuplexStream>,
    tags: u32,
}

impl ImapClient {
    pub(crate) async fn log_in(world: &World, user: &str) -> Self {
        Self::log_in_with(world, user, PASSWORD).await
    }

    pub(crate) async fn log_in_with(world: &World, user: &str, password: &str) -> Self {
        let (stream, _) = world.proxies.connect(PROXY).expect("the node is running");
        let mut client = Self { stream: BufReader::new(stream), tags: 0 };
        assert!(client.line().await.starts_with("* OK "));
        client.ok(&format!("LOGIN {user} \"{password}\"")).await;
        client
    }

    pub(crate) async fn line(&mut self) -> String {
        let mut line = String::new();
        let read = self.stream.read_line(&mut line);
        let read = tokio::time::timeout(Duration::from_secs(300), read).await;
        read.expect("a response").expect("a connection");
        line.trim_end().to_owned()
    }

    /// Reads until a line has this prefix and suffix.
    pub(crate) async fn wait_for_line(&mut self, begin: &str, end: &str) {
        loop {
            let line = self.line().await;
            if line.starts_with(begin) && line.ends_with(end) {
                return;
            }
        }
    }

    pub(crate) async fn send(&mut self, text: &str) {
        self.stream.write_all(text.as_bytes()).await.expect("a connection");
    }

    /// Sends a command. Returns the untagged responses, and the tagged one without its tag.
    pub(crate) async fn ask(&mut self, command: &str) -> (Vec<String>, String) {
        self.tags += 1;
        let tag = format!("a{} ", self.tags);
        self.send(&format!("{tag}{command}\r\n")).await;
        let mut untagged = Vec::new();
        loop {
            let line = self.line().await;
            match line.strip_prefix(&tag) {
                Some(answer) => return (untagged, answer.to_owned()),
                None => untagged.push(line),
            }
        }
    }

    pub(crate) async fn ok(&mut self, command: &str) -> Vec<String> {
        let (untagged, answer) = self.ask(command).await;
        assert!(answer.starts_with("OK "), "{command}: {answer}");
        untagged
    }

    pub(crate) async fn refused(&mut self, command: &str, code: &str) {
        let (_, answer) = self.ask(command).await;
        let expected = format!("NO [{code}] ");
        assert!(answer.starts_with(&expected), "{command}: {answer}");
    }

    /// Appends one message per flag list, in a single command.
    pub(crate) async fn append(&mut self, mailbox: &str, flags: &[&str]) -> (Vec<String>, String) {
        let length = MESSAGE.len();
        let messages = flags.iter().map(|flags| format!(" ({flags}) {{{length}+}}\r\n{MESSAGE}"));
        let messages: String = messages.collect();
        self.ask(&format!("APPEND {mailbox}{messages}")).await
    }

    /// Returns the flags of messages without `\Recent`, which only the owner gets.
    pub(crate) async fn flags(&mut self, set: &str) -> Vec<String> {
        let fetched = self.ok(&format!("FETCH {set} (FLAGS)")).await;
        let flags = fetched.iter().filter_map(|line| {
            let (_, flags) = line.split_once(" FETCH (FLAGS (")?;
            flags.strip_suffix("))")
        });
        flags.map(|flags| flags.replace("\\Recent", "").trim_end().to_owned()).collect()
    }

    /// Returns how many messages a mailbox has.
    pub(crate) async fn count(&mut self, mailbox: &str) -> String {
        let status = self.ok(&format!("STATUS {mailbox} (MESSAGES)")).await;
        let count = status.first().and_then(|line| Some(line.rsplit_once("(MESSAGES ")?.1));
        count.expect("a count").trim_end_matches(')').to_owned()
    }
}

/// Ada and Bob, whose accounts are in different groups. Ada has a mailbox with one message, in which Bob has no rights
/// yet.
pub(crate) struct TwoUsers {
    pub(crate) world: World,
    pub(crate) ada: ImapClient,
    pub(crate) bob: ImapClient,
    /// Bob's address.
    pub(crate) user: String,
    /// The nodes' maintenance tasks.
    pub(crate) maintenance: JoinSet<()>,
}

/// Returns the name under which other users see a mailbox of Ada's.
pub(crate) fn adas(mailbox: &str) -> String {
    format!("\"Other Users/{ADA}/{mailbox}\"")
}

impl TwoUsers {
    pub(crate) async fn new(seed: u64) -> Self {
        let mut world = World::new(&WorldOptions { machines: 3, groups: 2, ..WorldOptions::single(seed) });
        world.boot_all().await.expect("the nodes boot");
        let mut maintenance = JoinSet::new();
        for running in world.names().iter().filter_map(|name| world.running(name)) {
            let stop = CancellationToken::new();
            maintenance.spawn(running.node.clone().maintain(world.router(), stop));
        }
        let ada = world.add_account(ADA, PASSWORD).await.expect("an account");
        let group = world.layout().slots().group_of(ada.slot());
        let mut number = 0;
        let user = loop {
            number += 1;
            let user = format!("bob-{number}@example.org");
            let account = world.add_account(&user, PASSWORD).await.expect("an account");
            if world.layout().slots().group_of(account.slot()) != group {
                break user;
            }
        };
        world.start_proxy_with(PROXY, Some(PUBLIC));
        let mut ada = ImapClient::log_in(&world, ADA).await;
        let bob = ImapClient::log_in(&world, &user).await;
        ada.ok("CREATE Work").await;
        let (_, appended) = ada.append("Work", &["\\Flagged"]).await;
        assert!(appended.starts_with("OK "), "{appended}");
        Self { world, ada, bob, user, maintenance }
    }

    /// Sets Bob's rights on a mailbox of Ada's.
    pub(crate) async fn grant(&mut self, mailbox: &str, rights: &str) {
        let command = format!("SETACL {mailbox} {} \"{rights}\"", self.user);
        self.ada.ok(&command).await;
    }

    /// Waits until Bob's list has mailboxes of Ada's, or no longer has any.
    pub(crate) async fn listed(&mut self, expected: bool) {
        let bob = &mut self.bob;
        until("LIST reflects the rights", async || {
            let list = bob.ok("LIST \"\" *").await;
            (list.iter().any(|line| line.contains(ADA)) == expected).then_some(())
        })
        .await;
    }
}
