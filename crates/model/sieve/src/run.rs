//! Runs scripts on a message.

mod action;
mod budget;
mod condition;
mod date;
mod edit;
mod external;
mod flags;
mod include;
mod matching;
mod plan;
mod reply;
mod trace;
mod value;

pub(crate) use date::zone_minutes;
pub(crate) use flags::is_special_use;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use budget::Budget;
use plan::Plan;

use crate::compile::Script;
use crate::context::{Location, ScriptContext};
use crate::error::{RunError, Unavailable, position};
use crate::extension::Extensions;
use crate::mail::{Edited, Mail};
use crate::matching::Captures;
use crate::options::RunOptions;
use crate::outcome::{Origin, Outcome, TraceStep};
use crate::program::Block;

/// Runs scripts in order: the global "before" scripts, the user's, then the global "after" scripts.
///
/// A script that keeps the message passes it to the next one; otherwise the run ends. A runtime error also ends it: the
/// original message is kept (RFC 5228 §2.10.6), in addition to the actions of earlier scripts.
///
/// # Errors
///
/// If required data is temporarily unavailable. The caller must not act on the message, and may retry.
pub fn evaluate(
    scripts: &[&Script],
    message: &[u8],
    context: &mut dyn ScriptContext,
    options: &RunOptions,
) -> Result<Outcome, Unavailable> {
    let event = context.imap_event().map(|event| event.flags.as_slice());
    let existing_flags = event.or(context.refiltered()).map(<[String]>::to_vec);
    let mut run = Run {
        message,
        mail: Mail::new(message, options.text_bytes_max),
        context,
        budget: Budget::new(options),
        options,
        plan: Plan::new(existing_flags.is_some()),
        frame: Frame::default(),
        globals: BTreeMap::new(),
        flags: existing_flags.unwrap_or_default(),
        loops: Vec::new(),
        included: BTreeSet::new(),
        unenclosed: None,
        dropped_by: None,
        trace: Vec::new(),
    };
    let mut error = None;
    for (at, script) in scripts.iter().enumerate() {
        run.frame = Frame::of(at, script);
        run.dropped_by = None;
        if let Some(flags) = run.plan.begin_script() {
            run.flags = flags;
        }
        let flags_before = run.flags.clone();
        match run.block(&script.block) {
            Ok(_) => {}
            Err(Halt::Unavailable(unavailable)) => return Err(unavailable),
            Err(Halt::Diagnostic(message)) => {
                let (line, _) = position(&run.frame.source, run.frame.at);
                error = Some(RunError { script: at, included: run.frame.name.clone(), line, message });
                run.plan.roll_back_script();
                run.flags = flags_before;
                break;
            }
        }
        if !run.plan.is_kept() {
            break;
        }
    }
    Ok(run.outcome(error))
}

/// Why a script was aborted.
#[derive(Debug)]
enum Halt {
    /// A runtime error, with its message.
    Diagnostic(String),
    Unavailable(Unavailable),
}

impl From<Unavailable> for Halt {
    fn from(unavailable: Unavailable) -> Self {
        Self::Unavailable(unavailable)
    }
}

impl From<String> for Halt {
    fn from(message: String) -> Self {
        Self::Diagnostic(message)
    }
}

impl From<&str> for Halt {
    fn from(message: &str) -> Self {
        Self::Diagnostic(message.to_owned())
    }
}

/// Control flow after a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flow {
    Next,
    /// Exits this many loops.
    Break(usize),
    /// Ends the included script.
    Return,
    Stop,
}

struct Run<'r, 'm> {
    /// The original message.
    message: &'m [u8],
    mail: Mail<'m>,
    context: &'r mut dyn ScriptContext,
    options: &'r RunOptions,
    budget: Budget,
    plan: Plan,
    frame: Frame,
    /// Variables that scripts share (RFC 6609 §3.4).
    globals: BTreeMap<Box<str>, Vec<u8>>,
    /// The internal flags variable, used when an action specifies none (RFC 5232 §3).
    flags: Vec<String>,
    loops: Vec<Loop>,
    included: BTreeSet<(Location, String)>,
    /// The message before it was enclosed in another one, which is what `redirect` sends (RFC 5703 §6).
    unenclosed: Option<Option<Edited>>,
    dropped_by: Option<Origin>,
    trace: Vec<TraceStep>,
}

/// An active `foreverypart` loop.
#[derive(Debug, Clone, Copy)]
struct Loop {
    /// The current part.
    part: usize,
    /// Whether a script replaced the part. If so, the loop does not descend into it (RFC 5703 §5).
    is_replaced: bool,
    /// The index after the last part.
    end: usize,
}

/// Per-script execution state.
#[derive(Debug, Clone, Default)]
struct Frame {
    script: usize,
    /// The script's name, if it was included.
    name: Option<String>,
    source: Arc<[u8]>,
    /// The offset of the current command.
    at: usize,
    variables: Vec<Vec<u8>>,
    captures: Captures,
    /// Extensions enabled by `require` or `ihave`.
    extensions: Extensions,
    /// The part that an included script treats as the whole message (RFC 6609 §3.5).
    root: usize,
    /// The number of active loops when it started.
    loops: usize,
    /// The include chain, ending with this script.
    chain: Vec<(Location, String)>,
}

impl Frame {
    fn of(at: usize, script: &Script) -> Self {
        Self {
            script: at,
            source: script.source.clone(),
            variables: vec![Vec::new(); script.variables],
            extensions: script.extensions,
            ..Self::default()
        }
    }
}

impl Run<'_, '_> {
    fn block(&mut self, block: &Block) -> Result<Flow, Halt> {
        for command in block {
            self.frame.at = command.span.start;
            self.budget.step(1)?;
            self.check_enabled(command.needs)?;
            let flow = self.command(command)?;
            if flow != Flow::Next {
                return Ok(flow);
            }
        }
        Ok(Flow::Next)
    }

    /// Checks that extensions which depend on `ihave` have been enabled by it (RFC 5463 §4).
    fn check_enabled(&self, needs: Extensions) -> Result<(), Halt> {
        if self.frame.extensions.has_all(needs) {
            return Ok(());
        }
        let missing = needs.iter().find(|extension| !self.frame.extensions.has(*extension));
        let name = missing.map(|extension| extension.name()).unwrap_or_default();
        Err(format!("The extension \"{name}\" is used before \"ihave\" has enabled it.").into())
    }

    /// Returns the edited message, or `None` if it is unchanged.
    fn edited(&self) -> Result<Option<Edited>, Halt> {
        self.budget.charge_scan(16 * self.mail.fields().len())?;
        Ok(self.mail.edited())
    }

    fn outcome(mut self, error: Option<RunError>) -> Outcome {
        if self.plan.is_kept_implicitly() {
            // After an error, the original message is kept (RFC 5293 §7).
            let message = if error.is_some() { None } else { self.mail.edited() };
            self.plan.keep(std::mem::take(&mut self.flags), message);
        }
        let (actions, remember) = self.plan.finish();
        Outcome { actions, dropped_by: self.dropped_by, remember, error, trace: self.trace }
    }
}
