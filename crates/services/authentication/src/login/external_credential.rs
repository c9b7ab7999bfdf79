//! Verifies access tokens and client certificates, and authorises the requested identity.

use bytes::Bytes;
use mailstore::StoreError;
use mailstore::address::Address;
use mailstore::login::Protocols;
use mailstore::ports::AccessTokenFault;
use sasl::{Credential, ExternalCredential, Failure, Mechanism, Secret, Step, UserProfile};

use super::admission::{account_at, refusal};
use super::exchange::{AdmittedUser, LoginExchange, Progress};
use super::source_check::{check_account, check_profile, identifies, identity_query};
use crate::authenticator::Authenticator;

/// The user that a credential authenticates, or the failure and the error challenge for the client.
type Proven = Result<Address, (Failure, Option<Bytes>)>;

impl Authenticator {
    /// Returns whether this node can verify the credentials of a mechanism.
    pub(super) fn has_mechanism(&self, mechanism: Mechanism) -> bool {
        match mechanism {
            Mechanism::Plain | Mechanism::Login | Mechanism::ScramSha256 | Mechanism::ScramSha256Plus => true,
            Mechanism::OAuthBearer | Mechanism::XOAuth2 => self.verifiers.issuer.is_some(),
            Mechanism::External => self.verifiers.certificates.is_some(),
        }
    }

    /// Returns whether `user` may log in as `named`. A master user's own account is checked later.
    fn may_log_in_as(&self, user: &Address, named: Option<&Address>) -> bool {
        named.is_none_or(|named| named == user) || self.options.masters.contains(user)
    }
}

impl LoginExchange {
    /// Verifies an external credential and returns the next step, or `None` if it cannot be verified now.
    pub(super) async fn prove(&mut self, credential: &ExternalCredential) -> Option<Step> {
        let named = credential.named.as_ref();
        let proven = match &credential.credential {
            Credential::AccessToken(token) => self.check_token(token, named).await?,
            Credential::Certificate => self.check_certificate(named),
        };
        Some(match proven {
            Ok(user) => self.exchange.credential_accepted(user),
            Err((failure, reason)) => self.exchange.credential_rejected(failure, reason),
        })
    }

    /// Finds or creates the account of a user who presented a token or certificate.
    pub(super) async fn proven_by_external_credential(
        &self,
        name: Address,
    ) -> Result<AdmittedUser, StoreError> {
        let provisioner = &self.authenticator.provisioner;
        let request = &self.request;
        if name == self.claimant.user {
            if let Some(own) = account_at(&self.authenticator, self.account).await? {
                let checked = check_account(provisioner, request, &own.account).await?;
                return Ok(checked.map(|()| (name, Some(own))));
            }
        } else if self.may_have_account(&name).await? {
            // The user is only now identified. The leader of their account checks them.
            return Ok(Ok((name, None)));
        }
        let is_named = |profile: &UserProfile| identifies(&name, profile);
        let known = provisioner.look_up_in_sources(&identity_query(request, &name), None).await?;
        if let Some(profile) = known.and_then(|user| user.profile).filter(is_named) {
            return Ok(match check_profile(request, &profile, false) {
                Ok(()) => Ok((provisioner.provision(profile).await?.address, None)),
                Err(failure) => Err(failure),
            });
        }
        let by_token = self.exchange.mechanism() != Mechanism::External;
        // A user whom a source denies only this protocol must not get an account beside it.
        if by_token
            && self.authenticator.options.accounts_by_token
            && provisioner.find_recipient(&name, None).await?.filter(is_named).is_none()
        {
            return Ok(Ok((provisioner.provision_by_token(name).await?.address, None)));
        }
        Ok(Err(refusal(request)))
    }

    /// A node that is still starting can neither look for an account nor create one.
    async fn may_have_account(&self, name: &Address) -> Result<bool, StoreError> {
        match self.authenticator.store.router() {
            Ok(router) => Ok(router.account_of_address(name).await?.is_some()),
            Err(_) => Ok(true),
        }
    }

    async fn check_token(&mut self, token: &Secret<String>, named: Option<&Address>) -> Option<Proven> {
        let issuer = self.authenticator.verifiers.issuer.clone()?;
        let user = if token.expose().is_empty() {
            Err(AccessTokenFault::Malformed)
        } else {
            let asked = if Protocols::manages_credentials(self.request.protocol) {
                issuer.console_user_of(token).await
            } else {
                issuer.user_of(token).await
            };
            // An unreachable issuer is logged once, not for each login.
            let unanswered = |error| tracing::debug!(%error, "failed to verify access token");
            asked.map_err(unanswered).ok()?
        };
        if let Ok(user) = &user {
            self.authenticated = user.authenticated;
        }
        let user = user.map(|user| self.authenticator.options.names.qualified(user.address));
        let is_authorised = |user: &Address| self.authenticator.may_log_in_as(user, named);
        let proven = user.and_then(|user| is_authorised(&user).then_some(user).ok_or(AccessTokenFault::User));
        let mechanism = self.exchange.mechanism();
        Some(proven.map_err(|fault| {
            // Counted here, since the client's reply to the error challenge cannot change the outcome.
            self.progress = Progress::Decided;
            self.authenticator.guard.refused(&self.claimant, token);
            let reason = issuer.hint().error_challenge(mechanism, fault);
            (Failure::AccessToken(fault), Some(reason))
        }))
    }

    fn check_certificate(&self, named: Option<&Address>) -> Proven {
        let names = self.authenticator.verifiers.certificates.as_ref();
        let shown = names.zip(self.request.certificate.as_ref());
        let users = shown.map(|(names, certificate)| names.users_of(certificate));
        let qualified = |user| self.authenticator.options.names.qualified(user);
        let users: Vec<_> = users.into_iter().flatten().map(qualified).collect();
        // One certificate may name several addresses of its owner.
        let chosen = users.iter().find(|user| Some(*user) == named);
        let user = chosen.or(users.first()).filter(|user| self.authenticator.may_log_in_as(user, named));
        user.cloned().ok_or((Failure::Certificate, None))
    }
}
