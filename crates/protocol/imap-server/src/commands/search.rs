//! SEARCH (RFC 3501 §6.4.4), and what it shares with SORT and ESEARCH: extended results (RFC 4731), SEARCHRES
//! (RFC 5182), MODSEQ (RFC 7162 §3.1.5), RELEVANCY (RFC 6203 §4), PARTIAL (RFC 9394) and search contexts (RFC 5267).

mod context;
mod extended;
mod filters;
mod known;
mod program;
mod saved;
mod text;

pub(super) use context::{keep, report_noupdate, update};
pub(super) use extended::{ExtendedResponse, SearchMatches};
pub(super) use filters::check_filter;
pub(super) use saved::{SAVED_SEARCH, search_change};

use std::sync::Arc;

use imap_wire::command::Search;
use imap_wire::response::{self, Condition, ResponseCode};
use imap_wire::types::{Capability, SearchKey, SearchReturn, Tag};
use mailstore::search::{SearchKey as Key, SearchProgram, SortCriterion, SortKey};
use mailstore::{MailboxId, StoreError, UidSet};

use super::limit::{self, Cut};
use super::message_set::Messages;
use crate::account_handle::AccountHandle;
use crate::completion::{CommandResult, Completion, Failure};
use crate::connection::Connection;
use crate::convert;
use crate::session::results::{Results, Source};
use crate::session::selected::Expunges;

/// A searching command: SEARCH or SORT (RFC 5267 §4.1), or ESEARCH of the selected mailbox (RFC 7377).
pub(super) struct SearchRequest {
    pub(super) search: Search,
    /// The sort criteria; empty for SEARCH.
    pub(super) order: Vec<SortCriterion>,
    /// The mailbox, if it is reported with the results.
    pub(super) source: Option<Source>,
}

pub(super) async fn search(connection: &mut Connection, tag: &Tag, mut search: Search) -> CommandResult {
    if connection.session.enabled.rev2 {
        // RFC 9051 §6.4.4: the SEARCH response no longer exists, and ALL is the default.
        search.returns.get_or_insert(SearchReturn { all: true, ..SearchReturn::default() });
    }
    let searching = SearchRequest { search, order: Vec::new(), source: None };
    execute(connection, tag, searching).await
}

/// Executes a searching command.
pub(super) async fn execute(
    connection: &mut Connection,
    tag: &Tag,
    mut searching: SearchRequest,
) -> CommandResult {
    let returns = searching.search.returns.unwrap_or_default();
    check_tag(connection, tag, returns)?;
    let SearchOutcome { matched, cut, completion } = match find(connection, &mut searching).await {
        Ok(found) => found,
        Err(failure) => {
            if returns.save && !is_bad(&failure) {
                // RFC 5182 §2.1: NO empties the saved result, BAD leaves it.
                connection.login_mut()?.saved = UidSet::new();
            }
            return Err(failure);
        }
    };
    let search = &searching.search;
    let sequence = Arc::clone(connection.selected()?.sequence());
    let modseq = matched.modseq.map(convert::wire_modseq);
    if let Some(modseq) = matched.modseq {
        connection.selected_mut()?.resume_point.record_sent(modseq);
    }
    let numbers = |results: &Results| results.numbers(&sequence, search.addressing);
    let out = connection.out();
    match (search.returns, searching.order.as_slice()) {
        (None, []) => response::search(out, numbers(&matched.results), modseq),
        (None, _) => response::sort(out, numbers(&matched.results), modseq),
        (Some(returns), _) => {
            let extended = ExtendedResponse {
                tag,
                source: searching.source.as_ref(),
                addressing: search.addressing,
                returns,
            };
            extended.write(&matched, &sequence, out);
        }
    }
    if returns.save {
        connection.login_mut()?.saved = matched.results.selected_by(returns);
    }
    if returns.update {
        keep(connection, tag, searching, matched.results)?;
    }
    Ok(Cut::report(cut, connection, completion))
}

/// Returns the tagged response to a search of `within` that has found `matches` messages. It carries EXPUNGEISSUED if one
/// of them is expunged and the client has not been notified (RFC 5530 §3).
///
/// Call it after the search: another session may expunge while that runs.
pub(super) async fn build_completion(
    connection: &mut Connection,
    within: &UidSet,
    matches: u64,
    text: &'static str,
) -> CommandResult {
    let completion = Completion::ok(text);
    let is_complete = matches == within.len();
    if !is_complete && connection.has_pending_expunges(within).await? {
        Ok(completion.with_plain(ResponseCode::ExpungeIssued))
    } else {
        Ok(completion)
    }
}

/// Rejects a second search context with the same tag (RFC 5267 §4.3).
pub(super) fn check_tag(connection: &Connection, tag: &Tag, returns: SearchReturn) -> Result<(), Failure> {
    if returns.update && connection.selected()?.contexts.has(tag) {
        let text = "A search context with this tag already exists";
        return Err(Completion::bad(text).into());
    }
    Ok(())
}

/// Prepares a search: expands filters, and checks and enables what the keys need.
pub(super) async fn prepare(
    connection: &mut Connection,
    search: &mut Search,
    order: &[SortCriterion],
) -> Result<(), Failure> {
    filters::expand(connection, search).await?;
    check_relevancy(connection, search, order)?;
    if asks_for_modseq(search) {
        connection.enable_condstore(Expunges::Held).await?;
    }
    Ok(())
}

/// Rejects RELEVANCY without a FUZZY key (RFC 6203 §4, §6), or if fuzzy search is unsupported.
fn check_relevancy(connection: &Connection, search: &Search, order: &[SortCriterion]) -> Result<(), Failure> {
    if !search.returns.is_some_and(|returns| returns.relevancy) && !is_by_relevancy(order) {
        return Ok(());
    }
    let is_fuzzy = search.key.any(&mut |key| matches!(key, SearchKey::Fuzzy(_)));
    if is_fuzzy && connection.offer().has(Capability::SearchFuzzy) {
        return Ok(());
    }
    Err(Completion::bad("RELEVANCY requires the FUZZY search key").into())
}

fn is_by_relevancy(order: &[SortCriterion]) -> bool {
    order.iter().any(|criterion| criterion.key == SortKey::Relevancy)
}

/// Returns whether a search uses MODSEQ, which enables CONDSTORE (RFC 7162 §3.1).
fn asks_for_modseq(search: &Search) -> bool {
    search.key.any(&mut |key| matches!(key, SearchKey::ModSeq(..)))
}

fn is_bad(failure: &Failure) -> bool {
    matches!(failure, Failure::Completion(completion) if completion.condition == Condition::Bad)
}

/// The outcome of a search.
struct SearchOutcome {
    matched: SearchMatches,
    /// Where the message limit stopped the search.
    cut: Option<Cut>,
    /// The tagged response.
    completion: Completion,
}

/// Searches the selected mailbox.
async fn find(connection: &mut Connection, searching: &mut SearchRequest) -> Result<SearchOutcome, Failure> {
    prepare(connection, &mut searching.search, &searching.order).await?;
    // Sequence numbers in the keys must mean what the client meant, so expunges are held back.
    connection.sync(Expunges::Held).await?;
    let search = &searching.search;
    let mailbox = connection.selected()?.mailbox;
    let key = compile(connection, search)?;
    let mut within = searched(&key, connection.selected()?.sequence().uids());
    let cut = if searching.order.is_empty() {
        limit::cut(connection, &mut within)
    } else {
        limit::check_whole(connection, &within)?;
        None
    };
    let program = SearchProgram {
        key,
        comparator: connection.session.collation.comparator,
        within,
        order: searching.order.clone(),
        relevancy: search.returns.is_some_and(|returns| returns.relevancy),
    };
    if let Some(uids) = known::known_matches(connection, &program).await? {
        let matched =
            SearchMatches { results: Results::new(uids, None), modseq: None, relevancy: Vec::new() };
        return Ok(SearchOutcome { matched, cut, completion: Completion::ok("Searched") });
    }
    let store = connection.store()?;
    let asked = query(&store, mailbox, &program, search);
    let matched = connection.in_progress(asked).await??;
    let matches = matched.results.uids().len();
    let completion = build_completion(connection, &program.within, matches, "Searched").await?;
    Ok(SearchOutcome { matched, cut, completion })
}

/// Queries the storage for the matches and the MODSEQ to report: that of the messages which MIN, MAX and PARTIAL select
/// if the client requests nothing else, otherwise that of all matches (RFC 4731 §3.2).
pub(super) async fn query(
    store: &AccountHandle,
    mailbox: MailboxId,
    program: &SearchProgram,
    search: &Search,
) -> Result<SearchMatches, StoreError> {
    let found = store.search(mailbox, program).await?;
    let uids = found.uids.intersection(&program.within);
    let order = (!program.order.is_empty()).then_some(found.order);
    let mut matched =
        SearchMatches { results: Results::new(uids, order), modseq: None, relevancy: found.relevancy };
    if !asks_for_modseq(search) || matched.results.uids().is_empty() {
        return Ok(matched);
    }
    matched.modseq = found.highest_modseq;
    let returned = matched.results.selected_by(search.returns.unwrap_or_default());
    if returned == *matched.results.uids() {
        return Ok(matched);
    }
    let program = SearchProgram {
        key: Key::All,
        comparator: program.comparator,
        within: returned,
        order: Vec::new(),
        relevancy: false,
    };
    let of_returned = store.search(mailbox, &program).await?;
    matched.modseq = of_returned.highest_modseq.or(matched.modseq);
    Ok(matched)
}

/// Returns the messages that a search examines; the message limit applies to these (RFC 9738 §3).
pub(super) fn searched(key: &Key, all: UidSet) -> UidSet {
    match key {
        Key::Uids(named) => all.intersection(named),
        Key::And(keys) => keys.iter().fold(all, |all, key| searched(key, all)),
        _ => all,
    }
}

/// Compiles a search of the selected mailbox into the storage's form.
pub(super) fn compile(connection: &Connection, search: &Search) -> Result<Key, Failure> {
    compile_among(connection, search, Messages::of(connection.login()?)?)
}

/// Like [`compile`], for a mailbox with these messages.
pub(super) fn compile_among(
    connection: &Connection,
    search: &Search,
    messages: Messages<'_>,
) -> Result<Key, Failure> {
    if !text::is_known(&search.charset) {
        return Err(Completion::no(ResponseCode::BadCharset(text::CHARSETS), "Charset is not known").into());
    }
    let terms =
        program::CompileContext { messages, now: connection.services.environment.now(), fuzzy: false };
    program::compile(&search.key, &search.charset, &terms)
}
