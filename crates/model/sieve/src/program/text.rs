//! Strings that may refer to variables (RFC 5229 §3).

use std::borrow::Cow;

/// A string of a script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Text {
    /// A constant string: it refers to no variable.
    Constant(Box<[u8]>),
    Interpolated(Box<[Piece]>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Piece {
    Literal(Box<[u8]>),
    Variable(Variable),
}

/// A variable that a string refers to, or that an action sets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Variable {
    /// A capture of the last match; 0 is the whole match (RFC 5229 §3.2).
    Match(usize),
    /// A local variable, by index.
    Local(usize),
    /// A variable shared with included scripts, by name (RFC 6609 §3.4).
    Global(Box<str>),
}

impl Text {
    /// Returns the string if it is a constant one.
    pub fn constant(&self) -> Option<&[u8]> {
        match self {
            Self::Constant(bytes) => Some(bytes),
            Self::Interpolated(_) => None,
        }
    }

    /// Expands variables, truncating the result to `bytes_max` bytes.
    pub fn expanded<'t>(
        &'t self,
        bytes_max: usize,
        value: impl Fn(&Variable, &mut Vec<u8>),
    ) -> Cow<'t, [u8]> {
        match self {
            Self::Constant(bytes) => Cow::Borrowed(bytes),
            Self::Interpolated(pieces) => {
                let mut out = Vec::new();
                for piece in pieces {
                    match piece {
                        Piece::Literal(bytes) => out.extend_from_slice(bytes),
                        Piece::Variable(variable) => value(variable, &mut out),
                    }
                    if out.len() > bytes_max {
                        cut(&mut out, bytes_max);
                        break;
                    }
                }
                Cow::Owned(out)
            }
        }
    }
}

/// Truncates a value at a character boundary.
pub(crate) fn cut(value: &mut Vec<u8>, bytes_max: usize) {
    if value.len() <= bytes_max {
        return;
    }
    let is_inside = |at: usize| value.get(at).is_some_and(|byte| byte & 0xc0 == 0x80);
    // A UTF-8 character has at most four bytes.
    let end = (bytes_max.saturating_sub(3)..=bytes_max).rev().find(|at| !is_inside(*at));
    value.truncate(end.unwrap_or(bytes_max));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_truncated_at_character_boundaries() {
        let check = |text: &str, bytes_max: usize, expected: &str| {
            let mut value = text.as_bytes().to_vec();
            cut(&mut value, bytes_max);
            assert_eq!(String::from_utf8_lossy(&value), expected);
        };
        check("abc", 3, "abc");
        check("abc", 2, "ab");
        check("aé", 2, "a");
        check("a\u{1f600}b", 4, "a");
        check("a\u{1f600}b", 5, "a\u{1f600}");
    }
}
