//! Parses the annotation that defines a virtual mailbox's search.

use std::borrow::Cow;

use imap_wire::command::{Addressing, MailboxFilter, Search};
use imap_wire::parse;
use imap_wire::response::ResponseCode;
use imap_wire::types::{self as wire, Charset, SearchKey};
use mailstore::UidSet;
use mailstore::annotation::EntryDepth;
use mailstore::name::MailboxName;
use mailstore::time::Timestamp;
use mailstore::virtual_mailbox::{SavedSearch, SearchChange, SearchedMailboxes};

use super::super::message_set::Messages;
use super::{filters, program};
use crate::completion::{Completion, Failure};
use crate::connection::Connection;
use crate::connection::location::{is_below, shared_namespaces};
use crate::convert;
use crate::session::sequence_map::SequenceMap;

/// The annotation.
pub(in crate::commands) const SAVED_SEARCH: &str = "/private/vendor/facteur/search";

/// Parses a virtual mailbox's new search. Filters are expanded with their current definitions.
pub(in crate::commands) async fn search_change(
    connection: &Connection,
    value: Option<&[u8]>,
) -> Result<SearchChange, Failure> {
    let Some(value) = value else {
        return Ok(SearchChange::Remove);
    };
    let (sources, key) = parse::saved_search(value).map_err(|(error, found)| {
        let reason = found.explain(error);
        cannot(format!("A virtual mailbox must be defined by a valid search. {reason}"))
    })?;
    let mut search = Search {
        addressing: Addressing::Uid,
        returns: None,
        update_items: Vec::new(),
        charset: Charset::Utf8,
        key,
    };
    filters::expand(connection, &mut search).await?;
    if search.key.any(&mut is_about_one_mailbox) {
        return Err(cannot("Sequence numbers, UIDs, MODSEQ and RECENT cannot be used across mailboxes"));
    }
    let sequence = SequenceMap::default();
    let none = UidSet::new();
    let terms = program::CompileContext {
        messages: Messages { sequence: &sequence, saved: &none, recent: &none },
        // The current time is substituted on each access to the mailbox.
        now: Timestamp(0),
        fuzzy: false,
    };
    let key = program::compile(&search.key, &search.charset, &terms)?;
    let mailboxes = sources.iter().map(|source| searched(connection, source));
    Ok(SearchChange::Show(SavedSearch { key, mailboxes: mailboxes.collect::<Result<_, Failure>>()? }))
}

fn cannot(text: impl Into<Cow<'static, str>>) -> Failure {
    Completion::no(ResponseCode::Cannot, text).into()
}

fn is_about_one_mailbox(key: &SearchKey) -> bool {
    matches!(
        key,
        SearchKey::Sequence(_)
            | SearchKey::Uid(_)
            | SearchKey::UidAfter(_)
            | SearchKey::UidBefore(_)
            | SearchKey::ModSeq(..)
            | SearchKey::Recent
            | SearchKey::New
            | SearchKey::Old
    )
}

fn searched(connection: &Connection, source: &MailboxFilter) -> Result<SearchedMailboxes, Failure> {
    let others = shared_namespaces(&connection.services);
    let own = |name: &wire::MailboxName| -> Result<MailboxName, Failure> {
        let name = convert::mailbox_name(name, connection.name_style())?;
        if is_below(&name, others) {
            Err(cannot("Other users' mailboxes cannot be sources"))
        } else {
            Ok(name)
        }
    };
    let named = |names: &[wire::MailboxName], depth| -> Result<SearchedMailboxes, Failure> {
        let names = names.iter().map(own).collect::<Result<Vec<_>, Failure>>()?;
        Ok(SearchedMailboxes::Named(names, depth))
    };
    let is_root = |name: &wire::MailboxName| connection.name_style().is_root(name.as_str());
    match source {
        MailboxFilter::Selected | MailboxFilter::SelectedDelayed => {
            Err(cannot("The selected mailbox cannot be a source, name mailboxes instead"))
        }
        MailboxFilter::Inboxes | MailboxFilter::Personal => Ok(SearchedMailboxes::All),
        MailboxFilter::Subscribed => Ok(SearchedMailboxes::Subscribed),
        MailboxFilter::Subtree(names) if names.iter().any(is_root) => Ok(SearchedMailboxes::All),
        MailboxFilter::Subtree(names) => named(names, EntryDepth::All),
        MailboxFilter::SubtreeOne(names) => named(names, EntryDepth::Children),
        MailboxFilter::Mailboxes(names) => named(names, EntryDepth::Entry),
    }
}
