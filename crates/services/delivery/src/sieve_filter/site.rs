//! Site scripts, which operators write for all users or for those of a domain.
//!
//! ```text
//! before/10-spam.sieve              before the user's script, in name order
//! after/…                           after it
//! domains/example.org/before/…      the same for the users of a domain
//! domains/example.org/after/…
//! global/lists.sieve                for `include :global "lists"`
//! imap/Junk.sieve                   for changes by clients in that mailbox (RFC 6785)
//! lists/partners.txt                for `address :list "from" ":addrbook:partners"`
//! ```

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::name::MailboxName;
use parking_lot::RwLock;
use sieve::{CompileErrors, Options, RunError, Script};

use super::lists::List;

const BEFORE: &str = "before";
const AFTER: &str = "after";
const GLOBAL: &str = "global";
const DOMAINS: &str = "domains";
const IMAP: &str = "imap";
const LISTS: &str = "lists";

/// File extension of scripts.
const EXTENSION: &str = "sieve";
/// File extension of lists.
const LIST_EXTENSION: &str = "txt";
/// Maximum path depth, which is that of a domain's script.
const DEPTH_MAX: usize = 4;

/// The content or read error of each file, by path relative to the directory. The empty path holds the error if a
/// directory cannot be read.
type Files = BTreeMap<PathBuf, Result<Vec<u8>, String>>;

/// A script with the name that its author knows it by.
#[derive(Clone, Debug)]
pub struct NamedScript {
    /// The name, or for a site script its path relative to the scripts directory.
    pub name: String,
    /// The script.
    pub script: Arc<Script>,
    /// Whether this is the user's script rather than a site script.
    pub is_own: bool,
}

impl NamedScript {
    /// Describes the error that aborted one of several scripts.
    #[must_use]
    pub fn fault(scripts: &[Self], error: &RunError) -> String {
        let script = scripts.get(error.script).map(|named| &named.name);
        let name = error.included.as_ref().or(script).map_or("", String::as_str);
        format!("{name}, line {}: {}", error.line, error.message)
    }
}

/// The scripts in a directory, reloaded when their files change.
pub struct SiteScripts {
    directory: Option<PathBuf>,
    options: Options,
    current: RwLock<Arc<Site>>,
}

/// A snapshot of the site's scripts.
#[derive(Default)]
pub struct Site {
    files: Files,
    scripts: BTreeMap<PathBuf, Arc<Script>>,
    lists: BTreeMap<String, Arc<List>>,
}

impl SiteScripts {
    /// Creates a loader for the directory, if there is one. Nothing is read yet.
    #[must_use]
    pub fn new(directory: Option<PathBuf>, options: Options) -> Self {
        Self { directory, options, current: RwLock::default() }
    }

    /// Reloads the files. An invalid script's last valid version stays in use. If anything changed, returns all errors,
    /// one line each with file, line and column. Blocks.
    pub fn reload(&self) -> Vec<String> {
        let Some(directory) = &self.directory else {
            return Vec::new();
        };
        let files = read(directory);
        let before = self.current();
        if files == before.files {
            return Vec::new();
        }
        let (site, diagnostics) = Site::of(files, directory.as_path(), &self.options, &before);
        *self.current.write() = Arc::new(site);
        diagnostics
    }

    /// Returns the scripts in use.
    #[must_use]
    pub fn current(&self) -> Arc<Site> {
        Arc::clone(&self.current.read())
    }
}

impl Site {
    fn of(files: Files, directory: &Path, options: &Options, before: &Self) -> (Self, Vec<String>) {
        // If a directory cannot be read, the previous scripts and lists stay in use.
        let (mut scripts, mut lists) = if files.contains_key(Path::new("")) {
            (before.scripts.clone(), before.lists.clone())
        } else {
            (BTreeMap::new(), BTreeMap::new())
        };
        let mut diagnostics = Vec::new();
        for (path, content) in &files {
            let file = directory.join(path);
            if let Some(name) = list_name(path) {
                let list = match content {
                    Ok(content) => Some(Arc::new(List::parse(content))),
                    Err(reason) => {
                        diagnostics.push(format!("{}: {reason}", file.display()));
                        before.lists.get(name).cloned()
                    }
                };
                lists.extend(list.map(|list| (name.to_owned(), list)));
                continue;
            }
            let known = before.scripts.get(path).cloned();
            let script = match (content, known) {
                (Ok(_), Some(script)) if before.files.get(path) == Some(content) => Some(script),
                (Ok(source), known) => match Script::compile(source, options) {
                    Ok(script) => Some(Arc::new(script)),
                    Err(errors) => {
                        diagnostics.extend(format_diagnostics(&file, &errors));
                        known
                    }
                },
                (Err(reason), known) => {
                    diagnostics.push(format!("{}: {reason}", file.display()));
                    known
                }
            };
            scripts.extend(script.map(|script| (path.clone(), script)));
        }
        let site = Self { files, scripts, lists };
        (site, diagnostics)
    }

    /// Returns whether any site script runs before or after users' scripts.
    pub(super) fn has_any(&self) -> bool {
        let runs = |path: &PathBuf| !(path.starts_with(GLOBAL) || path.starts_with(IMAP));
        self.scripts.keys().any(runs)
    }

    /// Returns whether there is an IMAPSIEVE script for any mailbox.
    pub(super) fn has_any_for_changes(&self) -> bool {
        self.folder(IMAP).next().is_some()
    }

    /// Returns the IMAPSIEVE scripts of a mailbox: those for its name and for its special uses.
    pub(super) fn for_changes(&self, mailbox: &Mailbox) -> Vec<NamedScript> {
        let is_meant = |named: &NamedScript| {
            let path = Path::new(&named.name).with_extension("");
            let stem = path.strip_prefix(IMAP).ok().and_then(Path::to_str);
            stem.is_some_and(|stem| {
                let special_use = SpecialUse::named(&format!("\\{stem}"));
                special_use.is_some_and(|special_use| mailbox.special_use.contains(special_use))
                    || MailboxName::parse(stem).is_ok_and(|name| name == mailbox.name)
            })
        };
        self.folder(IMAP).filter(is_meant).collect()
    }

    /// Returns the scripts that run for a user of a domain, with the user's own in the middle.
    #[must_use]
    pub fn chain(&self, domain: &str, own: impl IntoIterator<Item = NamedScript>) -> Vec<NamedScript> {
        let of_domain = Path::new(DOMAINS).join(domain);
        let before = self.folder(BEFORE).chain(self.folder(of_domain.join(BEFORE)));
        let after = self.folder(of_domain.join(AFTER)).chain(self.folder(AFTER));
        before.chain(own).chain(after).collect()
    }

    /// Returns a global script that all users can include.
    #[must_use]
    pub fn included(&self, name: &str) -> Option<Arc<Script>> {
        let path = Path::new(GLOBAL).join(format!("{name}.{EXTENSION}"));
        self.scripts.get(&path).cloned()
    }

    /// Returns a list by its URI (RFC 6134 §2.5): `:addrbook:NAME` in full, or `tag:example.org,2026:NAME` with any
    /// authority and date.
    pub(super) fn list(&self, uri: &str) -> Option<Arc<List>> {
        let book = uri.strip_prefix("urn:ietf:params:sieve:addrbook:");
        let tagged = || {
            let (entity, name) = uri.strip_prefix("tag:")?.split_once(':')?;
            entity.contains(',').then_some(name)
        };
        let found = self.lists.get(book.or_else(tagged)?).cloned();
        // The default address book always exists, and is empty without a file.
        found.or_else(|| (book == Some("default")).then(Arc::default))
    }

    fn folder(&self, folder: impl Into<PathBuf>) -> impl Iterator<Item = NamedScript> {
        let folder = folder.into();
        let files = self.scripts.range(folder.clone()..);
        files.take_while(move |(path, _)| path.starts_with(&folder)).map(|(path, script)| NamedScript {
            name: path.display().to_string(),
            script: Arc::clone(script),
            is_own: false,
        })
    }
}

/// Formats the compile errors of a script, one line each with file, line and column.
pub fn format_diagnostics(file: &Path, errors: &CompileErrors) -> impl Iterator<Item = String> {
    let all = errors.all().iter();
    all.map(|error| {
        let line = error.line;
        let column = error.column;
        format!("{}:{line}:{column}: {}", file.display(), error.message)
    })
}

/// Reads all scripts below a directory.
fn read(directory: &Path) -> Files {
    let mut files = Files::new();
    match find(directory, Path::new(""), &mut files) {
        // A site without scripts needs no directory.
        Err(error) if error.kind() != ErrorKind::NotFound => {
            files.insert(PathBuf::new(), Err(error.to_string()));
        }
        Ok(()) | Err(_) => {}
    }
    files
}

fn find(directory: &Path, below: &Path, files: &mut Files) -> io::Result<()> {
    for entry in fs::read_dir(directory.join(below))? {
        let entry = entry?;
        let name = entry.file_name();
        let file = entry.path();
        let path = below.join(&name);
        // Kubernetes and editors keep their own files under such names.
        if name.as_encoded_bytes().starts_with(b".") {
            continue;
        }
        // Follows symbolic links, which Kubernetes volumes use.
        if file.is_dir() {
            if path.components().count() < DEPTH_MAX {
                find(directory, &path, files)?;
            }
            continue;
        }
        let is_list = list_name(&path).is_some();
        if is_list || has_extension(&path, EXTENSION) {
            let content = if is_list || runs(&path) {
                bounded_file::read(&file, bounded_file::LIST_BYTES_MAX).map_err(|error| error.to_string())
            } else {
                Err(format!(
                    "scripts are not loaded from here, only from {BEFORE}/, {AFTER}/, {GLOBAL}/, {IMAP}/ \
                     and {DOMAINS}/DOMAIN/{BEFORE}/ or {AFTER}/"
                ))
            };
            files.insert(path, content);
        }
    }
    Ok(())
}

fn has_extension(path: &Path, expected: &str) -> bool {
    path.extension().is_some_and(|extension| extension == expected)
}

/// Returns the name of the list in a file, if it is a list file.
fn list_name(path: &Path) -> Option<&str> {
    let is_list = path.parent() == Some(Path::new(LISTS)) && has_extension(path, LIST_EXTENSION);
    if is_list { path.file_stem()?.to_str() } else { None }
}

/// Returns whether scripts are loaded from this path.
fn runs(path: &Path) -> bool {
    let folder: Vec<_> = path.parent().into_iter().flat_map(Path::components).collect();
    let names: Vec<_> = folder.iter().filter_map(|name| name.as_os_str().to_str()).collect();
    matches!(names[..], [BEFORE | AFTER | GLOBAL] | [DOMAINS, _, BEFORE | AFTER] | [IMAP, ..])
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Fixture {
        directory: tempfile::TempDir,
        scripts: SiteScripts,
    }

    impl Fixture {
        fn new() -> Self {
            let directory = tempfile::tempdir().expect("a directory");
            let scripts = SiteScripts::new(Some(directory.path().join("sieve")), Options::default());
            Self { directory, scripts }
        }

        /// Writes a script, and returns the resulting errors without the directory prefix.
        fn write(&self, name: &str, text: &str) -> Vec<String> {
            let directory = self.directory.path().join("sieve");
            let file = directory.join(name);
            fs::create_dir_all(file.parent().expect("a folder")).expect("made");
            fs::write(file, text).expect("written");
            let prefix = format!("{}/", directory.display());
            let diagnostics = self.scripts.reload().into_iter();
            diagnostics.map(|diagnostic| diagnostic.replace(&prefix, "")).collect()
        }

        fn chain(&self, domain: &str) -> Vec<String> {
            let own = NamedScript {
                name: "own".to_owned(),
                script: Arc::new(Script::compile(b"", &Options::default()).expect("valid")),
                is_own: true,
            };
            let scripts = self.scripts.current().chain(domain, Some(own)).into_iter();
            scripts.map(|named| named.name).collect()
        }
    }

    #[test]
    fn global_scripts_surround_domain_scripts() {
        let fixture = Fixture::new();
        assert_eq!(fixture.scripts.reload(), [""; 0], "the directory is optional");
        assert!(!fixture.scripts.current().has_any());
        assert_eq!(fixture.write("global/lists.sieve", "keep;"), [""; 0]);
        assert_eq!(fixture.write("imap/Junk.sieve", "keep;"), [""; 0]);
        let site = fixture.scripts.current();
        assert!(!site.has_any() && site.has_any_for_changes());
        for name in [
            "before/20.sieve",
            "before/10.sieve",
            "after/x.sieve",
            "domains/example.org/before/a.sieve",
            "domains/example.org/after/b.sieve",
        ] {
            assert_eq!(fixture.write(name, "keep;"), [""; 0], "{name}");
        }
        let everybody = ["before/10.sieve", "before/20.sieve", "own", "after/x.sieve"];
        assert_eq!(fixture.chain("example.net"), everybody);
        let expected = [
            "before/10.sieve",
            "before/20.sieve",
            "domains/example.org/before/a.sieve",
            "own",
            "domains/example.org/after/b.sieve",
            "after/x.sieve",
        ];
        assert_eq!(fixture.chain("example.org"), expected);
        let site = fixture.scripts.current();
        assert!(site.included("lists").is_some() && site.included("x").is_none());
        fs::remove_dir_all(fixture.directory.path().join("sieve")).expect("removed");
        assert_eq!(fixture.scripts.reload(), [""; 0]);
        assert_eq!(fixture.chain("example.org"), ["own"]);
    }

    #[test]
    fn invalid_script_is_reported_once_and_last_valid_version_stays() {
        let fixture = Fixture::new();
        assert_eq!(fixture.write("before/a.sieve", "keep;"), [""; 0]);
        let diagnostics = fixture.write("before/a.sieve", "keep;\n  kept;");
        assert_eq!(diagnostics.len(), 1, "{diagnostics:?}");
        assert!(diagnostics[0].starts_with("before/a.sieve:2:3: "), "{diagnostics:?}");
        assert_eq!(fixture.scripts.reload(), [""; 0]);
        assert_eq!(fixture.chain(""), ["before/a.sieve", "own"]);
        // Other files, and those that editors and Kubernetes hide, are ignored.
        for name in ["before/README", "before/.a.sieve", "..data/before/a.sieve"] {
            assert_eq!(fixture.write(name, "kept;"), [""; 0], "{name}");
        }
        let misplaced = fixture.write("spam.sieve", "keep;");
        assert!(
            misplaced.len() == 1 && misplaced[0].starts_with("spam.sieve: scripts are not loaded from here")
        );
    }

    /// RFC 6134 §2.5.
    #[test]
    fn lists_resolve_by_addrbook_and_tag_uris() {
        let fixture = Fixture::new();
        assert_eq!(fixture.write("lists/partners.txt", "eve@example.net"), [""; 0]);
        assert_eq!(fixture.write("before/partners.txt", "no list"), [""; 0]);
        let misplaced = fixture.write("lists/a.sieve", "keep;");
        assert!(misplaced.len() == 1 && misplaced[0].starts_with("lists/a.sieve: "));
        let site = fixture.scripts.current();
        let count = |uri: &str| site.list(uri).map(|list| list.lines().count());
        let book = |name: &str| format!("urn:ietf:params:sieve:addrbook:{name}");
        assert_eq!(count(&book("partners")), Some(1));
        assert_eq!(count("tag:example.org,2026-01-01:partners"), Some(1));
        assert_eq!(count(&book("default")), Some(0));
        for unknown in ["partners", "tag:partners", "tag:example.org,2026:default", &book("none")] {
            assert_eq!(count(unknown), None, "{unknown}");
        }
    }

    #[test]
    fn scripts_stay_while_their_directory_cannot_be_read() {
        let fixture = Fixture::new();
        assert_eq!(fixture.write("before/a.sieve", "keep;"), [""; 0]);
        let directory = fixture.directory.path().join("sieve");
        fs::remove_dir_all(&directory).expect("removed");
        fs::write(&directory, "").expect("written");
        assert_eq!(fixture.scripts.reload().len(), 1);
        assert_eq!(fixture.chain(""), ["before/a.sieve", "own"]);
    }
}
