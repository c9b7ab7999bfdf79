//! Files that are generated from code and committed, so that they can be read without a build.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::repo::Repo;
use crate::{catalog, chart, codegen, workspace_hack};

/// A committed file and its expected contents.
pub struct Generated {
    /// The path of the file, or of its folder if `name` is set; relative to the root.
    pub location: &'static str,
    /// The file's name within the folder.
    pub name: Option<String>,
    /// `None` if the file must not exist.
    pub text: Option<String>,
}

impl Generated {
    /// Returns a file with this text.
    pub fn new(location: &'static str, text: impl Into<String>) -> Self {
        Self { location, name: None, text: Some(text.into()) }
    }

    fn path(&self, root: &Path) -> PathBuf {
        let location = root.join(self.location);
        self.name.iter().fold(location, |folder, name| folder.join(name))
    }

    fn is_stale(&self, root: &Path) -> bool {
        std::fs::read_to_string(self.path(root)).ok() != self.text
    }
}

/// Returns the generated files, or the folders containing them, that are out of date.
pub fn stale(root: &Path) -> Result<Vec<&'static str>> {
    Ok(stale_among(root, &files(root)?))
}

/// Writes the generated files that are out of date. Touching the others would rebuild most of the workspace.
pub fn write(root: &Path) -> Result<()> {
    write_all(root, &files(root)?)
}

fn files(root: &Path) -> Result<Vec<Generated>> {
    let mut files = vec![
        Generated::new("docs/reference/configuration.md", settings::reference()),
        Generated::new("docs/reference/metrics.md", catalog::reference()),
        Generated::new("deploy/facteur.toml", settings::sample()),
        workspace_hack::manifest(&Repo::read(root)?)?,
    ];
    files.extend(chart::files(root)?);
    files.extend(codegen::files(root)?);
    Ok(files)
}

fn stale_among(root: &Path, files: &[Generated]) -> Vec<&'static str> {
    let stale = files.iter().filter(|file| file.is_stale(root));
    let mut stale: Vec<_> = stale.map(|file| file.location).collect();
    stale.dedup();
    stale
}

fn write_all(root: &Path, files: &[Generated]) -> Result<()> {
    for file in files.iter().filter(|file| file.is_stale(root)) {
        let path = file.path(root);
        let written = match &file.text {
            Some(text) => {
                let folder = path.parent().context("a generated file has a parent folder")?;
                std::fs::create_dir_all(folder)?;
                std::fs::write(&path, text)
            }
            None => std::fs::remove_file(&path),
        };
        written.with_context(|| format!("writing {}", path.display()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_stale_until_written_and_after_edit() {
        let root = tempfile::tempdir().expect("a temporary folder");
        let files = || vec![Generated::new("docs/a.md", "text\n")];
        assert_eq!(stale_among(root.path(), &files()), ["docs/a.md"]);
        write_all(root.path(), &files()).expect("writable");
        assert!(stale_among(root.path(), &files()).is_empty());
        std::fs::write(root.path().join("docs/a.md"), "edited\n").expect("writable");
        assert_eq!(stale_among(root.path(), &files()), ["docs/a.md"]);
    }

    #[test]
    fn obsolete_file_is_stale_until_removed() {
        let root = tempfile::tempdir().expect("a temporary folder");
        let gone = [Generated { location: ".", name: Some("old.json".to_owned()), text: None }];
        std::fs::write(root.path().join("old.json"), "{}").expect("writable");
        assert_eq!(stale_among(root.path(), &gone), ["."]);
        write_all(root.path(), &gone).expect("removable");
        assert!(stale_among(root.path(), &gone).is_empty());
    }
}
