//! Adds the object and the remedy to a rejection, which carries neither.

use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::domain::DomainName;
use mailstore::login::AppPasswordError;
use mailstore::ports::{AccountSelector, Administration};
use mailstore::{Rejection, StoreError};

use crate::arguments::AdminCommand;
use crate::arguments::addresses::AccountArgument;
use crate::commands::account::AccountCommand;
use crate::commands::acl::AclCommand;
use crate::commands::alias::AliasCommand;
use crate::commands::login::AppPasswordCommand;
use crate::commands::mailbox::MailboxCommand;
use crate::commands::queue::QueueCommand;
use crate::commands::quota::QuotaCommand;
use crate::commands::session::SessionCommand;
use crate::commands::sieve::ScriptCommand;
use crate::commands::team::TeamCommand;
use crate::commands::undelete::UndeleteCommand;
use crate::commands::{domain, named};
use crate::error::CliError;

/// What a command acts on.
#[derive(Default)]
pub(crate) struct Subject<'a> {
    account: Option<&'a AccountSelector>,
    /// The address that is assigned or released.
    address: Option<&'a Address>,
    /// The mailbox, script, app password or queued message.
    item: Option<String>,
}

impl<'a> Subject<'a> {
    /// Returns the subject of a command; an empty one if the command explains its own errors.
    pub(crate) fn of_command(command: &'a AdminCommand) -> Self {
        match command {
            AdminCommand::Account(family) => Self::of_account_command(&family.command),
            AdminCommand::Alias(family) => match &family.command {
                AliasCommand::Add { account, alias } => Self::of(account).with_address(alias),
                AliasCommand::List { account, .. } => Self::account(account.as_ref()),
                AliasCommand::Remove { alias } => Self::default().with_address(alias),
            },
            AdminCommand::Team(family) => match &family.command {
                TeamCommand::Add { address, .. } => Self::default().with_address(address),
                _ => Self::default(),
            },
            AdminCommand::Member(family) => Self::of(family.command.account()),
            AdminCommand::Forward(family) => Self::of(family.command.account()),
            AdminCommand::Vacation(family) => Self::of(family.command.account()),
            AdminCommand::Mailbox(family) => match &family.command {
                MailboxCommand::List(account) => Self::of(account),
                MailboxCommand::Create { account, name, .. }
                | MailboxCommand::Delete { account, name, .. } => Self::of(account).with_item(name),
                MailboxCommand::Transfer(transfer) => {
                    Self::account(&transfer.from).with_item(&transfer.mailbox)
                }
            },
            AdminCommand::Acl(family) => match &family.command {
                AclCommand::List { account } => Self::account(account.as_ref()),
                AclCommand::Set { entry, .. } | AclCommand::Delete(entry) => {
                    Self::of(&entry.account).with_item(&entry.mailbox)
                }
            },
            AdminCommand::Undelete(family) => match &family.command {
                UndeleteCommand::List { account, .. }
                | UndeleteCommand::Restore { account, .. }
                | UndeleteCommand::Purge { account, .. } => Self::of(account),
            },
            AdminCommand::Mail(family) => Self::account(family.command.account()),
            AdminCommand::Backup(arguments) => Self::account(arguments.account.as_ref()),
            AdminCommand::Quota(family) => match &family.command {
                QuotaCommand::Show(account) | QuotaCommand::Set { account, .. } => Self::of(account),
            },
            AdminCommand::Session(family) => match &family.command {
                SessionCommand::List { account } => Self::account(account.as_ref()),
                SessionCommand::Kick { account, .. } => Self::of(account),
            },
            AdminCommand::Queue(family) => match &family.command {
                QueueCommand::Import { .. } => Self::default(),
                QueueCommand::Show { account, number } => Self::of(account).with_item(number.0),
                QueueCommand::List { queued, .. }
                | QueueCommand::Retry(queued)
                | QueueCommand::Remove { queued, .. } => Self {
                    item: queued.number.map(|number| number.0.to_string()),
                    ..Self::account(queued.account.as_ref())
                },
            },
            AdminCommand::Sieve(command) => {
                let owner = Self::account(command.account());
                match command {
                    ScriptCommand::List(_) | ScriptCommand::Deactivate(_) => owner,
                    ScriptCommand::Get(script) | ScriptCommand::Activate(script) => {
                        owner.with_item(&script.name)
                    }
                    ScriptCommand::Put(new) => owner.with_item(&new.script.name),
                    ScriptCommand::Delete(old) => owner.with_item(&old.script.name),
                }
            }
            _ => Self::default(),
        }
    }

    fn of_account_command(command: &'a AccountCommand) -> Self {
        match command {
            AccountCommand::Add { address, .. } => Self { address: address.as_ref(), ..Self::default() },
            AccountCommand::List(_) | AccountCommand::Migration(_) => Self::default(),
            AccountCommand::Show(account)
            | AccountCommand::Passwd { account, .. }
            | AccountCommand::Convert { account, .. }
            | AccountCommand::Suspend(account)
            | AccountCommand::Resume(account)
            | AccountCommand::Remove { account, .. }
            | AccountCommand::Purge { account, .. }
            | AccountCommand::Restore(account)
            | AccountCommand::AppPassword(AppPasswordCommand::List(account)) => Self::of(account),
            AccountCommand::Support(command) => Self::of(command.account()),
            AccountCommand::Allow(arguments) => Self::of(&arguments.account),
            AccountCommand::Rename(arguments) => {
                Self::of(&arguments.account).with_address(&arguments.address)
            }
            AccountCommand::AppPassword(
                AppPasswordCommand::Add { account, name, .. } | AppPasswordCommand::Remove { account, name },
            ) => Self::of(account).with_item(name.as_str()),
        }
    }

    fn of(argument: &'a AccountArgument) -> Self {
        Self::account(&argument.account)
    }

    pub(crate) fn account(account: impl Into<Option<&'a AccountSelector>>) -> Self {
        Self { account: account.into(), ..Self::default() }
    }

    pub(crate) fn with_address(mut self, address: &'a Address) -> Self {
        self.address = Some(address);
        self
    }

    fn with_item(mut self, item: impl ToString) -> Self {
        self.item = Some(item.to_string());
        self
    }

    /// Explains a rejection, and returns any other error unchanged. A lookup that fails only costs detail.
    pub(crate) async fn explain(&self, error: CliError, service: &dyn Administration) -> CliError {
        let (CliError::Store(StoreError::Rejected(rejection))
        | CliError::Account { source: StoreError::Rejected(rejection), .. }) = &error
        else {
            return error;
        };
        let is_about_address =
            matches!(rejection, Rejection::AddressTaken | Rejection::NoSuchAddress | Rejection::Domain(_));
        let (object, remedy) = match (self.address, self.account) {
            (Some(address), account) if is_about_address || account.is_none() => {
                (address.to_string(), address_remedy(rejection, address, service).await)
            }
            (_, Some(account)) => {
                let object = match &self.item {
                    Some(item) if *rejection != Rejection::NoSuchAccount => {
                        format!("{item} of {}", named(account))
                    }
                    Some(_) | None => named(account),
                };
                (object, account_remedy(rejection, account, service).await)
            }
            (_, None) => return error,
        };
        let remedy = remedy.map(|remedy| format!("; {remedy}")).unwrap_or_default();
        CliError::Explained { message: format!("{object}: {rejection}{remedy}"), exit: error.exit() }
    }
}

async fn address_remedy(
    rejection: &Rejection,
    address: &Address,
    service: &dyn Administration,
) -> Option<String> {
    if let Rejection::Domain(error) = rejection {
        return Some(domain::remedy(*error, &DomainName::of(address)?));
    }
    let Ok(owner) = service.address_owner(address).await else {
        return (*rejection == Rejection::NoSuchAddress).then(|| "see `facteur alias list`".to_owned());
    };
    let name = &owner.account.address;
    Some(match owner.account.state {
        _ if owner.aliases.contains(address) => {
            format!("it is an alias of {name}, which `facteur alias remove {address}` releases")
        }
        AccountState::Removed { .. } => format!(
            "a removed account keeps it: run `facteur account restore {name}`, or purge its mail with \
             `facteur account remove {name} --keep 0s`"
        ),
        AccountState::Active | AccountState::Suspended => {
            format!("it is the address of an account, see `facteur account show {name}`")
        }
    })
}

async fn account_remedy(
    rejection: &Rejection,
    account: &AccountSelector,
    service: &dyn Administration,
) -> Option<String> {
    let name = named(account);
    let see = |command: &str| format!("see `facteur {command} {name}`");
    Some(match rejection {
        Rejection::NoSuchAccount => {
            if let AccountSelector::Address(address) = account
                && let Ok(owner) = service.address_owner(address).await
                && owner.account.address != *address
            {
                return Some(format!("it is an alias of {}: use that address", owner.account.address));
            }
            "see `facteur account list`".to_owned()
        }
        Rejection::AccountState | Rejection::AccountNotActive => {
            match service.account_show(account).await.ok()?.account.state {
                AccountState::Active => format!("it is active, {}", see("account show")),
                AccountState::Suspended => format!("it is suspended: run `facteur account resume {name}`"),
                AccountState::Removed { .. } => {
                    format!("it is removed: run `facteur account restore {name}`")
                }
            }
        }
        Rejection::NoSuchMailbox | Rejection::MailboxExists | Rejection::SpecialUseTaken => {
            see("mailbox list")
        }
        Rejection::MailboxHasChildren => format!("delete them first, {}", see("mailbox list")),
        Rejection::OverQuota | Rejection::TooManyMailboxes => see("quota show"),
        Rejection::Domain(error) => {
            let address = service.account_show(account).await.ok()?.account.address;
            domain::remedy(*error, &DomainName::of(&address)?)
        }
        Rejection::TooManyAliases => see("alias list"),
        Rejection::NoSuchMessage => see("queue list"),
        Rejection::NoSuchScript | Rejection::TooManyScripts => see("sieve list"),
        Rejection::ScriptActive => format!("run `facteur sieve deactivate {name}` first"),
        Rejection::AppPassword(AppPasswordError::Exists) => "choose another name".to_owned(),
        Rejection::AppPassword(_) => see("account app-password list"),
        Rejection::BeingRestored => {
            "wait for `facteur restore`, or run it again if it was interrupted".to_owned()
        }
        _ => return None,
    })
}
