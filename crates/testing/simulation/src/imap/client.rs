//! An IMAP client that issues random commands sequentially through any available proxy.

use std::time::Duration;

use super::connection::{CommandResult, Connection, ConnectionLost};
use super::facts::{MessageLocation, Token};
use super::wire::Response;
use super::{MAILBOXES, MailAccount};
use crate::pace::Pace;
use crate::random::Random;

/// Delay before reconnecting.
const RECONNECT_PAUSE: Duration = Duration::from_millis(300);
/// A few messages are larger than one upload chunk.
const LARGE_BYTES: u64 = 150_000;
const USUAL_BYTES_MAX: u64 = 3000;
/// The fetch item that identifies a message.
const HEADER: &str = "BODY.PEEK[HEADER.FIELDS (X-Chk)]";

/// An IMAP client.
pub(crate) struct ImapClient {
    account: MailAccount,
    name: String,
    random: Random,
    connection: Option<Connection>,
    mailbox: &'static str,
    sent: u32,
}

impl ImapClient {
    pub(crate) fn new(account: MailAccount, name: String, random: Random) -> Self {
        Self { account, name, random, connection: None, mailbox: "INBOX", sent: 0 }
    }

    /// Runs the given number of commands at this pace.
    pub(crate) async fn run(mut self, commands: u32, pace: Pace) {
        for _ in 0..commands {
            pace.pause(&mut self.random).await;
            let Some(mut connection) = self.connected().await else {
                tokio::time::sleep(RECONNECT_PAUSE).await;
                continue;
            };
            if self.act(&mut connection).await.is_ok() {
                self.connection = Some(connection);
            }
        }
        if let Some(mut connection) = self.connection.take() {
            // The response to LOGOUT does not matter.
            drop(connection.command("LOGOUT").await);
        }
    }

    async fn connected(&mut self) -> Option<Connection> {
        if let Some(connection) = self.connection.take() {
            return Some(connection);
        }
        let proxy = self.random.pick(&self.account.proxy_names).cloned()?;
        let mut connection = self.account.log_in(&proxy, &self.name).await?;
        self.select(&mut connection).await.ok()?;
        Some(connection)
    }

    async fn act(&mut self, connection: &mut Connection) -> Result<(), ConnectionLost> {
        self.account.history.lock().imap_command();
        match self.random.below(100) {
            0..30 => self.append(connection).await,
            30..42 => self.fetch(connection).await,
            42..52 => connection.command("NOOP").await.map(drop),
            52..62 => self.store(connection).await,
            62..68 => self.expunge(connection).await,
            68..76 => self.transfer(connection, "UID MOVE").await,
            76..82 => self.transfer(connection, "UID COPY").await,
            82..88 => {
                self.mailbox = self.random.pick(&MAILBOXES).copied().unwrap_or("INBOX");
                self.select(connection).await
            }
            88..94 => self.status(connection).await,
            _ => {
                let time = Duration::from_millis(self.random.below(1500));
                connection.idle(time, |_| ()).await
            }
        }
    }

    /// Selects a mailbox, creating it if necessary, and fetches the UID and token of every message.
    async fn select(&mut self, connection: &mut Connection) -> Result<(), ConnectionLost> {
        let mut selected = connection.select(self.mailbox).await?;
        if selected.status.text.starts_with("NO [NONEXISTENT]") {
            connection.command(&format!("CREATE {}", self.mailbox)).await?;
            selected = connection.select(self.mailbox).await?;
        }
        if !selected.is_ok() {
            // The proxy timed out; another one may have better connectivity.
            return Err(ConnectionLost);
        }
        if let Some(validity) = connection.view.uid_validity {
            let same = self.account.facts.lock().uid_validity(self.mailbox, validity);
            connection.require(same);
        }
        let exists = connection.view.exists();
        if exists == 0 {
            return Ok(());
        }
        let fetched = connection.command(&format!("FETCH 1:* (UID {HEADER})")).await?;
        if fetched.is_ok() && !fetched.status.text.contains("EXPUNGEISSUED") {
            let unknown_uids = connection.view.unknown_uids(exists);
            if unknown_uids > 0 {
                connection.violation(&format!("{unknown_uids} of {exists} messages were not fetched"));
            }
        }
        self.record_tokens(connection, &fetched);
        Ok(())
    }

    fn location(&self, connection: &Connection, uid: u32) -> MessageLocation {
        MessageLocation {
            mailbox: self.mailbox,
            uid_validity: connection.view.uid_validity.unwrap_or_default(),
            uid,
        }
    }

    /// Records the UIDs and tokens in the responses.
    fn record_tokens(&self, connection: &Connection, result: &CommandResult) {
        for response in &result.untagged {
            let (Some(uid), Some(token)) = (response.number_after("UID"), token_of(response)) else {
                continue;
            };
            let location = self.location(connection, uid);
            let observed = self.account.facts.lock().observed(location, &token);
            connection.require(observed);
        }
    }

    /// Returns some messages with known tokens, as locations and as a UID set.
    fn pick_messages(&mut self, connection: &Connection) -> Option<(Vec<MessageLocation>, String)> {
        let known = connection.view.known();
        let mut locations = Vec::new();
        for _ in 0..=self.random.below(3) {
            let uid = *self.random.pick(&known)?;
            let location = self.location(connection, uid);
            let is_known = self.account.facts.lock().token_at(&location).is_some();
            if is_known && !locations.contains(&location) {
                locations.push(location);
            }
        }
        let uids: Vec<String> = locations.iter().map(|location| location.uid.to_string()).collect();
        (!uids.is_empty()).then(|| (locations, uids.join(",")))
    }

    fn message(&mut self) -> (Token, Vec<u8>) {
        self.sent += 1;
        let token = format!("{}-{}-{:x}", self.name, self.sent, self.random.draw());
        let length = match self.random.below(100) {
            0..2 => LARGE_BYTES,
            _ => self.random.below(USUAL_BYTES_MAX),
        };
        let mut noise = vec![0; usize::try_from(length).unwrap_or(0)];
        self.random.fill(&mut noise);
        let mut bytes = format!("X-Chk: {token}\r\nSubject: {}\r\n\r\n", self.sent).into_bytes();
        bytes.extend(noise.iter().map(|byte| b' ' + byte % 90));
        (token, bytes)
    }

    async fn append(&mut self, connection: &mut Connection) -> Result<(), ConnectionLost> {
        let (token, bytes) = self.message();
        self.account.facts.lock().sending(&token, &bytes);
        let result = connection.append(self.mailbox, &bytes).await?;
        if result.is_unknown() {
            self.account.history.lock().imap_unknown();
            return Ok(());
        }
        if !result.is_ok() {
            self.account.facts.lock().refused(&token);
            return Ok(());
        }
        let location = result.with_code("APPENDUID").and_then(|response| {
            let mut words = response.text.split_once("[APPENDUID ")?.1.split([' ', ']']);
            Some(MessageLocation {
                mailbox: self.mailbox,
                uid_validity: words.next()?.parse().ok()?,
                uid: words.next()?.parse().ok()?,
            })
        });
        let Some(location) = location else {
            connection.violation("the APPEND response has no APPENDUID");
            return Ok(());
        };
        let recorded = self.account.facts.lock().acknowledged(&token, location);
        connection.require(recorded);
        Ok(())
    }

    /// Fetches whole messages.
    async fn fetch(&mut self, connection: &mut Connection) -> Result<(), ConnectionLost> {
        let Some((_, uids)) = self.pick_messages(connection) else {
            return connection.command("NOOP").await.map(drop);
        };
        let fetched = connection.command(&format!("UID FETCH {uids} (UID RFC822.SIZE BODY.PEEK[])")).await?;
        self.record_tokens(connection, &fetched);
        for response in &fetched.untagged {
            check_content(&self.account, connection, response);
        }
        Ok(())
    }

    async fn store(&mut self, connection: &mut Connection) -> Result<(), ConnectionLost> {
        let Some((locations, uids)) = self.pick_messages(connection) else {
            return Ok(());
        };
        let flag = match self.random.below(100) {
            0..40 => "\\Deleted",
            40..70 => "\\Seen",
            _ => "\\Flagged",
        };
        if flag == "\\Deleted" {
            self.account.facts.lock().may_be_removed(&locations);
        }
        let sign = if self.random.chance(70) { '+' } else { '-' };
        let command = format!("UID STORE {uids} {sign}FLAGS ({flag})");
        connection.command(&command).await.map(drop)
    }

    async fn expunge(&mut self, connection: &mut Connection) -> Result<(), ConnectionLost> {
        let command = match self.pick_messages(connection) {
            Some((_, uids)) if self.random.chance(50) => format!("UID EXPUNGE {uids}"),
            _ => "EXPUNGE".to_owned(),
        };
        connection.command(&command).await.map(drop)
    }

    async fn transfer(&mut self, connection: &mut Connection, verb: &str) -> Result<(), ConnectionLost> {
        let Some((locations, uids)) = self.pick_messages(connection) else {
            return Ok(());
        };
        let target = self.random.pick(&MAILBOXES).copied().unwrap_or("INBOX");
        let copies = verb == "UID COPY";
        if copies {
            self.account.facts.lock().copying(&locations);
        }
        let result = connection.command(&format!("{verb} {uids} {target}")).await?;
        if result.is_unknown() {
            self.account.history.lock().imap_unknown();
            return Ok(());
        }
        let copied = result.is_ok().then(|| copied(&result)).flatten();
        let (validity, pairs) = copied.unwrap_or_default();
        let done: Vec<u32> = pairs.iter().map(|(from, _)| *from).collect();
        if copies {
            let not: Vec<MessageLocation> =
                locations.into_iter().filter(|at| !done.contains(&at.uid)).collect();
            self.account.facts.lock().not_copied(&not);
        }
        for (from, uid) in pairs {
            let from = self.location(connection, from);
            let to = MessageLocation { mailbox: target, uid_validity: validity, uid };
            let mut facts = self.account.facts.lock();
            let Some(token) = facts.token_at(&from) else {
                continue;
            };
            let recorded = if copies { facts.acknowledged(&token, to) } else { facts.observed(to, &token) };
            drop(facts);
            connection.require(recorded);
        }
        Ok(())
    }

    /// Checks that STATUS reflects everything acknowledged to any client before it (docs/internals/invariants.md, 27).
    async fn status(&mut self, connection: &mut Connection) -> Result<(), ConnectionLost> {
        let mailbox = self.random.pick(&MAILBOXES).copied().unwrap_or("INBOX");
        let highest = self.account.facts.lock().highest(mailbox);
        let result = connection.command(&format!("STATUS {mailbox} (UIDNEXT UIDVALIDITY MESSAGES)")).await?;
        let status = result.untagged.iter().find(|said| said.text.starts_with("* STATUS"));
        if let Some(next) =
            status.and_then(|status| status.number_after("UIDNEXT")).filter(|next| *next <= highest)
        {
            connection.violation(&format!("UIDNEXT of {mailbox} is {next} after UID {highest} was assigned"));
        }
        Ok(())
    }
}

/// Extracts the token from a fetched header or message.
pub(super) fn token_of(response: &Response) -> Option<Token> {
    let bytes = response.literals.first()?;
    let line = bytes.split(|byte| *byte == b'\r').next()?;
    let text = std::str::from_utf8(line).ok()?;
    text.strip_prefix("X-Chk: ").map(str::to_owned)
}

/// Verifies a message that was fetched in full.
pub(super) fn check_content(account: &MailAccount, connection: &Connection, response: &Response) {
    let (Some(bytes), Some(token)) = (response.literals.first(), token_of(response)) else {
        return;
    };
    account.history.lock().imap_content();
    let same = account.facts.lock().content(&token, bytes);
    connection.require(same);
    let size = response.number_after("RFC822.SIZE");
    if size.is_some_and(|size| size as usize != bytes.len()) {
        connection.violation(&format!("{token} has {} bytes but RFC822.SIZE {size:?}", bytes.len()));
    }
}

/// Parses COPYUID into the target's UIDVALIDITY and pairs of source and target UIDs (RFC 4315 §3).
fn copied(result: &CommandResult) -> Option<(u32, Vec<(u32, u32)>)> {
    let text = &result.with_code("COPYUID")?.text;
    let (_, rest) = text.split_once("[COPYUID ")?;
    let mut words = rest.split([' ', ']']);
    let validity = words.next()?.parse().ok()?;
    let (from, to) = (uids(words.next()?)?, uids(words.next()?)?);
    Some((validity, from.into_iter().zip(to).collect()))
}

fn uids(set: &str) -> Option<Vec<u32>> {
    let mut uids = Vec::new();
    for range in set.split(',') {
        let (first, last) = range.split_once(':').unwrap_or((range, range));
        let (first, last): (u32, u32) = (first.parse().ok()?, last.parse().ok()?);
        uids.extend(first..=last);
    }
    Some(uids)
}
