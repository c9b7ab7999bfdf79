//! Command outcomes: a tagged response, or a disconnect.

use std::borrow::Cow;
use std::io;

use imap_wire::response::{Condition, NumberRange, ResponseCode, Status};
use imap_wire::types::{Capability, FilterName, Tag, UidValidity};
use mailstore::{Rejection, StoreError};

use crate::status;

/// The tagged response to a command.
#[derive(Clone, Debug)]
pub(crate) struct Completion {
    pub(crate) condition: Condition,
    pub(crate) code: Option<Code>,
    pub(crate) text: Cow<'static, str>,
}

/// An owned response code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Code {
    /// A code with no argument, or only a number.
    Plain(ResponseCode<'static>),
    Capability(Vec<Capability>),
    AppendUid(UidValidity, Vec<NumberRange>),
    CopyUid(UidValidity, Vec<NumberRange>, Vec<NumberRange>),
    Modified(Vec<NumberRange>),
    MailboxId(String),
    BadUrl(String),
    UndefinedFilter(FilterName),
}

/// Why a command did not complete normally.
#[derive(Debug)]
pub(crate) enum Failure {
    /// The command is rejected.
    Completion(Completion),
    /// The storage rejected the request or failed.
    Store(StoreError),
    /// The connection must be closed.
    Disconnect(Disconnect),
}

/// Why a connection is closed.
#[derive(Debug)]
pub(crate) enum Disconnect {
    /// The client disconnected or stopped reading.
    Lost(io::Error),
    /// A reason to send to the client in BYE.
    Bye(Option<ResponseCode<'static>>, &'static str),
    /// The client sent LOGOUT and got its response.
    LoggedOut,
    /// The session was passed through to a backend, and the login response was sent.
    PassedThrough,
    /// A command has ended with BYE instead of a tagged response.
    Interrupted,
    /// A partly sent response cannot be completed, so nothing more may be written.
    Silent,
}

pub(crate) type CommandResult = Result<Completion, Failure>;

impl Completion {
    pub(crate) fn ok(text: &'static str) -> Self {
        Self { condition: Condition::Ok, code: None, text: text.into() }
    }

    pub(crate) fn no(code: ResponseCode<'static>, text: impl Into<Cow<'static, str>>) -> Self {
        Self { condition: Condition::No, code: Some(Code::Plain(code)), text: text.into() }
    }

    pub(crate) fn bad(text: impl Into<Cow<'static, str>>) -> Self {
        Self { condition: Condition::Bad, code: None, text: text.into() }
    }

    /// Returns the response to a command that is interrupted by the disconnect.
    pub(crate) fn ending(code: Option<ResponseCode<'static>>, text: &'static str) -> Self {
        Self { condition: Condition::No, code: code.map(Code::Plain), text: text.into() }
    }

    /// Turns a failure into a BYE, after which the command gets no tagged response.
    pub(crate) fn into_bye(self) -> Self {
        Self { condition: Condition::Bye, ..self }
    }

    pub(crate) fn with(self, code: Code) -> Self {
        Self { code: Some(code), ..self }
    }

    pub(crate) fn with_plain(self, code: ResponseCode<'static>) -> Self {
        self.with(Code::Plain(code))
    }

    /// Returns the tagged response.
    pub(crate) fn status<'a>(&'a self, tag: Option<&'a Tag>) -> Status<'a> {
        Status {
            tag,
            condition: self.condition,
            code: self.code.as_ref().map(Code::as_wire),
            text: &self.text,
        }
    }
}

impl Code {
    fn as_wire(&self) -> ResponseCode<'_> {
        match self {
            Self::Plain(code) => *code,
            Self::Capability(list) => ResponseCode::Capability(list),
            Self::AppendUid(validity, uids) => ResponseCode::AppendUid(*validity, uids),
            Self::CopyUid(validity, from, to) => ResponseCode::CopyUid(*validity, from, to),
            Self::Modified(set) => ResponseCode::Modified(set),
            Self::MailboxId(id) => ResponseCode::MailboxId(id),
            Self::BadUrl(url) => ResponseCode::BadUrl(url),
            Self::UndefinedFilter(name) => ResponseCode::UndefinedFilter(name),
        }
    }
}

impl Failure {
    /// Converts the failure into a tagged response, or into the reason for disconnecting.
    pub(crate) fn into_completion(self) -> Result<Completion, Disconnect> {
        match self {
            Self::Completion(completion) => Ok(completion),
            Self::Store(error) => {
                status::log(&error);
                Ok(status::to_completion(&error))
            }
            Self::Disconnect(disconnect) => Err(disconnect),
        }
    }
}

impl From<Completion> for Failure {
    fn from(completion: Completion) -> Self {
        Self::Completion(completion)
    }
}

impl From<StoreError> for Failure {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

impl From<Rejection> for Failure {
    fn from(rejection: Rejection) -> Self {
        Self::Store(StoreError::Rejected(rejection))
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Disconnect(Disconnect::Lost(error))
    }
}

impl From<Disconnect> for Failure {
    fn from(disconnect: Disconnect) -> Self {
        Self::Disconnect(disconnect)
    }
}
