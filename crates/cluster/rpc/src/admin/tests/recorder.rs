//! A fake service that returns canned responses and records its calls.

use std::collections::BTreeSet;
use std::time::Duration;

use super::forwarding::{listed_forward, vacation};
use async_trait::async_trait;
use futures::StreamExt;
use mailstore::account::{
    Account, AccountState, Credentials, QuotaChange, QuotaLimits, QuotaUsage, Restoration,
};
use mailstore::address::Address;
use mailstore::backend::{BackendAssignment, BackendChange, BackendServer, BackendState};
use mailstore::flags::Keyword;
use mailstore::forwarding::Forwarding;
use mailstore::login::ProtocolSwitch;
use mailstore::login::{
    AppPassword, AppPasswordError, AppPasswordName, AppPasswordNumber, LoginRules, Protocols, RulesChange,
};
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::name::MailboxName;
use mailstore::ports::offload::{OffloadProgress, OffloadTask};
use mailstore::ports::{
    AccountAdd, AccountSelector, Administration, BoxStream, GroupStatus, LeaderStatus, NodeStatus,
    SecretChange, SessionInfo, StartedTransfer, TextIndexStatus, TransferRequest,
};
use mailstore::query::{AccountInfo, MailboxTree, TreeEntry};
use mailstore::reply::Restored;
use mailstore::time::Timestamp;
use mailstore::transfer::TransferNumber;
use mailstore::undelete::{DeletedMail, DeletedMailbox, DeletedMessage, DeletedQuery};
use mailstore::{AccountId, GroupId, MailboxId, ModSeq, Rejection, SessionId, StoreError, Uid, UidValidity};
use tokio::sync::Mutex;
use zeroize::Zeroizing;

pub(super) fn address(text: &str) -> Address {
    Address::parse(text).expect("an address")
}

pub(super) fn name(text: &str) -> MailboxName {
    MailboxName::parse(text).expect("a name")
}

pub(super) fn demo() -> AccountSelector {
    AccountSelector::Address(address("demo@example.org"))
}

pub(super) fn by_id() -> AccountSelector {
    AccountSelector::Id(AccountId([7; 16]))
}

pub(super) fn account(state: AccountState) -> AccountInfo {
    AccountInfo {
        members: Default::default(),
        account: Account {
            marks: mailstore::border::AccountMarks::default(),
            id: AccountId([7; 16]),
            address: address("demo@example.org"),
            state,
            credentials: Credentials::default(),
            credentials_version: 3,
            limits: QuotaLimits { storage_bytes: Some(1 << 40), messages: None, mailboxes: Some(500) },
            usage: QuotaUsage { storage_bytes: 12, messages: 2 },
            created: Timestamp(1_700_000_000_123),
            modseq: ModSeq::MAX,
            uid_validity: UidValidity::MIN,
            restoration: Some(Restoration {
                of: Some(AccountId([9; 16])),
                is_complete: true,
                partial_at: Some(7),
            }),
            backend: Some(BackendAssignment {
                server: old_server(),
                state: BackendState::Frozen { until: Timestamp(9) },
                cut_over_at: Some(Timestamp(8)),
            }),
        },
        mailboxes: 6,
        aliases: BTreeSet::from([address("*@example.org"), address("info@example.org")]),
        login_rules: login_rules(),
        app_passwords: vec![AppPassword {
            number: AppPasswordNumber(2),
            name: app_password_name(),
            protocols: Protocols::ALL,
            credentials: Credentials::default(),
            created: Timestamp(5),
            used: Some(Timestamp(6)),
        }],
        source_key: None,
        login_names: [address("web12p1")].into(),
        unsettled_address: None,
        domain_policy: Default::default(),
        is_suspended_by_domain: state == AccountState::Suspended,
        forwarding: Forwarding { forward: listed_forward(), vacation: Some(vacation()) },
        is_from_source: true,
        last_login: Some(Timestamp(8)),
        last_use: Some(Timestamp(9)),
    }
}

pub(super) fn rules_change() -> RulesChange {
    RulesChange { keeps_networks: true, ..login_rules().into() }
}

pub(super) fn login_rules() -> LoginRules {
    LoginRules {
        protocols: Protocols::named(["imap", "submission"]).expect("protocols"),
        networks: vec!["2001:db8::/32".parse().expect("a network")],
    }
}

pub(super) fn app_password_name() -> AppPasswordName {
    AppPasswordName::parse("phone").expect("a name")
}

fn mailbox() -> Mailbox {
    Mailbox {
        id: MailboxId(4),
        name: name("Gesendet"),
        uid_validity: UidValidity::MIN,
        uid_next: Some(Uid::MAX),
        highest_modseq: ModSeq(9),
        expunge_floor: ModSeq(2),
        first_recent_uid: Some(Uid::MIN),
        messages: 5,
        recent: 4,
        unseen: 3,
        deleted: 2,
        size_bytes: 1 << 33,
        special_use: SpecialUse(SpecialUse::SENT.0 | SpecialUse::IMPORTANT.0),
        keywords: vec![Keyword::new("$Forwarded").expect("a keyword")],
        created: Timestamp(8),
        is_virtual: true,
    }
}

pub(super) fn tree() -> MailboxTree {
    let full = TreeEntry { name: name("Gesendet"), mailbox: Some(mailbox()), subscribed: false };
    let used_up = TreeEntry {
        name: name("used up"),
        mailbox: Some(Mailbox {
            name: name("used up"),
            uid_next: None,
            first_recent_uid: None,
            special_use: SpecialUse::NONE,
            keywords: Vec::new(),
            ..mailbox()
        }),
        subscribed: true,
    };
    let only_subscribed = TreeEntry { name: name("gone/ünïcode"), mailbox: None, subscribed: true };
    MailboxTree {
        entries: vec![full, used_up, only_subscribed],
        sharers: Vec::new(),
        ..MailboxTree::default()
    }
}

pub(super) fn begun() -> StartedTransfer {
    StartedTransfer { number: TransferNumber(1_700_000_000_007), messages: 1000, next: Uid::new(1002) }
}

pub(super) fn deleted() -> DeletedMail {
    let mailbox = DeletedMailbox { id: MailboxId(5), name: name("a/b"), deleted: Timestamp(6), messages: 1 };
    let message = |mailbox| DeletedMessage {
        uid: mailstore::Uid::new(7),
        mailbox,
        deleted: Timestamp(7),
        size: 8,
        sender: "Ünï <u@example.org>".into(),
        subject: String::new(),
    };
    DeletedMail {
        mailboxes: vec![mailbox],
        messages: 1 << 40,
        last: vec![message(Some(name("a/b"))), message(None)],
    }
}

pub(super) fn restored() -> Restored {
    Restored { messages: 9, mailboxes: vec![name("a/b 2")] }
}

pub(super) fn session() -> SessionInfo {
    SessionInfo {
        session: SessionId([9; 16]),
        account: AccountId([7; 16]),
        address: address("demo@example.org"),
        protocol: "imap".into(),
        peer: "2001:db8::1".into(),
        proxy: "proxy-1".into(),
        since: Timestamp(5),
        backend: Some(old_server()),
        master: None,
    }
}

pub(super) fn old_server() -> BackendServer {
    BackendServer::parse("imap.old.example.org").expect("a name")
}

pub(super) fn nodes() -> Vec<NodeStatus> {
    let group = |id, leader| GroupStatus {
        group: GroupId(id),
        leader,
        term: 1,
        last_log_index: 2,
        applied_index: 3,
        snapshot_index: 4,
        voters: vec!["storage-1".into(), "storage-2".into()],
    };
    vec![NodeStatus {
        node: "storage-1".into(),
        version: "0.1.0".into(),
        started: Timestamp(1),
        groups: vec![
            group(0, LeaderStatus::Local),
            group(1, LeaderStatus::Remote("storage-2".into())),
            group(2, LeaderStatus::Unknown),
        ],
        blob_bytes: u64::MAX,
        disk_free_bytes: 2,
        sessions: 3,
    }]
}

pub(super) fn text_indexes() -> Vec<TextIndexStatus> {
    let whole = TextIndexStatus {
        node: "storage-1".into(),
        group: GroupId(3),
        is_enabled: true,
        is_complete: true,
        messages: 1 << 40,
        waiting: 0,
        bytes: 1 << 41,
        written: Some(Timestamp(7)),
        damaged: None,
    };
    let damaged = TextIndexStatus {
        node: "storage-2".into(),
        is_enabled: false,
        is_complete: false,
        waiting: 9,
        written: None,
        damaged: Some(Timestamp(8)),
        ..whole.clone()
    };
    vec![whole, damaged]
}

/// Returns canned responses and records each call as text.
#[derive(Default)]
pub(super) struct Recorder {
    calls: Mutex<Vec<String>>,
}

impl Recorder {
    pub(super) async fn record(&self, call: String) {
        self.calls.lock().await.push(call);
    }

    pub(super) async fn take(&self) -> Vec<String> {
        std::mem::take(&mut *self.calls.lock().await)
    }
}

fn revealed(secret: &SecretChange) -> String {
    match secret {
        SecretChange::Password(text) => format!("password {}", **text),
        SecretChange::Hash(text) => format!("hash {text}"),
    }
}

#[async_trait]
impl Administration for Recorder {
    async fn account_add(&self, add: AccountAdd) -> Result<AccountId, StoreError> {
        let secret = revealed(&add.secret);
        let (address, limits, rules) = (add.address, add.limits, add.login_rules);
        assert_eq!(rules, login_rules());
        self.record(format!("add {address} {secret} {limits:?}")).await;
        Ok(AccountId([7; 16]))
    }

    async fn account_list(&self) -> Result<BoxStream<Result<AccountInfo, StoreError>>, StoreError> {
        let items = vec![
            Ok(account(AccountState::Active)),
            Ok(account(AccountState::Removed { purge_after: Timestamp(77) })),
            Err(StoreError::unavailable("storage-2")),
        ];
        Ok(futures::stream::iter(items).boxed())
    }

    async fn account_show(&self, selector: &AccountSelector) -> Result<AccountInfo, StoreError> {
        if *selector == by_id() {
            Ok(account(AccountState::Suspended))
        } else {
            Err(Rejection::NoSuchAccount.into())
        }
    }

    async fn account_set_secret(
        &self,
        account: &AccountSelector,
        secret: SecretChange,
    ) -> Result<(), StoreError> {
        self.record(format!("secret {account:?} {}", revealed(&secret))).await;
        Ok(())
    }

    async fn account_suspend(&self, account: &AccountSelector, suspended: bool) -> Result<(), StoreError> {
        self.record(format!("suspend {account:?} {suspended}")).await;
        Ok(())
    }

    async fn account_rename(
        &self,
        account: &AccountSelector,
        address: Address,
        _: bool,
    ) -> Result<(), StoreError> {
        self.record(format!("rename {account:?} {address}")).await;
        Err(Rejection::AddressTaken.into())
    }

    async fn account_remove(
        &self,
        account: &AccountSelector,
        retention: Option<Duration>,
    ) -> Result<Timestamp, StoreError> {
        self.record(format!("remove {account:?} {retention:?}")).await;
        Ok(Timestamp(99))
    }

    async fn account_restore(&self, account: &AccountSelector) -> Result<(), StoreError> {
        self.record(format!("restore {account:?}")).await;
        Ok(())
    }

    async fn account_purge(&self, account: &AccountSelector) -> Result<(), StoreError> {
        self.record(format!("purge {account:?}")).await;
        Ok(())
    }

    async fn account_switch_protocols(
        &self,
        account: &AccountSelector,
        switch: ProtocolSwitch,
    ) -> Result<(), StoreError> {
        self.record(format!("switch {account:?} {switch:?}")).await;
        Ok(())
    }

    async fn account_change_backend(
        &self,
        account: &AccountSelector,
        change: BackendChange,
    ) -> Result<(), StoreError> {
        self.record(format!("home {account:?} {change:?}")).await;
        Ok(())
    }

    async fn account_set_limits(
        &self,
        account: &AccountSelector,
        change: QuotaChange,
    ) -> Result<(), StoreError> {
        self.record(format!("limits {account:?} {change:?}")).await;
        Ok(())
    }

    async fn account_allow(&self, account: &AccountSelector, change: RulesChange) -> Result<(), StoreError> {
        assert_eq!(change, rules_change());
        self.record(format!("allow {account:?}")).await;
        Ok(())
    }

    async fn app_password_add(
        &self,
        account: &AccountSelector,
        name: AppPasswordName,
        protocols: Protocols,
    ) -> Result<Zeroizing<String>, StoreError> {
        let protocols: Vec<_> = protocols.names().collect();
        self.record(format!("app password {account:?} {} {protocols:?}", name.as_str())).await;
        Ok(Zeroizing::new("abcd-efgh".to_owned()))
    }

    async fn app_password_remove(
        &self,
        account: &AccountSelector,
        name: &AppPasswordName,
    ) -> Result<(), StoreError> {
        self.record(format!("no app password {account:?} {}", name.as_str())).await;
        Err(Rejection::AppPassword(AppPasswordError::Missing).into())
    }

    async fn alias_add(&self, account: &AccountSelector, alias: Address) -> Result<(), StoreError> {
        self.record(format!("alias {account:?} {alias}")).await;
        Ok(())
    }

    async fn address_owner(&self, _: &Address) -> Result<AccountInfo, StoreError> {
        Ok(account(AccountState::Active))
    }

    async fn alias_remove(&self, alias: &Address) -> Result<(), StoreError> {
        self.record(format!("no alias {alias}")).await;
        Err(Rejection::NoSuchAddress.into())
    }

    async fn mailbox_list(&self, _: &AccountSelector) -> Result<MailboxTree, StoreError> {
        Ok(tree())
    }

    async fn mailbox_create(
        &self,
        account: &AccountSelector,
        name: MailboxName,
        special_use: SpecialUse,
    ) -> Result<MailboxId, StoreError> {
        self.record(format!("create {account:?} {name} {special_use:?}")).await;
        Ok(MailboxId(12))
    }

    async fn mailbox_delete(&self, account: &AccountSelector, name: MailboxName) -> Result<(), StoreError> {
        self.record(format!("delete {account:?} {name}")).await;
        Ok(())
    }

    async fn deleted_list(
        &self,
        account: &AccountSelector,
        query: &DeletedQuery,
    ) -> Result<DeletedMail, StoreError> {
        self.record(format!("deleted {account:?} {query:?}")).await;
        Ok(deleted())
    }

    async fn deleted_restore(
        &self,
        account: &AccountSelector,
        query: &DeletedQuery,
    ) -> Result<Restored, StoreError> {
        self.record(format!("undelete {account:?} {query:?}")).await;
        Ok(restored())
    }

    async fn deleted_purge(&self, account: &AccountSelector) -> Result<u64, StoreError> {
        self.record(format!("purge {account:?}")).await;
        Ok(3)
    }

    async fn transfer_begin(
        &self,
        from: &AccountSelector,
        order: TransferRequest,
    ) -> Result<StartedTransfer, StoreError> {
        self.record(format!("transfer {from:?} {order:?}")).await;
        Ok(begun())
    }

    async fn transfer_arrived(
        &self,
        from: &AccountSelector,
        number: TransferNumber,
    ) -> Result<bool, StoreError> {
        self.record(format!("arrived {from:?} {number:?}")).await;
        match number.0 {
            0 => Err(Rejection::OverQuota.into()),
            number => Ok(number % 2 == 1),
        }
    }

    async fn session_list(&self, account: Option<&AccountSelector>) -> Result<Vec<SessionInfo>, StoreError> {
        self.record(format!("sessions {account:?}")).await;
        Ok(vec![session()])
    }

    async fn session_kick(
        &self,
        account: &AccountSelector,
        session: Option<SessionId>,
    ) -> Result<u64, StoreError> {
        self.record(format!("kick {account:?} {session:?}")).await;
        Ok(2)
    }

    async fn text_index_list(&self, group: Option<GroupId>) -> Result<Vec<TextIndexStatus>, StoreError> {
        self.record(format!("text indexes {group:?}")).await;
        Ok(text_indexes())
    }

    async fn text_index_rebuild(
        &self,
        group: GroupId,
        node: Option<&str>,
    ) -> Result<Vec<String>, StoreError> {
        self.record(format!("rebuild {group:?} {node:?}")).await;
        Ok(vec!["storage-1".into()])
    }

    async fn offload(
        &self,
        task: OffloadTask,
    ) -> Result<BoxStream<Result<OffloadProgress, StoreError>>, StoreError> {
        self.record(format!("offload {task:?}")).await;
        Ok(Box::pin(futures::stream::empty()))
    }

    async fn status(&self) -> Result<Vec<NodeStatus>, StoreError> {
        Ok(nodes())
    }
}
