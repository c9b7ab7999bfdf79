//! Chooses the tests of a narrow run.

use std::collections::BTreeSet;

use anyhow::{Result, bail};

use crate::repo::{File, Repo};
use crate::test_build;

/// Files on which every crate depends.
const SHARED_FILES: &[&str] = &["Cargo.toml", "rust-toolchain.toml", ".cargo/config.toml"];

/// Some of the workspace's tests.
#[derive(Debug, Default)]
pub struct Selection<'a> {
    pub packages: BTreeSet<&'a str>,
    /// Integration-test binaries; if empty, all targets of the packages.
    binaries: BTreeSet<&'a str>,
    /// Parts of test names; if empty, all tests.
    pub tests: Vec<&'a str>,
}

impl<'a> Selection<'a> {
    /// Selects by words, each of which is a crate, an integration-test binary or part of a test's name. Words of one kind
    /// add up, and those of different kinds narrow each other.
    pub fn named(repo: &'a Repo, words: &[&'a str]) -> Result<Self> {
        let mut sources: Vec<_> = repo.files.iter().filter_map(|file| Source::of(repo, file)).collect();
        let is_crate = |word: &&str| sources.iter().any(|source| source.package == *word);
        let (crates, words): (Vec<&str>, Vec<&str>) = words.iter().copied().partition(is_crate);
        sources.retain(|source| crates.is_empty() || crates.contains(&source.package));
        let is_binary = |word: &&str| sources.iter().any(|source| source.binary == Some(word));
        let (binaries, tests): (Vec<&str>, Vec<&str>) = words.into_iter().partition(is_binary);
        sources.retain(|source| {
            binaries.is_empty() || source.binary.is_some_and(|name| binaries.contains(&name))
        });
        if let Some(unknown) = tests.iter().find(|test| !sources.iter().any(|source| source.mentions(test))) {
            bail!("no crate, test binary or test matches `{unknown}`");
        }
        sources.retain(|source| tests.is_empty() || tests.iter().any(|test| source.mentions(test)));
        let binaries: Option<_> = sources.iter().map(|source| source.binary).collect();
        Ok(Self {
            packages: sources.iter().map(|source| source.package).collect(),
            binaries: binaries.unwrap_or_default(),
            tests,
        })
    }

    /// Selects the crates that contain these files.
    pub fn changed(repo: &'a Repo, paths: &[&str]) -> Self {
        let affects = |path: &&str, name: &str| {
            SHARED_FILES.contains(path) || repo.owner(path).is_some_and(|owner| owner.name == name)
        };
        let names = repo.members().map(|member| member.name.as_str());
        Self {
            packages: names.filter(|name| paths.iter().any(|path| affects(path, name))).collect(),
            ..Self::default()
        }
    }

    /// Returns the Cargo options that build the selection.
    pub fn targets(&self) -> Vec<&'a str> {
        let mut options = test_build::packages(self.packages.iter().copied());
        options.extend(self.binaries.iter().flat_map(|binary| ["--test", binary]));
        options
    }
}

/// A Rust file, and what it is compiled into.
struct Source<'a> {
    file: &'a File,
    package: &'a str,
    binary: Option<&'a str>,
}

impl<'a> Source<'a> {
    fn of(repo: &'a Repo, file: &'a File) -> Option<Self> {
        let module = file.path.strip_suffix(".rs")?;
        let owner = repo.owner(&file.path).filter(|owner| owner.is_member())?;
        let tests = format!("{}/tests/", owner.folder);
        let binary = module.strip_prefix(&tests).and_then(|rest| rest.split('/').next());
        let has_root = |name: &&str| {
            let roots = [format!("{tests}{name}.rs"), format!("{tests}{name}/main.rs")];
            roots.iter().any(|root| repo.file(root).is_some())
        };
        Some(Self { file, package: &owner.name, binary: binary.filter(has_root) })
    }

    /// Returns whether the file may define a test or a module whose name contains the last segment of `test`.
    fn mentions(&self, test: &str) -> bool {
        let name = test.rsplit("::").find(|name| !name.is_empty()).unwrap_or(test);
        if test.ends_with("::") {
            return [";", " {"].iter().any(|end| {
                self.file
                    .text
                    .lines()
                    .any(|line| line.contains("mod ") && line.ends_with(&format!("{name}{end}")))
            });
        }
        let mut lines = self.file.text.lines().zip(1..);
        self.file.path.contains(name)
            || lines.any(|(line, number)| line.contains(name) && self.file.is_test_line(number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn repo() -> Repo {
        crate::repo::fake(&[
            ("x/a/Cargo.toml", "package.name = 'a'"),
            ("x/a/src/lib.rs", "fn reopens() {}\n#[cfg(test)]\nmod tests {\nfn parses() {}\n}"),
            ("x/a/tests/whole.rs", ""),
            ("x/a/b/Cargo.toml", "package.name = 'b'"),
            ("x/a/b/src/lib.rs", ""),
            ("x/a/b/tests/whole/main.rs", "mod crash;"),
            ("x/a/b/tests/whole/crash.rs", "fn reopens() {}"),
        ])
    }

    fn shown(selection: &Selection<'_>) -> String {
        let words = [selection.targets(), selection.tests.clone()].concat();
        words.join(" ").replace("--package ", "").replace(" workspace-hack", "")
    }

    #[test]
    fn words_select_crates_binaries_and_tests() {
        let repo = repo();
        for (words, expected) in [
            (&["a"][..], "a"),
            (&["whole"], "a b --test whole"),
            (&["b", "whole"], "b --test whole"),
            (&["parses"], "a parses"),
            (&["crash::reopens"], "b --test whole crash::reopens"),
            (&["crash::", "parses"], "a b crash:: parses"),
        ] {
            assert_eq!(shown(&Selection::named(&repo, words).expect("known")), expected);
        }
        assert!(Selection::named(&repo, &["b", "parses"]).is_err());
    }

    #[test]
    fn a_change_selects_the_innermost_crate() {
        let repo = repo();
        assert_eq!(shown(&Selection::changed(&repo, &["x/a/b/src/gone.rs", "README.md"])), "b");
        assert_eq!(shown(&Selection::changed(&repo, &["Cargo.toml"])), "a b");
    }
}
