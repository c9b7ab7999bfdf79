//! LIST (RFC 3501 §6.3.8, RFC 5258, RFC 5819, RFC 6154, RFC 8440, RFC 9590), LSUB and XLIST.

mod select;

use std::collections::BTreeSet;

use imap_wire::command::{BasicList, List};
use imap_wire::list_match::Pattern;
use imap_wire::response::{self, ChildInfo, ListAttribute, ListForm, ListResponse, ResponseCode};
use imap_wire::types::{Capability, ListReturn, ListSelection, MailboxName, StatusItem};
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::name::{self, normal_form};
use mailstore::name_style::NameStyle;
use mailstore::rights::Rights;
use mailstore::{Rejection, StoreError};

use super::metadata::ListedAnnotations;
use super::status;
use crate::completion::{CommandResult, Completion, Failure};
use crate::connection::Connection;
use crate::connection::location::{MailboxLocation, shared_namespaces};
use crate::connection::visible::VisibleMailboxes;
use crate::convert;
use select::{ListQuery, Listed, ShownTree};

pub(super) async fn list(connection: &mut Connection, list: List) -> CommandResult {
    if list.patterns == [""] {
        return Ok(root(connection, ListForm::List));
    }
    let wanted = ListQuery {
        patterns: patterns(connection.name_style(), &list.reference, &list.patterns),
        selection: list.selection,
    };
    let returns = Returns::new(&list);
    let ListReturn { status, metadata, my_rights, .. } = list.returns.unwrap_or_default();
    let offer = connection.offer();
    if !metadata.is_empty() && !offer.has(Capability::ListMetadata) {
        return Ok(Completion::bad("METADATA is not offered on this connection"));
    }
    if my_rights && !offer.has(Capability::ListMyRights) {
        return Ok(Completion::bad("MYRIGHTS is not offered on this connection"));
    }
    let (visible, presumed) = load(connection, &wanted).await?;
    let mut annotations = ListedAnnotations::load(connection, metadata).await?;
    let statuses = status.unwrap_or_default();
    status::enable_condstore_if_requested(connection, &statuses).await?;
    let tree = ShownTree::new(&visible.tree, connection.name_style());
    for listed in wanted.select(&tree) {
        let mut attributes = returns.attributes(&listed);
        // RFC 5819 §2 allows to leave out a status that cannot be looked up.
        let existing = listed.mailbox.filter(|mailbox| listed.selected && !presumed.contains(&mailbox.name));
        let existing = existing.map(|mailbox| (mailbox, visible.location(&mailbox.name)));
        let is_unreadable = existing.as_ref().is_some_and(|(_, (_, rights))| !rights.contains(Rights::READ));
        if is_unreadable && !statuses.is_empty() {
            // RFC 9051 §6.3.9.2: explains why no STATUS response follows.
            attributes.push(ListAttribute::NoSelect);
        }
        write(connection, ListForm::List, &listed, &attributes);
        if let Some((mailbox, (location, rights))) = existing {
            if !is_unreadable {
                write_status(connection, mailbox, &statuses, &location).await?;
            }
            annotations.write(connection, mailbox, &location).await?;
            if my_rights {
                let names = connection.session.enabled.names();
                response::my_rights(connection.out(), listed.name, &rights.to_string(), names);
            }
        }
        connection.client.transport.checkpoint().await?;
    }
    Ok(completion(&visible))
}

/// LSUB (RFC 3501 §6.3.9): lists subscriptions. An unsubscribed parent of subscribed names is `\Noselect`.
pub(super) async fn lsub(connection: &mut Connection, list: BasicList) -> CommandResult {
    if list.pattern.is_empty() {
        return Ok(root(connection, ListForm::Lsub));
    }
    let pattern = patterns(connection.name_style(), &list.reference, std::slice::from_ref(&list.pattern));
    let wanted = ListQuery {
        patterns: pattern,
        selection: ListSelection {
            subscribed: true,
            recursive_match: list.pattern.ends_with('%'),
            ..ListSelection::default()
        },
    };
    let (visible, _) = load(connection, &wanted).await?;
    let tree = ShownTree::new(&visible.tree, connection.name_style());
    for listed in wanted.select(&tree) {
        let no_select = listed.mailbox.is_none() || !listed.subscribed;
        let attributes: &[ListAttribute] = if no_select { &[ListAttribute::NoSelect] } else { &[] };
        let listed = Listed { child_info: false, ..listed };
        write(connection, ListForm::Lsub, &listed, attributes);
        connection.client.transport.checkpoint().await?;
    }
    Ok(completion(&visible))
}

/// XLIST, Google's predecessor of SPECIAL-USE: LIST with special uses and `\Inbox`.
pub(super) async fn xlist(connection: &mut Connection, list: BasicList) -> CommandResult {
    if list.pattern.is_empty() {
        return Ok(root(connection, ListForm::Xlist));
    }
    let wanted = ListQuery {
        patterns: patterns(connection.name_style(), &list.reference, std::slice::from_ref(&list.pattern)),
        selection: ListSelection::default(),
    };
    let (visible, _) = load(connection, &wanted).await?;
    let tree = ShownTree::new(&visible.tree, connection.name_style());
    for listed in wanted.select(&tree) {
        let mut attributes = Returns::BASIC.attributes(&listed);
        if listed.name == "INBOX" {
            attributes.push(ListAttribute::Inbox);
        }
        write(connection, ListForm::Xlist, &listed, &attributes);
        connection.client.transport.checkpoint().await?;
    }
    Ok(completion(&visible))
}

/// Loads the candidate mailboxes, and names those that are only presumed to exist. Other accounts are queried only if a pattern can
/// match their namespace.
async fn load(
    connection: &Connection,
    wanted: &ListQuery,
) -> Result<(VisibleMailboxes, BTreeSet<name::MailboxName>), Failure> {
    let own = connection.own_store()?;
    let mut levels = shared_namespaces(&connection.services).iter();
    let mut visible = if levels.any(|level| wanted.reaches(level)) {
        VisibleMailboxes::load(&own).await?
    } else {
        let prefix = wanted.stored_prefix(connection.name_style());
        VisibleMailboxes::load_own(&own, prefix.as_deref()).await?
    };
    let presumed = visible.presume_subscribed();
    Ok((visible, presumed))
}

/// An incomplete list is no failure: mbsync and Roundcube would then lose the user's own mailboxes too.
///
/// It is one if a member's subscriptions are missing, because Thunderbird would delete its copies of those mailboxes.
fn completion(visible: &VisibleMailboxes) -> Completion {
    if visible.is_complete() {
        Completion::ok("Listed")
    } else if visible.lacks_membership() {
        Completion::no(ResponseCode::Unavailable, "Listed; some shared mailboxes are unavailable now")
    } else {
        Completion::ok("Listed; some shared mailboxes are unavailable now")
    }
}

/// An empty pattern asks for the hierarchy delimiter (RFC 3501 §6.3.8).
fn root(connection: &mut Connection, form: ListForm) -> Completion {
    let names = connection.session.enabled.names();
    let response = ListResponse {
        form,
        attributes: &[ListAttribute::NoSelect],
        name: "",
        child_info: &[],
        old_name: None,
        delimiter: connection.name_style().separator(),
    };
    response.encode(connection.out(), names);
    Completion::ok("Listed")
}

/// Compiles the patterns, treating the reference as a plain prefix (RFC 3501 §6.3.8 leaves this to the server). Names
/// are compared in normalized form, and a pattern with too many wildcards matches nothing (RFC 9051 §5.1, §6.3.9).
fn patterns(style: &NameStyle, reference: &str, patterns: &[String]) -> Vec<Pattern> {
    let compile = |pattern: &String| {
        Pattern::with_delimiter(
            &normal_form(&style.pattern(&format!("{reference}{pattern}"))),
            style.separator(),
        )
        .ok()
    };
    patterns.iter().filter_map(compile).collect()
}

/// The requested attributes.
#[derive(Clone, Copy)]
struct Returns {
    /// Whether the client used RFC 5258 syntax.
    extended: bool,
    subscribed: bool,
    children: bool,
    special_use: bool,
}

impl Returns {
    /// The attributes of a basic LIST. RFC 3348 §3 and RFC 6154 §2 allow both, and old clients rely on them.
    const BASIC: Self = Self { extended: false, subscribed: false, children: true, special_use: true };

    fn new(list: &List) -> Self {
        let asked = match &list.returns {
            None => Self::BASIC,
            Some(ListReturn { subscribed, children, special_use, .. }) => Self {
                extended: true,
                subscribed: *subscribed,
                children: *children,
                special_use: *special_use,
            },
        };
        // RFC 5258 §3.1, RFC 6154 §2: a selection option implies its return option.
        Self {
            extended: asked.extended || list.selection != ListSelection::default() || list.patterns.len() > 1,
            subscribed: asked.subscribed || list.selection.subscribed,
            special_use: asked.special_use || list.selection.special_use,
            ..asked
        }
    }

    fn attributes(self, listed: &Listed<'_>) -> Vec<ListAttribute> {
        let mut attributes = Vec::new();
        if listed.mailbox.is_none() {
            // RFC 3501 §9, `mbx-list-sflag`: at most one of these. `\NonExistent` is more precise, for clients that
            // know it (RFC 5258 §3).
            attributes.push(if self.extended { ListAttribute::NonExistent } else { ListAttribute::NoSelect });
        }
        if self.subscribed && listed.subscribed {
            attributes.push(ListAttribute::Subscribed);
        }
        if self.children {
            attributes.push(if listed.has_children {
                ListAttribute::HasChildren
            } else {
                ListAttribute::HasNoChildren
            });
        }
        if self.special_use {
            let uses = listed.mailbox.map_or(SpecialUse::NONE, |mailbox| mailbox.special_use);
            attributes.extend(convert::wire_special_uses(uses).map(ListAttribute::SpecialUse));
        }
        attributes
    }
}

fn write(connection: &mut Connection, form: ListForm, listed: &Listed<'_>, attributes: &[ListAttribute]) {
    let names = connection.session.enabled.names();
    let response = ListResponse {
        form,
        attributes,
        name: listed.name,
        child_info: if listed.child_info { &[ChildInfo::Subscribed] } else { &[] },
        old_name: None,
        delimiter: connection.name_style().separator(),
    };
    response.encode(connection.out(), names);
}

/// RFC 5819 §2: sends STATUS for a selectable mailbox that is not listed only for its children. Skips one that has
/// since been deleted.
async fn write_status(
    connection: &mut Connection,
    mailbox: &Mailbox,
    items: &[StatusItem],
    location: &MailboxLocation,
) -> Result<(), Failure> {
    let name = connection.name_style().show(mailbox.name.as_str());
    let (Ok(name), false) = (MailboxName::new(&name), items.is_empty()) else {
        return Ok(());
    };
    let written = if mailbox.is_virtual {
        // The tree has a virtual mailbox's counts as of its last access.
        match status::counted(location).await {
            Ok(counted) => status::write(connection, &name, items, &location.store, &counted).await,
            Err(error) => Err(error.into()),
        }
    } else {
        status::write(connection, &name, items, &location.store, mailbox).await
    };
    match written {
        Err(Failure::Store(StoreError::Rejected(Rejection::NoSuchMailbox | Rejection::NotPermitted))) => {
            Ok(())
        }
        written => written,
    }
}
