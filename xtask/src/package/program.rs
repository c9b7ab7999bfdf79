//! The binary to package and its metadata.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use crate::run;

/// The Cargo profile of an optimised server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Profile {
    /// The profile that `cargo install` uses too.
    #[default]
    Release,
    /// Whole-program optimisation, which needs far more memory to build.
    Dist,
}

impl Profile {
    /// Returns the profile's name, which is also that of its output directory.
    pub fn name(self) -> &'static str {
        match self {
            Self::Release => "release",
            Self::Dist => "dist",
        }
    }
}

/// The binary and its provenance.
#[derive(Debug)]
pub struct Program {
    /// The file.
    pub file: PathBuf,
    /// The version in `Cargo.toml`.
    pub version: String,
    /// The commit that is checked out.
    pub revision: String,
    /// The timestamp of packaged files, in Unix seconds, which makes packages reproducible.
    pub epoch: String,
}

impl Program {
    /// Uses the given binary, or builds one with `profile`.
    pub fn find(root: &Path, given: Option<&Path>, profile: Profile) -> Result<Self> {
        let file = match given {
            Some(file) => std::path::absolute(file)?,
            None => build_server(root, profile)?,
        };
        if !file.is_file() {
            bail!("{}: no such binary", file.display());
        }
        Ok(Self {
            file,
            version: workspace_version(root)?,
            revision: git(root, &["rev-parse", "HEAD"]).unwrap_or_default(),
            epoch: epoch(root)?,
        })
    }

    /// Writes a stripped copy of the binary.
    pub fn strip_to(&self, root: &Path, target: &Path) -> Result<()> {
        let (from, to) = (self.file.to_string_lossy(), target.to_string_lossy());
        run::run(root, "strip", &["--strip-all", "-o", &to, &from])
    }
}

/// Builds the server, and returns its path.
pub fn build_server(root: &Path, profile: Profile) -> Result<PathBuf> {
    let name = profile.name();
    let build = ["build", "--locked", "--profile", name, "--bin", "facteur"];
    run::run(root, "cargo", &build)?;
    Ok(run::target(root).join(name).join("facteur"))
}

fn workspace_version(root: &Path) -> Result<String> {
    let manifest = std::fs::read_to_string(root.join("Cargo.toml")).context("reading Cargo.toml")?;
    let manifest: toml::Table = manifest.parse()?;
    let package = manifest.get("workspace").and_then(|table| table.get("package"));
    let version = package.and_then(|package| package.get("version")).and_then(toml::Value::as_str);
    Ok(version.context("Cargo.toml has no workspace version")?.to_owned())
}

/// Returns `SOURCE_DATE_EPOCH`, which packagers set to fix all file times, or else the commit time.
fn epoch(root: &Path) -> Result<String> {
    let text = match std::env::var("SOURCE_DATE_EPOCH") {
        Ok(text) => text,
        Err(_) => git(root, &["log", "-1", "--format=%ct"]).context("without git, set SOURCE_DATE_EPOCH")?,
    };
    text.parse::<u64>().with_context(|| format!("SOURCE_DATE_EPOCH: `{text}` is not a number of seconds"))?;
    Ok(text)
}

fn git(root: &Path, arguments: &[&str]) -> Result<String> {
    Ok(run::output(root, "git", arguments)?.trim().to_owned())
}
