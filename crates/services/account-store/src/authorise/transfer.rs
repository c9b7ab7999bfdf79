//! Authorises messages that arrive from other accounts.

use mailstore::command::{Command, Subject};
use mailstore::query::MailboxRef;
use mailstore::rights::Rights;
use mailstore::transfer::{TransferCommand, TransferId, TransferPayload};
use mailstore::{AccountId, ErrorKind, Rejection, StoreError};

use super::message::intersection;
use crate::store::AccountStore;

impl AccountStore {
    /// Checks that the sender of a transfer from another account may insert into the target mailbox. If not, the
    /// command is replaced by a refusal of the transfer.
    pub async fn authorise_arrival(
        &self,
        subject: &Subject,
        command: Command,
    ) -> Result<Command, StoreError> {
        match (subject, command) {
            (
                Subject::Account(account),
                Command::Transfer(TransferCommand::Receive { transfer, payload }),
            ) => {
                let command = self.authorise_transfer(*account, transfer, payload).await?;
                Ok(Command::Transfer(command))
            }
            (_, command) => Ok(command),
        }
    }

    async fn authorise_transfer(
        &self,
        account: AccountId,
        transfer: TransferId,
        mut payload: TransferPayload,
    ) -> Result<TransferCommand, StoreError> {
        let Some(sender) = payload.sender.filter(|sender| *sender != account) else {
            return Ok(TransferCommand::Receive { transfer, payload });
        };
        let mailbox = MailboxRef::Name(payload.mailbox.clone());
        let mut rights = self.rights_in(account, sender, &mailbox).await;
        let mut any_of = Rights::INSERT;
        if let Some(filing) = &mut payload.filing {
            any_of = Rights::FILE_INTO;
            filing.create &= rights == Err(Rejection::NoSuchMailbox.into());
            if filing.create {
                rights = self.rights_if_created(account, sender, &payload.mailbox).await;
            }
        }
        match rights {
            Ok(rights) if rights.intersects(any_of) => {
                let changeable = rights.changeable_flags();
                for message in &mut payload.messages {
                    message.flags = intersection(message.flags, changeable);
                }
                Ok(TransferCommand::Receive { transfer, payload })
            }
            Ok(rights) => Ok(TransferCommand::Refuse { transfer, reason: rights.error_challenge() }),
            Err(StoreError::Rejected(reason)) if reason.kind() != ErrorKind::Transient => {
                Ok(TransferCommand::Refuse { transfer, reason })
            }
            Err(error) => Err(error),
        }
    }
}
