//! A remote IMAP account as the target of an export. The remote server assigns its own UIDs.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use imap_wire::mutf7;
use imap_wire::types::DateTime;
use mailstore::flags::NamedFlags;
use mailstore::import::ImportedMailbox;
use mailstore::name::{MailboxName, SEPARATOR};
use mailstore::ports::{AccountExtras, MessageWithContent};
use mailstore::{Uid, UidSet};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::error::ImportError;
use crate::flags::names;
use crate::imap::command::Command;
use crate::imap::connection::{Completion, Connection};
use crate::imap::fetched::Fetched;
use crate::imap::listing::{Listed, Namespaces};
use crate::imap::login::Login;
use crate::imap::pool::Pool;
use crate::imap::response::Value;
use crate::message::with_crlf;
use crate::names::numbered;
use crate::report::Finding;
use crate::server::Server;
use crate::source::{Alteration, FoundMailbox, SourceCounters};
use crate::state::State;
use crate::target::{Added, Mode, Outcome, Target, Writer, unsupported};

/// A remote IMAP account. The state file records which messages were sent, since remote UIDs are unrelated to local
/// ones.
#[derive(Debug)]
pub struct ImapTarget {
    pool: Arc<Pool>,
    state: State,
    namespace: OnceCell<PersonalNamespace>,
    /// The names of all mailboxes of this run.
    names: Mutex<BTreeSet<String>>,
}

/// The server's personal namespace prefix and hierarchy delimiter.
#[derive(Debug)]
struct PersonalNamespace {
    prefix: Vec<u8>,
    delimiter: Option<u8>,
}

impl ImapTarget {
    /// Creates a target for the account that `login` authenticates to.
    #[must_use]
    pub fn new(server: Server, login: Login, state: State) -> Self {
        Self {
            pool: Arc::new(Pool::new(server, login)),
            state,
            namespace: OnceCell::new(),
            names: Mutex::default(),
        }
    }

    /// Returns the encoded remote name of a mailbox, and a finding if it had to be renamed.
    async fn remote_name(
        &self,
        connection: &mut Connection,
        name: &MailboxName,
    ) -> Result<(Vec<u8>, Option<Finding>), ImportError> {
        if name.is_inbox() {
            return Ok((b"INBOX".to_vec(), None));
        }
        let namespace = self.namespace.get_or_try_init(|| PersonalNamespace::query(connection)).await?;
        let delimiter = namespace.delimiter.map_or(SEPARATOR, char::from);
        let alias = self.alias(name, delimiter)?;
        let why = if delimiter != SEPARATOR && name.as_str().contains(delimiter) {
            format!("`{delimiter}` separates levels at the target")
        } else {
            "another mailbox was exported under its name".to_owned()
        };
        let finding =
            (alias != name.as_str()).then(|| Finding::changed(name, format!("exported as {alias}: {why}")));
        let encoded = mutf7::encode(&alias.replace(SEPARATOR, &delimiter.to_string()));
        Ok(([namespace.prefix.as_slice(), encoded.as_bytes()].concat(), finding))
    }

    /// Returns a name without the server's delimiter that no other exported mailbox has or had. Later runs reuse it.
    fn alias(&self, name: &MailboxName, delimiter: char) -> Result<String, ImportError> {
        // The lock also keeps two mailboxes from choosing the same name at once.
        let own_names = self.names.lock();
        if let Some(alias) = self.state.alias(name.as_str()) {
            return Ok(alias);
        }
        let levels: Vec<_> =
            name.as_str().split(SEPARATOR).map(|level| level.replace(delimiter, "_")).collect();
        let is_free = |alias: &String| {
            !self.state.has_alias(alias) && (alias == name.as_str() || !own_names.contains(alias))
        };
        let alias = numbered(&levels.join(&SEPARATOR.to_string())).find(is_free);
        let alias = alias.ok_or(ImportError::InvalidName)?;
        self.state.set_alias(name.as_str(), &alias)?;
        Ok(alias)
    }
}

impl PersonalNamespace {
    async fn query(connection: &mut Connection) -> Result<Self, ImportError> {
        let response = connection.run(Command::new("LIST").words("\"\" \"\"")).await?;
        let delimiter = response.named("LIST").find_map(|values| Listed::of(values)?.delimiter);
        let mut prefix = Vec::new();
        if connection.offers("NAMESPACE") {
            let response = connection.run(Command::new("NAMESPACE")).await?;
            let namespaces = response.named("NAMESPACE").next().map(Namespaces::of).unwrap_or_default();
            prefix.extend_from_slice(namespaces.prefix());
        }
        Ok(Self { prefix, delimiter })
    }
}

/// Builds the APPEND command for a message.
fn append(mailbox: &[u8], message: &MessageWithContent, flags: &NamedFlags) -> Command {
    let flags: Vec<&str> = names(flags).collect();
    let date = message.internal_date;
    let date = DateTime::from_unix_seconds(date.seconds, date.zone_minutes).map(|date| {
        let mut text = Vec::new();
        date.encode(&mut text);
        String::from_utf8_lossy(&text).into_owned()
    });
    let command = Command::new("APPEND").string(mailbox).words(&format!("({})", flags.join(" ")));
    let command = match date {
        Some(date) => command.words(&date),
        None => command,
    };
    command.literal(message.content.clone())
}

/// Appends a message, retrying without keywords if it is refused. Returns the response and the dropped keywords.
async fn append_one(
    connection: &mut Connection,
    mailbox: &[u8],
    message: &MessageWithContent,
) -> Result<(Completion, Vec<Alteration>), ImportError> {
    let keywords = &message.flags.keywords;
    match connection.run(append(mailbox, message, &message.flags)).await {
        Err(error @ ImportError::Refused { .. }) if !error.is_retryable() && !keywords.is_empty() => {}
        appended => return appended.map(|response| (response, Vec::new())),
    }
    let flags = NamedFlags { keywords: Vec::new(), ..message.flags.clone() };
    let response = connection.run(append(mailbox, message, &flags)).await?;
    let dropped = keywords.iter();
    let dropped = dropped.map(|keyword| Alteration::flag_dropped(keyword.as_str(), "the server refused it"));
    Ok((response, dropped.collect()))
}

#[async_trait]
impl Target for ImapTarget {
    async fn prepare(&self, mailboxes: &[FoundMailbox], _: Mode) -> Result<Vec<Finding>, ImportError> {
        *self.names.lock() = mailboxes.iter().map(|found| found.name.to_string()).collect();
        Ok(Vec::new())
    }

    async fn open(&self, mailbox: &ImportedMailbox, mode: Mode) -> Result<Box<dyn Writer>, ImportError> {
        let mut connection = self.pool.take().await?;
        let (name, renamed) = self.remote_name(&mut connection, &mailbox.name).await?;
        let commands = [("CREATE", !mailbox.name.is_inbox()), ("SUBSCRIBE", mailbox.subscribed)];
        for (command, _) in commands.into_iter().filter(|(_, is_wanted)| *is_wanted && mode == Mode::Write) {
            match connection.run(Command::new(command).string(&name)).await {
                // The mailbox did not exist, so anything sent earlier was deleted with it.
                Ok(_) if command == "CREATE" => self.state.forget_sent(&mailbox.name)?,
                // Either the mailbox exists already, or appending to it will fail.
                Ok(_) | Err(ImportError::Refused { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        self.pool.keep(connection);
        Ok(Box::new(ImapWriter {
            pool: Arc::clone(&self.pool),
            state: self.state.clone(),
            present: self.state.sent(&mailbox.name, mailbox.uid_validity)?,
            renamed,
            uid_floor: 1,
            mailbox: mailbox.clone(),
            name,
            mode,
        }))
    }

    async fn extras(&self, extras: AccountExtras, _: Mode) -> Result<Vec<Finding>, ImportError> {
        Ok(unsupported(&extras, "an export by IMAP copies only messages"))
    }
}

/// An open remote mailbox.
struct ImapWriter {
    pool: Arc<Pool>,
    state: State,
    mailbox: ImportedMailbox,
    present: UidSet,
    /// The finding to report if the mailbox had to be renamed.
    renamed: Option<Finding>,
    /// The encoded remote name.
    name: Vec<u8>,
    /// The lowest remote UID that the next message can get.
    uid_floor: u32,
    mode: Mode,
}

impl ImapWriter {
    /// Returns whether the server has stored a message whose APPEND was not confirmed. A refused search counts as not
    /// stored.
    async fn has_arrived(&self, message: &MessageWithContent, floor: u32) -> Result<bool, ImportError> {
        // The connection is not reused: some servers refuse to append to a mailbox that is open read-only.
        let mut connection = self.pool.take().await?;
        let wanted = with_crlf(message.content.to_vec());
        let larger = message.content.len().saturating_sub(1);
        let smaller = wanted.len() + 1;
        let search = async {
            connection.run(Command::new("EXAMINE").string(&self.name)).await?;
            let keys = format!("UID {floor}:* LARGER {larger} SMALLER {smaller}");
            let response = connection.run(Command::new("UID SEARCH").words(&keys)).await?;
            let uids = response.named("SEARCH").flatten().filter_map(Value::number);
            // `n:*` includes the last message even if its UID is lower (RFC 9051 §6.4.9).
            let uids: BTreeSet<u64> = uids.filter(|uid| *uid >= u64::from(floor)).collect();
            for uid in uids.into_iter().rev() {
                let fetch = Command::new("UID FETCH").words(&format!("{uid} (BODY.PEEK[])"));
                let response = connection.run(fetch).await?;
                let mut contents = response.values.iter().filter_map(|values| Fetched::of(values)?.bytes);
                if contents.any(|content| content == wanted || content == message.content) {
                    return Ok(true);
                }
            }
            Ok(false)
        };
        match search.await {
            Err(error @ ImportError::Refused { .. }) if !error.is_retryable() => Ok(false),
            found => found,
        }
    }
}

#[async_trait]
impl Writer for ImapWriter {
    fn present(&self) -> UidSet {
        self.present.clone()
    }

    async fn add(&mut self, messages: Vec<MessageWithContent>) -> Result<Added, ImportError> {
        let mut added = Added::default();
        for message in &messages {
            let uid = message.uid.ok_or(ImportError::Unreadable("without a UID"))?;
            if let Some(floor) = self.state.in_flight(&self.mailbox.name, uid)
                && self.has_arrived(message, floor).await?
            {
                self.state.record_sent(&self.mailbox.name, &UidSet::range(uid, uid))?;
                added.present.insert(uid);
            }
        }
        if self.mode == Mode::DryRun {
            return Ok(added);
        }
        let mut connection = self.pool.take().await?;
        // Not pipelined, so that an interruption leaves only one message in doubt.
        for message in &messages {
            let Some(uid) = message.uid.filter(|uid| !added.present.contains(*uid)) else {
                continue;
            };
            self.state.begin_send(&self.mailbox.name, uid, self.uid_floor)?;
            match append_one(&mut connection, &self.name, message).await {
                Ok((response, dropped)) => {
                    // RFC 4315 §3.
                    let assigned = response
                        .code("APPENDUID")
                        .and_then(|code| code.split(' ').nth(1)?.parse::<u32>().ok());
                    self.uid_floor = assigned.unwrap_or(self.uid_floor).saturating_add(1);
                    self.state.record_sent(&self.mailbox.name, &UidSet::range(uid, uid))?;
                    added.altered.extend(dropped.into_iter().map(|dropped| (uid, dropped)));
                }
                Err(error @ ImportError::Refused { .. }) if !error.is_retryable() => {
                    added.refused.push((uid, error))
                }
                Err(error) => return Err(error),
            }
        }
        self.pool.keep(connection);
        Ok(added)
    }

    async fn update(&mut self, _: Vec<(Uid, NamedFlags)>) -> Result<Outcome, ImportError> {
        // The remote account is in use, so an export only adds messages.
        Ok(Outcome::default())
    }

    async fn finish(&mut self, _: SourceCounters, _: bool) -> Result<Outcome, ImportError> {
        Ok(Outcome { findings: self.renamed.take().into_iter().collect(), ..Outcome::default() })
    }

    async fn remove(&mut self, _: &UidSet) -> Result<Outcome, ImportError> {
        Ok(Outcome::default())
    }
}
