//! Evaluates tests of the message (RFC 5228 §5, RFC 5173, RFC 5703 §4).

use std::borrow::Cow;

use mail_message::PartKind;
use mail_message::entity::{FieldAddress, HeaderField, header_fields};

use super::matching::Matching;
use super::{Halt, Run};
use crate::extension::Extensions;
use crate::mail::{Field, Mail};
use crate::program::{
    AddressPart, AddressTest, BodyTest, BodyTransform, ContentPart, FieldIndex, HeaderTest, Scope, Test,
    TestKind, Text,
};

/// A header field of the message as it is now, or of one of its parts.
#[derive(Clone, Copy)]
pub(super) enum AnyField<'s> {
    OfMessage(&'s Mail<'s>, &'s Field),
    OfPart(HeaderField<'s>),
}

impl<'s> AnyField<'s> {
    pub fn text(self) -> Cow<'s, str> {
        match self {
            Self::OfMessage(mail, field) => Cow::Borrowed(mail.text(field)),
            Self::OfPart(field) => Cow::Owned(field.text()),
        }
    }

    fn addresses(self) -> Cow<'s, [FieldAddress]> {
        match self {
            Self::OfMessage(mail, field) => Cow::Borrowed(mail.addresses(field)),
            Self::OfPart(field) => Cow::Owned(field.addresses()),
        }
    }

    pub fn parsed(self) -> Option<HeaderField<'s>> {
        match self {
            Self::OfMessage(mail, field) => header_fields(mail.raw(field)).next(),
            Self::OfPart(field) => Some(field),
        }
    }
}

impl Run<'_, '_> {
    pub(super) fn test(&mut self, test: &Test) -> Result<bool, Halt> {
        self.frame.at = test.span.start;
        self.budget.step(1)?;
        self.check_enabled(test.needs)?;
        let step = self.trace(&test.span);
        let result = self.test_kind(&test.what)?;
        self.trace_result(step, result);
        Ok(result)
    }

    fn test_kind(&mut self, test_kind: &TestKind) -> Result<bool, Halt> {
        match test_kind {
            TestKind::Constant(value) => Ok(*value),
            TestKind::Not(test) => Ok(!self.test(test)?),
            TestKind::All(tests) => {
                for test in tests {
                    if !self.test(test)? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            TestKind::Any(tests) => {
                for test in tests {
                    if self.test(test)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            TestKind::Unsupported(message) => Err(message.as_str().into()),
            TestKind::Ihave(found) => {
                self.frame.extensions = self.frame.extensions.and(found.unwrap_or(Extensions::NONE));
                Ok(found.is_some())
            }
            TestKind::Header(test) => self.header(test),
            TestKind::Address(test) => self.address(test),
            TestKind::Envelope(test) => self.envelope(test),
            TestKind::Exists { names, scope } => self.exists(names, *scope),
            TestKind::Size { over, limit } => {
                let size = u64::try_from(self.size()?).unwrap_or(u64::MAX);
                Ok(if *over { size > *limit } else { size < *limit })
            }
            TestKind::Body(test) => self.body(test),
            TestKind::Date(test) => self.date(test),
            TestKind::Texts { sources, matcher } => {
                let mut matching = self.matching(matcher)?;
                for source in sources {
                    let value = self.value(source)?;
                    // RFC 5229 §5: the empty string is not counted.
                    if value.is_empty() && matching.is_counted() {
                        continue;
                    }
                    if matching.offer(&value, &self.budget)? {
                        break;
                    }
                }
                self.matched(matching)
            }
            TestKind::HasFlag { variables, matcher } => self.has_flag(variables, matcher),
            TestKind::Duplicate(test) => self.duplicate(test),
            TestKind::ExternalTest(test_kind) => self.external_test(test_kind),
        }
    }

    /// Returns the current part (RFC 5703 §3).
    pub(super) fn part(&self) -> usize {
        let loops = self.loops.get(self.frame.loops..).unwrap_or_default();
        loops.last().map_or(self.frame.root, |current| current.part)
    }

    /// Returns the parts whose headers a test looks at.
    fn parts_in(&self, scope: Scope) -> std::ops::Range<usize> {
        match scope {
            Scope::Message => self.frame.root..self.frame.root + 1,
            Scope::Part => self.part()..self.part() + 1,
            Scope::Parts => self.part()..self.mail.next_part(self.part()),
        }
    }

    /// Returns the fields with these names, or only the one selected by `:index` (RFC 5260 §6).
    pub(super) fn fields<'s>(
        &'s self,
        part: usize,
        names: &[Cow<'_, [u8]>],
        field_index: Option<FieldIndex>,
    ) -> Result<Vec<AnyField<'s>>, Halt> {
        let mut found = Vec::new();
        self.budget.charge_scan(64 + 4 * names.len() * self.mail.fields().len())?;
        if part == 0 {
            for name in names {
                let fields = self.mail.fields().filter(|field| self.mail.is_named(field, name));
                found.extend(fields.map(|field| AnyField::OfMessage(&self.mail, field)));
            }
        } else if let Some(part) = self.mail.part(part) {
            self.budget.charge_scan(names.len() * part.header().len())?;
            for name in names.iter().filter(|name| !name.is_empty()) {
                let fields =
                    header_fields(part.header()).filter(|field| field.name().eq_ignore_ascii_case(name));
                found.extend(fields.map(AnyField::OfPart));
            }
        }
        Ok(match field_index {
            Some(field_index) => {
                field_index.among(found.len()).and_then(|at| found.get(at)).copied().into_iter().collect()
            }
            None => found,
        })
    }

    fn header(&mut self, test: &HeaderTest) -> Result<bool, Halt> {
        let mut matching = self.matching(&test.matcher)?;
        let names = self.values(&test.names)?;
        let parameters = match &test.of_content {
            Some(ContentPart::Parameters(names)) => self.texts(names)?,
            _ => Vec::new(),
        };
        'parts: for part in self.parts_in(test.scope) {
            for field in self.fields(part, &names, test.field_index)? {
                let is_found = match &test.of_content {
                    None => matching.offer(field.text().as_bytes(), &self.budget)?,
                    Some(of_content) => self.content(field, of_content, &parameters, &mut matching)?,
                };
                if is_found {
                    break 'parts;
                }
            }
        }
        self.matched(matching)
    }

    /// Matches a component of Content-Type or Content-Disposition (RFC 5703 §4.1).
    fn content(
        &self,
        field: AnyField<'_>,
        of_content: &ContentPart,
        parameters: &[String],
        matching: &mut Matching<'_>,
    ) -> Result<bool, Halt> {
        let field = field.parsed();
        self.budget.charge_scan(field.map_or(0, |field| field.raw().len()))?;
        let content = field.and_then(|field| field.content());
        let value = match (of_content, &content) {
            (ContentPart::Parameters(_), content) => {
                let found = content.iter().flat_map(|content| &content.parameters);
                let wanted = |name: &str| parameters.iter().any(|wanted| wanted.eq_ignore_ascii_case(name));
                for (_, value) in found.filter(|(name, _)| wanted(name)) {
                    if matching.offer(value.as_bytes(), &self.budget)? {
                        return Ok(true);
                    }
                }
                return Ok(false);
            }
            // Only parsable fields are counted.
            (_, None) if matching.is_counted() => return Ok(false),
            (_, None) => String::new(),
            (ContentPart::Type, Some(content)) => content.main.clone(),
            (ContentPart::Subtype, Some(content)) => content.sub.clone(),
            (ContentPart::ContentType, Some(content)) if content.sub.is_empty() => content.main.clone(),
            (ContentPart::ContentType, Some(content)) => format!("{}/{}", content.main, content.sub),
        };
        matching.offer(value.as_bytes(), &self.budget)
    }

    fn address(&mut self, test: &AddressTest) -> Result<bool, Halt> {
        let mut matching = self.matching(&test.matcher)?;
        let names = self.values(&test.names)?;
        'parts: for part in self.parts_in(test.scope) {
            for field in self.fields(part, &names, test.field_index)? {
                let addresses = field.addresses();
                self.budget.charge_scan(16 * addresses.len())?;
                let mut valid = addresses
                    .iter()
                    .filter(|address| !address.local.is_empty() && !address.domain.is_empty())
                    .peekable();
                // As in Dovecot, a field without a valid address is compared as a whole.
                if valid.peek().is_none() && matches!(test.part, AddressPart::All) {
                    let raw = field.parsed().map(|field| field.as_raw()).unwrap_or_default();
                    self.budget.charge_scan(raw.len())?;
                    if matching.offer(raw.replace(['\r', '\n'], "").trim().as_bytes(), &self.budget)? {
                        break 'parts;
                    }
                }
                for address in valid {
                    let value = self.address_part(address, test.part);
                    if let Some(value) = value
                        && matching.offer(value.as_bytes(), &self.budget)?
                    {
                        break 'parts;
                    }
                }
            }
        }
        self.matched(matching)
    }

    /// Returns a part of an address, or `None` if it has no such part (RFC 5228 §2.7.4, RFC 5233 §4).
    pub(super) fn address_part<'a>(
        &self,
        address: &'a FieldAddress,
        part: AddressPart,
    ) -> Option<Cow<'a, str>> {
        let is_whole = !address.domain.is_empty();
        match part {
            AddressPart::All if is_whole => Some(format!("{}@{}", address.local, address.domain).into()),
            AddressPart::All => Some(address.local.as_str().into()),
            _ if !is_whole => None,
            AddressPart::Local => Some(address.local.as_str().into()),
            AddressPart::Domain => Some(address.domain.as_str().into()),
            AddressPart::User => Some(self.context.split_detail(&address.local).0.into()),
            AddressPart::Detail => self.context.split_detail(&address.local).1.map(Into::into),
        }
    }

    /// All fields must exist (RFC 5228 §5.5); with `:anychild`, in any of the parts.
    fn exists(&mut self, names: &[Text], scope: Scope) -> Result<bool, Halt> {
        for name in self.values(names)? {
            let mut is_found = false;
            for part in self.parts_in(scope) {
                is_found = is_found || !self.fields(part, std::slice::from_ref(&name), None)?.is_empty();
            }
            if !is_found {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn size(&self) -> Result<usize, Halt> {
        let part = Some(self.frame.root).filter(|root| *root > 0).and_then(|root| self.mail.part(root));
        Ok(match (part, self.edited()?) {
            (Some(part), _) => part.header().len() + part.body().len(),
            (None, Some(edited)) => edited.len(),
            (None, None) => self.message.len(),
        })
    }

    fn body(&mut self, test: &BodyTest) -> Result<bool, Halt> {
        let mut matching = self.matching(&test.matcher)?.without_captures();
        let root = self.frame.root;
        let raw = match root {
            0 => self.mail.raw_body(),
            _ => self.mail.part(root).map(|part| part.body()),
        };
        let Some(raw) = raw else {
            // A header-only message matches nothing, not even the empty string (RFC 5173 §4).
            return Ok(false);
        };
        match &test.transform {
            BodyTransform::Raw => {
                matching.offer(raw, &self.budget)?;
            }
            BodyTransform::Text => {
                for part_index in root..self.mail.next_part(root) {
                    let is_text = self
                        .mail
                        .part(part_index)
                        .is_some_and(|part| part.kind() == PartKind::Leaf && part.is_of(b"text"));
                    if is_text
                        && matching.offer(self.mail.part_text(part_index, true).as_bytes(), &self.budget)?
                    {
                        break;
                    }
                }
            }
            BodyTransform::Content(types) => {
                let types = self.values(types)?;
                self.body_content(&types, &mut matching)?;
            }
        }
        self.matched(matching)
    }

    /// Offers the parts that have one of these types (RFC 5173 §5.2).
    fn body_content(&self, types: &[Cow<'_, [u8]>], matching: &mut Matching<'_>) -> Result<(), Halt> {
        let root = self.frame.root;
        for part_index in root..self.mail.next_part(root) {
            self.budget.step(1)?;
            let Some(part) = self.mail.part(part_index) else {
                continue;
            };
            if !types.iter().any(|wanted| part.is_of(wanted)) {
                continue;
            }
            let is_found = match part.kind() {
                PartKind::Leaf => {
                    matching.offer(self.mail.part_text(part_index, false).as_bytes(), &self.budget)?
                }
                PartKind::Message => {
                    let inside = self.mail.part(part_index + 1).map(|inside| inside.header());
                    matching.offer(inside.unwrap_or_default(), &self.budget)?
                }
                PartKind::Multipart => {
                    let [before, behind] = self.mail.preamble_and_epilogue(part_index);
                    matching.offer(before, &self.budget)? || matching.offer(behind, &self.budget)?
                }
            };
            if is_found {
                break;
            }
        }
        Ok(())
    }
}
