//! The files of a release, in one directory. Nothing is published.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};

use super::program::Program;
use super::staging::{Staging, set_mode};
use super::{deb, image, notices, sbom};
use crate::manual;
use crate::run::{self, say};

/// The checksums of all other files. It is written last, so a directory without it is incomplete.
const CHECKSUMS: &str = "SHA256SUMS";

/// The programs that make the files, and the Debian packages that have them.
const TOOLS: &[(&str, &str)] = &[
    ("strip", "binutils"),
    ("dh", "debhelper"),
    ("dpkg-buildpackage", "dpkg-dev"),
    ("buildah", "buildah"),
    ("python3", "python3"),
];

/// What the tarball has from the repository, at the same paths, so that the manual's commands and links work in it.
const SHIPPED: &[&str] = &[":(glob)*.md", "LICENSE-*", "docs", "deploy", "helm", "proto"];

/// Checks that the tools are installed, and that the work tree is a commit with a changelog and a chart of its version.
pub fn check_sources(root: &Path, allows_dirty: bool) -> Result<()> {
    let missing = TOOLS.iter().filter(|(tool, _)| !run::exists(tool));
    let missing = Vec::from_iter(missing.map(|(_, package)| *package));
    ensure!(missing.is_empty(), "first run `apt install {}`", missing.join(" "));
    let changes = run::output(root, "git", &["status", "--porcelain"])?;
    ensure!(
        allows_dirty || changes.is_empty(),
        "commit these changes first, or pass --allow-dirty for a trial:\n{changes}"
    );
    let version = env!("CARGO_PKG_VERSION");
    for (file, line) in [
        ("CHANGELOG.md", changelog_heading(version)),
        ("helm/facteur/Chart.yaml", format!("version: {version}")),
    ] {
        let text = fs::read_to_string(root.join(file)).with_context(|| format!("reading {file}"))?;
        ensure!(text.lines().any(|own| own == line), "{file} has no line `{line}`");
    }
    Ok(())
}

/// Checks that the binary was built from the sources that it is released with.
pub fn check_binary(root: &Path, program: &Program, allows_dirty: bool) -> Result<()> {
    let reported = run::output(root, &program.file.to_string_lossy(), &["--version"])?;
    let revision = (!allows_dirty).then_some(program.revision.as_str());
    if !is_build_of(reported.trim(), &program.version, revision) {
        bail!(
            "the binary is `{}`, but the sources are version {} at commit {:.8}",
            reported.trim(),
            program.version,
            program.revision
        );
    }
    Ok(())
}

/// Builds the files in a new directory below `out`.
pub fn make(root: &Path, program: &Program, out: &Path) -> Result<()> {
    let name = format!("facteur-{}", program.version);
    let release = Staging::new(out.join(&name))?;
    let inventory = sbom::make(root, program, &BTreeSet::new())?;
    release.text(&format!("{name}.cdx.json"), &inventory.list)?;
    let notices = notices::make(&inventory.components)?;
    release.text(&format!("{name}.notices.txt"), &notices)?;

    let platform = format!("{}-linux", std::env::consts::ARCH);
    let files = Staging::new(release.path().join(&name))?;
    stage_tracked(root, SHIPPED, &files)?;
    files.copy_directory(&manual::build(root)?, "html")?;
    files.text("components.cdx.json", &inventory.list)?;
    files.text("notices.txt", &notices)?;
    let binary = files.prepare_path("facteur")?;
    program.strip_to(root, &binary)?;
    set_mode(&binary, 0o755)?;
    archive(program, &files, &format!("{name}-{platform}.tar.gz"))?;

    let chart = Staging::new(release.path().join("facteur"))?;
    stage_tracked(&root.join("helm/facteur"), &["."], &chart)?;
    archive(program, &chart, &format!("{name}.tgz"))?;

    deb::make(root, program, release.path(), None)?;

    let tag = format!("{}:{}", image::NAME, program.version);
    image::make(root, program, release.path(), Some(&tag))?;
    let file = format!("oci-archive:{name}-{platform}.image.tar:{tag}");
    run::run(release.path(), "buildah", &["push", "--quiet", &tag, &file])?;

    release.text(CHECKSUMS, &checksums(release.path())?)?;
    say(&format!("release: {}", release.path().display()));
    Ok(())
}

/// Returns the heading of a version's changes. A development version gets its own section only when it is released.
fn changelog_heading(version: &str) -> String {
    if version.ends_with("-dev") { "## Unreleased".to_owned() } else { format!("## {version}") }
}

fn is_build_of(reported: &str, version: &str, revision: Option<&str>) -> bool {
    let (name, commit) = reported.split_once('+').unwrap_or((reported, ""));
    name == format!("facteur {version}")
        && revision.is_none_or(|revision| !commit.is_empty() && revision.starts_with(commit))
}

/// Copies the files that Git tracks, which leaves out caches and other products of tests.
fn stage_tracked(directory: &Path, patterns: &[&str], stage: &Staging) -> Result<()> {
    let listing = run::output(directory, "git", &[&["ls-files", "-z", "--stage", "--"], patterns].concat())?;
    for (about, name) in listing.split('\0').filter_map(|line| line.split_once('\t')) {
        let mode = if about.starts_with("100755") { 0o755 } else { 0o644 };
        stage.copy(&directory.join(name), name, mode)?;
    }
    Ok(())
}

/// Replaces a directory with a reproducible archive beside it.
fn archive(program: &Program, stage: &Staging, file: &str) -> Result<()> {
    let parent = stage.path().parent().context("a stage has a parent")?;
    let directory = stage.path().file_name().context("a stage has a name")?;
    let arguments = [
        "--create",
        "--gzip",
        "--sort=name",
        "--owner=root:0",
        "--group=root:0",
        &format!("--mtime=@{}", program.epoch),
        &format!("--file={file}"),
        "--remove-files",
        &directory.to_string_lossy(),
    ];
    run::run(parent, "tar", &arguments)
}

fn checksums(directory: &Path) -> Result<String> {
    let mut names = BTreeSet::new();
    for entry in fs::read_dir(directory)? {
        names.insert(entry?.file_name().to_string_lossy().into_owned());
    }
    run::output(directory, "sha256sum", &Vec::from_iter(names.iter().map(String::as_str)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_development_version_is_listed_as_unreleased() {
        assert_eq!(changelog_heading("1.2.0-dev"), "## Unreleased");
        assert_eq!(changelog_heading("1.2.0-rc.1"), "## 1.2.0-rc.1");
        assert_eq!(changelog_heading("1.2.0"), "## 1.2.0");
    }

    #[test]
    fn binary_must_have_the_version_and_commit_of_the_sources() {
        let commit = Some("0123abcd4567");
        for (reported, revision, is_accepted) in [
            ("facteur 1.2.0+0123abcd", commit, true),
            ("facteur 1.2.0+ffffabcd", commit, false),
            ("facteur 1.2.0", commit, false),
            ("facteur 1.2.0-dev+0123abcd", commit, false),
            ("facteur 1.1.0+0123abcd", commit, false),
            ("facteur 1.2.0+ffffabcd", None, true),
            ("facteur 1.1.0", None, false),
        ] {
            assert_eq!(is_build_of(reported, "1.2.0", revision), is_accepted, "{reported}");
        }
    }
}
