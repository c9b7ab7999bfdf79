//! Unsolicited FETCH responses for new messages in the selected mailbox, for NOTIFY (RFC 5465 §5.2) or a search context
//! (RFC 5465 §7).

use std::sync::Arc;

use imap_wire::types::FetchItem;
use mailstore::UidSet;
use mailstore::query::MailboxChanges;

use super::plan::Plan;
use super::{FetchJob, content, write};
use crate::cache::snapshot::Snapshot;
use crate::completion::Failure;
use crate::connection::Connection;
use crate::session::selected::merged;
use crate::status;

/// Sends the requested items of each new message, after EXISTS. A storage failure defers them and never fails a
/// command.
pub(crate) async fn announce_new(connection: &mut Connection) -> Result<(), Failure> {
    let wanted = connection.session.notifying_mut().and_then(|notifying| {
        let new = notifying.take_new()?;
        Some((notifying.selected.items.clone(), new))
    });
    let Some((items, new)) = wanted else {
        return Ok(());
    };
    match describe(connection, &items, &new).await {
        Err(Failure::Store(error)) => {
            status::log(&error);
            if let Some(notifying) = connection.session.notifying_mut() {
                notifying.requeue_new(new);
                notifying.record_failure(&error);
            }
            Ok(())
        }
        result => result,
    }
}

/// Sends unsolicited FETCH responses for new messages.
pub(in crate::commands) async fn describe(
    connection: &mut Connection,
    items: &[FetchItem],
    new: &MailboxChanges,
) -> Result<(), Failure> {
    let enabled = connection.session.enabled;
    let mut plan = Plan::new(items);
    plan.rev2 = enabled.rev2;
    // A notification does not count as reading the message.
    plan.sets_seen = false;
    // RFC 7162 §3.2.4, RFC 9051 §7.5.2.
    plan.uid |= (enabled.condstore || enabled.rev2) && !enabled.uid_only;
    // RFC 7162 §3.2: once CONDSTORE is enabled, unsolicited responses include MODSEQ.
    plan.modseq |= enabled.condstore;
    let selected = connection.selected()?;
    let view = if !plan.needs_view() {
        None
    } else if selected.resume_point.is_past(new.mailbox.highest_modseq) {
        // They have waited, and the client may have newer flags.
        let store = connection.store()?;
        Some(connection.services.views.refresh(&store, selected.mailbox).await?)
    } else {
        Snapshot::new(new).map(Arc::new)
    };
    let mut job = FetchJob::begin(connection, plan, view)?;
    let uids: UidSet = new.changed.iter().map(|state| state.uid).collect();
    if job.plan.flags {
        let just_reported = &mut connection.selected_mut()?.just_reported;
        *just_reported = merged(just_reported, &uids);
    }
    if job.plan.needs_record() {
        // An unreadable message is omitted; the client already knows that it exists.
        content::fetch(connection, &mut job, &uids, super::Prefetched::default()).await.map(drop)
    } else {
        write::states(connection, &job, &uids).await
    }
}
