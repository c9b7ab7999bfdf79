//! Round trips of the export service.

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::annotation::EntryName;
use mailstore::message::EmailId;
use mailstore::name::MailboxName;
use mailstore::outgoing::OutgoingNumber;
use mailstore::ports::{
    AccountSelector, Export, ExportItem, ExportQuery, ExportedMessage, ExportedQueueEntry,
    ImportedAnnotation, ImportedGrant, NodeAdmin,
};
use mailstore::query::TreeEntry;
use mailstore::rights::Rights;
use mailstore::script::ScriptName;
use mailstore::time::Timestamp;
use mailstore::{AccountId, MailboxId, StoreError, Uid, UidSet};

use super::imports::message;
use super::recorder::{Recorder, demo};
use super::{DEMO, Fixture, assert_round_trip};
use crate::NodeClient;
use crate::generated::node::{EncodedRequest, EncodedResponse};
use crate::status::{status, store_error};

fn exported() -> Vec<ExportedMessage> {
    vec![ExportedMessage {
        message: message(7, vec![0, 200]),
        size: 9,
        is_imported: true,
        email_id: Some(EmailId([1; 12])),
    }]
}

fn query() -> ExportQuery {
    ExportQuery { mailbox: MailboxId(3), uids: UidSet::range(Uid::MIN, Uid::MAX), content_offset: Some(2) }
}

fn items() -> Vec<ExportItem> {
    let script = ScriptName::parse("rules").expect("a name");
    let entry = TreeEntry { name: MailboxName::inbox(), mailbox: None, subscribed: true };
    vec![
        ExportItem::Mailbox(entry),
        ExportItem::Messages(MailboxId(3), vec![(Uid::MIN, EmailId([1; 12]))]),
        ExportItem::Deleted(Some(MailboxName::inbox()), vec![(Uid::MAX, EmailId([2; 12]))]),
        ExportItem::Queued(ExportedQueueEntry {
            number: OutgoingNumber(4),
            sender: "ann@example.org".to_owned(),
            recipients: vec!["ben@example.net".to_owned()],
            created: Some(Timestamp(5)),
            scheduled: Some(Timestamp(6)),
            size: 7,
            received: Some(Timestamp(8)),
            email_id: Some(EmailId([3; 12])),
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

/// This server has no route for the calls between nodes, and answers with a bare `UNIMPLEMENTED`.
#[tokio::test]
async fn leader_without_the_calls_is_an_error_and_not_an_empty_account() {
    let served = Fixture::start();
    let leader = NodeClient::new(&served.dialer);
    let account = AccountId([7; 16]);
    let errors = [
        leader.exported_items(account).await.expect_err("no listing"),
        leader.exported_queued(account, OutgoingNumber(4), 0).await.expect_err("no content"),
    ];
    for error in errors {
        // The node that the command has called passes the error on.
        let relayed = store_error(&status(&error));
        assert!(!relayed.is_retryable(), "{relayed}");
        assert!(relayed.to_string().contains("older version"), "{relayed}");
    }
    drop(leader);
    served.finish().await;
}

#[test]
fn inter_node_encoding_round_trips() {
    assert_round_trip::<EncodedRequest, _>(&(AccountId([7; 16]), query()));
    assert_round_trip::<EncodedResponse, _>(&exported());
    items().iter().for_each(assert_round_trip::<EncodedResponse, _>);
}
