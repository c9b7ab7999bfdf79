//! What the audit log says about the parameters of a call.

use std::fmt::Display;

use mailstore::account::QuotaChange;
use mailstore::address::Address;
use mailstore::domain::{DomainField, DomainSettings};
use mailstore::forwarding::{Forward, TargetChange};
use mailstore::login::{ProtocolSwitch, RulesChange};
use mailstore::ports::{AclChange, SharedAccountAdd};
use mailstore::support::MailSelection;

pub(crate) fn describe_limits(change: QuotaChange) -> String {
    let describe = |is_kept, limit: Option<u64>| match limit {
        _ if is_kept => "unchanged".to_owned(),
        None => "unlimited".to_owned(),
        Some(limit) => limit.to_string(),
    };
    format!(
        "{} bytes, {} messages, {} mailboxes",
        describe(change.keeps_storage, change.limits.storage_bytes),
        describe(change.keeps_messages, change.limits.messages),
        describe(change.keeps_mailboxes, change.limits.mailboxes)
    )
}

pub(crate) fn describe_domain(fields: &[DomainField], settings: &DomainSettings) -> String {
    fn pair(name: &str, value: Option<impl Display>) -> String {
        value.map_or_else(|| format!("{name} unset"), |value| format!("{name} {value}"))
    }
    let defaults = settings.default_limits;
    let pairs = fields.iter().map(|field| match field {
        DomainField::DefaultStorage => pair("default storage_bytes", defaults.storage_bytes),
        DomainField::DefaultMessages => pair("default messages", defaults.messages),
        DomainField::DefaultMailboxes => pair("default mailboxes", defaults.mailboxes),
        DomainField::AccountsMax => pair("accounts_max", settings.accounts_max),
        DomainField::AssignedMax => pair("assigned_bytes_max", settings.assigned_bytes_max),
        DomainField::Suspended => pair("suspended", Some(settings.is_suspended)),
        DomainField::Sharing => pair("sharing", settings.sharing.map(|policy| policy.as_str())),
        DomainField::AliasOf => pair("alias_of", settings.alias_of.as_ref()),
        DomainField::Hosting => pair("hosting", Some(settings.hosting.name().unwrap_or("on"))),
    });
    pairs.collect::<Vec<_>>().join(", ")
}

pub(crate) fn describe_rules(change: &RulesChange) -> String {
    let unless = |is_kept, value| if is_kept { "unchanged".to_owned() } else { value };
    let protocols: Vec<_> = change.rules.protocols.names().collect();
    format!(
        "protocols {}, networks {}",
        unless(change.keeps_protocols, format!("[{}]", protocols.join(", "))),
        unless(change.keeps_networks, format!("{:?}", change.rules.networks))
    )
}

pub(crate) fn describe_grant(change: &AclChange) -> String {
    let to = change.to.as_ref().map_or("anyone", Address::as_str);
    let [rights, denied] = [change.rights, change.denied]
        .map(|rights| rights.map_or_else(|| "unchanged".to_owned(), |rights| format!("\"{rights}\"")));
    format!("{} for {to}: rights {rights}, denied {denied}", change.mailbox)
}

pub(crate) fn describe_switch(switch: ProtocolSwitch) -> String {
    let [on, off] = [switch.on, switch.off].map(|protocols| protocols.names().collect::<Vec<_>>().join(", "));
    format!("on [{on}], off [{off}]")
}

pub(crate) fn describe_members(added: &[Address], removed: &[Address]) -> String {
    format!("remove {}, add {}", describe_targets(removed), describe_targets(added))
}

pub(crate) fn describe_shared_account(add: &SharedAccountAdd) -> String {
    let members = format!("members {}", describe_targets(&add.members));
    match add.limits {
        Some(limits) => format!("{members}, {}", describe_limits(limits.into())),
        None => members,
    }
}

pub(crate) fn describe_targets<'a>(targets: impl IntoIterator<Item = &'a Address>) -> String {
    format!("[{}]", targets.into_iter().map(Address::as_str).collect::<Vec<_>>().join(", "))
}

pub(crate) fn describe_change(change: &TargetChange) -> String {
    let removed = if change.replaces { "all".to_owned() } else { describe_targets(&change.removed) };
    format!("remove {removed}, add {}", describe_targets(&change.added))
}

pub(crate) fn describe_forward(forward: &Forward) -> String {
    format!(
        "{}{}",
        describe_targets(&forward.targets),
        if forward.keeps_copy { ", keeping a copy" } else { "" }
    )
}

/// Senders and subjects stay out of the log.
pub(crate) fn describe_selection(selection: &MailSelection) -> String {
    let conditions = [
        selection.message_id.as_ref().map(|id| format!("Message-ID {id}")),
        selection.sender.as_ref().map(|_| "by sender".to_owned()),
        selection.subject.as_ref().map(|_| "by subject".to_owned()),
        (!selection.exact_senders.is_empty()).then(|| "by exact sender".to_owned()),
        selection.mailbox.as_ref().map(|name| format!("mailbox {name}")),
        selection.is_in_trash.then(|| "in Trash".to_owned()),
        selection.skips_drafts_and_sent.then(|| "without Drafts and Sent".to_owned()),
        selection.is_marked_deleted.then(|| "marked as deleted".to_owned()),
        selection.includes_subfolders.then(|| "with subfolders".to_owned()),
        selection.is_duplicate.then(|| "duplicates".to_owned()),
    ];
    conditions.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

pub(crate) fn describe_forward_change(change: &TargetChange, keeps_copy: Option<bool>) -> String {
    let copy = match keeps_copy {
        Some(true) => ", with a copy",
        Some(false) => ", without a copy",
        None => "",
    };
    describe_change(change) + copy
}
