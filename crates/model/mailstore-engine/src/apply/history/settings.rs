//! Describes what a command has done to the settings of an account.

use crate::apply::workspace::Workspace;
use crate::read;
use mailstore::backend::BackendChange;
use mailstore::border::BorderCommand;
use mailstore::command::{AccountCommand, Command, MailboxCommand};
use mailstore::error::TableError;
use mailstore::forwarding::ForwardingCommand;
use mailstore::login::{LoginChange, ProtocolSwitch};
use mailstore::members::{Members, MembersCommand};
use mailstore::name::MailboxName;
use mailstore::policy::EntryPolicy;
use mailstore::script::{ScriptCommand, ScriptName};
use mailstore::support::{
    HistoryItem as Item, HistoryKind as Kind, IDENTITIES_ENTRY, Inventory, SupportCommand, clipped,
    passes_mail_on,
};
use mailstore::undelete::UndeleteCommand;
use mailstore::urlauth::AccessKeyChange;

/// Returns the item of an accepted command, without its time and actor.
pub(super) fn describe(work: &Workspace<'_>, command: &Command) -> Option<Item> {
    match command {
        Command::Account(AccountCommand::ChangeLogin(change)) => of_login(change),
        Command::Account(AccountCommand::Forwarding(command)) => of_forwarding(command),
        Command::Account(command) => of_account(work, command),
        Command::Mailbox(command) => of_mailbox(command),
        Command::Script(command) => Some(of_script(command)),
        Command::Undelete(UndeleteCommand::Purge) => {
            Some(item(Kind::Account, "deleted mail and history purged"))
        }
        _ => None,
    }
}

/// Returns an item for each thing that securing has disabled, so that the owner can put back what was theirs.
pub(super) fn describe_disabled(disabled: &Inventory) -> impl Iterator<Item = Item> {
    disabled.descriptions().map(|thing| item(Kind::Secured, &format!("disabled {thing}")))
}

/// Returns an item for each member who has come, gone or sent mail.
pub(super) fn describe_members(
    work: &Workspace<'_>,
    policy: &EntryPolicy,
    command: &MembersCommand,
) -> Result<Vec<Item>, TableError> {
    let before = read::members(work.stored())?;
    let mut details = Vec::new();
    let added: Members = match command {
        MembersCommand::Change { added, removed } => {
            let left = removed.iter().filter(|(id, _)| before.contains_key(id) && !added.contains_key(id));
            details.extend(left.map(|(_, address)| format!("member {address} removed")));
            added.clone()
        }
        MembersCommand::Restore(id, address) => [(*id, address.clone())].into(),
        MembersCommand::Convert(conversion) => {
            details.push("converted from a team address".to_owned());
            conversion.members.clone()
        }
        MembersCommand::Subscribe { .. } => return Ok(Vec::new()),
        MembersCommand::RecordSending => {
            return Ok(policy.attribution.as_ref().map(|by| by.decisions.clone()).unwrap_or_default());
        }
    };
    let new = added.iter().filter(|(id, _)| !before.contains_key(id));
    details.extend(new.map(|(_, address)| format!("member {address} added")));
    Ok(details.iter().map(|detail| item(Kind::Account, detail)).collect())
}

fn item(kind: Kind, detail: &str) -> Item {
    Item::from(kind).with_detail(detail)
}

fn of_account(work: &Workspace<'_>, command: &AccountCommand) -> Option<Item> {
    use AccountCommand as Plain;
    use AccountCommand::{Border, Support};
    let account = |detail: &str| item(Kind::Account, detail);
    Some(match command {
        Plain::Create(_) if work.is_new() => account("created"),
        Border(BorderCommand::SetPassword { is_temporary: true, .. }) => {
            item(Kind::Password, "set to a temporary one")
        }
        Plain::SetCredentials(_) | Border(BorderCommand::SetPassword { .. }) => {
            item(Kind::Password, "changed")
        }
        Plain::SetSuspended(true) | Border(BorderCommand::SetSuspended(true)) => account("suspended"),
        Plain::SetSuspended(false) | Border(BorderCommand::SetSuspended(false)) => account("resumed"),
        Plain::SetDomainPolicy(_, policy) if policy.is_suspended => account("suspended with its domain"),
        Plain::SetDomainPolicy(..) => account("follows a change of its domain, which is not suspended"),
        Plain::Remove { .. } | Border(BorderCommand::Remove { .. }) => account("removed"),
        Plain::Restore | Border(BorderCommand::Restore) => account("restored"),
        Plain::SetAddress(to) | Border(BorderCommand::FinishRename { to, .. }) => {
            account(&format!("renamed to {to}"))
        }
        Plain::AddAlias(alias) => account(&format!("alias {alias} added")),
        Plain::RemoveAlias(alias) => account(&format!("alias {alias} removed")),
        Plain::SetLimits(_) | Plain::ChangeLimits(_) | Plain::SwapStorageLimit { .. } => {
            account("quota changed")
        }
        Plain::ChangeBackend(BackendChange::RecordImport { .. }) => return None,
        Plain::ChangeBackend(_) => account("state of its migration changed"),
        Border(BorderCommand::SwitchProtocols { switch, .. })
        | Support(SupportCommand::SwitchProtocols { switch, .. }) => of_switch(*switch),
        Support(SupportCommand::Secure { .. }) => Kind::Secured.into(),
        Support(SupportCommand::EndSessions) => account("sessions ended"),
        Support(SupportCommand::RecordDownload) => account("download of all mail started"),
        Support(SupportCommand::SetSendingLimit(_)) => account("sending limit changed"),
        Support(SupportCommand::ReportSendingLimit) => item(Kind::SendingLimit, "reached"),
        _ => return None,
    })
}

fn of_switch(switch: ProtocolSwitch) -> Item {
    let on = switch.on.names().map(|name| format!("{name} on"));
    let off = switch.off.names().map(|name| format!("{name} off"));
    item(Kind::LoginRules, &on.chain(off).collect::<Vec<_>>().join(", "))
}

fn of_login(change: &LoginChange) -> Option<Item> {
    match change {
        LoginChange::SetRules(_) | LoginChange::ChangeRules(_) => Some(item(Kind::LoginRules, "changed")),
        LoginChange::AddAppPassword(new) => {
            Some(item(Kind::AppPassword, &format!("added: {}", new.name.as_str())))
        }
        LoginChange::RemoveAppPassword(_) => Some(item(Kind::AppPassword, "removed")),
        LoginChange::RecordAppPasswordUse(_) | LoginChange::RecordLogin(_) | LoginChange::RecordUse(_) => {
            None
        }
    }
}

fn of_forwarding(command: &ForwardingCommand) -> Option<Item> {
    let vacation = |is_on| item(Kind::Vacation, if is_on { "on" } else { "off" });
    Some(match command {
        ForwardingCommand::SetForward(forward) if forward.targets.is_empty() => item(Kind::Forward, "off"),
        ForwardingCommand::SetForward(forward) => {
            let targets: Vec<_> = forward.targets.iter().map(|target| target.address.as_str()).collect();
            item(Kind::Forward, &format!("to {}", targets.join(", ")))
        }
        ForwardingCommand::ChangeForward { change, keeps_copy } => {
            let added = change.added.iter().map(|target| format!("to {}", target.address));
            let removed = change.removed.iter().map(|target| format!("no longer to {}", target.address));
            let copy =
                keeps_copy.map(|keeps| if keeps { "with a copy" } else { "without a copy" }.to_owned());
            item(Kind::Forward, &added.chain(removed).chain(copy).collect::<Vec<_>>().join(", "))
        }
        ForwardingCommand::SetVacation(reply) => vacation(reply.is_some()),
        ForwardingCommand::SwapVacation(swap) => vacation(swap.new.enabled.is_some()),
        ForwardingCommand::MakeTeam { .. } | ForwardingCommand::ChangeTargets(_) => {
            item(Kind::Forward, "targets changed")
        }
        ForwardingCommand::Rebind(_) | ForwardingCommand::MarkAsTarget => return None,
    })
}

fn of_script(command: &ScriptCommand) -> Item {
    let (name, detail) = match command {
        ScriptCommand::Put { name, .. } => (Some(name), "saved"),
        ScriptCommand::Delete { name } => (Some(name), "deleted"),
        ScriptCommand::Rename { to, .. } => (Some(to), "renamed"),
        ScriptCommand::Activate(Some(name)) => (Some(name), "activated"),
        ScriptCommand::Activate(None) => (None, "deactivated"),
    };
    Item { script: clipped(name.map_or("", ScriptName::as_str)), ..item(Kind::Script, detail) }
}

fn of_mailbox(command: &MailboxCommand) -> Option<Item> {
    let (mailbox, item) = match command {
        MailboxCommand::Grant(change) => {
            let to = change.to.address().map_or_else(|| "anyone".to_owned(), |to| to.to_string());
            (Some(&change.mailbox), item(Kind::Grant, &format!("changed for {to}")))
        }
        MailboxCommand::ChangeAccessKey(
            AccessKeyChange::Ensure { mailbox, .. } | AccessKeyChange::Replace { mailbox, .. },
        ) => (Some(mailbox), item(Kind::UrlauthKey, "set")),
        MailboxCommand::ChangeAccessKey(AccessKeyChange::RemoveAll) => {
            (None, item(Kind::UrlauthKey, "all removed"))
        }
        MailboxCommand::Annotate(annotate) => {
            match annotate.changes.iter().find(|change| passes_mail_on(&change.entry))?.entry.as_str() {
                IDENTITIES_ENTRY => (None, item(Kind::Identity, "changed")),
                _ => (annotate.mailbox.as_ref(), item(Kind::Script, "IMAPSIEVE script changed")),
            }
        }
        _ => return None,
    };
    Some(Item { mailbox: clipped(mailbox.map_or("", MailboxName::as_str)), ..item })
}
