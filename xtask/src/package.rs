//! `cargo xtask package` and `cargo xtask release`: build the installable packages.
//!
//! `deb` builds a Debian package from `deploy/debian`, `image` an OCI image from `deploy/image`. Both contain the
//! binary and a software bill of materials ([`sbom`]). A [`release`] has both, a tarball and the chart. None needs
//! network access once the crates and mdBook are downloaded.

mod deb;
mod image;
mod libraries;
mod notices;
mod program;
mod release;
mod sbom;
mod staging;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use crate::run;
pub use program::{Profile, build_server};

/// The command-line options other than the kind of package.
#[derive(Debug, Default, PartialEq, Eq)]
struct Options {
    /// The binary; built if not given.
    binary: Option<PathBuf>,
    /// The profile with which the binary is built.
    profile: Profile,
    /// The output directory.
    out: Option<PathBuf>,
    /// The image name.
    name: Option<String>,
    /// Whether a release may differ from the commit that it names.
    allows_dirty: bool,
}

/// Builds one kind of package.
pub fn package(root: &Path, what: &str, options: &[&str]) -> Result<()> {
    let make = match what {
        "deb" => deb::make,
        "image" => image::make,
        _ => bail!("unknown package kind `{what}`: expected `deb` or `image`"),
    };
    let options = Options::parse(what, options)?;
    let out = options.output_directory(root)?;
    let program = program::Program::find(root, options.binary.as_deref(), options.profile)?;
    make(root, &program, &out, options.name.as_deref())
}

/// Builds all files of a release.
pub fn release(root: &Path, options: &[&str]) -> Result<()> {
    let options = Options::parse("release", options)?;
    let out = options.output_directory(root)?;
    // The build takes an hour, so the sources are checked before it as well as after it.
    release::check_sources(root, options.allows_dirty)?;
    let program = program::Program::find(root, options.binary.as_deref(), options.profile)?;
    release::check_sources(root, options.allows_dirty)?;
    release::check_binary(root, &program, options.allows_dirty)?;
    release::make(root, &program, &out)
}

impl Options {
    /// Creates the output directory, and returns its absolute path.
    fn output_directory(&self, root: &Path) -> Result<PathBuf> {
        let out = match &self.out {
            Some(directory) => std::path::absolute(directory)?,
            None => run::target(root).join("package"),
        };
        std::fs::create_dir_all(&out).with_context(|| format!("creating {}", out.display()))?;
        Ok(out)
    }

    fn parse(what: &str, words: &[&str]) -> Result<Self> {
        let mut options = Self::default();
        let mut words = words.iter();
        while let Some(option) = words.next() {
            let mut value = || words.next().with_context(|| format!("`{option}` needs a value"));
            match (*option, what) {
                ("--binary", _) => options.binary = Some(value()?.into()),
                ("--out", _) => options.out = Some(value()?.into()),
                ("--dist", "deb" | "image") => options.profile = Profile::Dist,
                ("--name", "image") => options.name = Some((*value()?).to_owned()),
                ("--allow-dirty", "release") => options.allows_dirty = true,
                (_, "release") => bail!("`release` has no option `{option}`"),
                _ => bail!("`package {what}` has no option `{option}`"),
            }
        }
        if options.profile == Profile::Dist && options.binary.is_some() {
            bail!("`--dist` builds the binary, so it cannot be combined with `--binary`");
        }
        if what == "release" {
            options.profile = Profile::Dist;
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
            profile: Profile::Release,
            out: Some("c".into()),
            name: Some("b".to_owned()),
            allows_dirty: false,
        };
        assert_eq!(read, expected);
        assert_eq!(Options::parse("deb", &[]).expect("valid"), Options::default());
    }

    #[test]
    fn only_a_release_uses_dist_by_default() {
        let profile = |what: &str, words: &[&str]| Options::parse(what, words).expect("valid").profile.name();
        for what in ["deb", "image"] {
            assert_eq!(profile(what, &[]), "release");
            assert_eq!(profile(what, &["--dist", "--out", "a"]), "dist");
        }
        assert_eq!(profile("release", &[]), "dist");
        assert_eq!(profile("release", &["--binary", "a"]), "dist");
    }

    #[test]
    fn invalid_arguments_are_reported() {
        let check = |what: &str, words: &[&str], expected: &str| {
            let error = Options::parse(what, words).expect_err(expected).to_string();
            assert_eq!(error, expected);
        };
        check("deb", &["--binary"], "`--binary` needs a value");
        check(
            "deb",
            &["--dist", "--binary", "a"],
            "`--dist` builds the binary, so it cannot be combined with `--binary`",
        );
        check("release", &["--push"], "`release` has no option `--push`");
        check("deb", &["--name", "a"], "`package deb` has no option `--name`");
        check("image", &["--push", "a"], "`package image` has no option `--push`");
        let unknown = package(Path::new("."), "rpm", &[]).expect_err("unknown").to_string();
        assert_eq!(unknown, "unknown package kind `rpm`: expected `deb` or `image`");
    }
}
