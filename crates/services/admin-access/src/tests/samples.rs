//! An argument of each type that a call takes.

use std::time::Duration;

use mailstore::account::QuotaChange;
use mailstore::address::Address;
use mailstore::backend::BackendChange;
use mailstore::domain::{DomainChange, DomainField, DomainName, DomainSettings};
use mailstore::forwarding::{Forward, TargetChange, Targets, Vacation};
use mailstore::import::ImportedMailbox;
use mailstore::import::tracked::{ImportOrigin, ImportStep, SourceId, TrackedImport};
use mailstore::login::ProtocolSwitch;
use mailstore::login::{AppPasswordName, LoginRules, Protocols, RulesChange};
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use mailstore::outgoing::{OutgoingNumber, QueueFilter, QueueRemoval};
use mailstore::ports::AccountScope;
use mailstore::ports::backup::{BackupQuery, RestoreDestination, RestoreRequest, RestoreSelection};
use mailstore::ports::offload::OffloadTask;
use mailstore::ports::{
    AccountAdd, AccountExtras, AccountPage, AccountSelector, AclChange, ExportQuery, MessageWithContent,
    SecretChange, TransferRequest,
};
use mailstore::script::{Script, ScriptName};
use mailstore::support::{HistoryQuery, MailSelection, RemovalRequest};
use mailstore::transfer::{TransferKind, TransferNumber};
use mailstore::undelete::DeletedQuery;
use mailstore::{AccountId, ClusterId, GroupId, MailboxId, ModSeq, SessionId, Uid, UidSet, UidValidity};

pub(crate) trait Sample {
    /// Returns a value that names this domain, if it can. An account id in its place selects that account.
    fn sample(domain: &str) -> Self;
}

impl<T: Sample> Sample for &T {
    fn sample(domain: &str) -> Self {
        Box::leak(Box::new(T::sample(domain)))
    }
}

impl<T> Sample for Vec<T> {
    fn sample(_: &str) -> Self {
        Vec::new()
    }
}

macro_rules! samples {
    (default: $($plain:ty),+; $domain:ident: $($type:ty = $value:expr;)+) => {
        $(impl Sample for $plain {
            fn sample(_: &str) -> Self {
                Self::default()
            }
        })+
        $(impl Sample for $type {
            fn sample($domain: &str) -> Self {
                $value
            }
        })+
    };
}

samples! {
    default: bool, u32, QuotaChange, RulesChange, DeletedQuery, DomainSettings, AccountPage, QueueFilter, QueueRemoval, UidSet,
        AccountExtras, Option<Duration>, Option<SessionId>, Option<GroupId>, Option<&str>, Option<ScriptName>,
        Option<MailboxId>, Option<ClusterId>, Option<u32>, Option<u64>, Option<Address>, Option<Vacation>,
        Option<bool>, Targets, TargetChange, HistoryQuery, Option<SecretChange>, String;
    _at:
    Address = Address::parse(&format!("anna@{_at}")).expect("an address");
    DomainName = DomainName::parse(_at).expect("a domain");
    AccountSelector = AccountId::from_hex(_at).map_or_else(|| Self::Address(Sample::sample(_at)), Self::Id);
    Option<&AccountSelector> = Some(Sample::sample(_at));
    AccountScope = Self::Account(Sample::sample(_at));
    RemovalRequest = Self { selection: Some(MailSelection { is_duplicate: true, ..Default::default() }), ..Self::default() };
    OffloadTask = Self::Run;
    SecretChange = Self::password("secret");
    AccountAdd = Self {
        address: Sample::sample(_at),
        secret: Sample::sample(_at),
        limits: None,
        login_rules: LoginRules::default(),
        idempotency_key: None,
    };
    mailstore::ports::SharedAccountAdd = Self { address: Sample::sample(_at), members: Vec::new(), limits: None, idempotency_key: None };
    BackendChange = Self::CutOver;
    AppPasswordName = Self::parse("phone").expect("a name");
    Protocols = Self::ALL;
    ProtocolSwitch = Self { on: Protocols::NONE, off: Protocols::ALL };
    Forward = Self { targets: [Sample::sample("example.net")].into(), keeps_copy: true };
    MailboxName = Self::inbox();
    MailboxId = Self(1);
    SpecialUse = Self(0);
    GroupId = Self(1);
    mailstore::NodeId = Self(1);
    AccountId = Self([1; 16]);
    mailstore::ports::backup::Bytes = Self::new();
    TransferNumber = Self(1);
    OutgoingNumber = Self(1);
    TransferRequest = Self {
        kind: TransferKind::Copy,
        mailbox: MailboxName::inbox(),
        first: Uid::MIN,
        last: Uid::MAX,
        to: Sample::sample(_at),
        target: MailboxName::inbox(),
    };
    DomainChange = Self {
        name: Sample::sample(_at),
        settings: DomainSettings::default(),
        fields: vec![DomainField::DefaultStorage],
    };
    AclChange = Self { mailbox: MailboxName::inbox(), to: None, rights: None, denied: None };
    ScriptName = Self::parse("rules").expect("a name");
    Script = Self { name: Sample::sample(_at), content: "keep;".into() };
    ImportedMailbox = Self {
        name: MailboxName::inbox(),
        special_use: SpecialUse(0),
        subscribed: true,
        uid_validity: None,
        uid_next: None,
        highest_modseq: ModSeq::ZERO,
    };
    TrackedImport<MessageWithContent> = Self {
        origin: ImportOrigin { source: SourceId([0; 16]), mailbox: MailboxName::inbox(), uid_validity: UidValidity::MIN },
        step: ImportStep::Open(Sample::sample(_at)),
        force: false,
        undelete: None,
    };
    ExportQuery = Self { mailbox: MailboxId(1), uids: UidSet::new(), content_offset: None };
    BackupQuery = Self { from: None, account: Sample::sample(_at), at: None, mailbox: None };
    RestoreRequest = Self {
        from: None,
        groups: None,
        accounts: RestoreSelection::One(Sample::sample(_at), None),
        at: None,
        mailbox: None,
        uids: UidSet::new(),
        destination: RestoreDestination::Separate,
        is_dry_run: false,
    };
}

impl Sample for mailstore::account_lists::ListQuery {
    fn sample(_: &str) -> Self {
        Self {
            order: mailstore::account_lists::ListOrder::Address(String::new()),
            after: None,
            limit: 1,
            may_be_partial: false,
        }
    }
}
