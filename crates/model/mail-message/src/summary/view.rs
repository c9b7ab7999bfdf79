//! Access to the fields of a stored summary without decoding the others.

use std::borrow::Cow;

use super::layout::{
    FLAG_HEADER_INLINE, FLAG_LISTING_FIELDS, FLAG_REV2, FLAG_SENT_DATE, Head, List, SLOTS, Slot, read,
};
use super::parts::{PartRef, Parts};
use super::rev2::{self, Structure};
use super::section::Section;
use crate::error::Error;
use crate::header::date::SentDate;
use crate::keys::{base_subject, is_reply, sort_key};
use crate::mime::envelope::subject_of;
use crate::span::{Span, index};
use crate::text::casemap::Casemap;

/// A stored summary, borrowed. Every accessor returns stored bytes without copying them.
#[derive(Debug, Clone, Copy)]
pub struct SummaryRef<'a> {
    bytes: &'a [u8],
    pub(super) head: Head,
    ends: [u32; SLOTS + 1],
    /// The IMAP4rev2 structure, if selected and different.
    structure: Option<Structure<'a>>,
}

/// What SORT compares (RFC 5256 §2.2, RFC 5957). Text is folded, in summaries after `i;unicode-casemap` (RFC 5051), so
/// comparing bytes gives that collation's order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SortKeys<'a> {
    /// SUBJECT: the base subject (RFC 5256 §2.1). Also what THREAD=ORDEREDSUBJECT groups by.
    pub base_subject: &'a [u8],
    /// FROM: the first address's mailbox.
    pub from: &'a [u8],
    /// TO: the first address's mailbox.
    pub to: &'a [u8],
    /// CC: the first address's mailbox.
    pub cc: &'a [u8],
    /// DISPLAYFROM (RFC 5957 §3).
    pub display_from: &'a [u8],
    /// DISPLAYTO (RFC 5957 §3).
    pub display_to: &'a [u8],
}

/// What THREAD=REFERENCES links by (RFC 5256 §3): message identifiers without angle brackets, normalised.
#[derive(Debug, Clone, Copy)]
pub struct ThreadKeys<'a> {
    message_id: &'a [u8],
    in_reply_to: &'a [u8],
    references: &'a [u8],
}

impl<'a> ThreadKeys<'a> {
    /// Returns the message's own identifier.
    pub fn message_id(&self) -> Option<&'a [u8]> {
        List(self.message_id).next()
    }

    /// Returns the first identifier of In-Reply-To.
    pub fn in_reply_to(&self) -> Option<&'a [u8]> {
        List(self.in_reply_to).next()
    }

    /// Returns the ancestors, oldest first: those of References or, without any there, the first of
    /// In-Reply-To (RFC 5256 §3, step 1).
    pub fn ancestors(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let source = if self.references.is_empty() { self.in_reply_to } else { self.references };
        List(source)
    }

    /// Like [`ancestors`](Self::ancestors), but only valid identifiers, which have an `@`. Others, such as `<yes>`, would join
    /// unrelated mail. [`first`](Self::first) keeps them, because a THREADID never changes (RFC 8474 §5.2).
    pub fn valid_ancestors(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let valid = |list| List(list).filter(|id| id.contains(&b'@'));
        match valid(self.references).next() {
            Some(_) => valid(self.references),
            None => valid(self.in_reply_to),
        }
    }

    /// Returns the identifier of the thread's root as far as this message shows: its oldest ancestor, or else its own.
    pub fn first(&self) -> Option<&'a [u8]> {
        self.ancestors().next().or_else(|| self.message_id())
    }
}

impl<'a> SummaryRef<'a> {
    /// Parses the section table, in constant time.
    ///
    /// # Errors
    ///
    /// [`Error::OtherVersion`] or [`Error::Damaged`]: the summary must be rebuilt. Only lengths are checked; the store
    /// must protect the bytes with a checksum.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, Error> {
        let (head, ends) = read(bytes)?;
        Ok(Self { bytes, head, ends, structure: None })
    }

    /// Returns the IMAP4rev2 view, in which `message/global` is treated like `message/rfc822` (RFC 9051 §7.5.2).
    #[must_use]
    pub fn in_rev2(self) -> Self {
        let differs = self.head.flags & FLAG_REV2 != 0;
        let structure = differs.then(|| rev2::read(self.slot(Slot::Names)));
        Self { structure: structure.flatten(), ..self }
    }

    /// Returns whether the message needs an IMAP4rev2 structure that the summary lacks, because an earlier version
    /// built it.
    pub fn lacks_rev2(&self) -> bool {
        let global = (b"message".as_slice(), b"global".as_slice());
        let is_global = |part: PartRef<'_>| part.media_type() == global;
        self.head.flags & FLAG_REV2 == 0 && self.parts().iter().any(is_global)
    }

    /// Returns the size of the message in bytes (RFC822.SIZE).
    pub fn size(&self) -> u32 {
        self.section(&[], Section::Whole).map_or(0, Span::len)
    }

    /// Returns ENVELOPE in wire format: `envelope` (RFC 3501 §9).
    pub fn envelope(&self) -> &'a [u8] {
        self.slot(Slot::Envelope)
    }

    /// Returns BODY in wire format: `body` without extension data (RFC 3501 §9).
    pub fn body(&self) -> &'a [u8] {
        self.structure.map_or_else(|| self.slot(Slot::Body), |structure| structure.body)
    }

    /// Returns BODYSTRUCTURE in wire format: `body` (RFC 3501 §9).
    pub fn bodystructure(&self) -> &'a [u8] {
        let structure = self.structure.map(|structure| structure.bodystructure);
        structure.unwrap_or_else(|| self.slot(Slot::BodyStructure))
    }

    /// Returns the message's header block if it is at most
    /// [`crate::limits::HEADER_INLINE_BYTES_MAX`] long and the summary is not [slim](Self::slim); else it is to be read from the message, from
    /// the range of `section(&[], Section::Header)`.
    pub fn header(&self) -> Option<&'a [u8]> {
        (self.head.flags & FLAG_HEADER_INLINE != 0).then(|| self.slot(Slot::Header))
    }

    /// Returns a header block that has at least the message's [listing fields](crate::is_listing_field), unless those are to be
    /// read from the message. It may lack any other field.
    pub fn listing_fields(&self) -> Option<&'a [u8]> {
        (self.head.flags & (FLAG_HEADER_INLINE | FLAG_LISTING_FIELDS) != 0).then(|| self.slot(Slot::Header))
    }

    /// Returns the preview text, plain and on one line (RFC 8970 §3.1); may be empty.
    pub fn preview(&self) -> &'a str {
        std::str::from_utf8(self.slot(Slot::Preview)).unwrap_or_default()
    }

    /// Returns the Date field, if there is a valid one. SORT and THREAD fall back on INTERNALDATE
    /// (RFC 5256 §2.2).
    pub fn sent_date(&self) -> Option<SentDate> {
        (self.head.flags & FLAG_SENT_DATE != 0).then_some(SentDate {
            unix_seconds: self.head.sent_seconds,
            offset_minutes: self.head.zone_minutes,
        })
    }

    /// Returns the sort keys.
    pub fn sort_keys(&self) -> SortKeys<'a> {
        SortKeys {
            base_subject: self.slot(Slot::BaseSubject),
            from: self.slot(Slot::SortFrom),
            to: self.slot(Slot::SortTo),
            cc: self.slot(Slot::SortCc),
            display_from: self.slot(Slot::DisplayFrom),
            display_to: self.slot(Slot::DisplayTo),
        }
    }

    /// Returns the base subject under this comparator (RFC 5255 §4.2), for threading.
    pub(crate) fn base_subject(&self, casemap: Casemap) -> Cow<'a, [u8]> {
        match casemap {
            Casemap::Unicode => self.sort_keys().base_subject.into(),
            Casemap::Ascii => {
                let subject = subject_of(self.envelope()).unwrap_or_default();
                sort_key(casemap, &base_subject(&subject)).into()
            }
        }
    }

    /// Returns whether the subject marks the message as a reply or forward (RFC 5256 §3).
    pub fn is_reply(&self) -> bool {
        subject_of(self.envelope()).is_some_and(|subject| is_reply(&subject))
    }

    /// Returns the thread keys.
    pub fn thread_keys(&self) -> ThreadKeys<'a> {
        ThreadKeys {
            message_id: self.slot(Slot::MessageId),
            in_reply_to: self.slot(Slot::InReplyTo),
            references: self.slot(Slot::References),
        }
    }

    /// Returns all parts.
    pub fn parts(&self) -> Parts<'a> {
        let parts = self.structure.map(|structure| structure.parts);
        parts.unwrap_or_else(|| Parts::new(self.slot(Slot::Parts), self.slot(Slot::Names)))
    }

    /// Returns the part that a part number such as `1.2` names (RFC 3501 §6.4.5).
    pub fn part(&self, path: &[u32]) -> Option<PartRef<'a>> {
        self.parts().part(path)
    }

    /// Returns a section's span, or `None` if it does not exist; FETCH then returns an empty string. HEADER.FIELDS
    /// filters `Section::Header`, and partial fetches use [`Span::partial`].
    pub fn section(&self, path: &[u32], section: Section) -> Option<Span> {
        self.parts().section(path, section)
    }

    fn slot(&self, slot: Slot) -> &'a [u8] {
        self.slot_at(slot as usize)
    }

    pub(super) fn slot_at(&self, at: usize) -> &'a [u8] {
        let bounds = self.ends.get(at).zip(self.ends.get(at + 1));
        bounds.and_then(|(start, end)| self.bytes.get(index(*start)..index(*end))).unwrap_or_default()
    }
}
