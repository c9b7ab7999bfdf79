//! Server-wide extension settings and resource limits.

use crate::extension::Extensions;

/// Compile-time options and limits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    /// The extensions that scripts may require.
    pub extensions: Extensions,
    /// Maximum script size in bytes.
    pub script_bytes_max: usize,
    /// Maximum nesting depth of blocks and tests. RFC 5228 §2.10.7 requires at least 15 of each.
    pub nesting_max: usize,
    /// Maximum number of commands and tests per script.
    pub commands_max: usize,
    /// Maximum total memory of a script's regular expressions, in bytes.
    pub regex_bytes_max: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            extensions: Extensions::all(),
            script_bytes_max: 1 << 20,
            nesting_max: 32,
            commands_max: 20_000,
            regex_bytes_max: 16 << 20,
        }
    }
}

/// Run-time options and limits of one evaluation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunOptions {
    /// Maximum steps across all scripts. A step is a command, a test or 64 scanned bytes.
    pub steps_max: u64,
    /// Maximum number of stored copies.
    pub stores_max: usize,
    /// Maximum number of redirect addresses.
    pub redirects_max: usize,
    /// Whether `vacation` does nothing once an earlier script has run it.
    pub has_one_vacation: bool,
    /// Maximum number of notifications.
    pub notifies_max: usize,
    /// Maximum number of includes.
    pub includes_max: usize,
    /// Maximum include depth, counting the top-level script. RFC 6609 §3.1 requires at least 3.
    pub include_depth_max: usize,
    /// Maximum size of a variable in bytes; longer values are truncated at a character boundary. RFC 5229 §6 requires
    /// 4,000 characters.
    pub variable_bytes_max: usize,
    /// Maximum bytes of text that `body` and `extracttext` decode.
    pub text_bytes_max: usize,
    /// Maximum total number of added header fields, replacements and enclosures.
    pub edits_max: usize,
    /// Maximum number of tracking entries that `duplicate` tests may record.
    pub duplicates_max: usize,
    /// Maximum tracking period for replies and duplicates, in seconds.
    pub memory_seconds_max: u32,
    /// Maximum memory of the regular expressions that one test compiles at run time, in bytes.
    pub regex_bytes_max: usize,
    /// Whether the outcome includes an execution trace.
    pub trace: bool,
    /// The envelope sender of `vacation` replies.
    pub vacation_sender: VacationSender,
}

/// The envelope sender of `vacation` replies.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum VacationSender {
    /// `<>`, as RFC 5230 §5.1 recommends.
    #[default]
    Null,
    /// The main address of the account.
    Account,
    /// The same address for all accounts.
    Fixed(String),
}

impl VacationSender {
    /// Returns the sender for an account with this main address; empty for `<>`.
    pub(crate) fn address(&self, account: String) -> String {
        match self {
            Self::Null => String::new(),
            Self::Account => account,
            Self::Fixed(address) => address.clone(),
        }
    }
}

impl Default for RunOptions {
    fn default() -> Self {
        Self {
            steps_max: 5_000_000,
            stores_max: 32,
            redirects_max: 8,
            has_one_vacation: false,
            notifies_max: 4,
            includes_max: 64,
            include_depth_max: 10,
            variable_bytes_max: 8 << 10,
            text_bytes_max: 8 << 20,
            edits_max: 100,
            duplicates_max: 32,
            memory_seconds_max: 90 * 86_400,
            regex_bytes_max: 4 << 20,
            trace: false,
            vacation_sender: VacationSender::Null,
        }
    }
}
