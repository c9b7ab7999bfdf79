//! Passes the version and the optimisation level to the binary. No library sees them, so a new commit recompiles only
//! this crate.

use std::env;
use std::path::Path;
use std::process::Command;

/// The number of hexadecimal digits of a commit in the version.
const COMMIT_DIGITS: usize = 8;

fn main() -> Result<(), env::VarError> {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed=SOURCE_COMMIT");
    // `cfg(debug_assertions)` would not do: a profile sets it independently.
    println!("cargo::rustc-env=OPT_LEVEL={}", env::var("OPT_LEVEL")?);
    let mut version = env::var("CARGO_PKG_VERSION")?;
    let given = env::var("SOURCE_COMMIT").ok().filter(|commit| !commit.is_empty());
    if let Some(commit) = given.or_else(checked_out_commit) {
        if !commit.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            println!("cargo::error=SOURCE_COMMIT must be a hexadecimal commit ID, not {commit:?}");
        }
        version += &format!("+{commit:.COMMIT_DIGITS$}");
    }
    println!("cargo::rustc-env=BUILD_VERSION={version}");
    Ok(())
}

fn checked_out_commit() -> Option<String> {
    // A source archive may have been unpacked inside another repository.
    if !Path::new("../../.git").exists() {
        return None;
    }
    for name in ["HEAD", "refs/heads", "reftable"] {
        let path = git(&["rev-parse", "--git-path", name])?;
        // A missing path would rerun this script for every build.
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "HEAD"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
