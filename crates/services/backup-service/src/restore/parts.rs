//! An account's data other than messages, as named parts that can be compared and restored individually.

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
use mailstore::ports::{AccountExtras, ImportedAnnotation, ImportedGrant};
use mailstore::query::AccountInfo;
use mailstore::query::MailboxRef;
use mailstore::script::{Script, ScriptCommand, ScriptName};
use mailstore::support::{SupportCommand, passes_mail_on};
use mailstore::time::Timestamp;
use mailstore::virtual_mailbox::SearchChange;
use mailstore::{AccountId, StoreError, TableError};
use mailstore_engine::rows::MemoryRows;
use mailstore_engine::{apply, read};

use super::counterparts::Counterparts;

/// Freeze duration for an account that is cut over in the next step.
const FREEZE_DURATION: Duration = Duration::from_mins(10);
/// The part that every login changes. The later time wins, so it never conflicts.
pub(super) const LAST_LOGIN: &str = "last login";
/// The later time wins here too.
pub(super) const SECURED: &str = "time of securing";
pub(super) const PASSWORD: &str = "password";
pub(super) const TEMPORARY_PASSWORD: &str = "temporary password";
pub(super) const LOGIN_RULES: &str = "login rules";
pub(super) const CUSTOMER_PROTOCOLS: &str = "protocols of the customer";

/// One part of an account, in the form in which it is restored.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Part {
    /// A setting that every account has from its creation.
    Initial(AccountCommand),
    Commands(Vec<Command>),
    Alias(Address),
    Annotation(ImportedAnnotation),
    Grant(ImportedGrant),
}

/// Parts by a description that identifies them, in the order in which they can be restored.
pub(super) type Parts = Vec<(String, Part)>;

/// Returns the parts of an account as changes to `target`. A copy gets no aliases, is not shared and runs no script. Rights and
/// annotations of a mailbox that has a counterpart apply to the counterpart.
pub(super) fn parts_of(
    rows: &MemoryRows,
    target: AccountId,
    is_copy: bool,
    counterparts: &Counterparts,
) -> Result<Parts, StoreError> {
    let info = tables::account_info(rows)?;
    // Unlike the one in `info`, it has its credentials.
    let account = tables::account(rows)?;
    let initial = [
        (
            PASSWORD,
            AccountCommand::SetCredentials(account.credentials.clone()),
        ),
        ("quota", AccountCommand::SetLimits(account.limits)),
        (
            LOGIN_RULES,
            AccountCommand::ChangeLogin(LoginChange::SetRules(read::login_rules(rows)?)),
        ),
    ];
    let mut parts = Parts::from(initial.map(|(what, command)| (what.to_owned(), Part::Initial(command))));
    for known in read::app_passwords(rows)? {
        let what = format!("app password {}", known.name.as_str());
        let add = LoginChange::AddAppPassword(NewAppPassword {
            name: known.name,
            protocols: known.protocols,
            credentials: known.credentials,
        });
        parts.push(change(what, Command::Account(AccountCommand::ChangeLogin(add))));
    }
    let mut extras = read_extras(rows, account.id)?;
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
        extras
            .annotations
            .retain(|annotation| !passes_mail_on(&annotation.entry));
    }
    if let Some(time) = read::safeguards(rows)?.secured {
        let restore = AccountCommand::Support(SupportCommand::RestoreSecured(time));
        parts.push(change(SECURED.to_owned(), Command::Account(restore)));
    }
    let withheld = read::scripts(rows)?.withheld;
    add_extras(extras, |name| is_copy || withheld.contains(name), &mut parts);
    if is_copy {
        parts.retain(|(_, part)| !matches!(part, Part::Grant(_)));
    } else {
        parts.extend(
            info.aliases
                .into_iter()
                .map(|alias| (format!("alias {alias}"), Part::Alias(alias))),
        );
        parts.extend(
            account
                .backend
                .map(|backend| ("home".to_owned(), Part::Commands(steps_to(&backend)))),
        );
    }
    add_settings(&tables::account_info(rows)?, is_copy, &mut parts);
    add_restrictions(rows, &mut parts)?;
    Ok(parts)
}

fn add_restrictions(rows: &MemoryRows, parts: &mut Parts) -> Result<(), StoreError> {
    let account = tables::account(rows)?;
    if let limit @ Some(_) = read::safeguards(rows)?.recipients_per_hour {
        let set = AccountCommand::Support(SupportCommand::SetSendingLimit(limit));
        parts.push(change("sending limit".to_owned(), Command::Account(set)));
    }
    if is_suspended_itself(rows)? {
        let suspend = match account.marks.has(AccountMarks::SUSPENDED_BY_CUSTOMER) {
            true => AccountCommand::Border(BorderCommand::SetSuspended(true)),
            false => AccountCommand::SetSuspended(true),
        };
        parts.push(change("suspension".to_owned(), Command::Account(suspend)));
    }
    if account.marks.has(AccountMarks::TEMPORARY_PASSWORD) {
        let mark = AccountCommand::Border(BorderCommand::SetPassword {
            credentials: account.credentials,
            is_temporary: true,
        });
        parts.push(change(TEMPORARY_PASSWORD.to_owned(), Command::Account(mark)));
    }
    Ok(())
}

/// Adds what its owner and its customer have set. A copy passes no mail on, so that of a team address is a plain account.
fn add_settings(info: &AccountInfo, is_copy: bool, parts: &mut Parts) {
    let mut add = |what: &str, command| parts.push(change(what.to_owned(), Command::Account(command)));
    if let Some(time) = info.last_login {
        add(
            LAST_LOGIN,
            AccountCommand::ChangeLogin(LoginChange::RecordLogin(time)),
        );
    }
    let off = info.account.marks.protocols_of_customer();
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
        parts.push((CUSTOMER_PROTOCOLS.to_owned(), Part::Commands(steps.into())));
    }
    let Forwarding { forward, vacation } = info.forwarding.clone();
    let mut add = |what: &str, command| {
        parts.push(change(
            what.to_owned(),
            Command::Account(AccountCommand::Forwarding(command)),
        ))
    };
    if is_copy {
        return;
    }
    if vacation.is_some() {
        add("vacation reply", ForwardingCommand::SetVacation(vacation));
    }
    if info.account.is_team() {
        add(
            "targets",
            ForwardingCommand::MakeTeam {
                creates: None,
                targets: forward.targets,
                is_from_source: info.is_from_source,
            },
        );
    } else if !forward.targets.is_empty() {
        add("forward", ForwardingCommand::SetForward(forward));
    }
}

/// Applies a command to a copy of an account's rows, as the entry with this index and time.
pub(super) fn apply_locally(
    rows: &mut MemoryRows,
    (index, time): (u64, Timestamp),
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
        let commands = [
            AccountCommand::SetAddress(info.account.address),
            AccountCommand::Restore,
        ];
        for (command, index) in commands.into_iter().zip([u64::MAX - 1, u64::MAX]) {
            apply_locally(&mut rows, (index, info.account.created), command)?;
        }
        info = tables::account_info(&rows)?;
    }
    Ok(info.account.state == AccountState::Suspended && !info.is_suspended_by_domain)
}

fn change(what: String, command: Command) -> (String, Part) {
    (what, Part::Commands(vec![command]))
}

fn add_extras(extras: AccountExtras, is_withheld: impl Fn(&ScriptName) -> bool, parts: &mut Parts) {
    for (name, content) in extras.scripts {
        let what = format!("script {name}");
        let import = match is_withheld(&name) {
            true => ImportCommand::WithheldScript,
            false => ImportCommand::Script,
        };
        parts.push(change(what, Command::Import(import(Script { name, content }))));
    }
    if extras.active_script.is_some() {
        parts.push(change(
            "active script".to_owned(),
            Command::Script(ScriptCommand::Activate(extras.active_script)),
        ));
    }
    for name in extras.subscriptions {
        let (what, subscribed) = (format!("subscription to {name}"), true);
        let subscribe = MailboxCommand::Subscribe { name, subscribed };
        parts.push(change(what, Command::Mailbox(subscribe)));
    }
    for grant in extras.rights {
        let to = grant.to.as_ref().map_or("anyone", Address::as_str);
        let what = format!("access rights of {to} on {}", grant.mailbox);
        parts.push((what, Part::Grant(grant)));
    }
    for annotation in extras.annotations {
        let on = annotation
            .mailbox
            .as_ref()
            .map_or("the server", |name| name.as_str());
        let what = format!("annotation {} on {on}", annotation.entry.as_str());
        parts.push((what, Part::Annotation(annotation)));
    }
}

fn add_virtual_mailboxes(rows: &MemoryRows, target: AccountId, parts: &mut Parts) -> Result<(), TableError> {
    for entry in read::mailbox_tree(rows)?.entries {
        let name = entry.name;
        if let Some(mailbox) = &entry.mailbox
            && let Some(search) = read::saved_search(rows, mailbox.id)?
        {
            let create = MailboxCommand::Create {
                name: name.clone(),
                special_use: SpecialUse::NONE,
            };
            let show = MailboxCommand::Annotate(Annotate {
                mailbox: Some(name.clone()),
                user: target,
                changes: Vec::new(),
                special_use: Some(mailbox.special_use),
                search: Some(SearchChange::Show(search)),
            });
            parts.push((
                format!("virtual mailbox {name}"),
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
