//! The paths in an archive, which Windows, macOS and Linux must all accept and tell apart.
//!
//! Lengths are in UTF-16 code units, as on Windows. One of those takes at most three bytes on Linux.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::Uid;
use mailstore::name::SEPARATOR;
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_public_assigned;

/// The directory of all mailboxes, which keeps them apart from the archive's own files.
pub(super) const MAIL: &str = "Mail";
const SCRIPTS: &str = "sieve";

/// Maximum length of a directory's path. With a message's name, that stays below 200.
const DIRECTORY_LENGTH_MAX: usize = 120;
const NAME_LENGTH_MAX: usize = 80;
const SUBJECT_LENGTH_MAX: usize = 45;
/// A directory with less room than this has its children beside it.
const NAME_LENGTH_MIN: usize = 20;

/// Assigns the paths of mailboxes and scripts.
#[derive(Default)]
pub(super) struct Names {
    /// The directory of each mailbox.
    directories: BTreeMap<String, String>,
    /// All assigned paths, [`folded`].
    taken: BTreeSet<String>,
    /// The number of clashes so far. One count for all names keeps many similar ones from taking quadratic time.
    clashes: u32,
}

impl Names {
    /// Returns the directory of a mailbox, and the directories that are new, parents first.
    pub(super) fn directory(&mut self, mailbox: &str) -> (String, Vec<String>) {
        let mut directory = MAIL.to_owned();
        let mut created = Vec::new();
        let mut start = 0;
        for level in mailbox.split(SEPARATOR) {
            let name = &mailbox[..start + level.len()];
            start = name.len() + 1;
            if let Some(known) = self.directories.get(name) {
                directory.clone_from(known);
                continue;
            }
            while length(&directory) + 1 + NAME_LENGTH_MIN > DIRECTORY_LENGTH_MAX
                && let Some(end) = directory.rfind('/')
            {
                directory.truncate(end);
            }
            directory = self.assign(&directory, level, "");
            self.directories.insert(name.to_owned(), directory.clone());
            created.push(directory.clone());
        }
        (directory, created)
    }

    pub(super) fn script(&mut self, name: &str) -> String {
        self.assign(SCRIPTS, name, ".sieve")
    }

    fn assign(&mut self, parent: &str, wanted: &str, extension: &str) -> String {
        let room = (DIRECTORY_LENGTH_MAX - length(parent) - 1).min(NAME_LENGTH_MAX);
        let mut suffix = extension.to_owned();
        loop {
            let path = format!("{parent}/{}{suffix}", portable(wanted, room - suffix.len()));
            if self.taken.insert(folded(&path)) {
                return path;
            }
            self.clashes += 1;
            suffix = format!(" ({}){extension}", self.clashes + 1);
        }
    }
}

/// Returns the path of a message. The UID makes it unique in its directory.
pub(super) fn message(directory: &str, received_second: i64, subject: &str, uid: Uid) -> String {
    let date = jiff::Timestamp::from_second(received_second).unwrap_or(jiff::Timestamp::UNIX_EPOCH);
    let subject = cleaned(subject, SUBJECT_LENGTH_MAX);
    let space = if subject.is_empty() { "" } else { " " };
    format!("{directory}/{} {subject}{space}({}).eml", date.strftime("%Y-%m-%d"), uid.get())
}

/// Returns a name that is neither empty, hidden, a device of Windows nor that of a message.
fn portable(text: &str, length_max: usize) -> String {
    let mut name = cleaned(text, length_max - 2);
    let plain = folded(&name);
    let stem = plain.split('.').next().unwrap_or_default().trim_end();
    if stem.is_empty() || is_device(stem) {
        name.insert(0, '_');
    }
    if plain.rsplit_once('.').is_some_and(|(_, extension)| extension == "eml") {
        name.push('_');
    }
    name
}

fn is_device(stem: &str) -> bool {
    let port = stem.strip_prefix("com").or_else(|| stem.strip_prefix("lpt"));
    matches!(stem, "con" | "prn" | "aux" | "nul" | "conin$" | "conout$")
        || port.is_some_and(|port| port.chars().count() == 1 && port.chars().all(char::is_numeric))
}

/// Returns the start of a text without reserved characters, repeated dots and spaces, or either at its end.
fn cleaned(text: &str, length_max: usize) -> String {
    let mut name = String::new();
    let mut name_length = 0;
    for character in text.nfc() {
        let character = match character {
            // These reverse the text that follows, so a subject could disguise the file's extension.
            '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => continue,
            '<' | '>' | ':' | '"' | '/' | '\\' | '|' | '?' | '*' => '_',
            space if space.is_whitespace() => ' ',
            // APFS refuses unassigned characters.
            other if other.is_control() || !is_public_assigned(other) => '_',
            other => other,
        };
        let is_repeated = matches!(character, ' ' | '.') && name.ends_with(character);
        if is_repeated || (character == ' ' && name.is_empty()) {
            continue;
        }
        name_length += character.len_utf16();
        if name_length > length_max {
            break;
        }
        name.push(character);
    }
    name.trim_end_matches([' ', '.']).to_owned()
}

/// Returns a form that is equal for all paths that some file system takes for the same. HFS+ ignores some invisible characters.
fn folded(path: &str) -> String {
    path.chars()
        .filter(
            |character| !matches!(character, '\u{200c}'..='\u{200f}' | '\u{206a}'..='\u{206f}' | '\u{feff}'),
        )
        .nfd()
        .flat_map(char::to_lowercase)
        .flat_map(char::to_uppercase)
        .flat_map(char::to_lowercase)
        .nfd()
        .collect()
}

fn length(path: &str) -> usize {
    path.encode_utf16().count()
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    const PIECES: &[&str] = &[
        "a",
        "A",
        "é",
        "e\u{301}",
        "É",
        "ß",
        "SS",
        "ẞ",
        "\u{212a}",
        "k",
        "σ",
        "ς",
        ".",
        "..",
        " ",
        "\u{a0}",
        "\t",
        "\n",
        "\0",
        ":",
        "\\",
        "*",
        "?",
        "\"",
        "<",
        ">",
        "|",
        "con",
        "NUL",
        "Com1",
        "lpt²",
        "CONIN$",
        ".eml",
        " (2)",
        "_",
        "\u{200d}",
        "\u{202e}",
        "\u{ffff}",
        "日本語",
        "📬",
        "2001-09-09 (1).eml",
        "a long name that takes much of the room of a path",
    ];
    const DEVICES: &[&str] = &["CON", "PRN", "AUX", "NUL", "COM1", "LPT²", "CONIN$"];

    fn level() -> impl Strategy<Value = String> {
        prop_oneof![
            6 => vec(select(PIECES), 1..4).prop_map(|pieces| pieces.concat()),
            1 => "[^/]{1,120}",
        ]
    }

    /// The rules of "Naming Files, Paths, and Namespaces" for Windows, and the limits of macOS and Linux.
    fn check(path: &str) {
        assert!(path.encode_utf16().count() < 200, "{path:?}");
        assert!(!path.contains(".."), "{path:?}");
        for name in path.split('/') {
            assert!((1..=255).contains(&name.len()), "{path:?}");
            assert!(!name.contains(|c: char| c < ' ' || r#"<>:"\|?*"#.contains(c)), "{path:?}");
            assert!(!name.starts_with([' ', '.']) && !name.ends_with([' ', '.']), "{path:?}");
            assert!(!name.contains(['\u{202e}', '\u{ffff}']), "{path:?}");
            let stem = name.split('.').next().expect("a stem").trim_end().to_uppercase();
            assert!(!DEVICES.contains(&stem.as_str()), "{path:?}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(100))]

        #[test]
        fn paths_are_valid_and_distinct_everywhere(
            mailboxes in vec(vec(level(), 1..6), 1..12),
            subject in level(),
            second in prop_oneof![Just(1_000_000_000), -400_000_000_000..400_000_000_000_i64],
        ) {
            let mut names = Names::default();
            let mut paths = Vec::new();
            let mailboxes: BTreeSet<_> = mailboxes.iter().map(|levels| levels.join("/")).collect();
            for mailbox in &mailboxes {
                let (directory, created) = names.directory(mailbox);
                paths.extend(created);
                paths.push(message(&directory, second, "", Uid::MIN));
                paths.push(message(&directory, second, &format!("{subject}/{subject}"), Uid::MAX));
                paths.push(names.script(mailbox));
            }
            paths.iter().for_each(|path| check(path));
            let on_windows: BTreeSet<_> = paths.iter().map(|path| path.to_uppercase()).collect();
            let on_macos: BTreeSet<_> =
                paths.iter().map(|path| path.replace('\u{200d}', "").nfd().collect::<String>().to_lowercase()).collect();
            prop_assert_eq!([on_windows.len(), on_macos.len()], [paths.len(); 2]);
        }
    }

    #[test]
    fn names_stay_readable() {
        let mut names = Names::default();
        for (mailbox, expected) in [
            ("INBOX", "Mail/INBOX"),
            ("Reçus/2024", "Mail/Reçus/2024"),
            ("reçus", "Mail/reçus (2)"),
            ("reçus/2024", "Mail/reçus (2)/2024"),
            ("Reçus", "Mail/Reçus"),
            ("aux", "Mail/_aux"),
            ("Q: A?", "Mail/Q_ A_"),
        ] {
            assert_eq!(names.directory(mailbox).0, expected);
        }
        let path = message("Mail/INBOX", 1_000_000_000, "Re: Été...", Uid::MIN);
        assert_eq!(path, "Mail/INBOX/2001-09-09 Re_ Été (1).eml");
    }
}
