//! Archives of an account whose storage fails in several ways.

use async_trait::async_trait;
use bytes::Bytes;
use mailstore::outgoing::OutgoingNumber;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tokio::sync::mpsc;

use super::*;
use crate::{Archive, ArchiveScope};

const STALL_MAX: Duration = Duration::from_mins(5);

/// Returns one piece of one message for each call.
struct Faulty {
    storage: Arc<dyn Export>,
    piece_bytes: usize,
    /// The first listing, if it is outdated.
    listing: Mutex<Option<Vec<ExportItem>>>,
    /// The errors of the next reads, last first.
    errors: Mutex<Vec<Option<StoreError>>>,
    /// The UID of a message that has no content from this offset on.
    rotten: Option<(u32, u32)>,
}

#[async_trait]
impl Export for Faulty {
    async fn export_messages(
        &self,
        account: &AccountSelector,
        query: ExportQuery,
    ) -> Result<Vec<ExportedMessage>, StoreError> {
        let error = self.errors.lock().pop().flatten();
        error.map_or(Ok(()), Err)?;
        let offset = query.content_offset.unwrap_or_default();
        let mut batch = self.storage.export_messages(account, query).await?;
        batch.truncate(1);
        for exported in &mut batch {
            let is_rotten = self
                .rotten
                .is_some_and(|(uid, from)| exported.message.uid == Uid::new(uid) && offset >= from);
            exported.message.content.truncate(if is_rotten { 0 } else { self.piece_bytes });
        }
        Ok(batch)
    }

    async fn export_items(&self, account: &AccountSelector) -> Result<Vec<ExportItem>, StoreError> {
        let outdated = self.listing.lock().take();
        match outdated {
            Some(items) => Ok(items),
            None => self.storage.export_items(account).await,
        }
    }

    async fn export_queued(
        &self,
        account: &AccountSelector,
        number: OutgoingNumber,
        offset: u32,
    ) -> Result<Bytes, StoreError> {
        self.storage.export_queued(account, number, offset).await
    }
}

/// The files of an archive, in their order.
struct Files(Vec<(String, String)>);

impl Files {
    /// Also verifies all checksums.
    fn of(bytes: &[u8]) -> Self {
        let archive = rawzip::ZipArchive::from_slice(bytes).expect("a ZIP file");
        let mut entries = archive.entries();
        let mut files = Vec::new();
        while let Some(entry) = entries.next_entry().expect("an entry") {
            if !entry.is_dir() {
                let data = archive.get_entry(entry.wayfinder()).expect("a file").data();
                assert_eq!(rawzip::crc32(data), entry.crc32());
                let path = String::from_utf8(entry.file_path().as_bytes().to_vec()).expect("UTF-8");
                files.push((path, String::from_utf8(data.to_vec()).expect("text")));
            }
        }
        let sums = files.pop().expect("a last file");
        let lines: Vec<_> = files
            .iter()
            .map(|(path, text)| format!("{}  {path}\n", hex::encode(Sha256::digest(text))))
            .collect();
        assert_eq!(sums, ("SHA256SUMS".to_owned(), lines.concat()));
        Self(files)
    }

    fn get(&self, wanted: &str) -> Option<&str> {
        self.0.iter().find(|(path, _)| path == wanted).map(|(_, text)| text.as_str())
    }

    fn description(&self) -> Value {
        serde_json::from_str(self.get("account.json").expect("a description")).expect("JSON")
    }

    /// Returns the paths of the messages without their dates.
    fn messages(&self) -> Vec<String> {
        let paths = self.0.iter().filter_map(|(path, _)| path.strip_suffix(".eml")?.rsplit_once('/'));
        paths.map(|(directory, name)| format!("{directory}/{}", &name["2000-01-01 ".len()..])).collect()
    }
}

impl Fixture {
    fn faulty(&self) -> Faulty {
        Faulty {
            storage: Arc::new(self.world.router()),
            piece_bytes: 20,
            listing: Mutex::default(),
            errors: Mutex::default(),
            rotten: None,
        }
    }

    async fn archive(&self, storage: impl Export + 'static, scope: ArchiveScope) -> Archive {
        let info = self.account.storage.account_show(&self.account.selector).await.expect("an account");
        Archive::new(Arc::new(storage), &info.account, scope, jiff::Timestamp::UNIX_EPOCH)
    }

    async fn stream(
        &self,
        storage: impl Export + 'static,
        scope: ArchiveScope,
    ) -> (Result<Report, ImportError>, Vec<u8>) {
        let (chunks, mut receiver) = mpsc::channel::<Bytes>(1);
        let received = async {
            let mut bytes = Vec::new();
            while let Some(chunk) = receiver.recv().await {
                bytes.extend_from_slice(&chunk);
            }
            bytes
        };
        let streamed = self.archive(storage, scope).await.stream(chunks, STALL_MAX);
        let (streamed, bytes) = tokio::join!(streamed, received);
        (streamed.map(|streamed| streamed.report), bytes)
    }

    /// Appends more than one batch.
    async fn fill(&mut self) {
        for number in 1..=270 {
            self.append(&format!("{number}\r\nX: {}", "x".repeat(4000))).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn archive_has_each_message_unchanged_and_deleted_ones_only_if_it_is_complete() {
    let mut fixture = Fixture::start().await;
    fixture.append("gone").await;
    fixture.append("=?utf-8?q?=C3=89t=C3=A9?=").await;
    fixture.flag(2, "Holiday").await;
    fixture.flag(1, "\\Deleted").await;
    fixture.create("Reçus/aux", &["a: b"]).await;

    let (report, bytes) = fixture.stream(fixture.world.router(), ArchiveScope::Mail).await;
    assert_eq!(counts(&report.expect("streamed")), [2, 0, 0]);
    let files = Files::of(&bytes);
    assert_eq!(files.messages(), ["Mail/INBOX/Été (2)", "Mail/Reçus/_aux/a_ b (1)"]);
    let description = files.description();
    let [first, second] = [0, 1].map(|position| &description["messages"][position]);
    assert_eq!((&first["uid"], &first["flags"]), (&json!(2), &json!(["Holiday"])));
    assert_eq!(second["mailbox"], "Reçus/aux");
    assert_eq!(files.get(second["file"].as_str().expect("a path")), Some(text("a: b").as_str()));
    assert!(description.get("deleted").is_none() && description.get("rights").is_none());

    let (_, bytes) = fixture.stream(fixture.world.router(), ArchiveScope::Complete).await;
    let files = Files::of(&bytes);
    let deleted = files.description()["deleted"][0].take();
    assert_eq!(files.get(deleted["file"].as_str().expect("a path")), Some(text("gone").as_str()));
    assert_eq!(files.messages().len(), 3);
}

#[tokio::test(start_paused = true)]
async fn outage_is_waited_out_and_a_lost_message_is_named() {
    let mut fixture = Fixture::start().await;
    for subject in ["one", "two", "three"] {
        fixture.append(subject).await;
    }
    for offset in [0, 20] {
        let errors = Mutex::new(vec![Some(StoreError::unavailable("no leader")); 60]);
        let storage = Faulty { errors, rotten: Some((2, offset)), ..fixture.faulty() };
        let (report, bytes) = fixture.stream(storage, ArchiveScope::Mail).await;
        assert_eq!(listed(&report.expect("streamed").findings), ["failed INBOX UID 2"]);
        let files = Files::of(&bytes);
        assert_eq!(files.messages(), ["Mail/INBOX/one (1)", "Mail/INBOX/three (3)"]);
        assert_eq!(files.0[1].1, text("three"));
        assert!(files.get("INCOMPLETE.txt").expect("a warning").contains("INBOX UID 2"));
        assert_eq!(files.description()["complete"], false);
    }
}

#[tokio::test(start_paused = true)]
async fn moved_mail_is_followed_and_deleted_mail_is_not_missed() {
    let mut fixture = Fixture::start().await;
    fixture.create("Moved", &["moved"]).await;
    fixture.create("Deleted", &["deleted"]).await;
    let listing = Mutex::new(Some(fixture.items().await));
    fixture.move_all("Moved", "INBOX").await;
    fixture.delete("Moved").await;
    fixture.delete("Deleted").await;
    let (report, bytes) = fixture.stream(Faulty { listing, ..fixture.faulty() }, ArchiveScope::Mail).await;
    assert_eq!(counts(&report.expect("streamed")), [1, 0, 0]);
    assert_eq!(Files::of(&bytes).messages(), ["Mail/INBOX/moved (1)"]);
}

#[tokio::test(start_paused = true)]
async fn only_a_stream_that_reaches_its_end_can_be_opened() {
    let mut fixture = Fixture::start().await;
    fixture.fill().await;
    let (_, bytes) = fixture.stream(fixture.world.router(), ArchiveScope::Mail).await;
    let expected: Vec<_> = (1..=270).map(|number| format!("Mail/INBOX/{number} ({number})")).collect();
    assert_eq!(Files::of(&bytes).messages(), expected);

    let mut errors = vec![Some(StoreError::Unauthorized)];
    errors.resize(30, None);
    let (report, bytes) = fixture
        .stream(
            Faulty { errors: Mutex::new(errors), piece_bytes: usize::MAX, ..fixture.faulty() },
            ArchiveScope::Mail,
        )
        .await;
    assert!(matches!(report, Err(ImportError::Store(StoreError::Unauthorized))), "{report:?}");
    assert!(!bytes.is_empty() && rawzip::ZipArchive::from_slice(&bytes).is_err());

    let (chunks, _stalled) = mpsc::channel(1);
    let archive = fixture.archive(fixture.world.router(), ArchiveScope::Mail).await;
    let streamed = archive.stream(chunks, STALL_MAX).await;
    assert!(matches!(streamed, Err(ImportError::Timeout(STALL_MAX))), "{streamed:?}");
}
