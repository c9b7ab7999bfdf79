//! Commands with their arguments.

use super::{Block, Matcher, Test, Text, Variable};
use crate::context::Location;
use crate::extension::Extension;

/// What a command does.
#[derive(Debug, Clone)]
pub(crate) enum Action {
    If {
        branches: Vec<(Test, Block)>,
        otherwise: Block,
    },
    Stop,
    Return,
    Discard,
    /// `error` (RFC 5463 §5)
    Error(Text),
    /// An unsupported command, which `ihave` allows to compile (RFC 5463 §4).
    Unsupported(String),
    Keep {
        flags: Option<Vec<Text>>,
    },
    Fileinto {
        mailbox: Box<Mailbox>,
        copy: bool,
    },
    Redirect(Box<Redirect>),
    Reject {
        reason: Text,
        /// Whether the command is `reject` or `ereject`.
        by: Extension,
    },
    Vacation(Box<Vacation>),
    Notify(Box<Notify>),
    Set {
        variable: Variable,
        modifiers: Modifiers,
        value: Text,
    },
    Flags {
        change: FlagChange,
        variable: Option<Variable>,
        flags: Vec<Text>,
    },
    Include(Include),
    ForEveryPart(Block),
    /// Exits this many loops.
    Break(usize),
    ExtractText {
        variable: Variable,
        modifiers: Modifiers,
        /// Maximum number of characters.
        first: Option<u64>,
    },
    Replace(Box<Replace>),
    Enclose(Box<Enclose>),
    AddHeader {
        name: Text,
        value: Text,
        last: bool,
    },
    DeleteHeader(Box<DeleteHeader>),
}

/// A mailbox that a message is stored in.
#[derive(Debug, Clone)]
pub(crate) struct Mailbox {
    pub name: Text,
    pub create: bool,
    pub special_use: Option<Text>,
    pub id: Option<Text>,
    pub flags: Option<Vec<Text>>,
}

#[derive(Debug, Clone)]
pub(crate) struct Redirect {
    pub address: Text,
    /// Whether `address` names a list (RFC 6134).
    pub is_list: bool,
    pub copy: bool,
    pub notify: Option<Text>,
    pub ret: Option<Text>,
    pub by_time: Option<ByTime>,
    pub by_mode: Option<Text>,
    pub by_trace: bool,
}

/// The delivery deadline of a redirected message (RFC 6009).
#[derive(Debug, Clone)]
pub(crate) enum ByTime {
    /// Seconds from now.
    Relative(u64),
    Absolute(Text),
}

#[derive(Debug, Clone)]
pub(crate) struct Vacation {
    /// `:seconds`, or `:days` in seconds.
    pub seconds: Option<u64>,
    /// Whether the period was given with `:seconds`, which may be zero.
    pub may_repeat: bool,
    pub subject: Option<Text>,
    pub from: Option<Text>,
    pub addresses: Vec<Text>,
    pub mime: bool,
    pub handle: Option<Text>,
    /// Identifies the reply by its arguments before variable expansion (RFC 5230 §4.2).
    pub identity: [u8; 16],
    pub reason: Text,
    pub copy: Option<Mailbox>,
}

#[derive(Debug, Clone)]
pub(crate) struct Notify {
    pub from: Option<Text>,
    pub importance: Option<Text>,
    pub message: Option<Text>,
    pub method: Text,
    pub copy: Option<Mailbox>,
}

/// Modifiers applied to a value before it is stored, in order (RFC 5229 §4.1).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Modifiers(pub Vec<Modifier>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Modifier {
    Lower,
    Upper,
    LowerFirst,
    UpperFirst,
    QuoteWildcard,
    QuoteRegex,
    /// RFC 5435 §6
    EncodeUrl,
    Length,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FlagChange {
    Set,
    Add,
    Remove,
}

#[derive(Debug, Clone)]
pub(crate) struct Include {
    pub location: Location,
    pub name: String,
    pub once: bool,
    pub optional: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct Replace {
    pub mime: bool,
    pub subject: Option<Text>,
    pub from: Option<Text>,
    pub text: Text,
}

#[derive(Debug, Clone)]
pub(crate) struct Enclose {
    pub subject: Option<Text>,
    pub headers: Vec<Text>,
    pub text: Text,
}

#[derive(Debug, Clone)]
pub(crate) struct DeleteHeader {
    pub name: Text,
    pub field_index: Option<FieldIndex>,
    pub matcher: Option<Matcher>,
}

/// `:index` and `:last` (RFC 5260 §6)
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FieldIndex {
    /// Counted from 1.
    pub number: u64,
    pub from_last: bool,
}

impl FieldIndex {
    /// Returns the 0-based index among `count` items.
    pub fn among(self, count: usize) -> Option<usize> {
        let number = usize::try_from(self.number).ok()?;
        if self.from_last {
            count.checked_sub(number).filter(|at| *at < count)
        } else {
            number.checked_sub(1).filter(|at| *at < count)
        }
    }
}
