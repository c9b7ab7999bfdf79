//! Intentional differences from Dovecot's search results, with reasons.

use std::collections::BTreeSet;

/// The reason, the messages of `mail.rs` that it affects, and the searches of `queries.rs`.
const REASONS: &[(&str, &[&str], &[&str])] = &[
    (
        "RFC 5322 §2.2.3: a field means the same folded and unfolded. Every key matches white space both \
         as ENVELOPE shows it and raw; Dovecot does the former for SUBJECT, FROM, TO, CC and BCC and the \
         latter for the rest",
        &["gap-two", "gap-tab", "gap-fold-tab", "gap-fold-long"],
        &["Summer garden party", "SUMMER Garden", " party", "garden  party", "garden\tparty"],
    ),
    (
        "RFC 5322 §4.4: white space, comments and quotes may appear anywhere in an address. Every key \
         matches addresses both as ENVELOPE shows them and raw; Dovecot does the former for FROM, TO, CC \
         and BCC and the latter for the rest",
        &[
            "mailbox-comment-behind",
            "mailbox-comments",
            "mailbox-escaped",
            "mailbox-folded",
            "mailbox-group",
            "mailbox-quoted",
            "mailbox-spaces",
            "parts-message",
            "word-comment",
        ],
        &[
            "user@domain.org",
            "user @ domain.org",
            "Ann <user@",
            "Ann \"the first\"",
            "home",
            "Friends: user",
            "Übung Montag",
            "ÜBUNG",
            "U\u{308}bung",
        ],
    ),
    (
        "RFC 3501 §6.4.4: encoded words are decoded before comparing. We also decode those that split a \
         character, and guess unknown or missing charsets",
        &["word-cut", "word-unknown", "word-raw-latin"],
        &["Übung Montag", "ÜBUNG", "U\u{308}bung"],
    ),
    (
        "RFC 2231 §4: parameters have their own encoding, which we decode before comparing",
        &["parts-names-encoded"],
        &["ÜBUNG", "U\u{308}bung", "filename=", "utf-8"],
    ),
    (
        "RFC 2231 §3: a parameter may be split into sections, which we join before comparing",
        &["parts-names-continued"],
        &["garden plan.pdf", "filename="],
    ),
    ("RFC 5322 §2.1: lines end with CRLF; Dovecot looks for LF", &["text-lines"], &["garden\r\ngate"]),
    (
        "HTML is searched as source and as rendered text; Dovecot without a full-text index searches only the source",
        &["text-html"],
        &["garden gate"],
    ),
    (
        "Text with an unknown transfer encoding is searched raw: `8-bit` and the like are common",
        &["text-unknown-encoding"],
        &["greenhouse"],
    ),
    (
        "RFC 3501 §6.4.4: SENTBEFORE, SENTON and SENTSINCE compare the Date field. We parse more forms \
         of it, and treat an unparsable one as absent; Dovecot treats it as 1 January 1970, and earlier \
         dates as in the future",
        &[
            "date-before-1970",
            "date-ctime",
            "date-dashes",
            "date-empty",
            "date-impossible",
            "date-no-time",
            "date-numbers",
            "date-words",
        ],
        &[
            "HEADER Date \"\" SENTBEFORE 3-Mar-2020",
            "SENTON 3-Mar-2020",
            "SENTON 31-Dec-1969",
            "SENTSINCE 3-Mar-2020 SENTBEFORE 4-Mar-2020",
            "SENTSINCE 4-Mar-2020",
        ],
    ),
    (
        "With several Date fields we use the last, which both servers show in ENVELOPE; Dovecot searches \
         the first",
        &["date-two"],
        &["SENTON 3-Mar-2020", "SENTSINCE 3-Mar-2020 SENTBEFORE 4-Mar-2020", "SENTSINCE 4-Mar-2020"],
    ),
];

/// Tracks which reasons were needed.
#[derive(Default)]
pub struct Reasons {
    seen: BTreeSet<(&'static str, &'static str)>,
}

impl Reasons {
    /// Returns whether a reason explains why only one server finds the message.
    pub fn explain(&mut self, message: &str, wanted: &str) -> bool {
        let known = REASONS.iter().find_map(|(_, messages, texts)| {
            let message = messages.iter().find(|known| **known == message)?;
            let wanted = texts.iter().find(|known| **known == wanted)?;
            Some((*message, *wanted))
        });
        known.map(|known| self.seen.insert(known)).is_some()
    }

    /// Returns the listed messages and strings for which no difference was seen.
    pub fn left_over(&self) -> Vec<&'static str> {
        let is_seen = |word: &str| {
            let mut seen = self.seen.iter();
            seen.any(|(message, wanted)| *message == word || *wanted == word)
        };
        let all = REASONS.iter().flat_map(|(_, messages, texts)| messages.iter().chain(*texts));
        all.copied().filter(|word| !is_seen(word)).collect()
    }
}
