//! All authorisation decisions. Anything not allowed here is denied.
//!
//! The owner of an account has full access to its mail. Other users have the rights granted to them per mailbox
//! (RFC 4314 §4), and can read single messages through the owner's URLAUTH URLs (RFC 4467 §3). A mailbox that a user
//! may not see is reported as nonexistent.
//!
//! This module checks sessions. Its children check the standing of their accounts, rights in mailboxes, sharing borders,
//! members, commands, transfers and content permits.

mod border;
mod command;
mod lookup;
mod mailbox;
mod members;
mod message;
mod read_permit;
mod standing;
mod transfer;

pub use border::SharingOptions;
pub use command::names_script;
pub(crate) use lookup::RemoteUsers;
pub(crate) use members::SilentGroups;
pub use standing::master_standing;

use futures::future::BoxFuture;
use mailstore::ports::Caller;
use mailstore::urlauth::UrlAuthAudience;
use mailstore::{GroupId, StoreError};
use sasl::SessionClaims;

use crate::store::AccountStore;

/// The access to an account that a call requires.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Right {
    /// Allowed to every session, such as querying its own rights.
    Session,
    /// Reads all mail.
    Read,
    /// Changes any mail or mailboxes.
    Change,
    /// Changes the account's limits. Allowed only to master users named by the operator, and only in other users'
    /// accounts.
    SetLimits,
    /// Changes the account itself. Denied to every mail session: administrators use a different service.
    Administer,
}

impl AccountStore {
    /// Checks that the caller's token is authentic, unexpired and for this account and session, that the session has
    /// not ended, and that the actor has `right` to the owner's mail. Returns the owner's group.
    ///
    /// # Errors
    /// [`StoreError::Unauthorized`] for every refusal, or the failure to read the actor's account.
    pub fn authorise<'a>(
        &'a self,
        caller: &'a Caller,
        right: Right,
    ) -> BoxFuture<'a, Result<GroupId, StoreError>> {
        Box::pin(async move {
            self.mark_user();
            let claims = self.session(caller)?;
            let is_owner = caller.owner == caller.actor;
            let may = match right {
                Right::Session => true,
                Right::Read | Right::Change => is_owner,
                // A master user has logged in as the owner.
                Right::SetLimits => {
                    is_owner
                        && claims
                            .master
                            .as_ref()
                            .is_some_and(|master| self.options().quota_masters.contains(master))
                }
                Right::Administer => false,
            };
            if !may {
                return Err(StoreError::Unauthorized);
            }
            self.check_standing(caller, &claims).await?;
            if !is_owner {
                self.note_use(caller.owner);
            }
            Ok(self.group_of(caller.owner))
        })
    }

    /// Checks that a call concerns the caller's own session, which may be a passthrough session.
    ///
    /// # Errors
    /// [`StoreError::Unauthorized`] for every failure.
    pub fn authorise_own_session(&self, caller: &Caller) -> Result<SessionClaims, StoreError> {
        let claims = self.any_session(caller)?;
        if caller.owner == caller.actor { Ok(claims) } else { Err(StoreError::Unauthorized) }
    }

    /// Returns the claims of the caller's token if it is authentic, unexpired and the caller's own, and the session was
    /// not terminated, as far as this node knows. This includes passthrough sessions, which have no access to local mail.
    ///
    /// # Errors
    /// [`StoreError::Unauthorized`] for every failure.
    pub(crate) fn any_session(&self, caller: &Caller) -> Result<SessionClaims, StoreError> {
        let claims = self.tokens().claims(caller, self.steady_now());
        let claims = claims.filter(|claims| !self.sessions().has_ended(claims.session));
        claims.ok_or(StoreError::Unauthorized)
    }

    /// Like [`any_session`](Self::any_session), but rejects passthrough sessions.
    fn session(&self, caller: &Caller) -> Result<SessionClaims, StoreError> {
        let claims = self.any_session(caller)?;
        match claims.passthrough {
            None => Ok(claims),
            Some(_) => Err(StoreError::Unauthorized),
        }
    }

    /// Checks the caller's session, regardless of whose mail is accessed, and returns whether it is in the audience of
    /// a URLAUTH URL (RFC 4467 §3).
    ///
    /// # Errors
    /// As [`authorise`](Self::authorise).
    pub async fn is_in_audience(
        &self,
        caller: &Caller,
        audience: UrlAuthAudience,
    ) -> Result<bool, StoreError> {
        let claims = self.session(caller)?;
        self.check_standing(caller, &claims).await?;
        Ok(match audience {
            UrlAuthAudience::AnyAuthenticated => true,
            UrlAuthAudience::User(account) => account == caller.actor,
            UrlAuthAudience::Submission => claims.submits,
        })
    }
}
