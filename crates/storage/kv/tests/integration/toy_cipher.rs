//! An insecure cipher that, like a real one, does not preserve the order of texts.

use std::hash::{DefaultHasher, Hasher};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use kv::{Ciphers, KEY_TEXT_OVERHEAD_BYTES, RowCipher, TableId};

pub struct ToyCiphers;

struct ToyCipher(u64);

/// Keys that start with 1 are text to the end; those that start with 255 have two bytes of text.
pub fn text_in(key: &[u8]) -> Option<Range<usize>> {
    match key.first()? {
        1 => Some(1..usize::MAX),
        255 => Some(1..3),
        _ => None,
    }
}

impl Ciphers for ToyCiphers {
    fn cipher(&self, table: TableId) -> Arc<dyn RowCipher> {
        Arc::new(ToyCipher(table.get()))
    }
}

impl ToyCipher {
    fn tag(&self, parts: &[&[u8]]) -> [u8; 8] {
        let mut hasher = DefaultHasher::new();
        hasher.write_u64(self.0);
        parts.iter().for_each(|part| hasher.write(part));
        hasher.finish().to_be_bytes()
    }
}

fn scrambled(bytes: &[u8]) -> impl Iterator<Item = u8> {
    bytes.iter().map(|byte| byte ^ 0x5a)
}

impl RowCipher for ToyCipher {
    fn seal(&self, key: &[u8], value: &[u8]) -> Bytes {
        self.tag(&[key, value]).into_iter().chain(scrambled(value)).collect()
    }

    fn open(&self, key: &[u8], sealed: &[u8]) -> Option<Bytes> {
        let (tag, value) = sealed.split_first_chunk::<8>()?;
        let value: Bytes = scrambled(value).collect();
        (self.tag(&[key, &value]) == *tag).then_some(value)
    }

    fn encrypt_key_text(&self, text: &[u8]) -> Vec<u8> {
        let tag = self.tag(&[text]);
        let tag = tag.into_iter().cycle().take(KEY_TEXT_OVERHEAD_BYTES);
        tag.chain(scrambled(text)).collect()
    }

    fn decrypt_key_text(&self, hidden: &[u8]) -> Option<Vec<u8>> {
        let (tag, text) = hidden.split_at_checked(KEY_TEXT_OVERHEAD_BYTES)?;
        let text: Vec<u8> = scrambled(text).collect();
        tag.starts_with(&self.tag(&[&text])).then_some(text)
    }
}
