//! Dates and line endings of imported messages.

use bytes::Bytes;
use mail_message::SentDate;
use mail_message::entity::fields_named;
use mailstore::time::InternalDate;

/// Parses a date in the format of INTERNALDATE or of an mbox separator line.
pub(crate) fn date(text: &[u8]) -> Option<InternalDate> {
    SentDate::parse(text).map(internal)
}

/// Returns the date in a message's Date header.
pub(crate) fn sent(message: &[u8]) -> Option<InternalDate> {
    fields_named(message, "Date").find_map(|field| field.date()).map(internal)
}

fn internal(date: SentDate) -> InternalDate {
    InternalDate { seconds: date.unix_seconds, zone_minutes: date.offset_minutes }
}

/// Converts bare LF line endings, as used in files, to CRLF.
pub(crate) fn with_crlf(message: Vec<u8>) -> Bytes {
    let is_bare = |at: &usize| at.checked_sub(1).and_then(|before| message.get(before)) != Some(&b'\r');
    let bare = || memchr::memchr_iter(b'\n', &message).filter(is_bare);
    let count = bare().count();
    if count == 0 {
        return message.into();
    }
    let mut whole = Vec::with_capacity(message.len() + count);
    let mut taken = 0;
    for at in bare() {
        whole.extend_from_slice(message.get(taken..at).unwrap_or_default());
        whole.push(b'\r');
        taken = at;
    }
    whole.extend_from_slice(message.get(taken..).unwrap_or_default());
    whole.into()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn all_date_formats_parse_alike() {
        let expected = InternalDate { seconds: 1_772_445_600, zone_minutes: 60 };
        assert_eq!(date(b" 2-Mar-2026 11:00:00 +0100"), Some(expected));
        assert_eq!(date(b"Mon Mar  2 11:00:00 2026 +0100"), Some(expected));
        assert_eq!(sent(b"Subject: x\ndate: Mon, 02 Mar 2026 11:00:00 +0100\n\nx"), Some(expected));
        assert_eq!(date(b"yesterday"), None);
    }

    proptest! {
        #[test]
        fn lines_end_with_crlf_and_nothing_else_changes(message in "[a\r\n]{0,40}") {
            let whole = with_crlf(message.clone().into_bytes());
            let expected = message.replace("\r\n", "\n").replace('\n', "\r\n");
            prop_assert_eq!(whole.as_ref(), expected.as_bytes());
        }
    }
}
