//! Rewrites a script from another server so that it behaves the same on Facteur.
//!
//! Only the affected strings and commands are replaced. Comments and layout are preserved, because rule editors such as
//! Roundcube's read their rules back from them.

mod legacy_notify;

use std::ops::Range;

use crate::options::Options;
use crate::syntax::{Literal, Node, Tests, Value, parse};

/// A mailbox name in a script.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MailboxReference<'a> {
    /// The name as written in the script.
    pub name: &'a str,
    /// The line, counted from 1.
    pub line: usize,
    /// Whether the name contains `${variables}`, so that it is only known when the script runs.
    pub is_computed: bool,
    /// Whether the script stores messages there and relies on the mailbox to exist.
    pub must_exist: bool,
}

/// A script after its migration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Migrated {
    /// The new text.
    pub source: Vec<u8>,
    /// The commands that were converted.
    pub conversions: Vec<ConvertedCommand>,
}

/// A command that was converted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConvertedCommand {
    /// The line in the original script, counted from 1.
    pub line: usize,
    /// What was done.
    pub message: &'static str,
    /// Whether the result can behave differently from the original.
    pub is_lossy: bool,
}

/// Replaces each mailbox name for which `rename` returns another, and converts the `notify` extension that preceded
/// RFC 5435. A script with a syntax error is returned unchanged; compiling it reports the error.
pub fn migrate(
    source: &[u8],
    options: &Options,
    mut rename: impl FnMut(MailboxReference<'_>) -> Option<String>,
) -> Migrated {
    let commands = parse(source, options.nesting_max).unwrap_or_default();
    let mut nodes = Vec::new();
    flatten(&commands, &mut nodes);
    let mut editor = Editor::new(source);
    let has_variables = requirement(&nodes, "variables").is_some();
    for node in &nodes {
        for (literal, stores) in mailbox_arguments(node) {
            let Ok(name) = std::str::from_utf8(&literal.bytes) else {
                continue;
            };
            let reference = MailboxReference {
                name,
                line: editor.line(literal.at),
                is_computed: has_variables && name.contains("${"),
                must_exist: stores && !has_tag(node, "create") && !has_tag(node, "specialuse"),
            };
            if let Some(renamed) = rename(reference).filter(|renamed| renamed != name) {
                editor.replace(literal.at..literal.end, quoted(&renamed));
            }
        }
    }
    legacy_notify::convert(&nodes, &mut editor);
    editor.finish()
}

/// Collects all commands and tests in the order of the source.
fn flatten<'n>(nodes: &'n [Node], out: &mut Vec<&'n Node>) {
    for node in nodes {
        out.push(node);
        match &node.tests {
            Tests::None => {}
            Tests::One(test) => flatten(std::slice::from_ref(test), out),
            Tests::List(tests) => flatten(tests, out),
        }
        flatten(node.block.as_deref().unwrap_or_default(), out);
    }
}

/// Returns the strings of a command or test that name mailboxes, each with whether messages are stored there.
fn mailbox_arguments(node: &Node) -> Vec<(&Literal, bool)> {
    // Tagged arguments come first (RFC 5228 §2.6.2), so positional ones are counted from the end.
    let from_end = |position: usize| {
        let argument = node.arguments.iter().rev().nth(position);
        argument.map_or(&[][..], |argument| strings(&argument.value))
    };
    let (literals, stores) = match &*node.name {
        "fileinto" => (from_end(0), true),
        "vacation" | "notify" => (tag_value(node, "fcc"), true),
        "mailboxexists" => (from_end(0), false),
        "metadataexists" | "specialuse_exists" => (from_end(1), false),
        "metadata" => (from_end(2), false),
        _ => (&[][..], false),
    };
    literals.iter().map(|literal| (literal, stores)).collect()
}

fn strings(value: &Value) -> &[Literal] {
    match value {
        Value::Text(literal) => std::slice::from_ref(literal),
        Value::List(literals) => literals,
        Value::Tag(_) | Value::Number(_) => &[],
    }
}

fn is_tag(value: &Value, name: &str) -> bool {
    matches!(value, Value::Tag(tag) if &**tag == name)
}

fn has_tag(node: &Node, name: &str) -> bool {
    node.arguments.iter().any(|argument| is_tag(&argument.value, name))
}

/// Returns the strings that follow a tag.
fn tag_value<'n>(node: &'n Node, name: &str) -> &'n [Literal] {
    let mut values = node.arguments.iter().map(|argument| &argument.value);
    values.find(|value| is_tag(value, name));
    values.next().map_or(&[], strings)
}

/// Returns the string by which a script requires an extension.
fn requirement<'n>(nodes: &[&'n Node], extension: &str) -> Option<&'n Literal> {
    let required = nodes.iter().filter(|node| &*node.name == "require");
    required
        .flat_map(|node| &node.arguments)
        .flat_map(|argument| strings(&argument.value))
        .find(|literal| literal.bytes == extension.as_bytes())
}

/// `quoted-string` (RFC 5228 §2.4.2)
fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Collects replacements of parts of a script.
struct Editor<'s> {
    source: &'s [u8],
    line_ends: Vec<usize>,
    edits: Vec<(Range<usize>, String)>,
    conversions: Vec<ConvertedCommand>,
}

impl<'s> Editor<'s> {
    fn new(source: &'s [u8]) -> Self {
        Self {
            source,
            line_ends: memchr::memchr_iter(b'\n', source).collect(),
            edits: Vec::new(),
            conversions: Vec::new(),
        }
    }

    fn line(&self, offset: usize) -> usize {
        self.line_ends.partition_point(|end| *end < offset) + 1
    }

    /// Replaces a range that overlaps no other.
    fn replace(&mut self, range: Range<usize>, text: String) {
        self.edits.push((range, text));
    }

    fn record_conversion(&mut self, node: &Node, message: &'static str, is_lossy: bool) {
        let line = self.line(node.span.start);
        self.conversions.push(ConvertedCommand { line, message, is_lossy });
    }

    fn finish(mut self) -> Migrated {
        self.edits.sort_by_key(|(range, _)| range.start);
        let mut source = Vec::with_capacity(self.source.len());
        let mut copied = 0;
        for (range, text) in self.edits {
            source.extend_from_slice(self.source.get(copied..range.start).unwrap_or_default());
            source.extend_from_slice(text.as_bytes());
            copied = range.end;
        }
        source.extend_from_slice(self.source.get(copied..).unwrap_or_default());
        Migrated { source, conversions: self.conversions }
    }
}
