//! Parses FETCH responses.

use bytes::Bytes;
use mailstore::Uid;
use mailstore::flags::NamedFlags;
use mailstore::time::{InternalDate, Timestamp};

use crate::flags::parse;
use crate::imap::response::Value;
use crate::message::date;
use crate::source::Alteration;

/// The data items of one FETCH response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Fetched {
    pub(crate) uid: Uid,
    pub(crate) flags: Option<NamedFlags>,
    /// The flags that cannot be stored.
    pub(crate) dropped: Vec<Alteration>,
    pub(crate) internal_date: Option<InternalDate>,
    pub(crate) has_invalid_date: bool,
    pub(crate) saved: Option<Timestamp>,
    pub(crate) size: Option<u64>,
    pub(crate) bytes: Option<Bytes>,
    /// Whether the content was discarded because of its size.
    pub(crate) is_oversized: bool,
    /// X-GM-MSGID
    pub(crate) gmail_id: Option<u64>,
    /// X-GM-LABELS
    pub(crate) gmail_labels: Vec<Bytes>,
}

impl Fetched {
    /// Parses an untagged response. Returns `None` for other responses and for unsolicited flag updates without a UID.
    pub(crate) fn of(values: &[Value]) -> Option<Self> {
        let [_, fetch, Value::List(items)] = values else {
            return None;
        };
        let item =
            |name: &str| items.as_chunks().0.iter().find_map(|[key, value]| key.is(name).then_some(value));
        let bytes = |name: &str| item(name).and_then(Value::bytes);
        if !fetch.is("FETCH") {
            return None;
        }
        let uid = item("UID").and_then(Value::number)?;
        let (flags, dropped) =
            item("FLAGS").map(|flags| parse(flags.items().iter().filter_map(Value::bytes))).unzip();
        let saved = bytes("SAVEDATE").and_then(|text| date(text));
        let labels = item("X-GM-LABELS").map(Value::items).unwrap_or_default();
        Some(Self {
            uid: u32::try_from(uid).ok().and_then(Uid::new)?,
            flags,
            dropped: dropped.unwrap_or_default(),
            internal_date: bytes("INTERNALDATE").and_then(|text| date(text)),
            has_invalid_date: bytes("INTERNALDATE").is_some_and(|text| date(text).is_none()),
            saved: saved.and_then(|date| Some(Timestamp(u64::try_from(date.seconds).ok()? * 1000))),
            size: item("RFC822.SIZE").and_then(Value::number),
            bytes: bytes("BODY[]").cloned(),
            is_oversized: item("BODY[]") == Some(&Value::Oversized),
            gmail_id: item("X-GM-MSGID").and_then(Value::number),
            gmail_labels: labels.iter().filter_map(Value::bytes).cloned().collect(),
        })
    }

    /// Returns whether Gmail shows the message only in "All Mail". Labels such as Starred and Important do not count as
    /// mailboxes.
    pub(crate) fn is_archived(&self) -> bool {
        const VIEWS: [&[u8]; 4] = [b"\\Important", b"\\Starred", b"\\Flagged", b"\\Muted"];
        let is_view = |label: &Bytes| VIEWS.iter().any(|view| view.eq_ignore_ascii_case(label));
        self.gmail_labels.iter().all(is_view)
    }
}
