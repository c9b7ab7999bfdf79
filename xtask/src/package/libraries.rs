//! The binary's system dependencies, taken from this machine's Debian packages.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};

use crate::run;

/// An installed Debian package.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DebianPackage {
    pub name: String,
    pub version: String,
}

impl DebianPackage {
    /// Returns the installed package of this name.
    pub fn installed(root: &Path, name: &str) -> Result<Self> {
        let query = ["--show", "--showformat=${Version}", name];
        let version = run::output(root, "dpkg-query", &query)
            .with_context(|| format!("install Debian's package {name}"))?;
        Ok(Self {
            name: name.split(':').next().unwrap_or(name).to_owned(),
            version: version.trim().to_owned(),
        })
    }

    /// Returns the path of the package's copyright file.
    pub fn copyright(&self) -> PathBuf {
        Path::new("/usr/share/doc").join(&self.name).join("copyright")
    }

    /// Returns the files of the package.
    pub fn files(&self, root: &Path) -> Result<Vec<PathBuf>> {
        let listed = run::output(root, "dpkg-query", &["--listfiles", &self.name])?;
        Ok(listed.lines().map(PathBuf::from).collect())
    }
}

/// Returns the binary's dynamic loader and shared libraries, each with its package.
pub fn of_program(root: &Path, program: &Path) -> Result<Vec<(PathBuf, DebianPackage)>> {
    let listed = run::output(root, "ldd", &[&program.to_string_lossy()])?;
    let libraries = parse(&listed)?;
    let owned = libraries.into_iter().map(|path| {
        let owner = owner(root, &path)?;
        Ok((path, owner))
    });
    owned.collect()
}

/// Parses the output of ldd(1): `name => path (address)`, `path (address)` for the loader, and `name (address)` for the
/// vDSO.
fn parse(listed: &str) -> Result<Vec<PathBuf>> {
    if let Some(missing) = listed.lines().find(|line| line.ends_with("not found")) {
        bail!("a library is missing: {}", missing.trim());
    }
    let path = |line: &str| line.split_whitespace().find(|word| word.starts_with('/')).map(PathBuf::from);
    Ok(listed.lines().filter_map(path).collect())
}

/// Returns the package that owns a file. `/lib` is a symlink to `/usr/lib`, so packages may list either path.
fn owner(root: &Path, path: &Path) -> Result<DebianPackage> {
    let names = [path.display().to_string(), format!("/usr{}", path.display())];
    let answer = names
        .iter()
        .find_map(|name| run::output(root, "dpkg-query", &["--search", name]).ok())
        .with_context(|| format!("{}: not owned by any Debian package", path.display()))?;
    let package = answer.rsplit_once(": ").map_or("", |(package, _)| package);
    DebianPackage::installed(root, package)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loader_and_libraries_are_found() {
        let listed = "\tlinux-vdso.so.1 (0x00007ffd)\n\tlibc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x00007f1a)\n\
                      \t/lib64/ld-linux-x86-64.so.2 (0x00007f1b)\n";
        let expected = ["/lib/x86_64-linux-gnu/libc.so.6", "/lib64/ld-linux-x86-64.so.2"];
        assert_eq!(parse(listed).expect("found"), expected.map(PathBuf::from));
    }

    #[test]
    fn missing_library_is_reported() {
        let error = parse("\tlibssl.so.9 => not found\n").expect_err("missing").to_string();
        assert_eq!(error, "a library is missing: libssl.so.9 => not found");
    }
}
