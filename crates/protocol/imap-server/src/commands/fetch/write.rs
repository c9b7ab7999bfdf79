//! Encodes FETCH responses, without reading message content.

use std::sync::Arc;

use imap_wire::response::{BodyName, FetchWriter};
use mail_message::SummaryRef;
use mailstore::UidSet;
use mailstore::message::{MessageRecord, MessageState};

use super::FetchJob;
use super::plan::{Label, Plan};
use crate::completion::Failure;
use crate::connection::Connection;
use crate::convert;
use crate::session::report::{self, FlagNames};

/// Responds to a FETCH that needs only the view.
pub(super) async fn states(
    connection: &mut Connection,
    job: &FetchJob,
    uids: &UidSet,
) -> Result<(), Failure> {
    let Some(view) = &job.view else {
        return bare(connection, job, uids).await;
    };
    let selected = connection.selected()?;
    let sequence = Arc::clone(selected.sequence());
    let recent = selected.recent().clone();
    let names = report::flag_names(view.mailbox(), &recent, connection.session.enabled);
    let mut walk = sequence.walk();
    for (first, last) in uids.ranges() {
        for state in view.view().range(first, last) {
            let Some(number) = walk.number(state.uid).and_then(convert::wire_seq) else {
                continue;
            };
            let enabled = connection.session.enabled;
            let out = connection.out();
            let mut writer = report::begin_fetch(number, state.uid, enabled, out);
            if job.plan.uid {
                writer.uid(out, convert::wire_uid(state.uid));
            }
            flags(&mut writer, &job.plan, &Shown::plain(*state, names), out);
            if job.plan.thread_id {
                writer.thread_id(out, None);
            }
            writer.end(out);
            connection.client.transport.checkpoint().await?;
        }
    }
    Ok(())
}

/// Responds to a FETCH that needs only session state.
async fn bare(connection: &mut Connection, job: &FetchJob, uids: &UidSet) -> Result<(), Failure> {
    let sequence = Arc::clone(connection.selected()?.sequence());
    let mut walk = sequence.walk();
    for uid in uids.iter() {
        let Some(number) = walk.number(uid).and_then(convert::wire_seq) else {
            continue;
        };
        let enabled = connection.session.enabled;
        let out = connection.out();
        let mut writer = report::begin_fetch(number, uid, enabled, out);
        if job.plan.uid {
            writer.uid(out, convert::wire_uid(uid));
        }
        if job.plan.thread_id {
            writer.thread_id(out, None);
        }
        writer.end(out);
        connection.client.transport.checkpoint().await?;
    }
    Ok(())
}

/// A message's flags and MODSEQ, as they are to be reported.
pub(super) struct Shown<'a> {
    pub(super) state: MessageState,
    pub(super) names: FlagNames<'a>,
    /// This FETCH changed the flags, so they are reported even if not requested (RFC 3501 §6.4.5).
    pub(super) changed: bool,
    /// The client has enabled CONDSTORE.
    pub(super) condstore: bool,
    /// A change must name the UID (RFC 7162 §3.2.4), and the response does not begin with it.
    pub(super) needs_uid: bool,
}

impl<'a> Shown<'a> {
    fn plain(state: MessageState, names: FlagNames<'a>) -> Self {
        Self { state, names, changed: false, condstore: false, needs_uid: false }
    }
}

fn flags(writer: &mut FetchWriter, plan: &Plan, shown: &Shown<'_>, out: &mut Vec<u8>) {
    if plan.flags || shown.changed {
        writer.flags(out, shown.names.of(&shown.state));
    }
    // RFC 7162 §3.2: once CONDSTORE is enabled, flag changes include MODSEQ.
    if plan.modseq || (shown.changed && shown.condstore) {
        writer.mod_seq(out, convert::wire_modseq(shown.state.modseq));
    }
}

/// Appends all items that need no message content, UID first, as Thunderbird expects.
pub(super) fn head(
    writer: &mut FetchWriter,
    plan: &Plan,
    record: &MessageRecord,
    shown: Option<&Shown<'_>>,
    out: &mut Vec<u8>,
) {
    if plan.uid || shown.is_some_and(|shown| shown.changed && shown.needs_uid) {
        writer.uid(out, convert::wire_uid(record.uid));
    }
    if let Some(shown) = shown {
        flags(writer, plan, shown, out);
    }
    if plan.internal_date
        && let Some(date) = convert::wire_date(record.internal_date)
    {
        writer.internal_date(out, date);
    }
    if plan.size {
        writer.rfc822_size(out, u64::from(record.size));
    }
    if plan.email_id {
        writer.email_id(out, &convert::email_id(record.email_id));
    }
    if plan.save_date {
        writer.save_date(out, convert::wire_time(record.saved));
    }
}

/// Appends the items that were encoded when the message arrived.
pub(super) fn summary(
    writer: &mut FetchWriter,
    plan: &Plan,
    record: &MessageRecord,
    summary: Option<SummaryRef<'_>>,
    out: &mut Vec<u8>,
) {
    if let Some(summary) = summary {
        if plan.thread_id {
            // RFC 8474 §5.2.
            let thread = record.thread(summary.thread_keys().first());
            writer.thread_id(out, Some(&convert::thread_id(thread)));
        }
        if plan.envelope {
            writer.envelope(out, summary.envelope());
        }
        if plan.body {
            writer.body_without_extensions(out, summary.body());
        }
        if plan.body_structure {
            writer.body_structure(out, summary.bodystructure());
        }
    }
    if plan.preview.is_some() {
        writer.preview(out, summary.map(|summary| summary.preview()));
    }
}

/// Returns a section's name in the response.
pub(super) fn body_name(label: &Label) -> BodyName<'_> {
    match label {
        Label::Section(section, origin) => BodyName::Section(section, *origin),
        Label::Rfc822 => BodyName::Rfc822,
        Label::Rfc822Header => BodyName::Rfc822Header,
        Label::Rfc822Text => BodyName::Rfc822Text,
        Label::Binary(part, origin) => BodyName::Binary(part, *origin),
        Label::BinarySize(part) => BodyName::BinarySize(part),
    }
}
