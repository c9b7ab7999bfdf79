//! `facteur mailbox`.

use clap::{Subcommand, ValueEnum};
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::ports::{AccountSelector, Administration};
use serde_json::json;

use super::named;
use super::transfer::{TransferArguments, transfer};
use crate::arguments::addresses::AccountArgument;
use crate::arguments::consent::{Answer, ConsentArguments};
use crate::arguments::size::human;
use crate::console::Console;
use crate::error::CliError;
use crate::output::list::list_all;
use crate::output::table::{Align, Column};
use crate::output::views::MailboxView;
use crate::output::{Format, confirm, json};

/// Subcommands of `mailbox`.
#[derive(Clone, Debug, Subcommand)]
pub enum MailboxCommand {
    /// List an account's mailboxes and subscriptions
    List(AccountArgument),
    /// Create a mailbox and subscribe to it
    Create {
        #[command(flatten)]
        account: AccountArgument,
        /// Mailbox name, with / as the hierarchy separator
        #[arg(value_parser = MailboxName::parse)]
        name: MailboxName,
        /// Special-use attribute (RFC 6154); may be repeated
        #[arg(long, value_name = "USE", value_enum)]
        special_use: Vec<SpecialUseName>,
    },
    /// Delete a mailbox and its messages
    Delete {
        #[command(flatten)]
        account: AccountArgument,
        /// Mailbox name, with / as the hierarchy separator
        #[arg(value_parser = MailboxName::parse)]
        name: MailboxName,
        #[command(flatten)]
        consent: ConsentArguments,
    },
    /// Move a mailbox's messages to another account and wait for completion
    Transfer(TransferArguments),
}

/// The special uses of RFC 6154 §2 and RFC 8457.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum SpecialUseName {
    /// \All
    All,
    /// \Archive
    Archive,
    /// \Drafts
    Drafts,
    /// \Flagged
    Flagged,
    /// \Junk
    Junk,
    /// \Sent
    Sent,
    /// \Trash
    Trash,
    /// \Important
    Important,
}

impl SpecialUseName {
    pub(crate) fn special_use(self) -> SpecialUse {
        match self {
            Self::All => SpecialUse::ALL,
            Self::Archive => SpecialUse::ARCHIVE,
            Self::Drafts => SpecialUse::DRAFTS,
            Self::Flagged => SpecialUse::FLAGGED,
            Self::Junk => SpecialUse::JUNK,
            Self::Sent => SpecialUse::SENT,
            Self::Trash => SpecialUse::TRASH,
            Self::Important => SpecialUse::IMPORTANT,
        }
    }
}

const COLUMNS: [Column; 6] = [
    ("NAME", Align::Left),
    ("MESSAGES", Align::Right),
    ("UNSEEN", Align::Right),
    ("SIZE", Align::Right),
    ("SUBSCRIBED", Align::Left),
    ("SPECIAL USE", Align::Left),
];

pub(crate) async fn run(
    command: &MailboxCommand,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    match command {
        MailboxCommand::List(argument) => {
            let tree = service.mailbox_list(&argument.account).await?;
            let views = tree.entries.iter().map(MailboxView::from);
            list_all(views, COLUMNS, row, format, console)
        }
        MailboxCommand::Create { account, name, special_use } => {
            let uses = special_use.iter().map(|name| name.special_use());
            let uses = SpecialUse(uses.fold(0, |bits, special_use| bits | special_use.0));
            create(&account.account, name, uses, format, service, console).await
        }
        MailboxCommand::Delete { account, name, consent } => {
            let loss = format!("{name} and all its messages will be deleted.");
            consent.obtain(console.prompt, &loss, Answer::Given(name.as_str()))?;
            service.mailbox_delete(&account.account, name.clone()).await?;
            let owner = named(&account.account);
            confirm(format, console, &format!("Deleted {name} of {owner}."))
        }
        MailboxCommand::Transfer(arguments) => transfer(arguments, format, service, console).await,
    }
}

/// Formats a mailbox. A subscription without a mailbox has no counts.
fn row(mailbox: MailboxView) -> [String; 6] {
    let counted = |text: String| mailbox.id.map_or_else(|| "-".to_owned(), |_| text);
    [
        mailbox.name.clone(),
        counted(mailbox.messages.to_string()),
        counted(mailbox.unseen.to_string()),
        counted(human(mailbox.size_bytes)),
        if mailbox.subscribed { "yes" } else { "no" }.to_owned(),
        mailbox.special_use.join(", "),
    ]
}

async fn create(
    account: &AccountSelector,
    name: &MailboxName,
    uses: SpecialUse,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let id = service.mailbox_create(account, name.clone(), uses).await?;
    match format {
        Format::Table => writeln!(console.output, "Created {name} for {}.", named(account))?,
        Format::Json => {
            let value = json!({ "id": id.0, "name": name.as_str() });
            json::write_value(console.output, &value)?;
        }
    }
    Ok(())
}
