//! The steps of the model for team addresses, forwards, switches, purges, support and the lists of a domain.

use std::collections::BTreeSet;

use admin_access::Authority;
use futures::TryStreamExt;
use mailstore::StoreError;
use mailstore::account::AccountState;
use mailstore::forwarding::{Forward, TargetChange};
use mailstore::links::Link;
use mailstore::login::{ProtocolSwitch, Protocols};
use mailstore::ports::{
    AccountPage, AccountScope, AccountSelector, Administration, ForwardingAdministration, SecretChange,
    SupportAdministration, TenantAdministration,
};
use mailstore::support::{HistoryQuery, MailSelection, RemovalRequest};

use super::{Broken, Call, Model};
use crate::domains::domain;
use crate::support::address;
use crate::teams::targets;

impl Model {
    pub(super) async fn act_as_portal(&mut self, call: &Call, kind: u8) -> Result<(), StoreError> {
        let (guard, account) = (&call.guard, &AccountSelector::Id(call.account));
        let outside = targets(&["cleo@example.net"]);
        match kind {
            24 => {
                let id = guard.team_add(address(&call.address), outside).await?;
                let customer = self.domains[call.domain];
                self.accounts.entry(id).or_default().customer = customer;
                self.require(
                    call.customer.is_none_or(|caller| caller == customer),
                    Broken::ChangedForeignAccount,
                );
                return Ok(());
            }
            25 if self.random.chance(50) => return self.check_lists(call).await,
            25 | 31 => return self.give_support(call).await,
            _ => {}
        }
        let before = self.site.router.account_show(account).await?.account.state;
        let is_on = self.random.chance(50);
        let forward = Forward { targets: outside.clone(), keeps_copy: true };
        let addition = TargetChange { added: outside, ..TargetChange::default() };
        match kind {
            26 if is_on => guard.team_change(account, addition).await?,
            26 => guard.team_remove(account).await?,
            27 if is_on => guard.vacation_set(account, None).await?,
            27 => {
                guard.forward_set(account, forward).await?;
                self.require(!call.is_help_desk, Broken::ForwardOfHelpDesk);
            }
            28 => {
                let owner = self.site.guard(Authority::Owner(call.account));
                owner.forward_set(account, forward).await?;
                let is_temporary = self.accounts[&call.account].has_temporary_password;
                self.require(!is_temporary, Broken::ForwardOfHelpDesk);
                return Ok(());
            }
            29 => {
                guard.account_purge(account).await?;
                self.require(
                    call.customer.is_none() && matches!(before, AccountState::Removed { .. }),
                    Broken::EarlyPurge,
                );
            }
            _ => self.switch_sending(call, is_on).await?,
        }
        self.require(
            call.customer.is_none_or(|caller| caller == self.accounts[&call.account].customer),
            Broken::ChangedForeignAccount,
        );
        if kind == 29 || (kind == 26 && !is_on) {
            self.accounts.remove(&call.account);
        }
        Ok(())
    }

    async fn give_support(&mut self, call: &Call) -> Result<(), StoreError> {
        let (guard, account) = (&call.guard, &AccountSelector::Id(call.account));
        let scope = &AccountScope::Account(account.clone());
        let selection = MailSelection { is_duplicate: true, ..MailSelection::default() };
        let removal = RemovalRequest {
            may_evict: false,
            selection: Some(selection),
            expected: Some(1000),
            id: "ticket".to_owned(),
        };
        match self.random.below(6) {
            0 => drop(guard.account_inventory(account).await?),
            1 => drop(guard.account_history(account, &HistoryQuery::default()).await?),
            2 => drop(guard.mail_remove(scope, removal).await?.try_collect::<Vec<_>>().await?),
            3 => drop(guard.mail_undo(scope, removal.id).await?.try_collect::<Vec<_>>().await?),
            4 => {
                guard.account_set_sending_limit(account, Some(0)).await?;
                self.require(call.customer.is_none(), Broken::EscapedTheSite);
            }
            _ => {
                // It is the password of all accounts, which securing would refuse as plain text.
                let hash = "{SSHA256}n+NyCAC8BTzorAU7AQEsEfh4qDAh0HpRtPLX0dsQdApzYWx0";
                guard.account_secure(account, Some(SecretChange::Hash(hash.to_owned()))).await?;
                self.accounts.entry(call.account).or_default().has_temporary_password = call.is_help_desk;
            }
        }
        self.require(
            call.customer.is_none_or(|caller| caller == self.accounts[&call.account].customer),
            Broken::ChangedForeignAccount,
        );
        Ok(())
    }

    async fn switch_sending(&mut self, call: &Call, is_on: bool) -> Result<(), StoreError> {
        let (sending, none) = (Protocols::named(["submission"]).expect("a protocol"), Protocols::NONE);
        let (on, off) = if is_on { (sending, none) } else { (none, sending) };
        call.guard
            .account_switch_protocols(&AccountSelector::Id(call.account), ProtocolSwitch { on, off })
            .await?;
        let is_blocked = &mut self.accounts.entry(call.account).or_default().is_blocked_by_site;
        if call.customer.is_none() {
            *is_blocked = !is_on;
        }
        let escapes = is_on && *is_blocked;
        self.require(!escapes, Broken::EscapedTheSite);
        Ok(())
    }

    /// Compares the aliases and removed accounts of a domain with what all accounts say.
    async fn check_lists(&mut self, call: &Call) -> Result<(), StoreError> {
        let (name, mut listed) = (domain(call.domain), BTreeSet::new());
        let mut aliases = call.guard.domain_aliases(&name, None, None).await?;
        while let Some(held) = aliases.try_next().await? {
            let owner = held.holder.map(|holder| self.accounts[&holder.id].customer);
            self.require(
                call.customer.zip(owner).is_none_or(|(caller, owner)| caller == owner),
                Broken::WrongList,
            );
            listed.insert(Link::Alias(held.address).key());
        }
        let mut removed = call.guard.domain_removed_accounts(&name, AccountPage::default()).await?;
        while let Some(info) = removed.try_next().await? {
            self.require(
                self.accounts[&info.account.id].customer == self.domains[call.domain],
                Broken::WrongList,
            );
            listed.insert(Link::Removed(info.account.id).key());
        }
        let mut expected = BTreeSet::new();
        for id in self.accounts.keys() {
            let info = self.site.router.account_show(&AccountSelector::Id(*id)).await?;
            expected.extend(Link::all_of(&info).filter(|(own, _)| *own == name).map(|(_, link)| link.key()));
        }
        self.require(listed == expected, Broken::WrongList);
        Ok(())
    }
}
