//! Round trips of the import service.

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::annotation::EntryName;
use mailstore::flags::{FlagBits, Keyword, NamedFlags, SystemFlag};
use mailstore::import::tracked::{
    ImportOrigin, ImportStatus, ImportStep, OriginRecord, SourceId, TrackedImport, UidMap,
};
use mailstore::import::{ImportReply, ImportedMailbox, Uidl};
use mailstore::mailbox::SpecialUse;
use mailstore::ports::{
    AccountExtras, AccountSelector, Import, ImportedAnnotation, ImportedGrant, MessageWithContent,
};
use mailstore::rights::Rights;
use mailstore::script::ScriptName;
use mailstore::time::{InternalDate, Timestamp};
use mailstore::{BlobId, MailboxId, ModSeq, StoreError, Uid, UidSet, UidValidity};

use super::recorder::{Recorder, address, demo, name};
use super::{DEMO, Fixture, assert_round_trip};
use crate::generated::admin as proto;

fn reply(imported: UidSet) -> ImportReply {
    ImportReply {
        mailbox: MailboxId(3),
        uid_validity: UidValidity::MIN,
        preserves_uids: true,
        uid_next: Uid::new(9),
        imported,
        keywords_dropped: 2,
    }
}

/// Returns a string that identifies the message.
fn described(message: &MessageWithContent) -> String {
    format!("{:?} {}", message.uid, BlobId::of(&message.content))
}

#[async_trait]
impl Import for Recorder {
    async fn import_mailbox(
        &self,
        account: &AccountSelector,
        mailbox: ImportedMailbox,
    ) -> Result<ImportReply, StoreError> {
        self.record(format!("{account:?} {mailbox:?}")).await;
        Ok(reply(UidSet::new()))
    }

    async fn import_messages(
        &self,
        _: &AccountSelector,
        _: MailboxId,
        messages: Vec<MessageWithContent>,
    ) -> Result<ImportReply, StoreError> {
        for message in &messages {
            self.record(described(message)).await;
        }
        Ok(reply(messages.iter().filter_map(|message| message.uid).collect()))
    }

    async fn import_changes(
        &self,
        account: &AccountSelector,
        mailbox: MailboxId,
        flags: Vec<(Uid, NamedFlags)>,
        gone: UidSet,
    ) -> Result<(), StoreError> {
        self.record(format!("{account:?} {mailbox:?} {flags:?} {gone:?}")).await;
        Ok(())
    }

    async fn import_extras(
        &self,
        account: &AccountSelector,
        extras: AccountExtras,
    ) -> Result<(), StoreError> {
        self.record(format!("{account:?} {extras:?}")).await;
        Ok(())
    }

    async fn import_status(
        &self,
        _: &AccountSelector,
        mailbox: Option<MailboxId>,
    ) -> Result<ImportStatus, StoreError> {
        Ok(mailbox.map(status).unwrap_or_default())
    }

    async fn import_step(
        &self,
        account: &AccountSelector,
        import: TrackedImport<MessageWithContent>,
    ) -> Result<ImportReply, StoreError> {
        self.record(format!("{account:?} {import:?}")).await;
        Ok(reply(UidSet::new()))
    }
}

fn origin() -> ImportOrigin {
    ImportOrigin { source: SourceId([7; 16]), mailbox: name("Work"), uid_validity: UidValidity::MIN }
}

fn uid_map() -> UidMap {
    let pairs = [(1, 1), (2, 2), (3, 1030)].into_iter();
    pairs.filter_map(|(source, local)| Uid::new(source).zip(Uid::new(local))).collect()
}

fn status(mailbox: MailboxId) -> ImportStatus {
    ImportStatus {
        has_undelete: false,
        message_bytes_max: Some(9),
        is_in_use: Some(false),
        origins: vec![OriginRecord { mailbox, origin: origin(), uids: uid_map() }],
        untracked: vec![(UidValidity::MIN, uid_map())],
        rights: vec![ImportedGrant {
            mailbox: name("Work"),
            to: None,
            rights: Rights::READ,
            denied: Rights::NONE,
        }],
        annotations: EntryName::parse("/private/comment").into_iter().collect(),
    }
}

fn seen() -> NamedFlags {
    NamedFlags {
        system: FlagBits::system(SystemFlag::Seen),
        keywords: Keyword::new("$Work").into_iter().collect(),
    }
}

pub(super) fn message(uid: u32, bytes: Vec<u8>) -> MessageWithContent {
    MessageWithContent {
        content: bytes.into(),
        flags: seen(),
        internal_date: InternalDate { seconds: -7, zone_minutes: -90 },
        saved: Some(Timestamp(5)),
        uid: Uid::new(uid),
        uidl: Uidl::parse("7.1").map(|uidl| uidl.at(3)),
    }
}

#[test]
fn message_round_trips_with_all_fields() {
    assert_round_trip::<proto::MessageToImport, _>(&message(1, vec![0, 200]));
}

#[tokio::test]
async fn messages_of_any_size_arrive_intact() {
    let served = Fixture::start();
    let large = [vec![1; 1_500_000], vec![2; 1_500_000]].concat();
    let messages = [message(1, vec![1]), message(2, large), message(4, Vec::new())];
    let imported = served.client.import_messages(&demo(), MailboxId(3), messages.to_vec()).await;
    let uids = [1, 2, 4].into_iter().filter_map(Uid::new).collect();
    let expected = ImportReply { keywords_dropped: 6, ..reply(uids) };
    assert_eq!(imported, Ok(expected));
    let mut taken = served.recorder.take().await;
    taken.sort_unstable();
    let mut sent = messages.iter().map(described).collect::<Vec<_>>();
    sent.sort_unstable();
    assert_eq!(taken, sent);
    served.finish().await;
}

#[tokio::test]
async fn mailboxes_changes_and_extras_round_trip() {
    let served = Fixture::start();
    let client = &served.client;
    let mailbox = ImportedMailbox {
        name: name("a/b"),
        special_use: SpecialUse::JUNK,
        subscribed: true,
        uid_validity: Some(UidValidity::MIN),
        uid_next: None,
        highest_modseq: ModSeq(1 << 40),
    };
    let expected = format!("{DEMO} {mailbox:?}");
    let made = client.import_mailbox(&demo(), mailbox).await;
    assert_eq!(made, Ok(reply(UidSet::new())));
    served.assert_called(&expected).await;
    let (flags, gone) = (vec![(Uid::MIN, seen())], UidSet::range(Uid::MIN, Uid::MAX));
    let none: Vec<(Uid, NamedFlags)> = Vec::new();
    let expected = [
        format!("{DEMO} MailboxId(3) {flags:?} {:?}", UidSet::new()),
        format!("{DEMO} MailboxId(3) {none:?} {gone:?}"),
    ];
    let changed = client.import_changes(&demo(), MailboxId(3), flags, gone).await;
    assert_eq!(changed, Ok(()));
    assert_eq!(served.recorder.take().await, expected);
    let extras = AccountExtras {
        subscriptions: vec![name("gone")],
        scripts: vec![(ScriptName::parse("main").expect("a name"), Bytes::from_static(b"keep;"))],
        active_script: ScriptName::parse("main"),
        annotations: vec![ImportedAnnotation {
            mailbox: None,
            entry: EntryName::parse("/private/comment").expect("an entry"),
            value: Bytes::from_static(b"\0"),
        }],
        rights: vec![ImportedGrant {
            mailbox: name("a/b"),
            to: Some(address("ada@example.org")),
            rights: Rights::READ.with(Rights::LOOKUP),
            denied: Rights::NONE,
        }],
    };
    let expected = format!("{DEMO} {extras:?}");
    assert_eq!(client.import_extras(&demo(), extras).await, Ok(()));
    served.assert_called(&expected).await;
    served.finish().await;
}

#[tokio::test]
async fn tracked_steps_and_status_round_trip() {
    let served = Fixture::start();
    let mailbox = MailboxId(3);
    let steps = [
        ImportStep::Messages { mailbox, messages: vec![message(1, vec![b'x'; 9])] },
        ImportStep::Link { mailbox, uids: uid_map() },
        ImportStep::Changes {
            mailbox,
            flags: vec![(Uid::MIN, seen())],
            gone: UidSet::range(Uid::MIN, Uid::MAX),
        },
        ImportStep::Finish { mailbox, uid_next: Uid::new(9), highest_modseq: ModSeq(7) },
        ImportStep::Unlink { mailbox, uids: UidSet::range(Uid::MIN, Uid::MAX) },
        ImportStep::Retire { mailbox },
    ];
    for step in steps {
        let force = matches!(step, ImportStep::Retire { .. });
        let import = TrackedImport { force, ..TrackedImport::new(origin(), step) };
        let expected = format!("{DEMO} {import:?}");
        assert_eq!(served.client.import_step(&demo(), import).await, Ok(reply(UidSet::new())));
        served.assert_called(&expected).await;
    }
    let answer = served.client.import_status(&demo(), Some(mailbox)).await;
    assert_eq!(answer, Ok(status(mailbox)));
}
