//! Mailboxes (RFC 8621 §2).

mod set;

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use mailstore::MailboxId;
use mailstore::emails::{CountedMailbox, ObjectId, ObjectType, Snapshot};
use mailstore::mailbox::SpecialUse;
use mailstore::name::SEPARATOR;
use mailstore::rights::Rights;
use serde_json::{Value, json};

use super::standard::{
    self, Comparator, Get, Matcher, Query, QueryChanges, build_filter, check_sort, kept, operand, take,
    unsupported_filter,
};
use crate::call::{Arguments, Call, MethodResult};
use crate::error::MethodError;
use crate::ids::{self, MailboxIds};
use crate::limits::{CONFLICTS_MAX, MAILBOX_FILTER_BYTES_MAX};
use crate::login::User;
use crate::sharing::Visit;
pub(super) use set::set;

const COUNTS: [&str; 4] = ["totalEmails", "unreadEmails", "totalThreads", "unreadThreads"];
const PROPERTIES: [&str; 11] = [
    "id",
    "name",
    "parentId",
    "role",
    "sortOrder",
    COUNTS[0],
    COUNTS[1],
    COUNTS[2],
    COUNTS[3],
    "myRights",
    "isSubscribed",
];

/// The mailboxes of an account, and the user's rights if it is not their own.
pub(super) struct Tree(pub(super) BTreeMap<MailboxId, CountedMailbox>, Option<Visit>, MailboxIds);

impl Tree {
    /// Returns the tree of the user's own account.
    pub(super) fn of(mailboxes: Vec<CountedMailbox>) -> Self {
        Self(
            mailboxes.into_iter().map(|mailbox| (mailbox.id, mailbox)).collect(),
            None,
            MailboxIds::default(),
        )
    }

    /// Returns the tree, with the rest of the snapshot that it is of.
    pub(super) async fn read(user: &User) -> Result<(Self, Snapshot), MethodError> {
        let (mut snapshot, visit) = user.mailboxes().await?;
        let Self(mailboxes, ..) = Self::of(std::mem::take(&mut snapshot.mailboxes));
        Ok((Self(mailboxes, visit, user.mailbox_ids()), snapshot))
    }

    fn rights(&self, mailbox: MailboxId) -> Rights {
        self.1.as_ref().map_or(Rights::ALL, |visit| visit.rights.get(&mailbox).copied().unwrap_or_default())
    }

    pub(super) fn find(&self, id: &str) -> Option<&CountedMailbox> {
        self.0.get(&self.2.parse(id)?)
    }

    fn id(&self, mailbox: MailboxId) -> String {
        self.2.text(mailbox)
    }

    fn parent(&self, mailbox: &CountedMailbox) -> Option<&CountedMailbox> {
        self.0.get(&mailbox.parent?)
    }

    /// Returns what a mailbox's name adds to that of its parent. That includes the levels in between, which IMAP can
    /// leave without a mailbox.
    fn own_name<'a>(&self, mailbox: &'a CountedMailbox) -> &'a str {
        let parent =
            self.parent(mailbox).map_or(0, |parent| parent.name.as_str().len() + SEPARATOR.len_utf8());
        mailbox.name.as_str().get(parent..).unwrap_or_default()
    }

    /// Returns a mailbox and its ancestors, from the top down.
    fn path<'a>(&'a self, mailbox: &'a CountedMailbox) -> Vec<&'a CountedMailbox> {
        let mut path: Vec<_> = std::iter::successors(Some(mailbox), |mailbox| self.parent(mailbox)).collect();
        path.reverse();
        path
    }

    fn object(&self, mailbox: &CountedMailbox) -> Value {
        let counts = mailbox.counts;
        let has = |needed| self.rights(mailbox.id).contains(needed);
        let is_movable = !mailbox.name.is_inbox() && has(Rights::DELETE_MAILBOX);
        json!({
            "id": self.id(mailbox.id),
            "name": self.own_name(mailbox),
            "parentId": mailbox.parent.map(|id| self.id(id)),
            "role": role(mailbox),
            "sortOrder": mailbox.sort_order,
            "totalEmails": counts.emails,
            "unreadEmails": counts.unread_emails,
            "totalThreads": counts.threads,
            "unreadThreads": counts.unread_threads,
            "myRights": {
                "mayReadItems": has(Rights::READ), "mayAddItems": has(Rights::INSERT),
                "mayRemoveItems": has(Rights::DELETE_MESSAGES.with(Rights::EXPUNGE)),
                "maySetSeen": has(Rights::SEEN), "maySetKeywords": has(Rights::WRITE), "mayCreateChild": has(Rights::CREATE),
                "mayRename": is_movable, "mayDelete": is_movable, "maySubmit": has(Rights::POST),
            },
            "isSubscribed": mailbox.is_subscribed,
        })
    }

    fn matches(
        &self,
        mailbox: &CountedMailbox,
        call: &Call<'_>,
        filter: &Value,
    ) -> Result<bool, MethodError> {
        let test = |property: &str, value: &Value| {
            Ok(match property {
                "parentId" => {
                    operand::<Option<String>>(property, value)?.as_deref().map(|id| call.id(id))
                        == mailbox.parent.map(|id| self.id(id)).as_deref()
                }
                "name" => self
                    .own_name(mailbox)
                    .to_lowercase()
                    .contains(&operand::<String>(property, value)?.to_lowercase()),
                "role" => operand::<Option<String>>(property, value)? == role(mailbox),
                "hasAnyRole" => operand::<bool>(property, value)? == role(mailbox).is_some(),
                "isSubscribed" => operand::<bool>(property, value)? == mailbox.is_subscribed,
                _ => {
                    return Err(unsupported_filter(format!("mailboxes have no condition {property:.100}")));
                }
            })
        };
        build_filter(filter, &mut Matcher(test))
    }

    fn compare(&self, sort: &[Comparator], one: &CountedMailbox, other: &CountedMailbox) -> Ordering {
        let folded = |mailbox| self.own_name(mailbox).chars().flat_map(char::to_uppercase);
        let mut orders = sort.iter().map(|comparator| {
            let order = match comparator.property.as_str() {
                "name" => folded(one).cmp(folded(other)),
                _ => one.sort_order.cmp(&other.sort_order),
            };
            if comparator.is_descending() { order.reverse() } else { order }
        });
        orders.find(|order| order.is_ne()).unwrap_or(one.id.cmp(&other.id))
    }

    /// Returns the result of a query (RFC 8621 §2.3).
    fn list(
        &self,
        call: &Call<'_>,
        filter: &Value,
        sort: &[Comparator],
        shape: Shape,
    ) -> Result<Vec<MailboxId>, MethodError> {
        check_sort(sort, &["sortOrder", "name"])?;
        if filter.to_string().len() > MAILBOX_FILTER_BYTES_MAX {
            return Err(unsupported_filter("the filter is too large"));
        }
        let mut matching = BTreeSet::new();
        for mailbox in self.0.values() {
            if self.matches(mailbox, call, filter)? {
                matching.insert(mailbox.id);
            }
        }
        let paths = matching.iter().filter_map(|id| self.0.get(id)).map(|mailbox| self.path(mailbox));
        let mut paths: Vec<_> = paths
            .filter(|path| {
                !shape.filters_as_tree || path.iter().all(|mailbox| matching.contains(&mailbox.id))
            })
            .collect();
        if !shape.sorts_as_tree {
            paths.iter_mut().for_each(|path| drop(path.drain(..path.len() - 1)));
        }
        paths.sort_by(|one, other| {
            let fork = one.iter().zip(other).find(|(one, other)| one.id != other.id);
            fork.map_or(one.len().cmp(&other.len()), |(one, other)| self.compare(sort, one, other))
        });
        Ok(paths.iter().filter_map(|path| Some(path.last()?.id)).collect())
    }
}

/// Whether a query takes the ancestors of a mailbox into account.
#[derive(Clone, Copy)]
struct Shape {
    sorts_as_tree: bool,
    filters_as_tree: bool,
}

impl Shape {
    fn take(arguments: &mut Arguments) -> Result<Self, MethodError> {
        Ok(Self {
            sorts_as_tree: take(arguments, "sortAsTree")?,
            filters_as_tree: take(arguments, "filterAsTree")?,
        })
    }
}

/// A mailbox with several special uses has the role of the first.
fn role(mailbox: &CountedMailbox) -> Option<String> {
    let mut uses =
        SpecialUse::NAMES.iter().filter(|(special_use, _)| mailbox.special_use.contains(*special_use));
    let name = if mailbox.name.is_inbox() { "inbox" } else { uses.next()?.1 };
    Some(name.trim_start_matches('\\').to_ascii_lowercase())
}

pub(super) async fn get(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request = Get::parse(call, arguments)?;
    let (tree, snapshot) = Tree::read(call.user).await?;
    let objects = match &request.ids {
        Some(given) => {
            given.iter().filter_map(|id| tree.find(id)).map(|mailbox| tree.object(mailbox)).collect()
        }
        None => tree.0.values().map(|mailbox| tree.object(mailbox)).collect(),
    };
    request.respond(call, &ids::state(snapshot.states.mailbox), &PROPERTIES, objects)
}

pub(super) async fn changes(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let (mut response, has_only_counts) = standard::changes(call, ObjectType::Mailbox, arguments).await?;
    response["updatedProperties"] = json!(has_only_counts.then_some(COUNTS));
    Ok(response)
}

pub(super) async fn query(call: &mut Call<'_>, mut arguments: Arguments) -> MethodResult {
    let shape = Shape::take(&mut arguments)?;
    let request: Query = call.parse(arguments)?;
    let (tree, snapshot) = Tree::read(call.user).await?;
    let found = tree.list(call, &request.filter, &request.sort, shape)?;
    request.page(
        call,
        &ids::state(snapshot.states.mailbox),
        found.into_iter().map(|id| tree.id(id)).collect(),
    )
}

/// Removes every changed mailbox with its descendants, and adds those back that match.
pub(super) async fn query_changes(call: &mut Call<'_>, mut arguments: Arguments) -> MethodResult {
    let shape = Shape::take(&mut arguments)?;
    let request: QueryChanges = call.parse(arguments)?;
    for _ in 0..CONFLICTS_MAX {
        let (tree, snapshot) = Tree::read(call.user).await?;
        let changes =
            standard::logged_changes(call, ObjectType::Mailbox, &request.since_query_state, u64::MAX).await?;
        if changes.state != snapshot.states.mailbox {
            let read_at = ids::state(snapshot.states.mailbox);
            // No query depends on the counts, which every new message changes.
            if !standard::logged_changes(call, ObjectType::Mailbox, &read_at, u64::MAX).await?.has_only_counts
            {
                continue;
            }
        }
        let found = tree.list(call, &request.filter, &request.sort, shape)?;
        let set = |ids: Vec<ObjectId>| {
            if changes.has_only_counts {
                BTreeSet::new()
            } else {
                ids.into_iter().map(ObjectId::mailbox).collect()
            }
        };
        let created = set(changes.created);
        let updated = set(changes.updated);
        let mut removed = set(changes.destroyed);
        let is_affected =
            |mailbox: &&CountedMailbox| tree.path(mailbox).iter().any(|above| updated.contains(&above.id));
        removed.extend(
            tree.0.values().filter(is_affected).map(|mailbox| mailbox.id).filter(|id| !created.contains(id)),
        );
        let added = (0..)
            .zip(&found)
            .filter(|(_, id)| removed.contains(id) || created.contains(id))
            .map(|(index, id)| (index, tree.id(*id)))
            .collect();
        let removed = removed.into_iter().map(|id| tree.id(id)).collect();
        return kept(call, request.respond(&ids::state(changes.state), found.len() as u64, removed, added)?);
    }
    Err(standard::CANNOT_CALCULATE)
}
