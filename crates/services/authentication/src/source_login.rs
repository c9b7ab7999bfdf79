//! Asks the identity sources whether the login of a console still holds.

use std::net::IpAddr;

use account_store::tables;
use bytes::Bytes;
use futures::future::BoxFuture;
use mailstore::address::Address;
use mailstore::login::Protocols;
use mailstore::standing::SourceLogin;
use mailstore::{AccountId, StoreError};
use sasl::PasswordLocation;

use crate::authenticator::Authenticator;
use crate::login_name::self_service_query;
use crate::provisioning::has_address;

impl Authenticator {
    /// Returns what the sources say about the owner of a locally led account, who uses self-service from this address.
    /// `login_name` is the name that they have given with their password.
    pub fn source_login(
        &self,
        account: AccountId,
        client: IpAddr,
        login_name: Option<Address>,
    ) -> BoxFuture<'_, Result<SourceLogin, StoreError>> {
        Box::pin(async move {
            let account = self.store.read_account(account, tables::account).await?;
            let link = account.credentials.source_link();
            let name = login_name
                .map(|name| self.options.names.qualified(name))
                .filter(|name| link.is_some() && !has_address(&account, name));
            let is_linked = name.is_some() || link.as_ref().is_some_and(|link| link.address().is_some());
            let query = self_service_query(&account);
            let known = match name {
                Some(name) => self.provisioner.ask_for_ticket(name, &account).await?,
                None => self.provisioner.look_up_in_sources(&query, Some(&account)).await?,
            };
            let (profile, password_at) = match known {
                Some(known) if known.profile.is_none() => return Ok(SourceLogin::default()),
                Some(known) => (known.profile, known.password_at),
                None if is_linked => (None, PasswordLocation::Source),
                // Until the account has learnt the user's login name, the source may know their address only for mail.
                None if link.is_some() => {
                    let recipient = self.provisioner.find_recipient(&account.address, Some(&account));
                    (recipient.await?, PasswordLocation::Source)
                }
                None => return Ok(SourceLogin::default()),
            };
            let restrictions = profile
                .filter(|profile| !profile.conflicts_with(&account))
                .map(|profile| profile.restrictions);
            let is_locked = restrictions.as_ref().is_some_and(|known| known.locked_by.is_some());
            let is_allowed =
                restrictions.is_some_and(|known| known.rules.check(Protocols::SELF_SERVICE, client).is_ok());
            let hash_digest = match password_at {
                PasswordLocation::Local(verifiers) => {
                    Some(self.decoy.read().digest_of(account.id, &verifiers))
                }
                PasswordLocation::Source => None,
            };
            Ok(SourceLogin {
                is_known: true,
                is_refused: is_locked || !is_allowed,
                is_locked,
                hash_digest: hash_digest.map(|digest| Bytes::copy_from_slice(&digest)),
            })
        })
    }
}
