//! Every administrative call, with what it needs and what the audit log says about it. The compiler rejects a port with
//! a method that is missing here.

use std::fmt::Display;
use std::time::Duration;

use bytes::Bytes;
use mailstore::account::QuotaLimits;
use mailstore::address::Address;
use mailstore::backend::BackendChange;
use mailstore::domain::{Domain, DomainChange, DomainField, DomainName, DomainSettings};
use mailstore::flags::NamedFlags;
use mailstore::import::tracked::{ImportStatus, TrackedImport};
use mailstore::import::{ImportReply, ImportedMailbox};
use mailstore::login::{AppPasswordName, LoginRules, Protocols};
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::outgoing::{OutgoingNumber, QueueFilter, QueueRemoval, QueuedMail};
use mailstore::ports::backup::{
    BackedUpAccount, BackupList, BackupProgress, BackupQuery, Backups, RestoreProgress, RestoreRequest,
    RestoreSelection, VerifyStep,
};
use mailstore::ports::offload::{OffloadProgress, OffloadTask};
use mailstore::ports::{
    AccountAdd, AccountExtras, AccountPage, AccountSelector, AclChange, AclEntry, Administration, BoxStream,
    Export, ExportQuery, ExportedMessage, Import, MessageWithContent, NodeStatus, ScriptAdministration,
    ScriptDiagnostic, SecretChange, SessionInfo, StartedTransfer, TenantAdministration, TextIndexStatus,
    TransferRequest,
};
use mailstore::query::{AccountInfo, MailboxTree};
use mailstore::reply::Restored;
use mailstore::script::{Script, ScriptList, ScriptName};
use mailstore::time::Timestamp;
use mailstore::transfer::TransferNumber;
use mailstore::undelete::{DeletedMail, DeletedQuery};
use mailstore::{AccountId, ClusterId, GroupId, MailboxId, SessionId, StoreError, Uid, UidSet};
use zeroize::Zeroizing;

use crate::guard::{Guard, Progress, name_of};
use crate::policy::Call;
use crate::policy::Need::{self, Provision, Site, Support, View};
use crate::policy::Target::{self, Account, Held, New};

type Items<T> = BoxStream<Result<T, StoreError>>;

/// Implements the ports for [`Guard`]. A row is a method's signature, its [`Call`], and optionally the method of
/// `Permit` that handles the result.
macro_rules! guarded {
    ($(impl $port:ident by $field:tt {
        $(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty = $call:expr $(, then $finish:ident)?;)+
    })+) => {
        $(#[async_trait::async_trait]
        impl $port for Guard {
            $(async fn $name(&self, $($argument: $type),*) -> Result<$result, StoreError> {
                let permit = self.admit(stringify!($name), $call).await?;
                let result = guarded!(@port self, $field).$name($($argument),*).await;
                guarded!(@finish permit, result $(, $finish)?)
            })+
        })+

        $(#[cfg(test)]
        #[async_trait::async_trait]
        impl $port for crate::tests::Storage {
            $(async fn $name(&self, $(_: $type),*) -> Result<$result, StoreError> {
                Err(crate::tests::REACHED)
            })+
        })+

        /// Makes every call with arguments in this domain, and returns the names with the errors.
        #[cfg(test)]
        pub(crate) async fn call_each(guard: &Guard, domain: &str) -> Vec<(&'static str, Option<StoreError>)> {
            vec![$($((
                stringify!($name),
                guard.$name($(<$type as crate::tests::Sample>::sample(domain)),*).await.err(),
            ),)+)+]
        }
    };
    (@port $guard:ident, administration) => { $guard.administration };
    (@port $guard:ident, $field:ident) => { $guard.ports.$field };
    (@finish $permit:ident, $result:ident) => { $permit.finish($result) };
    (@finish $permit:ident, $result:ident, $finish:ident) => { $permit.$finish($result) };
}

guarded! {
    impl Administration by administration {
        fn account_add(add: AccountAdd) -> AccountId
            = logged(Provision, New(&add.address)).with_any(add.limits.map(describe_limits));
        fn account_list() -> Items<AccountInfo> = quiet(View, Target::Site);
        fn account_show(account: &AccountSelector) -> AccountInfo = quiet(View, Account(account)).or_owner();
        fn account_set_secret(account: &AccountSelector, secret: SecretChange) -> ()
            = logged(Support, Account(account)).or_owner();
        fn account_suspend(account: &AccountSelector, suspended: bool) -> ()
            = logged(Provision, Account(account)).with(if suspended { "suspend" } else { "resume" });
        fn account_rename(account: &AccountSelector, address: Address, keeps_links: bool) -> ()
            = renaming(account, &address, keeps_links);
        // A shorter retention would destroy mail at once.
        fn account_remove(account: &AccountSelector, retention: Option<Duration>) -> Timestamp
            = logged(if retention.is_some() { Site } else { Provision }, Account(account))
                .with_any(retention.map(|retention| format!("retention {retention:?}")));
        fn account_restore(account: &AccountSelector) -> () = logged(Provision, Account(account));
        fn account_change_backend(account: &AccountSelector, change: BackendChange) -> ()
            = logged(Site, Account(account)).with(format!("{change:?}"));
        fn account_set_limits(account: &AccountSelector, limits: QuotaLimits) -> ()
            = logged(Provision, Account(account)).with(describe_limits(limits));
        fn account_allow(account: &AccountSelector, rules: LoginRules) -> ()
            = logged(Provision, Account(account)).with(describe_rules(&rules));

        fn alias_add(account: &AccountSelector, alias: Address) -> ()
            = logged(Provision, Account(account)).and(New(&alias)).with(&alias);
        fn alias_remove(alias: &Address) -> () = logged(Provision, Held(alias));
        fn address_owner(address: &Address) -> AccountInfo = quiet(View, Held(address));

        // Unlike a new password, an app password would let the help desk read mail without the owner noticing.
        fn app_password_add(account: &AccountSelector, name: AppPasswordName, protocols: Protocols) -> Zeroizing<String>
            = logged(Provision, Account(account)).or_owner().with(name.as_str());
        fn app_password_remove(account: &AccountSelector, name: &AppPasswordName) -> ()
            = logged(Support, Account(account)).or_owner().with(name.as_str());

        fn mailbox_list(account: &AccountSelector) -> MailboxTree = quiet(Site, Account(account));
        fn mailbox_create(account: &AccountSelector, name: MailboxName, special_use: SpecialUse) -> MailboxId
            = logged(Site, Account(account)).with(&name);
        fn mailbox_delete(account: &AccountSelector, name: MailboxName) -> ()
            = logged(Site, Account(account)).with(&name);

        fn deleted_list(account: &AccountSelector, query: &DeletedQuery) -> DeletedMail
            = logged(for_query(View, query), Account(account)).with_any(query.mailbox.as_ref()), then hide_headers;
        fn deleted_restore(account: &AccountSelector, query: &DeletedQuery) -> Restored
            = logged(for_query(Support, query), Account(account)).with_any(query.mailbox.as_ref());
        fn deleted_purge(account: &AccountSelector) -> u64 = logged(Site, Account(account));

        fn transfer_begin(from: &AccountSelector, request: TransferRequest) -> StartedTransfer
            = logged(Site, Account(from))
                .with(format!("{:?} {} to {} of {}", request.kind, request.mailbox, request.target, name_of(&request.to)));
        fn transfer_arrived(from: &AccountSelector, number: TransferNumber) -> bool = quiet(Site, Account(from));

        fn session_list(account: Option<&AccountSelector>) -> Vec<SessionInfo> = quiet(View, one_or_all(account));
        fn session_kick(account: &AccountSelector, session: Option<SessionId>) -> u64
            = logged(Support, Account(account)).with_any(session);

        fn text_index_list(group: Option<GroupId>) -> Vec<TextIndexStatus> = quiet(Site, Target::Site);
        fn text_index_rebuild(group: GroupId, node: Option<&str>) -> Vec<String>
            = logged(Site, Target::Site).with(format!("group {} on {}", group.0, node.unwrap_or("all nodes")));
        fn offload(task: OffloadTask) -> Items<OffloadProgress>
            = logged(Site, Target::Site).with(format!("{task:?}")), then follow;
        fn status() -> Vec<NodeStatus> = quiet(Site, Target::Site);
    }

    impl TenantAdministration by administration {
        fn domain_add(name: &DomainName, settings: DomainSettings) -> ()
            = logged(Site, Target::Domain(name)).with(describe_domain(&DomainField::ALL, &settings));
        fn domain_list() -> Vec<Domain> = quiet(View, Target::OwnDomains), then keep_own_domains;
        fn domain_show(name: &DomainName) -> Domain = quiet(View, Target::Domain(name));
        fn domain_set(change: DomainChange) -> Items<u64>
            = logged(for_fields(&change.fields), Target::Domain(&change.name))
                .with(describe_domain(&change.fields, &change.settings)), then follow;
        fn domain_remove(name: &DomainName) -> () = logged(Site, Target::Domain(name));
        fn domain_accounts(name: &DomainName, page: AccountPage) -> Items<AccountInfo>
            = quiet(View, Target::Domain(name));
        fn acl_list(account: &AccountSelector) -> Vec<AclEntry> = quiet(Site, Account(account));
        fn acl_set(account: &AccountSelector, change: AclChange) -> ()
            = logged(Site, Account(account)).with(describe_grant(&change));
    }

    impl ScriptAdministration by administration {
        fn script_list(account: &AccountSelector) -> ScriptList = quiet(Site, Account(account));
        fn script_get(account: &AccountSelector, name: &ScriptName) -> Bytes = logged(Site, Account(account)).with(name);
        fn script_put(account: &AccountSelector, script: Script) -> Vec<ScriptDiagnostic>
            = logged(Site, Account(account)).with(&script.name), then finish_script;
        fn script_activate(account: &AccountSelector, name: Option<ScriptName>) -> ()
            = logged(Site, Account(account)).with_any(name.as_ref());
        fn script_delete(account: &AccountSelector, name: ScriptName) -> () = logged(Site, Account(account)).with(&name);
        fn queue_list(account: Option<&AccountSelector>, filter: QueueFilter) -> Items<QueuedMail>
            = quiet(Site, one_or_all(account));
        fn queue_retry(account: &AccountSelector, number: OutgoingNumber) -> ()
            = logged(Site, Account(account)).with(number.0);
        fn queue_remove(account: &AccountSelector, number: OutgoingNumber, removal: QueueRemoval) -> ()
            = logged(Site, Account(account)).with(number.0);
    }

    impl Import by import {
        fn import_mailbox(account: &AccountSelector, mailbox: ImportedMailbox) -> ImportReply
            = logged(Site, Account(account)).with(&mailbox.name);
        fn import_messages(account: &AccountSelector, mailbox: MailboxId, messages: Vec<MessageWithContent>) -> ImportReply
            = logged(Site, Account(account)).with(format!("mailbox {}, messages {}", mailbox.0, messages.len()));
        fn import_changes(account: &AccountSelector, mailbox: MailboxId, flags: Vec<(Uid, NamedFlags)>, gone: UidSet) -> ()
            = logged(Site, Account(account)).with(format!("mailbox {}", mailbox.0));
        fn import_extras(account: &AccountSelector, extras: AccountExtras) -> () = logged(Site, Account(account));
        fn import_status(account: &AccountSelector, mailbox: Option<MailboxId>) -> ImportStatus
            = quiet(Site, Account(account));
        fn import_step(account: &AccountSelector, import: TrackedImport<MessageWithContent>) -> ImportReply
            = logged(Site, Account(account)).with(&import.origin.mailbox);
    }

    impl Export by export {
        fn export_messages(account: &AccountSelector, query: ExportQuery) -> Vec<ExportedMessage>
            = logged(Site, Account(account)).with(format!("mailbox {}", query.mailbox.0));
    }

    impl Backups by backups {
        fn back_up(account: Option<&AccountSelector>) -> Items<BackupProgress>
            = logged(Site, one_or_all(account)), then follow;
        fn backup_list(from: Option<ClusterId>, account: Option<&AccountSelector>) -> BackupList
            = quiet(Site, one_or_all(account));
        fn backup_show(query: &BackupQuery) -> BackedUpAccount
            = logged(Site, Account(&query.account)).with_any(query.mailbox.as_ref());
        fn backup_verify(from: Option<ClusterId>, groups: Option<u32>) -> Items<VerifyStep> = quiet(Site, Target::Site);
        fn restore(request: RestoreRequest) -> Items<RestoreProgress> = restoring(&request), then follow;
    }
}

/// A call that is logged only if it is denied.
fn quiet(need: Need, target: Target<'_>) -> Call<'_> {
    Call {
        need,
        target,
        other: None,
        is_self_service: false,
        needs_aliases: false,
        is_audited: false,
        detail: None,
    }
}

/// A call that changes something or reads mail.
fn logged(need: Need, target: Target<'_>) -> Call<'_> {
    Call {
        is_audited: true,
        ..quiet(need, target)
    }
}

impl<'a> Call<'a> {
    fn and(mut self, other: Target<'a>) -> Self {
        self.other = Some(other);
        self
    }

    fn or_owner(mut self) -> Self {
        self.is_self_service = true;
        self
    }

    fn with(self, detail: impl Display) -> Self {
        self.with_any(Some(detail))
    }

    fn with_any(mut self, detail: Option<impl Display>) -> Self {
        self.detail = detail.map(|detail| detail.to_string());
        self
    }
}

/// Only a caller who controls all of its aliases may take them into another domain.
fn renaming<'a>(account: &'a AccountSelector, address: &'a Address, keeps_links: bool) -> Call<'a> {
    let suffix = if keeps_links {
        ", keeping its aliases and grants"
    } else {
        ""
    };
    Call {
        needs_aliases: keeps_links,
        ..logged(Provision, Account(account))
            .and(New(address))
            .with(format!("{address}{suffix}"))
    }
}

fn one_or_all(account: Option<&AccountSelector>) -> Target<'_> {
    account.map_or(Target::Site, Account)
}

/// A caller who may filter by sender or subject can read them, one guess at a time.
fn for_query(need: Need, query: &DeletedQuery) -> Need {
    match query.sender.is_some() || query.subject.is_some() {
        true => Site,
        false => need,
    }
}

/// A domain's own administrators set its default quota, but not the limits that the site sets for it.
fn for_fields(fields: &[DomainField]) -> Need {
    use DomainField::{DefaultMailboxes, DefaultMessages, DefaultStorage};
    match fields
        .iter()
        .all(|field| matches!(field, DefaultStorage | DefaultMessages | DefaultMailboxes))
    {
        true => Provision,
        false => Site,
    }
}

fn describe_limits(limits: QuotaLimits) -> String {
    let [bytes, messages, mailboxes] = [limits.storage_bytes, limits.messages, limits.mailboxes]
        .map(|limit| limit.map_or_else(|| "unlimited".to_owned(), |limit| limit.to_string()));
    format!("{bytes} bytes, {messages} messages, {mailboxes} mailboxes")
}

fn describe_domain(fields: &[DomainField], settings: &DomainSettings) -> String {
    fn pair(name: &str, value: Option<impl Display>) -> String {
        value.map_or_else(|| format!("{name} unset"), |value| format!("{name} {value}"))
    }
    let defaults = settings.default_limits;
    let pairs = fields.iter().map(|field| match field {
        DomainField::DefaultStorage => pair("default storage_bytes", defaults.storage_bytes),
        DomainField::DefaultMessages => pair("default messages", defaults.messages),
        DomainField::DefaultMailboxes => pair("default mailboxes", defaults.mailboxes),
        DomainField::AccountsMax => pair("accounts_max", settings.accounts_max),
        DomainField::AssignedMax => pair("assigned_bytes_max", settings.assigned_bytes_max),
        DomainField::Suspended => pair("suspended", Some(settings.is_suspended)),
        DomainField::Sharing => pair("sharing", settings.sharing.map(|policy| policy.as_str())),
        DomainField::AliasOf => pair("alias_of", settings.alias_of.as_ref()),
    });
    pairs.collect::<Vec<_>>().join(", ")
}

fn describe_rules(rules: &LoginRules) -> String {
    let protocols: Vec<_> = rules.protocols.names().collect();
    format!(
        "protocols [{}], networks {:?}",
        protocols.join(", "),
        rules.networks
    )
}

fn describe_grant(change: &AclChange) -> String {
    let to = change.to.as_ref().map_or("anyone", Address::as_str);
    let [rights, denied] = [change.rights, change.denied]
        .map(|rights| rights.map_or_else(|| "unchanged".to_owned(), |rights| format!("\"{rights}\"")));
    format!("{} for {to}: rights {rights}, denied {denied}", change.mailbox)
}

fn restoring(request: &RestoreRequest) -> Call<'_> {
    let (target, to) = match &request.accounts {
        RestoreSelection::One(account, to) => (Account(account), to.as_ref()),
        RestoreSelection::Missing => (Target::Site, None),
    };
    let parts = [
        request.is_dry_run.then(|| "dry run".to_owned()),
        request.mailbox.as_ref().map(|name| format!("mailbox {name}")),
        request.at.map(|at| format!("{at:?}")),
        to.map(|to| format!("to {to}")),
        Some(format!("{:?}", request.destination)),
    ];
    logged(Site, target).with(parts.into_iter().flatten().collect::<Vec<_>>().join(", "))
}

impl Progress for u64 {
    fn failure(&self) -> Option<String> {
        None
    }
}

impl Progress for BackupProgress {
    fn failure(&self) -> Option<String> {
        self.failure.clone()
    }
}

impl Progress for OffloadProgress {
    fn failure(&self) -> Option<String> {
        self.failures.first().cloned()
    }
}

impl Progress for RestoreProgress {
    fn failure(&self) -> Option<String> {
        let missing = self.lost + self.refused;
        let incomplete = (missing > 0).then(|| format!("messages not restored: {missing}"));
        self.failures.first().cloned().or(incomplete)
    }
}
