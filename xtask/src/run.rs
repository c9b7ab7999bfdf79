//! Runs other programs and finds the pinned tools.

use std::ffi::OsString;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use anyhow::{Context, Result, bail};

use crate::stopwatch;

/// Writes one line to stderr; stdout stays free for data.
pub fn say(line: &str) {
    // There is nowhere to report a closed stderr.
    let _ = writeln!(std::io::stderr(), "{line}");
}

/// Runs `program` in `root` and fails unless it exits with zero.
pub fn run(root: &Path, program: &str, arguments: &[&str]) -> Result<()> {
    run_with(root, program, arguments, &[])
}

/// Runs `program` in `root` with extra environment variables and fails unless it exits with zero.
pub fn run_with(root: &Path, program: &str, arguments: &[&str], variables: &[(&str, &str)]) -> Result<()> {
    let mut command = command(root, program, arguments)?;
    command.envs(variables.iter().copied());
    finish(command)
}

/// Returns a command that runs in `root` and finds the pinned tools.
pub fn command(root: &Path, program: &str, arguments: &[&str]) -> Result<Command> {
    let mut command = Command::new(program);
    command.args(arguments).env("PATH", search_path()?).current_dir(root);
    Ok(command)
}

/// Returns a command that does the same in the CPU time that others leave.
pub fn at_low_priority(command: &Command) -> Command {
    let mut nice = Command::new("nice");
    nice.args(["-n", "15"]).arg(command.get_program()).args(command.get_args());
    nice.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    if let Some(directory) = command.get_current_dir() {
        nice.current_dir(directory);
    }
    nice
}

/// Runs a command and fails unless it exits with zero.
pub fn finish(command: Command) -> Result<()> {
    wait(start(command)?)
}

/// Like [`finish`], but passes each line that the command prints to `observer`.
pub fn observe(mut command: Command, mut observer: impl FnMut(&str)) -> Result<()> {
    let (reader, writer) = std::io::pipe()?;
    command.stdout(writer.try_clone()?).stderr(writer).env("CARGO_TERM_COLOR", "never");
    let started = start(command)?;
    for line in BufReader::new(reader).split(b'\n') {
        observer(&String::from_utf8_lossy(&line?));
    }
    wait(started)
}

fn start(mut command: Command) -> Result<(String, Child)> {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let line = words.map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ");
    say(&format!("$ {line}"));
    let child = command.spawn().with_context(|| format!("failed to start `{line}`"))?;
    Ok((line, child))
}

fn wait((line, mut child): (String, Child)) -> Result<()> {
    match stopwatch::wait(&mut child)? {
        status if status.success() => Ok(()),
        status => bail!("`{line}` failed: {status}"),
    }
}

/// Returns cargo's target directory.
pub fn target(root: &Path) -> PathBuf {
    root.join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()))
}

/// Returns the standard output of `program`, which must exit with zero.
pub fn output(root: &Path, program: &str, arguments: &[&str]) -> Result<String> {
    let output = command(root, program, arguments)?
        .output()
        .with_context(|| format!("failed to start `{program}`"))?;
    if !output.status.success() {
        bail!("`{program} {}` failed: {}", arguments.join(" "), String::from_utf8_lossy(&output.stderr));
    }
    String::from_utf8(output.stdout).with_context(|| format!("`{program}` did not print UTF-8"))
}

/// Returns whether a program of this name is on the search path.
pub fn exists(program: &str) -> bool {
    let Ok(path) = search_path() else { return false };
    std::env::split_paths(&path).any(|directory| directory.join(program).is_file())
}

/// Fails, pointing to the install script, unless `program` is installed in the version that `.ci/tools` pins.
pub fn require_tool(root: &Path, program: &str) -> Result<()> {
    let pins = std::fs::read_to_string(root.join(".ci/tools")).context("reading .ci/tools")?;
    let wanted =
        pinned_version(&pins, program).with_context(|| format!("`{program}` is not in .ci/tools"))?;
    if !exists(program) {
        bail!("`{program}` {wanted} is missing: run `bash .ci/install`");
    }
    let printed = output(root, program, &["--version"])?;
    if !printed.split_whitespace().any(|word| word == wanted) {
        bail!("`{program}` must be {wanted} but is {}: run `bash .ci/install`", printed.trim());
    }
    Ok(())
}

/// Returns the version of `program` in the text of `.ci/tools`: lines of name, version and package.
fn pinned_version<'a>(pins: &'a str, program: &str) -> Option<&'a str> {
    pins.lines().filter(|line| !line.starts_with('#')).find_map(|line| {
        let (name, rest) = line.split_once(' ')?;
        (name == program).then(|| rest.split_whitespace().next()).flatten()
    })
}

/// Returns a search path on which the pinned tools take precedence.
fn search_path() -> Result<OsString> {
    let mut directories = vec![tools_directory().join("bin")];
    directories.extend(std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()));
    Ok(std::env::join_paths(directories)?)
}

/// Where `.ci/install` puts the tools; outside `target/`, so that a fresh clone need not build them again.
fn tools_directory() -> PathBuf {
    if let Some(chosen) = std::env::var_os("FACTEUR_TOOLS") {
        return PathBuf::from(chosen);
    }
    let home = std::env::var_os("HOME").map(PathBuf::from).unwrap_or_default();
    home.join(".cache").join("facteur-tools")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pins_are_found_by_name_and_comments_are_skipped() {
        let pins = "# typos 9.9.9 a\ntypos 1.2.3 typos\ncargo-deny 4.5.6 b\n";
        assert_eq!(pinned_version(pins, "typos"), Some("1.2.3"));
        assert_eq!(pinned_version(pins, "cargo-deny"), Some("4.5.6"));
        assert_eq!(pinned_version(pins, "cargo-nextest"), None);
    }

    #[test]
    fn a_failing_program_is_an_error() {
        assert!(run(Path::new("."), "false", &[]).is_err());
        assert!(run(Path::new("."), "true", &[]).is_ok());
        assert!(run(Path::new("."), "no-such-program-anywhere", &[]).is_err());
    }
}
