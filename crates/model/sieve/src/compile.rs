//! Compiles the syntax tree into an executable program, collecting diagnostics.

mod action;
mod arguments;
mod condition;
mod control;
mod edit;
mod matcher;
mod outgoing;
mod text;

use std::sync::Arc;

use arguments::Arguments;
use text::Variables;

use crate::context::Location;
use crate::error::{CompileErrors, DIAGNOSTICS_MAX, Diagnostic, located};
use crate::extension::{Extension, Extensions};
use crate::options::Options;
use crate::program::{Action, Block, Command, Include, Test, TestKind, Text};
use crate::syntax::{Literal, Node, parse};

/// A compiled script, which can be run any number of times.
#[derive(Debug, Clone)]
pub struct Script {
    pub(crate) source: Arc<[u8]>,
    pub(crate) block: Block,
    pub(crate) extensions: Extensions,
    /// The number of local variables.
    pub(crate) variables: usize,
    includes: Vec<(Location, String)>,
    tested_mailboxes: Option<Vec<String>>,
    regex_bytes: usize,
}

impl Script {
    /// Compiles a script. LF or CRLF line endings and a leading byte order mark are accepted.
    ///
    /// # Errors
    ///
    /// The first diagnostics with their positions. Parsing stops at the first syntax error.
    pub fn compile(source: &[u8], options: &Options) -> Result<Self, CompileErrors> {
        if source.len() > options.script_bytes_max {
            let message =
                format!("The script exceeds the maximum size of {} bytes.", options.script_bytes_max);
            return Err(located(source, vec![Diagnostic::new(0, message)]));
        }
        let commands =
            parse(source, options.nesting_max).map_err(|diagnostic| located(source, vec![diagnostic]))?;
        let mut compiler = Compiler::new(options);
        let block = compiler.script(&commands);
        if !compiler.diagnostics.is_empty() {
            return Err(located(source, compiler.diagnostics));
        }
        Ok(Self {
            source: source.into(),
            block,
            extensions: compiler.enabled,
            variables: compiler.variables.len(),
            includes: compiler.includes,
            tested_mailboxes: compiler.tested_mailboxes,
            regex_bytes: compiler.regex_bytes_kept,
        })
    }

    /// Returns the extensions that the script requires.
    pub fn extensions(&self) -> Extensions {
        self.extensions
    }

    /// Returns the scripts that this script may include, so that the caller can prefetch them.
    pub fn includes(&self) -> &[(Location, String)] {
        &self.includes
    }

    /// Returns the names that the script tests with `mailboxexists`, or `None` if a name depends on a variable.
    pub fn tested_mailboxes(&self) -> Option<&[String]> {
        self.tested_mailboxes.as_deref()
    }

    /// Returns the source size in bytes.
    pub fn source_bytes(&self) -> usize {
        self.source.len()
    }

    /// Returns the bytes that its regular expressions keep between runs. The rest takes a small multiple of the source
    /// size.
    pub fn regex_bytes(&self) -> usize {
        self.regex_bytes
    }
}

pub(crate) struct Compiler<'o> {
    options: &'o Options,
    /// Extensions enabled by `require`.
    enabled: Extensions,
    /// Extensions that an earlier `ihave` test may have enabled.
    possible: Extensions,
    /// The subset of `possible` that the current command or test uses.
    used: Extensions,
    /// Whether `ihave` names an unsupported extension, so that unsupported commands may follow.
    is_lenient: bool,
    variables: Variables,
    /// The names of the enclosing loops (RFC 5703 §3).
    loops: Vec<Option<String>>,
    includes: Vec<(Location, String)>,
    tested_mailboxes: Option<Vec<String>>,
    commands_left: usize,
    regex_bytes_left: usize,
    /// The memory of the expressions themselves. Their limit also counts what a match needs.
    regex_bytes_kept: usize,
    diagnostics: Vec<Diagnostic>,
}

impl<'o> Compiler<'o> {
    fn new(options: &'o Options) -> Self {
        let always = [Extension::ComparatorAscii, Extension::ComparatorOctet];
        Self {
            options,
            enabled: always.into_iter().collect(),
            possible: Extensions::NONE,
            used: Extensions::NONE,
            is_lenient: false,
            variables: Variables::default(),
            loops: Vec::new(),
            includes: Vec::new(),
            tested_mailboxes: Some(Vec::new()),
            commands_left: options.commands_max,
            regex_bytes_left: options.regex_bytes_max,
            regex_bytes_kept: 0,
            diagnostics: Vec::new(),
        }
    }

    fn script(&mut self, commands: &[Node]) -> Block {
        let required = commands.iter().take_while(|node| &*node.name == "require").count();
        let (required, commands) = commands.split_at(required);
        for node in required {
            if let Err(diagnostic) = self.require(node) {
                self.diagnostics.push(diagnostic);
            }
        }
        self.block(commands)
    }

    /// `require <capabilities: string-list>` (RFC 5228 §3.2)
    fn require(&mut self, node: &Node) -> Result<(), Diagnostic> {
        let mut arguments = Arguments::of(node, &[], self)?;
        let names = arguments.next_literals("a list of extensions")?;
        for literal in names {
            match self.extension(literal) {
                Some(extension) => self.enable(extension),
                None => {
                    let name = String::from_utf8_lossy(&literal.bytes);
                    let message = format!("The extension \"{name}\" is not supported.");
                    self.diagnostics.push(Diagnostic::new(literal.at, message));
                }
            }
        }
        arguments.finish()
    }

    /// Returns the named extension if it is enabled on this server.
    fn extension(&self, name: &Literal) -> Option<Extension> {
        let found = std::str::from_utf8(&name.bytes).ok().and_then(Extension::named);
        found.filter(|extension| self.options.extensions.has(*extension))
    }

    fn enable(&mut self, extension: Extension) {
        self.enabled = self.enabled.and(with_implied(extension));
    }

    /// Checks that an extension is available and records its use.
    fn need(&mut self, extension: Extension, at: usize, what: &str) -> Result<(), Diagnostic> {
        if self.enabled.has(extension) {
            return Ok(());
        }
        if self.possible.has(extension) {
            self.used = self.used.with(extension);
            return Ok(());
        }
        Err(self.not_required(extension, at, what))
    }

    fn not_required(&self, extension: Extension, at: usize, what: &str) -> Diagnostic {
        let name = extension.name();
        let advice = if self.options.extensions.has(extension) {
            format!("write require \"{name}\"; at the beginning of the script")
        } else {
            "which is not supported".to_owned()
        };
        let joint = if advice.starts_with("write") { ":" } else { "," };
        Diagnostic::missing_extension(
            at,
            format!("{what} requires the extension \"{name}\"{joint} {advice}."),
        )
    }

    /// Compiles a sequence of commands, collecting diagnostics.
    fn block(&mut self, nodes: &[Node]) -> Block {
        let mut block = Vec::with_capacity(nodes.len());
        let mut rest = nodes;
        while let Some((node, behind)) = rest.split_first() {
            let others = behind.iter().take_while(|other| matches!(&*other.name, "elsif" | "else")).count();
            let (others, behind) = match &*node.name {
                "if" => behind.split_at(others),
                _ => (&[][..], behind),
            };
            rest = behind;
            let used = std::mem::take(&mut self.used);
            let found = match &*node.name {
                "if" => self.condition(node, others),
                _ => self.command(node),
            };
            let needs = std::mem::replace(&mut self.used, used);
            match found {
                Ok(Some(what)) => block.push(Command { span: node.span.clone(), needs, what }),
                Ok(None) => {}
                Err(diagnostic) if self.is_lenient && diagnostic.is_missing_extension => {
                    block.push(Command {
                        span: node.span.clone(),
                        needs,
                        what: Action::Unsupported(diagnostic.message),
                    })
                }
                Err(diagnostic) => self.diagnostics.push(diagnostic),
            }
            if self.diagnostics.len() >= DIAGNOSTICS_MAX {
                break;
            }
        }
        block
    }

    fn count(&mut self, node: &Node) -> Result<(), Diagnostic> {
        let left = self.commands_left.checked_sub(1);
        self.commands_left =
            left.ok_or_else(|| Diagnostic::new(node.span.start, "This script has too many commands."))?;
        Ok(())
    }

    /// Compiles a test.
    fn test(&mut self, node: &Node) -> Result<Test, Diagnostic> {
        self.count(node)?;
        let used = std::mem::take(&mut self.used);
        let found = self.test_kind(node);
        let needs = std::mem::replace(&mut self.used, used);
        let what = match found {
            Ok(what) => what,
            Err(diagnostic) if self.is_lenient && diagnostic.is_missing_extension => {
                TestKind::Unsupported(diagnostic.message)
            }
            Err(diagnostic) => return Err(diagnostic),
        };
        Ok(Test { span: node.span.clone(), needs, what })
    }

    fn record_tested_mailboxes(&mut self, names: &[Text]) {
        for name in names {
            let Some(name) = name.constant() else {
                self.tested_mailboxes = None;
                return;
            };
            if let Some(tested) = &mut self.tested_mailboxes {
                tested.push(String::from_utf8_lossy(name).into_owned());
            }
        }
    }

    fn includes(&mut self, include: &Include) {
        self.includes.push((include.location, include.name.clone()));
    }
}

/// Returns an extension together with those it implies.
fn with_implied(extension: Extension) -> Extensions {
    let set = Extensions::NONE.with(extension);
    match extension {
        // RFC 6131 §2
        Extension::VacationSeconds => set.with(Extension::Vacation),
        // RFC 5235 §3.2
        Extension::Spamtestplus => set.with(Extension::Spamtest),
        _ => set,
    }
}
