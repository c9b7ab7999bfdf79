//! Variable expansion and assignment (RFC 5229).

use std::borrow::Cow;

use super::budget::STRING_OVERHEAD_BYTES;
use super::{Halt, Run};
use crate::program::{Modifier, Modifiers, Text, Variable, cut};

/// Maximum size of an expanded string, equal to the default script size limit.
const EXPANDED_BYTES_MAX: usize = 1 << 20;

impl Run<'_, '_> {
    /// Expands a string to bytes.
    pub(super) fn value<'t>(&self, text: &'t Text) -> Result<Cow<'t, [u8]>, Halt> {
        let value = text.expanded(EXPANDED_BYTES_MAX, |variable, out| {
            out.extend_from_slice(self.variable(variable));
        });
        let pieces = match text {
            Text::Constant(_) => 1,
            Text::Interpolated(pieces) => pieces.len(),
        };
        self.budget.charge_scan(STRING_OVERHEAD_BYTES * pieces + value.len())?;
        Ok(value)
    }

    /// Expands a string to text, replacing invalid UTF-8 with U+FFFD.
    pub(super) fn text(&self, text: &Text) -> Result<String, Halt> {
        Ok(match self.value(text)? {
            Cow::Borrowed(bytes) => String::from_utf8_lossy(bytes).into_owned(),
            Cow::Owned(bytes) => match String::from_utf8(bytes) {
                Ok(text) => text,
                Err(error) => String::from_utf8_lossy(error.as_bytes()).into_owned(),
            },
        })
    }

    pub(super) fn some_text(&self, text: Option<&Text>) -> Result<Option<String>, Halt> {
        text.map(|text| self.text(text)).transpose()
    }

    pub(super) fn texts(&self, texts: &[Text]) -> Result<Vec<String>, Halt> {
        texts.iter().map(|text| self.text(text)).collect()
    }

    pub(super) fn values<'t>(&self, texts: &'t [Text]) -> Result<Vec<Cow<'t, [u8]>>, Halt> {
        texts.iter().map(|text| self.value(text)).collect()
    }

    /// Returns the value of a variable; one that was never set is empty.
    pub(super) fn variable(&self, variable: &Variable) -> &[u8] {
        let value = match variable {
            Variable::Match(index) => self.frame.captures.get(*index),
            Variable::Local(index) => self.frame.variables.get(*index),
            Variable::Global(name) => self.globals.get(name),
        };
        value.map(Vec::as_slice).unwrap_or_default()
    }

    /// Assigns a variable, truncating long values (RFC 5229 §6).
    pub(super) fn set_variable(&mut self, variable: &Variable, mut value: Vec<u8>) {
        cut(&mut value, self.options.variable_bytes_max);
        match variable {
            Variable::Match(_) => {}
            Variable::Local(index) => {
                if let Some(known) = self.frame.variables.get_mut(*index) {
                    *known = value;
                }
            }
            Variable::Global(name) => {
                self.globals.insert(name.clone(), value);
            }
        }
    }
}

/// Applies the modifiers of `set` (RFC 5229 §4.1).
pub(super) fn modified(value: Cow<'_, [u8]>, modifiers: &Modifiers) -> Vec<u8> {
    modifiers.0.iter().fold(value.into_owned(), |value, modifier| modify(value, *modifier))
}

fn modify(mut value: Vec<u8>, modifier: Modifier) -> Vec<u8> {
    match modifier {
        Modifier::Lower => value.make_ascii_lowercase(),
        Modifier::Upper => value.make_ascii_uppercase(),
        Modifier::LowerFirst => value.iter_mut().take(1).for_each(|byte| byte.make_ascii_lowercase()),
        Modifier::UpperFirst => value.iter_mut().take(1).for_each(|byte| byte.make_ascii_uppercase()),
        Modifier::QuoteWildcard => return quoted(&value, b"*?\\"),
        Modifier::QuoteRegex => return quoted(&value, b"^$.|()[]{}*+?\\"),
        Modifier::EncodeUrl => return crate::compose::notify::encoded(&value, b"-._~").into_bytes(),
        Modifier::Length => {
            return String::from_utf8_lossy(&value).chars().count().to_string().into_bytes();
        }
    }
    value
}

fn quoted(value: &[u8], special: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(value.len());
    for byte in value {
        if special.contains(byte) {
            out.push(b'\\');
        }
        out.push(*byte);
    }
    out
}
