//! Protobuf conversions for accounts, selectors and secrets.

use mailstore::account::{Account, AccountState, Credentials, QuotaLimits, QuotaUsage, Restoration};
use mailstore::address::Address;
use mailstore::border::AccountMarks;
use mailstore::domain::DomainPolicy;
use mailstore::error::DecodeError;
use mailstore::forwarding::Forwarding;
use mailstore::login::AppPasswordName;
use mailstore::login_method::LoginMethod;
use mailstore::members::Members;
use mailstore::ports::{AccountAdd, AccountSelector, SecretChange};
use mailstore::query::AccountInfo;
use mailstore::time::Timestamp;
use proto_convert::{Format, formats, messages, oneofs};
use zeroize::{Zeroize, Zeroizing};

use crate::generated::admin as proto;
use crate::wire::{OrDefault, Required, Wire, required, required_fields};

messages! {
    AccountAdd => AccountAddRequest {
        address as NewAddress, secret as Required, limits, login_rules as OrDefault, idempotency_key,
    };
    AccountSelector [account] => Selector { account as Required };
    QuotaLimits => Limits { storage_bytes, messages, mailboxes };
    Restoration => Restoration { of, is_complete => complete, partial_at };
}

required_fields! {
    AccountSelector => Selector: "account";
}

formats! {
    /// An address that is to be assigned to an account.
    pub(super) NewAddress: Address => String, |address| address.to_wire(),
        |text| Address::for_new_account(&text).ok_or(DecodeError::Invalid("address"));
    /// An address that is to become an alias.
    pub(super) NewAlias: Address => String, |address| address.to_wire(),
        |text| Address::for_new_alias(&text).ok_or(DecodeError::Invalid("address"));
    /// The name of an app password that is to be added.
    pub(super) NewAppPasswordName: AppPasswordName => String, |name| name.to_wire(),
        |text| AppPasswordName::for_new_password(&text).ok_or(DecodeError::Invalid("app password name"));
}

oneofs! {
    AccountSelector => selector::Account, "kind of selector" { Address(address) => Address(address), Id(id) => Id(id) };
}

/// Redacts the secret, so that `{:?}` cannot leak a password into a log.
impl std::fmt::Debug for proto::Secret {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Secret(redacted)")
    }
}

/// Zeroizes the password when its message is dropped.
impl Drop for proto::secret::Secret {
    fn drop(&mut self) {
        let (Self::Password(text) | Self::Hash(text)) = self;
        text.zeroize();
    }
}

impl Wire<proto::Secret> for SecretChange {
    fn to_wire(&self) -> proto::Secret {
        use proto::secret::Secret;
        let secret = match self {
            Self::Password(text) => Secret::Password(String::clone(text)),
            Self::Hash(text) => Secret::Hash(text.clone()),
        };
        proto::Secret { secret: Some(secret) }
    }

    fn from_wire(wire: proto::Secret) -> Result<Self, DecodeError> {
        use proto::secret::Secret;
        let mut secret = wire.secret.ok_or(DecodeError::Missing("secret"))?;
        Ok(match &mut secret {
            Secret::Password(text) => Self::password(std::mem::take(text)),
            Secret::Hash(text) => Self::Hash(std::mem::take(text)),
        })
    }
}

/// A generated app password.
impl Wire<Option<proto::Secret>> for Zeroizing<String> {
    fn to_wire(&self) -> Option<proto::Secret> {
        Some(SecretChange::Password(self.clone()).to_wire())
    }

    fn from_wire(wire: Option<proto::Secret>) -> Result<Self, DecodeError> {
        match required(wire, "secret")? {
            SecretChange::Password(password) => Ok(password),
            SecretChange::Hash(_) => Err(DecodeError::Unknown("app password")),
        }
    }
}

/// Credentials are not sent.
impl Wire<proto::Account> for AccountInfo {
    fn to_wire(&self) -> proto::Account {
        let account = &self.account;
        let Forwarding { forward, vacation } = &self.forwarding;
        let (state, purge_after) = match account.state {
            AccountState::Active => (proto::AccountState::Active, None),
            AccountState::Suspended => (proto::AccountState::Suspended, None),
            AccountState::Removed { purge_after } => (proto::AccountState::Removed, Some(purge_after.0)),
        };
        proto::Account {
            id: account.id.to_wire(),
            address: account.address.to_wire(),
            state: state.into(),
            purge_after,
            limits: Some(account.limits.to_wire()),
            used_bytes: account.usage.storage_bytes,
            used_messages: account.usage.messages,
            mailboxes: self.mailboxes,
            created: account.created.0,
            secret_version: account.credentials_version,
            modseq: account.modseq.0,
            uid_validity: account.uid_validity.get(),
            aliases: self.aliases.to_wire(),
            home: account.backend.to_wire(),
            restoration: account.restoration.to_wire(),
            import_complete: account.marks.is_import_complete(),
            login_rules: Some(self.login_rules.to_wire()),
            app_passwords: self.app_passwords.to_wire(),
            suspended_by_domain: self.is_suspended_by_domain,
            last_login: self.last_login.to_wire(),
            last_use: self.last_use.to_wire(),
            from_source: self.is_from_source,
            login_names: self.login_names.to_wire(),
            team: account.is_team(),
            shared: account.is_shared(),
            forward: (!forward.targets.is_empty()).then(|| forward.to_wire()),
            vacation: vacation.to_wire(),
        }
    }

    fn from_wire(wire: proto::Account) -> Result<Self, DecodeError> {
        let mut marks = if wire.team { AccountMarks::TEAM } else { AccountMarks::default() };
        if let Some(is_complete) = wire.import_complete {
            marks.record_import(is_complete);
        }
        let account = Account {
            marks,
            state: state(wire.state(), wire.purge_after)?,
            id: Wire::from_wire(wire.id)?,
            address: Wire::from_wire(wire.address)?,
            credentials: if wire.shared { LoginMethod::MembersOnly.into() } else { Credentials::default() },
            credentials_version: wire.secret_version,
            limits: required(wire.limits, "limits")?,
            usage: QuotaUsage { storage_bytes: wire.used_bytes, messages: wire.used_messages },
            created: Timestamp(wire.created),
            modseq: Wire::from_wire(wire.modseq)?,
            uid_validity: Wire::from_wire(wire.uid_validity)?,
            backend: Wire::from_wire(wire.home)?,
            restoration: Wire::from_wire(wire.restoration)?,
        };
        Ok(Self {
            account,
            mailboxes: wire.mailboxes,
            aliases: Wire::from_wire(wire.aliases)?,
            login_rules: <OrDefault>::decode(wire.login_rules, "login_rules")?,
            app_passwords: Wire::from_wire(wire.app_passwords)?,
            source_key: None,
            login_names: Wire::from_wire(wire.login_names)?,
            unsettled_address: None,
            domain_policy: DomainPolicy::default(),
            is_suspended_by_domain: wire.suspended_by_domain,
            last_login: Wire::from_wire(wire.last_login)?,
            last_use: Wire::from_wire(wire.last_use)?,
            is_from_source: wire.from_source,
            members: Members::new(),
            forwarding: Forwarding {
                forward: <OrDefault>::decode(wire.forward, "forward")?,
                vacation: Wire::from_wire(wire.vacation)?,
            },
        })
    }
}

fn state(state: proto::AccountState, purge_after: Option<u64>) -> Result<AccountState, DecodeError> {
    match state {
        proto::AccountState::Unspecified => Err(DecodeError::Unknown("account state")),
        proto::AccountState::Active => Ok(AccountState::Active),
        proto::AccountState::Suspended => Ok(AccountState::Suspended),
        proto::AccountState::Removed => Ok(AccountState::Removed {
            purge_after: Timestamp(purge_after.ok_or(DecodeError::Missing("purge_after"))?),
        }),
    }
}
