//! Staging directories, in which files are laid out before packaging.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// A directory that holds only the files to package. Modes are set explicitly, so the packager's umask has no effect.
#[derive(Debug)]
pub struct Staging {
    directory: PathBuf,
}

impl Staging {
    /// Creates the directory, deleting any existing one.
    pub fn new(directory: PathBuf) -> Result<Self> {
        if directory.exists() {
            fs::remove_dir_all(&directory).with_context(|| format!("removing {}", directory.display()))?;
        }
        make_directory(&directory, 0o755)?;
        Ok(Self { directory })
    }

    /// Returns the directory.
    pub fn path(&self) -> &Path {
        &self.directory
    }

    /// Creates a directory and its parents.
    pub fn directory(&self, name: &str, mode: u32) -> Result<PathBuf> {
        let mut path = self.directory.clone();
        for part in name.trim_matches('/').split('/') {
            path.push(part);
            if !path.exists() {
                make_directory(&path, 0o755)?;
            }
        }
        set_mode(&path, mode)?;
        Ok(path)
    }

    /// Returns the path of a file, creating its parent directories.
    pub fn prepare_path(&self, name: &str) -> Result<PathBuf> {
        let name = name.trim_start_matches('/');
        if let Some((directory, _)) = name.rsplit_once('/') {
            self.directory(directory, 0o755)?;
        }
        Ok(self.directory.join(name))
    }

    /// Writes a world-readable text file.
    pub fn text(&self, name: &str, text: &str) -> Result<()> {
        let path = self.prepare_path(name)?;
        fs::write(&path, text).with_context(|| format!("writing {}", path.display()))?;
        set_mode(&path, 0o644)
    }

    /// Copies a file, following symlinks.
    pub fn copy(&self, from: &Path, name: &str, mode: u32) -> Result<()> {
        let path = self.prepare_path(name)?;
        fs::copy(from, &path).with_context(|| format!("copying {}", from.display()))?;
        set_mode(&path, mode)
    }

    /// Copies a directory recursively and makes it world-readable.
    pub fn copy_directory(&self, from: &Path, name: &str) -> Result<()> {
        for entry in fs::read_dir(from).with_context(|| format!("reading {}", from.display()))? {
            let entry = entry?;
            let name = format!("{name}/{}", entry.file_name().to_string_lossy());
            if entry.path().is_dir() {
                self.copy_directory(&entry.path(), &name)?;
            } else {
                self.copy(&entry.path(), &name, 0o644)?;
            }
        }
        Ok(())
    }
}

/// Sets the mode of a file or directory.
pub fn set_mode(path: &Path, mode: u32) -> Result<()> {
    let permissions = fs::Permissions::from_mode(mode);
    fs::set_permissions(path, permissions).with_context(|| format!("setting the mode of {}", path.display()))
}

fn make_directory(path: &Path, mode: u32) -> Result<()> {
    fs::create_dir_all(path).with_context(|| format!("creating {}", path.display()))?;
    set_mode(path, mode)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).expect("there").permissions().mode() & 0o7777
    }

    #[test]
    fn staging_starts_empty_and_sets_requested_modes() {
        let scratch = tempfile::tempdir().expect("a directory");
        let stage = || Staging::new(scratch.path().join("stage")).expect("made");
        let first = stage();
        first.text("etc/passwd", "text\n").expect("written");
        first.directory("var/lib/mail", 0o700).expect("made");
        first.copy(&first.path().join("etc/passwd"), "/usr/bin/program", 0o755).expect("copied");
        first.copy_directory(&first.path().join("etc"), "usr/share/doc").expect("copied");
        let expected = [
            ("usr/share/doc/passwd", 0o644),
            ("etc/passwd", 0o644),
            ("usr/bin/program", 0o755),
            ("usr/bin", 0o755),
            ("var/lib", 0o755),
            ("var/lib/mail", 0o700),
        ];
        for (name, expected) in expected {
            assert_eq!(mode(&first.path().join(name)), expected, "{name}");
        }
        assert_eq!(fs::read_dir(stage().path()).expect("a list").count(), 0);
    }
}
