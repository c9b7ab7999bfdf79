//! ESEARCH (RFC 7377): SEARCH in mailboxes that need not be selected.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use imap_wire::command::{Addressing, MailboxFilter, MultiSearch, Search};
use imap_wire::response::ResponseCode;
use imap_wire::types::{self as wire, MessageSet, SearchKey, SearchReturn, Tag};
use mailstore::mailbox::Mailbox;
use mailstore::name::MailboxName;
use mailstore::query::{MailboxRef, TreeEntry};
use mailstore::rights::Rights;
use mailstore::search::{SearchKey as Key, SearchProgram};
use mailstore::{ModSeq, Rejection, StoreError, Uid, UidSet};
use tokio::time::Instant;

use super::limit;
use super::message_set::Messages;
use super::search::{self, ExtendedResponse, SearchMatches, SearchRequest};
use crate::account_handle::AccountHandle;
use crate::completion::{CommandResult, Completion, Failure};
use crate::connection::Connection;
use crate::connection::location::{MailboxKey, MailboxLocation, is_below, shared_namespaces};
use crate::connection::visible::VisibleMailboxes;
use crate::convert;
use crate::session::mailboxes::Mailboxes;
use crate::session::results::Source;
use crate::session::selected::Expunges;
use crate::session::sequence_map::SequenceMap;

/// Maximum number of non-empty mailboxes that one command searches.
const MAILBOXES_MAX: usize = 2000;

/// Maximum number of named mailboxes that are looked up one by one. For more, the whole tree is read.
const SINGLE_LOOKUPS_MAX: usize = 4;

/// Deadline for starting on the last mailbox. Each mailbox gets the time limit of a separate SEARCH.
const TIME_MAX: Duration = Duration::from_secs(120);

pub(super) async fn esearch(connection: &mut Connection, tag: &Tag, command: MultiSearch) -> CommandResult {
    let MultiSearch { sources, mut search } = command;
    let returns = search.returns.unwrap_or(SearchReturn { all: true, ..SearchReturn::default() });
    search.returns = Some(returns);
    let of_selected = sources.iter().filter(|source| source.is_selected()).count();
    let is_selected_alone = of_selected == sources.len();
    // RFC 7377 §2.2.
    if connection.session.selected().is_none() && (is_selected_alone || of_selected > 0 || returns.update) {
        return Ok(Completion::bad("Select a mailbox first, or specify a source such as IN (personal)"));
    }
    if is_selected_alone {
        let names = connection.session.enabled.names();
        let level = connection.login()?.selected_level.as_deref();
        let source = Source::of_selected(connection.selected()?, level, names, connection.name_style());
        let searching = SearchRequest { search, order: Vec::new(), source: Some(source) };
        return search::execute(connection, tag, searching).await;
    }
    if returns.save {
        return Ok(Completion::bad("SAVE applies only to the selected mailbox"));
    }
    search::check_tag(connection, tag, returns)?;
    search::prepare(connection, &mut search, &[]).await?;
    search_mailboxes(connection, tag, &sources, &search, returns).await
}

/// Searches the mailboxes sequentially and reports each one with matches. Matches in the selected mailbox are limited
/// to messages the client knows.
async fn search_mailboxes(
    connection: &mut Connection,
    tag: &Tag,
    sources: &[MailboxFilter],
    search: &Search,
    returns: SearchReturn,
) -> CommandResult {
    // Report invalid keys even if no mailbox is searched.
    search::compile_among(connection, search, UnselectedMessages::default().messages())?;
    connection.sync(Expunges::Held).await?;
    let scope = SearchScope {
        sources,
        selected: connection.selected_key(),
        others: shared_namespaces(&connection.services),
    };
    let (targets, is_complete) = scope.load(connection).await?;
    if targets.len() > MAILBOXES_MAX {
        let text = "Too many mailboxes for one search, name fewer";
        return Ok(Completion::no(ResponseCode::Limit, text));
    }
    let messages = targets.values().map(|target| u64::from(target.mailbox.messages));
    limit::check_mailboxes(connection, messages.sum())?;
    let begun = Instant::now();
    let mut last_progress = begun;
    let mut is_enabled = false;
    let mut completion = Completion::ok("Searched");
    for target in targets.values() {
        if begun.elapsed() > TIME_MAX {
            let text = "Not all mailboxes were searched in time, name fewer";
            return Ok(Completion::no(ResponseCode::Limit, text));
        }
        let Some(matched) = find(connection, search, &mut last_progress, target).await? else {
            continue;
        };
        if target.is_selected {
            let key = search::compile(connection, search)?;
            let within = search::searched(&key, connection.selected()?.sequence().uids());
            completion =
                search::build_completion(connection, &within, matched.results.uids().len(), "Searched")
                    .await?;
        }
        let names = connection.session.enabled.names();
        let source = Source::new(&target.mailbox, names, connection.name_style());
        let extended = ExtendedResponse { tag, source: Some(&source), addressing: Addressing::Uid, returns };
        extended.write(&matched, &SequenceMap::default(), connection.out());
        connection.client.transport.checkpoint().await?;
        if returns.update && target.is_selected {
            let searching = SearchRequest { search: search.clone(), order: Vec::new(), source: Some(source) };
            search::keep(connection, tag, searching, matched.results)?;
            is_enabled = true;
        }
    }
    if returns.update && !is_enabled {
        search::report_noupdate(connection, tag, "The selected mailbox is not among those searched");
    }
    Ok(if is_complete {
        completion
    } else {
        Completion::no(ResponseCode::Unavailable, "Not all mailboxes of others could be searched")
    })
}

/// The mailboxes that the client specified.
struct SearchScope<'a> {
    sources: &'a [MailboxFilter],
    selected: Option<MailboxKey>,
    /// Top-level names of the non-personal namespaces (RFC 2342).
    others: &'static [&'static str],
}

/// A mailbox to search.
struct Target {
    /// The mailbox, named as the user sees it.
    mailbox: Mailbox,
    store: Arc<AccountHandle>,
    is_selected: bool,
}

/// Sorted by name.
type Targets = BTreeMap<MailboxName, Target>;

impl SearchScope<'_> {
    /// Resolves the mailboxes that can have matches, and returns whether the list is complete.
    async fn load(&self, connection: &mut Connection) -> Result<(Targets, bool), Failure> {
        let own = connection.own_store()?;
        let filters: Vec<Mailboxes> = self
            .sources
            .iter()
            .filter_map(|source| Mailboxes::new(source, connection.name_style()))
            .collect();
        if !self.sources.iter().any(MailboxFilter::is_selected)
            && let Some(names) = few_names(&filters)
        {
            let mut targets = connection.in_progress(self.own_named(&own, names)).await??;
            self.add_named(connection, &mut targets).await?;
            return Ok((targets, true));
        }
        // Explicitly named mailboxes are looked up individually.
        let mut listed = filters.iter().filter(|filter| !matches!(filter, Mailboxes::Named(_)));
        let needs_others = listed.any(|filter| filter.include_others(self.others));
        let load = async {
            if needs_others {
                VisibleMailboxes::load(&own).await
            } else {
                VisibleMailboxes::load_own(&own, None).await
            }
        };
        let visible = connection.in_progress(load).await??;
        let mut targets = self.among(&visible, &filters);
        self.add_selected(connection, &mut targets).await?;
        self.add_named(connection, &mut targets).await?;
        Ok((targets, visible.is_complete()))
    }

    /// Looks up the user's own mailboxes with these names, without reading the tree.
    async fn own_named(
        &self,
        own: &Arc<AccountHandle>,
        names: BTreeSet<MailboxName>,
    ) -> Result<Targets, StoreError> {
        let mut targets = Targets::new();
        for name in names {
            let location = MailboxLocation { store: Arc::clone(own), name: name.clone(), level: None };
            let access = match location.access().await {
                Err(StoreError::Rejected(Rejection::NoSuchMailbox)) => continue,
                access => access?,
            };
            if let Some(target) = self.target(location, access.mailbox, access.rights) {
                targets.insert(name, target);
            }
        }
        Ok(targets)
    }

    fn among(&self, visible: &VisibleMailboxes, filters: &[Mailboxes]) -> Targets {
        let selected_is_meant = self.sources.iter().any(MailboxFilter::is_selected);
        let target = |entry: &TreeEntry| {
            let mailbox = entry.mailbox.as_ref()?;
            let (location, rights) = visible.location(&entry.name);
            let target = self.target(location, mailbox.clone(), rights)?;
            // A virtual mailbox's messages are found in their source mailboxes, unless it is named explicitly.
            let means = |filter: &Mailboxes| {
                (!mailbox.is_virtual || matches!(filter, Mailboxes::Named(_)))
                    && filter.contain(&entry.name, entry.subscribed, self.others)
            };
            let is_requested = (selected_is_meant && target.is_selected) || filters.iter().any(means);
            is_requested.then(|| (entry.name.clone(), target))
        };
        visible.tree.entries.iter().filter_map(target).collect()
    }

    /// Adds the selected mailbox if it is requested and is another user's unlisted mailbox; listing needs a separate
    /// right.
    async fn add_selected(&self, connection: &Connection, targets: &mut Targets) -> Result<(), Failure> {
        let is_requested = self.sources.iter().any(MailboxFilter::is_selected);
        let login = connection.login()?;
        let is_others = login.selected_level.is_some();
        if !(is_requested && is_others) || targets.values().any(|target| target.is_selected) {
            return Ok(());
        }
        let location = MailboxLocation {
            store: Arc::clone(&login.selected_store),
            name: connection.selected()?.name.clone(),
            level: login.selected_level.clone(),
        };
        if let Some((name, location, access)) = location.load().await? {
            let target = self.target(location, access.mailbox, access.rights);
            let selected = target.filter(|target| target.is_selected);
            targets.extend(selected.map(|target| (name, target)));
        }
        Ok(())
    }

    /// Adds other users' explicitly named mailboxes, which need no lookup right (RFC 7377 §2.2).
    async fn add_named(&self, connection: &Connection, targets: &mut Targets) -> Result<(), Failure> {
        for source in self.sources {
            let MailboxFilter::Mailboxes(names) = source else {
                continue;
            };
            let is_of_others = |name: &&wire::MailboxName| {
                convert::mailbox_name(name, connection.name_style())
                    .is_ok_and(|name| is_below(&name, self.others))
            };
            for name in names.iter().filter(is_of_others) {
                let location = match connection.location(name).await {
                    // Invalid names are skipped, like nonexistent ones (RFC 5465 §3.1).
                    Err(Failure::Store(StoreError::Rejected(_))) => continue,
                    location => location?,
                };
                if let Some((name, location, access)) = location.load().await? {
                    let target = self.target(location, access.mailbox, access.rights);
                    targets.extend(target.map(|target| (name, target)));
                }
            }
        }
        Ok(())
    }

    /// Returns the search target, or `None` if the mailbox cannot have matches.
    fn target(&self, location: MailboxLocation, mailbox: Mailbox, rights: Rights) -> Option<Target> {
        let is_selected = self.selected == Some((location.store.account(), mailbox.id));
        // The client may still know expunged messages of the selected mailbox, and a virtual mailbox's count is only
        // updated on access.
        let has_messages =
            is_selected || mailbox.is_virtual || (mailbox.messages > 0 && rights.contains(Rights::READ));
        has_messages.then_some(Target { mailbox, store: location.store, is_selected })
    }
}

/// Returns the names in the filters, if the filters only name mailboxes, and few enough to look them up one by one.
fn few_names(filters: &[Mailboxes]) -> Option<BTreeSet<MailboxName>> {
    let mut all = BTreeSet::new();
    for filter in filters {
        let Mailboxes::Named(names) = filter else { return None };
        all.extend(names.iter().cloned());
    }
    (all.len() <= SINGLE_LOOKUPS_MAX).then_some(all)
}

/// The message sets that search keys can refer to in an unselected mailbox.
#[derive(Default)]
struct UnselectedMessages {
    sequence: SequenceMap,
    recent: UidSet,
    /// Always empty: the saved result belongs to the selected mailbox.
    saved: UidSet,
}

impl UnselectedMessages {
    fn messages(&self) -> Messages<'_> {
        Messages { sequence: &self.sequence, saved: &self.saved, recent: &self.recent }
    }
}

/// Returns the matches in a mailbox, or `None` if it has been deleted or is no longer readable.
async fn find(
    connection: &mut Connection,
    search: &Search,
    last_progress: &mut Instant,
    target: &Target,
) -> Result<Option<SearchMatches>, Failure> {
    let store = &target.store;
    let id = target.mailbox.id;
    if target.mailbox.is_virtual && !target.is_selected {
        let mailbox = MailboxRef::Id(id);
        let load = store.changes(&mailbox, ModSeq::MAX);
        if unless_gone(connection.still_in_progress(last_progress, load).await?)?.is_none() {
            return Ok(None);
        }
    }
    let mut program = SearchProgram {
        key: Key::All,
        comparator: connection.session.collation.comparator,
        within: UidSet::range(Uid::MIN, Uid::MAX),
        order: Vec::new(),
        relevancy: false,
    };
    if target.is_selected {
        program.key = search::compile(connection, search)?;
        program.within = connection.selected()?.sequence().uids();
    } else {
        let mut known = UnselectedMessages::default();
        // `\Recent` applies only to the owner, as in SELECT.
        if store.is_own()
            && let Some(first) = target.mailbox.first_recent_uid
        {
            known.recent = UidSet::range(first, Uid::MAX);
        }
        if search.key.any(&mut names_messages) {
            // Sequence numbers and `*` refer to this mailbox (RFC 7377 §2).
            let all = connection.still_in_progress(last_progress, store.search(id, &program));
            let Some(all) = unless_gone(all.await?)? else {
                return Ok(None);
            };
            known.sequence = SequenceMap::new(&all.uids);
        }
        program.key = search::compile_among(connection, search, known.messages())?;
    }
    program.relevancy = search.returns.is_some_and(|returns| returns.relevancy);
    let asked = search::query(store, id, &program, search);
    Ok(unless_gone(connection.still_in_progress(last_progress, asked).await?)?)
}

fn names_messages(key: &SearchKey) -> bool {
    matches!(key, SearchKey::Sequence(MessageSet::Numbers(_)) | SearchKey::Uid(MessageSet::Numbers(_)))
}

fn unless_gone<T>(result: Result<T, StoreError>) -> Result<Option<T>, StoreError> {
    match result {
        Err(StoreError::Rejected(Rejection::NoSuchMailbox | Rejection::NotPermitted)) => Ok(None),
        result => result.map(Some),
    }
}
