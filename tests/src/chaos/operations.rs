//! A worker's operations on messages.

use history_checker::{Command, FlagChange, Messages, Numbers, Response};
use rand::RngExt;
use rand::seq::IndexedRandom;

use super::message::Message;
use super::worker::Worker;

/// The flags that clients set and clear.
const FLAGS: [&str; 6] = ["\\Seen", "\\Flagged", "\\Answered", "\\Draft", "$Work", "$Later"];
/// The token suffix of messages that are only ever moved.
const MOVED_ONLY: char = 'p';
/// The ordinals of a client's move-only messages. They are never removed, so their number must stay fixed.
const MOVED_ONLY_TURNS: [u64; 2] = [2, 12];
/// Maximum number of tokens fetched by one command.
const TOKENS_PER_FETCH_MAX: usize = 20;

impl Worker {
    pub fn new_message(&mut self, moved_only: bool) -> Message {
        self.made += 1;
        let end = if moved_only { "p" } else { "" };
        let token = format!("{}-{}-{}{end}", self.client.account, self.client.name, self.made);
        let bytes = *self.sizes.choose(&mut self.random).unwrap_or(&100);
        Message::make(&token, bytes)
    }

    pub fn append(&mut self) -> Option<()> {
        let name = self.any_hot();
        let moved_only = MOVED_ONLY_TURNS.contains(&self.made);
        self.append_to(&name, moved_only)
    }

    pub fn append_to(&mut self, name: &str, moved_only: bool) -> Option<()> {
        let message = self.new_message(moved_only);
        let flags = if self.random.random_bool(0.3) { vec![self.any_flag()] } else { Vec::new() };
        let head = format!("APPEND {name} ({}) {{{}+}}\r\n", flags.join(" "), message.bytes.len());
        let command = Command::Append {
            to: name.to_owned(),
            token: message.token.clone(),
            hash: message.content.hash.clone(),
            size: message.content.size,
            flags,
        };
        let reply = self.client.run(command, [head.as_bytes(), &message.bytes].concat())?;
        let mut words = reply.code.strip_prefix("APPENDUID ").unwrap_or_default().split(' ');
        let mut number = || words.next().and_then(|word| word.parse().ok());
        if let (Some(validity), Some(uid)) = (number(), number()) {
            self.tokens.insert((validity, uid), message.token);
        }
        Some(())
    }

    fn any_flag(&mut self) -> String {
        (*FLAGS.choose(&mut self.random).unwrap_or(&"\\Seen")).to_owned()
    }

    pub fn store(&mut self) -> Option<()> {
        let Some(uid) = self.any_uid() else {
            return self.append();
        };
        let by_number = self.random.random_bool(0.3);
        self.store_one(uid, by_number)
    }

    /// Changes a flag of a message, addressed by UID or by sequence number.
    pub fn store_one(&mut self, uid: u32, by_number: bool) -> Option<()> {
        let flags = vec![self.any_flag()];
        let change = match self.random.random_range(0..20) {
            0..10 => FlagChange::Add,
            10..19 => FlagChange::Remove,
            _ => FlagChange::Replace,
        };
        let silent = if self.random.random_bool(0.3) { ".SILENT" } else { "" };
        let (messages, target) = self.named(uid, by_number, "STORE")?;
        let wire = format!("{target} {}FLAGS{silent} ({})", sign(change), flags.join(" "));
        let command = Command::Store { messages, change, flags, unchanged_since: None };
        self.client.run(command, wire).map(drop)
    }

    /// Returns the message set and command prefix that address a message.
    fn named(&self, uid: u32, by_number: bool, verb: &str) -> Option<(Messages, String)> {
        let number = self.view()?.number(uid).filter(|_| by_number);
        Some(match number {
            Some(number) => (Messages::Numbers(vec![number]), format!("{verb} {number}")),
            None => (Messages::Uids(vec![uid]), format!("UID {verb} {uid}")),
        })
    }

    /// Toggles a flag with UNCHANGEDSINCE, so that a successful STORE always changes the message.
    pub fn compare_and_set(&mut self) -> Option<()> {
        let Some(uid) = self.any_uid() else {
            return self.append();
        };
        let Some((flags, modseq)) = self.view()?.known(uid).and_then(|known| known.state.clone()) else {
            return self.fetch();
        };
        let flag = self.any_flag();
        let change = if flags.contains(&flag) { FlagChange::Remove } else { FlagChange::Add };
        let wire = format!("UID STORE {uid} (UNCHANGEDSINCE {modseq}) {}FLAGS ({flag})", sign(change));
        let command = Command::Store {
            messages: Messages::Uids(vec![uid]),
            change,
            flags: vec![flag],
            unchanged_since: Some(modseq),
        };
        self.client.run(command, wire).map(drop)
    }

    /// Pipelines setting a flag, clearing it, and fetching the flags.
    pub fn pipelined(&mut self) -> Option<()> {
        let Some(uid) = self.any_uid() else {
            return self.append();
        };
        let flag = self.any_flag();
        let store = |change| {
            let command = Command::Store {
                messages: Messages::Uids(vec![uid]),
                change,
                flags: vec![flag.clone()],
                unchanged_since: None,
            };
            (command, format!("UID STORE {uid} {}FLAGS ({flag})", sign(change)))
        };
        let fetch = Command::Fetch { messages: Messages::Uids(vec![uid]), changed_since: None };
        let poll = (fetch, format!("UID FETCH {uid} (FLAGS MODSEQ)"));
        self.client.pipeline(vec![store(FlagChange::Add), store(FlagChange::Remove), poll])
    }

    pub fn fetch(&mut self) -> Option<()> {
        let Some(uid) = self.any_uid() else {
            return self.append();
        };
        let by_number = self.random.random_bool(0.4);
        self.fetch_one(uid, by_number)
    }

    /// Fetches a message, addressed by UID or by sequence number.
    pub fn fetch_one(&mut self, uid: u32, by_number: bool) -> Option<()> {
        let body = if self.random.random_bool(0.1) { " RFC822.SIZE BODY.PEEK[]" } else { "" };
        let (messages, target) = self.named(uid, by_number, "FETCH")?;
        let command = Command::Fetch { messages, changed_since: None };
        self.client.run(command, format!("{target} (UID FLAGS MODSEQ{body})")).map(drop)
    }

    /// Fetches the tokens of messages that other clients added.
    pub fn fetch_tokens(&mut self) -> Option<()> {
        let view = self.view()?;
        let validity = view.validity;
        let unknown = view.uids().into_iter().filter(|uid| !self.tokens.contains_key(&(validity, *uid)));
        let unknown: Vec<u32> = unknown.take(TOKENS_PER_FETCH_MAX).collect();
        if unknown.is_empty() {
            return self.fetch();
        }
        let wire = format!("UID FETCH {} (UID BODY.PEEK[HEADER.FIELDS (X-CHK)])", Numbers::text(&unknown));
        let command = Command::Fetch { messages: Messages::Uids(unknown), changed_since: None };
        let reply = self.client.run(command, wire)?;
        for line in &reply.lines {
            if let Response::Fetch(fetched) = Response::parse(line)
                && let (Some(uid), Some(token)) = (fetched.uid, fetched.token)
            {
                self.tokens.insert((validity, uid), token);
            }
        }
        Some(())
    }

    pub fn query_changes(&mut self) -> Option<()> {
        let view = self.view()?;
        if view.messages.is_empty() || view.resume.modseq() == 0 {
            return self.noop();
        }
        let modseq = view.resume.modseq().saturating_sub(self.random.random_range(0..30)).max(1);
        if self.random.random_bool(0.5) {
            let wire = format!("UID FETCH 1:* (UID FLAGS) (CHANGEDSINCE {modseq})");
            let command = Command::Fetch { messages: Messages::All, changed_since: Some(modseq) };
            return self.client.run(command, wire).map(drop);
        }
        let command = Command::Changed { modseq };
        self.client.run(command, format!("UID SEARCH MODSEQ {modseq}")).map(drop)
    }

    pub fn search(&mut self) -> Option<()> {
        let (flag, key) = *[
            ("\\Seen", "SEEN"),
            ("\\Flagged", "FLAGGED"),
            ("\\Answered", "ANSWERED"),
            ("$Work", "KEYWORD $Work"),
        ]
        .choose(&mut self.random)?;
        let flag = flag.to_owned();
        self.client.run(Command::Search { flag }, format!("UID SEARCH {key}")).map(drop)
    }

    pub fn status(&mut self) -> Option<()> {
        let name = self.any_hot();
        let wire = format!("STATUS {name} (MESSAGES UNSEEN UIDNEXT UIDVALIDITY HIGHESTMODSEQ)");
        self.client.run(Command::Status { name }, wire).map(drop)
    }

    /// Moves one of this client's move-only messages.
    pub fn move_own_message(&mut self) -> Option<()> {
        let own = format!("{}-{}-", self.client.account, self.client.name);
        let uid = self.any_with(|token| token.starts_with(&own) && token.ends_with(MOVED_ONLY));
        let Some(uid) = uid else { return self.fetch() };
        let here = self.view()?.name.clone();
        let to = super::worker::HOT.iter().find(|name| **name != here)?;
        self.transfer(uid, "MOVE", to)
    }

    pub fn copy(&mut self) -> Option<()> {
        let uid = self.any_with(|token| !token.ends_with(MOVED_ONLY));
        let Some(uid) = uid else {
            return self.fetch_tokens();
        };
        let to = self.any_hot();
        self.transfer(uid, "COPY", &to)
    }

    fn transfer(&mut self, uid: u32, verb: &str, to: &str) -> Option<()> {
        let (uids, target) = (vec![uid], to.to_owned());
        let command = match verb {
            "MOVE" => Command::Move { uids, to: target },
            _ => Command::Copy { uids, to: target },
        };
        let validity = self.view()?.validity;
        let reply = self.client.run(command, format!("UID {verb} {uid} {to}"))?;
        let codes = reply.lines.iter().filter_map(|line| line.strip_prefix("OK [COPYUID "));
        let words = reply.code.strip_prefix("COPYUID ").into_iter().chain(codes).next();
        let words = words.and_then(|words| words.split(']').next()).unwrap_or_default();
        let numbers: Vec<u32> = words.split(' ').filter_map(|word| word.parse().ok()).collect();
        if let ([target, _, new], Some(token)) = (numbers.as_slice(), self.tokens.get(&(validity, uid))) {
            self.tokens.insert((*target, *new), token.clone());
        }
        Some(())
    }

    /// Flags a message as deleted and expunges it; move-only messages are exempt.
    pub fn remove(&mut self) -> Option<()> {
        let uid = self.any_with(|token| !token.ends_with(MOVED_ONLY));
        let Some(uid) = uid else {
            return self.fetch_tokens();
        };
        let command = Command::Store {
            messages: Messages::Uids(vec![uid]),
            change: FlagChange::Add,
            flags: vec!["\\Deleted".to_owned()],
            unchanged_since: None,
        };
        self.client.run(command, format!("UID STORE {uid} +FLAGS.SILENT (\\Deleted)"))?;
        if self.random.random_bool(0.1) {
            return self.client.run(Command::Expunge { uids: None }, "EXPUNGE").map(drop);
        }
        let command = Command::Expunge { uids: Some(vec![uid]) };
        self.client.run(command, format!("UID EXPUNGE {uid}")).map(drop)
    }
}

fn sign(change: FlagChange) -> &'static str {
    match change {
        FlagChange::Add => "+",
        FlagChange::Remove => "-",
        FlagChange::Replace => "",
    }
}
