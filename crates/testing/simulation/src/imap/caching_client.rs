//! A client that keeps a cache by RFC 7162 §6 and RFC 4549, believes exactly what it is told, and disconnects at any moment.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::cache::{Cache, flags_of};
use super::wire::{Response, Wire};
use crate::proxies::Proxies;
use crate::random::Random;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(150);
/// Few, so that sessions meet at the same messages. The last two are new to a mailbox at some point.
const FLAGS: [&str; 5] = ["\\Seen", "\\Flagged", "\\Answered", "$Work", "$Later"];
const EVENTS: [&str; 4] = [
    "NONE",
    "SET (selected (MessageNew (UID FLAGS) MessageExpunge))",
    "SET (selected (MessageNew MessageExpunge FlagChange))",
    "SET (selected-delayed (MessageNew (UID FLAGS) MessageExpunge FlagChange))",
];

/// Who a [`CachingClient`] is, and what it does.
#[derive(Clone, Debug)]
pub struct CachingOptions {
    /// The command that logs it in.
    pub login: String,
    /// The mailbox, as it is written in a command.
    pub mailbox: String,
    /// Otherwise it uses CONDSTORE alone.
    pub uses_qresync: bool,
    /// Whether it also appends and expunges.
    pub changes_messages: bool,
    /// A defect between it and the server, which validates the test.
    pub deafness: Option<Deafness>,
}

/// Responses that a client does not get, as if the server had not sent them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Deafness {
    /// The HIGHESTMODSEQ that follows a held-back expunge.
    Corrections,
    /// Whatever follows the responses of a UID STORE to its own message.
    OvertakenChanges,
}

/// The client.
pub struct CachingClient {
    proxies: Proxies,
    proxy_names: Vec<String>,
    options: CachingOptions,
    random: Random,
    cache: Cache,
    wire: Option<Wire>,
    /// What it has sent and received since its cache was last found correct.
    log: Vec<String>,
}

impl CachingClient {
    /// Returns a client with an empty cache.
    #[must_use]
    pub fn new((proxies, names): (&Proxies, &[String]), options: CachingOptions, random: Random) -> Self {
        Self {
            proxies: proxies.clone(),
            proxy_names: names.to_vec(),
            options,
            random,
            cache: Cache::default(),
            wire: None,
            log: Vec::new(),
        }
    }

    /// Runs a random command, after connecting if necessary. A failure only ends the connection.
    pub async fn step(&mut self) {
        if self.wire.is_none() && self.resynchronise().await.is_none() {
            self.wire = None;
            return;
        }
        sleep(Duration::from_millis(self.random.below(4))).await;
        if self.act().await.is_none() || self.random.chance(10) {
            self.wire = None;
        }
    }

    /// Appends a message to a mailbox other than its own, which it creates if necessary.
    pub async fn upload(&mut self, mailbox: &str) {
        if self.wire.is_none() && self.resynchronise().await.is_none() {
            self.wire = None;
            return;
        }
        let append = format!("APPEND {mailbox} {{14+}}\r\nSubject: x\r\n\r\n");
        if self.run(&append).await.is_none() && self.run(&format!("CREATE {mailbox}")).await.is_none() {
            self.wire = None;
        }
    }

    /// Reconnects, and compares the cache with the mailbox, which nobody may change meanwhile.
    ///
    /// # Errors
    /// The difference, with the dialogue since the last comparison.
    pub async fn converge(&mut self) -> Result<(), String> {
        self.resynchronise().await.ok_or("failed to resynchronise")?;
        let cached = self.cache.messages.clone();
        let all = self.run("UID FETCH 1:* (FLAGS)").await.ok_or("failed to fetch")?;
        let stored: BTreeMap<_, _> = all.iter().filter_map(flags_of).collect();
        let log = std::mem::take(&mut self.log).join("\n");
        if cached == stored {
            Ok(())
        } else {
            Err(format!("{log}\nthe cache has {cached:?}\nthe server has {stored:?}"))
        }
    }

    /// Returns the account as [`JmapCache::copies`](crate::JmapCache::copies) does, and disconnects.
    pub async fn list_account(&mut self) -> Option<BTreeMap<String, (BTreeSet<String>, bool)>> {
        self.resynchronise().await?;
        let (cache, mut all) = (std::mem::take(&mut self.cache), BTreeMap::<_, (BTreeSet<_>, bool)>::new());
        let listed = async {
            for line in self.run("LIST \"\" *").await? {
                let name = line.text.rsplit(' ').next()?.trim_matches('"');
                if line.text.starts_with("* LIST ") && !line.text.contains("\\Noselect") {
                    self.run(&format!("EXAMINE {name}")).await?;
                    let messages = self.run("UID FETCH 1:* (EMAILID FLAGS)").await?;
                    for message in messages.iter().filter(|message| !message.text.contains("\\Deleted")) {
                        let id = message.word_after("EMAILID")?.trim_start_matches('(');
                        let (mailboxes, is_flagged) = all.entry(id.to_owned()).or_default();
                        mailboxes.insert(name.rsplit('/').next()?.to_owned());
                        *is_flagged |= message.text.contains("\\Flagged");
                    }
                }
            }
            Some(())
        };
        let listed = listed.await;
        (self.cache, self.wire) = (cache, None);
        listed.map(|()| all)
    }

    async fn act(&mut self) -> Option<()> {
        let uids: Vec<u32> = self.cache.messages.keys().copied().collect();
        let uid = self.random.pick(&uids).copied().unwrap_or(1);
        let number = 1 + self.random.index(uids.len().max(1));
        let (flag, sign) = (*self.random.pick(&FLAGS)?, *self.random.pick(&['+', '-'])?);
        let since = self.cache.resume.modseq();
        let command = match self.random.below(if self.options.changes_messages { 20 } else { 15 }) {
            0..3 => return self.store_silently(uid, sign, flag).await,
            3..5 => format!("UID STORE {uid} {sign}FLAGS ({flag})"),
            5..7 => format!("STORE {number} {sign}FLAGS ({flag})"),
            7 => format!("UID STORE {uid} (UNCHANGEDSINCE {since}) {sign}FLAGS ({flag})"),
            8 => format!("FETCH {number} (UID FLAGS MODSEQ)"),
            9 => format!("FETCH {number} BODY[HEADER]"),
            10 => format!("SEARCH MODSEQ {since}"),
            11 => "NOOP".to_owned(),
            12 => format!("NOTIFY {}", self.random.pick(&EVENTS)?),
            13 => return self.discover().await,
            14 => return self.idle().await,
            15..18 => "APPEND INBOX (\\Flagged) {14+}\r\nSubject: x\r\n\r\n".to_owned(),
            _ => {
                self.run(&format!("UID STORE {uid} +FLAGS (\\Deleted)")).await?;
                format!("UID EXPUNGE {uid}")
            }
        };
        self.run(&command).await.map(drop)
    }

    /// Changes the cache first, as a client does whose user has clicked.
    async fn store_silently(&mut self, uid: u32, sign: char, flag: &str) -> Option<()> {
        let flags = self.cache.messages.get_mut(&uid)?;
        flags.retain(|other| other != flag);
        flags.extend((sign == '+').then(|| flag.to_owned()));
        self.cache.doubtful.insert(uid);
        self.run(&format!("UID STORE {uid} {sign}FLAGS.SILENT ({flag})")).await?;
        self.cache.doubtful.remove(&uid);
        Some(())
    }

    async fn idle(&mut self) -> Option<()> {
        let time = Duration::from_millis(self.random.below(40));
        self.send("t IDLE").await?;
        sleep(time).await;
        self.send("DONE").await?;
        self.read_result("IDLE").await.map(drop)
    }

    /// Connects and brings the cache up to date. The resume point moves only if all of that succeeds.
    async fn resynchronise(&mut self) -> Option<()> {
        let resume = self.cache.resume;
        let synchronised = self.select(resume.modseq()).await;
        if synchronised.is_none() {
            self.cache.resume = resume;
        }
        synchronised
    }

    async fn select(&mut self, since: u64) -> Option<()> {
        let (stream, _) = self.proxies.connect(self.random.pick(&self.proxy_names)?)?;
        self.wire = Some(Wire::new(stream));
        let (login, mailbox) = (self.options.login.clone(), self.options.mailbox.clone());
        let (validity, uses_qresync) = (self.cache.validity, self.options.uses_qresync);
        self.run(&login).await?;
        self.run(if uses_qresync { "ENABLE QRESYNC" } else { "ENABLE CONDSTORE" }).await?;
        let select = if uses_qresync && since > 0 {
            format!("SELECT {mailbox} (QRESYNC ({validity} {since}))")
        } else {
            format!("SELECT {mailbox}")
        };
        let selected = self.run(&select).await?;
        self.cache.validity = selected.iter().find_map(|response| response.number_after("UIDVALIDITY"))?;
        if since == 0 {
            (self.cache.messages, self.cache.last_seen) = (BTreeMap::new(), 0);
        } else if !uses_qresync {
            self.run(&format!("UID FETCH 1:* (FLAGS) (CHANGEDSINCE {since})")).await?;
            let all = self.run("UID FETCH 1:* (UID)").await?;
            let present: BTreeSet<_> =
                all.iter().filter_map(|response| response.number_after("UID")).collect();
            self.cache.messages.retain(|uid, _| present.contains(uid));
        }
        while let Some(uid) = self.cache.doubtful.first().copied() {
            self.run(&format!("UID FETCH {uid} (FLAGS)")).await?;
            self.cache.doubtful.remove(&uid);
        }
        self.discover().await
    }

    /// Fetches the new messages (RFC 4549 §4.3.1).
    async fn discover(&mut self) -> Option<()> {
        let new = self.run(&format!("UID FETCH {}:* (FLAGS)", self.cache.last_seen + 1)).await?;
        let uids = new.iter().filter_map(flags_of).map(|(uid, _)| uid);
        self.cache.last_seen = uids.fold(self.cache.last_seen, u32::max);
        Some(())
    }

    /// Returns the untagged responses to a command if it succeeds.
    async fn run(&mut self, command: &str) -> Option<Vec<Response>> {
        self.send(&format!("t {command}")).await?;
        self.read_result(command).await
    }

    async fn send(&mut self, line: &str) -> Option<()> {
        self.log.push(format!("> {line}"));
        self.wire.as_mut()?.send(format!("{line}\r\n").as_bytes()).await;
        Some(())
    }

    async fn read_result(&mut self, command: &str) -> Option<Vec<Response>> {
        let mut untagged: Vec<Response> = Vec::new();
        loop {
            let response = timeout(RESPONSE_TIMEOUT, self.wire.as_mut()?.response()).await.ok()??;
            self.log.push(format!("< {}", response.text));
            if let Some(status) = response.text.strip_prefix("t ") {
                self.cache.resume.read_tagged(status);
                return status.starts_with("OK").then_some(untagged);
            }
            if !self.misses(command, &untagged, &response) {
                self.cache.read(&response);
                untagged.push(response);
            }
        }
    }

    fn misses(&self, command: &str, earlier: &[Response], response: &Response) -> bool {
        match self.options.deafness {
            None => false,
            Some(Deafness::Corrections) => {
                command.starts_with("STORE") && response.text.contains("[HIGHESTMODSEQ ")
            }
            Some(Deafness::OvertakenChanges) => {
                let own = command.strip_prefix("UID STORE ").and_then(|rest| rest.split(' ').next());
                own.is_some()
                    && earlier.iter().any(|earlier| earlier.word_after("UID") == own)
                    && response.word_after("UID") != own
            }
        }
    }
}
