//! Round trips of every admin call over a Unix socket.

mod backups;
mod exports;
mod forwarding;
mod imports;
mod recorder;
mod scripts;
mod support;
mod tenants;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use mailstore::account::{AccountState, QuotaChange, QuotaLimits};
use mailstore::backend::BackendChange;
use mailstore::error::DecodeError;
use mailstore::login::{AppPasswordError, Protocols};
use mailstore::mailbox::SpecialUse;
use mailstore::ports::backup::Backups;
use mailstore::ports::{
    AccountAdd, AccountSelector, Administration, Export, Import, SecretChange, TransferRequest,
};
use mailstore::query::{AccountInfo, TreeEntry};
use mailstore::time::Timestamp;
use mailstore::transfer::{TransferKind, TransferNumber};
use mailstore::undelete::{DeletedQuery, PointInTime};
use mailstore::{AccountId, GroupId, MailboxId, Rejection, SessionId, StoreError, Uid};
use tokio::net::UnixListener;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use self::recorder::{
    Recorder, account, address, app_password_name, begun, by_id, deleted, demo, login_rules, name, nodes,
    old_server, restored, session, text_indexes, tree,
};
use super::{AdminClient, serve_admin, serve_backups, serve_exports, serve_imports};
use crate::PerActor;
use crate::generated::admin as proto;
use crate::transport::{Dialer, Listener, Services};
use crate::wire::Wire;

/// A server on its own socket, with a client.
struct Fixture {
    recorder: Arc<Recorder>,
    client: AdminClient,
    dialer: Dialer,
    stop: CancellationToken,
    tasks: JoinSet<()>,
    _directory: tempfile::TempDir,
}

impl Fixture {
    fn start() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("admin.sock");
        let (recorder, stop) = (Arc::<Recorder>::default(), CancellationToken::new());
        let mut services = Services::default();
        let port: Arc<dyn Administration> = Arc::<Recorder>::clone(&recorder);
        serve_admin(&mut services, PerActor::new(move |_| Arc::clone(&port)));
        let port: Arc<dyn Import> = Arc::<Recorder>::clone(&recorder);
        serve_imports(&mut services, PerActor::new(move |_| Arc::clone(&port)));
        let port: Arc<dyn Export> = Arc::<Recorder>::clone(&recorder);
        serve_exports(&mut services, PerActor::new(move |_| Arc::clone(&port)));
        let port: Arc<dyn Backups> = Arc::<Recorder>::clone(&recorder);
        serve_backups(&mut services, PerActor::new(move |_| Arc::clone(&port)));
        let listener = Listener::Unix(UnixListener::bind(&path).expect("a socket"));
        let mut tasks = JoinSet::new();
        let served = listener.serve(services, stop.clone());
        tasks.spawn(async move { served.await.expect("clean server shutdown") });
        let dialer = Dialer::unix(path);
        Self { recorder, client: AdminClient::new(&dialer), dialer, stop, tasks, _directory: directory }
    }

    async fn assert_called(&self, expected: &str) {
        assert_eq!(self.recorder.take().await, [expected]);
    }

    async fn finish(mut self) {
        drop(self.client);
        self.stop.cancel();
        while self.tasks.join_next().await.is_some() {}
    }
}

fn assert_round_trip<P, T: Wire<P> + PartialEq + std::fmt::Debug>(value: &T) {
    assert_eq!(T::from_wire(value.to_wire()).as_ref(), Ok(value));
}

const DEMO: &str = "Address(Address(\"demo@example.org\"))";
const BY_ID: &str = "Id(AccountId(07070707070707070707070707070707))";

#[tokio::test]
async fn account_changes_round_trip() {
    let served = Fixture::start();
    let client = &served.client;
    let add = |secret, limits| AccountAdd {
        address: address("demo@example.org"),
        secret,
        limits,
        login_rules: login_rules(),
        idempotency_key: None,
    };
    let secret = || SecretChange::password("x y");
    assert_eq!(client.account_add(add(secret(), None)).await, Ok(AccountId([7; 16])));
    served.assert_called("add demo@example.org password x y None").await;
    let unlimited = Some(QuotaLimits::default());
    let hash = SecretChange::Hash("$6$salt$hash".into());
    assert_eq!(client.account_add(add(hash, unlimited)).await, Ok(AccountId([7; 16])));
    served
        .assert_called(
            "add demo@example.org hash $6$salt$hash \
             Some(QuotaLimits { storage_bytes: None, messages: None, mailboxes: None })",
        )
        .await;
    assert_eq!(client.account_set_secret(&demo(), secret()).await, Ok(()));
    served.assert_called(&format!("secret {DEMO} password x y")).await;
    assert_eq!(client.account_suspend(&by_id(), true).await, Ok(()));
    served.assert_called(&format!("suspend {BY_ID} true")).await;
    let retention = Some(Duration::from_secs(60));
    assert_eq!(client.account_remove(&demo(), retention).await, Ok(Timestamp(99)));
    served.assert_called(&format!("remove {DEMO} Some(60s)")).await;
    assert_eq!(client.account_remove(&demo(), None).await, Ok(Timestamp(99)));
    served.assert_called(&format!("remove {DEMO} None")).await;
    assert_eq!(client.account_restore(&by_id()).await, Ok(()));
    served.assert_called(&format!("restore {BY_ID}")).await;
    let limits = QuotaLimits { storage_bytes: None, messages: Some(3), mailboxes: Some(4) };
    let change = QuotaChange { keeps_messages: true, ..limits.into() };
    assert_eq!(client.account_set_limits(&demo(), change).await, Ok(()));
    served.assert_called(&format!("limits {DEMO} {change:?}")).await;
    served.finish().await;
}

#[tokio::test]
async fn backend_changes_round_trip() {
    let served = Fixture::start();
    for change in [
        BackendChange::Proxy(old_server()),
        BackendChange::Freeze(Duration::from_millis(1500)),
        BackendChange::CutOver,
        BackendChange::RollBack,
    ] {
        let expected = format!("home {DEMO} {change:?}");
        assert_eq!(served.client.account_change_backend(&demo(), change).await, Ok(()));
        served.assert_called(&expected).await;
    }
    served.finish().await;
}

#[tokio::test]
async fn login_rules_and_app_passwords_round_trip() {
    let served = Fixture::start();
    let (client, name) = (&served.client, app_password_name());
    assert_eq!(client.account_allow(&demo(), recorder::rules_change()).await, Ok(()));
    served.assert_called(&format!("allow {DEMO}")).await;
    for (protocols, names) in [
        (Protocols::ALL, r#"["imap", "pop3", "managesieve", "submission"]"#),
        (login_rules().protocols, r#"["imap", "submission"]"#),
    ] {
        let added = client.app_password_add(&demo(), name.clone(), protocols).await;
        assert_eq!(added.as_deref().map(String::as_str), Ok("abcd-efgh"));
        served.assert_called(&format!("app password {DEMO} phone {names}")).await;
    }
    let missing = Rejection::AppPassword(AppPasswordError::Missing);
    assert_eq!(client.app_password_remove(&by_id(), &name).await, Err(missing.into()));
    served.assert_called(&format!("no app password {BY_ID} phone")).await;
    served.finish().await;
}

#[tokio::test]
async fn unusable_new_names_are_refused() {
    let served = Fixture::start();
    let client = &served.client;
    let dots = mailstore::login::AppPasswordName::parse("..").expect("a name");
    let added = client.app_password_add(&demo(), dots, mailstore::login::Protocols::ALL).await;
    assert!(added.is_err());
    assert!(client.alias_add(&demo(), address("a@example.org/")).await.is_err());
    assert!(served.recorder.take().await.is_empty());
    served.finish().await;
}

#[tokio::test]
async fn alias_changes_round_trip() {
    let served = Fixture::start();
    let (client, alias) = (&served.client, address("*@bücher.example"));
    assert_eq!(client.alias_add(&demo(), alias.clone()).await, Ok(()));
    served.assert_called(&format!("alias {DEMO} {alias}")).await;
    assert_eq!(client.alias_remove(&alias).await, Err(Rejection::NoSuchAddress.into()));
    served.assert_called(&format!("no alias {alias}")).await;
    served.finish().await;
}

#[tokio::test]
async fn rejections_round_trip() {
    let served = Fixture::start();
    let renamed = served.client.account_rename(&demo(), address("new@example.org"), false).await;
    assert_eq!(renamed, Err(Rejection::AddressTaken.into()));
    served.assert_called(&format!("rename {DEMO} new@example.org")).await;
    let shown = served.client.account_show(&demo()).await;
    assert_eq!(shown, Err(Rejection::NoSuchAccount.into()));
    served.finish().await;
}

#[tokio::test]
async fn responses_round_trip() {
    let served = Fixture::start();
    let client = &served.client;
    assert_eq!(client.account_show(&by_id()).await, Ok(account(AccountState::Suspended)));
    let listed: Vec<_> = client.account_list().await.expect("a list").collect().await;
    let removed = AccountState::Removed { purge_after: Timestamp(77) };
    assert_eq!(listed[..2], [Ok(account(AccountState::Active)), Ok(account(removed))]);
    assert!(matches!(listed[2], Err(StoreError::Unavailable(_))));
    assert_eq!(client.mailbox_list(&demo()).await, Ok(tree()));
    assert_eq!(client.status().await, Ok(nodes()));
    served.finish().await;
}

#[tokio::test]
async fn mailbox_and_session_calls_round_trip() {
    let served = Fixture::start();
    let client = &served.client;
    let created = client.mailbox_create(&demo(), name("a/b"), SpecialUse::JUNK).await;
    assert_eq!(created, Ok(MailboxId(12)));
    served.assert_called(&format!("create {DEMO} a/b SpecialUse(16)")).await;
    assert_eq!(client.mailbox_delete(&demo(), name("a/b")).await, Ok(()));
    served.assert_called(&format!("delete {DEMO} a/b")).await;
    assert_eq!(client.session_list(None).await, Ok(vec![session()]));
    served.assert_called("sessions None").await;
    assert_eq!(client.session_list(Some(&demo())).await, Ok(vec![session()]));
    served.assert_called(&format!("sessions Some({DEMO})")).await;
    assert_eq!(client.session_kick(&demo(), None).await, Ok(2));
    served.assert_called(&format!("kick {DEMO} None")).await;
    let one = Some(SessionId([9; 16]));
    assert_eq!(client.session_kick(&demo(), one).await, Ok(2));
    served.assert_called(&format!("kick {DEMO} Some(SessionId({}))", "09".repeat(16))).await;
    served.finish().await;
}

#[tokio::test]
async fn deleted_mail_queries_round_trip() {
    let served = Fixture::start();
    let client = &served.client;
    let query = DeletedQuery {
        includes_old_drafts: true,
        listed_below: mailstore::Uid::new(9),
        uid: mailstore::Uid::new(7),
        mailbox: Some(name("a/b")),
        since: Some(PointInTime::Ago(Duration::from_secs(7200))),
        before: Some(PointInTime::At(Timestamp(77))),
        sender: Some("ünï".into()),
        subject: Some(String::new()),
    };
    for query in [query, DeletedQuery::default()] {
        assert_eq!(client.deleted_list(&demo(), &query).await, Ok(deleted()));
        served.assert_called(&format!("deleted {DEMO} {query:?}")).await;
        assert_eq!(client.deleted_restore(&by_id(), &query).await, Ok(restored()));
        served.assert_called(&format!("undelete {BY_ID} {query:?}")).await;
        // The inter-node encoding.
        assert_round_trip::<Bytes, _>(&query);
    }
    assert_round_trip::<Bytes, _>(&deleted());
    assert_eq!(client.deleted_purge(&demo()).await, Ok(3));
    served.assert_called(&format!("purge {DEMO}")).await;
    served.finish().await;
}

#[tokio::test]
async fn transfer_calls_round_trip() {
    let served = Fixture::start();
    let client = &served.client;
    for kind in [TransferKind::Copy, TransferKind::Move] {
        let order = TransferRequest {
            kind,
            mailbox: name("a/b"),
            first: Uid::MIN,
            last: Uid::MAX,
            to: by_id(),
            target: name("Ünï"),
        };
        let expected = format!("transfer {DEMO} {order:?}");
        assert_eq!(client.transfer_begin(&demo(), order).await, Ok(begun()));
        served.assert_called(&expected).await;
    }
    let outcomes = [Err(Rejection::OverQuota.into()), Ok(true), Ok(false)];
    for (number, expected) in (0..).zip(outcomes) {
        let arrived = client.transfer_arrived(&demo(), TransferNumber(number)).await;
        assert_eq!(arrived, expected);
        served.assert_called(&format!("arrived {DEMO} TransferNumber({number})")).await;
    }
    served.finish().await;
}

#[tokio::test]
async fn full_text_index_calls_round_trip() {
    let served = Fixture::start();
    let client = &served.client;
    assert_eq!(client.text_index_list(None).await, Ok(text_indexes()));
    served.assert_called("text indexes None").await;
    let one = Some(GroupId(3));
    assert_eq!(client.text_index_list(one).await, Ok(text_indexes()));
    served.assert_called("text indexes Some(GroupId(3))").await;
    for node in [None, Some("storage-1")] {
        let begun = client.text_index_rebuild(GroupId(3), node).await;
        assert_eq!(begun, Ok(vec!["storage-1".to_owned()]));
        served.assert_called(&format!("rebuild GroupId(3) {node:?}")).await;
    }
    served.finish().await;
}

#[tokio::test]
async fn probe_reports_cause_of_connection_failure() {
    let served = Fixture::start();
    assert!(served.dialer.probe().await.is_ok());
    let elsewhere = Dialer::unix("/nonexistent/admin.sock".into());
    let error = elsewhere.probe().await.expect_err("no socket");
    let cause = std::error::Error::source(&error).map(ToString::to_string);
    assert!(cause.is_some_and(|cause| cause.contains("No such file")));
    served.finish().await;
}

/// Messages that a third-party client might send, although ours never does.
#[test]
fn invalid_messages_are_rejected() {
    fn check<P, T: Wire<P>>(message: P, expected: DecodeError) {
        assert_eq!(T::from_wire(message).err(), Some(expected));
    }
    let good = || -> proto::Account { account(AccountState::Active).to_wire() };
    let change = |change: fn(&mut proto::Account)| {
        let mut message = good();
        change(&mut message);
        message
    };
    assert_eq!(AccountInfo::from_wire(good()), Ok(account(AccountState::Active)));
    check::<_, AccountInfo>(change(|m| m.id = "xy".into()), DecodeError::Invalid("account id"));
    check::<_, AccountInfo>(change(|m| m.address = "@".into()), DecodeError::Invalid("address"));
    check::<_, AccountInfo>(change(|m| m.state = 9), DecodeError::Unknown("account state"));
    check::<_, AccountInfo>(
        change(|m| m.state = proto::AccountState::Removed.into()),
        DecodeError::Missing("purge_after"),
    );
    check::<_, AccountInfo>(change(|m| m.limits = None), DecodeError::Missing("limits"));
    check::<_, AccountInfo>(change(|m| m.uid_validity = 0), DecodeError::Invalid("UIDVALIDITY"));
    check::<_, AccountSelector>(proto::Selector::default(), DecodeError::Missing("account"));
    check::<_, SecretChange>(proto::Secret::default(), DecodeError::Missing("secret"));
    check::<_, TreeEntry>(proto::Mailbox::default(), DecodeError::Invalid("mailbox name"));
}

/// RFC 6154 §2, RFC 8457 §4.
#[test]
fn special_uses_have_names() {
    for bits in 0..=u8::MAX {
        assert_round_trip::<Vec<String>, _>(&SpecialUse(bits));
    }
    assert_eq!(SpecialUse::from_wire(vec!["\\sent".to_owned()]), Ok(SpecialUse::SENT));
    assert_eq!(SpecialUse::from_wire(vec!["Sent".to_owned()]), Err(DecodeError::Unknown("special use")));
}

#[test]
fn debug_output_redacts_secrets() {
    let secret: proto::Secret = SecretChange::password("hunter2").to_wire();
    assert!(!format!("{secret:?}").contains("hunter2"));
}
