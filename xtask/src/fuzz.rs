//! Runs the targets in `fuzz/` under libFuzzer. The stable compiler can instrument code for it; only sanitizers need a nightly one.

use std::path::Path;

use anyhow::{Context, Result, bail, ensure};

use crate::run;

/// The time of each target, unless `FUZZ_SECONDS` sets it.
const SECONDS: &str = "60";
/// `RUSTFLAGS` replaces the flags in `.cargo/config.toml`, so the first repeats those.
const FLAGS: &str = "--cfg tokio_unstable --cfg fuzzing -C passes=sancov-module -C llvm-args=-sanitizer-coverage-level=3 \
    -C llvm-args=-sanitizer-coverage-inline-8bit-counters -C llvm-args=-sanitizer-coverage-pc-table \
    -C llvm-args=-sanitizer-coverage-trace-compares";

/// Builds and runs every target. New inputs collect in `target/fuzz/corpus`, from which the next run continues.
pub fn all_targets(root: &Path) -> Result<()> {
    let directory = run::target(root).join("fuzz");
    // With an explicit target, build scripts and macros are not instrumented.
    let host = run::output(root, "rustc", &["--print", "host-tuple"])?;
    let build = ["build", "--locked", "--manifest-path", "fuzz/Cargo.toml", "--target", host.trim()];
    let variables = [("RUSTFLAGS", FLAGS), ("CARGO_TARGET_DIR", &directory.to_string_lossy())];
    run::run_with(root, "cargo", &build, &variables)?;
    let programs = directory.join(host.trim()).join("debug");
    let sources = run::output(root, "git", &["ls-files", "fuzz/targets/*.rs"])?;
    ensure!(!sources.trim().is_empty(), "Git knows no file in fuzz/targets");
    let mut failed = Vec::new();
    for source in sources.lines() {
        let name =
            Path::new(source).file_stem().and_then(|name| name.to_str()).context("the name of a target")?;
        if let Err(error) = fuzz(root, &directory, &programs, name) {
            failed.push(format!("{name}: {error:#}"));
        }
    }
    if failed.is_empty() {
        Ok(())
    } else {
        bail!("{}\nthe failing inputs are in {}", failed.join("\n"), directory.display())
    }
}

fn fuzz(root: &Path, directory: &Path, programs: &Path, name: &str) -> Result<()> {
    let found = directory.join("corpus").join(name);
    std::fs::create_dir_all(&found)?;
    let seconds = std::env::var("FUZZ_SECONDS").unwrap_or_else(|_| SECONDS.to_owned());
    let mut command = run::command(
        root,
        &programs.join(name).to_string_lossy(),
        &["-verbosity=0", "-print_final_stats=1", "-timeout=60"],
    )?;
    command.arg(format!("-max_total_time={seconds}"));
    command.arg(format!("-artifact_prefix={}-", directory.join(name).display()));
    command.arg(found).arg(Path::new("fuzz/corpus").join(name));
    if name == "mime" {
        command.arg("crates/model/mail-message/corpus/messages");
    }
    run::finish(command)
}
