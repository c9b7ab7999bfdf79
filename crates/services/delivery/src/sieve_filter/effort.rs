//! Estimates whether scripts are cheap enough to run inline.

use consensus::CallCost;
use sieve::Extension;

use super::site::NamedScript;

/// Maximum size of a message that is filtered inline.
const MESSAGE_BYTES_MAX: usize = 64 << 10;
/// Maximum total size of scripts that run inline.
const SCRIPTS_BYTES_MAX: usize = 8 << 10;
/// Extensions whose cost can be far out of proportion to the script's size.
const COSTLY: [Extension; 4] =
    [Extension::Foreverypart, Extension::Ihave, Extension::Include, Extension::Regex];

/// Estimates whether the scripts finish faster than another thread can be woken. Typical scripts only compare a few
/// header fields.
pub(super) fn effort(scripts: &[NamedScript], message: &[u8]) -> CallCost {
    let scripts = || scripts.iter().map(|named| &named.script);
    let bytes: usize = scripts().map(|script| script.source_bytes()).sum();
    let is_costly = scripts().any(|script| {
        let extensions = script.extensions();
        COSTLY.iter().any(|extension| extensions.has(*extension))
    });
    if message.len() <= MESSAGE_BYTES_MAX && bytes <= SCRIPTS_BYTES_MAX && !is_costly {
        CallCost::Short
    } else {
        CallCost::Long
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use sieve::{Options, Script};

    use super::*;

    fn check(script: &str, message_bytes: usize, expected: CallCost) {
        let compiled = Script::compile(script.as_bytes(), &Options::default()).expect("valid");
        let named = NamedScript { name: "own".to_owned(), script: Arc::new(compiled), is_own: true };
        assert_eq!(effort(&[named], &vec![0; message_bytes]), expected, "{script}");
    }

    #[test]
    fn only_simple_scripts_run_inline() {
        let rule = "require \"fileinto\"; if header :contains \"subject\" \"a\" { fileinto \"b\"; }";
        check(rule, 8 << 10, CallCost::Short);
        check(rule, 1 << 20, CallCost::Long);
        let long = format!("{rule}{}", " ".repeat(SCRIPTS_BYTES_MAX));
        check(&long, 8 << 10, CallCost::Long);
        let regex = "require \"regex\"; if header :regex \"subject\" \"a+\" { stop; }";
        check(regex, 8 << 10, CallCost::Long);
    }
}
