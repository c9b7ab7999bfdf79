//! Parses transcript files.

use std::path::{Path, PathBuf};

/// A parsed transcript.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Transcript {
    /// The file's path.
    pub path: PathBuf,
    /// The state of every connection before the first line.
    pub start: StartState,
    /// The number of connections.
    pub connections: usize,
    /// Required capabilities; the transcript is skipped without them.
    pub requires: Vec<String>,
    /// Account contents besides the default mailboxes, in creation order.
    pub fixtures: Vec<Fixture>,
    /// Other header fields, for the code that starts the server.
    pub settings: Vec<(String, String)>,
    /// The client and server lines.
    pub lines: Vec<Line>,
    /// The whole text, for rewriting.
    pub text: String,
}

/// The initial state of connections.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum StartState {
    /// The greeting has been received.
    NotAuthenticated,
    /// Logged in.
    #[default]
    Authenticated,
    /// A mailbox is selected by this command, such as `SELECT INBOX`.
    Selected(String),
}

/// Initial contents of the account.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Fixture {
    /// A mailbox.
    Mailbox(String),
    /// Messages.
    Message(Message),
}

/// A fixture message, appended `count` times.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Message {
    /// The destination mailbox.
    pub mailbox: String,
    /// The number of copies.
    pub count: usize,
    /// The file with its content.
    pub file: String,
    /// Flag list and date in APPEND syntax; may be empty.
    pub arguments: String,
}

/// A line of the dialogue.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Line {
    /// Line number, 1-based.
    pub number: usize,
    /// Connection index, 0-based.
    pub connection: usize,
    /// The line's direction and mode.
    pub kind: LineKind,
    /// The text after the prefix.
    pub text: String,
}

/// A line's direction and mode.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LineKind {
    /// `C1:`
    Send,
    /// `C1>`
    SendRaw,
    /// `S1:`
    Expect,
    /// `S1~`
    ExpectAnyOrder,
}

/// An error in loading a transcript.
#[derive(Debug, thiserror::Error)]
pub enum TranscriptError {
    /// The file cannot be read.
    #[error("cannot read {path}")]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// A line is malformed.
    #[error("{path}:{line}: malformed transcript line")]
    Line {
        /// The file.
        path: PathBuf,
        /// Line number, 1-based.
        line: usize,
    },
}

impl Transcript {
    /// Loads a transcript.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be read or a line is malformed.
    pub fn load(path: &Path) -> Result<Self, TranscriptError> {
        let text = std::fs::read_to_string(path)
            .map_err(|source| TranscriptError::Read { path: path.to_owned(), source })?;
        Self::parse(path, text)
    }

    fn parse(path: &Path, text: String) -> Result<Self, TranscriptError> {
        let mut transcript = Self {
            path: path.to_owned(),
            start: StartState::default(),
            connections: 1,
            requires: Vec::new(),
            fixtures: Vec::new(),
            settings: Vec::new(),
            lines: Vec::new(),
            text: String::new(),
        };
        for (index, line) in text.lines().enumerate() {
            let number = index + 1;
            let known = line.trim().is_empty()
                || line.starts_with('#')
                || transcript.take_dialogue(number, line)
                || transcript.take_header(line).is_some();
            if !known {
                return Err(TranscriptError::Line { path: path.to_owned(), line: number });
            }
        }
        transcript.text = text;
        Ok(transcript)
    }

    fn take_dialogue(&mut self, number: usize, line: &str) -> bool {
        let Some(line) = parse_line(number, line) else {
            return false;
        };
        self.lines.push(line);
        true
    }

    fn take_header(&mut self, line: &str) -> Option<()> {
        let (name, value) = line.split_once(": ")?;
        match name {
            "state" => self.start = parse_state(value)?,
            "connections" => self.connections = value.parse().ok()?,
            "requires" => self.requires = value.split(' ').map(str::to_owned).collect(),
            "mailbox" => self.fixtures.push(Fixture::Mailbox(value.to_owned())),
            "message" => self.fixtures.push(Fixture::Message(parse_message(value)?)),
            _ => self.settings.push((name.to_owned(), value.to_owned())),
        }
        Some(())
    }
}

/// Parses a client or server line such as `C1: text`.
fn parse_line(number: usize, line: &str) -> Option<Line> {
    let (head, rest) = line.split_at_checked(line.find([':', '>', '~'])?)?;
    let connection = head.get(1..)?.parse::<usize>().ok()?.checked_sub(1)?;
    let (mark, text) = rest.split_at_checked(1)?;
    let kind = match (head.get(..1)?, mark) {
        ("C", ":") => LineKind::Send,
        ("C", ">") => LineKind::SendRaw,
        ("S", ":") => LineKind::Expect,
        ("S", "~") => LineKind::ExpectAnyOrder,
        _ => return None,
    };
    Some(Line { number, connection, kind, text: text.strip_prefix(' ').unwrap_or(text).to_owned() })
}

fn parse_state(value: &str) -> Option<StartState> {
    Some(match value.split_once(' ') {
        None if value == "not-authenticated" => StartState::NotAuthenticated,
        None if value == "authenticated" => StartState::Authenticated,
        Some(("selected", mailbox)) => StartState::Selected(format!("SELECT {mailbox}")),
        Some(("examined", mailbox)) => StartState::Selected(format!("EXAMINE {mailbox}")),
        _ => return None,
    })
}

/// Parses `INBOX 3*plain.eml (\Seen) "17-Jul-1996 02:44:25 -0700"`.
fn parse_message(value: &str) -> Option<Message> {
    let (mailbox, rest) = value.split_once(' ')?;
    let (file, arguments) = rest.split_once(' ').unwrap_or((rest, ""));
    let (count, file) = match file.split_once('*') {
        Some((count, file)) => (count.parse().ok()?, file),
        None => (1, file),
    };
    Some(Message {
        mailbox: mailbox.to_owned(),
        count,
        file: file.to_owned(),
        arguments: arguments.to_owned(),
    })
}
