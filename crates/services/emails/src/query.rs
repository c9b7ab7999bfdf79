//! Filters, sorts and pages the Emails of a view.

mod evaluation;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::BoxFuture;
use mailstore::emails::index::{Change, ChangeKind};
use mailstore::emails::query::{
    EmailPage, EmailQuery, Filter, KeywordScope, QueryChanges, SortProperty, Window, window_start,
};
use mailstore::emails::{ObjectType, SEEN, State};
use mailstore::message::{EmailId, ThreadId};
use mailstore::search::SearchKey;
use mailstore::{AccountId, MailboxId, ReachedLimit, Rejection, StoreError, UidSet};
use tokio::time::Instant;

use crate::log;
use crate::service::{EmailService, HeldView};
use crate::view::{ArrivalList, Newest};
use crate::views::Viewer;
pub(crate) use evaluation::Findings;
use evaluation::{ContentKeys, Listing};

/// An Email and one of its copies.
type LocatedEmail = (EmailId, (MailboxId, mailstore::Uid));

/// How long the searches of one query may take together.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(60);
/// How often a query catches up with the mail that arrives or moves during its searches, before it keeps the view locked.
const UNLOCKED_ROUNDS: usize = 2;

/// Runs SEARCH on some messages of a mailbox, and returns those that match.
pub type TextSearch<'a> =
    &'a (dyn Fn(MailboxId, SearchKey, UidSet) -> BoxFuture<'a, Result<UidSet, StoreError>> + Sync);

/// What has changed since a state.
#[derive(Default)]
struct Changed {
    /// Whether each Email is new.
    emails: HashMap<EmailId, bool>,
    threads: HashSet<ThreadId>,
}

impl Changed {
    fn with(mut self, change: Change) -> Self {
        match change.of {
            ObjectType::Email => {
                _ = self.emails.entry(EmailId(change.id.0)).or_insert(change.kind == ChangeKind::Created)
            }
            ObjectType::Thread => _ = self.threads.insert(ThreadId(change.id.0)),
            ObjectType::Mailbox => {}
        }
        self
    }
}

impl EmailService {
    /// See [`Emails::query_emails`](mailstore::ports::Emails::query_emails).
    pub async fn query(
        &self,
        viewer: &Viewer,
        query: &EmailQuery,
        window: Window,
        search: TextSearch<'_>,
    ) -> Result<EmailPage, StoreError> {
        let limit = window.limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
        let wanted = match (window.anchor, usize::try_from(window.position)) {
            (None, Ok(start)) => start.saturating_add(limit),
            _ => usize::MAX,
        };
        let (view, Listing { ids, total }) = self.list(viewer, query, wanted, search).await?;
        let anchor = window.anchor.map(|anchor| ids.iter().position(|id| *id == anchor));
        let start = (anchor != Some(None)).then(|| window_start(window.position, anchor.flatten(), total));
        Ok(EmailPage {
            state: view.header.states.email,
            total: total as u64,
            position: start.map(|start| start as u64),
            ids: ids.into_iter().skip(start.unwrap_or(usize::MAX)).take(limit).collect(),
        })
    }

    /// See [`Emails::query_changes`](mailstore::ports::Emails::query_changes). Every changed Email is removed, and added again if it matches.
    pub async fn query_changes(
        &self,
        viewer: &Viewer,
        query: &EmailQuery,
        since: State,
        search: TextSearch<'_>,
    ) -> Result<Option<QueryChanges>, StoreError> {
        let (view, Listing { ids, total }) = self.list(viewer, query, usize::MAX, search).await?;
        let state = view.header.states.email;
        let version = view.header.version;
        let changed = if viewer.scope.is_some() {
            let later = view.shared_changes(ObjectType::Email, since);
            later.map(|later| later.fold(Changed::default(), |changed, (_, change)| changed.with(change)))
        } else {
            let logged = self.store.read_messages(viewer.account, u64::MAX, move |rows| {
                let mut changed = Changed::default();
                let known = log::each_after(rows, ObjectType::Email, since, |number, change| {
                    if number <= version {
                        changed = std::mem::take(&mut changed).with(change);
                    }
                    number <= version
                })?;
                Ok(known.map(|_| changed))
            });
            logged.await?
        };
        let Some(Changed { mut emails, mut threads }) = changed else {
            return Ok(None);
        };
        if query.depends_on_threads() && !emails.is_empty() {
            threads.extend(emails.keys().filter_map(|id| view.emails.get(id)?.thread()));
            for id in threads.iter().filter_map(|thread| view.threads.get(thread)).flatten() {
                emails.entry(*id).or_insert(false);
            }
        }
        let removed: BTreeSet<_> = emails.iter().filter(|(_, is_new)| !**is_new).map(|(id, _)| *id).collect();
        Ok(Some(QueryChanges {
            state,
            total: total as u64,
            removed: removed.into_iter().collect(),
            added: (0..).zip(ids).filter(|(_, id)| emails.contains_key(id)).collect(),
        }))
    }

    /// Returns at least the first `wanted` Emails of a query's result, and the view that it holds for.
    async fn list(
        &self,
        viewer: &Viewer,
        query: &EmailQuery,
        wanted: usize,
        search: TextSearch<'_>,
    ) -> Result<(HeldView, Listing), StoreError> {
        let mut findings = Findings::of(query);
        let until = Instant::now() + SEARCH_TIME_MAX;
        let mut view = self.current(viewer).await?;
        if let Some(list) = listed_by_arrival(query) {
            let collapses_threads = query.collapses_threads;
            let (view, Newest { ids, total, examined }) =
                self.compute(view, move |view| view.newest(list, collapses_threads, wanted)).await?;
            self.examined.fetch_add(examined as u64, Ordering::Relaxed);
            self.views.lock().resize(viewer, view.bytes());
            return Ok((view, Listing { ids, total }));
        }
        if let Some(listing) = Findings::repeat(&view, query, wanted) {
            return Ok((view, listing));
        }
        self.examined.fetch_add(view.len() as u64, Ordering::Relaxed);
        findings.reuse(&mut view);
        // What the content says about an Email never changes, so the account's other calls need not wait for it.
        for round in 0.. {
            if !findings.needs_content() {
                break;
            }
            let (filter, unread);
            filter = query.filter.clone();
            (view, (findings, unread)) = self
                .compute(view, move |view| {
                    let unread = findings.unread(view, &filter);
                    (findings, unread)
                })
                .await?;
            if unread.is_empty() {
                break;
            }
            let held = (round >= UNLOCKED_ROUNDS).then_some(view);
            let reading = self.read_content(viewer.account, query, &unread, search, &mut findings);
            let read = tokio::time::timeout_at(until, Box::pin(reading)).await;
            read.map_err(|_| StoreError::Limit(ReachedLimit::QueryTime))??;
            view = match held {
                Some(view) if are_in_place(&unread, search).await? => view,
                stale => {
                    drop(stale);
                    self.current(viewer).await?
                }
            };
            // A search passes over a message that has just moved.
            let is_moved = |(id, (mailbox, uid)): &(EmailId, (MailboxId, mailstore::Uid))| {
                view.mailboxes.get(mailbox).and_then(|entry| entry.messages.get(uid)) != Some(id)
            };
            findings.mark_read(unread.iter().filter(|email| !is_moved(email)).map(|(id, _)| *id));
        }
        let query = query.clone();
        let (view, listing) =
            self.compute(view, move |view| findings.into_listing(view, query, wanted)).await?;
        self.views.lock().resize(viewer, view.bytes());
        Ok((view, listing))
    }

    /// Runs the searches of a query on some Emails, and reads the keys by which it sorts them.
    async fn read_content(
        &self,
        account: AccountId,
        query: &EmailQuery,
        emails: &[LocatedEmail],
        search: TextSearch<'_>,
        findings: &mut Findings,
    ) -> Result<(), StoreError> {
        for group in emails.chunk_by(|one, next| one.1.0 == next.1.0) {
            let within: UidSet = group.iter().map(|(_, (_, uid))| *uid).collect();
            for (key, found) in &mut findings.searches {
                let uids = match search(group[0].1.0, key.clone(), within.clone()).await {
                    Err(StoreError::Rejected(Rejection::NoSuchMailbox)) => {
                        return Err(StoreError::unavailable("a mailbox was removed during the query"));
                    }
                    uids => uids?,
                };
                found.extend(group.iter().filter(|(_, (_, uid))| uids.contains(*uid)).map(|(id, _)| *id));
            }
        }
        if let Some(keys) = &mut findings.keys {
            let listed = self.listed(account, emails.iter().map(|(_, message)| *message).collect()).await?;
            let sort = query.sort.clone();
            keys.extend(
                self.derive(account, listed, move |_, summary| ContentKeys::of(summary, &sort)).await?,
            );
        }
        Ok(())
    }
}

/// Returns whether all these copies still exist.
async fn are_in_place(emails: &[LocatedEmail], search: TextSearch<'_>) -> Result<bool, StoreError> {
    for group in emails.chunk_by(|one, next| one.1.0 == next.1.0) {
        let within: UidSet = group.iter().map(|(_, (_, uid))| *uid).collect();
        if search(group[0].1.0, SearchKey::All, within.clone()).await? != within {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns the list, if a query asks for one that a view keeps, with the newest first.
fn listed_by_arrival(query: &EmailQuery) -> Option<ArrivalList> {
    let is_by_arrival = query
        .sort
        .iter()
        .all(|comparator| comparator.property == SortProperty::Received && comparator.is_descending);
    if is_by_arrival { narrowed(ArrivalList::default(), &query.filter) } else { None }
}

/// Returns the part of a list that a filter admits, if that is a list too.
fn narrowed(list: ArrivalList, filter: &Filter) -> Option<ArrivalList> {
    match filter {
        Filter::All(operands) => operands.iter().try_fold(list, narrowed),
        Filter::InMailbox(mailbox) if list.mailbox.is_none_or(|required| required == *mailbox) => {
            Some(ArrivalList { mailbox: Some(*mailbox), ..list })
        }
        Filter::None(operands) => match operands.as_slice() {
            [Filter::Keyword(test)] if test.scope == KeywordScope::Email && test.keyword == SEEN => {
                Some(ArrivalList { omits_seen: true, ..list })
            }
            _ => None,
        },
        _ => None,
    }
}

/// Returns whether the order needs the summaries.
fn is_in_content(property: &SortProperty) -> bool {
    matches!(property, SortProperty::Sent | SortProperty::From | SortProperty::To | SortProperty::Subject)
}

/// Returns the searches of a filter, in order.
fn searches(filter: &Filter) -> Vec<SearchKey> {
    let mut keys = Vec::new();
    filter.each_leaf(&mut |leaf| {
        if let Filter::Found(key) = leaf {
            keys.push(key.clone());
        }
    });
    keys
}
