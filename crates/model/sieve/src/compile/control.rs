//! Control flow: conditionals, loops and includes (RFC 5228 §3, RFC 6609, RFC 5703 §3).

use super::arguments::{Arguments, Takes, tag};
use super::{Compiler, with_implied};
use crate::context::Location;
use crate::error::Diagnostic;
use crate::extension::{Extension, Extensions};
use crate::program::{Action, Include, TestKind};
use crate::syntax::{Node, Tests};

impl Compiler<'_> {
    /// `if <test1: test> <block1: block>` with its `elsif` and `else` branches (RFC 5228 §3.1)
    pub(super) fn condition(&mut self, first: &Node, others: &[Node]) -> Result<Option<Action>, Diagnostic> {
        let mut branches = Vec::new();
        let mut otherwise = None;
        for node in std::iter::once(first).chain(others) {
            if otherwise.is_some() {
                let message = format!("\"{}\" cannot follow \"else\".", node.name);
                return Err(Diagnostic::new(node.span.start, message));
            }
            self.count(node)?;
            let commands = node.block.as_deref().ok_or_else(|| {
                let message = format!("\"{}\" requires a block in braces.", node.name);
                Diagnostic::new(node.span.end, message)
            })?;
            let arguments = Arguments::allowing_children(node, &[], self)?;
            arguments.finish()?;
            let test = match (&*node.name, &node.tests) {
                ("else", Tests::None) => None,
                ("else", _) => {
                    return Err(Diagnostic::new(node.span.start, "\"else\" takes no test; use \"elsif\"."));
                }
                (_, Tests::One(test)) => Some(self.test(test)),
                (_, Tests::List(_)) => {
                    let message = "A test list requires \"allof\" or \"anyof\".";
                    return Err(Diagnostic::new(node.span.start, message));
                }
                (name, Tests::None) => {
                    return Err(Diagnostic::new(node.span.end, format!("\"{name}\" needs a test.")));
                }
            };
            let block = self.block(commands);
            match test {
                Some(Ok(test)) => branches.push((test, block)),
                // Continue, to report errors in the other branches too.
                Some(Err(diagnostic)) => self.diagnostics.push(diagnostic),
                None => otherwise = Some(block),
            }
        }
        Ok(Some(Action::If { branches, otherwise: otherwise.unwrap_or_default() }))
    }

    /// `foreverypart [":name" string] <block>` (RFC 5703 §3)
    pub(super) fn for_every_part(&mut self, node: &Node) -> Result<Action, Diagnostic> {
        self.need(Extension::Foreverypart, node.span.start, "\"foreverypart\"")?;
        let arguments = Arguments::allowing_children(node, &[&[tag("name", Takes::Text)]], self)?;
        let name = arguments.literal("name").map(|name| self.constant(name, "A loop name")).transpose()?;
        arguments.finish()?;
        let (Some(commands), Tests::None) = (node.block.as_deref(), &node.tests) else {
            return Err(Diagnostic::new(node.span.end, "\"foreverypart\" requires a block in braces."));
        };
        self.loops.push(name);
        let block = self.block(commands);
        self.loops.pop();
        Ok(Action::ForEveryPart(block))
    }

    /// `break [":name" string]` (RFC 5703 §3)
    pub(super) fn break_loop(&mut self, node: &Node) -> Result<Action, Diagnostic> {
        self.need(Extension::Foreverypart, node.span.start, "\"break\"")?;
        let arguments = Arguments::of(node, &[&[tag("name", Takes::Text)]], self)?;
        let name = arguments.literal("name").map(|name| self.constant(name, "A loop name")).transpose()?;
        arguments.finish()?;
        let found = self.loops.iter().rev().position(|known| name.is_none() || *known == name);
        let found = found.ok_or_else(|| {
            let message = match &name {
                Some(name) => format!("\"break\" is not inside a loop named \"{name}\"."),
                None => "\"break\" is not inside a loop.".to_owned(),
            };
            Diagnostic::new(node.span.start, message)
        })?;
        Ok(Action::Break(found + 1))
    }

    /// `include [LOCATION] [":once"] [":optional"] <value: string>` (RFC 6609 §3.2)
    pub(super) fn include(&mut self, node: &Node) -> Result<Action, Diagnostic> {
        const RULES: &[super::arguments::Tag] = &[
            tag("personal", Takes::Nothing),
            tag("global", Takes::Nothing),
            tag("once", Takes::Nothing),
            tag("optional", Takes::Nothing),
        ];
        self.need(Extension::Include, node.span.start, "\"include\"")?;
        let mut arguments = Arguments::of(node, &[RULES], self)?;
        let location = match arguments.one_of(&["personal", "global"])? {
            Some("global") => Location::Global,
            _ => Location::Personal,
        };
        let literal = arguments.next_literal("a script name")?;
        let name = self.constant(literal, "A script name")?;
        if !is_script_name(&name) {
            return Err(Diagnostic::new(literal.at, "Invalid script name."));
        }
        let include =
            Include { location, name, once: arguments.has("once"), optional: arguments.has("optional") };
        arguments.finish()?;
        self.includes(&include);
        Ok(Action::Include(include))
    }

    /// `global <value: string-list>` (RFC 6609 §3.4.1)
    pub(super) fn global(&mut self, node: &Node) -> Result<(), Diagnostic> {
        self.need(Extension::Include, node.span.start, "\"global\"")?;
        self.need(Extension::Variables, node.span.start, "\"global\"")?;
        let mut arguments = Arguments::of(node, &[], self)?;
        for literal in arguments.next_literals("a list of variable names")? {
            let name = self.constant(literal, "A variable name")?;
            self.variables.share(&name, literal.at)?;
        }
        arguments.finish()
    }

    /// `ihave <capabilities: string-list>` (RFC 5463 §4)
    pub(super) fn ihave(&mut self, node: &Node) -> Result<TestKind, Diagnostic> {
        // Extensions that change how strings are parsed cannot be enabled at run time.
        const OF_TEXTS: [Extension; 2] = [Extension::EncodedCharacter, Extension::Variables];
        self.need(Extension::Ihave, node.span.start, "\"ihave\"")?;
        let mut arguments = Arguments::of(node, &[], self)?;
        let mut found = Some(Extensions::NONE);
        for literal in arguments.next_literals("a list of extensions")? {
            self.constant(literal, "An extension name")?;
            let known = self.extension(literal);
            let known = known.filter(|known| self.enabled.has(*known) || !OF_TEXTS.contains(known));
            found = found.zip(known).map(|(found, known)| found.and(with_implied(known)));
        }
        arguments.finish()?;
        match found {
            Some(found) => self.possible = self.possible.and(found),
            None => self.is_lenient = true,
        }
        Ok(TestKind::Ihave(found))
    }
}

/// Script names are 1 to 512 bytes long, without control characters or line separators (RFC 5804 §1.6).
fn is_script_name(name: &str) -> bool {
    let is_refused = |c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}');
    (1..=512).contains(&name.len()) && !name.contains(is_refused)
}
