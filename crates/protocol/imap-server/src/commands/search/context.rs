//! Search contexts: searches whose results are kept up to date (RFC 5267 §4.3).

use std::sync::Arc;

use imap_wire::command::Search;
use imap_wire::response::{Condition, ResponseCode, Status};
use imap_wire::types::Tag;
use mailstore::search::{SearchKey, SearchProgram};
use mailstore::{Uid, UidSet};

use super::super::message_set::Messages;
use super::{SearchRequest, compile, is_by_relevancy, program};
use crate::commands::fetch;
use crate::completion::Failure;
use crate::connection::Connection;
use crate::session::contexts::{Context, SORTED_MAX};
use crate::session::results::Results;
use crate::session::selected::merged;

/// Creates a search context, or reports NOUPDATE (RFC 5267 §4.3.1).
pub(in crate::commands) fn keep(
    connection: &mut Connection,
    tag: &Tag,
    searching: SearchRequest,
    results: Results,
) -> Result<(), Failure> {
    if is_by_relevancy(&searching.order) {
        // Updates re-sort unchanged messages without reading their text.
        report_noupdate(connection, tag, "Updates are not supported when sorting by relevancy");
        return Ok(());
    }
    let key = program::pin_to_uids(&searching.search.key, Messages::of(connection.login()?)?);
    let context = Context {
        tag: tag.clone(),
        search: Search { key, ..searching.search },
        comparator: connection.session.collation.comparator,
        order: searching.order,
        source: searching.source,
        results,
    };
    if !connection.selected_mut()?.contexts.keep(context) {
        report_noupdate(connection, tag, "Search context limit reached");
    }
    Ok(())
}

/// Sends NOUPDATE for a search context that is refused or ended (RFC 5267 §4.3.1).
pub(in crate::commands) fn report_noupdate(connection: &mut Connection, tag: &Tag, text: &str) {
    let status =
        Status { tag: None, condition: Condition::No, code: Some(ResponseCode::NoUpdate(tag)), text };
    connection.write_status(status);
}

/// The change in one search's results.
struct Change {
    removed: UidSet,
    added: UidSet,
    /// All results in order, if the search is sorted and results were added.
    sorted: Vec<Uid>,
}

/// Re-evaluates the changed messages and reports added and removed results. Cancel-safe.
pub(in crate::commands) async fn update(connection: &mut Connection) -> Result<(), Failure> {
    let Some(selected) = connection.session.selected() else {
        return Ok(());
    };
    let touched = selected.contexts.touched().intersection(&selected.sequence().uids());
    let mut index = 0;
    while !touched.is_empty()
        && let Some(context) = connection.selected()?.contexts.get(index)
    {
        let context = context.clone();
        let Some(change) = reevaluate(connection, &context, &touched).await? else {
            connection.selected_mut()?.contexts.cancel(&context.tag);
            report_noupdate(connection, &context.tag, "Too many sorted results");
            continue;
        };
        // RFC 5465 §7: after EXISTS and before the results.
        if let Some((items, new)) = connection.selected()?.contexts.new_among(index, &change.added) {
            Box::pin(fetch::describe(connection, &items, &new)).await?;
        }
        let mut responses = Vec::new();
        let selected = connection.selected_mut()?;
        let sequence = Arc::clone(selected.sequence());
        let Change { removed, added, sorted } = change;
        selected.contexts.change(index, &removed, &added, sorted, &sequence, &mut responses);
        connection.out().append(&mut responses);
        index += 1;
    }
    connection.selected_mut()?.contexts.settle();
    Ok(())
}

/// Queries which of the changed messages match now. Returns `None` if too many results would have to be sorted.
async fn reevaluate(
    connection: &Connection,
    context: &Context,
    touched: &UidSet,
) -> Result<Option<Change>, Failure> {
    let store = connection.store()?;
    let mailbox = connection.selected()?.mailbox;
    let mut program = SearchProgram {
        key: compile(connection, &context.search)?,
        comparator: context.comparator,
        within: touched.clone(),
        order: Vec::new(),
        relevancy: false,
    };
    let known = context.results.uids();
    let matching = store.search(mailbox, &program).await?.uids.intersection(touched);
    let mut change = Change {
        removed: touched.intersection(known).difference(&matching),
        added: matching.difference(known),
        sorted: Vec::new(),
    };
    if !context.order.is_empty() && !change.added.is_empty() {
        // Find their positions among the others.
        program = SearchProgram {
            key: SearchKey::All,
            comparator: context.comparator,
            within: merged(&known.difference(&change.removed), &change.added),
            order: context.order.clone(),
            relevancy: false,
        };
        if program.within.len() > SORTED_MAX {
            return Ok(None);
        }
        change.sorted = store.search(mailbox, &program).await?.order;
    }
    Ok(Some(change))
}
