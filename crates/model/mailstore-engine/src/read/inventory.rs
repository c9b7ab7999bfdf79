//! Everything in an account that outlives its password.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::account::profile_and_counters;
use super::changes::{mailboxes, scan};
use super::{ReadError, all_grants, app_passwords, forwarding, scripts};
use crate::layout::key::AnnotationKey;
use crate::layout::{key, outgoing, raw_value};
use crate::rows::ReadRows;
use mailstore::backend::BackendState;
use mailstore::ids::MailboxId;
use mailstore::rights::Rights;
use mailstore::support::{
    IDENTITIES_ENTRY, Inventory, InventoryItem as Item, InventoryKind as Kind, Safeguards, clipped,
    passes_mail_on,
};

/// Maximum number of listed items of one kind, and of listed recipients.
const LISTED_MAX: usize = 500;
/// No script has a longer name.
const NAME_CHARS_MAX: usize = 512;

/// Returns the safeguards of an account.
pub fn safeguards(rows: &dyn ReadRows) -> Result<Safeguards, ReadError> {
    Ok(profile_and_counters(rows)?.map(|(profile, _)| profile.safeguards).unwrap_or_default())
}

/// Returns the inventory as the rows have it: scripts without their targets, and all identities as the detail of one item.
pub fn inventory(rows: &dyn ReadRows) -> Result<Inventory, ReadError> {
    let Some((profile, counters)) = profile_and_counters(rows)? else {
        return Ok(Inventory::default());
    };
    let mut items = of_account(rows)?;
    items.extend(of_mailboxes(rows)?);
    items.extend(other_scripts(rows, &items)?);
    if counters.imapsieve_events > 0 {
        items.push(Item { count: counters.imapsieve_events.into(), ..Kind::ImapsieveEvents.into() });
    }
    if counters.outgoing > 0 {
        items.push(Item {
            count: counters.outgoing.into(),
            targets: queued_recipients(rows)?,
            ..Kind::QueuedMail.into()
        });
    }
    items.sort_by_key(|item| item.kind);
    let kinds = items.chunk_by(|one, other| one.kind == other.kind);
    let listed: Vec<_> = kinds.flat_map(|of_kind| of_kind.iter().take(LISTED_MAX).cloned()).collect();
    Ok(Inventory {
        omitted: (items.len() - listed.len()) as u64,
        items: listed,
        has_external_password: profile.credentials.source_link().is_some()
            || profile.backend.is_some_and(|backend| backend.state != BackendState::Local),
        recipients_per_hour: profile.safeguards.recipients_per_hour,
        secured: profile.safeguards.secured.map(|time| time.0),
        // The leader adds the other fields, because securing stores this value, and every version must store the same.
        ..Inventory::default()
    })
}

fn of_account(rows: &dyn ReadRows) -> Result<Vec<Item>, ReadError> {
    let mut items: Vec<_> = app_passwords(rows)?
        .into_iter()
        .map(|password| Item {
            name: password.name.as_str().to_owned(),
            detail: password.protocols.names().collect::<Vec<_>>().join(", "),
            ..Kind::AppPassword.into()
        })
        .collect();
    let settings = forwarding(rows)?;
    if !settings.forward.targets.is_empty() {
        let detail = if settings.forward.keeps_copy { "keeps a copy" } else { "keeps no copy" };
        items.push(Item {
            targets: settings.forward.targets.iter().map(|target| target.address.to_string()).collect(),
            detail: detail.to_owned(),
            ..Kind::Forward.into()
        });
    }
    items.extend(settings.vacation.map(|vacation| Item {
        name: vacation.subject.unwrap_or_default(),
        detail: vacation.text,
        ..Kind::Vacation.into()
    }));
    items.extend(
        scripts(rows)?.active.map(|name| Item { name: name.to_string(), ..Kind::ActiveScript.into() }),
    );
    Ok(items)
}

fn of_mailboxes(rows: &dyn ReadRows) -> Result<Vec<Item>, ReadError> {
    let names: BTreeMap<_, _> =
        mailboxes(rows)?.into_iter().map(|mailbox| (mailbox.id, mailbox.name)).collect();
    let name_of = |id: MailboxId| names.get(&id).map(ToString::to_string).unwrap_or_default();
    let mut items = Vec::new();
    for (key, value) in passing_annotations(rows)?.iter().filter(|(_, value)| !value.is_empty()) {
        let text = String::from_utf8_lossy(value);
        items.push(match key.entry.as_str() {
            IDENTITIES_ENTRY => Item { detail: text.into_owned(), ..Kind::Identity.into() },
            _ => Item {
                name: text.chars().take(NAME_CHARS_MAX).collect(),
                mailbox: key.mailbox.map(name_of).unwrap_or_default(),
                ..Kind::ImapsieveScript.into()
            },
        });
    }
    let grants = all_grants(rows)?.into_iter().filter(|(_, grant)| grant.rights != Rights::NONE);
    items.extend(grants.map(|(mailbox, grant)| Item {
        mailbox: mailbox.to_string(),
        targets: vec![grant.to.address().map_or_else(|| "anyone".to_owned(), |to| to.to_string())],
        detail: grant.rights.to_string(),
        ..Kind::Grant.into()
    }));
    scan(rows, &key::access_keys(), &mut |key, _| {
        items.push(Item { mailbox: name_of(key::mailbox_in(key)?), ..Kind::UrlauthKey.into() });
        Ok(true)
    })?;
    Ok(items)
}

/// Returns the scripts that can be included, and are not listed yet.
fn other_scripts(rows: &dyn ReadRows, listed: &[Item]) -> Result<Vec<Item>, ReadError> {
    let listed =
        listed.iter().filter(|item| matches!(item.kind(), Kind::ActiveScript | Kind::ImapsieveScript));
    let listed: BTreeSet<_> = listed.map(|item| item.name.as_str()).collect();
    let all = scripts(rows)?;
    let others =
        all.sizes.keys().filter(|name| !all.withheld.contains(name) && !listed.contains(name.as_str()));
    Ok(others.map(|name| Item { name: name.to_string(), ..Kind::OtherScript.into() }).collect::<Vec<_>>())
}

/// Returns the annotations that select IMAPSIEVE scripts or hold identities.
pub(crate) fn passing_annotations(rows: &dyn ReadRows) -> Result<Vec<(AnnotationKey, Bytes)>, ReadError> {
    let mut found = Vec::new();
    for range in [key::annotations_of(None), key::annotations_of_mailboxes()] {
        scan(rows, &range, &mut |key, row| {
            let key = AnnotationKey::read(key)?;
            if passes_mail_on(&key.entry) && (key.mailbox.is_none() || !key.entry.is_private()) {
                found.push((key, raw_value::decode(row)?));
            }
            Ok(true)
        })?;
    }
    Ok(found)
}

fn queued_recipients(rows: &dyn ReadRows) -> Result<Vec<String>, ReadError> {
    let mut recipients = BTreeSet::new();
    scan(rows, &key::all_outgoing(), &mut |_, row| {
        recipients.extend(outgoing::decode(row)?.mail.recipients.iter().map(|to| clipped(&to.address)));
        Ok(recipients.len() < LISTED_MAX)
    })?;
    Ok(recipients.into_iter().collect::<Vec<_>>())
}
