//! `facteur import` and `facteur export`: migrates accounts, several at a time.

mod accounts;
mod complete;
mod omissions;
mod room;
mod selection;
pub(super) mod show;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use admin_cli::ConnectionArguments;
use futures::{StreamExt, stream};
use host::exit::{Exit, Failure, OrExit};
use host::socket_discovery::{self, RUNTIME_DIRECTORY};
use import::Ownership;
use import::{
    Access, Account, AccountEntry, AccountIdentity, AccountSource, AccountTarget, Finding, ImportError,
    MailLocation, Mode, MoveOptions, Mover, NodeReserves, Part, Progress, Report, Site, SiteNames, SiteUidls,
    Source, State, Storage, Target, Url,
};
use mailstore::backend::BackendChange;
use mailstore::name::MailboxName;
use mailstore::ports::AccountSelector;
use mailstore::ports::backup::Backups;
use mailstore::query::AccountInfo;
use mailstore::{ClusterId, Outage, StoreError};
use tls::{Clock, MailClient};
use tokio::sync::{OnceCell, Semaphore};
use topology::FeatureLevel;

use crate::arguments::{
    AccessArguments, AccountsArguments, Destination, ExportArguments, ImportArguments, SettingsArguments,
};
use crate::commands;
use accounts::{AccountList, password};
use selection::Selection;
use show::Reporter;

/// Interval between progress updates.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

/// The direction of a migration.
enum Direction {
    /// To this server, from the source that this location identifies.
    Import(MailLocation),
    /// From this server to the external location.
    Export(NodeReserves),
}

/// An import or export of any number of accounts.
struct Job {
    direction: Direction,
    site: Site,
    mail: Arc<dyn Storage>,
    cluster: Cluster,
    options: MoveOptions,
    selection: Selection,
    /// Directory of the state files.
    state: PathBuf,
}

/// The cluster that the command is connected to.
struct Cluster {
    id: Option<ClusterId>,
    /// Whether accounts can record the outcome of an import.
    records_imports: bool,
    backups: Box<dyn Backups>,
    /// The other clusters with backups at this cluster's destination, once they are needed.
    predecessors: OnceCell<Result<Vec<String>, StoreError>>,
}

impl Cluster {
    /// Returns whether this cluster can restore the accounts of another one, and so may have replaced it.
    async fn is_successor_of(&self, other: &str) -> Result<bool, StoreError> {
        let listed =
            self.predecessors.get_or_init(async || match self.backups.backup_list(None, None).await {
                Ok(list) => Ok(list.others.iter().map(|other| other.cluster.to_string()).collect()),
                Err(mailstore::StoreError::Unavailable(Outage::NoBackups)) => Ok(Vec::new()),
                Err(error) => Err(error),
            });
        Ok(listed.await.clone()?.iter().any(|known| known == other))
    }
}

/// Imports accounts.
///
/// # Errors
/// Fails if the import cannot start or is incomplete.
pub fn import(settings: &SettingsArguments, arguments: &ImportArguments) -> Result<ExitCode, Failure> {
    let uidls = arguments.uidl.clone().unwrap_or(SiteUidls::Discarded);
    if uidls == SiteUidls::Gmail && !matches!(arguments.from, MailLocation::Imap(_)) {
        return Err(Failure::new(Exit::Usage, "--uidl gmail needs an IMAP source"));
    }
    let kind_of_uidls = match &uidls {
        SiteUidls::Discarded => None,
        SiteUidls::Listed(_) => Some("Listed".to_owned()),
        computed => Some(format!("{computed:?}")),
    };
    let logs_in = is_remote(&arguments.from, &uidls, arguments.sieve.as_ref());
    let list = AccountList::named(&arguments.accounts, &arguments.access, logs_in)?;
    let mut site = site(&arguments.from, &arguments.access, uidls, arguments.sieve.clone())?;
    let own = commands::load(settings, None)?;
    let mut options = MoveOptions {
        only_new: arguments.only_new,
        follow_source: arguments.follow_source,
        force: arguments.force,
        ownership: if arguments.same_user { Ownership::Own } else { Ownership::Presumed },
        sieve: Some(server::options::sieve::language(&own)),
        names: SiteNames {
            style: server::options::sieve::filter(&own, "").name_style,
            has_public_folders: !own.imap.public_account.is_empty(),
            ..SiteNames::default()
        },
        uidls: kind_of_uidls,
        ..options(&arguments.accounts)?
    };
    let identity = arguments.same_source_as.as_ref().unwrap_or(&arguments.from);
    connected(settings, &arguments.connection, async |mail, cluster| {
        let mut list = list.verified(&arguments.accounts, &*mail).await;
        if options.into.is_none() {
            list.findings.extend(site.missing_uidls(&list.accounts));
        }
        let is_foreign = options.into.is_some() && !arguments.same_user;
        if !is_foreign && !options.only_new && !options.skipped.contains(&Part::Scripts) {
            list.findings.extend(site.find_scripts().await);
        }
        site.user_map = Arc::new(import::user_map_of(&list.accounts));
        options.names.users = Arc::clone(&site.user_map);
        let job = Job {
            direction: Direction::Import(identity.clone()),
            state: state(&arguments.accounts, "facteur-import", &arguments.from),
            site,
            mail,
            cluster,
            options,
            selection: Selection::of(&arguments.accounts),
        };
        job.run(list, &arguments.accounts).await
    })
}

/// Exports accounts.
pub fn export(settings: &SettingsArguments, arguments: &ExportArguments) -> Result<ExitCode, Failure> {
    let to = match &arguments.to {
        Destination::Site(location) if !arguments.complete => location,
        Destination::Site(_) | Destination::ZipFile(_) | Destination::ZipStream => {
            return complete::export(settings, arguments);
        }
    };
    if arguments.all && matches!(to, MailLocation::Imap(_)) && arguments.access.master.is_none() {
        return Err(Failure::new(Exit::Usage, "--all needs --master to log in to an IMAP server"));
    }
    let logs_in = matches!(to, MailLocation::Imap(_));
    let named = (!arguments.all).then(|| AccountList::named(&arguments.accounts, &arguments.access, logs_in));
    let named = named.transpose()?;
    let site = site(to, &arguments.access, SiteUidls::Discarded, None)?;
    let options = MoveOptions {
        only_new: arguments.only_new,
        follow_source: arguments.follow_source,
        ..options(&arguments.accounts)?
    };
    let reserves = room::reserves(&commands::load(settings, None)?, &arguments.connection);
    connected(settings, &arguments.connection, async |mail, cluster| {
        let list = match named {
            Some(list) => list.verified(&arguments.accounts, &*mail).await,
            None => AccountList::all(&*mail).await?,
        };
        let distinct = to.check_distinct(&list.accounts);
        distinct.or_exit(Exit::Usage, "--to")?;
        let planned = room::planned(&*mail, &list.accounts, to, &options, &reserves).await;
        reserves.check(&planned).or_exit(Exit::CannotCreate, "refusing to export")?;
        let job = Job {
            direction: Direction::Export(reserves),
            state: state(&arguments.accounts, "facteur-export", to),
            site,
            mail,
            cluster,
            options,
            selection: Selection::of(&arguments.accounts),
        };
        job.run(list, &arguments.accounts).await
    })
}

/// Connects to the configured server and runs `work`.
fn connected(
    arguments: &SettingsArguments,
    connection: &ConnectionArguments,
    work: impl AsyncFnOnce(Arc<dyn Storage>, Cluster) -> Result<ExitCode, Failure>,
) -> Result<ExitCode, Failure> {
    let settings = commands::load(arguments, None)?;
    let socket =
        socket_discovery::socket(Path::new(RUNTIME_DIRECTORY), arguments.config.as_deref(), &settings);
    let runtime = tokio::runtime::Runtime::new().or_exit(Exit::Software, "runtime")?;
    runtime.block_on(Box::pin(async {
        let clients = connection.connect(&socket).await;
        let clients = clients.map_err(|error| Failure::new(Exit::Unavailable, error.line()))?;
        let topology = clients.services().cluster.topology().await;
        let topology = topology.or_exit(Exit::Unavailable, "failed to identify the cluster")?;
        let cluster = Cluster {
            records_imports: topology
                .as_ref()
                .is_some_and(|topology| topology.feature_level >= FeatureLevel::IMPORT_OUTCOME),
            id: topology.map(|topology| topology.cluster),
            backups: Box::new(clients.mail()),
            predecessors: OnceCell::new(),
        };
        work(Arc::new(clients.mail()), cluster).await
    }))
}

/// Returns whether the mail, the UIDLs or the scripts come from a server.
fn is_remote(location: &MailLocation, uidls: &SiteUidls, scripts: Option<&Url>) -> bool {
    matches!(location, MailLocation::Imap(_)) || matches!(uidls, SiteUidls::Listed(_)) || scripts.is_some()
}

/// Returns the external location with its TLS settings and credentials.
fn site(
    location: &MailLocation,
    access: &AccessArguments,
    uidls: SiteUidls,
    scripts: Option<Url>,
) -> Result<Site, Failure> {
    let is_remote = is_remote(location, &uidls, scripts.as_ref());
    let logins = [
        ("--master", access.master.is_some()),
        ("--password-file", access.password_file.is_some()),
        ("--token", access.token),
        ("--clear-text", access.clear_text),
    ];
    if let Some((option, _)) = logins.iter().find(|(_, is_given)| *is_given && !is_remote) {
        return Err(Failure::new(Exit::Usage, format!("{option} applies only to a server, not to files")));
    }
    let trusting = || {
        let client = MailClient::pinning_file(&access.trust, Clock::system());
        client.or_exit(Exit::Config, access.trust.display())
    };
    let master = access.master.as_ref();
    let master = master.map(|name| Ok::<_, Failure>((name.clone(), password(access, name)?)));
    Ok(Site {
        location: location.clone(),
        tls: (is_remote && !access.clear_text).then(trusting).transpose()?,
        access: match master.transpose()? {
            Some((name, password)) if access.proxyauth => Access::ProxyAuth(name, password),
            Some((name, password)) => Access::Master(name, password),
            None if access.token => Access::Tokens,
            None => Access::Users,
        },
        uidls,
        scripts,
        user_map: Arc::default(),
    })
}

fn options(arguments: &AccountsArguments) -> Result<MoveOptions, Failure> {
    let excluded = arguments.exclude.iter().map(|name| import::Pattern::new(name));
    Ok(MoveOptions {
        excluded: excluded.collect::<Result<_, _>>().or_exit(Exit::Usage, "--exclude")?,
        into: arguments.into.clone(),
        skipped: arguments.skip.clone(),
        mode: if arguments.dry_run { Mode::DryRun } else { Mode::Write },
        ..MoveOptions::default()
    })
}

/// Returns the state directory for migrations from or to `location`.
fn state(arguments: &AccountsArguments, default: &str, location: &MailLocation) -> PathBuf {
    let root = arguments.state.clone().unwrap_or_else(|| default.into());
    let plain = |c: char| {
        if c.is_ascii_alphanumeric() || matches!(c, '.' | '-') { c } else { '_' }
    };
    root.join(location.to_string().chars().map(plain).collect::<String>())
}

impl Job {
    fn ownership(&self, user: &str, account: &AccountIdentity) -> Ownership {
        let seems_foreign =
            || self.options.into.is_some() || self.site.location.is_export_of_another(user, account);
        match (&self.direction, self.options.ownership) {
            (Direction::Import(_), Ownership::Presumed) if seems_foreign() => Ownership::Foreign,
            (_, given) => given,
        }
    }

    async fn run(self, list: AccountList, arguments: &AccountsArguments) -> Result<ExitCode, Failure> {
        let mode = self.options.mode;
        let parallel = usize::from(arguments.parallel);
        if mode == Mode::Write {
            import::make_private(&self.state).or_exit(Exit::CannotCreate, self.state.display())?;
        }
        let job = &self;
        let progress = &Progress::default();
        let permits = &Semaphore::new(parallel);
        let mut show = Reporter::begin(&list, arguments.output, mode);
        let moves = list.accounts.iter().map(|account| async move {
            let moved = job.account(account, progress, permits).await;
            (account, moved)
        });
        let mut moves = stream::iter(moves).buffer_unordered(parallel);
        let mut ticks = tokio::time::interval(PROGRESS_INTERVAL);
        loop {
            tokio::select! {
                moved = moves.next() => match moved {
                    Some((account, moved)) => show.account(account.address.as_str(), moved)?,
                    None => break,
                },
                _ = ticks.tick() => show.progress(progress.counts()),
            }
        }
        show.end()
    }

    async fn account(
        &self,
        account: &AccountEntry,
        progress: &Progress,
        permits: &Semaphore,
    ) -> Result<Report, ImportError> {
        let selector = AccountSelector::Address(account.address.clone());
        let info = self.mail.account_show(&selector).await?;
        let is_recorded = matches!(self.direction, Direction::Import(_))
            && self.options.mode == Mode::Write
            && self.cluster.records_imports;
        if !is_recorded {
            return self.copy(account, &info, progress, permits).await;
        }
        let unfinished = selection::record_path(&self.state, info.account.id);
        if info.account.marks.is_import_complete() == Some(false) && !self.selection.covers(&unfinished) {
            let mut report = self.copy(account, &info, progress, permits).await?;
            let reason =
                "it has failed, and this one leaves out mail; `account cutover` still refuses the account";
            report.record([Finding::notice("an earlier import", reason)]);
            return Ok(report);
        }
        self.selection.record(&unfinished)?;
        let selector = AccountSelector::Id(info.account.id);
        let record = |is_complete| {
            self.mail.account_change_backend(&selector, BackendChange::RecordImport { is_complete })
        };
        // Recorded first, so that `cutover` also refuses after an import that was killed.
        record(false).await?;
        let mut report = self.copy(account, &info, progress, permits).await?;
        if report.has_all_mail() {
            match record(true).await {
                Ok(()) => selection::forget(&unfinished)?,
                Err(error) => report.record([Finding::failed("recording the import", &error)]),
            }
        }
        Ok(report)
    }

    async fn copy(
        &self,
        account: &AccountEntry,
        info: &AccountInfo,
        progress: &Progress,
        permits: &Semaphore,
    ) -> Result<Report, ImportError> {
        let mut holder = AccountIdentity::new(&info.account, self.cluster.id);
        // Earlier exports record the operator's spelling.
        holder.address = account.address.clone();
        let into = self.options.into.as_ref();
        let owner =
            format!("{}\n{}\n{}", self.site.location, account.user, into.map_or("", MailboxName::as_str));
        let path = self.state.join(import::file_name(account.address.as_str()));
        let location = &self.site.location;
        let mode = self.options.mode;
        let state = match (&self.direction, location) {
            // The manifest guards these.
            (Direction::Export(_), MailLocation::Maildir(_) | MailLocation::Mbox(..)) => {
                State::open_for(&path, &owner, mode)?
            }
            (Direction::Import(_), _) | (Direction::Export(_), MailLocation::Imap(_)) => {
                let is_predecessor = async |other: &str| self.cluster.is_successor_of(other).await;
                location.check_exported_account(&account.user, &holder, is_predecessor).await?;
                State::open_bound(&path, &owner, &holder, mode)?
            }
        };
        let ownership = self.ownership(&account.user, &holder);
        let local = Account {
            storage: Arc::clone(&self.mail),
            // The address may pass to another account during the run.
            selector: AccountSelector::Id(info.account.id),
        };
        let (source, target): (Box<dyn Source>, Box<dyn Target>) = match &self.direction {
            Direction::Import(identity) => {
                let id = identity.source_id(&account.user, into);
                let bytes_max = self.mail.import_status(&local.selector, None).await?.message_bytes_max;
                let target = AccountTarget::new(local, id, &self.options, state.clone());
                (self.site.source(account, state.clone(), bytes_max)?, Box::new(target))
            }
            Direction::Export(reserves) => {
                import::check_restored(info.account.restoration, self.options.follow_source)?;
                let source = AccountSource { account: local, without_imported: self.options.only_new };
                (Box::new(source), self.site.target(account, holder, state.clone(), reserves)?)
            }
        };
        let mover = Mover {
            source: &*source,
            target: &*target,
            state: &state,
            options: &MoveOptions {
                scripts: self.site.scripts(account)?,
                ownership,
                names: SiteNames { user: account.user.clone(), ..self.options.names.clone() },
                ..self.options.clone()
            },
            progress,
            permits,
        };
        let mut report = mover.run().await?;
        if matches!(self.direction, Direction::Export(_)) {
            report.record(omissions::of_export(info, &*self.mail).await);
        }
        Ok(report)
    }
}
