//! Ciphers for a node's tables.

use std::sync::Arc;

use bytes::Bytes;
use kv::{Ciphers, KEY_TEXT_OVERHEAD_BYTES, RowCipher, TableId};

use crate::cipher::{Cipher, Key, NONCE_BYTES, TAG_BYTES, derive, random};

const VALUE_CONTEXT: &str = "facteur 2026-12 encryption of values in a table";
const TEXT_CONTEXT: &str = "facteur 2026-12 encryption of texts in keys of a table";

const _: () =
    assert!(KEY_TEXT_OVERHEAD_BYTES == TAG_BYTES, "the overhead of encrypted text in a key must be one tag");

/// Derives separate ciphers for each table from one data key.
pub struct TableCiphers(Key);

struct TableCipher {
    values: Cipher,
    texts: Cipher,
}

impl TableCiphers {
    pub(crate) fn new(data_key: Key) -> Self {
        Self(data_key)
    }
}

impl Ciphers for TableCiphers {
    fn cipher(&self, table: TableId) -> Arc<dyn RowCipher> {
        let number = table.get().to_le_bytes();
        let cipher = |context| Cipher::new(&derive(context, &[self.0.as_slice(), &number]));
        Arc::new(TableCipher { values: cipher(VALUE_CONTEXT), texts: cipher(TEXT_CONTEXT) })
    }
}

impl RowCipher for TableCipher {
    fn seal(&self, key: &[u8], value: &[u8]) -> Bytes {
        let nonce: [u8; NONCE_BYTES] = random();
        let mut sealed = Vec::with_capacity(NONCE_BYTES + value.len() + TAG_BYTES);
        sealed.extend_from_slice(&nonce);
        sealed.extend_from_slice(value);
        let bytes = sealed.get_mut(NONCE_BYTES..).unwrap_or_default();
        let tag = self.values.seal(nonce, key, bytes);
        sealed.extend(tag);
        sealed.into()
    }

    fn open(&self, key: &[u8], sealed: &[u8]) -> Option<Bytes> {
        let (nonce, sealed) = sealed.split_first_chunk()?;
        let mut value = sealed.to_vec();
        let length = self.values.open(*nonce, key, &mut value)?.len();
        value.truncate(length);
        Some(value.into())
    }

    fn encrypt_key_text(&self, text: &[u8]) -> Vec<u8> {
        let mut hidden = Vec::with_capacity(text.len() + TAG_BYTES);
        hidden.extend_from_slice(text);
        let tag = self.texts.seal([0; NONCE_BYTES], &[], &mut hidden);
        hidden.extend(tag);
        hidden
    }

    fn decrypt_key_text(&self, hidden: &[u8]) -> Option<Vec<u8>> {
        let mut text = hidden.to_vec();
        let length = self.texts.open([0; NONCE_BYTES], &[], &mut text)?.len();
        text.truncate(length);
        Some(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ciphertext_is_bound_to_table_and_key() {
        let ciphers = TableCiphers::new(derive("test", &[]));
        let [table, other] = [1, 2].map(|number| ciphers.cipher(TableId::new(number)));
        let sealed = table.seal(b"key", b"value");
        assert_ne!(sealed, table.seal(b"key", b"value"));
        assert_eq!(table.open(b"key", &sealed).as_deref(), Some(&b"value"[..]));
        assert_eq!(table.open(b"yek", &sealed), None);
        assert_eq!(other.open(b"key", &sealed), None);
        let hidden = table.encrypt_key_text(b"Private");
        assert_eq!(hidden, table.encrypt_key_text(b"Private"));
        assert_eq!(hidden.len(), 7 + KEY_TEXT_OVERHEAD_BYTES);
        assert_eq!(table.decrypt_key_text(&hidden).as_deref(), Some(&b"Private"[..]));
        assert_eq!(other.decrypt_key_text(&hidden), None);
        assert_eq!(table.open(b"key", b"short"), None);
    }
}
