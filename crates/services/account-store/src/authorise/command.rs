//! Authorises the commands that sessions submit.

use futures::future::BoxFuture;
use mailstore::annotation::{Annotate, AnnotationChange};
use mailstore::command::{AccountCommand, Command, MailboxCommand, MessageCommand};
use mailstore::ids::RequestId;
use mailstore::imapsieve_event::IMAPSIEVE_SCRIPT_ENTRY;
use mailstore::mailbox::SpecialUse;
use mailstore::members::MembersCommand;
use mailstore::name::MailboxName;
use mailstore::ports::Caller;
use mailstore::query::MailboxRef;
use mailstore::rights::Rights;
use mailstore::script::ScriptCommand;
use mailstore::transfer::{TransferCommand, TransferKind};
use mailstore::{Rejection, StoreError};
use mailstore_engine::read;
use topology::FeatureLevel;

use super::Right;
use super::message::REMOVING;
use crate::store::AccountStore;

impl AccountStore {
    /// Checks that a session may make a change, and returns the permitted part of it. Flags that the actor may not
    /// change are dropped, since the command can name them alongside permitted ones.
    pub fn authorise_change<'a>(
        &'a self,
        caller: &'a Caller,
        request: RequestId,
        command: Command,
    ) -> BoxFuture<'a, Result<Command, StoreError>> {
        Box::pin(async move {
            let is_owner = caller.owner == caller.actor;
            let right = if is_owner { required_right(caller, &command) } else { Right::Session };
            self.authorise(caller, right).await?;
            if request.session != caller.session {
                return Err(StoreError::Unauthorized);
            }
            if is_owner {
                if let Command::Mailbox(MailboxCommand::Grant(change)) = &command {
                    self.check_grantee(caller, change).await?;
                }
                // An outage would be retried for long, and this lasts until an operator acts.
                if matches!(
                    command,
                    Command::Account(AccountCommand::Members(MembersCommand::Subscribe { .. }))
                ) && self.feature_level() < FeatureLevel::SHARED_ACCOUNTS
                {
                    tracing::info!(account = %caller.owner, "refused to unsubscribe a member, because the upgrade is not finalized");
                    return Err(Rejection::NotPermitted.into());
                }
                return Ok(command);
            }
            match self.permitted(caller, command.clone()).await {
                // A retry gets its original response: a user who deleted a mailbox has no rights in it any more, and may
                // have missed the first response.
                Err(StoreError::Rejected(refusal)) => {
                    if self.is_repeated(caller, request, &command).await? {
                        Ok(command)
                    } else {
                        Err(refusal.into())
                    }
                }
                permitted => permitted,
            }
        })
    }

    /// Returns whether the request was already applied, in which case it only gets the recorded response.
    async fn is_repeated(
        &self,
        caller: &Caller,
        request: RequestId,
        command: &Command,
    ) -> Result<bool, StoreError> {
        if matches!(command, Command::Message(MessageCommand::Store { .. })) {
            // The response contains the current flags, which only authorised users may see.
            return Ok(false);
        }
        self.read_account(caller.owner, move |rows| {
            let recorded = read::recorded(rows, &request).map_err(StoreError::from)?;
            Ok(recorded.is_some())
        })
        .await
    }

    /// Returns the permitted part of a change by a user other than the owner.
    async fn permitted(&self, caller: &Caller, command: Command) -> Result<Command, StoreError> {
        match command {
            Command::Mailbox(command) => {
                self.may_change_tree(caller, &command).await?;
                Ok(Command::Mailbox(command))
            }
            Command::Message(command) => {
                let command = self.permitted_change(caller, command).await?;
                Ok(Command::Message(command))
            }
            Command::Transfer(TransferCommand::Begin(new)) if new.sender == Some(caller.actor) => {
                let needed = match new.kind {
                    TransferKind::Copy => Rights::READ,
                    TransferKind::Move => REMOVING,
                };
                self.require_rights(caller, &MailboxRef::Id(new.mailbox), needed).await?;
                Ok(Command::Transfer(TransferCommand::Begin(new)))
            }
            Command::Account(AccountCommand::DropShares(user)) if user == caller.actor => {
                self.authorise_somewhere(caller, Right::Change, Rights::ALL).await?;
                self.check_may_leave(caller.owner, user).await?;
                Ok(command)
            }
            Command::Transfer(_)
            | Command::Emails(_)
            | Command::Script(_)
            | Command::Outgoing(_)
            | Command::ImapSieveEvent(_)
            | Command::Import(_)
            | Command::Undelete(_)
            | Command::Account(_)
            | Command::Address(_)
            | Command::Domain(_)
            | Command::Slots(_)
            | Command::Rows(_) => Err(StoreError::Unauthorized),
        }
    }

    /// Checks a change to the mailbox tree by a user other than the owner.
    async fn may_change_tree(&self, caller: &Caller, command: &MailboxCommand) -> Result<(), StoreError> {
        match command {
            MailboxCommand::Create { name, special_use } if *special_use == SpecialUse::NONE => {
                self.may_create(caller, name).await
            }
            MailboxCommand::Delete { name } => {
                let mailbox = MailboxRef::Name(name.clone());
                self.require_rights(caller, &mailbox, Rights::DELETE_MAILBOX).await.map(drop)
            }
            MailboxCommand::Rename { from, to } if !from.is_inbox() => {
                let mailbox = MailboxRef::Name(from.clone());
                self.require_rights(caller, &mailbox, Rights::DELETE_MAILBOX).await?;
                self.may_create(caller, to).await
            }
            MailboxCommand::Annotate(Annotate {
                mailbox: Some(name),
                user,
                changes,
                special_use: None,
                search: None,
            }) if *user == caller.actor && !changes.iter().any(names_script) => {
                self.may_annotate(caller, name).await
            }
            MailboxCommand::Grant(change) if change.to.account() != Some(caller.owner) => {
                let mailbox = MailboxRef::Name(change.mailbox.clone());
                // Users can give up their own rights.
                let needed =
                    if change.is_waiver_by(caller.actor) { Rights::LOOKUP } else { Rights::ADMINISTER };
                let rights = self.rights_in(caller.owner, caller.actor, &mailbox).await?;
                if !rights.intersects(needed.with(Rights::ADMINISTER)) {
                    return Err(rights.error_challenge().into());
                }
                if change.is_waiver_by(caller.actor) {
                    self.check_may_leave(caller.owner, caller.actor).await?;
                }
                self.check_grantee(caller, change).await
            }
            // The rest is reserved to the owner: INBOX, subscriptions, special uses, virtual mailbox searches,
            // IMAPSIEVE scripts, the owner's own rights and URLAUTH access keys.
            MailboxCommand::Create { .. }
            | MailboxCommand::Rename { .. }
            | MailboxCommand::MoveInbox { .. }
            | MailboxCommand::Subscribe { .. }
            | MailboxCommand::Annotate(_)
            | MailboxCommand::Grant(_)
            | MailboxCommand::ChangeAccessKey(_) => Err(Rejection::NotPermitted.into()),
        }
    }

    /// RFC 4314 §4: the rights in the nearest existing ancestor decide.
    async fn may_create(&self, caller: &Caller, name: &MailboxName) -> Result<(), StoreError> {
        let rights = self.rights_if_created(caller.owner, caller.actor, name);
        rights.await.map(drop)
    }
}

/// Returns the right that the account's owner needs for a command. The commands that an owner may submit are listed one by one,
/// so that a new one is not permitted by default.
#[deny(clippy::wildcard_enum_match_arm)]
fn required_right(caller: &Caller, command: &Command) -> Right {
    match command {
        // Users can write only their own private annotations.
        Command::Mailbox(MailboxCommand::Annotate(annotate)) if annotate.user != caller.actor => {
            Right::Administer
        }
        // The owner has all rights, and they cannot be revoked.
        Command::Mailbox(MailboxCommand::Grant(change)) if change.to.account() == Some(caller.owner) => {
            Right::Administer
        }
        Command::Transfer(TransferCommand::Begin(new)) if new.sender == Some(caller.actor) => Right::Change,
        // Only storage nodes issue these.
        Command::Message(
            MessageCommand::Deliver(_) | MessageCommand::Expire(_) | MessageCommand::RefreshVirtual(_),
        ) => Right::Administer,
        Command::Mailbox(
            MailboxCommand::Create { .. }
            | MailboxCommand::Delete { .. }
            | MailboxCommand::Rename { .. }
            | MailboxCommand::MoveInbox { .. }
            | MailboxCommand::Subscribe { .. }
            | MailboxCommand::Annotate(_)
            | MailboxCommand::Grant(_)
            | MailboxCommand::ChangeAccessKey(_),
        )
        | Command::Message(
            MessageCommand::Append { .. }
            | MessageCommand::Store { .. }
            | MessageCommand::StoreBatch { .. }
            | MessageCommand::Replace { .. }
            | MessageCommand::Copy { .. }
            | MessageCommand::Move { .. }
            | MessageCommand::Expunge { .. }
            | MessageCommand::ClaimRecent { .. }
            | MessageCommand::PinUidls { .. },
        )
        | Command::Script(
            ScriptCommand::Put { .. }
            | ScriptCommand::Delete { .. }
            | ScriptCommand::Rename { .. }
            | ScriptCommand::Activate(_),
        ) => Right::Change,
        Command::Account(AccountCommand::Members(MembersCommand::Subscribe { .. })) => Right::Change,
        Command::Account(AccountCommand::SetLimits(_)) => Right::SetLimits,
        Command::Account(_)
        | Command::Address(_)
        | Command::Domain(_)
        | Command::Emails(_)
        | Command::Transfer(_)
        | Command::Outgoing(_)
        | Command::ImapSieveEvent(_)
        | Command::Import(_)
        | Command::Undelete(_)
        | Command::Slots(_)
        | Command::Rows(_) => Right::Administer,
    }
}

/// Returns whether an annotation change selects the owner's IMAPSIEVE script.
pub fn names_script(change: &AnnotationChange) -> bool {
    change.entry.as_str() == IMAPSIEVE_SCRIPT_ENTRY
}
