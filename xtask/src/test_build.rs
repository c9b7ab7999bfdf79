//! The one build that all lints and tests share.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, bail};

use crate::{run, workspace_hack};

/// Selects every package.
pub const WORKSPACE: &[&str] = &["--workspace"];

/// Returns a Cargo command that works on the test build. `selection` is [`WORKSPACE`], or starts with [`packages`].
pub fn cargo(root: &Path, subcommand: &[&str], selection: &[&str]) -> Result<Command> {
    let mut command = run::command(root, "cargo", &[subcommand, selection].concat())?;
    // The only default feature is jemalloc, which takes two CPU-minutes to build and is slow without optimisation.
    command.arg("--no-default-features");
    command.env("RUSTC_WORKSPACE_WRAPPER", root.join(".ci/rustc"));
    Ok(command)
}

/// Returns whether a developer has an incremental test build, or has chosen the build settings.
pub fn is_set_up(root: &Path) -> bool {
    std::env::var_os("CARGO_INCREMENTAL").is_some() || program(root, "facteur").exists()
}

/// Runs this program again with CI's build settings, with which a first build is faster.
pub fn with_ci_settings(root: &Path, arguments: &[&str]) -> Result<()> {
    let xtask = std::env::current_exe()?;
    let script = ["-c", r#". .ci/build-settings && exec "$0" "$@""#, &xtask.to_string_lossy()];
    run::run(root, "bash", &[&script, arguments].concat())
}

/// Selects packages, with the features that their dependencies have in the whole workspace.
pub fn packages<'a>(names: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    let names = names.into_iter().chain([workspace_hack::NAME]);
    names.flat_map(|name| ["--package", name]).collect()
}

/// Builds everything, and fails if the compiler or clippy has a warning. Cargo repeats those of unchanged crates.
pub fn lint(root: &Path) -> Result<()> {
    let build = cargo(root, &["build", "--all-targets", "--locked", "--keep-going"], WORKSPACE)?;
    let mut counts = Vec::new();
    run::observe(build, |line| {
        run::say(line);
        let is_count = line.starts_with("warning: `") && line.contains(") generated ");
        if is_count || line.starts_with("error: could not compile") {
            counts.push(line.to_owned());
        }
    })
    .unwrap_or_else(|error| counts.push(format!("{error:#}")));
    if counts.is_empty() { Ok(()) } else { bail!("{}", counts.join("\n")) }
}

/// Builds the server and its mock next version, and returns their paths.
pub fn servers(root: &Path) -> Result<[PathBuf; 2]> {
    // Cargo resolves the features of dev-dependencies only if tests are selected.
    let selection = packages(["facteur", "next-version"]);
    run::finish(cargo(root, &["build", "--bins", "--tests"], &selection)?)?;
    Ok(["facteur", "facteur-next"].map(|name| program(root, name)))
}

/// Returns the path of a program of the test build.
pub fn program(root: &Path, name: &str) -> PathBuf {
    run::target(root).join("debug").join(name)
}

/// Runs the server of the test build: `cargo xtask run`.
pub fn run_server(root: &Path, arguments: &[&str]) -> Result<()> {
    let [server, _] = servers(root)?;
    run::run(Path::new("."), &server.to_string_lossy(), arguments)
}
