//! Reads a queued message for sending, or for inclusion in a DSN.

use account_store::{AccountStore, Owner};
use bytes::Bytes;
use futures::{StreamExt, stream};
use mail_message::entity::{fields_named, header_fields};
use mailstore::StoreError;
use mailstore::outgoing::{DsnReturn, OutgoingMail};
use mailstore::ports::{BoxStream, DeliveryContent, StoredBlob};

use crate::queues::AccountQueue;

/// Size of one read.
const CHUNK_BYTES: u32 = 64 * 1024;
/// Maximum size of a message that a DSN returns in full. Of larger ones it returns the header.
const RETURNED_BYTES_MAX: usize = 48 * 1024;

/// An outgoing message, with its first chunk in memory.
pub(super) struct Original {
    /// Header fields prepended to the content.
    head: Bytes,
    /// The first chunk of the content, which holds the header of all but pathological messages.
    begin: Bytes,
    /// The stored content, if it is longer than the first chunk.
    longer: Option<StoredBlob>,
}

impl Original {
    /// Reads the first chunk of a message.
    ///
    /// # Errors
    /// If no reachable replica has its content.
    pub(super) async fn read(
        store: &AccountStore,
        queue: AccountQueue,
        mail: &OutgoingMail,
    ) -> Result<Self, StoreError> {
        let (begin, longer) = match &mail.content {
            DeliveryContent::Inline(bytes) => (bytes.clone(), None),
            DeliveryContent::Stored(stored) => {
                let begin = store
                    .read_bytes(
                        Owner { group: queue.group, account: queue.account },
                        stored.blob,
                        0,
                        CHUNK_BYTES,
                    )
                    .await?;
                (begin, Some(*stored).filter(|stored| stored.size > CHUNK_BYTES))
            }
        };
        Ok(Self { head: mail.head.clone(), begin: without_return_path(begin), longer })
    }

    /// Returns the size in bytes.
    pub(super) fn size(&self) -> u64 {
        let rest = self.longer.map_or(0, |stored| stored.size - CHUNK_BYTES);
        (self.head.len() + self.begin.len()) as u64 + u64::from(rest)
    }

    /// Returns whether the message needs SMTPUTF8: it arrived with that parameter, as its trace says (RFC 6531 §4.3), and its header
    /// is not ASCII. Many MTAs send the parameter with all mail, and an 8-bit body only needs 8BITMIME.
    pub(super) fn is_international(&self) -> bool {
        let newest = fields_named(&self.begin, "Received").next();
        let is_ascii = match self.begin.windows(4).position(|end| end == b"\r\n\r\n") {
            Some(end) => self.begin.slice(..end).is_ascii(),
            None => self.longer.is_none() && self.begin.is_ascii(),
        };
        newest.is_some_and(|trace| trace.text().contains(" with UTF8")) && !(is_ascii && self.head.is_ascii())
    }

    /// Streams the whole message in chunks.
    pub(super) fn into_stream(
        self,
        store: &AccountStore,
        queue: AccountQueue,
    ) -> BoxStream<Result<Bytes, StoreError>> {
        let begin = stream::iter([Ok(self.head), Ok(self.begin)]);
        let Some(stored) = self.longer else {
            return begin.boxed();
        };
        let store = store.clone();
        let rest = stream::iter((CHUNK_BYTES..stored.size).step_by(CHUNK_BYTES as usize));
        let rest = rest.then(move |offset| {
            let store = store.clone();
            async move {
                store
                    .read_bytes(
                        Owner { group: queue.group, account: queue.account },
                        stored.blob,
                        offset,
                        CHUNK_BYTES,
                    )
                    .await
            }
        });
        begin.chain(rest).boxed()
    }

    /// Returns the part of the message that a DSN includes, and which part that is.
    pub(super) fn returned(&self, wanted: Option<DsnReturn>) -> (DsnReturn, Vec<u8>) {
        let mut bytes = [&*self.head, &*self.begin].concat();
        let is_short = self.longer.is_none() && bytes.len() <= RETURNED_BYTES_MAX;
        if is_short && wanted == Some(DsnReturn::Full) {
            return (DsnReturn::Full, bytes);
        }
        let end = bytes.windows(4).position(|end| end == b"\r\n\r\n");
        bytes.truncate(end.map_or(bytes.len(), |end| end + 2).min(RETURNED_BYTES_MAX));
        (DsnReturn::Headers, bytes)
    }
}

/// Removes the `Return-Path` that local delivery added, which a script may have prepended fields to. Mail in transit
/// carries its sender in the envelope (RFC 5321 §4.4).
fn without_return_path(bytes: Bytes) -> Bytes {
    let mut begin = 0;
    for field in header_fields(&bytes) {
        let end = begin + field.raw().len();
        if field.name().eq_ignore_ascii_case(b"Return-Path") {
            let before = bytes.slice(..begin);
            let behind = bytes.slice(end..);
            return if before.is_empty() { behind } else { [&*before, &*behind].concat().into() };
        }
        begin = end;
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn original(content: &'static str) -> Original {
        Original {
            head: Bytes::from_static(b"Delivered-To: ada@example.org\r\n"),
            begin: without_return_path(Bytes::from(content)),
            longer: None,
        }
    }

    const RECEIVED: &str = "Return-Path: <joe@example.com>\r\nReceived: from mx\r\n\tby host with LMTP id 7;\r\n\tdate\r\n\
                            Received: from pc by mx with UTF8SMTPS\r\nSubject: x\r\n\r\nbody\r\n";

    #[test]
    fn only_return_path_is_removed() {
        let original = original(RECEIVED);
        assert_eq!(original.size(), (RECEIVED.len() - 32 + 31) as u64);
        let (kind, bytes) = original.returned(Some(DsnReturn::Full));
        let (_, kept) = RECEIVED.split_once("\r\n").expect("lines");
        assert_eq!(kind, DsnReturn::Full);
        assert_eq!(String::from_utf8_lossy(&bytes), format!("Delivered-To: ada@example.org\r\n{kept}"));
        let (kind, bytes) = original.returned(None);
        assert_eq!(kind, DsnReturn::Headers);
        assert!(bytes.ends_with(b"\r\nSubject: x\r\n"));
        let changed = "X-Seen: yes\r\nReturn-Path: <joe@example.com>\r\nReturn-Path: <>\r\n\r\n";
        let expected: &[u8] = b"X-Seen: yes\r\nReturn-Path: <>\r\n\r\n";
        assert_eq!(without_return_path(Bytes::from(changed)), expected);
    }

    /// RFC 6531 §4.3: what happened before the last server took the message does not matter.
    #[test]
    fn smtputf8_is_needed_only_for_a_utf8_header_that_arrived_with_it() {
        let check = |protocol: &str, rest: &str, expected: bool| {
            let content = format!(
                "Return-Path: <zoë@example.com>\r\nReceived: from mx\r\n\tby host with {protocol} id 7\r\n{rest}"
            );
            let message = Original { begin: without_return_path(Bytes::from(content)), ..original("") };
            assert_eq!(message.is_international(), expected, "{protocol} {rest}");
        };
        check("UTF8LMTPS", "Subject: é\r\n\r\n", true);
        check("UTF8LMTP", "Subject: é\r\n", true);
        check("UTF8LMTP", "Subject: x\r\n\r\nascii\r\n", false);
        check("UTF8LMTP", "Subject: x\r\n\r\né\r\n", false);
        check("LMTP", "Received: by mx with UTF8SMTPS\r\nSubject: é\r\n\r\n", false);
    }
}
