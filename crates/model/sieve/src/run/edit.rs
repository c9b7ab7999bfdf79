//! Commands that change the message (RFC 5293, RFC 5703).

use super::value::modified;
use super::{Halt, Run};
use crate::compose::edit::Enclosure;
use crate::compose::{self, Body};
use crate::mail::address::mailbox_list;
use crate::mail::{Edited, Field, is_field_name};
use crate::program::{DeleteHeader, Enclose, Modifiers, Replace, Text, Variable};

/// Fields that scripts can neither add nor delete: trace and origin fields (RFC 5293 §6) and the originals saved by
/// `replace` (RFC 5703 §5).
const PROTECTED: [&str; 4] = ["received", "auto-submitted", "original-subject", "original-from"];

impl Run<'_, '_> {
    /// RFC 5293 §4
    pub(super) fn add_header(&mut self, name: &Text, value: &Text, last: bool) -> Result<(), Halt> {
        let name = self.field_name(name)?;
        let value = self.text(value)?;
        if !is_protected(&name) {
            self.budget.edit()?;
            self.mail.add_field(compose::field(&name, &value), last);
        }
        Ok(())
    }

    fn field_name(&self, name: &Text) -> Result<String, Halt> {
        let name = self.text(name)?;
        if is_field_name(name.as_bytes()) {
            Ok(name)
        } else {
            Err(format!("\"{name}\" is not a valid header name.").into())
        }
    }

    /// RFC 5293 §5
    pub(super) fn delete_header(&mut self, delete: &DeleteHeader) -> Result<(), Halt> {
        let name = self.field_name(&delete.name)?;
        if is_protected(&name) {
            return Ok(());
        }
        self.budget.charge_scan(8 * self.mail.fields().len())?;
        let fields: Vec<&Field> = self.mail.named(name.as_bytes()).collect();
        let chosen = match delete.field_index {
            Some(field_index) => field_index.among(fields.len()).map_or(0..0, |at| at..at + 1),
            None => 0..fields.len(),
        };
        let mut is_deleted = vec![false; fields.len()];
        for at in chosen {
            let (Some(field), Some(is_deleted)) = (fields.get(at), is_deleted.get_mut(at)) else {
                continue;
            };
            *is_deleted = match &delete.matcher {
                None => true,
                Some(matcher) => {
                    let mut matching = self.matching(matcher)?;
                    matching.offer(self.mail.text(field).as_bytes(), &self.budget)?
                }
            };
        }
        let mut decisions = is_deleted.into_iter();
        self.mail.retain_fields(|field, bytes| {
            !field.is(name.as_bytes(), bytes) || !decisions.next().unwrap_or(false)
        });
        Ok(())
    }

    /// RFC 5703 §7
    pub(super) fn extract_text(
        &mut self,
        variable: &Variable,
        modifiers: &Modifiers,
        first: Option<u64>,
    ) -> Result<(), Halt> {
        let part = self.part();
        let view = self.mail.part(part);
        let text = if view.is_some_and(|view| view.is_of(b"text") && view.is_readable()) {
            self.mail.part_text(part, true)
        } else {
            ""
        };
        // Never extract more than a variable can hold.
        let characters_max = first.and_then(|first| usize::try_from(first).ok());
        let characters_max = characters_max.unwrap_or(usize::MAX).min(self.options.variable_bytes_max);
        let end = text.char_indices().nth(characters_max).map_or(text.len(), |(at, _)| at);
        let text = text.get(..end).unwrap_or_default().as_bytes().to_vec();
        let value = modified(text.into(), modifiers);
        self.trace_value(&value);
        self.set_variable(variable, value);
        Ok(())
    }

    /// RFC 5703 §5
    pub(super) fn replace(&mut self, replace: &Replace) -> Result<(), Halt> {
        self.budget.edit()?;
        let text = self.value(&replace.text)?;
        let body = if replace.mime {
            Body::of_entity(&text)
        } else {
            Body::of_text(&String::from_utf8_lossy(&text))
        };
        let part = self.part();
        if let Some(current) = self.loops.last_mut() {
            current.is_replaced = true;
        }
        if part != 0 {
            if self.mail.replace_part(part, body.entity()) {
                let gone = self.mail.removed_parts();
                let edited = self.edited()?;
                let message = self.bytes(edited.as_ref())?;
                self.continue_with(message, |part_index| {
                    part_index - gone.partition_point(|gone| *gone < part_index)
                });
            }
            return Ok(());
        }
        let subject = self.some_text(replace.subject.as_ref())?;
        let from = replace.from.as_ref().map(|from| self.value(from)).transpose()?;
        // An invalid address is ignored.
        let from = from.and_then(|from| mailbox_list(&from));
        let from = from.map(|list| self.written_list(&list));
        let message = compose::edit::replaced(&self.mail, &body, subject.as_deref(), from.as_deref());
        self.continue_with(message, |part_index| part_index);
        Ok(())
    }

    /// Materialises the possibly edited message.
    fn bytes(&self, edited: Option<&Edited>) -> Result<Vec<u8>, Halt> {
        self.budget.charge_scan(edited.map_or(self.message.len(), Edited::len))?;
        Ok(edited.map_or_else(|| self.message.to_vec(), |edited| edited.to_vec(self.message)))
    }

    /// Continues with a rebuilt message. The closure maps old part indexes to new ones for active loops.
    fn continue_with(&mut self, message: Vec<u8>, remap: impl Fn(usize) -> usize) {
        self.mail.become_message(message);
        let mut around = 0;
        for current in &mut self.loops {
            current.part = remap(current.part);
            current.end = self.mail.next_part(around);
            around = current.part;
        }
        // The top-level message always has index 0.
        if self.frame.root > 0 {
            self.frame.root = remap(self.frame.root);
        }
    }

    /// RFC 5703 §6
    pub(super) fn enclose(&mut self, enclose: &Enclose) -> Result<(), Halt> {
        /// The parts that precede the enclosed message: the new multipart, its text and the message/rfc822 wrapper.
        const NEW_PARTS: usize = 3;
        self.budget.edit()?;
        let enclosure = Enclosure {
            subject: self.some_text(enclose.subject.as_ref())?,
            headers: self.texts(&enclose.headers)?,
            text: self.text(&enclose.text)?,
            date: self.date_now(),
            address: self.own_address(),
        };
        let edited = self.edited()?;
        let enclosed = enclosure.message(&self.mail, &self.bytes(edited.as_ref())?);
        self.unenclosed.get_or_insert(edited);
        self.continue_with(enclosed, |part_index| part_index + NEW_PARTS);
        Ok(())
    }
}

fn is_protected(name: &str) -> bool {
    PROTECTED.iter().any(|protected| name.eq_ignore_ascii_case(protected))
}
