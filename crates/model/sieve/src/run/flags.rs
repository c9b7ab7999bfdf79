//! Flags and keywords (RFC 5232).

use super::{Halt, Run};
use crate::program::{FlagChange, Text, Variable};

impl Run<'_, '_> {
    /// `setflag`, `addflag` and `removeflag`
    pub(super) fn change_flags(
        &mut self,
        change: FlagChange,
        variable: Option<&Variable>,
        flags: &[Text],
    ) -> Result<(), Halt> {
        let named = self.flags_of(flags)?;
        let mut now = match (change, variable) {
            (FlagChange::Set, _) => Vec::new(),
            (_, Some(variable)) => split(self.variable(variable)),
            (_, None) => std::mem::take(&mut self.flags),
        };
        match change {
            FlagChange::Set | FlagChange::Add => now.extend(named),
            FlagChange::Remove => now.retain(|flag| !has(&named, flag)),
        }
        let now = deduplicated(now);
        match variable {
            Some(variable) => self.set_variable(variable, now.join(" ").into_bytes()),
            None => self.flags = now,
        }
        Ok(())
    }

    /// Returns the deduplicated flags in the strings, ignoring invalid ones (§2).
    pub(super) fn flags_of(&self, texts: &[Text]) -> Result<Vec<String>, Halt> {
        let mut flags = Vec::new();
        for text in texts {
            flags.extend(split(&self.value(text)?));
        }
        Ok(deduplicated(flags))
    }

    /// Returns the action's `:flags`, or else the internal flags variable (§3).
    pub(super) fn flags_or_set(&self, flags: Option<&Vec<Text>>) -> Result<Vec<String>, Halt> {
        match flags {
            Some(flags) => self.flags_of(flags),
            None => Ok(self.flags.clone()),
        }
    }
}

/// Returns the flags in a string.
pub(super) fn split(value: &[u8]) -> Vec<String> {
    let words = value.split(u8::is_ascii_whitespace).filter(|word| is_flag(word));
    words.map(|word| String::from_utf8_lossy(word).into_owned()).collect()
}

fn has(flags: &[String], flag: &str) -> bool {
    flags.iter().any(|other| other.eq_ignore_ascii_case(flag))
}

fn deduplicated(flags: Vec<String>) -> Vec<String> {
    let mut once: Vec<String> = Vec::with_capacity(flags.len());
    for flag in flags {
        if once.len() < FLAGS_MAX && !has(&once, &flag) {
            once.push(flag);
        }
    }
    once
}

/// Maximum number of flags per message.
const FLAGS_MAX: usize = 100;

/// `use-attr`: a known or extension special-use attribute (RFC 6154 §6)
pub(crate) fn is_special_use(word: &[u8]) -> bool {
    let atom = word.strip_prefix(b"\\");
    atom.is_some_and(|atom| !atom.starts_with(b"\\") && is_flag(atom))
}

/// `flag-keyword`, or one of the system flags that can be set (RFC 9051 §9).
fn is_flag(word: &[u8]) -> bool {
    const SYSTEM: [&[u8]; 5] = [b"answered", b"flagged", b"deleted", b"seen", b"draft"];
    match word.strip_prefix(b"\\") {
        Some(name) => SYSTEM.iter().any(|known| known.eq_ignore_ascii_case(name)),
        None => {
            !word.is_empty()
                && word.iter().all(|byte| byte.is_ascii_graphic() && !b"(){%*\"\\]".contains(byte))
        }
    }
}
