//! Blobs: messages, uploads, and the decoded parts of either (RFC 8620 §6).
//!
//! No ID shows the storage's name of a stored message, which is the same in every account.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{self, FuturesUnordered, try_unfold};
use futures::{StreamExt, TryStreamExt};
use mail_message::{PartKind, Span, Summary, SummaryRef, TransferDecoder, TransferEncoding};
use mailstore::emails::{Email, Selection};
use mailstore::message::EmailId;
use mailstore::ports::{BoxStream, StoredBlob, store_content};
use mailstore::query::ContentRange;
use mailstore::{BlobId, Rejection, StoreError};
use tokio::time::timeout;

use crate::error::MethodError;
use crate::ids;
use crate::login::{Session, User};
use crate::memory::Reservation;
use crate::sharing::{PATIENCE, silent_owner};

/// The bytes of an upload's ID: the storage's name, its size, its time, and a MAC of those.
const UPLOAD_FIELDS_BYTES: usize = 32 + 4 + 8;
const UPLOAD_ID_BYTES: usize = UPLOAD_FIELDS_BYTES + 16;
/// Maximum number of messages that enclose a part.
const NESTING_MAX: usize = 16;
const GONE: StoreError = StoreError::Rejected(Rejection::NoSuchMessage);

pub(crate) type Pieces = BoxStream<Result<Bytes, StoreError>>;

/// The ID of a blob.
#[derive(Clone)]
pub(crate) struct BlobName {
    root: Root,
    /// The index of a part of the root, then of one of the message that this part is, and so on.
    parts: Vec<usize>,
}

#[derive(Clone, Copy)]
enum Root {
    Email(EmailId),
    Upload([u8; UPLOAD_ID_BYTES]),
    /// The ID of a Sieve script, and a hash of its content.
    Script([u8; 16]),
}

impl BlobName {
    pub(crate) fn of_email(id: EmailId) -> Self {
        let root = Root::Email(id);
        let parts = Vec::new();
        Self { root, parts }
    }

    pub(crate) fn of_script(id: u64, content: &[u8]) -> Self {
        Self { root: Root::Script(script_version(id, content)), parts: Vec::new() }
    }

    /// Returns the Email that is or contains the blob.
    pub(crate) fn email(&self) -> Option<EmailId> {
        match self.root {
            Root::Email(id) => Some(id),
            Root::Upload(_) | Root::Script(_) => None,
        }
    }

    /// Returns the size that the ID claims for the upload that is or contains the blob.
    pub(crate) fn upload_size(&self) -> Option<u32> {
        match &self.root {
            Root::Email(_) | Root::Script(_) => None,
            Root::Upload(id) => Some(upload_in(id).size),
        }
    }

    pub(crate) fn part(&self, index: usize) -> Self {
        let parts = [&self.parts[..], &[index]].concat();
        Self { root: self.root, parts }
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut pieces = text.split('-');
        let root = pieces.next()?;
        let email = ids::parse_hex("B", root).map(EmailId).map(Root::Email);
        let name = Self {
            root: email
                .or_else(|| ids::parse_hex("U", root).map(Root::Upload))
                .or_else(|| ids::parse_hex("V", root).map(Root::Script))?,
            parts: pieces.take(NESTING_MAX).map(|index| index.parse().ok()).collect::<Option<_>>()?,
        };
        (name.to_string() == text).then_some(name)
    }
}

impl fmt::Display for BlobName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&match self.root {
            Root::Email(id) => ids::hex("B", &id.0),
            Root::Upload(id) => ids::hex("U", &id),
            Root::Script(id) => ids::hex("V", &id),
        })?;
        self.parts.iter().try_for_each(|index| write!(formatter, "-{index}"))
    }
}

/// A blob that is being read.
pub(crate) struct Blob {
    /// The blob's size, unless that is only known at its end.
    pub(crate) size: Option<u64>,
    /// The blob's maximum size.
    bytes_max: usize,
    pub(crate) pieces: Pieces,
}

impl Blob {
    fn exact(size: usize, pieces: Pieces) -> Self {
        Self { size: Some(size as u64), bytes_max: size, pieces }
    }

    /// Reads the whole blob. The result holds the memory that it takes.
    pub(crate) async fn read(mut self, memory: &Reservation) -> Result<Bytes, MethodError> {
        let reserved = memory.sibling(self.bytes_max)?;
        let mut data = Vec::with_capacity(self.bytes_max);
        while let Some(piece) = self.pieces.try_next().await? {
            data.extend_from_slice(&piece);
        }
        Ok(reserved.attach(data))
    }

    fn decoded(self, encoding: TransferEncoding) -> Self {
        if matches!(encoding, TransferEncoding::Identity | TransferEncoding::Unknown) {
            return self;
        }
        let pieces = try_unfold(
            (self.pieces, Some(TransferDecoder::new(encoding))),
            |(mut pieces, decoder)| async move {
                let (Some(mut decoder), mut decoded) = (decoder, Vec::new()) else {
                    return Ok(None);
                };
                let Some(piece) = pieces.try_next().await? else {
                    decoder.finish(&mut decoded);
                    return Ok(Some((decoded.into(), (pieces, None))));
                };
                decoder.push(&piece, &mut decoded);
                Ok(Some((decoded.into(), (pieces, Some(decoder)))))
            },
        );
        Self { size: None, bytes_max: self.bytes_max, pieces: pieces.boxed() }
    }
}

/// Removes the byte order mark that editors add, which would become part of the first field's name.
pub(crate) fn without_bom(message: &Bytes) -> Bytes {
    message.slice_ref(message.strip_prefix("\u{feff}".as_bytes()).unwrap_or(message))
}

impl User {
    /// Opens a blob; `None` if the account has no such blob.
    pub(crate) async fn open_blob(
        &self,
        name: &BlobName,
        memory: &Reservation,
    ) -> Result<Option<Blob>, MethodError> {
        let (opened, rest) = match (name.root, name.parts.split_first()) {
            (Root::Email(id), Some((part, rest))) => (self.find_email(id, Some(*part)).await?, rest),
            (Root::Email(id), None) => (self.find_email(id, None).await?, &[][..]),
            (Root::Script(_), _) if self.is_guest() => return Ok(None),
            (Root::Script(version), _) => (self.open_script(version).await?, &name.parts[..]),
            (Root::Upload(id), _) => (self.at_home().open_upload(&id).await?, &name.parts[..]),
        };
        let Some(mut blob) = opened else { return Ok(None) };
        for index in rest {
            let message = without_bom(&blob.read(memory).await?);
            let summary = Summary::of(&message).ok();
            let Some((body, encoding)) = summary.and_then(|summary| leaf(&summary.view(), *index)) else {
                return Ok(None);
            };
            let body = message.slice_ref(body.of(&message));
            blob = Blob::exact(body.len(), stream::iter([Ok(body)]).boxed()).decoded(encoding);
        }
        Ok(Some(blob))
    }

    /// Reads a blob into memory; `None` if the account has no such blob.
    pub(crate) async fn read_blob(
        &self,
        id: &str,
        memory: &Reservation,
    ) -> Result<Option<Bytes>, MethodError> {
        let Some(name) = BlobName::parse(id) else {
            return Ok(None);
        };
        let read = || async {
            match Box::pin(self.open_blob(&name, memory)).await? {
                Some(blob) => blob.read(memory).await.map(Some),
                None => Ok(None),
            }
        };
        match read().await {
            Err(error) if error == MethodError::REMOVED => read().await,
            outcome => outcome,
        }
    }

    /// The user's own account also has the blobs of the Emails that are shared with them. Bulwark asks for them there, also for a forward.
    async fn find_email(&self, id: EmailId, part: Option<usize>) -> Result<Option<Blob>, MethodError> {
        let own = self.open_email(id, part).await?;
        if own.is_some() || self.is_guest() {
            return Ok(own);
        }
        let owners = Box::pin(self.owners()).await?;
        let asked = owners.found.iter().map(|owner| async move {
            let guest = self.in_account(owner.account);
            let opened = timeout(PATIENCE, guest.open_email(id, part)).await;
            opened.unwrap_or_else(|_| Err(silent_owner()))
        });
        let mut asked: FuturesUnordered<_> = asked.into_iter().collect();
        // The blob is absent only if every owner has said so.
        let mut failure = owners.is_partial.then(silent_owner);
        while let Some(opened) = asked.next().await {
            match opened {
                Ok(Some(blob)) => return Ok(Some(blob)),
                Err(error) if !error.is_no_account() => failure = Some(error),
                Ok(None) | Err(_) => {}
            }
        }
        failure.map_or(Ok(None), Err)
    }

    /// A draft that has just been destroyed still has its parts, which a client may attach to its successor.
    async fn open_email(&self, id: EmailId, part: Option<usize>) -> Result<Option<Blob>, MethodError> {
        let selection = Selection {
            emails: vec![id],
            has_summaries: part.is_some(),
            includes_removed: true,
            ..Selection::default()
        };
        let Some(email) = self.snapshot(selection).await?.emails.pop() else {
            return Ok(None);
        };
        let found = match part {
            Some(index) => SummaryRef::parse(&email.summary).ok().and_then(|summary| leaf(&summary, index)),
            None => Some((Span::new(0, email.size), TransferEncoding::Identity)),
        };
        let Some((body, encoding)) = found else {
            return Ok(None);
        };
        let chunks = self.content(&email, &[body]).await?;
        Ok(Some(
            Blob::exact(body.len() as usize, chunks.map_ok(|(_, bytes)| bytes).boxed()).decoded(encoding),
        ))
    }

    /// Returns ranges of a message in pieces, each with the index of its range.
    pub(crate) async fn content(
        &self,
        email: &Email,
        spans: &[Span],
    ) -> Result<BoxStream<Result<(usize, Bytes), StoreError>>, StoreError> {
        let copy = email.copies.first().ok_or(GONE)?;
        let mail = &self.service.parts.mail;
        let range = |span: &Span| ContentRange { uid: copy.uid, offset: span.start(), length: span.len() };
        let chunks = self.call("content", |caller| async move {
            mail.content(&caller, copy.mailbox, spans.iter().map(range).collect()).await
        });
        // The stream keeps the session, and with it its token, alive.
        let session = Arc::clone(&self.session);
        let pieces = chunks.await?.map(move |chunk| {
            session.check_open()?;
            let chunk = chunk?;
            (!chunk.missing).then_some((chunk.range as usize, chunk.bytes)).ok_or(GONE)
        });
        Ok(pieces.boxed())
    }

    async fn open_script(&self, version: [u8; 16]) -> Result<Option<Blob>, MethodError> {
        let scripts = self.scripts().await?;
        let id = u64::from_be_bytes(std::array::from_fn(|index| version[index]));
        let list = scripts.list().await?;
        let Some(name) = list.with_id(id) else {
            return Ok(None);
        };
        let content = scripts.content(name).await?;
        Ok((script_version(id, &content) == version)
            .then(|| Blob::exact(content.len(), stream::iter([Ok(content)]).boxed())))
    }

    async fn open_upload(&self, id: &[u8; UPLOAD_ID_BYTES]) -> Result<Option<Blob>, MethodError> {
        let upload = upload_in(id);
        let time = i64::from_be_bytes(std::array::from_fn(|index| id[36 + index]));
        let age_max = self.service.options.upload_age_max.as_secs().cast_signed();
        // Hashes are compared in constant time.
        let is_authentic =
            blake3::hash(&upload_id(&self.profile().await?.upload_key, upload, time)) == blake3::hash(id);
        if !is_authentic || self.service.now().saturating_sub(time) > age_max {
            return Ok(None);
        }
        let session: Arc<Session> = Arc::clone(&self.session);
        let emails = Arc::clone(&self.service.parts.emails);
        let pieces = try_unfold(0, move |offset: u32| {
            let session = Arc::clone(&session);
            let emails = Arc::clone(&emails);
            async move {
                if offset >= upload.size {
                    return Ok(None);
                }
                session.check_open()?;
                let emails = &emails;
                let piece = session
                    .storage
                    .call(
                        "read_upload",
                        |caller| async move { emails.read_upload(&caller, upload, offset).await },
                    )
                    .await?;
                let length = u32::try_from(piece.len())
                    .ok()
                    .filter(|length| *length > 0)
                    .ok_or(StoreError::ContentUnavailable)?;
                Ok(Some((piece, offset.saturating_add(length))))
            }
        });
        let mut pieces = pieces.boxed();
        let first = match pieces.try_next().await {
            Err(StoreError::Rejected(Rejection::ContentLost)) => return Ok(None),
            first => first?,
        };
        let pieces = stream::iter(first.map(Ok)).chain(pieces);
        Ok(Some(Blob::exact(upload.size as usize, pieces.boxed())))
    }

    /// Makes content durable on a majority. It is collected unless a message comes to reference it.
    pub(crate) async fn store(&self, content: Bytes) -> Result<StoredBlob, StoreError> {
        let mail = &self.service.parts.mail;
        let content = &content;
        self.call("upload", |caller| async move {
            store_content(mail.upload(&caller, content.len() as u64).await?, content.clone()).await
        })
        .await
    }

    /// Returns the ID of an upload, which only this account can use.
    pub(crate) fn name_upload(&self, key: &[u8], upload: StoredBlob) -> BlobName {
        let root = Root::Upload(upload_id(key, upload, self.service.now()));
        let parts = Vec::new();
        BlobName { root, parts }
    }
}

fn script_version(id: u64, content: &[u8]) -> [u8; 16] {
    let mut version = [0; 16];
    version[..8].copy_from_slice(&id.to_be_bytes());
    version[8..].copy_from_slice(&blake3::hash(content).as_bytes()[..8]);
    version
}

fn upload_in(id: &[u8; UPLOAD_ID_BYTES]) -> StoredBlob {
    StoredBlob {
        blob: BlobId(std::array::from_fn(|index| id[index])),
        size: u32::from_be_bytes(std::array::from_fn(|index| id[32 + index])),
    }
}

fn upload_id(key: &[u8], upload: StoredBlob, time: i64) -> [u8; UPLOAD_ID_BYTES] {
    let fields = [&upload.blob.0[..], &upload.size.to_be_bytes(), &time.to_be_bytes()].concat();
    let mac = blake3::keyed_hash(blake3::hash(key).as_bytes(), &fields);
    std::array::from_fn(|index| {
        fields.get(index).copied().unwrap_or_else(|| mac.as_bytes()[index - UPLOAD_FIELDS_BYTES])
    })
}

/// Returns the body of a part that is not a multipart.
fn leaf(summary: &SummaryRef<'_>, index: usize) -> Option<(Span, TransferEncoding)> {
    let part = summary
        .parts()
        .get(index)
        .filter(|part| part.kind() != PartKind::Multipart || part.is_undivided(index))?;
    Some((part.body(), part.encoding()))
}
