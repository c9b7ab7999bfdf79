//! The `NodeSupport` port.

mod inventory;
mod removal;

use std::net::IpAddr;

use account_store::tables;
use async_trait::async_trait;
use delivery::AccessNotice;
use mailstore::address::Address;
use mailstore::command::{AccountCommand, Command, Subject};
use mailstore::login_method::LoginMethod;
use mailstore::ports::NodeSupport;
use mailstore::reply::Restored;
use mailstore::standing::SourceLogin;
use mailstore::support::{
    Attribution, History, HistoryItem, HistoryQuery, Inventory, RemovalRequest, RemovalStep, SendingVerdict,
    SupportCommand,
};
use mailstore::undelete::{DeletedQuery, UndeleteCommand};
use mailstore::{AccountId, ErrorKind, Reply, RequestId, StoreError};
use mailstore_engine::read;

use crate::node::Node;

#[async_trait]
impl NodeSupport for Node {
    async fn propose_as(
        &self,
        account: AccountId,
        id: RequestId,
        command: Command,
        by: &Attribution,
    ) -> Result<Reply, StoreError> {
        let sets_limit =
            matches!(command, Command::Account(AccountCommand::Support(SupportCommand::SetSendingLimit(_))));
        let notice = AccessNotice::of(&command, by);
        let reply = self.propose_admin(Subject::Account(account), Some(id), command, by.clone()).await?;
        if sets_limit {
            self.store.refill_sending(account);
        }
        if let Some(notice) = notice
            && let Err(error) = self.delivery.access_notices.store(account, id, notice).await
        {
            repeat_for_notice(account, &error)?;
        }
        let Reply::Secured(ended) = reply else {
            return Ok(reply);
        };
        self.delivery.outbox.remove_remainder(account).await?;
        if let Err(error) = self.delivery.outbox.report_secured(account).await {
            repeat_for_notice(account, &error)?;
        }
        self.with_targets(account, ended).await.map(Reply::Secured)
    }

    async fn restore_deleted_as(
        &self,
        account: AccountId,
        id: RequestId,
        query: &DeletedQuery,
        by: &Attribution,
    ) -> Result<Restored, StoreError> {
        let found = self.search.find_deleted(account, query).await?;
        // Proposed even if nothing matches, since the call may be a retry whose first response was lost.
        let restore = UndeleteCommand::Restore {
            messages: found.messages,
            mailboxes: found.mailboxes.iter().map(|mailbox| mailbox.id).collect(),
        };
        self.commit_restore(account, id, restore, by).await
    }

    async fn inventory(&self, account: AccountId) -> Result<Inventory, StoreError> {
        let stored = self.store.read_messages(account, u64::MAX, |rows| {
            let has_credentials = match tables::account(rows)?.credentials.login_method() {
                LoginMethod::Password(_) | LoginMethod::AtSource(_) => true,
                LoginMethod::Unset | LoginMethod::MembersOnly => false,
            };
            let inventory = read::inventory(rows)?;
            let inventory = Inventory {
                has_no_password: !has_credentials && !inventory.has_external_password,
                scheduled_messages: read::scheduled_mail(rows)?.waiting,
                ..inventory
            };
            Ok((inventory, read::all_grants(rows)?))
        });
        let (inventory, grants) = stored.await?;
        let mut inventory = self.with_targets(account, inventory).await?;
        self.show_grantees(account, &mut inventory, grants).await?;
        inventory.items.extend(self.member_items(account).await?);
        Ok(inventory)
    }

    async fn history(&self, account: AccountId, query: &HistoryQuery) -> Result<History, StoreError> {
        self.store.history(account, query.clone()).await
    }

    async fn remove_selected(
        &self,
        account: AccountId,
        removal: &RemovalRequest,
        by: &Attribution,
    ) -> Result<RemovalStep, StoreError> {
        removal::Remover::begin(self, account, removal, by)?.run().await
    }

    async fn undo_removal(
        &self,
        account: AccountId,
        id: RequestId,
        removal: String,
        by: &Attribution,
    ) -> Result<RemovalStep, StoreError> {
        let stored = || {
            let removal = removal.clone();
            self.store.read_account(account, move |rows| Ok(read::removal(rows, &removal)?))
        };
        let mut step = RemovalStep::default();
        match stored().await? {
            Some(known) if known.rank > by.rank => {
                step.failure = Some("an administrator with more rights has made this removal".to_owned())
            }
            Some(known) => {
                step.withheld = known.withheld.len();
                step.messages = self
                    .commit_restore(account, id, UndeleteCommand::Undo(removal.clone()), by)
                    .await?
                    .messages;
                step.gone = stored().await?.map_or(0, |left| left.uids.len());
                // A duplicate that is gone has left the only record of its flags.
                if step.gone == 0 {
                    removal::return_flags(self, account, known.inherited, by).await?;
                }
            }
            None => {}
        }
        Ok(step)
    }

    async fn admit_sending(
        &self,
        account: AccountId,
        client: IpAddr,
        recipients: u32,
        is_dry_run: bool,
    ) -> Result<SendingVerdict, StoreError> {
        self.store.admit_sending(account, client, recipients, is_dry_run).await
    }

    async fn record_refusal(
        &self,
        account: AccountId,
        sender: String,
        reason: String,
    ) -> Result<(), StoreError> {
        self.store.read_account(account, tables::account).await?;
        self.store.tally_refusal(account, &sender, &reason);
        Ok(())
    }

    async fn record_failed_login(&self, account: AccountId, item: HistoryItem) -> Result<(), StoreError> {
        authentication::count_failed_login(&self.store, account, item).await
    }

    async fn source_login(
        &self,
        account: AccountId,
        client: IpAddr,
        login_name: Option<Address>,
    ) -> Result<SourceLogin, StoreError> {
        self.authenticator.source_login(account, client, login_name).await
    }
}

impl Node {
    async fn commit_restore(
        &self,
        account: AccountId,
        id: RequestId,
        command: UndeleteCommand,
        by: &Attribution,
    ) -> Result<Restored, StoreError> {
        match self.propose_as(account, id, Command::Undelete(command), by).await? {
            Reply::Restored(restored) => {
                self.counters.restored(restored.messages);
                Ok(restored)
            }
            other => {
                Err(StoreError::Internal(format!("unexpected reply to a restore of deleted mail: {other:?}")))
            }
        }
    }
}

/// Handles the failure to tell an owner of a change that is made. The router repeats the request, which then only stores the notice.
fn repeat_for_notice(account: AccountId, error: &StoreError) -> Result<(), StoreError> {
    tracing::warn!(%account, %error, "failed to tell an owner of a change to their account");
    if error.kind() == ErrorKind::Transient && *error != StoreError::NoSpace {
        Err(StoreError::OutcomeUnknown)
    } else {
        Ok(())
    }
}
