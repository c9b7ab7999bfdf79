//! The table of commands: names, states, UID forms, capability gates and parsers in one place.

use crate::command::{Addressing, CommandBody};
use crate::error::WireError;
use crate::parse::{self, Context, Parsed};
use crate::types::Capability;

/// Identifies a command, without its arguments.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[expect(missing_docs, reason = "the variants are the command names; the table holds the rest")]
pub enum CommandKind {
    Capability,
    Noop,
    Logout,
    Unauthenticate,
    Id,
    Language,
    StartTls,
    Authenticate,
    Login,
    Enable,
    Select,
    Examine,
    Create,
    Delete,
    Rename,
    Subscribe,
    Unsubscribe,
    List,
    Lsub,
    Xlist,
    Namespace,
    Status,
    ESearch,
    GetMetadata,
    SetMetadata,
    SetAcl,
    DeleteAcl,
    GetAcl,
    ListRights,
    MyRights,
    Append,
    Idle,
    Notify,
    UidBatches,
    Check,
    Close,
    Unselect,
    Expunge,
    UidExpunge,
    Search,
    Sort,
    Thread,
    Comparator,
    CancelUpdate,
    Filter,
    Fetch,
    Store,
    Replace,
    Copy,
    Move,
    GetQuota,
    GetQuotaRoot,
    SetQuota,
    GenUrlAuth,
    ResetKey,
    UrlFetch,
    Compress,
}

/// The states of a session (RFC 3501 §3).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SessionState {
    /// Before login.
    NotAuthenticated,
    /// After login, no mailbox selected.
    Authenticated,
    /// A mailbox is selected.
    Selected,
    /// After LOGOUT or BYE.
    Logout,
}

/// The states in which a command is permitted (RFC 3501 §6).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum States {
    /// In every state.
    Any,
    /// Before login only.
    NotAuthenticated,
    /// After login, with or without a mailbox selected.
    Authenticated,
    /// With a mailbox selected only.
    Selected,
}

impl States {
    /// Returns whether `state` is one of these states. Nothing is permitted after LOGOUT.
    pub fn permit(self, state: SessionState) -> bool {
        match state {
            SessionState::NotAuthenticated => matches!(self, Self::Any | Self::NotAuthenticated),
            SessionState::Authenticated => matches!(self, Self::Any | Self::Authenticated),
            SessionState::Selected => matches!(self, Self::Any | Self::Authenticated | Self::Selected),
            SessionState::Logout => false,
        }
    }
}

/// Whether a command takes the `UID` prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UidForm {
    /// The prefix is not allowed.
    Without,
    /// The prefix is optional.
    Both,
    /// The prefix is required.
    Only,
}

/// Parses a command's arguments, from the end of its name to the end of the line.
pub(crate) type ArgumentParser = for<'a> fn(&Context, Addressing, &'a [u8]) -> Parsed<'a, CommandBody>;

/// One row of the table.
#[derive(Debug, Clone, Copy)]
pub struct CommandSpec {
    /// The command.
    pub kind: CommandKind,
    /// The name on the wire, in upper case and without `UID`.
    pub name: &'static str,
    /// The states in which the command is permitted.
    pub states: States,
    /// Whether the command takes the `UID` prefix.
    pub uid: UidForm,
    /// The capability that the command requires; `None` for RFC 3501 commands.
    pub capability: Option<Capability>,
    /// Whether the command can be slow, depending on its arguments. Responses to earlier commands should not wait for it.
    pub long: bool,
    pub(crate) parse: ArgumentParser,
}

impl CommandSpec {
    /// Fails if `state` or the session's capabilities do not allow the command.
    ///
    /// The capability is checked first, so that the error does not reveal commands that the server hides.
    pub fn check(&self, state: SessionState, offers: impl Fn(Capability) -> bool) -> Result<(), WireError> {
        if !self.capability.is_none_or(offers) {
            return Err(WireError::NotAvailable);
        }
        if self.states.permit(state) { Ok(()) } else { Err(WireError::WrongState) }
    }

    /// Looks up a command by its name as sent, with or without the `UID` prefix.
    pub fn named(name: &[u8], addressing: Addressing) -> Option<&'static Self> {
        COMMANDS.iter().find(|spec| {
            let form = match addressing {
                Addressing::Sequence => spec.uid != UidForm::Only,
                Addressing::Uid => spec.uid != UidForm::Without,
            };
            form && name.eq_ignore_ascii_case(spec.name.as_bytes())
        })
    }
}

impl CommandKind {
    /// Returns the command's row.
    pub fn spec(self) -> &'static CommandSpec {
        COMMANDS
            .iter()
            .find(|spec| spec.kind == self)
            .expect("invariant: every command has a row, which a test checks")
    }
}

const fn row(kind: CommandKind, name: &'static str, states: States, parse: ArgumentParser) -> CommandSpec {
    CommandSpec { kind, name, states, uid: UidForm::Without, capability: None, long: false, parse }
}

impl CommandSpec {
    const fn uid(self, uid: UidForm) -> Self {
        Self { uid, ..self }
    }

    const fn gate(self, capability: Capability) -> Self {
        Self { capability: Some(capability), ..self }
    }

    const fn long(self) -> Self {
        Self { long: true, ..self }
    }
}

/// The table of all supported commands.
pub static COMMANDS: &[CommandSpec] = {
    use CommandKind as K;
    use States::{Any, Authenticated, NotAuthenticated, Selected};
    &[
        row(K::Capability, "CAPABILITY", Any, parse::session::capability),
        row(K::Noop, "NOOP", Any, parse::session::noop),
        row(K::Logout, "LOGOUT", Any, parse::session::logout),
        row(K::Unauthenticate, "UNAUTHENTICATE", Authenticated, parse::session::unauthenticate)
            .gate(Capability::Unauthenticate),
        row(K::Id, "ID", Any, parse::session::id).gate(Capability::Id),
        row(K::Language, "LANGUAGE", Any, parse::session::language).gate(Capability::Language),
        row(K::StartTls, "STARTTLS", NotAuthenticated, parse::auth::starttls),
        row(K::Authenticate, "AUTHENTICATE", NotAuthenticated, parse::auth::authenticate),
        row(K::Login, "LOGIN", NotAuthenticated, parse::auth::login).long(),
        // RFC 5161 §3.1 allows ENABLE only in the authenticated state, but clients also send it after SELECT.
        row(K::Enable, "ENABLE", Authenticated, parse::session::enable).gate(Capability::Enable),
        row(K::Select, "SELECT", Authenticated, parse::select::select),
        row(K::Examine, "EXAMINE", Authenticated, parse::select::examine),
        row(K::Create, "CREATE", Authenticated, parse::mailbox::create),
        row(K::Delete, "DELETE", Authenticated, parse::mailbox::delete),
        row(K::Rename, "RENAME", Authenticated, parse::mailbox::rename),
        row(K::Subscribe, "SUBSCRIBE", Authenticated, parse::mailbox::subscribe),
        row(K::Unsubscribe, "UNSUBSCRIBE", Authenticated, parse::mailbox::unsubscribe),
        row(K::List, "LIST", Authenticated, parse::list::list),
        row(K::Lsub, "LSUB", Authenticated, parse::list::lsub),
        row(K::Xlist, "XLIST", Authenticated, parse::list::xlist).gate(Capability::XList),
        row(K::Namespace, "NAMESPACE", Authenticated, parse::session::namespace).gate(Capability::Namespace),
        row(K::Status, "STATUS", Authenticated, parse::status::status),
        row(K::ESearch, "ESEARCH", Authenticated, parse::multi_search::esearch)
            .gate(Capability::MultiSearch)
            .long(),
        row(K::GetMetadata, "GETMETADATA", Authenticated, parse::metadata::get_metadata)
            .gate(Capability::Metadata),
        row(K::SetMetadata, "SETMETADATA", Authenticated, parse::metadata::set_metadata)
            .gate(Capability::Metadata),
        row(K::SetAcl, "SETACL", Authenticated, parse::acl::set_acl).gate(Capability::Acl),
        row(K::DeleteAcl, "DELETEACL", Authenticated, parse::acl::delete_acl).gate(Capability::Acl),
        row(K::GetAcl, "GETACL", Authenticated, parse::acl::get_acl).gate(Capability::Acl),
        row(K::ListRights, "LISTRIGHTS", Authenticated, parse::acl::list_rights).gate(Capability::Acl),
        row(K::MyRights, "MYRIGHTS", Authenticated, parse::acl::my_rights).gate(Capability::Acl),
        row(K::Append, "APPEND", Authenticated, parse::append::without_literal).long(),
        row(K::Idle, "IDLE", Authenticated, parse::session::idle).gate(Capability::Idle),
        row(K::Notify, "NOTIFY", Authenticated, parse::notify::notify).gate(Capability::Notify),
        row(K::UidBatches, "UIDBATCHES", Selected, parse::message::uid_batches).gate(Capability::UidBatches),
        row(K::Check, "CHECK", Selected, parse::session::check),
        row(K::Close, "CLOSE", Selected, parse::session::close),
        row(K::Unselect, "UNSELECT", Selected, parse::session::unselect).gate(Capability::Unselect),
        row(K::Expunge, "EXPUNGE", Selected, parse::session::expunge),
        row(K::UidExpunge, "EXPUNGE", Selected, parse::message::uid_expunge)
            .uid(UidForm::Only)
            .gate(Capability::UidPlus),
        row(K::Search, "SEARCH", Selected, parse::search::search).uid(UidForm::Both).long(),
        row(K::Sort, "SORT", Selected, parse::sort::sort).uid(UidForm::Both).gate(Capability::Sort).long(),
        row(K::Thread, "THREAD", Selected, parse::sort::thread)
            .uid(UidForm::Both)
            .gate(Capability::ThreadReferences)
            .long(),
        row(K::Comparator, "COMPARATOR", Authenticated, parse::session::comparator)
            .gate(Capability::I18NLevel2),
        row(K::CancelUpdate, "CANCELUPDATE", Selected, parse::sort::cancel_update)
            .gate(Capability::ContextSearch),
        row(K::Filter, "FILTER", Selected, parse::filter::filter)
            .uid(UidForm::Both)
            .gate(Capability::FilterSieve)
            .long(),
        row(K::Fetch, "FETCH", Selected, parse::fetch::fetch).uid(UidForm::Both).long(),
        row(K::Store, "STORE", Selected, parse::message::store).uid(UidForm::Both),
        row(K::Replace, "REPLACE", Selected, parse::append::replace_without_literal)
            .uid(UidForm::Both)
            .gate(Capability::Replace)
            .long(),
        row(K::Copy, "COPY", Selected, parse::message::copy).uid(UidForm::Both).long(),
        row(K::Move, "MOVE", Selected, parse::message::move_messages)
            .uid(UidForm::Both)
            .gate(Capability::Move)
            .long(),
        row(K::GetQuota, "GETQUOTA", Authenticated, parse::quota::get_quota).gate(Capability::Quota),
        row(K::GetQuotaRoot, "GETQUOTAROOT", Authenticated, parse::quota::get_quota_root)
            .gate(Capability::Quota),
        row(K::SetQuota, "SETQUOTA", Authenticated, parse::quota::set_quota).gate(Capability::QuotaSet),
        row(K::GenUrlAuth, "GENURLAUTH", Authenticated, parse::url::gen_url_auth).gate(Capability::UrlAuth),
        row(K::ResetKey, "RESETKEY", Authenticated, parse::url::reset_key).gate(Capability::UrlAuth),
        row(K::UrlFetch, "URLFETCH", Authenticated, parse::url::url_fetch).gate(Capability::UrlAuth).long(),
        row(K::Compress, "COMPRESS", Authenticated, parse::session::compress)
            .gate(Capability::CompressDeflate),
    ]
};

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn every_command_has_one_row() {
        let kinds: HashSet<CommandKind> = COMMANDS.iter().map(|spec| spec.kind).collect();
        assert_eq!(kinds.len(), COMMANDS.len());
        assert_eq!(kinds.len(), CommandKind::Compress as usize + 1);
        for spec in COMMANDS {
            assert_eq!(spec.kind.spec().name, spec.name);
        }
    }

    #[test]
    fn lookup_ignores_case_and_respects_uid_form() {
        let kind =
            |name: &str, addressing| CommandSpec::named(name.as_bytes(), addressing).map(|spec| spec.kind);
        assert_eq!(kind("fetch", Addressing::Sequence), Some(CommandKind::Fetch));
        assert_eq!(kind("Fetch", Addressing::Uid), Some(CommandKind::Fetch));
        assert_eq!(kind("EXPUNGE", Addressing::Sequence), Some(CommandKind::Expunge));
        assert_eq!(kind("EXPUNGE", Addressing::Uid), Some(CommandKind::UidExpunge));
        assert_eq!(kind("NOOP", Addressing::Uid), None);
        assert_eq!(kind("FROB", Addressing::Sequence), None);
    }

    #[test]
    fn check_enforces_state_and_capability() {
        let all = |_| true;
        let none = |_| false;
        let check =
            |kind: CommandKind, state, offers: fn(Capability) -> bool| kind.spec().check(state, offers);
        use SessionState::*;
        assert_eq!(check(CommandKind::Login, NotAuthenticated, none), Ok(()));
        assert_eq!(check(CommandKind::Login, Selected, all), Err(WireError::WrongState));
        assert_eq!(check(CommandKind::Fetch, Authenticated, all), Err(WireError::WrongState));
        assert_eq!(check(CommandKind::List, Selected, none), Ok(()));
        assert_eq!(check(CommandKind::Move, Selected, none), Err(WireError::NotAvailable));
        assert_eq!(check(CommandKind::Noop, Logout, all), Err(WireError::WrongState));
    }
}
