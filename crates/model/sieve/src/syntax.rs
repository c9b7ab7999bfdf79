//! Parses source into a syntax tree, without semantic checks (RFC 5228 §8).

mod lexer;
mod parser;
#[cfg(test)]
mod tests;

pub(crate) use parser::parse;

use std::ops::Range;

/// Returns the byte that ends the lines of a script: LF, or CR if there is no LF before its trailing white space.
pub(crate) fn line_end(source: &[u8]) -> u8 {
    let has = |byte| memchr::memchr(byte, source.trim_ascii_end()).is_some();
    if !has(b'\n') && has(b'\r') { b'\r' } else { b'\n' }
}

/// A command or test as it is written: `identifier arguments (";" / block)` (RFC 5228 §8.2).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Node {
    /// The identifier in lower case.
    pub name: Box<str>,
    /// From the identifier through the last argument or test.
    pub span: Range<usize>,
    pub arguments: Vec<Argument>,
    pub tests: Tests,
    pub block: Option<Vec<Node>>,
}

/// The tests that follow the arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Tests {
    None,
    One(Box<Node>),
    /// `test-list = "(" test *("," test) ")"`
    List(Vec<Node>),
}

/// `argument = string-list / number / tag` (RFC 5228 §8.2)
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Argument {
    pub at: usize,
    pub value: Value,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Value {
    /// A tag without its colon, in lower case.
    Tag(Box<str>),
    Number(u64),
    Text(Literal),
    /// In brackets.
    List(Vec<Literal>),
}

/// An unquoted string with CRLF line endings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Literal {
    pub at: usize,
    /// Offset of the first byte after the closing quote or line.
    pub end: usize,
    pub bytes: Vec<u8>,
}
