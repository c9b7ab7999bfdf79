//! The commands of a help desk on an account.

use std::collections::BTreeSet;

use super::webhook::report;
use super::workspace::{WorkEvent, Workspace};
use super::{Abort, annotation, append, login, outgoing, rights, script, submissions, tracking};
use crate::layout::key;
use crate::read;
use mailstore::account::{Credentials, QuotaLimits};
use mailstore::border::{AccountMarks, BorderError};
use mailstore::error::Rejection;
use mailstore::limits::APPEND_MESSAGES_MAX;
use mailstore::login::{ProtocolSwitch, Protocols};
use mailstore::login_method::LoginMethod;
use mailstore::members::MembersError;
use mailstore::name::MailboxName;
use mailstore::outgoing::{ENDED_BY_SECURING, REQUEUED_RETENTION};
use mailstore::reply::Reply;
use mailstore::script::TrackingRecord;
use mailstore::support::{SubmissionStage, SupportCommand};
use mailstore::webhook::EventKind;

pub(super) fn run(work: &mut Workspace<'_>, command: &SupportCommand) -> Result<Reply, Abort> {
    match command {
        SupportCommand::Secure { credentials, is_temporary } => {
            return secure(work, credentials.as_ref(), *is_temporary);
        }
        SupportCommand::SetSendingLimit(limit) => work.profile.safeguards.recipients_per_hour = *limit,
        SupportCommand::ReportSendingLimit => report::plain(work, EventKind::SendingExceed)?,
        SupportCommand::SwitchProtocols { switch, is_by_customer } => {
            switch_protocols(work, *switch, *is_by_customer)?
        }
        SupportCommand::ReleaseQueue if work.check_not_removed().is_ok() => {
            return Err(Rejection::AccountState.into());
        }
        SupportCommand::ReleaseQueue => {
            work.profile.suspended = false;
            work.profile.domain_policy.is_suspended = false;
            work.notify(WorkEvent::OutgoingAdded);
        }
        SupportCommand::RestoreSecured(time) => {
            let safeguards = &mut work.profile.safeguards;
            safeguards.secured = safeguards.secured.max(Some(*time));
        }
        SupportCommand::EndSessions => {
            work.profile.credentials_version = work.profile.credentials_version.saturating_add(1);
        }
        SupportCommand::RestoreAccess { credentials_version, access_changed } => {
            let profile = &mut work.profile;
            profile.credentials_version = profile.credentials_version.max(*credentials_version);
            profile.safeguards.access_changed = profile.safeguards.access_changed.max(*access_changed);
        }
        SupportCommand::RecordDownload => work.check_not_removed()?,
        // The history sees every command.
        SupportCommand::PruneHistory => submissions::prune(work)?,
    }
    Ok(Reply::Done)
}

fn secure(
    work: &mut Workspace<'_>,
    credentials: Option<&Credentials>,
    is_temporary: bool,
) -> Result<Reply, Abort> {
    work.check_not_removed()?;
    let inventory = read::inventory(work.stored())?;
    let profile = &mut work.profile;
    match (profile.credentials.login_method(), credentials) {
        (LoginMethod::AtSource(_), _) => {}
        (LoginMethod::MembersOnly, Some(_)) if is_temporary => {
            return Err(Rejection::from(MembersError::NoLogin).into());
        }
        // The empty credentials would let an identity source claim the account.
        (LoginMethod::MembersOnly, Some(new)) if new.login_method() == LoginMethod::Unset => {}
        (_, Some(new)) => {
            profile.credentials = new.clone();
            profile.marks.set(AccountMarks::TEMPORARY_PASSWORD, is_temporary);
        }
        // A backend has the password now, and one that is stored here must not work after the cutover.
        (_, None) if inventory.has_external_password => profile.credentials = LoginMethod::Unset.into(),
        (_, None) => return Err(Rejection::Secret.into()),
    }
    profile.credentials_version = profile.credentials_version.saturating_add(1);
    profile.safeguards.secured_version = profile.credentials_version;
    profile.safeguards.secured = Some(work.counters.log_time);

    let mut app_passwords = read::app_passwords_row(work.stored())?;
    app_passwords.passwords.clear();
    work.put(key::APP_PASSWORDS.to_vec(), app_passwords.encode());
    work.delete(key::FORWARDING.to_vec());
    script::withhold_all(work)?;
    annotation::remove_passing(work)?;
    work.delete_range(key::all_imapsieve_events());
    work.counters.imapsieve_events = 0;
    rights::drop_all(work)?;
    work.delete_range(key::access_keys());
    empty_queue(work)?;
    Ok(Reply::Secured(inventory))
}

/// Removes the queued mail, and stores each message of which it has the only copy. An entry without a fallback does not say whether it
/// has, so the leader removes it afterwards.
fn empty_queue(work: &mut Workspace<'_>) -> Result<(), Abort> {
    let rows = work.stored();
    let now = work.counters.log_time;
    let mut after = None;
    let mut keys = BTreeSet::new();
    let mut messages = Vec::new();
    while let Some(queued) = read::outgoing_after(rows, after, 1)?.pop() {
        after = Some(queued.number);
        let Some(fallback) = &queued.mail.fallback else {
            continue;
        };
        outgoing::remove(work, &queued);
        let stage = if queued.attempts == 0 { SubmissionStage::Cancelled } else { SubmissionStage::Final };
        submissions::dropped(work, &queued.mail, stage, ENDED_BY_SECURING)?;
        if let Some(copy) = &fallback.copy
            && !read::is_tracked(rows, copy.key, now)?
            && keys.insert(copy.key)
        {
            messages.push(copy.message.clone());
        }
    }
    let until = now.after(REQUEUED_RETENTION);
    tracking::record(
        work,
        &keys.into_iter().map(|key| TrackingRecord { key, until, was_known: false }).collect::<Vec<_>>(),
    )?;
    work.entry_limits = Some(QuotaLimits::default());
    work.drops_keywords = true;
    for some in messages.chunks(APPEND_MESSAGES_MAX) {
        append::append(work, &MailboxName::inbox(), some, true)?;
    }
    Ok(())
}

fn switch_protocols(
    work: &mut Workspace<'_>,
    ProtocolSwitch { on, off }: ProtocolSwitch,
    is_by_customer: bool,
) -> Result<(), Abort> {
    let allowed = read::login_rules(work.stored())?.protocols.bits();
    let needed = AccountMarks::switched_off_by_help_desk(Protocols::from_bits(on.bits() & !allowed));
    if work.profile.marks.0 & needed.0 != needed.0 {
        return Err(Rejection::from(BorderError::ImposedBySite).into());
    }
    let off = Protocols::from_bits(off.bits() & allowed);
    login::switch(work, ProtocolSwitch { on, off }, is_by_customer)?;
    work.profile.marks.set(AccountMarks::switched_off_by_help_desk(off), true);
    Ok(())
}
