//! The kinds of an account's data other than messages.
//!
//! No match here has a wildcard, so a new kind does not compile until it is decided when a catch-up merges it, how it is removed, and
//! whether securing the account ends it.
#![deny(clippy::wildcard_enum_match_arm)]

use std::fmt;

use mailstore::address::Address;
use mailstore::annotation::{Annotate, AnnotationChange, EntryName};
use mailstore::command::{AccountCommand, Command, MailboxCommand};
use mailstore::forwarding::{Forward, ForwardingCommand};
use mailstore::import::ImportCommand;
use mailstore::login::LoginChange;
use mailstore::name::MailboxName;
use mailstore::rights::Rights;
use mailstore::script::{ScriptCommand, ScriptName};
use mailstore::support::{SupportCommand, passes_mail_on};
use mailstore::{AccountId, Rejection, StoreError};
use mailstore_engine::read;

use super::catch_up::Stage;
use super::parts::Part;
use super::target::Target;

/// Identifies a [`Part`] of an account in any of its states.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Setting {
    Password,
    /// The mark that a help desk has set the password.
    TemporaryPassword,
    AppPassword(String),
    LoginRules,
    /// The mark that the customer, and not the site, has switched protocols off.
    CustomerProtocols,
    Suspension,
    Secured,
    LastLogin,
    LastUse,
    Quota,
    SendingLimit,
    Alias(Address),
    /// The passthrough backend, and whether the account has been cut over.
    Home,
    Forward,
    Vacation,
    TeamTargets,
    Script(ScriptName),
    ActiveScript,
    VirtualMailbox(MailboxName),
    Subscription(MailboxName),
    /// Of a grantee, or else of anyone.
    Rights(MailboxName, Option<Address>),
    /// With the address under which they were added.
    Member(AccountId, Address),
    /// On a mailbox, or else on the server.
    Annotation(Option<MailboxName>, EntryName),
}

/// How a restore and a catch-up treat a setting.
pub(super) struct Properties {
    /// When a catch-up merges the setting; `None` if it is not merged by comparing its values.
    pub(super) stage: Option<Stage>,
    /// Whether the setting would serve a thief after a new password. Securing the account ends such settings.
    pub(super) outlives_password: bool,
}

impl Setting {
    /// Returns the properties of the setting with this value, or without any.
    pub(super) fn properties(&self, value: Option<&Part>) -> Properties {
        let settings = |outlives_password| Properties { stage: Some(Stage::Settings), outlives_password };
        let access = Properties { stage: Some(Stage::Access), outlives_password: false };
        match self {
            Self::Password
            | Self::TemporaryPassword
            | Self::LoginRules
            | Self::CustomerProtocols
            | Self::Suspension => access,
            Self::AppPassword(_) => Properties { outlives_password: true, ..access },
            // Its removal may free the address of a new account.
            Self::Alias(_) if value.is_some() => access,
            Self::Alias(_)
            | Self::Quota
            | Self::SendingLimit
            | Self::VirtualMailbox(_)
            | Self::Subscription(_) => settings(false),
            Self::Forward | Self::Vacation | Self::TeamTargets | Self::ActiveScript => settings(true),
            Self::Script(_) => {
                let is_withheld = matches!(
                    value.map(Part::commands),
                    Some([Command::Import(ImportCommand::WithheldScript(_))])
                );
                settings(!is_withheld)
            }
            Self::Annotation(_, entry) => settings(passes_mail_on(entry)),
            // After a cutover, users must find their mail.
            Self::Home => Properties { stage: Some(Stage::Mail), outlives_password: false },
            Self::Rights(..) => Properties {
                stage: None,
                outlives_password: matches!(value, Some(Part::Grant(grant)) if grant.rights != Rights::NONE),
            },
            Self::Secured | Self::LastLogin | Self::LastUse | Self::Member(..) => {
                Properties { stage: None, outlives_password: false }
            }
        }
    }

    /// Returns the command that removes the setting from the present account, or a rejection if no command does.
    pub(super) fn unset(&self, target: &Target) -> Result<Command, StoreError> {
        let forwarding = |command| Command::Account(AccountCommand::Forwarding(command));
        Ok(match self.clone() {
            Self::AppPassword(name) => {
                let known =
                    read::app_passwords(&target.rows)?.into_iter().find(|known| known.name.as_str() == name);
                let number = known.ok_or(Rejection::NotPermitted)?.number;
                Command::Account(AccountCommand::ChangeLogin(LoginChange::RemoveAppPassword(number)))
            }
            Self::Suspension => Command::Account(AccountCommand::SetSuspended(false)),
            Self::SendingLimit => {
                Command::Account(AccountCommand::Support(SupportCommand::SetSendingLimit(None)))
            }
            Self::Forward => forwarding(ForwardingCommand::SetForward(Forward::default())),
            Self::Vacation => forwarding(ForwardingCommand::SetVacation(None)),
            Self::Script(name) => Command::Script(ScriptCommand::Delete { name }),
            Self::ActiveScript => Command::Script(ScriptCommand::Activate(None)),
            // It holds no mail.
            Self::VirtualMailbox(name) => Command::Mailbox(MailboxCommand::Delete { name }),
            Self::Subscription(name) => {
                Command::Mailbox(MailboxCommand::Subscribe { name, subscribed: false })
            }
            Self::Annotation(mailbox, entry) => Command::Mailbox(MailboxCommand::Annotate(Annotate {
                mailbox,
                user: target.id,
                changes: vec![AnnotationChange { entry, value: None }],
                special_use: None,
                search: None,
            })),
            Self::Password
            | Self::TemporaryPassword
            | Self::LoginRules
            | Self::CustomerProtocols
            | Self::Secured
            | Self::LastLogin
            | Self::LastUse
            | Self::Quota
            | Self::Alias(_)
            | Self::Home
            | Self::TeamTargets
            | Self::Member(..)
            | Self::Rights(..) => return Err(Rejection::NotPermitted.into()),
        })
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Password => write!(formatter, "password"),
            Self::TemporaryPassword => write!(formatter, "temporary password"),
            Self::AppPassword(name) => write!(formatter, "app password {name}"),
            Self::LoginRules => write!(formatter, "login rules"),
            Self::CustomerProtocols => write!(formatter, "protocols of the customer"),
            Self::Suspension => write!(formatter, "suspension"),
            Self::Secured => write!(formatter, "time of securing"),
            Self::LastLogin => write!(formatter, "last login"),
            Self::LastUse => write!(formatter, "last use"),
            Self::Quota => write!(formatter, "quota"),
            Self::SendingLimit => write!(formatter, "sending limit"),
            Self::Alias(alias) => write!(formatter, "alias {alias}"),
            Self::Member(_, address) => write!(formatter, "member {address}"),
            Self::Home => write!(formatter, "home"),
            Self::Forward => write!(formatter, "forward"),
            Self::Vacation => write!(formatter, "vacation reply"),
            Self::TeamTargets => write!(formatter, "targets"),
            Self::Script(name) => write!(formatter, "script {name}"),
            Self::ActiveScript => write!(formatter, "active script"),
            Self::VirtualMailbox(name) => write!(formatter, "virtual mailbox {name}"),
            Self::Subscription(name) => write!(formatter, "subscription to {name}"),
            Self::Rights(mailbox, to) => {
                let to = to.as_ref().map_or("anyone", Address::as_str);
                write!(formatter, "access rights of {to} on {mailbox}")
            }
            Self::Annotation(mailbox, entry) => {
                let on = mailbox.as_ref().map_or("the server", MailboxName::as_str);
                write!(formatter, "annotation {} on {on}", entry.as_str())
            }
        }
    }
}
