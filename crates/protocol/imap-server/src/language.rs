//! Localization of human-readable response texts (RFC 5255 §3).
//!
//! `texts.txt` holds every user-visible text in every language. Texts are looked up by their English wording, so
//! command handlers are unaware of languages. Texts missing from the table are sent unchanged.

use std::borrow::Cow;
use std::sync::LazyLock;

use imap_wire::response::Status;
use imap_wire::types::LanguageRange;

/// A supported language.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Language {
    /// English in US-ASCII, for clients that have not chosen a language (RFC 5255 §3.1).
    #[default]
    Unchosen,
    English,
    German,
    French,
}

/// All texts of the table.
static TEXTS: LazyLock<Vec<Text>> = LazyLock::new(|| read(include_str!("language/texts.txt")));

/// One text in all languages, by language tag.
struct Text(Vec<(&'static str, &'static str)>);

impl Language {
    /// All languages, in the order that LANGUAGE lists them.
    pub(crate) const ALL: [Self; 4] = [Self::English, Self::German, Self::French, Self::Unchosen];

    /// Returns the language tag.
    pub(crate) fn tag(self) -> &'static str {
        match self {
            Self::Unchosen => "i-default",
            Self::English => "en",
            Self::German => "de",
            Self::French => "fr",
        }
    }

    /// Returns the first requested language that is supported (RFC 5255 §3.2).
    pub(crate) fn chosen(ranges: &[LanguageRange]) -> Option<Self> {
        ranges.iter().find_map(|range| {
            if range.is_any() {
                Some(Self::English)
            } else {
                Self::ALL.into_iter().find(|language| range.matches(language.tag()))
            }
        })
    }

    /// Appends a status response, translating its text if the table has it.
    pub(crate) fn write(self, status: Status<'_>, out: &mut Vec<u8>) {
        if self == Self::Unchosen {
            return status.encode(out);
        }
        let translated = self.translated(status.text);
        let text = translated.as_deref().unwrap_or(status.text);
        Status { text, ..status }.encode_utf8(out);
    }

    /// Returns a text's translation, if the table has it.
    pub(crate) fn translated(self, text: &str) -> Option<Cow<'static, str>> {
        TEXTS.iter().find_map(|known| {
            let english = known.in_language(Self::English)?;
            let own = known.in_language(self)?;
            substitute(own, english, text)
        })
    }
}

impl Text {
    fn in_language(&self, language: Language) -> Option<&'static str> {
        let found = self.0.iter().find(|(tag, _)| *tag == language.tag());
        found.map(|(_, text)| *text)
    }
}

/// Returns the translation `own` if `text` matches `english`, carrying over the placeholder's value.
fn substitute(own: &'static str, english: &str, text: &str) -> Option<Cow<'static, str>> {
    match (split_placeholder(english), split_placeholder(own)) {
        (Some((before, behind)), Some((own_before, own_behind))) => {
            let word = text.strip_prefix(before)?.strip_suffix(behind)?;
            Some(format!("{own_before}{word}{own_behind}").into())
        }
        _ => (text == english).then_some(own.into()),
    }
}

/// Returns the text before and after a placeholder such as `{name}`.
fn split_placeholder(text: &str) -> Option<(&str, &str)> {
    let (before, rest) = text.split_once('{')?;
    let (_, behind) = rest.split_once('}')?;
    Some((before, behind))
}

/// Parses the table; its header describes the format.
fn read(table: &'static str) -> Vec<Text> {
    let texts = table.split("\n\n").map(|text| {
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        Text(lines.filter_map(|line| line.split_once(": ")).collect())
    });
    texts.filter(|text| !text.0.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::path::Path;

    use imap_wire::response::{Condition, ResponseCode};

    use super::*;

    const SUPPORTED: [Language; 3] = [Language::English, Language::German, Language::French];

    #[test]
    fn every_text_has_all_translations() {
        let mut known = HashSet::new();
        for text in TEXTS.iter() {
            let english = text.in_language(Language::English).expect("an English text");
            let tags: Vec<&str> = text.0.iter().map(|(tag, _)| *tag).collect();
            assert_eq!(tags, SUPPORTED.map(Language::tag), "{english}");
            assert!(known.insert(english), "duplicate text: {english}");
            for (tag, text) in &text.0 {
                assert!(!text.trim().is_empty(), "{english} has no translation for {tag}");
                assert_eq!(words(text), words(english), "{tag}: {text}");
            }
        }
        assert!(known.len() > 80, "{} texts", known.len());
    }

    /// Returns a text's placeholders.
    fn words(text: &str) -> Vec<&str> {
        let words: Vec<&str> = text.split('{').skip(1).collect();
        assert!(words.len() <= 1, "more than one placeholder: {text}");
        words.iter().filter_map(|word| Some(word.split_once('}')?.0)).collect()
    }

    /// A change to a response text must be made in the table too.
    #[test]
    fn every_text_occurs_in_the_source() {
        let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let mut source = String::new();
        for name in ["protocol/imap-server", "protocol/imap-wire", "protocol/logins", "model/mailstore"] {
            read_sources(&crates.join(name).join("src"), &mut source);
        }
        for text in TEXTS.iter() {
            let english = text.in_language(Language::English).expect("an English text");
            let quoted = |text: &str| source.contains(&format!("\"{}\"", text.replace('"', "\\\"")));
            // Texts from `imap-wire` are capitalized later.
            let (first, rest) = english.split_at(1);
            let small = first.to_ascii_lowercase() + rest;
            assert!(quoted(english) || quoted(&small), "{english}");
        }
    }

    /// RFC 5255 §3.2: responses use the language that the client chose.
    #[test]
    fn every_ok_response_is_translated() {
        let mut source = String::new();
        read_sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"), &mut source);
        let english = TEXTS.iter().filter_map(|text| text.in_language(Language::English));
        let known: HashSet<&str> = english.collect();
        let mut texts = source.split("::ok(\"").skip(1).peekable();
        assert!(texts.peek().is_some());
        for rest in texts {
            let text = rest.split('"').next().unwrap_or_default();
            assert!(known.contains(text), "texts.txt has nothing for {text}");
        }
    }

    fn read_sources(folder: &Path, source: &mut String) {
        for entry in std::fs::read_dir(folder).expect("a folder").flatten() {
            let path = entry.path();
            if path.is_dir() {
                read_sources(&path, source);
            } else if path.extension().is_some_and(|end| end == "rs") {
                source.push_str(&std::fs::read_to_string(&path).expect("a file"));
            }
        }
    }

    fn check(language: Language, text: &str, expected: &str) {
        let status = Status { tag: None, condition: Condition::No, code: Some(ResponseCode::Cannot), text };
        let mut out = Vec::new();
        language.write(status, &mut out);
        let expected = format!("* NO [CANNOT] {expected}\r\n");
        assert_eq!(String::from_utf8_lossy(&out), expected);
    }

    #[test]
    fn texts_use_the_chosen_language() {
        let text = "No such mailbox";
        check(Language::Unchosen, text, text);
        check(Language::English, text, text);
        check(Language::German, text, "Diesen Ordner gibt es nicht");
        check(Language::French, text, "Ce dossier n’existe pas");
        let text = "Log in first, then use FETCH";
        check(Language::German, text, "Bitte zuerst anmelden, dann ist FETCH möglich");
        check(
            Language::French,
            "IDLE is not offered on this connection",
            "IDLE n’est pas proposé sur cette connexion",
        );
        // An untranslated text that echoes client input.
        check(Language::German, "Frobbed \"é\"", "Frobbed \"é\"");
        check(Language::Unchosen, "Frobbed \"é\"", "Frobbed \"?\"");
    }

    /// RFC 5255 §3.2, with its examples.
    #[test]
    fn first_supported_language_is_chosen() {
        let check = |wanted: &str, expected: Option<Language>| {
            let ranges = wanted.split(' ').filter_map(|range| LanguageRange::new(range.as_bytes()));
            let ranges: Vec<_> = ranges.collect();
            assert_eq!(Language::chosen(&ranges), expected, "{wanted}");
        };
        check("MUL", None);
        check("DE", Some(Language::German));
        check("DE-IT", Some(Language::German));
        check("IT-CH EN-CA", Some(Language::English));
        check("fr-CA en-CA", Some(Language::French));
        check("I-Default", Some(Language::Unchosen));
        check("default", Some(Language::English));
        check("it *", Some(Language::English));
        check("d", None);
    }
}
