//! Finds the mailbox that `fileinto` or `:fcc` names.

use mailstore::command::{Command, MailboxCommand, Subject};
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::namespace::is_reserved;
use mailstore::{AccountId, Rejection, StoreError};
use sieve::{MailboxChoice, WhichMailbox};

use super::SieveFilter;
use super::environment::{KnownMailbox, ScriptEnvironment};
use super::shared::NO_ACCESS;
use crate::incoming::Owner;

const MISSING: &str = "it does not exist";

/// Where a message is filed.
pub(super) enum Destination {
    /// An existing mailbox of the account.
    Own(KnownMailbox),
    /// A mailbox of another account, which checks the user's rights when the message arrives.
    Shared(AccountId, MailboxName),
    /// Nowhere, for this reason.
    Unusable(String),
}

impl SieveFilter {
    /// Returns the mailbox that a script has chosen, and creates it if the script asks for that. As in IMAP, an existing private
    /// mailbox takes precedence over a shared one of the same name, and none is created in the shared namespaces.
    pub(super) async fn destination(
        &self,
        user: Owner<'_>,
        context: &ScriptEnvironment,
        choice: &MailboxChoice,
    ) -> Result<Destination, StoreError> {
        let by_id = choice.id.as_deref().map(WhichMailbox::WithId);
        let by_use = choice.special_use.as_deref().map(WhichMailbox::WithUse);
        let by_name = Some(WhichMailbox::Named(&choice.name));
        let mut ways = [by_id, by_use, by_name].into_iter().flatten();
        if let Some(found) = ways.find_map(|which| context.find(which)) {
            return Ok(Destination::Own(found.clone()));
        }
        let unusable = |reason: &str| Ok(Destination::Unusable(reason.to_owned()));
        let mut name = match context.stored_name(&choice.name) {
            Ok(name) => name,
            Err(error) => return unusable(&error.to_string()),
        };
        if choice.create && !name.is_net_unicode() {
            return unusable("mailbox name has a forbidden character");
        }
        let public = self.options.public_account.as_ref();
        if is_reserved(&name, public) {
            match context.shared.resolve(user, &name).await? {
                Some((owner, own)) if owner == user.account => name = own,
                Some((owner, name)) => return Ok(Destination::Shared(owner, name)),
                None => return unusable(NO_ACCESS),
            }
        } else if !choice.create {
            return unusable(MISSING);
        }
        if choice.create && !is_reserved(&name, public) {
            let special_use = choice.special_use.as_deref().and_then(SpecialUse::named);
            if let Some(refusal) = self.create(user, &name, special_use.unwrap_or_default()).await? {
                return unusable(&refusal.to_string());
            }
        }
        match user.query(move |rows| KnownMailbox::read(rows, &[name])).await?.pop() {
            Some(found) => Ok(Destination::Own(found)),
            None if choice.create => unusable("it is a virtual mailbox or its name is reserved"),
            None => unusable(MISSING),
        }
    }

    /// Creates a mailbox unless it exists, and returns why that was refused. This is not left to the entry of the delivery: if the
    /// account may have no more mailboxes, that would defer the message at every attempt.
    async fn create(
        &self,
        user: Owner<'_>,
        name: &MailboxName,
        special_use: SpecialUse,
    ) -> Result<Option<Rejection>, StoreError> {
        let change =
            |command| user.store.propose_for(Subject::Account(user.account), None, Command::Mailbox(command));
        let create = |special_use| {
            let name = name.clone();
            change(MailboxCommand::Create { name, special_use })
        };
        let mut created = create(special_use).await;
        if let Err(StoreError::Rejected(Rejection::SpecialUseTaken)) = created {
            created = create(SpecialUse::NONE).await;
        }
        match created {
            Ok(_) => {}
            Err(StoreError::Rejected(Rejection::MailboxExists)) => return Ok(None),
            Err(StoreError::Rejected(refusal)) => return Ok(Some(refusal)),
            Err(error) => return Err(error),
        }
        if self.options.subscribes_created {
            let name = name.clone();
            let subscribed = true;
            if let Err(error) = change(MailboxCommand::Subscribe { name, subscribed }).await {
                tracing::warn!(account = %user.account, %error, "failed to subscribe a mailbox that a script created");
            }
        }
        Ok(None)
    }
}
