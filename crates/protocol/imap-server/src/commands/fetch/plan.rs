//! Derives what a FETCH needs from its items (RFC 3501 §6.4.5).

use std::num::NonZeroU32;

use imap_wire::types::{FetchItem, Partial, Section, SectionText};
use mail_message::{FieldSelection, Section as Part, is_listing_field};
use mailstore::query::MessageParts;

/// Maximum number of slices of decoded parts per command. Each may require reading the part from its start.
const DECODED_SLICES_MAX: usize = 16;

/// A FETCH's items, grouped by cost. Each item is sent once, however often it was requested.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Plan {
    /// The client has enabled IMAP4rev2, in which some messages have more parts.
    pub(crate) rev2: bool,
    pub(crate) uid: bool,
    pub(crate) flags: bool,
    pub(crate) modseq: bool,
    pub(crate) internal_date: bool,
    pub(crate) size: bool,
    pub(crate) email_id: bool,
    pub(crate) thread_id: bool,
    pub(crate) save_date: bool,
    pub(crate) preview: Option<Preview>,
    pub(crate) envelope: bool,
    pub(crate) body: bool,
    pub(crate) body_structure: bool,
    /// Sections in the client's order.
    pub(crate) sections: Vec<SectionItem>,
    /// Whether some section sets `\Seen`.
    pub(crate) sets_seen: bool,
}

/// How much a preview may cost (RFC 8970 §4.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Preview {
    /// `LAZY`: NIL is an acceptable response.
    IfAvailable,
    Always,
}

/// A requested section of the message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SectionItem {
    pub(crate) label: Label,
    pub(crate) path: Vec<u32>,
    pub(crate) part: Part,
    pub(crate) fields: Option<Fields>,
    pub(crate) partial: Option<Partial>,
}

/// The name of a section in the response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Label {
    /// `BODY[1.TEXT]<0>`: the origin octet is echoed, the length is not (RFC 3501 §7.4.2).
    Section(Section, Option<u64>),
    Rfc822,
    Rfc822Header,
    Rfc822Text,
    /// `BINARY[1]<0>` (RFC 3516 §4.3)
    Binary(Vec<NonZeroU32>, Option<u64>),
    /// `BINARY.SIZE[1]` (RFC 3516 §4.3)
    BinarySize(Vec<NonZeroU32>),
}

/// Header fields requested by name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fields {
    pub(crate) selection: FieldSelection,
    pub(crate) names: Vec<Vec<u8>>,
}

impl Plan {
    pub(crate) fn new(items: &[FetchItem]) -> Self {
        let mut plan = Self::default();
        for item in items {
            plan.add(item);
        }
        plan
    }

    /// Returns whether flags or MODSEQs are needed.
    pub(crate) fn needs_view(&self) -> bool {
        self.flags || self.modseq || self.sets_seen
    }

    /// Returns whether the summary is needed. Whole messages can be read without it.
    pub(crate) fn needs_summary(&self) -> bool {
        self.fails_without_summary() || self.preview.is_some()
    }

    /// Returns what to request with the records of the messages.
    pub(crate) fn message_parts(&self) -> MessageParts {
        MessageParts {
            summary: self.needs_summary(),
            permit: !self.sections.is_empty(),
            uidl: false,
            accepts_slim: !self.sections.iter().any(SectionItem::needs_whole_header),
        }
    }

    /// Returns whether a message without a summary cannot be sent.
    pub(crate) fn fails_without_summary(&self) -> bool {
        let in_parts = self.sections.iter().any(|section| !section.is_whole());
        let preview = self.preview == Some(Preview::Always);
        self.envelope || self.body || self.body_structure || in_parts || preview || self.thread_id
    }

    /// Returns whether the only section is the text of the message, without its header.
    pub(crate) fn is_text_only(&self) -> bool {
        matches!(&self.sections[..], [item] if item.path.is_empty() && item.part == Part::Text && item.partial.is_none())
    }

    /// Returns whether the command requests too many slices of decoded parts.
    pub(crate) fn has_too_many_slices(&self) -> bool {
        let is_slice = |item: &&SectionItem| matches!(item.label, Label::Binary(_, Some(_)));
        self.sections.iter().filter(is_slice).count() > DECODED_SLICES_MAX
    }

    /// Returns whether anything is needed beyond the view.
    pub(crate) fn needs_record(&self) -> bool {
        let has_sections = !self.sections.is_empty();
        let in_record = self.internal_date || self.size || self.email_id || self.save_date;
        in_record || has_sections || self.needs_summary()
    }

    fn add(&mut self, item: &FetchItem) {
        match item {
            FetchItem::Uid => self.uid = true,
            FetchItem::Flags => self.flags = true,
            FetchItem::InternalDate => self.internal_date = true,
            FetchItem::Rfc822Size => self.size = true,
            FetchItem::Envelope => self.envelope = true,
            FetchItem::BodyWithoutExtensions => self.body = true,
            FetchItem::BodyStructure => self.body_structure = true,
            FetchItem::Rfc822 => self.add_named(Label::Rfc822, Part::Whole, true),
            FetchItem::Rfc822Header => self.add_named(Label::Rfc822Header, Part::Header, false),
            FetchItem::Rfc822Text => self.add_named(Label::Rfc822Text, Part::Text, true),
            FetchItem::Body { peek, section, partial } => {
                self.sets_seen |= !peek;
                self.add_section(SectionItem::new(section, *partial));
            }
            FetchItem::Binary { peek, part, partial } => {
                self.sets_seen |= !peek;
                let origin = partial.map(|partial| partial.origin);
                self.add_section(SectionItem::decoded(Label::Binary(part.clone(), origin), part, *partial));
            }
            FetchItem::BinarySize { part } => {
                self.add_section(SectionItem::decoded(Label::BinarySize(part.clone()), part, None));
            }
            FetchItem::ModSeq => self.modseq = true,
            FetchItem::EmailId => self.email_id = true,
            FetchItem::ThreadId => self.thread_id = true,
            FetchItem::SaveDate => self.save_date = true,
            FetchItem::Preview { lazy: false } => self.preview = Some(Preview::Always),
            FetchItem::Preview { lazy: true } => {
                self.preview.get_or_insert(Preview::IfAvailable);
            }
        }
    }

    fn add_named(&mut self, label: Label, part: Part, sets_seen: bool) {
        self.sets_seen |= sets_seen;
        self.add_section(SectionItem { label, path: Vec::new(), part, fields: None, partial: None });
    }

    fn add_section(&mut self, section: SectionItem) {
        if !self.sections.contains(&section) {
            self.sections.push(section);
        }
    }
}

impl SectionItem {
    /// Returns whether the section is, or selects from, the message's own header, and may include a field that slim summaries lack.
    pub(crate) fn needs_whole_header(&self) -> bool {
        let has_only_listing_fields = self.fields.as_ref().is_some_and(|fields| {
            fields.selection == FieldSelection::Listed
                && fields.names.iter().all(|name| is_listing_field(name))
        });
        self.path.is_empty() && self.part == Part::Header && !has_only_listing_fields
    }

    fn new(section: &Section, partial: Option<Partial>) -> Self {
        let (part, fields) = match &section.text {
            None => (Part::Whole, None),
            Some(SectionText::Header) => (Part::Header, None),
            Some(SectionText::Text) => (Part::Text, None),
            Some(SectionText::Mime) => (Part::Mime, None),
            Some(SectionText::HeaderFields(names)) => {
                (Part::Header, Some(Fields::new(FieldSelection::Listed, names)))
            }
            Some(SectionText::HeaderFieldsNot(names)) => {
                (Part::Header, Some(Fields::new(FieldSelection::NotListed, names)))
            }
        };
        Self {
            label: Label::Section(section.clone(), partial.map(|partial| partial.origin)),
            path: section.part.iter().map(|number| number.get()).collect(),
            part,
            fields,
            partial,
        }
    }

    /// A part without its transfer encoding, or its size.
    fn decoded(label: Label, part: &[NonZeroU32], partial: Option<Partial>) -> Self {
        Self {
            label,
            path: part.iter().map(|number| number.get()).collect(),
            part: Part::Whole,
            fields: None,
            partial,
        }
    }
}

impl Fields {
    fn new(selection: FieldSelection, names: &[Vec<u8>]) -> Self {
        Self { selection, names: names.to_vec() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn needs_grow_with_the_items() {
        let needs = |items: &[FetchItem]| {
            let plan = Plan::new(items);
            (plan.needs_view(), plan.needs_record(), plan.needs_summary())
        };
        assert_eq!(needs(&[FetchItem::Uid]), (false, false, false));
        assert_eq!(needs(&[FetchItem::Flags]), (true, false, false));
        assert_eq!(needs(&[FetchItem::Rfc822Size]), (false, true, false));
        assert_eq!(needs(&[FetchItem::Envelope]), (false, true, true));
        assert_eq!(needs(&[FetchItem::Rfc822]), (true, true, false));
        assert_eq!(needs(&[FetchItem::Rfc822Text]), (true, true, true));
        assert_eq!(needs(&[FetchItem::Rfc822Header]), (false, true, true));
        assert_eq!(needs(&[FetchItem::ThreadId]), (false, true, true));
        assert_eq!(needs(&[FetchItem::SaveDate]), (false, true, false));
        assert_eq!(needs(&[FetchItem::BinarySize { part: Vec::new() }]), (false, true, false));
    }

    /// RFC 8970 §4.1: a non-lazy request takes precedence.
    #[test]
    fn lazy_preview_tolerates_missing_summary() {
        let preview = |lazy| FetchItem::Preview { lazy };
        let lazy = Plan::new(&[preview(true)]);
        assert!(lazy.needs_summary() && !lazy.fails_without_summary());
        assert!(Plan::new(&[preview(true), preview(false)]).fails_without_summary());
        assert!(Plan::new(&[preview(false), preview(true)]).fails_without_summary());
        assert!(Plan::new(&[preview(true), FetchItem::Envelope]).fails_without_summary());
    }

    #[test]
    fn duplicate_item_is_sent_once() {
        let item = FetchItem::Body { peek: true, section: Section::default(), partial: None };
        let peeked = Plan::new(&[item.clone(), item]);
        assert_eq!(peeked.sections.len(), 1);
        assert!(!peeked.sets_seen);
    }
}
