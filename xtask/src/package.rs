//! `cargo xtask package`: builds the installable packages.
//!
//! `deb` builds a Debian package from `deploy/debian`, `image` an OCI image from `deploy/image`. Both contain the
//! binary and a software bill of materials ([`sbom`]). Neither needs network access.

mod deb;
mod image;
mod libraries;
mod notices;
mod program;
mod sbom;
mod staging;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use crate::run;
pub use program::build_server;

/// The command-line options other than the kind of package.
#[derive(Debug, Default, PartialEq, Eq)]
struct Options {
    /// The binary; built if not given.
    binary: Option<PathBuf>,
    /// The output directory.
    out: Option<PathBuf>,
    /// The image name.
    name: Option<String>,
}

/// Builds one kind of package.
pub fn package(root: &Path, what: &str, options: &[&str]) -> Result<()> {
    let make = match what {
        "deb" => deb::make,
        "image" => image::make,
        _ => bail!("unknown package kind `{what}`: expected `deb` or `image`"),
    };
    let options = Options::parse(what, options)?;
    let out = match &options.out {
        Some(directory) => std::path::absolute(directory)?,
        None => run::target(root).join("package"),
    };
    std::fs::create_dir_all(&out).with_context(|| format!("creating {}", out.display()))?;
    let program = program::Program::find(root, options.binary.as_deref())?;
    make(root, &program, &out, options.name.as_deref())
}

impl Options {
    fn parse(what: &str, words: &[&str]) -> Result<Self> {
        let mut options = Self::default();
        let mut words = words.iter();
        while let Some(option) = words.next() {
            let value = words
                .next()
                .with_context(|| format!("`{option}` needs a value"))?;
            match (*option, what) {
                ("--binary", _) => options.binary = Some(value.into()),
                ("--out", _) => options.out = Some(value.into()),
                ("--name", "image") => options.name = Some((*value).to_owned()),
                _ => bail!("`package {what}` has no option `{option}`"),
            }
        }
        Ok(options)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_parsed() {
        let read = Options::parse("image", &["--binary", "a", "--name", "b", "--out", "c"]).expect("valid");
        let expected = Options {
            binary: Some("a".into()),
            out: Some("c".into()),
            name: Some("b".to_owned()),
        };
        assert_eq!(read, expected);
        assert_eq!(Options::parse("deb", &[]).expect("valid"), Options::default());
    }

    #[test]
    fn invalid_arguments_are_reported() {
        let check = |what: &str, words: &[&str], expected: &str| {
            let error = Options::parse(what, words).expect_err(expected).to_string();
            assert_eq!(error, expected);
        };
        check("deb", &["--binary"], "`--binary` needs a value");
        check("deb", &["--name", "a"], "`package deb` has no option `--name`");
        check(
            "image",
            &["--push", "a"],
            "`package image` has no option `--push`",
        );
        let unknown = package(Path::new("."), "rpm", &[])
            .expect_err("unknown")
            .to_string();
        assert_eq!(unknown, "unknown package kind `rpm`: expected `deb` or `image`");
    }
}
