//! Locates or builds the binary under test.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

/// Returns the path of the `facteur` binary.
///
/// `cargo xtask` builds it once for all tests and sets `FACTEUR_BINARY`. Otherwise cargo rebuilds it here, so that a
/// test never runs a stale binary.
///
/// # Panics
/// If the build fails.
pub fn path() -> &'static Path {
    static PATH: OnceLock<PathBuf> = OnceLock::new();
    PATH.get_or_init(|| named("FACTEUR_BINARY").unwrap_or_else(|| build("facteur")))
}

/// Returns the path of the mock next version of the binary; see `tests/next`.
///
/// `FACTEUR_NEXT_BINARY` overrides it. `cargo xtask upgrade` points that at the current version, and uses an earlier
/// one as the binary under test.
///
/// # Panics
/// If the build fails.
pub fn next() -> &'static Path {
    static PATH: OnceLock<PathBuf> = OnceLock::new();
    PATH.get_or_init(|| named("FACTEUR_NEXT_BINARY").unwrap_or_else(|| build("facteur-next")))
}

fn named(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).map(PathBuf::from)
}

/// Returns the root of the repository.
///
/// # Panics
/// Never: this package is a folder in it.
#[must_use]
pub fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("invariant: tests/ is in the repository")
}

/// Returns the cargo target directory that contains the running test.
///
/// # Panics
/// If the test binary is not where cargo puts it.
#[must_use]
pub fn target_directory() -> PathBuf {
    let test = std::env::current_exe().expect("the path of this test");
    let profile = test.parent().and_then(Path::parent);
    let target = profile.and_then(Path::parent);
    target.expect("target/PROFILE/deps/TEST").to_owned()
}

fn build(program: &str) -> PathBuf {
    let target = target_directory();
    // Include the tests: a different selection would resolve different features and recompile everything.
    let status = Command::new(env!("CARGO"))
        .args(["build", "--quiet", "--workspace", "--tests", "--bins", "--target-dir"])
        .arg(&target)
        .current_dir(repository())
        .status();
    assert!(status.is_ok_and(|status| status.success()), "`cargo build --workspace --tests --bins` failed");
    target.join("debug").join(program)
}
