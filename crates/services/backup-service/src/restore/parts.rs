//! An account's data other than messages, as parts that can be compared and restored individually.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use account_store::{read_extras, tables};
use mailstore::account::AccountState;
use mailstore::address::Address;
use mailstore::annotation::Annotate;
use mailstore::backend::{BackendAssignment, BackendChange, BackendState};
use mailstore::border::{AccountMarks, BorderCommand};
use mailstore::command::{AccountCommand, Command, Entry, MailboxCommand, Subject};
use mailstore::forwarding::{Forwarding, ForwardingCommand};
use mailstore::import::ImportCommand;
use mailstore::login::{LoginChange, NewAppPassword};
use mailstore::login::{ProtocolSwitch, Protocols};
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::ports::{AccountExtras, ImportedAnnotation, ImportedGrant};
use mailstore::query::AccountInfo;
use mailstore::query::MailboxRef;
use mailstore::rights::{Grant, Grantee};
use mailstore::script::{Script, ScriptCommand, ScriptName};
use mailstore::support::{SupportCommand, passes_mail_on};
use mailstore::time::Timestamp;
use mailstore::virtual_mailbox::SearchChange;
use mailstore::{AccountId, StoreError, TableError};
use mailstore_engine::rows::MemoryRows;
use mailstore_engine::{apply, read};

use super::counterparts::Counterparts;
use super::setting::Setting;

/// Freeze duration for an account that is cut over in the next step.
const FREEZE_DURATION: Duration = Duration::from_mins(10);

/// One part of an account, in the form in which it is restored.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Part {
    /// A setting that every account has from its creation.
    Initial(AccountCommand),
    Commands(Vec<Command>),
    Alias(Address),
    Annotation(ImportedAnnotation),
    Grant(ImportedGrant),
    /// The ID that the member has in the saved state, and the address under which they were added.
    Member(AccountId, Address),
}

impl Part {
    pub(super) fn commands(&self) -> &[Command] {
        match self {
            Self::Commands(commands) => commands,
            Self::Initial(_) | Self::Alias(_) | Self::Annotation(_) | Self::Grant(_) | Self::Member(..) => {
                &[]
            }
        }
    }
}

/// Parts in the order in which they can be restored.
pub(super) type Parts = Vec<(Setting, Part)>;

/// Returns the parts of an account as changes to `target`. A copy gets no aliases, is not shared and runs no script. Rights and
/// annotations of a mailbox that has a counterpart apply to the counterpart.
pub(super) fn parts_of(
    rows: &MemoryRows,
    target: AccountId,
    is_copy: bool,
    counterparts: &Counterparts,
) -> Result<Parts, StoreError> {
    // Unlike the one in `AccountInfo`, it has its credentials.
    let account = tables::account(rows)?;
    let initial = [
        (Setting::Password, AccountCommand::SetCredentials(account.credentials.clone())),
        (Setting::Quota, AccountCommand::SetLimits(account.limits)),
        (Setting::LoginRules, AccountCommand::ChangeLogin(LoginChange::SetRules(read::login_rules(rows)?))),
    ];
    let mut parts = Parts::from(initial.map(|(what, command)| (what, Part::Initial(command))));
    for known in read::app_passwords(rows)? {
        let what = Setting::AppPassword(known.name.as_str().to_owned());
        let add = LoginChange::AddAppPassword(NewAppPassword {
            name: known.name,
            protocols: known.protocols,
            credentials: known.credentials,
        });
        parts.push(change(what, Command::Account(AccountCommand::ChangeLogin(add))));
    }
    let mut extras = read_extras(rows, account.id)?;
    extras.rights = labelled_grants(rows)?
        .into_iter()
        .map(|(mailbox, to, Grant { rights, denied, .. })| ImportedGrant { mailbox, to, rights, denied })
        .collect();
    let granted = extras.rights.iter_mut().map(|grant| &mut grant.mailbox);
    let annotated = extras.annotations.iter_mut();
    for name in granted.chain(annotated.filter_map(|annotation| annotation.mailbox.as_mut())) {
        let mailbox = read::mailbox(rows, &MailboxRef::Name(name.clone()))?;
        if let Some(counterpart) = mailbox.and_then(|mailbox| counterparts.get(&mailbox.id)) {
            name.clone_from(&counterpart.name);
        }
    }
    add_virtual_mailboxes(rows, target, &mut parts)?;
    if is_copy {
        extras.active_script = None;
        extras.annotations.retain(|annotation| !passes_mail_on(&annotation.entry));
    }
    if let Some(time) = read::safeguards(rows)?.secured {
        let restore = AccountCommand::Support(SupportCommand::RestoreSecured(time));
        parts.push(change(Setting::Secured, Command::Account(restore)));
    }
    let withheld = read::scripts(rows)?.withheld;
    add_extras(extras, |name| is_copy || withheld.contains(name), &mut parts);
    if is_copy {
        parts.retain(|(_, part)| !matches!(part, Part::Grant(_)));
    } else {
        parts.extend(
            tables::account_info(rows)?
                .aliases
                .into_iter()
                .map(|alias| (Setting::Alias(alias.clone()), Part::Alias(alias))),
        );
        parts.extend(account.backend.map(|backend| (Setting::Home, Part::Commands(steps_to(&backend)))));
    }
    add_settings(&tables::account_info(rows)?, is_copy, &mut parts);
    add_restrictions(rows, &mut parts)?;
    Ok(parts)
}

/// Returns all ACL entries, each with a name that only its grantee has: the stored address, or the ID if several accounts had that.
pub(super) fn labelled_grants(
    rows: &MemoryRows,
) -> Result<Vec<(MailboxName, Option<Address>, Grant)>, StoreError> {
    let mut grants = read::all_grants(rows)?;
    grants.sort_by(|(one, _), (other, _)| one.cmp(other));
    let mut holders = BTreeMap::<Address, BTreeSet<AccountId>>::new();
    for (_, grant) in &grants {
        if let Grantee::Account { account, address } = &grant.to {
            holders.entry(address.clone()).or_default().insert(*account);
        }
    }
    let labelled = grants.into_iter().map(|(mailbox, grant)| {
        let label = match &grant.to {
            Grantee::Account { account, address } if holders[address].len() > 1 => {
                Some(Address::parse(&account.to_string()).expect("invariant: an ID is a valid login name"))
            }
            to => to.address(),
        };
        (mailbox, label, grant)
    });
    Ok(labelled.collect())
}

fn add_restrictions(rows: &MemoryRows, parts: &mut Parts) -> Result<(), StoreError> {
    let account = tables::account(rows)?;
    if let limit @ Some(_) = read::safeguards(rows)?.recipients_per_hour {
        let set = AccountCommand::Support(SupportCommand::SetSendingLimit(limit));
        parts.push(change(Setting::SendingLimit, Command::Account(set)));
    }
    if is_suspended_itself(rows)? {
        let suspend = if account.marks.has(AccountMarks::SUSPENDED_BY_CUSTOMER) {
            AccountCommand::Border(BorderCommand::SetSuspended(true))
        } else {
            AccountCommand::SetSuspended(true)
        };
        parts.push(change(Setting::Suspension, Command::Account(suspend)));
    }
    if account.marks.has(AccountMarks::TEMPORARY_PASSWORD) {
        let mark = AccountCommand::Border(BorderCommand::SetPassword {
            credentials: account.credentials,
            is_temporary: true,
        });
        parts.push(change(Setting::TemporaryPassword, Command::Account(mark)));
    }
    Ok(())
}

/// Adds what its owner and its customer have set. A copy passes no mail on, so that of a team address is a plain account.
fn add_settings(info: &AccountInfo, is_copy: bool, parts: &mut Parts) {
    // Every field is named, so that a new one has to become a setting or be left out on purpose.
    let AccountInfo {
        account,
        last_login,
        last_use,
        is_from_source,
        forwarding,
        members,
        // Other parts have these.
        aliases: _,
        login_rules: _,
        app_passwords: _,
        // These follow from the mailboxes, the domain or the identity source.
        mailboxes: _,
        source_key: _,
        login_names: _,
        domain_policy: _,
        is_suspended_by_domain: _,
        unsettled_address: _,
    } = info;
    let mut add = |what, command| parts.push(change(what, Command::Account(command)));
    if let Some(time) = *last_login {
        add(Setting::LastLogin, AccountCommand::ChangeLogin(LoginChange::RecordLogin(time)));
    }
    if let Some(time) = *last_use
        && last_use > last_login
    {
        add(Setting::LastUse, AccountCommand::ChangeLogin(LoginChange::RecordUse(time)));
    }
    let off = account.marks.protocols_of_customer();
    if off != Protocols::NONE {
        // The login rules have them off, as if the site had done that.
        let steps =
            [(off, Protocols::NONE, false), (Protocols::NONE, off, true)].map(|(on, off, is_by_customer)| {
                let switch = ProtocolSwitch { on, off };
                Command::Account(AccountCommand::Border(BorderCommand::SwitchProtocols {
                    switch,
                    is_by_customer,
                }))
            });
        parts.push((Setting::CustomerProtocols, Part::Commands(steps.into())));
    }
    let Forwarding { forward, vacation } = forwarding.clone();
    let mut add =
        |what, command| parts.push(change(what, Command::Account(AccountCommand::Forwarding(command))));
    if is_copy {
        return;
    }
    if vacation.is_some() {
        add(Setting::Vacation, ForwardingCommand::SetVacation(vacation));
    }
    if account.is_team() {
        add(
            Setting::TeamTargets,
            ForwardingCommand::MakeTeam {
                creates: None,
                targets: forward.targets,
                is_from_source: *is_from_source,
            },
        );
    } else if !forward.targets.is_empty() {
        add(Setting::Forward, ForwardingCommand::SetForward(forward));
    }
    for (id, address) in members {
        parts.push((Setting::Member(*id, address.clone()), Part::Member(*id, address.clone())));
    }
}

/// Applies a command to a copy of an account's rows, as the entry with this index and time.
pub(super) fn apply_locally(
    rows: &mut MemoryRows,
    index: u64,
    time: Timestamp,
    command: AccountCommand,
) -> Result<(), StoreError> {
    let entry = Entry {
        subject: Subject::Account(tables::account(rows)?.id),
        request: None,
        time,
        command: Command::Account(command),
        inline_blobs: Vec::new(),
        policy: None,
    };
    apply(rows, index, &entry)?;
    Ok(())
}

/// Returns whether an account is suspended regardless of its domain; for a removed one, whether it will be when it is brought back.
fn is_suspended_itself(rows: &MemoryRows) -> Result<bool, StoreError> {
    let mut info = tables::account_info(rows)?;
    if matches!(info.account.state, AccountState::Removed { .. }) {
        let mut rows = rows.clone();
        // An account of a removed domain must get an address first.
        let commands = [AccountCommand::SetAddress(info.account.address), AccountCommand::Restore];
        for (command, index) in commands.into_iter().zip([u64::MAX - 1, u64::MAX]) {
            apply_locally(&mut rows, index, info.account.created, command)?;
        }
        info = tables::account_info(&rows)?;
    }
    Ok(info.account.state == AccountState::Suspended && !info.is_suspended_by_domain)
}

fn change(what: Setting, command: Command) -> (Setting, Part) {
    (what, Part::Commands(vec![command]))
}

fn add_extras(extras: AccountExtras, is_withheld: impl Fn(&ScriptName) -> bool, parts: &mut Parts) {
    let AccountExtras { scripts, active_script, subscriptions, rights, annotations } = extras;
    for (name, content) in scripts {
        let what = Setting::Script(name.clone());
        let import = if is_withheld(&name) { ImportCommand::WithheldScript } else { ImportCommand::Script };
        parts.push(change(what, Command::Import(import(Script { name, content }))));
    }
    if active_script.is_some() {
        parts.push(change(Setting::ActiveScript, Command::Script(ScriptCommand::Activate(active_script))));
    }
    for name in subscriptions {
        let what = Setting::Subscription(name.clone());
        let subscribed = true;
        let subscribe = MailboxCommand::Subscribe { name, subscribed };
        parts.push(change(what, Command::Mailbox(subscribe)));
    }
    for grant in rights {
        let what = Setting::Rights(grant.mailbox.clone(), grant.to.clone());
        parts.push((what, Part::Grant(grant)));
    }
    for annotation in annotations {
        let what = Setting::Annotation(annotation.mailbox.clone(), annotation.entry.clone());
        parts.push((what, Part::Annotation(annotation)));
    }
}

fn add_virtual_mailboxes(rows: &MemoryRows, target: AccountId, parts: &mut Parts) -> Result<(), TableError> {
    for entry in read::mailbox_tree(rows)?.entries {
        let name = entry.name;
        if let Some(mailbox) = &entry.mailbox
            && let Some(search) = read::saved_search(rows, mailbox.id)?
        {
            let create = MailboxCommand::Create { name: name.clone(), special_use: SpecialUse::NONE };
            let show = MailboxCommand::Annotate(Annotate {
                mailbox: Some(name.clone()),
                user: target,
                changes: Vec::new(),
                special_use: Some(mailbox.special_use),
                search: Some(SearchChange::Show(search)),
            });
            parts.push((
                Setting::VirtualMailbox(name),
                Part::Commands([create, show].map(Command::Mailbox).into()),
            ));
        }
    }
    Ok(())
}

/// Returns the commands that restore an account's backend and migration state.
fn steps_to(backend: &BackendAssignment) -> Vec<Command> {
    let mut steps = vec![BackendChange::Proxy(backend.server.clone())];
    match backend.state {
        BackendState::Local => steps.extend([BackendChange::Freeze(FREEZE_DURATION), BackendChange::CutOver]),
        BackendState::Passthrough | BackendState::Frozen { .. } => {}
    }
    let change = |step| Command::Account(AccountCommand::ChangeBackend(step));
    steps.into_iter().map(change).collect()
}
