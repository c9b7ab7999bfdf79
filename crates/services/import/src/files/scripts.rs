//! Finds a user's Sieve scripts, and the active one, where Dovecot installations keep them.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use mailstore::limits::SCRIPT_BYTES_MAX;
use mailstore::ports::AccountExtras;
use mailstore::script::ScriptName;

use crate::files::extras::script_file;
use crate::files::manifest::Manifest;
use crate::files::walk::{self, Walk, matches};
use crate::report::{Finding, FindingKind, Part};

/// Pigeonhole's default for the active script: a link to one of the others, or a file of its own.
pub(crate) const ACTIVE_LINK: &str = ".dovecot.sieve";
/// Common values of Dovecot's `sieve` setting, relative to the home directory. The first that exists counts.
const ACTIVE_PATHS: [&str; 5] =
    [ACTIVE_LINK, "dovecot.sieve", ".sieve", "sieve/.dovecot.sieve", "sieve/dovecot.sieve"];
const DIRECTORIES: [&str; 2] = ["sieve", ".sieve"];
/// Names of mail directories whose parent is the home directory.
const MAIL_DIRECTORIES: &str = "Maildir maildir .maildir mail Mail";
/// Compiled scripts and logs.
const GENERATED: &str = "*.svbin *.sieve.log *.sieve.log.0 .sieve.log";

/// Adds the scripts of the user whose mail is in `root`. Returns the directories in which nothing but scripts is expected.
pub(super) fn find(
    root: &Path,
    manifest: Option<&Manifest>,
    walk: &mut Walk,
    extras: &mut AccountExtras,
) -> Vec<PathBuf> {
    let homes = homes(root, manifest);
    let below = |names: &[&str]| -> Vec<PathBuf> {
        homes.iter().flat_map(|home| names.iter().map(|name| home.join(name))).collect()
    };
    let (mut directories, mut active) = match manifest {
        Some(manifest) => (below(&[manifest.layout.scripts_directory()]), below(&[ACTIVE_LINK])),
        None => (below(&DIRECTORIES), below(&ACTIVE_PATHS)),
    };
    active.retain(|path| path.symlink_metadata().is_ok() && !path.is_dir());
    directories.retain(|path| !active.contains(path) && is_directory(path, walk));
    let recorded = manifest.iter().flat_map(|manifest| manifest.extras.scripts.keys());
    let mut finder = Finder {
        recorded: recorded.map(|name| (script_file(name), name.clone())).collect(),
        scripts: BTreeMap::new(),
        files: Vec::new(),
        walk,
    };
    active.iter().for_each(|path| finder.walk.handle(path));
    for directory in &directories {
        finder.read_directory(directory, &active);
    }
    let active: Vec<_> = active.iter().filter_map(|path| finder.resolve(path)).collect();
    for name in finder.recorded.values() {
        let finding =
            Finding::new(FindingKind::Failed, format!("script {name}"), "it is missing from the export");
        finder.walk.report(finding.about(Part::Scripts));
    }
    extras.active_script = active.into_iter().next();
    if let Some(directory) = directories.first()
        && manifest.is_none()
        && extras.active_script.is_none()
        && !finder.scripts.is_empty()
    {
        let reason = format!("no script is active: none of {} was found", ACTIVE_PATHS.join(", "));
        finder.walk.report(Finding::notice(directory.display(), reason));
    }
    extras.scripts = finder.scripts.into_iter().collect();
    for home in homes.iter().filter(|home| home.is_dir()) {
        skip_generated(home, root, walk);
    }
    // `sieve` below the mail directory may also be a mailbox, so the walk for mail visits it.
    directories.retain(|path| !path.starts_with(root) || path.ends_with(".sieve"));
    directories.iter().for_each(|path| walk.handle(path));
    directories
}

/// Returns whether a directory exists, and reports it if that cannot be determined.
fn is_directory(path: &Path, walk: &mut Walk) -> bool {
    let found = walk::metadata(path).inspect_err(|error| {
        if ![io::ErrorKind::NotFound, io::ErrorKind::NotADirectory].contains(&error.kind()) {
            walk.report(Finding::failed(path.display(), error).about(Part::Scripts));
        }
    });
    found.is_ok_and(|found| found.is_dir())
}

fn homes(root: &Path, manifest: Option<&Manifest>) -> Vec<PathBuf> {
    let mut homes = vec![root.to_owned()];
    if manifest.is_none() {
        let is_below_home =
            root.file_name().is_some_and(|name| matches(name.as_encoded_bytes(), MAIL_DIRECTORIES));
        if is_below_home && let Some(parent) = root.parent() {
            homes.insert(0, if parent == Path::new("") { Path::new(".") } else { parent }.to_owned());
        }
        // docker-mailserver has the home directory inside the Maildir.
        homes.extend(Some(root.join("home")).filter(|home| walk::metadata(home).is_ok()));
    }
    homes
}

/// Accounts for what Pigeonhole generates in a home directory. Above the mail directory, also reports other filters.
fn skip_generated(home: &Path, root: &Path, walk: &mut Walk) {
    for entry in Walk::default().list(home) {
        if matches(&entry.name, GENERATED) && !entry.is_dir && entry.name.starts_with(b".")
            || entry.name == b"dovecot.svbin"
        {
            walk.handle(&entry.path);
        } else if !home.starts_with(root) {
            walk.recognize(&entry);
        }
    }
}

struct Finder<'w> {
    walk: &'w mut Walk,
    /// Names of exported scripts that have not been found yet, by their file names.
    recorded: HashMap<String, String>,
    scripts: BTreeMap<ScriptName, Bytes>,
    /// The file that each script was read from.
    files: Vec<(PathBuf, ScriptName)>,
}

impl Finder<'_> {
    fn read_directory(&mut self, directory: &Path, active: &[PathBuf]) {
        let mut paths: Vec<PathBuf> = active
            .iter()
            .filter(|path| path.parent() == Some(directory) && !path.is_symlink())
            .cloned()
            .collect();
        for entry in self.walk.list(directory).into_iter().filter(|entry| !entry.is_dir) {
            if matches(&entry.name, "*.sieve") {
                paths.push(entry.path);
            } else if matches(&entry.name, GENERATED) {
                self.walk.handle(&entry.path);
            }
        }
        for path in paths {
            self.read(&path, &path);
        }
    }

    /// Returns the script that one of [`ACTIVE_PATHS`] refers to.
    fn resolve(&mut self, path: &Path) -> Option<ScriptName> {
        let target = fs::read_link(path).unwrap_or_else(|_| path.to_owned());
        let real = path.canonicalize().ok();
        let known = self.files.iter().find(|(file, _)| match &real {
            Some(real) => file.canonicalize().is_ok_and(|file| file == *real),
            // An absolute link breaks when the home directory is copied to another machine.
            None => file.file_name() == target.file_name(),
        });
        known.map(|(_, name)| name.clone()).or_else(|| self.read(path, &target))
    }

    /// Reads a script that is named after the file `named`.
    fn read(&mut self, path: &Path, named: &Path) -> Option<ScriptName> {
        self.walk.handle(path);
        let file = named.file_name().unwrap_or_default().to_string_lossy();
        let stem = file.trim_suffix(".sieve").trim_start_matches('.');
        let stem = if stem.is_empty() { "dovecot" } else { stem };
        let wanted = self.recorded.remove(file.as_ref()).unwrap_or_else(|| stem.to_owned());
        let added = read_script(path).and_then(|content| self.add(&wanted, content));
        let finding = match &added {
            Ok(name) if Some(name) == ScriptName::parse(&wanted).as_ref() => None,
            Ok(name) => Some(Finding::changed(
                path.display(),
                format!("imported as script {name}: its name is taken"),
            )),
            Err(error) => Some(Finding::failed(path.display(), error)),
        };
        finding.into_iter().for_each(|finding| self.walk.report(finding.about(Part::Scripts)));
        let name = added.ok()?;
        self.files.push((path.to_owned(), name.clone()));
        Some(name)
    }

    fn add(&mut self, wanted: &str, content: Bytes) -> io::Result<ScriptName> {
        let numbered = (2_u32..).map(|number| format!("{wanted} ({number})"));
        let mut names =
            std::iter::once(wanted.to_owned()).chain(numbered).map_while(|name| ScriptName::parse(&name));
        let name = names.find(|name| self.scripts.get(name).is_none_or(|known| *known == content));
        let name = name.ok_or_else(|| io::Error::other("the name is not valid for a script"))?;
        self.scripts.insert(name.clone(), content);
        Ok(name)
    }
}

fn read_script(path: &Path) -> io::Result<Bytes> {
    if walk::metadata(path)?.len() > SCRIPT_BYTES_MAX {
        Err(io::Error::other(format!("the script is larger than {SCRIPT_BYTES_MAX} bytes")))
    } else {
        walk::read(path).map(Bytes::from)
    }
}
