//! Round trips of the Sieve script and outgoing queue calls.

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use mailstore::outgoing::{OutgoingNumber, QueueFilter, QueueRemoval, QueuedMail};
use mailstore::ports::{AccountSelector, BoxStream, ScriptAdministration, ScriptDiagnostic};
use mailstore::script::{Script, ScriptFailure, ScriptList, ScriptName};
use mailstore::time::Timestamp;
use mailstore::{AccountId, Rejection, StoreError};

use super::recorder::{Recorder, address, by_id, demo};
use super::{BY_ID, DEMO, Fixture};

fn script(text: &str) -> ScriptName {
    ScriptName::parse(text).expect("a name")
}

fn scripts() -> ScriptList {
    let failure = ScriptFailure { time: Timestamp(1_700_000_000_007), line: 3, cause: "Ünï".to_owned() };
    ScriptList {
        sizes: [(script("a"), 0), (script("Urlaub"), u32::MAX)].into(),
        active: Some(script("Urlaub")),
        failures: [(script("Urlaub"), failure)].into(),
        ..ScriptList::default()
    }
}

fn diagnostic() -> ScriptDiagnostic {
    ScriptDiagnostic { line: 2, column: 7, message: "There is no command \"kept\".".to_owned() }
}

fn queued() -> QueuedMail {
    QueuedMail {
        account: AccountId([7; 16]),
        address: address("demo@example.org"),
        number: OutgoingNumber(u64::MAX),
        sender: String::new(),
        recipients: vec!["a@example.net".to_owned(), "ü@example.net".to_owned()],
        created: Timestamp(1),
        attempts: 2,
        due: Timestamp(3),
        last_result: Some("450 later".to_owned()),
        is_scheduled: true,
        is_own: true,
    }
}

#[async_trait]
impl ScriptAdministration for Recorder {
    async fn script_list(&self, _: &AccountSelector) -> Result<ScriptList, StoreError> {
        Ok(scripts())
    }

    async fn script_get(&self, account: &AccountSelector, name: &ScriptName) -> Result<Bytes, StoreError> {
        self.record(format!("script {account:?} {name}")).await;
        Ok(Bytes::from_static(b"keep;\n\xff"))
    }

    async fn script_put(
        &self,
        account: &AccountSelector,
        script: Script,
    ) -> Result<Vec<ScriptDiagnostic>, StoreError> {
        let Script { name, content } = script;
        self.record(format!("put {account:?} {name} {content:?}")).await;
        Ok(vec![diagnostic()])
    }

    async fn script_activate(
        &self,
        account: &AccountSelector,
        name: Option<ScriptName>,
    ) -> Result<(), StoreError> {
        self.record(format!("activate {account:?} {name:?}")).await;
        Ok(())
    }

    async fn script_delete(&self, account: &AccountSelector, name: ScriptName) -> Result<(), StoreError> {
        self.record(format!("delete {account:?} {name}")).await;
        Err(Rejection::ScriptActive.into())
    }

    async fn queue_list(
        &self,
        account: Option<&AccountSelector>,
        filter: QueueFilter,
    ) -> Result<BoxStream<Result<QueuedMail, StoreError>>, StoreError> {
        self.record(format!("queue {account:?} {filter:?}")).await;
        let items = [Ok(queued()), Err(StoreError::unavailable("no leader"))];
        Ok(futures::stream::iter(items).boxed())
    }

    async fn queue_retry(&self, account: &AccountSelector, number: OutgoingNumber) -> Result<(), StoreError> {
        self.record(format!("retry {account:?} {number:?}")).await;
        Ok(())
    }

    async fn queue_remove(
        &self,
        account: &AccountSelector,
        number: OutgoingNumber,
        removal: QueueRemoval,
    ) -> Result<(), StoreError> {
        self.record(format!("remove {account:?} {number:?} {removal:?}")).await;
        Ok(())
    }
}

#[tokio::test]
async fn script_calls_round_trip() {
    let served = Fixture::start();
    let client = &served.client;
    assert_eq!(client.script_list(&demo()).await, Ok(scripts()));
    let content = client.script_get(&demo(), &script("a")).await;
    assert_eq!(content.as_deref(), Ok(&b"keep;\n\xff"[..]));
    served.assert_called(&format!("script {DEMO} a")).await;
    let put = Script { name: script("a"), content: Bytes::from_static(b"kept;") };
    assert_eq!(client.script_put(&by_id(), put).await, Ok(vec![diagnostic()]));
    served.assert_called(&format!("put {BY_ID} a b\"kept;\"")).await;
    for name in [None, Some(script("a"))] {
        assert_eq!(client.script_activate(&demo(), name.clone()).await, Ok(()));
        served.assert_called(&format!("activate {DEMO} {name:?}")).await;
    }
    let deleted = client.script_delete(&demo(), script("a")).await;
    assert_eq!(deleted, Err(Rejection::ScriptActive.into()));
    served.assert_called(&format!("delete {DEMO} a")).await;
    served.finish().await;
}

#[tokio::test]
async fn queue_calls_round_trip() {
    let served = Fixture::start();
    let client = &served.client;
    let filter = QueueFilter { number: Some(OutgoingNumber(9)), domain: Some("example.net".to_owned()) };
    for (account, filter) in [(None, QueueFilter::default()), (Some(&demo()), filter)] {
        let expected = format!("queue {account:?} {filter:?}");
        let listed = client.queue_list(account, filter).await.expect("a list");
        let listed: Vec<_> = listed.collect().await;
        assert_eq!(listed[0], Ok(queued()));
        assert!(matches!(listed[1], Err(StoreError::Unavailable(_))));
        served.assert_called(&expected).await;
    }
    let number = OutgoingNumber(9);
    assert_eq!(client.queue_retry(&by_id(), number).await, Ok(()));
    served.assert_called(&format!("retry {BY_ID} {number:?}")).await;
    for (report, discard) in [(false, true), (true, false)] {
        let removal = QueueRemoval { report, discard };
        assert_eq!(client.queue_remove(&demo(), number, removal).await, Ok(()));
        served.assert_called(&format!("remove {DEMO} {number:?} {removal:?}")).await;
    }
    served.finish().await;
}
