//! Cache of recently compiled user scripts.

use std::sync::Arc;

use lru::LruCache;
use parking_lot::Mutex;
use sieve::{CompileErrors, Options, Script};

/// The memory of an entry with an empty script.
const ENTRY_BYTES: usize = 1024;
/// The memory of a compiled script for each byte of its source, apart from regular expressions.
const BYTES_PER_SOURCE_BYTE: usize = 8;

/// The result of compiling a script.
pub(super) type CompileResult = Result<Arc<Script>, CompileErrors>;

/// Caches compile results, including errors, by the hash of the source.
pub(super) struct CompiledScripts {
    options: Options,
    bytes_max: usize,
    cache: Mutex<Cache>,
}

struct Cache {
    entries: LruCache<blake3::Hash, Entry>,
    /// The sum over the entries.
    bytes: usize,
}

struct Entry {
    result: CompileResult,
    bytes: usize,
}

impl CompiledScripts {
    pub(super) fn new(options: Options, bytes_max: usize) -> Self {
        Self { options, bytes_max, cache: Mutex::new(Cache { entries: LruCache::unbounded(), bytes: 0 }) }
    }

    /// Returns the cached compile result of a script.
    pub(super) fn find(&self, source: &[u8]) -> Option<CompileResult> {
        let name = blake3::hash(source);
        self.cache.lock().entries.get(&name).map(|entry| entry.result.clone())
    }

    /// Compiles a script, and caches the result if it fits. The time grows with its size.
    pub(super) fn check(&self, source: &[u8]) -> CompileResult {
        let result = Script::compile(source, &self.options).map(Arc::new);
        let regex_bytes = result.as_ref().map_or(0, |script| script.regex_bytes());
        let bytes = ENTRY_BYTES + source.len() * BYTES_PER_SOURCE_BYTE + regex_bytes;
        if bytes <= self.bytes_max {
            self.insert(blake3::hash(source), Entry { result: result.clone(), bytes });
        }
        result
    }

    fn insert(&self, name: blake3::Hash, entry: Entry) {
        let mut cache = self.cache.lock();
        cache.bytes += entry.bytes;
        if let Some(replaced) = cache.entries.put(name, entry) {
            cache.bytes -= replaced.bytes;
        }
        while cache.bytes > self.bytes_max
            && let Some((_, oldest)) = cache.entries.pop_lru()
        {
            cache.bytes -= oldest.bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn compile_result_is_cached() {
        let scripts = CompiledScripts::new(Options::default(), 32 * MIB);
        assert!(scripts.find(b"keep;").is_none());
        let first = scripts.check(b"keep;").expect("a valid script");
        let again = scripts.find(b"keep;").expect("remembered").expect("a valid script");
        assert!(Arc::ptr_eq(&first, &again));
        assert!(scripts.check(b"kept;").is_err());
        assert!(scripts.find(b"kept;").is_some_and(|checked| checked.is_err()));
    }

    #[test]
    fn script_with_many_expressions_is_cached_if_it_fits() {
        let rule = r#"if header :regex "from" "(\\w+)\\.(\\w+)@shop\\.example" { stop; }"#;
        let script = format!("require \"regex\"; {}", rule.repeat(20));
        for (bytes_max, is_cached) in [(2 * MIB, true), (MIB / 16, false)] {
            let scripts = CompiledScripts::new(Options::default(), bytes_max);
            scripts.check(b"keep;").expect("a valid script");
            scripts.check(script.as_bytes()).expect("a valid script");
            assert_eq!(scripts.find(script.as_bytes()).is_some(), is_cached);
            assert!(scripts.find(b"keep;").is_some());
        }
    }

    #[test]
    fn least_recently_used_scripts_make_room() {
        let scripts = CompiledScripts::new(Options::default(), 4 * MIB);
        let script = |number: u32| format!("keep; # {number}\n").into_bytes();
        for number in (0..5000).flat_map(|number| [number, 0]) {
            scripts.check(&script(number)).expect("a valid script");
        }
        let is_cached = |number| scripts.find(&script(number)).is_some();
        assert_eq!([0, 1, 2000, 4999].map(is_cached), [true, false, true, true]);
        let cache = scripts.cache.lock();
        assert_eq!(cache.bytes, cache.entries.iter().map(|(_, entry)| entry.bytes).sum::<usize>());
        assert!(cache.bytes <= 4 * MIB);
    }
}
