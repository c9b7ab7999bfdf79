//! Round trips of the export service.

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::annotation::EntryName;
use mailstore::name::MailboxName;
use mailstore::outgoing::OutgoingNumber;
use mailstore::ports::{
    AccountSelector, Export, ExportItem, ExportQuery, ExportedMessage, ExportedQueueEntry,
    ImportedAnnotation, ImportedGrant,
};
use mailstore::query::TreeEntry;
use mailstore::rights::Rights;
use mailstore::script::ScriptName;
use mailstore::time::Timestamp;
use mailstore::{AccountId, MailboxId, StoreError, Uid, UidSet};

use super::imports::message;
use super::recorder::{Recorder, demo};
use super::{DEMO, Fixture, assert_round_trip};
use crate::generated::node::{EncodedRequest, EncodedResponse};

fn exported() -> Vec<ExportedMessage> {
    vec![ExportedMessage {
        message: message(7, vec![0, 200]),
        size: 9,
        is_imported: true,
    }]
}

fn query() -> ExportQuery {
    ExportQuery {
        mailbox: MailboxId(3),
        uids: UidSet::range(Uid::MIN, Uid::MAX),
        content_offset: Some(2),
    }
}

fn items() -> Vec<ExportItem> {
    let script = ScriptName::parse("rules").expect("a name");
    let entry = TreeEntry {
        name: MailboxName::inbox(),
        mailbox: None,
        subscribed: true,
    };
    vec![
        ExportItem::Mailbox(entry, query().uids),
        ExportItem::Deleted(Some(MailboxName::inbox()), query().uids),
        ExportItem::Queued(ExportedQueueEntry {
            number: OutgoingNumber(4),
            sender: "ann@example.org".to_owned(),
            recipients: vec!["ben@example.net".to_owned()],
            created: Timestamp(5),
            scheduled: Some(Timestamp(6)),
            size: 7,
        }),
        ExportItem::Script(script.clone(), "keep;".into()),
        ExportItem::ActiveScript(script),
        ExportItem::Annotation(ImportedAnnotation {
            mailbox: None,
            entry: EntryName::parse("/private/comment").expect("an entry"),
            value: "mine".into(),
        }),
        ExportItem::Grant(ImportedGrant {
            mailbox: MailboxName::inbox(),
            to: None,
            rights: Rights::parse("lr").expect("rights"),
            denied: Rights::NONE,
        }),
    ]
}

#[async_trait]
impl Export for Recorder {
    async fn export_messages(
        &self,
        account: &AccountSelector,
        query: ExportQuery,
    ) -> Result<Vec<ExportedMessage>, StoreError> {
        self.record(format!("{account:?} {query:?}")).await;
        Ok(exported())
    }

    async fn export_items(&self, account: &AccountSelector) -> Result<Vec<ExportItem>, StoreError> {
        self.record(format!("{account:?}")).await;
        Ok(items())
    }

    async fn export_queued(
        &self,
        account: &AccountSelector,
        number: OutgoingNumber,
        offset: u32,
    ) -> Result<Bytes, StoreError> {
        self.record(format!("{account:?} {} {offset}", number.0)).await;
        Ok("text".into())
    }
}

#[tokio::test]
async fn exported_messages_round_trip() {
    let served = Fixture::start();
    let read = served.client.export_messages(&demo(), query()).await;
    assert_eq!(read, Ok(exported()));
    served.assert_called(&format!("{DEMO} {:?}", query())).await;
    served.finish().await;
}

#[tokio::test]
async fn items_and_queued_mail_round_trip() {
    let served = Fixture::start();
    assert_eq!(served.client.export_items(&demo()).await, Ok(items()));
    served.assert_called(DEMO).await;
    let read = served.client.export_queued(&demo(), OutgoingNumber(4), 2).await;
    assert_eq!(read, Ok("text".into()));
    served.assert_called(&format!("{DEMO} 4 2")).await;
    served.finish().await;
}

#[test]
fn inter_node_encoding_round_trips() {
    assert_round_trip::<EncodedRequest, _>(&(AccountId([7; 16]), query()));
    assert_round_trip::<EncodedResponse, _>(&exported());
    items().iter().for_each(assert_round_trip::<EncodedResponse, _>);
}
