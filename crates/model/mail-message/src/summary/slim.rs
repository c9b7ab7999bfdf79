//! Slim summaries, which have only the header fields that clients list, sort and thread by.
//!
//! Fields that no client lists, such as ARC's, can be most of a header, and so of a summary. A slim summary has no [header](SummaryRef::header), like that of
//! a message whose header is too long. So code that wants another field reads it from the message, and never misses one.

use std::borrow::Cow;

use super::layout::{FLAG_HEADER_INLINE, FLAG_LISTING_FIELDS, Head, SLOTS, Slot, write};
use super::view::SummaryRef;
use crate::header::field::fields;
use crate::limits::HEADER_INLINE_BYTES_MAX;

/// The fields of the envelope and of JMAP's properties, and those that mail clients fetch for a list of messages. A field that a message
/// lacks takes no space. `Received` is large, but Thunderbird fetches it.
///
/// Stored pages and proxies of other versions rely on this list. A longer one needs a new page version, and a new field in requests.
const LISTING_FIELDS: [&str; 69] = [
    "from",
    "to",
    "subject",
    "date",
    "cc",
    "bcc",
    "sender",
    "reply-to",
    "message-id",
    "in-reply-to",
    "references",
    "authentication-results",
    "auto-submitted",
    "autocrypt",
    "autocrypt-setup-message",
    "chat-is-post-message",
    "chat-version",
    "content-description",
    "content-disposition",
    "content-language",
    "content-location",
    "content-md5",
    "content-transfer-encoding",
    "content-type",
    "delivered-to",
    "disposition-notification-to",
    "followup-to",
    "importance",
    "lines",
    "list-archive",
    "list-help",
    "list-id",
    "list-owner",
    "list-post",
    "list-subscribe",
    "list-unsubscribe",
    "mail-followup-to",
    "mail-reply-to",
    "newsgroups",
    "priority",
    "received",
    "resent-bcc",
    "resent-cc",
    "resent-date",
    "resent-from",
    "resent-subject",
    "resent-to",
    "return-path",
    "secure-join",
    "x-bogosity",
    "x-confirm-reading-to",
    "x-dkim-authentication-results",
    "x-draft-info",
    "x-k9mail-identity",
    "x-label",
    "x-microsoft-original-message-id",
    "x-msmail-priority",
    "x-original-to",
    "x-priority",
    "x-spam-flag",
    "x-spam-info",
    "x-spam-status",
    "x-spamd-result",
    "x-tuid",
    "x-uniform-type-identifier",
    "x-universally-unique-identifier",
    "x-virus",
    "x-virus-scanned",
    "x-virus-status",
];

/// Returns whether slim summaries keep the header fields of this name, in any case.
pub fn is_listing_field(name: &[u8]) -> bool {
    LISTING_FIELDS.iter().any(|field| name.eq_ignore_ascii_case(field.as_bytes()))
}

impl SummaryRef<'_> {
    /// Returns the stored form of the slim summary, given the message's header block. If its
    /// [listing fields](Self::listing_fields) exceed [`HEADER_INLINE_BYTES_MAX`], it has none.
    pub fn slim(&self, header: &[u8]) -> Vec<u8> {
        let mut kept = Vec::new();
        for field in fields(header).filter(|field| is_listing_field(field.name)) {
            kept.extend_from_slice(field.raw);
        }
        // A line ending would change the value of a field that the end of the message has cut short.
        if kept.last().is_none_or(|last| *last == b'\n') {
            kept.extend_from_slice(b"\r\n");
        }
        let mut flags = self.head.flags & !(FLAG_HEADER_INLINE | FLAG_LISTING_FIELDS);
        if kept.len() <= HEADER_INLINE_BYTES_MAX {
            flags |= FLAG_LISTING_FIELDS;
        } else {
            kept.clear();
        }
        let sections: [Cow<'_, [u8]>; SLOTS] = std::array::from_fn(|at| {
            Cow::Borrowed(if at == Slot::Header as usize { kept.as_slice() } else { self.slot_at(at) })
        });
        write(Head { flags, ..self.head }, &sections)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{FieldSelection, Summary, filter_fields};

    fn slim_of(message: &[u8]) -> Summary {
        let whole = Summary::of(message).unwrap();
        Summary::decode(whole.view().slim(message)).unwrap()
    }

    #[test]
    fn slim_summary_has_the_listing_fields_and_everything_else_but_no_header() {
        let long = format!("X-Long: {}\r\nTo: a@b\r\n\r\ntext", "x".repeat(HEADER_INLINE_BYTES_MAX));
        for message in [
            "Received: x\r\nFROM : a@b\r\nDKIM-Signature: y\r\n z\r\nTo: c@d,\r\n e@f\r\nto: g@h\r\n\r\nCc: text",
            " From: folded\nno colon\nSubject: bare\n\ntext",
            "X-Spam: x\r\nSubject: cut short\r",
            "X-Spam: x\r\n\r\n",
            "",
            long.as_str(),
        ] {
            let message = message.as_bytes();
            let whole = Summary::of(message).unwrap();
            let slim = slim_of(message);
            let listing = slim.view().listing_fields().unwrap();
            assert_eq!(slim.view().header(), None);
            assert_eq!(filter_fields(listing, FieldSelection::NotListed, &LISTING_FIELDS), b"\r\n");
            assert_eq!(
                filter_fields(listing, FieldSelection::Listed, &LISTING_FIELDS),
                filter_fields(message, FieldSelection::Listed, &LISTING_FIELDS)
            );
            for at in (0..SLOTS).filter(|at| *at != Slot::Header as usize) {
                assert_eq!(slim.view().slot_at(at), whole.view().slot_at(at));
            }
        }
    }

    #[test]
    fn overlong_listing_fields_are_left_out() {
        let message = format!("Subject: {}\r\n\r\n", "x".repeat(HEADER_INLINE_BYTES_MAX));
        assert_eq!(slim_of(message.as_bytes()).view().listing_fields(), None);
    }
}
