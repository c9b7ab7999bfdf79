//! The metadata files that Dovecot and Courier keep in a Maildir: UIDs, UIDLs and keywords.

use std::collections::HashMap;
use std::fs;
use std::path::Path;

use mailstore::import::Uidl;
use mailstore::{Uid, UidValidity};

use crate::error::ImportError;
use crate::files::walk;
use crate::maildir::name::base;

pub(super) const UIDLIST: &str = "dovecot-uidlist";
pub(super) const UID_LISTS: [&str; 2] = [UIDLIST, "courierimapuiddb"];
pub(super) const KEYWORDS: &str = "dovecot-keywords";
pub(super) const COURIER_KEYWORDS: &str = "courierimapkeywords";
/// Number of keywords that file name letters can represent.
pub(super) const LETTERS_MAX: usize = 26;

/// The metadata of one message. It is keyed by the file name without the part after the colon, which changes with the
/// flags.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct MessageMetadata {
    pub(super) uid: Option<Uid>,
    pub(super) uidl: Option<Uidl>,
    pub(super) keywords: Vec<String>,
}

/// The metadata of a Maildir.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct MaildirMetadata {
    pub(super) uid_validity: Option<UidValidity>,
    pub(super) uid_next: Option<Uid>,
    pub(super) messages: HashMap<Vec<u8>, MessageMetadata>,
    /// Keywords by their letter, `a` first.
    pub(super) letters: Vec<String>,
    /// The name of the UID list, if it has lines that cannot be parsed.
    pub(super) damaged: Option<&'static str>,
}

impl MaildirMetadata {
    /// Reads the files that exist. Where both servers have written one, Dovecot's is the newer.
    pub(super) fn read(folder: &Path) -> Result<Self, ImportError> {
        let file = |name: &str| read(&folder.join(name));
        let mut metadata = Self::default();
        metadata.add_courier_uidls(&file("courierpop3dsizelist")?);
        for name in UID_LISTS {
            let list = file(name)?;
            if !list.is_empty() {
                metadata.damaged = (!metadata.add_uids(&list)).then_some(name);
                break;
            }
        }
        let keywords = folder.join(COURIER_KEYWORDS);
        if walk::metadata(&keywords).is_ok() {
            metadata.add_courier_keywords(&read(&keywords.join(":list"))?);
            metadata.add_courier_changes(&keywords)?;
        }
        metadata.letters = letters(&file(KEYWORDS)?);
        Ok(metadata)
    }

    pub(super) fn of(&self, name: &[u8]) -> Option<&MessageMetadata> {
        self.messages.get(base(name))
    }

    /// Returns the keyword that a letter stands for.
    pub(super) fn keyword(&self, letter: u8) -> Option<&str> {
        let keyword = self.letters.get(usize::from(letter.checked_sub(b'a')?))?;
        Some(keyword.as_str()).filter(|keyword| !keyword.is_empty())
    }

    fn entry_mut(&mut self, name: &[u8]) -> &mut MessageMetadata {
        self.messages.entry(base(name).to_owned()).or_default()
    }

    /// Parses `dovecot-uidlist` or `courierimapuiddb`, an older version of the same format. Returns false if a line
    /// cannot be parsed.
    pub(super) fn add_uids(&mut self, text: &[u8]) -> bool {
        let mut lines = text.split(|byte| *byte == b'\n');
        let first = String::from_utf8_lossy(lines.next().unwrap_or_default()).into_owned();
        let number = |text: Option<&str>| text.and_then(|text| text.parse::<u32>().ok());
        let mut words = first.split(' ');
        let (validity, next) = match words.next() {
            Some("3") => {
                let words: Vec<_> = words.collect();
                let word = |letter| words.iter().find_map(|word| word.strip_prefix(letter));
                (number(word('V')), number(word('N')))
            }
            Some("1" | "2") => (number(words.next()), number(words.next())),
            _ => return false,
        };
        self.uid_validity = validity.and_then(UidValidity::new);
        self.uid_next = next.and_then(Uid::new);
        let mut is_intact = self.uid_validity.is_some();
        for line in lines.filter(|line| !line.is_empty()) {
            let Some((uid, name, uidl)) = listed(line) else {
                is_intact = false;
                continue;
            };
            let stored = self.entry_mut(name);
            stored.uid = Some(uid);
            stored.uidl = uidl.or_else(|| stored.uidl.take());
            // Courier's next UID may be too low.
            self.uid_next = self.uid_next.max(uid.next());
        }
        is_intact
    }

    /// Parses `courierpop3dsizelist`: file names, sizes and, since version 2, POP3 UIDs.
    fn add_courier_uidls(&mut self, text: &[u8]) {
        let text = String::from_utf8_lossy(text);
        for (line, position) in text.lines().filter(|line| !line.starts_with('/')).zip(1_u32..) {
            let mut words = line.split(' ');
            let (Some(name), Some(_size)) = (words.next(), words.next()) else {
                continue;
            };
            let mut numbers = words.next().unwrap_or("0").split(':');
            let uidl = match (numbers.next().unwrap_or("0"), numbers.next().unwrap_or("0")) {
                ("0", _) => file_uidl(base(name.as_bytes())),
                (uid, "0") => format!("UID{uid}"),
                (uid, validity) => format!("UID{uid}-{validity}"),
            };
            self.entry_mut(name.as_bytes()).uidl = Uidl::parse(&uidl).map(|uidl| uidl.at(position));
        }
    }

    /// Parses Courier's keyword list: keyword names, a blank line, then file names with their keyword indexes.
    fn add_courier_keywords(&mut self, text: &[u8]) {
        let text = String::from_utf8_lossy(text);
        let (names, files) = text.split_once("\n\n").unwrap_or((&text, ""));
        let names: Vec<&str> = names.lines().collect();
        for (file, numbers) in files.lines().filter_map(|line| line.rsplit_once(':')) {
            let keywords = numbers.split(' ').filter_map(|number| names.get(number.parse::<usize>().ok()?));
            self.entry_mut(file.as_bytes()).keywords = keywords.map(|name| (*name).to_owned()).collect();
        }
    }

    /// Reads Courier's later keyword updates: one or more files per message, of which the last one counts.
    fn add_courier_changes(&mut self, folder: &Path) -> Result<(), ImportError> {
        let entries = fs::read_dir(folder).map_err(ImportError::file(folder))?;
        let files = entries.flatten().filter_map(|entry| {
            let name = entry.file_name().into_string().ok().filter(|name| name != ":list")?;
            let numbered = name.strip_prefix('.').and_then(|rest| rest.split_once('.'));
            let numbered =
                numbered.and_then(|(number, file)| Some((file.to_owned(), number.parse::<u64>().ok()?)));
            // An unnumbered file takes precedence over all others.
            Some((numbered.unwrap_or((name, u64::MAX)), entry.path()))
        });
        let mut files: Vec<_> = files.collect();
        files.sort();
        for ((file, _), path) in files {
            let text = read(&path)?;
            let text = String::from_utf8_lossy(&text);
            self.entry_mut(file.as_bytes()).keywords = text.lines().map(str::to_owned).collect();
        }
        Ok(())
    }
}

/// Reads a file, treating a missing one as empty.
fn read(path: &Path) -> Result<Vec<u8>, ImportError> {
    Ok(walk::read_text(path).map_err(ImportError::file(path))?.unwrap_or_default())
}

/// Parses a UID list line: `7 W2481 PUID7-1 O3 :17.M1P2.host:2,S`, or `7 17.M1P2.host`.
fn listed(line: &[u8]) -> Option<(Uid, &[u8], Option<Uidl>)> {
    let space = line.iter().position(|byte| *byte == b' ')?;
    let uid = std::str::from_utf8(line.get(..space)?).ok()?.parse().ok().and_then(Uid::new)?;
    let mut rest = line.get(space + 1..)?;
    let mut uidl = None;
    let mut position = None;
    while let Some((letter, word)) = rest.split_first().filter(|(letter, _)| letter.is_ascii_uppercase())
        && let Some(end) = word.iter().position(|byte| *byte == b' ')
    {
        let value = std::str::from_utf8(word.get(..end)?).unwrap_or_default();
        match letter {
            b'P' => uidl = Uidl::parse(value),
            b'O' => position = value.parse().ok(),
            _ => {}
        }
        rest = word.get(end + 1..)?;
    }
    let name = rest.trim_prefix(b":");
    let uidl = uidl.map(|uidl: Uidl| match position {
        Some(position) => uidl.at(position),
        None => uidl,
    });
    (!name.is_empty()).then_some((uid, name, uidl))
}

/// Returns the UIDL that Courier derives from a file name.
fn file_uidl(name: &[u8]) -> String {
    let byte = |byte: &u8| match byte {
        b'\'' | b'"' | b'+' => format!("+{byte:02X}"),
        byte if byte.is_ascii_graphic() => char::from(*byte).to_string(),
        byte => format!("+{byte:02X}"),
    };
    name.iter().map(byte).collect()
}

/// Parses `dovecot-keywords`, which has lines such as `0 $Junk`.
fn letters(text: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(text);
    let mut letters = Vec::new();
    for (number, keyword) in text.lines().filter_map(|line| line.split_once(' ')) {
        let Some(number) = number.parse::<usize>().ok().filter(|number| *number < LETTERS_MAX) else {
            continue;
        };
        letters.resize(letters.len().max(number + 1), String::new());
        if let Some(slot) = letters.get_mut(number) {
            *slot = keyword.to_owned();
        }
    }
    letters
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// UID, file name, and the UIDL with its POP3 order.
    type UidRow = (u32, String, Option<(String, Option<u32>)>);

    fn uids(metadata: &MaildirMetadata) -> Vec<UidRow> {
        let mut uids: Vec<_> = metadata
            .messages
            .iter()
            .filter_map(|(name, stored)| {
                let uidl = stored.uidl.as_ref().map(|uidl| (uidl.to_string(), uidl.position()));
                Some((stored.uid?.get(), String::from_utf8_lossy(name).into_owned(), uidl))
            })
            .collect();
        uids.sort();
        uids
    }

    #[test]
    fn all_uid_list_formats_are_parsed() {
        let mut metadata = MaildirMetadata::default();
        metadata.add_uids(
            b"3 V1275660208 N25 G3085f01b7f11094c501100008c4a11c1\n7 W2481 PUID7-1 O3 :17.M1P2.host:2,S\n\
              nonsense\n9 :18.M1P2.host,S=3\n30 W1 :19.x",
        );
        assert_eq!(metadata.uid_validity, UidValidity::new(1_275_660_208));
        assert_eq!(metadata.uid_next, Uid::new(31), "the header's UIDNEXT is too low");
        let uidl = Some(("UID7-1".to_owned(), Some(3)));
        let expected = [
            (7, "17.M1P2.host".to_owned(), uidl),
            (9, "18.M1P2.host,S=3".to_owned(), None),
            (30, "19.x".to_owned(), None),
        ];
        assert_eq!(uids(&metadata), expected);
        let mut metadata = MaildirMetadata::default();
        metadata.add_courier_uidls(b"/2 3 7\n17.M1P2.host:2,S 12 5:7\n18.x+y 13 0:0\n19.z 3 4\n");
        metadata.add_uids(b"1 7 3\n1 17.M1P2.host\n2 18.x+y:2,\n3 19.z");
        let uidl = |text: &str, position| Some((text.to_owned(), Some(position)));
        let expected = [
            (1, "17.M1P2.host".to_owned(), uidl("UID5-7", 1)),
            (2, "18.x+y".to_owned(), uidl("18.x+2By", 2)),
            (3, "19.z".to_owned(), uidl("UID4", 3)),
        ];
        assert_eq!(uids(&metadata), expected);
    }

    #[test]
    fn keywords_of_both_servers_are_read() {
        let folder = tempfile::tempdir().expect("a directory");
        let keywords = folder.path().join("courierimapkeywords");
        fs::create_dir(&keywords).expect("made");
        let write = |name: &str, text: &str| fs::write(keywords.join(name), text).expect("written");
        write(":list", "Work\n$Junk\n\n1.a:0 1\n2.b:1\n3.c:0\n");
        write(".1.2.b", "Old\n");
        write(".2.2.b", "New\nWork\n");
        write("3.c", "");
        fs::write(folder.path().join("dovecot-keywords"), "0 $Junk\n2 Work\n77 x\n").expect("written");
        let metadata = MaildirMetadata::read(folder.path()).expect("readable");
        let of = |name: &str| metadata.of(name.as_bytes()).map(|stored| stored.keywords.join(" "));
        assert_eq!(of("1.a:2,S").as_deref(), Some("Work $Junk"));
        assert_eq!((of("2.b").as_deref(), of("3.c").as_deref()), (Some("New Work"), Some("")));
        assert_eq!(
            b"abcdA".map(|letter| metadata.keyword(letter)),
            [Some("$Junk"), None, Some("Work"), None, None]
        );
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(text in proptest::collection::vec(
            prop_oneof![any::<u8>(), proptest::sample::select(b"123 :\nVNPOW/".as_slice())], 0..200,
        )) {
            let mut metadata = MaildirMetadata::default();
            metadata.add_uids(&text);
            metadata.add_uids(&[b"3 V1 N1\n", text.as_slice()].concat());
            metadata.add_courier_uidls(&text);
            metadata.add_courier_keywords(&text);
            letters(&text);
        }
    }
}
