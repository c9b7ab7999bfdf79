//! IMAP4rev2's unsolicited LIST response for a command's mailbox: its canonical name, plus the client's spelling if
//! that differs (RFC 9051 §6.3.2, §6.3.9.7).
//!
//! It omits attributes that would require looking up other names, such as `\HasChildren`.

use imap_wire::response::{ListAttribute, ListForm, ListResponse};
use imap_wire::types::MailboxName;
use mailstore::mailbox::{Mailbox, SpecialUse};

use crate::connection::Connection;
use crate::connection::location::MailboxLocation;
use crate::convert;

/// Reports the mailbox being selected.
pub(super) fn report_selected(
    connection: &mut Connection,
    given: &MailboxName,
    location: &MailboxLocation,
    mailbox: &Mailbox,
) {
    if !connection.session.enabled.rev2 {
        return;
    }
    // A client looking for its user's Sent mailbox must not find another user's.
    let uses = if location.store.is_own() { mailbox.special_use } else { SpecialUse::NONE };
    let uses = convert::wire_special_uses(uses).map(ListAttribute::SpecialUse);
    let attributes: Vec<_> = uses.collect();
    let old_name = is_corrected(connection, given, location).then(|| given.as_given());
    report(connection, &attributes, &location.shown(), old_name);
}

/// Reports the canonical name of a changed or deleted mailbox, if the client spelled it differently.
pub(super) fn report_changed(
    connection: &mut Connection,
    given: &MailboxName,
    location: &MailboxLocation,
    attributes: &[ListAttribute],
) {
    if is_corrected(connection, given, location) {
        report(connection, attributes, &location.shown(), Some(given.as_given()));
    }
}

/// Reports the new name of a renamed mailbox, if the client spelled either name differently. The old name is reported
/// in the client's spelling (RFC 9051 §6.3.6).
pub(super) fn report_renamed(
    connection: &mut Connection,
    old: &MailboxName,
    source: &MailboxLocation,
    new: &MailboxName,
    target: &MailboxLocation,
) {
    if is_corrected(connection, old, source) || is_corrected(connection, new, target) {
        report(connection, &[], &target.shown(), Some(old.as_given()));
    }
}

/// Returns whether the client must be notified that the canonical name differs from its spelling.
fn is_corrected(connection: &Connection, given: &MailboxName, location: &MailboxLocation) -> bool {
    let style = connection.name_style();
    let given = given.as_given();
    let given = given.strip_suffix(style.separator()).unwrap_or(given);
    connection.session.enabled.rev2 && given != style.show(&location.shown())
}

fn report(connection: &mut Connection, attributes: &[ListAttribute], name: &str, old_name: Option<&str>) {
    let response = ListResponse {
        form: ListForm::List,
        attributes,
        name: &connection.name_style().show(name),
        child_info: &[],
        old_name,
        delimiter: connection.name_style().separator(),
    };
    let names = connection.session.enabled.names();
    response.encode(connection.out(), names);
}
