//! An engine wrapper that encrypts rows at rest.
//!
//! Values are encrypted whole; in keys, only the part that holds user text is. The rest of a key stays in plaintext, so
//! that the engine can find and order rows by it. Rows that differ only in that text are adjacent but in arbitrary
//! order, and are sorted when a range is read.

mod codec;
mod rows;

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::engine::{Engine, ShardCount, ShardId, ShardReport, ShardState, Table, TableId, View};
use crate::range::{Direction, KeyRange, Rows};
use crate::{Batch, KvError, LossCause};
use codec::KeyCodec;

/// Number of bytes that encryption adds to the text in a key.
pub const KEY_TEXT_OVERHEAD_BYTES: usize = 16;

/// Returns the range of a key that holds user text. The start must be determined by the preceding bytes, and so must
/// the end, unless it is `usize::MAX` for the rest of the key. The key may be truncated inside the text.
pub type KeyTextLocator = fn(&[u8]) -> Option<Range<usize>>;

/// Provides a cipher for each table.
pub trait Ciphers: Send + Sync + 'static {
    /// Returns the cipher of a table.
    fn cipher(&self, table: TableId) -> Arc<dyn RowCipher>;
}

/// Encrypts the rows of one table.
pub trait RowCipher: Send + Sync {
    /// Encrypts the value of a key.
    fn seal(&self, key: &[u8], value: &[u8]) -> Bytes;

    /// Decrypts the value of a key; `None` if authentication fails.
    fn open(&self, key: &[u8], sealed: &[u8]) -> Option<Bytes>;

    /// Deterministically encrypts the text in a key, which grows by [`KEY_TEXT_OVERHEAD_BYTES`].
    fn encrypt_key_text(&self, text: &[u8]) -> Vec<u8>;

    /// Decrypts the text in a key; `None` if authentication fails.
    fn decrypt_key_text(&self, ciphertext: &[u8]) -> Option<Vec<u8>>;
}

/// Encrypts the rows of another engine. A shard is lost if one of its rows cannot be decrypted.
pub struct EncryptedEngine {
    inner: Arc<dyn Engine>,
    ciphers: Arc<dyn Ciphers>,
    text_in: KeyTextLocator,
    lost: Arc<Lost>,
}

impl EncryptedEngine {
    /// Wraps `engine`, which must hold only rows encrypted with these ciphers.
    pub fn new(engine: Arc<dyn Engine>, ciphers: Arc<dyn Ciphers>, text_in: KeyTextLocator) -> Self {
        Self { inner: engine, ciphers, text_in, lost: Arc::default() }
    }
}

impl Engine for EncryptedEngine {
    fn shard_count(&self) -> ShardCount {
        self.inner.shard_count()
    }

    fn table(&self, id: TableId) -> Arc<dyn Table> {
        Arc::new(EncryptedTable {
            inner: self.inner.table(id),
            codec: KeyCodec::new(self.ciphers.cipher(id), self.text_in),
            lost: Arc::clone(&self.lost),
        })
    }

    fn report(&self, shard: ShardId) -> Result<ShardReport, KvError> {
        let report = self.inner.report(shard)?;
        Ok(match self.lost.check(shard) {
            Err(KvError::ShardLost { cause, .. }) => ShardReport { state: ShardState::Lost(cause), ..report },
            Ok(()) | Err(_) => report,
        })
    }

    fn wipe_shard(&self, shard: ShardId) -> Result<(), KvError> {
        self.inner.wipe_shard(shard)?;
        self.lost.shards.lock().remove(&shard);
        Ok(())
    }

    fn close(&self) -> Result<(), KvError> {
        self.inner.close()
    }
}

/// Shards with rows that cannot be decrypted.
#[derive(Default)]
struct Lost {
    shards: Mutex<HashMap<ShardId, LossCause>>,
}

impl Lost {
    fn check(&self, shard: ShardId) -> Result<(), KvError> {
        match self.shards.lock().get(&shard).cloned() {
            None => Ok(()),
            Some(cause) => Err(KvError::ShardLost { shard, cause }),
        }
    }

    fn lose(&self, shard: ShardId) -> KvError {
        let cause = LossCause::Failed("a row cannot be decrypted".to_owned());
        self.shards.lock().insert(shard, cause.clone());
        KvError::ShardLost { shard, cause }
    }
}

struct EncryptedTable {
    inner: Arc<dyn Table>,
    codec: KeyCodec,
    lost: Arc<Lost>,
}

impl EncryptedTable {
    fn value(&self, key: &[u8], sealed: Option<Bytes>) -> Result<Option<Bytes>, KvError> {
        let Some(sealed) = sealed else {
            return Ok(None);
        };
        let value = self.codec.cipher.open(key, &sealed);
        value.map(Some).ok_or_else(|| self.lost.lose(self.shard()))
    }

    /// Returns the encrypted batch for the underlying engine.
    fn sealed(&self, batch: &Batch) -> Result<Batch, KvError> {
        let mut sealed = Batch::of_checked();
        for prefix in batch.cleared() {
            match self.codec.stored_prefix(prefix) {
                Some(stored) => sealed.delete_prefix(stored),
                // The prefix ends inside a text, which the underlying engine cannot match.
                None => {
                    for row in self.range(&KeyRange::prefix(prefix), Direction::Forward)? {
                        sealed.delete(self.codec.stored_key(&row?.key));
                    }
                }
            }
        }
        for (key, value) in batch.changes(&KeyRange::all(), Direction::Forward) {
            let stored = self.codec.stored_key(key);
            match value {
                Some(value) => sealed.put(stored, self.codec.cipher.seal(key, value)),
                None => sealed.delete(stored),
            }
        }
        Ok(sealed)
    }
}

impl Table for EncryptedTable {
    fn shard(&self) -> ShardId {
        self.inner.shard()
    }

    fn apply_batch(&self, batch: &Batch) -> Result<(), KvError> {
        self.lost.check(self.shard())?;
        batch.check()?;
        self.inner.apply_batch(&self.sealed(batch)?)
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        self.lost.check(self.shard())?;
        self.value(key, self.inner.get(&self.codec.stored_key(key))?)
    }

    fn range(&self, range: &KeyRange, direction: Direction) -> Result<Rows<'_>, KvError> {
        self.lost.check(self.shard())?;
        self.rows(range, direction, |stored| self.inner.range(stored, direction))
    }

    fn view(&self) -> Result<Box<dyn View + '_>, KvError> {
        self.lost.check(self.shard())?;
        Ok(Box::new(EncryptedView { inner: self.inner.view()?, table: self }))
    }

    fn checkpoint(&self) -> Result<(), KvError> {
        self.inner.checkpoint()
    }

    fn wipe(&self) -> Result<(), KvError> {
        self.inner.wipe()
    }
}

struct EncryptedView<'a> {
    inner: Box<dyn View + 'a>,
    table: &'a EncryptedTable,
}

impl View for EncryptedView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, KvError> {
        let sealed = self.inner.get(&self.table.codec.stored_key(key))?;
        self.table.value(key, sealed)
    }

    fn range(&self, range: &KeyRange, direction: Direction) -> Result<Rows<'_>, KvError> {
        self.table.rows(range, direction, |stored| self.inner.range(stored, direction))
    }
}
