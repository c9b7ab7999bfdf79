//! Compiles commands that edit the message or extract text from it (RFC 5293, RFC 5703).

use super::Compiler;
use super::action::{MODIFIER_TAGS, modifiers};
use super::arguments::{Arguments, Tag, Takes, tag};
use super::matcher::{MATCH, field_index};
use crate::error::Diagnostic;
use crate::extension::Extension;
use crate::program::{Action, DeleteHeader, Enclose, Replace, Text};
use crate::syntax::Node;

impl Compiler<'_> {
    /// `"addheader" [":last"] <field-name: string> <value: string>` (RFC 5293 §4)
    pub(super) fn add_header(&mut self, node: &Node) -> Result<Action, Diagnostic> {
        self.need(Extension::Editheader, node.span.start, "\"addheader\"")?;
        let mut arguments = Arguments::of(node, &[&[tag("last", Takes::Nothing)]], self)?;
        let action = Action::AddHeader {
            name: self.next_field_name(&mut arguments)?,
            value: arguments.next_text("a header value", self)?,
            last: arguments.has("last"),
        };
        arguments.finish()?;
        Ok(action)
    }

    /// `"deleteheader" [":index" <fieldno: number> [":last"]] [COMPARATOR] [MATCH-TYPE] <field-name: string>
    /// [<value-patterns: string-list>]` (RFC 5293 §5)
    pub(super) fn delete_header(&mut self, node: &Node) -> Result<Action, Diagnostic> {
        // These tags belong to deleteheader and do not require the "index" extension.
        const INDEX: &[Tag] = &[tag("index", Takes::Number), tag("last", Takes::Nothing)];
        self.need(Extension::Editheader, node.span.start, "\"deleteheader\"")?;
        let mut arguments = Arguments::of(node, &[INDEX, MATCH], self)?;
        let name = self.next_field_name(&mut arguments)?;
        let matcher = match arguments.len() {
            0 => None,
            _ => Some(self.matcher(&mut arguments)?),
        };
        let delete = DeleteHeader { name, field_index: field_index(&arguments)?, matcher };
        arguments.finish()?;
        Ok(Action::DeleteHeader(Box::new(delete)))
    }

    fn next_field_name(&mut self, arguments: &mut Arguments<'_>) -> Result<Text, Diagnostic> {
        let literal = arguments.next_literal("a header name")?;
        let name = self.text(literal)?;
        check_field_name(&name, literal.at)?;
        Ok(name)
    }

    /// `extracttext [MODIFIER] [":first" number] <varname: string>` (RFC 5703 §7)
    pub(super) fn extract_text(&mut self, node: &Node) -> Result<Action, Diagnostic> {
        self.need(Extension::Extracttext, node.span.start, "\"extracttext\"")?;
        self.need(Extension::Variables, node.span.start, "\"extracttext\"")?;
        if self.loops.is_empty() {
            let message = "\"extracttext\" must be inside a \"foreverypart\" block.";
            return Err(Diagnostic::new(node.span.start, message));
        }
        let mut arguments = Arguments::of(node, &[MODIFIER_TAGS, &[tag("first", Takes::Number)]], self)?;
        let variable = self.next_variable(&mut arguments)?;
        let action = Action::ExtractText {
            modifiers: modifiers(&arguments)?,
            first: arguments.number("first"),
            variable: variable.clone(),
        };
        arguments.finish()?;
        self.variables.set(&variable);
        Ok(action)
    }

    /// `replace [":mime"] [":subject" string] [":from" string] <replacement: string>` (RFC 5703 §5)
    pub(super) fn replace(&mut self, node: &Node) -> Result<Action, Diagnostic> {
        self.need(Extension::Replace, node.span.start, "\"replace\"")?;
        let tags = &[tag("mime", Takes::Nothing), tag("subject", Takes::Text), tag("from", Takes::Text)];
        let mut arguments = Arguments::of(node, &[tags], self)?;
        for name in ["subject", "from"] {
            arguments.one_of(&["mime", name])?;
        }
        let replace = Replace {
            mime: arguments.has("mime"),
            subject: arguments.text("subject", self)?,
            from: self.senders(&arguments)?,
            text: arguments.next_text("the replacement text", self)?,
        };
        arguments.finish()?;
        Ok(Action::Replace(Box::new(replace)))
    }

    /// `enclose <:subject string> <:headers string-list> string` (RFC 5703 §6)
    pub(super) fn enclose(&mut self, node: &Node) -> Result<Action, Diagnostic> {
        self.need(Extension::Enclose, node.span.start, "\"enclose\"")?;
        let tags = &[tag("subject", Takes::Text), tag("headers", Takes::List)];
        let mut arguments = Arguments::of(node, &[tags], self)?;
        let headers = arguments.list("headers", self)?.unwrap_or_default();
        for name in &headers {
            check_field_name(name, arguments.offset_of("headers"))?;
        }
        let enclose = Enclose {
            subject: arguments.text("subject", self)?,
            headers,
            text: arguments.next_text("the enclosing text", self)?,
        };
        arguments.finish()?;
        Ok(Action::Enclose(Box::new(enclose)))
    }
}

fn check_field_name(name: &Text, at: usize) -> Result<(), Diagnostic> {
    match name.constant() {
        Some(constant) if !crate::mail::is_field_name(constant) => {
            let constant = String::from_utf8_lossy(constant);
            let message = format!("\"{constant}\" is not a valid header name.");
            Err(Diagnostic::new(at, message))
        }
        _ => Ok(()),
    }
}
