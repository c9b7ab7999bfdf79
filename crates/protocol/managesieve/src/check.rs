//! Validates Sieve scripts and formats their diagnostics.

use std::fmt::Write as _;
use std::sync::Arc;

use mailstore::script::{ScriptList, ScriptName};
use mailstore::{Rejection, StoreError};
use sieve::{CompileErrors, Location, Options, Script};
use tokio::sync::Semaphore;

/// Maximum number of concurrent checks. A large script keeps a CPU busy for a while.
const CHECKS_MAX: usize = 2;

/// Compiles scripts on blocking threads, so that they delay no other session.
pub struct ScriptChecker {
    options: Arc<Options>,
    permits: Arc<Semaphore>,
}

impl ScriptChecker {
    /// Returns a checker for this dialect and its limits.
    #[must_use]
    pub fn new(options: Options) -> Self {
        Self { options: Arc::new(options), permits: Arc::new(Semaphore::new(CHECKS_MAX)) }
    }

    /// Returns the maximum script size in bytes.
    pub(crate) fn bytes_max(&self) -> usize {
        self.options.script_bytes_max
    }

    /// Fails if a script of this size is too large.
    pub(crate) fn check_size(&self, size: u64) -> Result<(), Rejection> {
        if size > self.bytes_max() as u64 { Err(Rejection::ScriptTooLarge) } else { Ok(()) }
    }

    /// Compiles a script and returns it or the text of its errors.
    ///
    /// # Errors
    ///
    /// Fails if the script is too large, or the check itself could not run.
    pub async fn run(
        &self,
        name: Option<&ScriptName>,
        script: &[u8],
    ) -> Result<Result<Script, String>, StoreError> {
        // RFC 5804 §2.6.
        if script.is_empty() {
            return Ok(Err("The script is empty".to_owned()));
        }
        self.check_size(script.len() as u64)?;
        let permit = Arc::clone(&self.permits).acquire_owned().await;
        let options = Arc::clone(&self.options);
        let script = script.to_vec();
        let checked = tokio::task::spawn_blocking(move || {
            let checked = Script::compile(&script, &options);
            drop(permit);
            checked
        });
        let checked = checked.await.map(|compiled| compiled.map_err(|errors| format_errors(name, &errors)));
        checked.map_err(|error| StoreError::Internal(format!("script check task failed: {error}")))
    }
}

/// Formats compile errors, one per line. Roundcube highlights the line number after `line`, and splits errors at the
/// script name that precedes it.
fn format_errors(name: Option<&ScriptName>, errors: &CompileErrors) -> String {
    let mut text = String::new();
    for error in errors.all() {
        let line_end = if text.is_empty() { "" } else { "\r\n" };
        let name = name.map(|name| format!("{name}: ")).unwrap_or_default();
        let line = error.line;
        let column = error.column;
        let message = &error.message;
        // Writing to a string cannot fail.
        let _ = write!(text, "{line_end}{name}line {line}: column {column}: {message}");
    }
    text
}

/// Returns a warning that lists any included scripts that are missing. They may be uploaded later (RFC 6609 §3), so
/// this is not an error. It is a single line, because sieve-connect treats more as a refusal.
pub(crate) fn warning(script: &Script, known: &ScriptList) -> Option<String> {
    let is_missing = |name: &str| {
        let name = ScriptName::parse(name);
        name.is_none_or(|name| !known.sizes.contains_key(&name))
    };
    let included = script.includes().iter();
    let missing = included.filter(|(location, name)| *location == Location::Personal && is_missing(name));
    let names: Vec<String> = missing.map(|(_, name)| format!("\"{name}\"")).collect();
    (!names.is_empty()).then(|| format!("Included scripts do not exist yet: {}", names.join(", ")))
}
