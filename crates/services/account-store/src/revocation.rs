//! Recognises the commands that may take access away. They wait for the second site, so that a disaster does not bring it back.

use mailstore::border::BorderCommand;
use mailstore::command::{AccountCommand, Command, MailboxCommand};
use mailstore::domain::DomainCommand;
use mailstore::login::LoginChange;
use mailstore::support::SupportCommand;
use mailstore::urlauth::AccessKeyChange;

pub(crate) fn revokes(command: &Command) -> bool {
    if let Command::Domain(DomainCommand::Create(change, _)) = command {
        // An unclaimed domain can have accounts, which its new settings may suspend.
        return change.is_claim();
    }
    matches!(
        command,
        Command::Account(
            AccountCommand::SetCredentials(_)
                | AccountCommand::SetSuspended(true)
                | AccountCommand::Remove { .. }
                | AccountCommand::DropShares(_)
                | AccountCommand::Support(
                    SupportCommand::Secure { .. } | SupportCommand::SwitchProtocols { .. }
                )
                | AccountCommand::ChangeLogin(
                    LoginChange::SetRules(_)
                        | LoginChange::ChangeRules(_)
                        | LoginChange::RemoveAppPassword(_)
                )
                | AccountCommand::Border(
                    BorderCommand::SetSuspended(true)
                        | BorderCommand::Remove { .. }
                        | BorderCommand::SetPassword { .. }
                        | BorderCommand::SwitchProtocols { .. }
                )
        ) | Command::Domain(DomainCommand::Configure(_) | DomainCommand::Remove)
            | Command::Mailbox(
                MailboxCommand::Grant(_)
                    | MailboxCommand::ChangeAccessKey(
                        AccessKeyChange::Replace { .. } | AccessKeyChange::RemoveAll
                    )
            )
    )
}
