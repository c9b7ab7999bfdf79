//! Accounts, address records, and commands on them.

use super::field::{
    account_id, address, addresses, all, bytes_of, each, fixed, name, optional, required, special_use, texts,
    uid_validity,
};
use super::proto;
use super::table::messages;
use crate::account::{
    Account, AccountState, Credentials, NewAccount, QuotaChange, QuotaLimits, QuotaUsage, Restoration,
};
use crate::address::{AddressRecord, AddressState};
use crate::body_key::{BodyKey, BodyKeyNumber};
use crate::border::AccountMarks;
use crate::command::{AccountCommand, AddressCommand};
use crate::error::DecodeError;
use crate::ids::{MailboxId, ModSeq};
use crate::numbering::NumberingCommand;
use crate::query::{AccountInfo, Quota};
use crate::script::TrackingKey;
use crate::source_key::SourceKey;
use crate::time::Timestamp;
use proto::command::Kind;

impl TryFrom<proto::RestoreIds> for NumberingCommand {
    type Error = DecodeError;

    fn try_from(ids: proto::RestoreIds) -> Result<Self, DecodeError> {
        let mailboxes = ids.mailboxes.iter().map(|saved| Ok((MailboxId(saved.id), name(&saved.name)?)));
        Ok(Self::RestoreIds {
            next: MailboxId(ids.next_mailbox),
            mailboxes: mailboxes.collect::<Result<_, DecodeError>>()?,
            empty: ids.empty.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
        })
    }
}

impl TryFrom<proto::FinishRestoration> for AccountCommand {
    type Error = DecodeError;

    fn try_from(finish: proto::FinishRestoration) -> Result<Self, DecodeError> {
        let restoration = finish.restoration.ok_or(DecodeError::Missing("restoration"))?;
        let lease = finish.lease[..].try_into().map_err(|_| DecodeError::Invalid("lease"))?;
        Ok(Self::FinishRestoration(restoration.try_into()?, TrackingKey(lease)))
    }
}

pub(super) fn address_kind(command: &AddressCommand) -> Kind {
    match command {
        AddressCommand::Reserve { account } => Kind::AddressReserve(bytes_of(&account.0)),
        AddressCommand::Activate { account } => Kind::AddressActivate(bytes_of(&account.0)),
        AddressCommand::TakeOver { from, account } => Kind::AddressTakeOver(proto::AddressTakeOver {
            from: bytes_of(&from.0),
            account: bytes_of(&account.0),
        }),
        AddressCommand::ActivateAlias { account } => Kind::AddressActivateAlias(bytes_of(&account.0)),
        AddressCommand::Release { account } => Kind::AddressRelease(bytes_of(&account.0)),
    }
}

pub(super) fn account_kind(command: &AccountCommand) -> Kind {
    match command {
        AccountCommand::Create(account) => Kind::AccountCreate(account.into()),
        AccountCommand::SetCredentials(credentials) => Kind::AccountSetCredentials(credentials.0.clone()),
        AccountCommand::UpgradeCredentials { credentials, version } => {
            Kind::AccountUpgradeCredentials(proto::UpgradeCredentials {
                credentials: credentials.0.clone(),
                version: *version,
            })
        }
        AccountCommand::SetSuspended(suspended) => Kind::AccountSetSuspended(*suspended),
        AccountCommand::SetAddress(address) => Kind::AccountSetAddress(address.as_str().to_owned()),
        AccountCommand::AddAlias(alias) => Kind::AccountAddAlias(alias.as_str().to_owned()),
        AccountCommand::RemoveAlias(alias) => Kind::AccountRemoveAlias(alias.as_str().to_owned()),
        AccountCommand::SetLimits(limits) => Kind::AccountSetLimits(limits.into()),
        AccountCommand::ChangeLimits(change) => Kind::AccountChangeLimits(change.into()),
        &AccountCommand::SwapStorageLimit { expected, new } => {
            Kind::AccountSwapStorageLimit(proto::StorageLimitSwap { expected, new })
        }
        AccountCommand::Remove { purge_after } => Kind::AccountRemovePurgeAfter(purge_after.0),
        AccountCommand::Restore => Kind::AccountRestore(proto::Unit {}),
        AccountCommand::Purge => Kind::AccountPurge(proto::Unit {}),
        AccountCommand::RenewUidValidity => Kind::AccountRenewMailboxes(proto::Unit {}),
        AccountCommand::ChangeBackend(change) => Kind::AccountChangeHome(change.into()),
        AccountCommand::ChangeLogin(change) => Kind::AccountChangeLogin(change.into()),
        AccountCommand::SetRestoration(restoration) => Kind::AccountNoteRestoration(restoration.into()),
        AccountCommand::AddBodyKey(key) => Kind::AccountAddBodyKey(key.into()),
        AccountCommand::SetDomainPolicy(domain, policy) => {
            Kind::AccountSetDomainPolicy(proto::SetDomainPolicy {
                domain: bytes_of(&domain.0),
                policy: Some(policy.into()),
            })
        }
        AccountCommand::Pack(command) => Kind::AccountPack(command.into()),
        AccountCommand::Numbering(NumberingCommand::SkipAhead) => Kind::AccountSkipAhead(proto::Unit {}),
        AccountCommand::Numbering(NumberingCommand::TakeOver) => Kind::AccountTakeOver(proto::Unit {}),
        AccountCommand::Numbering(NumberingCommand::Renumber) => Kind::AccountRenumber(proto::Unit {}),
        AccountCommand::Numbering(NumberingCommand::KeepCaches) => Kind::AccountKeepCaches(proto::Unit {}),
        AccountCommand::Numbering(NumberingCommand::RaiseModSeqs { messages_max }) => {
            Kind::AccountRaiseModseqs(*messages_max)
        }
        AccountCommand::Numbering(NumberingCommand::Discard { saved_since, blobs }) => {
            Kind::AccountDiscard(proto::Discard {
                saved_since: saved_since.0,
                blobs: blobs.iter().map(|blob| bytes_of(&blob.0)).collect(),
            })
        }
        AccountCommand::Numbering(NumberingCommand::RestoreIds { next, mailboxes, empty }) => {
            let mailboxes = mailboxes
                .iter()
                .map(|(id, name)| proto::SavedMailboxId { id: id.0, name: name.as_str().to_owned() });
            Kind::AccountRestoreIds(proto::RestoreIds {
                next_mailbox: next.0,
                mailboxes: mailboxes.collect(),
                empty: empty.iter().map(Into::into).collect(),
            })
        }
        AccountCommand::FinishRestoration(restoration, lease) => {
            Kind::AccountFinishRestoration(proto::FinishRestoration {
                restoration: Some(restoration.into()),
                lease: bytes_of(&lease.0),
            })
        }
        AccountCommand::Forwarding(command) => Kind::AccountForwarding(command.into()),
        AccountCommand::Members(command) => Kind::AccountMembers(command.into()),
        AccountCommand::UpdateIndex(update) => Kind::AccountUpdateIndex(update.as_ref().into()),
        AccountCommand::Support(command) => Kind::AccountSupport(command.into()),
        AccountCommand::Webhook(command) => Kind::AccountWebhook(command.into()),
        AccountCommand::Border(command) => Kind::AccountBorder(command.into()),
        AccountCommand::DropShares(user) => Kind::AccountDropShares(bytes_of(&user.0)),
    }
}

impl TryFrom<proto::Discard> for NumberingCommand {
    type Error = DecodeError;

    fn try_from(wire: proto::Discard) -> Result<Self, DecodeError> {
        let blobs = wire.blobs.iter().map(|blob| fixed(blob, "blob").map(crate::BlobId));
        Ok(Self::Discard {
            saved_since: Timestamp(wire.saved_since),
            blobs: blobs.collect::<Result<_, _>>()?,
        })
    }
}

pub(super) fn removal(purge_after: Timestamp) -> AccountCommand {
    AccountCommand::Remove { purge_after }
}

impl From<proto::UpgradeCredentials> for AccountCommand {
    fn from(upgrade: proto::UpgradeCredentials) -> Self {
        Self::UpgradeCredentials { credentials: Credentials(upgrade.credentials), version: upgrade.version }
    }
}

impl From<&NewAccount> for proto::NewAccount {
    fn from(account: &NewAccount) -> Self {
        let mailboxes = account.mailboxes.iter();
        Self {
            address: account.address.as_str().to_owned(),
            credentials: account.credentials.0.clone(),
            limits: Some((&account.limits).into()),
            mailboxes: mailboxes
                .map(|(name, special_use)| proto::NewMailbox {
                    name: name.as_str().to_owned(),
                    special_use: u32::from(special_use.0),
                })
                .collect(),
        }
    }
}

impl TryFrom<proto::NewAccount> for NewAccount {
    type Error = DecodeError;

    fn try_from(account: proto::NewAccount) -> Result<Self, DecodeError> {
        let mailboxes = account.mailboxes.iter();
        Ok(Self {
            address: address(&account.address)?,
            credentials: Credentials(account.credentials),
            limits: required(account.limits, "limits")?,
            mailboxes: mailboxes
                .map(|mailbox| Ok((name(&mailbox.name)?, special_use(mailbox.special_use)?)))
                .collect::<Result<_, DecodeError>>()?,
        })
    }
}

messages! {
    Restoration => Restoration { of, is_complete => complete, partial_at };
    Quota => Quota { limits as Required, usage as Required, mailboxes };
}

impl From<&BodyKey> for proto::BodyKey {
    fn from(key: &BodyKey) -> Self {
        Self { number: key.number.0, secret: bytes_of(&key.secret), created: key.created.0 }
    }
}

impl TryFrom<proto::BodyKey> for BodyKey {
    type Error = DecodeError;

    fn try_from(key: proto::BodyKey) -> Result<Self, DecodeError> {
        Ok(Self {
            number: BodyKeyNumber(key.number),
            secret: fixed(&key.secret, "body key")?,
            created: Timestamp(key.created),
        })
    }
}

impl From<&QuotaChange> for proto::QuotaChange {
    fn from(change: &QuotaChange) -> Self {
        Self {
            limits: Some((&change.limits).into()),
            keeps_storage: change.keeps_storage,
            keeps_messages: change.keeps_messages,
            keeps_mailboxes: change.keeps_mailboxes,
        }
    }
}

impl TryFrom<proto::QuotaChange> for QuotaChange {
    type Error = DecodeError;

    fn try_from(change: proto::QuotaChange) -> Result<Self, DecodeError> {
        Ok(Self {
            limits: change.limits.ok_or(DecodeError::Missing("limits"))?.into(),
            keeps_storage: change.keeps_storage,
            keeps_messages: change.keeps_messages,
            keeps_mailboxes: change.keeps_mailboxes,
        })
    }
}

impl From<&QuotaLimits> for proto::QuotaLimits {
    fn from(limits: &QuotaLimits) -> Self {
        Self { storage_bytes: limits.storage_bytes, messages: limits.messages, mailboxes: limits.mailboxes }
    }
}

impl From<proto::QuotaLimits> for QuotaLimits {
    fn from(limits: proto::QuotaLimits) -> Self {
        Self { storage_bytes: limits.storage_bytes, messages: limits.messages, mailboxes: limits.mailboxes }
    }
}

impl From<&QuotaUsage> for proto::QuotaUsage {
    fn from(usage: &QuotaUsage) -> Self {
        Self { storage_bytes: usage.storage_bytes, messages: usage.messages }
    }
}

impl From<proto::QuotaUsage> for QuotaUsage {
    fn from(usage: proto::QuotaUsage) -> Self {
        Self { storage_bytes: usage.storage_bytes, messages: usage.messages }
    }
}

impl From<&AccountState> for proto::AccountState {
    fn from(state: &AccountState) -> Self {
        use proto::account_state::Kind;
        let kind = match state {
            AccountState::Active => Kind::Active(proto::Unit {}),
            AccountState::Suspended => Kind::Suspended(proto::Unit {}),
            AccountState::Removed { purge_after } => Kind::RemovedPurgeAfter(purge_after.0),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::AccountState> for AccountState {
    type Error = DecodeError;

    fn try_from(state: proto::AccountState) -> Result<Self, DecodeError> {
        use proto::account_state::Kind;
        Ok(match state.kind.ok_or(DecodeError::Unknown("account state"))? {
            Kind::Active(_) => Self::Active,
            Kind::Suspended(_) => Self::Suspended,
            Kind::RemovedPurgeAfter(time) => Self::Removed { purge_after: Timestamp(time) },
        })
    }
}

impl From<&Account> for proto::Account {
    fn from(account: &Account) -> Self {
        Self {
            id: bytes_of(&account.id.0),
            address: account.address.as_str().to_owned(),
            state: Some((&account.state).into()),
            credentials: account.credentials.0.clone(),
            credentials_version: account.credentials_version,
            limits: Some((&account.limits).into()),
            usage: Some((&account.usage).into()),
            created: account.created.0,
            modseq: account.modseq.0,
            uid_validity: account.uid_validity.get(),
            home: account.backend.as_ref().map(Into::into),
            restoration: account.restoration.as_ref().map(Into::into),
            marks: account.marks.0,
        }
    }
}

impl TryFrom<proto::Account> for Account {
    type Error = DecodeError;

    fn try_from(account: proto::Account) -> Result<Self, DecodeError> {
        Ok(Self {
            id: account_id(&account.id)?,
            address: address(&account.address)?,
            state: required(account.state, "state")?,
            credentials: Credentials(account.credentials),
            credentials_version: account.credentials_version,
            limits: required(account.limits, "limits")?,
            usage: required(account.usage, "usage")?,
            created: Timestamp(account.created),
            modseq: ModSeq(account.modseq),
            uid_validity: uid_validity(account.uid_validity)?,
            backend: optional(account.home)?,
            restoration: optional(account.restoration)?,
            marks: AccountMarks(account.marks),
        })
    }
}

impl From<&AccountInfo> for proto::AccountInfo {
    fn from(info: &AccountInfo) -> Self {
        Self {
            account: Some((&info.account).into()),
            mailboxes: info.mailboxes,
            aliases: texts(&info.aliases),
            login_rules: Some((&info.login_rules).into()),
            app_passwords: all(&info.app_passwords),
            source_key: info.source_key.as_ref().map(|key| key.as_address().to_string()),
            login_names: texts(&info.login_names),
            domain_policy: Some((&info.domain_policy).into()),
            suspended_by_domain: info.is_suspended_by_domain,
            unsettled_address: info.unsettled_address.as_ref().map(ToString::to_string),
            last_login: info.last_login.map(|time| time.0),
            last_use: info.last_use.map(|time| time.0),
            at_source: info.is_from_source,
            forwarding: Some((&info.forwarding).into()),
            members: super::members::encode(&info.members),
        }
    }
}

impl TryFrom<proto::AccountInfo> for AccountInfo {
    type Error = DecodeError;

    fn try_from(info: proto::AccountInfo) -> Result<Self, DecodeError> {
        Ok(Self {
            account: required(info.account, "account")?,
            mailboxes: info.mailboxes,
            aliases: addresses(&info.aliases)?,
            // Older nodes do not send this field.
            login_rules: optional(info.login_rules)?.unwrap_or_default(),
            app_passwords: each(info.app_passwords)?,
            source_key: info.source_key.as_deref().and_then(SourceKey::parse),
            login_names: addresses(&info.login_names)?,
            domain_policy: optional(info.domain_policy)?.unwrap_or_default(),
            is_suspended_by_domain: info.suspended_by_domain,
            unsettled_address: info.unsettled_address.as_deref().map(address).transpose()?,
            last_login: info.last_login.map(Timestamp),
            last_use: info.last_use.map(Timestamp),
            is_from_source: info.at_source,
            forwarding: optional(info.forwarding)?.unwrap_or_default(),
            members: super::members::decode(&info.members)?,
        })
    }
}

impl From<&AddressRecord> for proto::AddressRecord {
    fn from(record: &AddressRecord) -> Self {
        let state = match record.state {
            AddressState::Reserved => proto::AddressState::Reserved,
            AddressState::Active => proto::AddressState::Active,
            AddressState::Alias => proto::AddressState::Alias,
        };
        Self {
            address: record.address.as_str().to_owned(),
            account: bytes_of(&record.account.0),
            state: state.into(),
        }
    }
}

impl TryFrom<proto::AddressRecord> for AddressRecord {
    type Error = DecodeError;

    fn try_from(record: proto::AddressRecord) -> Result<Self, DecodeError> {
        let state = match record.state() {
            proto::AddressState::Unspecified => return Err(DecodeError::Unknown("address state")),
            proto::AddressState::Reserved => AddressState::Reserved,
            proto::AddressState::Active => AddressState::Active,
            proto::AddressState::Alias => AddressState::Alias,
        };
        Ok(Self { address: address(&record.address)?, account: account_id(&record.account)?, state })
    }
}

impl From<proto::StorageLimitSwap> for AccountCommand {
    fn from(proto::StorageLimitSwap { expected, new }: proto::StorageLimitSwap) -> Self {
        Self::SwapStorageLimit { expected, new }
    }
}
