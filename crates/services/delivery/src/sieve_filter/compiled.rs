//! Cache of recently compiled user scripts.

use std::num::NonZeroUsize;
use std::sync::Arc;

use lru::LruCache;
use parking_lot::Mutex;
use sieve::{CompileErrors, Options, Script};

/// Maximum number of cached scripts.
const SCRIPTS_MAX: NonZeroUsize = NonZeroUsize::new(512).expect("not zero");
/// Larger scripts are not cached, so that a few users cannot take all the memory.
const SCRIPT_BYTES_MAX: usize = 64 * 1024;
/// Nor are scripts with larger regular expressions: a few characters can compile to megabytes.
const REGEX_BYTES_MAX: usize = 512 * 1024;

/// The result of compiling a script.
pub(super) type CompileResult = Result<Arc<Script>, CompileErrors>;

/// Caches compile results, including errors, by the hash of the source.
pub(super) struct CompiledScripts {
    options: Options,
    cache: Mutex<LruCache<blake3::Hash, CompileResult>>,
}

impl CompiledScripts {
    pub(super) fn new(options: Options) -> Self {
        Self { options, cache: Mutex::new(LruCache::new(SCRIPTS_MAX)) }
    }

    /// Returns the cached compile result of a script.
    pub(super) fn find(&self, source: &[u8]) -> Option<CompileResult> {
        let name = blake3::hash(source);
        self.cache.lock().get(&name).cloned()
    }

    /// Compiles a script and caches the result. The time grows with its size.
    pub(super) fn check(&self, source: &[u8]) -> CompileResult {
        let checked = Script::compile(source, &self.options).map(Arc::new);
        let regex_bytes = checked.as_ref().map_or(0, |script| script.regex_bytes());
        if source.len() <= SCRIPT_BYTES_MAX && regex_bytes <= REGEX_BYTES_MAX {
            let name = blake3::hash(source);
            self.cache.lock().put(name, checked.clone());
        }
        checked
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compile_result_is_cached() {
        let scripts = CompiledScripts::new(Options::default());
        assert!(scripts.find(b"keep;").is_none());
        let first = scripts.check(b"keep;").expect("a valid script");
        let again = scripts.find(b"keep;").expect("remembered").expect("a valid script");
        assert!(Arc::ptr_eq(&first, &again));
        assert!(scripts.check(b"kept;").is_err());
        assert!(scripts.find(b"kept;").is_some_and(|checked| checked.is_err()));
        let long = format!("keep;{}", " ".repeat(SCRIPT_BYTES_MAX));
        let large = "require \"regex\"; if header :regex \"a\" \"([ab]{1000}){20}\" { stop; }";
        for script in [long.as_str(), large] {
            assert!(scripts.check(script.as_bytes()).is_ok(), "{script}");
            assert!(scripts.find(script.as_bytes()).is_none(), "{script}");
        }
    }
}
