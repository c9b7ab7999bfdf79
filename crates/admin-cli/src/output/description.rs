//! An account's settings and history as one JSON object, for a complete export.

use admin_access::reports::{History, Inventory};
use mailstore::ports::{AccountSelector, Administration};
use mailstore::query::AccountInfo;
use mailstore::support::HistoryQuery;
use mailstore::target::TargetList;
use mailstore::{Refusal, StoreError};
use serde_json::{Map, Value, json};

use crate::output::views::{AccountView, AppPasswordView, ScriptView, time};

/// Describes an account as the commands that show its parts do. None of them has a password hash or a key.
pub async fn describe_account(
    info: &AccountInfo,
    service: &dyn Administration,
) -> Result<Map<String, Value>, StoreError> {
    let account = &AccountSelector::Id(info.account.id);
    let history = if_kept(service.account_history(account, &HistoryQuery::default()).await)?;
    let inventory = if_kept(service.account_inventory(account).await)?;
    let scripts = service.script_list(account).await?;
    let members = service.member_list(account).await?.into_iter().map(|member| {
        json!({ "id": member.account.to_string(), "address": member.address.as_str(), "state": member.state.as_str() })
    });
    let forward = &info.forwarding.forward;
    let targets = TargetList::from(&forward.targets);
    let vacation = info.forwarding.vacation.as_ref().map(|vacation| {
        json!({ "subject": vacation.subject, "text": vacation.text, "start": vacation.start.map(time), "end": vacation.end.map(time) })
    });
    let app_passwords = info.app_passwords.iter().map(AppPasswordView::from);
    let sections = [
        ("account", json!(AccountView::from(info))),
        ("team", json!(info.account.is_team())),
        ("app_passwords", json!(app_passwords.collect::<Vec<_>>())),
        (
            "forward",
            json!({ "targets": targets.targets, "pending": targets.pending, "inactive": targets.inactive, "keep_copy": forward.keeps_copy }),
        ),
        ("vacation", json!(vacation)),
        ("members", members.collect()),
        ("scripts", json!(ScriptView::each(&scripts).collect::<Vec<_>>())),
        ("inventory", json!(inventory.map(Inventory::from))),
        ("history", json!(history.map(History::from))),
    ];
    Ok(sections.into_iter().map(|(key, value)| (key.to_owned(), value)).collect())
}

/// Returns `None` for a report that this cluster does not keep, because it is switched off.
fn if_kept<T>(report: Result<T, StoreError>) -> Result<Option<T>, StoreError> {
    match report {
        Err(StoreError::Refused(Refusal::HistoryOff)) => Ok(None),
        report => report.map(Some),
    }
}
