//! Counts or removes the selected messages of one account.

use std::collections::BTreeMap;

use account_store::{MailEvent, Proposal, tables};
use mailstore::account::QuotaUsage;
use mailstore::command::{Command, MessageCommand, Subject};
use mailstore::flags::{FlagBits, FlagOperation};
use mailstore::mailbox::Mailbox;
use mailstore::plural::counted;
use mailstore::support::{
    Attribution, InheritedFlags, MailSelection, RemovalRequest, RemovalStep, RemoveMail,
};
use mailstore::undelete::{SelfServicePolicy, UndeleteCommand};
use mailstore::{AccountId, Refusal, Rejection, Reply, StoreError, UidSet};
use mailstore_engine::read;
use search::{Selected, SelectedMail};

use crate::node::Node;

const ENTRY_MESSAGES: usize = 1000;
/// How often an account is searched for messages that its user has moved in the meantime.
const SEARCHES_MAX: usize = 5;

pub(super) struct Remover<'a> {
    node: &'a Node,
    account: AccountId,
    request: &'a RemovalRequest,
    selection: MailSelection,
    by: &'a Attribution,
    self_service: &'a SelfServicePolicy,
}

impl<'a> Remover<'a> {
    pub(super) fn begin(
        node: &'a Node,
        account: AccountId,
        request: &'a RemovalRequest,
        by: &'a Attribution,
    ) -> Result<Self, StoreError> {
        request.check(false)?;
        let self_service = node.store.undelete_policy().ok_or(Refusal::UndeleteOff)?;
        Ok(Self {
            node,
            account,
            request,
            selection: request.selection.clone().unwrap_or_default(),
            by,
            self_service,
        })
    }

    /// A removal reports all that its ID has removed from the account, so that a retry gives the same number.
    pub(super) async fn run(&self) -> Result<RemovalStep, StoreError> {
        let Some(expected) = self.request.expected else {
            return self.count().await;
        };
        let failure = self.remove_all(expected).await?;
        let id = self.request.id.clone();
        let removal = self.node.store.read_account(self.account, move |rows| Ok(read::removal(rows, &id)?));
        let removal = removal.await?.unwrap_or_default();
        tracing::info!(
            account = %self.account,
            messages = removal.uids.len(),
            withheld = removal.withheld.len(),
            may_evict = self.request.may_evict,
            failure,
            "removed mail for an administrator"
        );
        Ok(RemovalStep {
            messages: removal.uids.len(),
            withheld: removal.withheld.len(),
            failure,
            ..RemovalStep::default()
        })
    }

    async fn count(&self) -> Result<RemovalStep, StoreError> {
        let found = self.search().await?;
        let obstacle = self.obstacle(&found).await?;
        let evicted =
            if self.request.may_evict { self.surplus(&found).await? } else { QuotaUsage::default() };
        Ok(RemovalStep {
            is_count: true,
            messages: found.usage.messages,
            withheld: found.deleted.as_ref().map_or(0, |(_, uids)| uids.len()),
            evicted_bytes: evicted.storage_bytes,
            evicted_messages: evicted.messages,
            matches: self.node.search.preview(self.account, &found).await?,
            failure: obstacle.map(str::to_owned).or(unreadable(&found)),
            size_bytes: found.usage.storage_bytes,
            senders: found.senders.into_list(),
            ..RemovalStep::default()
        })
    }

    async fn search(&self) -> Result<SelectedMail, StoreError> {
        let mut found = self.node.search.select(self.account, &self.selection).await?;
        found.deleted.take_if(|(_, uids)| uids.is_empty());
        Ok(found)
    }

    /// Returns how much deleted mail the removal would evict.
    async fn surplus(&self, found: &SelectedMail) -> Result<QuotaUsage, StoreError> {
        let usage = found.usage;
        if usage.messages == 0 {
            return Ok(QuotaUsage::default());
        }
        self.node.store.read_account(self.account, move |rows| Ok(read::deleted_surplus(rows, usage)?)).await
    }

    /// Returns why the account has to be skipped.
    async fn obstacle(&self, found: &SelectedMail) -> Result<Option<&'static str>, StoreError> {
        let lacks_room = !self.request.may_evict && self.surplus(found).await? != QuotaUsage::default();
        let now = self.node.store.steady_now();
        self.node
            .store
            .read_account(self.account, move |rows| {
                let account = tables::account(rows)?;
                Ok(if account.active_backend(now) != Ok(None) {
                    Some("a backend has its mail")
                } else if account.is_being_restored() {
                    Some("it is being restored")
                } else if lacks_room {
                    Some("its deleted mail has no room; select less, or allow eviction in this account")
                } else {
                    None
                })
            })
            .await
    }

    /// Returns why messages are left.
    async fn remove_all(&self, mut allowed: u64) -> Result<Option<String>, StoreError> {
        for _ in 0..SEARCHES_MAX {
            let found = self.search().await?;
            if found.usage.messages == 0 && found.deleted.is_none() {
                return Ok(unreadable(&found));
            }
            let surplus =
                (found.usage.messages > allowed).then_some("more messages match than were expected");
            if let Some(obstacle) = self.obstacle(&found).await?.or(surplus) {
                return Ok(Some(obstacle.to_owned()));
            }
            if let Some((deleted, uids)) = found.deleted {
                self.commit(command(self.removal(&deleted, uids))).await?;
            }
            for (mailbox, messages) in &found.mailboxes {
                for some in messages.chunks(ENTRY_MESSAGES) {
                    match self.remove(mailbox, some).await {
                        // The next search finds out what has changed.
                        Err(StoreError::Rejected(
                            Rejection::DecisionConflict | Rejection::NoSuchMailbox | Rejection::OverQuota,
                        )) => {}
                        removed => allowed = allowed.saturating_sub(removed?),
                    }
                }
            }
        }
        Ok(Some("its mail keeps changing".to_owned()))
    }

    async fn remove(&self, mailbox: &Mailbox, messages: &[Selected]) -> Result<u64, StoreError> {
        let originals = || messages.iter().filter_map(|message| message.original);
        let mut inherited = BTreeMap::<_, UidSet>::new();
        for (uid, flags) in originals().filter(|(_, flags)| *flags != FlagBits::EMPTY) {
            inherited.entry(flags).or_default().insert(uid);
        }
        let inherited: Vec<_> = inherited
            .into_iter()
            .map(|(flags, uids)| InheritedFlags {
                mailbox: mailbox.id,
                uids,
                flags: mailbox.named_flags(flags),
            })
            .collect();
        for flags in &inherited {
            self.commit(store(flags.clone(), FlagOperation::Add)).await?;
        }
        let remove = RemoveMail {
            originals: originals().map(|(uid, _)| uid).collect(),
            inherited,
            ..self.removal(mailbox, messages.iter().map(|message| message.uid).collect())
        };
        let Reply::Expunged(gone) = self.commit(command(remove)).await? else {
            return Err(StoreError::Internal("unexpected reply to a removal".to_owned()));
        };
        let count = gone.uids.len();
        MailEvent {
            mailbox: Some(mailbox.name.clone()),
            mailbox_id: Some(mailbox.id),
            uids: Some(gone.uids),
            ..MailEvent::new("expunged", "admin")
        }
        .log(self.account);
        Ok(count)
    }

    fn removal(&self, mailbox: &Mailbox, uids: UidSet) -> RemoveMail {
        RemoveMail {
            id: self.request.id.clone(),
            rank: self.by.rank,
            is_hidden: !self.selection.is_duplicate
                && (self.selection.has_header() || !self.selection.is_clutter()),
            mailbox: mailbox.id,
            uid_validity: mailbox.uid_validity,
            uids,
            originals: UidSet::new(),
            inherited: Vec::new(),
            may_evict: self.request.may_evict,
            remembers_marks: true,
            is_marked_deleted: self.selection.is_marked_deleted,
            self_service: self.self_service.clone(),
        }
    }

    async fn commit(&self, command: Command) -> Result<Reply, StoreError> {
        commit(self.node, self.account, command, self.by).await
    }
}

/// Takes from the originals what they had inherited from the duplicates that an undo has restored.
pub(super) async fn return_flags(
    node: &Node,
    account: AccountId,
    inherited: Vec<InheritedFlags>,
    by: &Attribution,
) -> Result<(), StoreError> {
    for flags in inherited {
        match commit(node, account, store(flags, FlagOperation::Remove), by).await {
            // The user has deleted the originals' mailbox.
            Ok(_) | Err(StoreError::Rejected(Rejection::NoSuchMailbox)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

fn command(remove: RemoveMail) -> Command {
    Command::Undelete(UndeleteCommand::Remove(Box::new(remove)))
}

fn store(inherited: InheritedFlags, operation: FlagOperation) -> Command {
    Command::Message(MessageCommand::Store {
        mailbox: inherited.mailbox,
        uids: inherited.uids,
        operation,
        flags: inherited.flags,
        unchanged_since: None,
    })
}

async fn commit(
    node: &Node,
    account: AccountId,
    command: Command,
    by: &Attribution,
) -> Result<Reply, StoreError> {
    let proposal = Proposal { by: by.clone(), ..Proposal::new(Subject::Account(account), command) };
    node.store.propose(proposal).await
}

fn unreadable(found: &SelectedMail) -> Option<String> {
    (found.unreadable > 0).then(|| format!("{} could not be read", counted(found.unreadable, "message")))
}
