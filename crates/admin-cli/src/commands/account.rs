//! `facteur account`.

use std::time::Duration;

use clap::{Args, Subcommand};
use futures::future::ready;
use futures::{StreamExt, TryStreamExt};
use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::domain::DomainName;
use mailstore::forwarding::ForwardingError;
use mailstore::last_use::UNUSED_DAYS_MAX;
use mailstore::login::LoginRules;
use mailstore::outgoing::QueueFilter;
use mailstore::plural::counted;
use mailstore::ports::{
    AccountAdd, AccountPage, AccountSelector, Administration, BoxStream, SecretChange, SharedAccountAdd,
};
use mailstore::query::AccountInfo;
use mailstore::{AccountId, Rejection, StoreError};
use sasl::PasswordHash;
use serde_json::json;

use super::account_file::{self, FileArguments};
use super::login::{self, AllowArguments, AppPasswordCommand};
use super::migration::{self, MigrationCommand};
use super::quota::{LimitArguments, given_limits, warn_of_zero, write_quota_cells};
use super::rename::{self, RenameArguments};
use super::support::{self, SupportCommand};
use super::{domain, invalid, member, named};
use crate::arguments::addresses::{AccountArgument, parse_domain, parse_member, parse_new_address};
use crate::arguments::consent::{Answer, ConsentArguments};
use crate::arguments::examples;
use crate::console::Console;
use crate::error::CliError;
use crate::output::list::list;
use crate::output::table::{Align, Column, write_fields};
use crate::output::views::{AccountView, time};
use crate::output::{Format, confirm, json};
use crate::password::{self, SecretArguments};

/// Subcommands of `account`.
#[derive(Clone, Debug, Subcommand)]
pub enum AccountCommand {
    /// Create an account with its special-use mailboxes, or many accounts from a file
    ///
    /// Prompts for the password unless --password-stdin, --hash, --member or --file is given.
    #[command(after_help = examples::ACCOUNT_ADD)]
    Add {
        /// Login address of the new account
        #[arg(value_parser = parse_new_address, required_unless_present = "file")]
        address: Option<Address>,
        /// Create it without a password, for this user of the same domain to work in and send as; may be repeated
        #[arg(long = "member", value_name = "ADDRESS", value_delimiter = ',', value_parser = parse_member,
            conflicts_with_all = ["hash", "password_stdin", "file"])]
        members: Vec<Address>,
        #[command(flatten)]
        secret: SecretArguments,
        #[command(flatten)]
        limits: LimitArguments,
        #[command(flatten)]
        file: FileArguments,
    },
    /// List all accounts, unsorted, or those of one domain
    List(AccountListArguments),
    /// Show an account
    Show(AccountArgument),
    /// Change an account's password and terminate its sessions
    ///
    /// Prompts for the password unless --password-stdin or --hash is given.
    Passwd {
        #[command(flatten)]
        account: AccountArgument,
        #[command(flatten)]
        secret: SecretArguments,
        /// Remove the password, and give the account to the user who has its address in an identity source
        #[arg(long, conflicts_with_all = ["hash", "password_stdin"])]
        from_source: bool,
        /// That user's login name, if the source does not find them by the address
        #[arg(long, value_name = "NAME", requires = "from_source", conflicts_with_all = ["hash", "password_stdin"])]
        login_name: Option<String>,
    },
    /// Turn a leaver's account into a shared one, which has members and no login
    ///
    /// The members get all its mail. Its password and sessions end, and so do its app passwords, forward, vacation reply, scripts
    /// and grants, which are printed. `account passwd` gives it a login again.
    Convert {
        #[command(flatten)]
        account: AccountArgument,
        /// A user of the same domain to work in it and send as it; may be repeated
        #[arg(long = "member", value_name = "ADDRESS", value_delimiter = ',', value_parser = parse_member)]
        members: Vec<Address>,
        #[command(flatten)]
        consent: ConsentArguments,
    },
    /// Restrict logins by protocol and client network
    ///
    /// An omitted option keeps its current value. The account's sessions are terminated; clients that are still allowed
    /// can reconnect.
    Allow(AllowArguments),
    /// Manage app passwords: additional passwords for individual clients
    #[command(subcommand)]
    AppPassword(AppPasswordCommand),
    /// Block logins and terminate the account's sessions; mail is still delivered
    Suspend(AccountArgument),
    /// Allow a suspended account to log in again
    Resume(AccountArgument),
    /// Change an account's login address and release the old one
    Rename(RenameArguments),
    /// Remove an account; it can be restored until its data is purged
    Remove {
        #[command(flatten)]
        account: AccountArgument,
        /// How long the account stays restorable, e.g. 30d (default: the configured retention); its address is released
        /// afterwards, or immediately with 0s
        #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
        keep: Option<Duration>,
        #[command(flatten)]
        consent: ConsentArguments,
    },
    /// Restore a removed account that has not been purged yet
    Restore(AccountArgument),
    /// Delete a removed account before its retention period ends, and release its addresses
    Purge {
        #[command(flatten)]
        account: AccountArgument,
        #[command(flatten)]
        consent: ConsentArguments,
    },
    #[command(flatten)]
    Support(SupportCommand),
    #[command(flatten)]
    Migration(MigrationCommand),
}

/// Arguments of `account list`.
#[derive(Clone, Debug, Args)]
pub struct AccountListArguments {
    /// Only the accounts of this domain, ordered by ID and without removed ones
    #[arg(long, value_parser = parse_domain)]
    pub(crate) domain: Option<DomainName>,
    /// Only the removed accounts of the domain, which can still be restored
    #[arg(long, requires = "domain")]
    pub(crate) removed: bool,
    /// Only the accounts that nobody has used for this many days
    #[arg(long, value_name = "DAYS", conflicts_with = "removed", value_parser = clap::value_parser!(u16).range(1..=i64::from(UNUSED_DAYS_MAX)))]
    pub(crate) unused_days: Option<u16>,
    /// List at most this many accounts of the domain
    #[arg(long, value_name = "COUNT", requires = "domain", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) limit: Option<u64>,
    /// Continue after the account with this ID, the last one of the previous page
    #[arg(long, value_name = "ID", requires = "domain", value_parser = parse_account_id)]
    pub(crate) after: Option<AccountId>,
}

const COLUMNS: [Column; 10] = [
    ("ADDRESS", Align::Left),
    ("STATE", Align::Left),
    ("STORAGE", Align::Right),
    ("LIMIT", Align::Right),
    ("MESSAGES", Align::Right),
    ("LIMIT", Align::Right),
    ("MAILBOXES", Align::Right),
    ("LIMIT", Align::Right),
    ("CREATED", Align::Left),
    ("ID", Align::Left),
];

const SCRAM_NOTE: &str = "\
SCRAM cannot use an imported hash until the user has logged in once with the password, so by default it is no
longer advertised. Once all users have, set `announce_scram = true` in the [imap] section of the proxies' settings.
";

pub(crate) async fn run(
    command: &AccountCommand,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    match command {
        AccountCommand::Add { address, members, secret, limits, file } => {
            warn_of_zero(limits, console);
            let limits = (limits.given() > 0).then(|| given_limits(limits));
            if let Some(path) = &file.file {
                return account_file::add(path, file, limits, format, service, console).await;
            }
            let address = address.clone().expect("invariant: the command line has an address or a file");
            if !members.is_empty() {
                let account = SharedAccountAdd {
                    address: address.clone(),
                    members: members.clone(),
                    limits,
                    idempotency_key: None,
                };
                let unhosted = admin_access::UnhostedDomains::of(&[&address], service).await;
                let id = service.shared_account_add(account).await?;
                domain::report_hosted(unhosted, service, console).await;
                return print_added(&address, id, format, console);
            }
            let account = AccountAdd {
                address,
                secret: password::secret(secret, console)?,
                limits,
                login_rules: LoginRules::default(),
                idempotency_key: None,
            };
            add(account, format, service, console).await
        }
        AccountCommand::List(arguments) => list_accounts(arguments, format, service, console).await,
        AccountCommand::Show(argument) => {
            let info = service.account_show(&argument.account).await?;
            if info.account.is_team() {
                return Err(StoreError::from(ForwardingError::IsTeam).into());
            }
            show(&AccountView::from(&info), format, console)
        }
        AccountCommand::Passwd { account, secret, from_source, login_name } => {
            if *from_source {
                use_source(&account.account, login_name.as_deref(), format, service, console).await
            } else {
                change_password(&account.account, secret, format, service, console).await
            }
        }
        AccountCommand::Convert { account, members, consent } => {
            member::convert(&account.account, members, *consent, format, service, console).await
        }
        AccountCommand::Allow(arguments) => login::allow(arguments, format, service, console).await,
        AccountCommand::AppPassword(command) => login::app_password(command, format, service, console).await,
        AccountCommand::Suspend(argument) => suspend(&argument.account, true, format, service, console).await,
        AccountCommand::Resume(argument) => suspend(&argument.account, false, format, service, console).await,
        AccountCommand::Rename(arguments) => rename::run(arguments, format, service, console).await,
        AccountCommand::Remove { account, keep, consent } => {
            remove(&account.account, *keep, *consent, format, service, console).await
        }
        AccountCommand::Purge { account, consent } => {
            purge(&account.account, *consent, format, service, console).await
        }
        AccountCommand::Restore(argument) => restore(&argument.account, format, service, console).await,
        AccountCommand::Support(command) => support::run(command, format, service, console).await,
        AccountCommand::Migration(command) => migration::run(command, format, service, console).await,
    }
}

async fn list_accounts(
    arguments: &AccountListArguments,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let accounts = match arguments.unused_days {
        Some(days) => unused_accounts(arguments, days, service).await?,
        None => listed_accounts(arguments, arguments.limit, service).await?,
    };
    let views = |info: &AccountInfo| vec![AccountView::from(info)];
    list(accounts, views, COLUMNS, row, format, console).await
}

async fn listed_accounts(
    arguments: &AccountListArguments,
    limit: Option<u64>,
    service: &dyn Administration,
) -> Result<BoxStream<Result<AccountInfo, StoreError>>, CliError> {
    let Some(name) = &arguments.domain else {
        return Ok(service.account_list().await?);
    };
    let page = AccountPage { after: arguments.after, limit };
    let accounts = if arguments.removed {
        service.domain_removed_accounts(name, page).await
    } else {
        service.domain_accounts(name, page).await
    };
    accounts.map_err(|error| domain::explain(error, name))
}

async fn unused_accounts(
    arguments: &AccountListArguments,
    days: u16,
    service: &dyn Administration,
) -> Result<BoxStream<Result<AccountInfo, StoreError>>, CliError> {
    let period = service.use_watch().await?.last_days(days);
    let period = period.map_err(|error| invalid(error.to_string()))?;
    // The server does not know which accounts count, so the limit applies here.
    let accounts = listed_accounts(arguments, None, service).await?;
    let count_max = arguments.limit.and_then(|limit| usize::try_from(limit).ok());
    let unused = accounts.try_filter(move |info| ready(period.is_unused(info)));
    Ok(unused.take(count_max.unwrap_or(usize::MAX)).boxed())
}

async fn restore(
    account: &AccountSelector,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let name = named(account);
    let restored = service.account_restore(account).await;
    if let Err(error @ StoreError::Rejected(Rejection::NoSuchAccount)) = &restored
        && service.account_show(account).await.is_ok()
    {
        return Err(CliError::Explained {
            message: format!(
                "the retention period of {name} is over; to bring it back from a backup, run `facteur account purge {name}`, then `facteur restore`"
            ),
            exit: CliError::from(error.clone()).exit(),
        });
    }
    restored?;
    confirm(format, console, &format!("Restored {name}."))
}

/// Converts an error, adding the reason if the service rejected a password or its hash.
pub(super) fn explain_secret_error(error: StoreError, secret: &SecretChange) -> CliError {
    if let (StoreError::Rejected(Rejection::Secret), SecretChange::Hash(hash)) = (&error, secret)
        && let Err(fault) = PasswordHash::parse_new(hash)
    {
        return CliError::Hash(fault);
    }
    if let (StoreError::Rejected(Rejection::Secret), SecretChange::Password(password)) = (&error, secret)
        && let Err(fault) = sasl::check_new_password(password)
    {
        return CliError::Hash(fault);
    }
    error.into()
}

async fn change_password(
    account: &AccountSelector,
    secret: &SecretArguments,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let secret = password::secret(secret, console)?;
    let warning = PasswordWarning::of(&secret, account);
    let changed = service.account_set_secret(account, secret.clone()).await;
    changed.map_err(|error| explain_secret_error(error, &secret))?;
    let name = named(account);
    confirm(format, console, &format!("Changed the password of {name}."))?;
    warning.print(&name, format, console)
}

async fn use_source(
    account: &AccountSelector,
    login_name: Option<&str>,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let name = named(account);
    let marker = SecretChange::Hash([sasl::FROM_SOURCE, login_name.unwrap_or_default()].concat());
    match service.account_set_secret(account, marker).await {
        Ok(()) => {
            confirm(format, console, &format!("{name} now belongs to the user of the identity source."))
        }
        Err(error @ StoreError::Rejected(Rejection::AddressTaken)) => Err(CliError::Explained {
            message: format!(
                "the user who has the address of {name} in the identity source already has another account"
            ),
            exit: CliError::from(error).exit(),
        }),
        Err(error @ StoreError::Rejected(Rejection::Secret)) => Err(CliError::Explained {
            message: match login_name {
                Some(login) => format!(
                    "no identity source has {name} under the login name {login}; see `facteur identity test {login} --protocol lmtp`"
                ),
                None => format!(
                    "no identity source has {name}; see `facteur identity test {name} --protocol lmtp`, or give the user's `--login-name`"
                ),
            },
            exit: CliError::from(error).exit(),
        }),
        Err(error) => Err(error.into()),
    }
}

async fn add(
    account: AccountAdd,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let address = account.address.clone();
    let secret = account.secret.clone();
    let warning = PasswordWarning::of(&secret, &AccountSelector::Address(address.clone()));
    let unhosted = admin_access::UnhostedDomains::of(&[&address], service).await;
    let id = service.account_add(account).await;
    domain::report_hosted(unhosted, service, console).await;
    let id = id.map_err(|error| explain_secret_error(error, &secret))?;
    print_added(&address, id, format, console)?;
    warning.print(address.as_str(), format, console)
}

fn print_added(
    address: &Address,
    id: AccountId,
    format: Format,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    match format {
        Format::Table => writeln!(console.output, "Added {address} as {id}.")?,
        Format::Json => {
            let value = json!({ "id": id.to_string(), "address": address.as_str() });
            json::write_value(console.output, &value)?;
        }
    }
    Ok(())
}

/// A warning to print after setting a password.
#[derive(Clone, Copy)]
pub(super) enum PasswordWarning {
    Nothing,
    /// Clients that never send the plaintext password cannot log in with an imported hash.
    Imported,
    /// The password is easy to guess.
    Weak,
}

impl PasswordWarning {
    pub(super) fn of(secret: &SecretChange, account: &AccountSelector) -> Self {
        let address = match account {
            AccountSelector::Address(address) => Some(address),
            AccountSelector::Id(_) => None,
        };
        match secret {
            SecretChange::Hash(_) => Self::Imported,
            SecretChange::Password(password) if sasl::is_weak(password, address) => Self::Weak,
            SecretChange::Password(_) => Self::Nothing,
        }
    }

    pub(super) fn print(self, name: &str, format: Format, console: &mut Console<'_>) -> Result<(), CliError> {
        match self {
            Self::Imported if format == Format::Table => console.output.write_all(SCRAM_NOTE.as_bytes())?,
            Self::Weak => {
                // Operators import passwords from other servers, so this is only a warning, and a failure to print it does not
                // fail the command.
                let _ = writeln!(
                    console.errors,
                    "facteur: this password is easy to guess; change it with `facteur account passwd \
                     {name}`"
                );
            }
            Self::Imported | Self::Nothing => {}
        }
        Ok(())
    }
}

fn row(account: AccountView) -> [String; 10] {
    let [[storage, storage_limit], [messages, messages_limit], [mailboxes, mailboxes_limit]] =
        write_quota_cells(&account.quota);
    [
        account.address,
        if account.shared { format!("{}, shared", account.state) } else { account.state.to_owned() },
        storage,
        storage_limit,
        messages,
        messages_limit,
        mailboxes,
        mailboxes_limit,
        account.created,
        account.id,
    ]
}

fn show(account: &AccountView, format: Format, console: &mut Console<'_>) -> Result<(), CliError> {
    if format == Format::Json {
        return Ok(json::write_value(console.output, account)?);
    }
    let [storage, messages, mailboxes] =
        write_quota_cells(&account.quota).map(|[used, limit]| format!("{used} (limit {limit})"));
    let mut fields = vec![
        ("Address", account.address.clone()),
        ("Id", account.id.clone()),
        (
            "State",
            format!("{}{}", account.state, if account.suspended_by_domain { " with its domain" } else { "" }),
        ),
    ];
    if let Some(backend) = &account.backend {
        fields.push(("Backend", format!("{}, {}", backend.server, backend.description)));
    }
    if let Some(purge_after) = &account.purge_after {
        fields.push(("Kept until", purge_after.clone()));
    }
    fields.extend([
        ("Storage", storage),
        ("Messages", messages),
        ("Mailboxes", mailboxes),
        ("Created", account.created.clone()),
    ]);
    fields.extend(account.last_login.clone().map(|time| ("Last login", time)));
    if account.last_use != account.last_login {
        fields.extend(account.last_use.clone().map(|time| ("Last use", time)));
    }
    if account.shared {
        fields.push(("Kind", "shared; it has members and no login".to_owned()));
    }
    if account.from_source {
        fields.push(("Password", "in an identity source".to_owned()));
    }
    if !account.login_names.is_empty() {
        fields.push(("Login names", account.login_names.join(", ")));
    }
    if !account.forward.is_empty() {
        fields.push(("Forward", account.forward.join(", ")));
    }
    if let Some(protocols) = &account.protocols {
        fields.push(("Protocols", protocols.join(", ")));
    }
    if !account.networks.is_empty() {
        fields.push(("Networks", account.networks.join(", ")));
    }
    if !account.aliases.is_empty() {
        fields.push(("Aliases", account.aliases.join(", ")));
    }
    Ok(write_fields(console.output, &fields)?)
}

async fn suspend(
    account: &AccountSelector,
    suspended: bool,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    service.account_suspend(account, suspended).await?;
    let done = if suspended { "Suspended" } else { "Resumed" };
    confirm(format, console, &format!("{done} {}.", named(account)))
}

async fn remove(
    account: &AccountSelector,
    keep: Option<Duration>,
    consent: ConsentArguments,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let name = named(account);
    let loss = format!(
        "{name} will stop accepting mail and logins, and its mail will be purged when the retention period ends."
    );
    consent.obtain(console.prompt, &loss, Answer::Given(&name))?;
    let purge_after = time(service.account_remove(account, keep).await?);
    match format {
        Format::Table => {
            if keep.is_some_and(|keep| keep.is_zero()) {
                writeln!(console.output, "Removed {name} permanently; its mail is purged in about a day.")?;
            } else {
                writeln!(console.output, "Removed {name}; it can be restored until {purge_after}.")?;
            }
        }
        Format::Json => json::write_value(console.output, &json!({ "purge_after": purge_after }))?,
    }
    Ok(())
}

async fn purge(
    account: &AccountSelector,
    consent: ConsentArguments,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let name = named(account);
    let info = service.account_show(account).await?;
    if !matches!(info.account.state, AccountState::Removed { .. }) {
        return Err(super::invalid(format!(
            "{name} is not removed; run `facteur account remove {name}` first"
        )));
    }
    let purged = AccountSelector::Id(info.account.id);
    let queue: Vec<_> =
        service.queue_list(Some(&purged), QueueFilter::default()).await?.try_collect().await?;
    let own = queue.iter().filter(|queued| queued.is_own).count();
    let mut fates = Vec::new();
    if own > 0 {
        fates.push(format!(" The purge discards {} that it has written.", counted(own, "unsent message")));
    }
    if queue.len() > own {
        let accepted = counted(queue.len() - own, "queued message");
        fates.push(format!(
            " The purge sends or bounces {accepted} that it has accepted for other recipients."
        ));
    }
    let fates = fates.concat();
    consent.obtain(
        console.prompt,
        &format!("The mail of {name} will be permanently deleted.{fates}"),
        Answer::Open(&name),
    )?;
    service.account_purge(&purged).await?;
    let sentence = match service.account_show(&purged).await {
        Err(StoreError::Rejected(Rejection::NoSuchAccount)) => {
            format!("Purged {name}; its addresses are free.")
        }
        _ => format!(
            "The addresses of {name} are free. Its data is not deleted yet: that follows in the background, once its queued mail is \
             sent and its shares are withdrawn."
        ),
    };
    confirm(format, console, &format!("{sentence}{fates}"))
}

fn parse_account_id(text: &str) -> Result<AccountId, &'static str> {
    AccountId::from_hex(text).ok_or("expected an account ID")
}
