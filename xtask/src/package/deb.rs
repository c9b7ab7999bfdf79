//! The Debian package, which debhelper builds from `deploy/debian` and the files staged here.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use super::program::Program;
use super::staging::{Staging, set_mode};
use super::{notices, sbom};
use crate::manual;
use crate::run::{self, say};

/// Shells and the file names of their completions.
const COMPLETIONS: &[(&str, &str)] = &[("bash", "facteur"), ("zsh", "_facteur"), ("fish", "facteur.fish")];

/// Sets Debian's data directory in the sample configuration, which defaults to the working directory.
const DATA_DIRECTORY: (&str, &str) = ("#data_dir = \"facteur-data\"", "data_dir = \"/var/lib/facteur\"");

/// Packaged binaries go in `/usr/bin`; `/usr/local` is for manual installations.
const PROGRAM: (&str, &str) = ("/usr/local/bin/facteur", "/usr/bin/facteur");

/// Example configurations for programs used with the server.
const EXAMPLES: &[&str] = &["certbot", "exim", "fail2ban", "postfix", "roundcube", "webhook"];

/// Examples for monitoring, whose directories also have tests and sources.
const EXAMPLE_FILES: &[&str] = &[
    "grafana/delivery.json",
    "grafana/fleet.json",
    "grafana/proxies.json",
    "grafana/storage.json",
    "otel-collector.yaml",
    "prometheus/facteur.rules.yaml",
    "prometheus/prometheus.yaml",
];

/// Builds the package and its debug symbols package.
pub fn make(root: &Path, program: &Program, out: &Path, _name: Option<&str>) -> Result<()> {
    let staging = Staging::new(out.join("deb"))?;
    let source = Staging::new(staging.path().join("source"))?;
    stage_files(root, program, &source)?;
    write_packaging(root, program, &source)?;
    run::run_with(
        source.path(),
        "dpkg-buildpackage",
        &["--build=binary", "--no-sign"],
        &[("SOURCE_DATE_EPOCH", &program.epoch)],
    )?;
    let made = packages(staging.path())?;
    if made.is_empty() {
        bail!("dpkg-buildpackage produced no package in {}", staging.path().display());
    }
    for package in made {
        let target = out.join(package.file_name().context("a package has a name")?);
        fs::rename(&package, &target)?;
        say(&format!("package: {}", target.display()));
    }
    fs::remove_dir_all(staging.path())?;
    Ok(())
}

/// Stages the files to install.
fn stage_files(root: &Path, program: &Program, source: &Staging) -> Result<()> {
    source.copy(&program.file, "facteur", 0o755)?;
    let binary = source.path().join("facteur").to_string_lossy().into_owned();
    for (shell, name) in COMPLETIONS {
        let script = run::output(root, &binary, &["completions", shell])?;
        source.text(&format!("completions/{shell}/{name}"), &script)?;
    }
    source.text("facteur.toml", &replaced(root, "deploy/facteur.toml", DATA_DIRECTORY)?)?;
    for file in ["README.md", "CHANGELOG.md"] {
        source.copy(&root.join(file), file, 0o644)?;
    }
    source.copy_directory(&root.join("docs"), "docs")?;
    source.copy_directory(&manual::build(root)?, "html")?;
    for program in EXAMPLES {
        source.copy_directory(&root.join("deploy").join(program), &format!("examples/{program}"))?;
    }
    for file in EXAMPLE_FILES {
        source.copy(&root.join("deploy").join(file), &format!("examples/{file}"), 0o644)?;
    }
    let inventory = sbom::make(root, program, &BTreeSet::new())?;
    source.text("components.cdx.json", &inventory.list)?;
    source.text("notices.txt", &notices::make(&inventory.components)?)
}

/// Stages debhelper's input files.
fn write_packaging(root: &Path, program: &Program, source: &Staging) -> Result<()> {
    let unit = replaced(root, "deploy/facteur.service", PROGRAM)?;
    source.text("debian/facteur.service", &unit)?;
    let date = |format: &str| {
        let at = format!("--date=@{}", program.epoch);
        run::output(root, "date", &["--utc", &at, format]).map(|date| date.trim().to_owned())
    };
    let licence = fs::read_to_string(root.join("LICENSE-MIT")).context("reading LICENSE-MIT")?;
    let values = [
        ("@VERSION@", program.version.clone()),
        ("@DEBIAN-VERSION@", debian_version(&program.version)),
        ("@DATE@", date("+%Y-%m-%d")?),
        ("@TIME@", date("+%a, %d %b %Y %H:%M:%S +0000")?),
        ("@LICENSE-MIT@", indented(&licence)),
    ];
    for file in fs::read_dir(root.join("deploy/debian")).context("reading deploy/debian")? {
        let file = file?;
        let name = format!("debian/{}", file.file_name().to_string_lossy());
        let text = fs::read_to_string(file.path()).with_context(|| format!("reading {name}"))?;
        let text = values.iter().fold(text, |text, (placeholder, value)| text.replace(placeholder, value));
        source.text(&name, &text)?;
    }
    set_mode(&source.path().join("debian/rules"), 0o755)
}

/// Returns the contents of a file with one string replaced.
fn replaced(root: &Path, file: &str, (old, new): (&str, &str)) -> Result<String> {
    let text = fs::read_to_string(root.join(file)).with_context(|| format!("reading {file}"))?;
    if !text.contains(old) {
        bail!("{file} does not contain `{old}`");
    }
    Ok(text.replace(old, new))
}

/// Converts a version to Debian's format, in which `~` sorts first, so that `1.0.0-rc.1` is older than `1.0.0`.
fn debian_version(version: &str) -> String {
    format!("{}-1", version.replacen('-', "~", 1).replace('-', "."))
}

/// Formats text as a multi-line control field.
fn indented(text: &str) -> String {
    let line = |line: &str| match line.trim() {
        "" => " .".to_owned(),
        text => format!(" {text}"),
    };
    text.trim().lines().map(line).collect::<Vec<_>>().join("\n")
}

fn packages(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "deb") {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pre_release_sorts_before_release() {
        assert_eq!(debian_version("1.2.3"), "1.2.3-1");
        assert_eq!(debian_version("1.2.3-rc.1"), "1.2.3~rc.1-1");
        assert_eq!(debian_version("1.2.3-dev"), "1.2.3~dev-1");
    }

    #[test]
    fn empty_field_lines_become_dots() {
        assert_eq!(indented("MIT License\n\nPermission\n"), " MIT License\n .\n Permission");
    }

    #[test]
    fn replaced_strings_exist_in_shared_files() {
        let root = crate::repo::root().expect("the work tree");
        replaced(&root, "deploy/facteur.toml", DATA_DIRECTORY).expect("the data directory");
        replaced(&root, "deploy/facteur.service", PROGRAM).expect("the binary path");
        assert!(replaced(&root, "deploy/facteur.service", ("nothing of it", "")).is_err());
    }
}
