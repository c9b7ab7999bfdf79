//! Session state. This module is plain data and functions, with no I/O and no clock.

pub(crate) mod collation;
pub(crate) mod contexts;
pub(crate) mod decode_position;
pub(crate) mod mailboxes;
pub(crate) mod notify;
pub(crate) mod opening;
pub(crate) mod report;
pub(crate) mod results;
pub(crate) mod resume_point;
pub(crate) mod selected;
pub(crate) mod sequence_map;

use std::sync::Arc;

use imap_wire::command::SessionState;
use imap_wire::types::{NameEncoding, Tag};
use listener::AdmissionPermit;
use mailstore::UidSet;

use crate::account_handle::AccountHandle;
use crate::connection::notify::NotifyState;
use crate::language::Language;
use collation::Collation;
use notify::MessageEvents;
use opening::Opening;
use selected::Selected;

/// A connection's protocol state, from the greeting until it closes or UNAUTHENTICATE resets it.
#[derive(Default)]
pub(crate) struct Session {
    pub(crate) enabled: Enabled,
    /// The language of human-readable texts.
    pub(crate) language: Language,
    /// How SEARCH, SORT and THREAD compare strings.
    pub(crate) collation: Collation,
    pub(crate) login: Option<LoggedIn>,
    pub(crate) compressed: bool,
    /// The client's ID shows that it enables UIDONLY but still needs sequence numbers.
    pub(crate) needs_numbers: bool,
    /// The name and version in the client's ID.
    pub(crate) program: Option<Arc<String>>,
    /// Failed login attempts on this connection.
    pub(crate) failed_logins: u32,
    /// Consecutive commands answered with BAD.
    pub(crate) bad_commands: u32,
    /// The tag of the running command.
    pub(crate) tag: Option<Tag>,
}

/// What the client has enabled (RFC 5161), by ENABLE or by a command that implies it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Enabled {
    /// CONDSTORE (RFC 7162 §3.1): reports of flag changes carry UID and MODSEQ.
    pub(crate) condstore: bool,
    /// QRESYNC (RFC 7162 §3.2): VANISHED replaces EXPUNGE. Implies `condstore`.
    pub(crate) qresync: bool,
    /// NOTIFY was used: flag changes include the UID (RFC 5465 §5.1).
    pub(crate) notify: bool,
    /// UIDONLY (RFC 9586): neither responses nor commands use sequence numbers.
    pub(crate) uid_only: bool,
    /// UTF8=ACCEPT (RFC 9755).
    pub(crate) utf8: bool,
    /// IMAP4rev2 (RFC 9051): its new responses are sent, and those it removed are not.
    pub(crate) rev2: bool,
}

/// The state after login.
pub(crate) struct LoggedIn {
    /// The user's own account.
    pub(crate) store: Arc<AccountHandle>,
    /// The selected mailbox's account; arbitrary if none is selected.
    pub(crate) selected_store: Arc<AccountHandle>,
    /// The prefix under which the user sees that account's mailboxes; `None` for their own account.
    pub(crate) selected_level: Option<Arc<str>>,
    pub(crate) selected: Option<Selected>,
    /// The selected mailbox until its messages are loaded; `selected` is `None` meanwhile.
    pub(crate) opening: Option<Opening>,
    /// NOTIFY state, once the command has been used.
    pub(crate) notify: Option<Box<NotifyState>>,
    /// The UIDs saved by the last SEARCH with SAVE (RFC 5182); cleared by every SELECT.
    pub(crate) saved: UidSet,
    pub(crate) _permit: AdmissionPermit,
}

impl Session {
    /// Returns the state as used by the command table.
    pub(crate) fn state(&self) -> SessionState {
        match &self.login {
            None => SessionState::NotAuthenticated,
            Some(login) if login.selected.is_none() && login.opening.is_none() => SessionState::Authenticated,
            Some(_) => SessionState::Selected,
        }
    }

    /// Returns whether the selected mailbox's messages have yet to be loaded.
    pub(crate) fn is_opening(&self) -> bool {
        self.login.as_ref().is_some_and(|login| login.opening.is_some())
    }

    pub(crate) fn selected(&self) -> Option<&Selected> {
        self.login.as_ref()?.selected.as_ref()
    }

    pub(crate) fn selected_mut(&mut self) -> Option<&mut Selected> {
        self.login.as_mut()?.selected.as_mut()
    }

    pub(crate) fn notifying(&self) -> Option<&NotifyState> {
        self.login.as_ref()?.notify.as_deref()
    }

    pub(crate) fn notifying_mut(&mut self) -> Option<&mut NotifyState> {
        self.login.as_mut()?.notify.as_deref_mut()
    }

    /// Returns which unsolicited events are sent for the selected mailbox: all of them without NOTIFY (RFC 5465 §3.1).
    pub(crate) fn message_events(&self) -> MessageEvents {
        let notifying = self.notifying();
        notifying.map_or(MessageEvents::All, |notifying| notifying.selected.messages)
    }
}

impl Enabled {
    /// Returns whether unsolicited flag changes include the UID.
    pub(crate) fn reports_uids(self) -> bool {
        self.condstore || self.notify || self.rev2
    }

    /// Returns the mailbox name encoding for this client (RFC 9755 §3, RFC 9051 §5.1).
    pub(crate) fn names(self) -> NameEncoding {
        if self.utf8 || self.rev2 { NameEncoding::Utf8 } else { NameEncoding::ModifiedUtf7 }
    }
}
