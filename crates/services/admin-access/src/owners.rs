//! The ports for users who manage their own accounts.

use std::net::IpAddr;
use std::sync::Arc;

use audit::{Actor, Via};
use mailstore::address::Address;
use mailstore::border::Agent;
use mailstore::ports::{AccountSelector, Login};
use mailstore::query::AccountInfo;
use mailstore::standing::{HeldLogin, SourceLogin, Standing};
use mailstore::support::Attribution;
use mailstore::{AccountId, Rejection, SourceOutage, StoreError};

use crate::guard::{Guard, Ports};
use crate::policy::Authority;

/// A request that a user makes with the ticket of a console.
#[derive(Clone, Debug)]
pub struct TicketUse {
    /// The account.
    pub account: AccountId,
    /// The version of its credentials at the login.
    pub credentials_version: u64,
    /// The digest of the password's hash in the identity source at the login.
    pub hash_digest: Option<[u8; 32]>,
    /// The name that the user gave with their password, unless it was their address.
    pub login_name: Option<Address>,
    /// Who presents the ticket.
    pub client: IpAddr,
    /// Whether the request changes anything, so that the identity source is asked too.
    pub is_change: bool,
}

/// Why a ticket may not make a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TicketRefusal {
    /// The ticket's login has ended.
    Ended,
    /// The identity source does not confirm the login now. The ticket can still read.
    Unconfirmed,
}

impl Ports {
    /// Returns the ports for a user who has logged in.
    #[must_use]
    pub fn guard_for_login(self: &Arc<Self>, login: &Login, client: IpAddr) -> Guard {
        self.guard_for_owner(login.account, &login.address, login.credentials_version, client)
    }

    /// Returns what the identity sources say about a user who has logged in.
    ///
    /// # Errors
    /// If the account's group or the source is unavailable.
    pub async fn source_login(
        &self,
        account: AccountId,
        client: IpAddr,
        login_name: Option<Address>,
    ) -> Result<SourceLogin, StoreError> {
        match self.sources.source_login(account, client, login_name).await {
            Err(StoreError::SourceUnavailable(SourceOutage::Timeout | SourceOutage::SharedAddress)) => {
                Err(StoreError::unavailable("the identity source cannot confirm the login"))
            }
            answer => answer,
        }
    }

    /// Returns the ports for a user who logged in earlier, or why their ticket is refused.
    ///
    /// # Errors
    /// If the account's group is unavailable, or the identity source for a change.
    pub async fn guard_for_ticket(
        self: &Arc<Self>,
        ticket: TicketUse,
    ) -> Result<Result<Guard, TicketRefusal>, StoreError> {
        let TicketUse { account, credentials_version, client, .. } = ticket;
        let checked = self.check_ticket(ticket).await?;
        Ok(checked
            .map(|info| self.guard_for_owner(account, &info.account.address, credentials_version, client)))
    }

    /// Returns the ticket's account, or why the ticket is refused.
    pub(crate) async fn check_ticket(
        &self,
        ticket: TicketUse,
    ) -> Result<Result<AccountInfo, TicketRefusal>, StoreError> {
        let TicketUse { account, credentials_version, hash_digest, login_name, client, is_change } = ticket;
        let site = (self.administration)(Agent::Site, Attribution::default());
        let info = match site.account_show(&AccountSelector::Id(account)).await {
            Err(StoreError::Rejected(Rejection::NoSuchAccount)) => return Ok(Err(TicketRefusal::Ended)),
            info => info?,
        };
        let check = |source: Option<&SourceLogin>| {
            Standing::from(&info).check(HeldLogin::Ticket {
                credentials_version,
                client,
                hash_digest: hash_digest.as_ref().map(|digest| &digest[..]),
                source,
            })
        };
        if let Err(ending) = check(None) {
            tracing::info!(%account, %client, ?ending, "refused a ticket whose login has ended");
            return Ok(Err(TicketRefusal::Ended));
        }
        if is_change {
            let source = self.source_login(account, client, login_name).await?;
            if source.is_locked {
                // A ticket has no record of its own. It would otherwise go on reading, and return when the source lifts its lock.
                site.session_kick(&AccountSelector::Id(account), None).await?;
                tracing::info!(%account, "ended the logins of an account, because its identity source has locked it");
                return Ok(Err(TicketRefusal::Ended));
            }
            if check(Some(&source)).is_err() {
                tracing::info!(%account, %client, "refused a change, because the identity source does not confirm its ticket");
                return Ok(Err(TicketRefusal::Unconfirmed));
            }
        }
        Ok(Ok(info))
    }

    pub(crate) fn guard_for_owner(
        self: &Arc<Self>,
        account: AccountId,
        address: &Address,
        credentials_version: u64,
        client: IpAddr,
    ) -> Guard {
        let actor = Actor { name: address.to_string(), via: Via::Login, address: Some(client) };
        self.guard_until_secured(actor, Authority::Owner(account), Some(credentials_version))
    }
}
