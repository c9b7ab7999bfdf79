//! Tagged and positional arguments of a command (RFC 5228 §2.6).

use super::Compiler;
use crate::error::Diagnostic;
use crate::extension::Extension;
use crate::program::Text;
use crate::syntax::{Argument, Literal, Node, Tests, Value};

/// A tagged argument that a command may have.
pub(super) struct Tag {
    pub name: &'static str,
    pub needs: Option<Extension>,
    pub takes: Takes,
}

/// What follows a tag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Takes {
    Nothing,
    Number,
    Text,
    List,
}

/// Returns a tag of the base language.
pub(super) const fn tag(name: &'static str, takes: Takes) -> Tag {
    Tag { name, needs: None, takes }
}

/// Returns a tag that an extension adds.
pub(super) const fn extension_tag(name: &'static str, needs: Extension, takes: Takes) -> Tag {
    Tag { name, needs: Some(needs), takes }
}

struct Found<'n> {
    name: &'static str,
    at: usize,
    value: Option<&'n Value>,
}

pub(super) struct Arguments<'n> {
    pub name: &'n str,
    pub at: usize,
    end: usize,
    tags: Vec<Found<'n>>,
    others: std::slice::Iter<'n, Argument>,
}

impl<'n> Arguments<'n> {
    /// Parses the arguments of a command or test that takes neither tests nor a block.
    pub fn of(node: &'n Node, rules: &[&[Tag]], compiler: &mut Compiler<'_>) -> Result<Self, Diagnostic> {
        if node.block.is_some() {
            return Err(Diagnostic::new(node.span.end, format!("\"{}\" does not take a block.", node.name)));
        }
        match &node.tests {
            Tests::None => {}
            // Without a semicolon, two commands parse as one command with a test.
            Tests::One(test) => {
                let message = format!("Missing semicolon between \"{}\" and \"{}\".", node.name, test.name);
                return Err(Diagnostic::new(test.span.start, message));
            }
            Tests::List(_) => {
                return Err(Diagnostic::new(
                    node.span.start,
                    format!("\"{}\" does not take tests.", node.name),
                ));
            }
        }
        Self::allowing_children(node, rules, compiler)
    }

    /// Parses the arguments of a command, ignoring its tests and block.
    pub fn allowing_children(
        node: &'n Node,
        rules: &[&[Tag]],
        compiler: &mut Compiler<'_>,
    ) -> Result<Self, Diagnostic> {
        let mut arguments = Self {
            name: &node.name,
            at: node.span.start,
            end: node.span.end,
            tags: Vec::new(),
            others: node.arguments.iter(),
        };
        while let Some(Argument { at, value: Value::Tag(name) }) = arguments.others.as_slice().first() {
            arguments.others.next();
            arguments.tag(name, *at, rules, compiler)?;
        }
        let mut behind = arguments.others.clone();
        match behind.find(|argument| matches!(argument.value, Value::Tag(_))) {
            Some(Argument { at, value: Value::Tag(name) }) => {
                Err(Diagnostic::new(*at, format!("\":{name}\" must come before the positional arguments.")))
            }
            _ => Ok(arguments),
        }
    }

    fn tag(
        &mut self,
        name: &str,
        at: usize,
        rules: &[&[Tag]],
        compiler: &mut Compiler<'_>,
    ) -> Result<(), Diagnostic> {
        let rule = rules.iter().flat_map(|rules| rules.iter()).find(|rule| rule.name == name);
        let Some(rule) = rule else {
            let message = format!("\"{}\" does not accept \":{name}\".", self.name);
            return Err(Diagnostic::missing_extension(at, message));
        };
        if let Some(extension) = rule.needs {
            compiler.need(extension, at, &format!("\":{name}\""))?;
        }
        if self.tags.iter().any(|tag| tag.name == name) {
            return Err(Diagnostic::new(at, format!("Duplicate argument \":{name}\".")));
        }
        let value = match rule.takes {
            Takes::Nothing => None,
            takes => {
                let next = self.others.next();
                let next = next.filter(|argument| fits(takes, &argument.value));
                let what = match takes {
                    Takes::Number => "a number",
                    Takes::Text => "a string",
                    Takes::Nothing | Takes::List => "a string or string list",
                };
                let missing = || Diagnostic::new(at, format!("\":{name}\" expects {what}."));
                Some(&next.ok_or_else(missing)?.value)
            }
        };
        self.tags.push(Found { name: rule.name, at, value });
        Ok(())
    }

    fn found(&self, name: &str) -> Option<&Found<'n>> {
        self.tags.iter().find(|tag| tag.name == name)
    }

    /// Returns whether a tag is present.
    pub fn has(&self, name: &str) -> bool {
        self.found(name).is_some()
    }

    /// Returns the offset of a tag, or of the command if the tag is absent.
    pub fn offset_of(&self, name: &str) -> usize {
        self.found(name).map_or(self.at, |tag| tag.at)
    }

    /// Returns which of these mutually exclusive tags is present.
    pub fn one_of(&self, names: &[&str]) -> Result<Option<&'static str>, Diagnostic> {
        let mut found = self.tags.iter().filter(|tag| names.contains(&tag.name));
        match (found.next(), found.next()) {
            (Some(first), Some(second)) => {
                let message = format!("\":{}\" and \":{}\" are mutually exclusive.", first.name, second.name);
                Err(Diagnostic::new(second.at, message))
            }
            (found, _) => Ok(found.map(|tag| tag.name)),
        }
    }

    /// Returns a tag's number.
    pub fn number(&self, name: &str) -> Option<u64> {
        match self.found(name)?.value? {
            Value::Number(number) => Some(*number),
            Value::Tag(_) | Value::Text(_) | Value::List(_) => None,
        }
    }

    /// Returns a tag's string literal.
    pub fn literal(&self, name: &str) -> Option<&'n Literal> {
        match self.found(name)?.value? {
            Value::Text(literal) => Some(literal),
            Value::List(list) => list.first(),
            Value::Tag(_) | Value::Number(_) => None,
        }
    }

    /// Returns a tag's compiled string.
    pub fn text(&self, name: &str, compiler: &mut Compiler<'_>) -> Result<Option<Text>, Diagnostic> {
        self.literal(name).map(|literal| compiler.text(literal)).transpose()
    }

    /// Returns a tag's compiled string list.
    pub fn list(&self, name: &str, compiler: &mut Compiler<'_>) -> Result<Option<Vec<Text>>, Diagnostic> {
        let value = self.found(name).and_then(|tag| tag.value);
        value.and_then(literals).map(|list| compiler.texts(list)).transpose()
    }

    /// Returns the number of remaining positional arguments.
    pub fn len(&self) -> usize {
        self.others.len()
    }

    fn missing(&self, what: &str) -> Diagnostic {
        match self.others.as_slice().first() {
            Some(other) => Diagnostic::new(other.at, format!("\"{}\" expects {what} here.", self.name)),
            None => Diagnostic::new(self.end, format!("\"{}\" is missing {what}.", self.name)),
        }
    }

    /// Returns the next string literal; `what` describes it in diagnostics.
    pub fn next_literal(&mut self, what: &str) -> Result<&'n Literal, Diagnostic> {
        let found = match self.others.as_slice().first().map(|argument| &argument.value) {
            Some(Value::Text(literal)) => Some(literal),
            // A one-element list is accepted in place of a string.
            Some(Value::List(list)) if list.len() == 1 => list.first(),
            _ => None,
        };
        let found = found.ok_or_else(|| self.missing(what))?;
        self.others.next();
        Ok(found)
    }

    /// Returns the next string.
    pub fn next_text(&mut self, what: &str, compiler: &mut Compiler<'_>) -> Result<Text, Diagnostic> {
        let literal = self.next_literal(what)?;
        compiler.text(literal)
    }

    /// Returns the literals of the next string list.
    pub fn next_literals(&mut self, what: &str) -> Result<&'n [Literal], Diagnostic> {
        let next = self.others.as_slice().first().and_then(|argument| literals(&argument.value));
        let found = next.ok_or_else(|| self.missing(what))?;
        self.others.next();
        Ok(found)
    }

    /// Returns the next strings.
    pub fn next_list(&mut self, what: &str, compiler: &mut Compiler<'_>) -> Result<Vec<Text>, Diagnostic> {
        let list = self.next_literals(what)?;
        compiler.texts(list)
    }

    /// Returns the next number.
    pub fn next_number(&mut self, what: &str) -> Result<u64, Diagnostic> {
        let Some(Value::Number(number)) = self.others.as_slice().first().map(|argument| &argument.value)
        else {
            return Err(self.missing(what));
        };
        self.others.next();
        Ok(*number)
    }

    /// Fails if any arguments remain.
    pub fn finish(mut self) -> Result<(), Diagnostic> {
        match self.others.next() {
            Some(argument) => {
                let message = format!("Too many arguments for \"{}\".", self.name);
                Err(Diagnostic::new(argument.at, message))
            }
            None => Ok(()),
        }
    }
}

fn literals(value: &Value) -> Option<&[Literal]> {
    match value {
        Value::Text(literal) => Some(std::slice::from_ref(literal)),
        Value::List(list) => Some(list),
        Value::Tag(_) | Value::Number(_) => None,
    }
}

fn fits(takes: Takes, value: &Value) -> bool {
    match value {
        Value::Number(_) => takes == Takes::Number,
        Value::Text(_) => matches!(takes, Takes::Text | Takes::List),
        Value::List(list) => takes == Takes::List || takes == Takes::Text && list.len() == 1,
        Value::Tag(_) => false,
    }
}
