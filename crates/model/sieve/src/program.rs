//! The compiled form of a script, which the interpreter runs.

mod action;
mod condition;
mod text;

pub(crate) use action::*;
pub(crate) use condition::*;
pub(crate) use text::*;

use std::ops::Range;

use crate::extension::Extensions;

/// A compiled command.
#[derive(Debug, Clone)]
pub(crate) struct Command {
    /// The command's source span, excluding its block.
    pub span: Range<usize>,
    /// Extensions that `ihave` must have enabled first (RFC 5463 §4).
    pub needs: Extensions,
    pub what: Action,
}

/// A compiled test.
#[derive(Debug, Clone)]
pub(crate) struct Test {
    pub span: Range<usize>,
    pub needs: Extensions,
    pub what: TestKind,
}

/// A sequence of commands.
pub(crate) type Block = Vec<Command>;
