//! Strings: encoded characters (RFC 5228 §2.4.2.4), then references to variables (RFC 5229 §3).

use super::Compiler;
use crate::error::Diagnostic;
use crate::extension::Extension;
use crate::matching::CAPTURES_MAX;
use crate::program::{Piece, Text, Variable};
use crate::syntax::Literal;

impl Compiler<'_> {
    /// Compiles a string literal.
    pub(super) fn text(&mut self, literal: &Literal) -> Result<Text, Diagnostic> {
        let bytes = self.bytes(literal)?;
        if !self.enabled.has(Extension::Variables) {
            return Ok(Text::Constant(bytes.into()));
        }
        let mut pieces = Vec::new();
        let mut plain = Vec::new();
        let mut rest = bytes.as_slice();
        while let Some(start) = memchr::memmem::find(rest, b"${") {
            let (before, reference) = rest.split_at(start);
            plain.extend_from_slice(before);
            let found = match braced(reference) {
                Some((name, behind)) => self.reference(name, literal.at)?.map(|variable| (variable, behind)),
                None => None,
            };
            rest = match found {
                Some((variable, behind)) => {
                    if !plain.is_empty() {
                        pieces.push(Piece::Literal(std::mem::take(&mut plain).into()));
                    }
                    pieces.push(Piece::Variable(variable));
                    behind
                }
                None => {
                    plain.extend_from_slice(b"${");
                    reference.get(2..).unwrap_or_default()
                }
            };
        }
        plain.extend_from_slice(rest);
        if pieces.is_empty() {
            return Ok(Text::Constant(plain.into()));
        }
        if !plain.is_empty() {
            pieces.push(Piece::Literal(plain.into()));
        }
        Ok(Text::Interpolated(pieces.into()))
    }

    pub(super) fn texts(&mut self, literals: &[Literal]) -> Result<Vec<Text>, Diagnostic> {
        literals.iter().map(|literal| self.text(literal)).collect()
    }

    /// Returns a string that must not refer to variables.
    pub(super) fn constant(&mut self, literal: &Literal, what: &str) -> Result<String, Diagnostic> {
        match self.text(literal)? {
            Text::Constant(bytes) => String::from_utf8(bytes.into())
                .map_err(|_| Diagnostic::new(literal.at, format!("{what} must be valid UTF-8."))),
            Text::Interpolated(_) => {
                Err(Diagnostic::new(literal.at, format!("{what} must not contain variables.")))
            }
        }
    }

    /// Returns the bytes of a string before variable expansion.
    pub(super) fn bytes(&self, literal: &Literal) -> Result<Vec<u8>, Diagnostic> {
        if self.enabled.has(Extension::EncodedCharacter) {
            decoded(&literal.bytes).map_err(|code| {
                let message = format!("Invalid Unicode code point {code:X}.");
                Diagnostic::new(literal.at, message)
            })
        } else {
            Ok(literal.bytes.clone())
        }
    }

    /// Resolves a `variable-ref`; `None` if it is not a valid reference and is therefore literal text.
    fn reference(&mut self, name: &[u8], at: usize) -> Result<Option<Variable>, Diagnostic> {
        let name = String::from_utf8_lossy(name).to_ascii_lowercase();
        if !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_digit()) {
            let digits = name.trim_start_matches('0');
            let number = if digits.is_empty() { Some(0) } else { digits.parse().ok() };
            let number = number.filter(|number| *number < CAPTURES_MAX);
            let known = number.ok_or_else(|| {
                Diagnostic::new(at, format!("The match variable \"${{{name}}}\" is out of range."))
            })?;
            return Ok(Some(Variable::Match(known)));
        }
        if name.split('.').all(is_identifier) {
            return self.variable(&name, at).map(Some);
        }
        Ok(None)
    }

    /// Returns the variable with this name.
    pub(super) fn variable(&mut self, name: &str, at: usize) -> Result<Variable, Diagnostic> {
        let name = name.to_ascii_lowercase();
        match name.split_once('.') {
            Some(("global", shared)) if self.enabled.has(Extension::Include) && is_identifier(shared) => {
                Ok(Variable::Global(shared.into()))
            }
            Some(("global", _)) if !self.enabled.has(Extension::Include) => {
                Err(self.not_required(Extension::Include, at, "The \"global\" namespace"))
            }
            Some((space, _)) => {
                Err(Diagnostic::new(at, format!("Unknown variable in namespace \"{space}\".")))
            }
            None if is_identifier(&name) => self.variables.find(&name, at),
            None => Err(Diagnostic::new(at, format!("\"{name}\" is not a valid variable name."))),
        }
    }
}

/// A script's symbol table, mapping each variable name to an index.
#[derive(Debug, Default)]
pub(super) struct Variables {
    names: Vec<Name>,
}

#[derive(Debug)]
struct Name {
    name: Box<str>,
    is_set: bool,
    is_global: bool,
}

/// Maximum number of variables per script. RFC 5229 §6 requires at least 128.
const VARIABLES_MAX: usize = 1024;

impl Variables {
    fn find(&mut self, name: &str, at: usize) -> Result<Variable, Diagnostic> {
        let index = self.index(name, at)?;
        if self.names.get(index).is_some_and(|known| known.is_global) {
            Ok(Variable::Global(name.into()))
        } else {
            Ok(Variable::Local(index))
        }
    }

    fn index(&mut self, name: &str, at: usize) -> Result<usize, Diagnostic> {
        if let Some(index) = self.names.iter().position(|known| *known.name == *name) {
            return Ok(index);
        }
        if self.names.len() == VARIABLES_MAX {
            return Err(Diagnostic::new(at, "This script has too many variables."));
        }
        self.names.push(Name { name: name.into(), is_set: false, is_global: false });
        Ok(self.names.len() - 1)
    }

    /// Marks a variable as assigned.
    pub fn set(&mut self, variable: &Variable) {
        if let Variable::Local(index) = variable
            && let Some(name) = self.names.get_mut(*index)
        {
            name.is_set = true;
        }
    }

    /// Shares a variable with other scripts (RFC 6609 §3.4.1).
    pub fn share(&mut self, name: &str, at: usize) -> Result<(), Diagnostic> {
        let name = name.to_ascii_lowercase();
        if !is_identifier(&name) {
            return Err(Diagnostic::new(at, format!("\"{name}\" is not a valid variable name.")));
        }
        let index = self.index(&name, at)?;
        match self.names.get_mut(index) {
            Some(known) if known.is_set && !known.is_global => {
                let message = format!("\"{name}\" was set before it was declared global.");
                Err(Diagnostic::new(at, message))
            }
            Some(known) => {
                known.is_global = true;
                Ok(())
            }
            None => Ok(()),
        }
    }

    pub fn len(&self) -> usize {
        self.names.len()
    }
}

/// `identifier = (ALPHA / "_") *(ALPHA / DIGIT / "_")` (RFC 5228 §8.1)
fn is_identifier(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Splits `${…}` into the text inside the braces and the rest.
fn braced(reference: &[u8]) -> Option<(&[u8], &[u8])> {
    let inside = reference.get(2..)?;
    let end = memchr::memchr(b'}', inside)?;
    Some((inside.get(..end)?, inside.get(end + 1..)?))
}

/// Replaces `${hex:…}` and `${unicode:…}`. The error is an invalid code point.
fn decoded(text: &[u8]) -> Result<Vec<u8>, u32> {
    let mut out = Vec::with_capacity(text.len());
    let mut rest = text;
    while let Some(start) = memchr::memmem::find(rest, b"${") {
        let (before, reference) = rest.split_at(start);
        out.extend_from_slice(before);
        let encoded = match braced(reference) {
            Some((inside, behind)) => encoded(inside)?.map(|bytes| (bytes, behind)),
            None => None,
        };
        rest = match encoded {
            Some((bytes, behind)) => {
                out.extend(bytes);
                behind
            }
            None => {
                out.extend_from_slice(b"${");
                reference.get(2..).unwrap_or_default()
            }
        };
    }
    out.extend_from_slice(rest);
    Ok(out)
}

/// `"hex:" hex-pair-seq / "unicode:" unicode-hex-seq`
fn encoded(inside: &[u8]) -> Result<Option<Vec<u8>>, u32> {
    let Some((kind, codes)) = std::str::from_utf8(inside).ok().and_then(|text| text.split_once(':')) else {
        return Ok(None);
    };
    let is_hex = kind.eq_ignore_ascii_case("hex");
    if !is_hex && !kind.eq_ignore_ascii_case("unicode") {
        return Ok(None);
    }
    let words: Vec<&str> = codes.split([' ', '\t', '\r', '\n']).filter(|word| !word.is_empty()).collect();
    let is_valid =
        |word: &&str| word.bytes().all(|byte| byte.is_ascii_hexdigit()) && (!is_hex || word.len() <= 2);
    if words.is_empty() || !words.iter().all(is_valid) {
        return Ok(None);
    }
    let mut out = Vec::new();
    for word in words {
        // A value that overflows is not a valid code point either.
        let code = u32::from_str_radix(word, 16).unwrap_or(u32::MAX);
        match u8::try_from(code) {
            Ok(octet) if is_hex => out.push(octet),
            _ => {
                let character = char::from_u32(code).ok_or(code)?;
                out.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            }
        }
    }
    Ok(Some(out))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The examples of RFC 5228 §2.4.2.4.
    #[test]
    fn encoded_characters() {
        let check = |text: &str, expected: Result<&str, u32>| {
            let found = decoded(text.as_bytes()).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
            assert_eq!(found.as_deref().map_err(|code| *code), expected, "{text}");
        };
        check("$${hex:40}", Ok("$@"));
        check("${hex: 40 }", Ok("@"));
        check("${HEX: 40}", Ok("@"));
        check("${hex:40", Ok("${hex:40"));
        check("${hex:400}", Ok("${hex:400}"));
        check("${hex:4${hex:30}}", Ok("${hex:40}"));
        check("${unicode:40}", Ok("@"));
        check("${ unicode:40}", Ok("${ unicode:40}"));
        check("${UnICoDE:0000040}", Ok("@"));
        check("${Unicode:Cool}", Ok("${Unicode:Cool}"));
        check("${unicode:200000}", Err(0x20_0000));
        check("${Unicode:DF01}", Err(0xdf01));
        check("$${hex:24 24}", Ok("$$$"));
    }
}
