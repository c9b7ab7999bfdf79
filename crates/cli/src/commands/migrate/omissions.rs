//! What an account has that a plain export leaves out.

use futures::TryStreamExt;
use import::{Finding, Storage};
use mailstore::StoreError;
use mailstore::outgoing::QueueFilter;
use mailstore::ports::AccountSelector;
use mailstore::query::AccountInfo;
use mailstore::undelete::DeletedQuery;

/// Returns a notice for each part that the account has.
pub(super) async fn of_export(info: &AccountInfo, storage: &dyn Storage) -> Vec<Finding> {
    let account = &AccountSelector::Id(info.account.id);
    let members = storage.member_list(account).await;
    let deleted = storage.deleted_list(account, &DeletedQuery::default()).await;
    let parts = [
        ("forward", Ok(!info.forwarding.forward.targets.is_empty())),
        ("vacation reply", Ok(info.forwarding.vacation.is_some())),
        ("aliases", Ok(!info.aliases.is_empty())),
        ("app passwords", Ok(!info.app_passwords.is_empty())),
        ("members", members.map(|members| !members.is_empty())),
        ("deleted mail", deleted.map(|deleted| deleted.messages > 0)),
        ("queued mail", has_queued_mail(account, storage).await),
    ];
    let findings = parts.into_iter().filter_map(|(part, exists)| match exists {
        Ok(true) => Some(Finding::omitted(part, "not exported; see --complete")),
        Ok(false) => None,
        Err(error) => {
            Some(Finding::notice(part, format!("not exported, and failed to check for any: {error}")))
        }
    });
    findings.collect()
}

async fn has_queued_mail(account: &AccountSelector, storage: &dyn Storage) -> Result<bool, StoreError> {
    let mut queue = storage.queue_list(Some(account), QueueFilter::default()).await?;
    Ok(queue.try_next().await?.is_some())
}
