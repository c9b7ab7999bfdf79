//! Every administrative call, with what it needs and what the audit log says about it. The compiler rejects a port with
//! a method that is missing here.

use std::fmt::Display;

use mailstore::domain::DomainField;
use mailstore::support::MailSelection;

use crate::details::{
    describe_change, describe_domain, describe_forward, describe_forward_change, describe_grant,
    describe_limits, describe_members, describe_rules, describe_selection, describe_shared_account,
    describe_switch, describe_targets,
};
use crate::guard::{Guard, Progress, name_of};
use crate::policy::Call;
use crate::policy::Need::{self, Provision, Site, Support, View};
use crate::policy::Target::{self, Account, Held, New};

/// Implements a port for [`Guard`], on the unguarded one in the field that `by` names. The rows are in the port's order. Each
/// has a method's parameters, its [`Call`], and optionally the method of `Permit` that handles the result.
macro_rules! guarded {
    ($port:ident [$(($($_parameter:ident: $type:ty),*) -> $result:ty;)+] {
        by $field:ident;
        $($name:ident($($argument:ident),*) = $call:expr $(, then $finish:ident)?;)+
    }) => {
        #[async_trait::async_trait]
        impl $port for Guard {
            $(async fn $name(&self, $($argument: $type),*) -> Result<$result, StoreError> {
                let permit = self.admit(stringify!($name), $call).await?;
                let result = self.$field.$name($($argument),*).await;
                guarded!(@finish permit, result $(, $finish)?)
            })+
        }

        #[cfg(test)]
        crate::tests::exercise! { $port $($name($($type),*) -> $result;)+ }
    };
    (@finish $permit:ident, $result:ident) => { $permit.finish($result) };
    (@finish $permit:ident, $result:ident, $finish:ident) => { $permit.$finish($result) };
}

mailstore::administration_calls!(guarded {
    by administration;

    account_add(add) = logged(Provision, New(&add.address)).with_any(add.limits.map(|limits| describe_limits(limits.into())));
    account_list() = quiet(View, Target::Site);
    account_show(account) = quiet(View, Account(account)).or_owner();
    account_set_secret(account, secret) = logged(Support, Account(account)).or_owner();
    account_suspend(account, suspended)
        = logged(Provision, Account(account)).with(if suspended { "suspend" } else { "resume" });
    account_rename(account, address, keeps_links) = renaming(account, &address, keeps_links);
    alias_add(account, alias) = logged(Provision, Account(account)).and(New(&alias)).with(&alias);
    address_owner(address) = quiet(View, Held(address));
    alias_remove(alias) = logged(Provision, Held(alias));
    // A shorter retention would destroy mail at once.
    account_remove(account, retention)
        = logged(if retention.is_some() { Site } else { Provision }, Account(account))
            .with_any(retention.map(|retention| format!("retention {retention:?}")));
    account_restore(account) = logged(Provision, Account(account));
    account_purge(account) = logged(Site, Account(account));
    account_change_backend(account, change) = logged(Site, Account(account)).with(format!("{change:?}"));
    account_set_limits(account, change) = logged(Provision, Account(account)).with(describe_limits(change));
    // It would also lift what the site has imposed.
    account_allow(account, change) = logged(Site, Account(account)).with(describe_rules(&change));
    account_switch_protocols(account, switch) = logged(for_switch(switch), Account(account)).with(describe_switch(switch));
    // Unlike a new password, an app password would let the help desk read mail without the owner noticing.
    app_password_add(account, name, protocols) = logged(Provision, Account(account)).or_owner().with(name.as_str());
    app_password_remove(account, name) = logged(Support, Account(account)).or_owner().with(name.as_str());
    mailbox_list(account) = quiet(Site, Account(account));
    mailbox_create(account, name, special_use) = logged(Site, Account(account)).with(&name);
    mailbox_delete(account, name) = logged(Site, Account(account)).with(&name);
    deleted_list(account, query)
        = undeleting(View, account, query), then hide_headers;
    deleted_restore(account, query) = undeleting(Support, account, query);
    deleted_purge(account) = logged(Site, Account(account));
    transfer_begin(from, request)
        = logged(Site, Account(from))
            .with(format!("{:?} {} to {} of {}", request.kind, request.mailbox, request.target, name_of(&request.to)));
    transfer_arrived(from, number) = quiet(Site, Account(from));
    session_list(account) = quiet(View, one_or_all(account));
    session_kick(account, session) = logged(Support, Account(account)).with_any(session);
    text_index_list(group) = quiet(Site, Target::Site);
    text_index_rebuild(group, node)
        = logged(Site, Target::Site).with(format!("group {} on {}", group.0, node.unwrap_or("all nodes")));
    offload(task) = logged(Site, Target::Site).with(format!("{task:?}")), then follow;
    status() = quiet(Site, Target::Site);
});

mailstore::tenant_calls!(guarded {
    by administration;

    domain_add(name, settings) = logged(Site, Target::Domain(name)).with(describe_domain(&DomainField::ALL, &settings));
    domain_list() = quiet(View, Target::OwnDomains), then keep_own_domains;
    domain_show(name) = quiet(View, Target::Domain(name));
    domain_set(change)
        = logged(for_fields(&change.fields), Target::Domain(&change.name))
            .with(describe_domain(&change.fields, &change.settings)), then follow;
    domain_remove(name) = logged(Site, Target::Domain(name));
    domain_accounts(name, page) = quiet(View, Target::Domain(name));
    domain_removed_accounts(name, page) = quiet(View, Target::Domain(name));
    use_watch() = quiet(View, Target::OwnDomains);
    domain_aliases(name, after, limit) = quiet(View, Target::Domain(name)), then hide_foreign_holders;
    address_show(address) = quiet(View, New(address)), then hide_foreign_holder;
    acl_list(account) = quiet(Site, Account(account));
    acl_set(account, change) = logged(Site, Account(account)).with(describe_grant(&change));
    shared_account_add(add) = logged(Provision, New(&add.address)).with(describe_shared_account(&add));
    member_list(account) = quiet(View, Account(account));
    // A member reads all past mail, so neither a help desk nor the owner, whose password may be stolen, can add one.
    member_change(account, added, removed) = logged(Provision, Account(account)).with(describe_members(&added, &removed));
    account_convert(account, members) = logged(Provision, Account(account)).with(describe_members(&members, &[]));
});

mailstore::account_list_calls!(guarded {
    by lists;

    account_page(name, query) = quiet(View, Target::Domain(name));
    domain_summary(name) = quiet(View, Target::Domain(name));
    reachable_domains() = quiet(View, Target::OwnDomains), then keep_own_reachable;
});

mailstore::forwarding_calls!(guarded {
    by administration;

    team_add(address, targets) = logged(Provision, New(&address)).with(describe_targets(&targets));
    team_change(team, change) = logged(Provision, Account(team)).with(describe_change(&change));
    team_remove(team) = logged(Provision, Account(team));
    team_convert(team) = logged(Provision, Account(team));
    domain_teams(name, page) = quiet(View, Target::Domain(name));
    // A help desk may end a forward, but with a new one it could read mail.
    forward_set(account, forward) = logged(if forward.targets.is_empty() { Support } else { Provision }, Account(account))
        .or_owner().with(describe_forward(&forward));
    forward_change(account, change, keeps_copy) = logged(Provision, Account(account))
        .or_owner().with(describe_forward_change(&change, keeps_copy));
    vacation_set(account, vacation) = logged(Support, Account(account)).or_owner().with(if vacation.is_some() { "on" } else { "off" });
});

mailstore::support_calls!(guarded {
    by administration;

    account_inventory(account) = logged(Support, Account(account)).or_owner();
    account_secure(account, secret) = logged(Support, Account(account)).or_owner(), then log_disabled;
    account_set_sending_limit(account, limit) = logged(Site, Account(account)).with_any(limit);
    account_history(account, query) = logged(if query.sender.is_some() { Site } else { Support }, Account(account)).or_owner();
    mail_remove(scope, removal) = removing(scope, &removal), then follow;
    mail_undo(scope, id) = logged(for_scope(scope), target_of(scope)).with(&id), then follow;
});

impl Guard {
    /// Like `mailbox_list`, for a help desk or the owner. Names of folders are personal, so it is audited.
    pub async fn mailbox_sizes(&self, account: &AccountSelector) -> Result<MailboxTree, StoreError> {
        let permit = self.admit("mailbox_sizes", logged(Support, Account(account)).or_owner()).await?;
        permit.finish(self.administration.mailbox_list(account).await)
    }

    /// Like `account_set_secret`, but refuses the current password: whoever resets one expects the old one to stop working.
    pub async fn account_reset_secret(
        &self,
        account: &AccountSelector,
        secret: SecretChange,
    ) -> Result<(), StoreError> {
        let permit = self.admit("account_set_secret", logged(Support, Account(account))).await?;
        if let Err(error) = self.resets.check_reset(account, &secret).await {
            return permit.finish(Err(error));
        }
        permit.finish(self.administration.account_set_secret(account, secret).await)
    }

    /// Admits a look at the state of the cluster, which only the site's own staff get. Returns whether they may also see the causes of
    /// its problems, which can name accounts and other servers.
    ///
    /// # Errors
    /// [`StoreError::Unauthorized`] for anybody else.
    pub async fn site_overview(&self) -> Result<bool, StoreError> {
        let permit = self.admit("site_overview", quiet(View, Target::Site)).await?;
        permit.finish(Ok(self.is_site_admin()))
    }
}

mailstore::script_calls!(guarded {
    by administration;

    script_list(account) = quiet(Site, Account(account));
    script_get(account, name) = logged(Site, Account(account)).with(name);
    script_put(account, script) = logged(Site, Account(account)).with(&script.name), then finish_script;
    script_activate(account, name) = logged(Site, Account(account)).with_any(name.as_ref());
    script_delete(account, name) = logged(Site, Account(account)).with(&name);
    queue_list(account, filter) = quiet(Site, one_or_all(account));
    queue_retry(account, number) = logged(Site, Account(account)).with(number.0);
    queue_remove(account, number, removal) = logged(Site, Account(account)).with(number.0);
});

mailstore::import_calls!(guarded {
    by import;

    import_mailbox(account, mailbox) = logged(Site, Account(account)).with(&mailbox.name);
    import_messages(account, mailbox, messages)
        = logged(Site, Account(account)).with(format!("mailbox {}, messages {}", mailbox.0, messages.len()));
    import_changes(account, mailbox, flags, gone) = logged(Site, Account(account)).with(format!("mailbox {}", mailbox.0));
    import_extras(account, extras) = logged(Site, Account(account));
    import_status(account, mailbox) = quiet(Site, Account(account));
    import_step(account, import) = logged(Site, Account(account)).with(&import.origin.mailbox);
});

mailstore::export_calls!(guarded {
    by export;

    export_messages(account, query) = logged(Site, Account(account)).with(format!("mailbox {}", query.mailbox.0));
    export_items(account) = logged(Site, Account(account));
    export_queued(account, number, offset) = logged(Site, Account(account)).with(number.0);
});

mailstore::backup_calls!(guarded {
    by backups;

    back_up(account) = logged(Site, one_or_all(account)), then follow;
    backup_list(from, account) = quiet(Site, one_or_all(account));
    saved_accounts(group) = quiet(Site, Target::Site);
    observe_destination(nodes, groups) = quiet(Site, Target::Site);
    queue_salvaged(account, envelope, message) = logged(Site, Target::Site).with(format!("account {account}"));
    backup_show(query) = logged(Site, Account(&query.account)).with_any(query.mailbox.as_ref());
    backup_verify(from, groups) = quiet(Site, Target::Site);
    restore(request) = restoring(&request), then follow;
    backup_catch_up(is_dry_run) = logged(Site, Target::Site).with_any(is_dry_run.then_some("dry run")), then follow;
    backup_give_up() = logged(Site, Target::Site);
    backup_claim() = logged(Site, Target::Site);
});

/// A call that is logged only if it is denied.
pub(crate) fn quiet(need: Need, target: Target<'_>) -> Call<'_> {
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
pub(crate) fn logged(need: Need, target: Target<'_>) -> Call<'_> {
    Call { is_audited: true, ..quiet(need, target) }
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

    pub(crate) fn with(self, detail: impl Display) -> Self {
        self.with_any(Some(detail))
    }

    fn with_any(mut self, detail: Option<impl Display>) -> Self {
        self.detail = detail.map(|detail| detail.to_string());
        self
    }
}

/// Only a caller who controls all of its aliases may take them into another domain.
fn renaming<'a>(account: &'a AccountSelector, address: &'a Address, keeps_links: bool) -> Call<'a> {
    let suffix = if keeps_links { ", keeping its aliases and grants" } else { "" };
    Call {
        needs_aliases: keeps_links,
        ..logged(Provision, Account(account)).and(New(address)).with(format!("{address}{suffix}"))
    }
}

/// Only the ticket of an owner leads to this call.
pub(crate) fn downloading(account: &AccountSelector) -> Call<'_> {
    logged(Site, Account(account)).or_owner()
}

fn one_or_all(account: Option<&AccountSelector>) -> Target<'_> {
    account.map_or(Target::Site, Account)
}

/// A caller who may filter by sender or subject can read them, one guess at a time.
fn undeleting<'a>(need: Need, account: &'a AccountSelector, query: &DeletedQuery) -> Call<'a> {
    let need = if query.reads_headers() { Site } else { need };
    logged(need, Account(account)).or_owner().with_any(query.mailbox.as_ref())
}

/// A help desk may stop a POP3 client that takes the mail away, and an account that sends spam.
fn for_switch(switch: ProtocolSwitch) -> Need {
    let of_support = Protocols::named(["pop3", Protocols::SUBMISSION]).unwrap_or(Protocols::NONE);
    if (switch.on.bits() | switch.off.bits()) & !of_support.bits() == 0 { Support } else { Provision }
}

/// Counts by sender or subject reveal mail. A help desk may clear out one account, and a domain's administrator may also name a message.
/// Owners may do what a help desk may.
fn removing<'a>(scope: &'a AccountScope, removal: &RemovalRequest) -> Call<'a> {
    let selection = removal.selection.clone().unwrap_or_default();
    let need = match &selection {
        MailSelection { sender: Some(_), .. } | MailSelection { subject: Some(_), .. } => Site,
        MailSelection { exact_senders, .. } if !exact_senders.is_empty() => Site,
        MailSelection { message_id: Some(_), .. } => Provision,
        other if other.is_clutter() => for_scope(scope),
        _ => Site,
    };
    let eviction = if removal.may_evict { ", may evict" } else { "" };
    let action = removal
        .expected
        .map_or_else(|| "count".to_owned(), |most| format!("{}: at most {most}{eviction}", removal.id));
    let call = logged(need, target_of(scope)).with(format!("{action}, {}", describe_selection(&selection)));
    if need == Support { call.or_owner() } else { call }
}

fn for_scope(scope: &AccountScope) -> Need {
    match scope {
        AccountScope::Account(_) => Support,
        AccountScope::Domain(..) => Provision,
        AccountScope::Site | AccountScope::SitePage(_) => Site,
    }
}

fn target_of(scope: &AccountScope) -> Target<'_> {
    match scope {
        AccountScope::Account(account) => Account(account),
        AccountScope::Domain(name, _) => Target::Domain(name),
        AccountScope::Site | AccountScope::SitePage(_) => Target::Site,
    }
}

/// A domain's own administrators set its default quota, but not the limits that the site sets for it.
fn for_fields(fields: &[DomainField]) -> Need {
    use DomainField::{DefaultMailboxes, DefaultMessages, DefaultStorage};
    if fields.iter().all(|field| matches!(field, DefaultStorage | DefaultMessages | DefaultMailboxes)) {
        Provision
    } else {
        Site
    }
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

impl Progress for RemovalStep {
    fn failure(&self) -> Option<String> {
        self.failure.as_ref().map(|failure| format!("{}: {failure}", self.address))
    }
}
