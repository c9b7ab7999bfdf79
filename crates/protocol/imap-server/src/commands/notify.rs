//! NOTIFY (RFC 5465): unsolicited events, sent between commands and during IDLE.

use std::sync::Arc;

use imap_wire::command::{EventGroup, MailboxFilter, Notify, NotifyEvent};
use imap_wire::response::{Condition, ListAttribute, ListForm, ListResponse, ResponseCode, Status};
use imap_wire::types::{MailboxName, StatusItem};
use mailstore::mailbox::Mailbox;

use super::{metadata, search, status};
use crate::cache::account_hub::Scope;
use crate::cache::account_view::AccountView;
use crate::completion::{CommandResult, Completion, Disconnect, Failure};
use crate::connection::Connection;
use crate::connection::location::shared_namespaces;
use crate::connection::notify::{NotifyState, OtherMailboxes};
use crate::convert;
use crate::session::notify::notices::{Comparison, Notice};
use crate::session::notify::{Interest, MessageEvents, SelectedEvents};
use crate::session::selected::Expunges;
use crate::status as error_status;

/// Maximum number of mailboxes that one command may name. A client that needs more should request all of them.
const NAMES_MAX: usize = mailstore::limits::MAILBOXES_MAX as usize;

/// Maximum notifications per account refresh. Beyond that, the client is better off resynchronizing itself.
const NOTICES_MAX: usize = 1000;

/// The supported events: all but AnnotationChange, which concerns message annotations (RFC 5257). Other events are
/// rejected with this list (RFC 5465 §3.1).
const EVENTS: &[&str] = &[
    "MessageNew",
    "MessageExpunge",
    "FlagChange",
    "MailboxName",
    "SubscriptionChange",
    "MailboxMetadataChange",
    "ServerMetadataChange",
];

/// Replaces the session's event subscriptions. On failure the old ones remain.
pub(super) async fn notify(connection: &mut Connection, notify: Notify) -> CommandResult {
    let Notify::Set { status, groups } = notify else {
        begin(connection, NotifyState::new(SelectedEvents::NOTHING, None))?;
        return Ok(Completion::ok("Notifications disabled"));
    };
    let mut events = groups.iter().flat_map(|group| &group.events);
    if events.any(|event: &NotifyEvent| !EVENTS.contains(&event.name())) {
        let code = ResponseCode::BadEvent(EVENTS);
        return Ok(Completion::no(code, "Some of these events are not supported"));
    }
    if groups.iter().map(names).sum::<usize>() > NAMES_MAX {
        let text = "Too many mailboxes, ask for personal or for a subtree";
        return Ok(Completion::no(ResponseCode::NotificationOverflow, text));
    }
    let others = match Interest::new(&groups, connection.name_style()) {
        Some(interest) => {
            let services = Arc::clone(&connection.services);
            let store = connection.own_store()?;
            let interest = interest.with_shared_namespaces(shared_namespaces(&services));
            let scope = Scope { annotations: interest.needs_annotations(), others: interest.needs_others() };
            let tasks = &services.connections.tasks;
            let watching = services.accounts.watch(tasks, &store, scope);
            Some(OtherMailboxes::new(interest, watching).await?)
        }
        None => None,
    };
    if let Some(others) = &others {
        report_unreadable(connection, &others.interest, &others.known);
        if status {
            report_initial_status(connection, &others.interest, &others.known).await?;
        }
    }
    begin(connection, NotifyState::new(SelectedEvents::new(&groups), others))?;
    Ok(Completion::ok("Notifications enabled"))
}

/// Counts the mailboxes that a group names.
fn names(group: &EventGroup) -> usize {
    match &group.mailboxes {
        MailboxFilter::Subtree(names)
        | MailboxFilter::SubtreeOne(names)
        | MailboxFilter::Mailboxes(names) => names.len(),
        MailboxFilter::Selected
        | MailboxFilter::SelectedDelayed
        | MailboxFilter::Inboxes
        | MailboxFilter::Personal
        | MailboxFilter::Subscribed => 0,
    }
}

fn begin(connection: &mut Connection, notifying: NotifyState) -> Result<(), Failure> {
    connection.session.enabled.notify = true;
    if let Some(selected) = connection.session.selected_mut() {
        selected.resume();
    }
    connection.login_mut()?.notify = Some(Box::new(notifying));
    connection.sync_notify_watch();
    Ok(())
}

/// RFC 5465 §3.1: reports the requested mailboxes that the user may list but not read.
fn report_unreadable(connection: &mut Connection, interest: &Interest, view: &AccountView) {
    for name in view.unreadable() {
        let subscribed = view.entry(name.as_str()).is_some_and(|entry| entry.subscribed);
        if interest.wants_events(name, subscribed) {
            report_name(connection, view, name.as_str(), None);
        }
    }
}

/// RFC 5465 §3.1: with the STATUS option, sends the initial status of each unselected mailbox.
async fn report_initial_status(
    connection: &mut Connection,
    interest: &Interest,
    view: &AccountView,
) -> Result<(), Failure> {
    let selected = connection.selected_key();
    for entry in view.entries() {
        let key = entry.mailbox.as_ref().map(|mailbox| view.key(mailbox));
        let key = key.filter(|key| Some(*key) != selected);
        let Some(mailbox) = key.and_then(|key| view.mailbox(key)) else {
            continue;
        };
        let mut items = vec![StatusItem::Messages, StatusItem::UidNext, StatusItem::UidValidity];
        match interest.initial_status(entry) {
            MessageEvents::Nothing => continue,
            MessageEvents::Counts => {}
            MessageEvents::All => items.push(StatusItem::HighestModSeq),
        }
        report_status(connection, view, mailbox, &items).await?;
    }
    Ok(())
}

async fn report_status(
    connection: &mut Connection,
    view: &AccountView,
    mailbox: &Mailbox,
    items: &[StatusItem],
) -> Result<(), Failure> {
    if let Ok(name) = MailboxName::new(&connection.name_style().show(mailbox.name.as_str())) {
        let (account, _) = view.key(mailbox);
        let store = connection.own_store()?.for_account(account);
        status::write(connection, &name, items, &store, mailbox).await?;
        connection.client.transport.checkpoint().await?;
    }
    Ok(())
}

/// Sends pending events. `expunges` says whether expunges may be sent now, unless the client asked to get them at any
/// time.
pub(crate) async fn send_updates(connection: &mut Connection, expunges: Expunges) -> Result<(), Disconnect> {
    let sent = Box::pin(send_events(connection, expunges)).await;
    connection.correct_resume_point();
    match sent {
        Ok(()) | Err(Failure::Completion(_)) => Ok(()),
        Err(Failure::Disconnect(over)) => Err(over),
        Err(Failure::Store(error)) => {
            error_status::log(&error);
            if let Some(notifying) = connection.session.notifying_mut() {
                notifying.record_failure(&error);
            }
            Ok(())
        }
    }
}

async fn send_events(connection: &mut Connection, expunges: Expunges) -> Result<(), Failure> {
    let Some(notifying) = connection.session.notifying_mut() else {
        return Ok(());
    };
    let expunges = if notifying.selected.immediate { Expunges::Sent } else { expunges };
    if let Some(fetched) = notifying.take_changes() {
        connection.report_changes(fetched, expunges).await?;
    }
    super::announce_new(connection).await?;
    update_results(connection).await?;
    let notifying = connection.session.notifying_mut();
    let Some(mut others) = notifying.and_then(|notifying| notifying.others.take()) else {
        return Ok(());
    };
    let reported = report_others(connection, &mut others).await;
    if let (Some(notifying), Ok(true) | Err(_)) = (connection.session.notifying_mut(), &reported) {
        notifying.others = Some(others);
    }
    reported.map(drop)
}

/// Reports the resulting changes to search contexts (RFC 5267 §4.3). A storage failure defers them.
async fn update_results(connection: &mut Connection) -> Result<(), Failure> {
    match Box::pin(search::update(connection)).await {
        Ok(()) | Err(Failure::Completion(_)) => Ok(()),
        Err(Failure::Store(error)) => {
            error_status::log(&error);
            if let Some(notifying) = connection.session.notifying_mut() {
                notifying.record_failure(&error);
            }
            Ok(())
        }
        Err(over) => Err(over),
    }
}

/// Sends events for unselected mailboxes. Returns `false` on overflow, which turns notifications off.
async fn report_others(connection: &mut Connection, others: &mut OtherMailboxes) -> Result<bool, Failure> {
    let Some((view, answered)) = others.take_view() else {
        return Ok(true);
    };
    let selected = connection.selected_key();
    let comparison = Comparison {
        before: &others.known,
        now: &view,
        interest: &others.interest,
        own: &others.own,
        selected,
        condstore: connection.session.enabled.condstore,
    };
    let notices = comparison.notices();
    if notices.len() > NOTICES_MAX {
        overflow(connection)?;
        return Ok(false);
    }
    for notice in notices {
        match notice {
            Notice::Name(name, old_name) => report_name(connection, &view, name, old_name),
            Notice::Status(mailbox, items) => {
                if items.contains(&StatusItem::Messages) && others.reported_outside_idle.len() < NOTICES_MAX {
                    others.reported_outside_idle.insert(view.key(mailbox));
                }
                report_status(connection, &view, mailbox, &items).await?;
            }
            Notice::Annotations(mailbox, entries) => {
                let mailbox = connection.name_style().show(mailbox);
                metadata::report_changed(connection, &mailbox, &entries);
            }
        }
    }
    connection.client.transport.checkpoint().await?;
    others.reported(view, answered);
    Ok(true)
}

/// Repeats the STATUS of other mailboxes whose message count was reported since the last IDLE. Evolution acts only on
/// what it receives during IDLE (docs/internals/client-expectations.md, 20).
pub(super) async fn repeat_statuses(connection: &mut Connection) -> Result<(), Failure> {
    let Some(notifying) = connection.session.notifying_mut() else {
        return Ok(());
    };
    let reported = notifying.take_reported_outside_idle();
    let Some(view) = notifying.others.as_ref().map(|others| Arc::clone(&others.known)) else {
        return Ok(());
    };
    let selected = connection.selected_key();
    let mut items = vec![StatusItem::UidNext, StatusItem::Messages];
    if connection.session.enabled.condstore {
        items.push(StatusItem::HighestModSeq);
    }
    for key in reported.into_iter().filter(|key| Some(*key) != selected) {
        if let Some(mailbox) = view.mailbox(key) {
            report_status(connection, &view, mailbox, &items).await?;
        }
    }
    Ok(())
}

/// RFC 5465 §5.8: as if the client had sent NOTIFY NONE.
fn overflow(connection: &mut Connection) -> Result<(), Failure> {
    let status = Status {
        tag: None,
        condition: Condition::Ok,
        code: Some(ResponseCode::NotificationOverflow),
        text: "Too many events, notifications disabled",
    };
    connection.write_status(status);
    begin(connection, NotifyState::new(SelectedEvents::NOTHING, None))
}

/// RFC 5465 §5.4, §5.5, §5.9: sends LIST with the current attributes.
fn report_name(connection: &mut Connection, view: &AccountView, name: &str, old_name: Option<&str>) {
    let style = connection.name_style();
    let shown = style.show(name);
    let old_name = old_name.map(|name| style.show(name));
    let is_root = style.is_root(&shown);
    let entry = view.entry(name);
    let mut attributes = Vec::new();
    let mailbox = entry.and_then(|entry| entry.mailbox.as_ref());
    if mailbox.is_none() {
        let is_unreadable = entry.is_some_and(|entry| view.unreadable().contains(&entry.name));
        attributes.push(if is_unreadable { ListAttribute::NoAccess } else { ListAttribute::NonExistent });
    }
    if entry.is_some_and(|entry| entry.subscribed) {
        attributes.push(ListAttribute::Subscribed);
    }
    attributes.push(if view.has_children(name) || is_root {
        ListAttribute::HasChildren
    } else {
        ListAttribute::HasNoChildren
    });
    if let Some(mailbox) = mailbox {
        let uses = convert::wire_special_uses(mailbox.special_use);
        attributes.extend(uses.map(ListAttribute::SpecialUse));
    }
    let response = ListResponse {
        form: ListForm::List,
        attributes: &attributes,
        name: &shown,
        child_info: &[],
        old_name: old_name.as_deref(),
        delimiter: connection.name_style().separator(),
    };
    let names = connection.session.enabled.names();
    response.encode(connection.out(), names);
}
