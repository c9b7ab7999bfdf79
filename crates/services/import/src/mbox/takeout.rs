//! Gmail's labels in a Google Takeout file, which stand for mailboxes and flags.

use mailstore::flags::{Keyword, NamedFlags};
use mailstore::mailbox::SpecialUse;

use crate::flags::named;

/// A label that Gmail assigns itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum SystemLabel {
    Inbox,
    Sent,
    Drafts,
    Spam,
    Trash,
    Archived,
    Opened,
    Unread,
    Starred,
    Important,
}

/// Takeout writes system labels in the language of the account.
#[derive(Debug)]
pub(super) struct Language {
    /// Lower-case spellings, separated by `|`, in the order of [`SYSTEM_LABELS`].
    labels: [&'static str; 10],
    /// First word of the labels for the inbox's tabs.
    category: &'static str,
}

const SYSTEM_LABELS: [SystemLabel; 10] = {
    use SystemLabel::{Archived, Drafts, Important, Inbox, Opened, Sent, Spam, Starred, Trash, Unread};
    [Inbox, Sent, Drafts, Spam, Trash, Archived, Opened, Unread, Starred, Important]
};

#[rustfmt::skip]
static LANGUAGES: [Language; 5] = [
    Language {
        labels: ["inbox", "sent", "drafts|draft", "spam", "trash|bin", "archived", "opened", "unread", "starred", "important"],
        category: "category",
    },
    Language {
        labels: ["posteingang", "gesendet", "entwürfe|entwurf", "spam", "papierkorb", "archiviert", "geöffnet", "ungelesen",
            "markiert", "wichtig"],
        category: "kategorie",
    },
    Language {
        labels: ["boîte de réception", "messages envoyés|envoyés|envoyé", "brouillons|brouillon", "spam", "corbeille",
            "archivé|archivés|messages archivés", "ouvert|ouverts", "non lus|non lu", "favoris|messages suivis", "important"],
        category: "catégorie",
    },
    Language {
        labels: ["recibidos", "enviados", "borradores", "spam", "papelera", "archivado|archivados", "abierto|abiertos",
            "no leídos", "destacados|destacado", "importante|importantes"],
        category: "categoría",
    },
    Language {
        labels: ["safata d'entrada", "enviats", "esborranys", "correu brossa", "paperera", "arxivats", "oberts", "no llegits",
            "destacats", "importants"],
        category: "categoria",
    },
];

/// Where a message belongs according to its labels.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Filing {
    /// At least one mailbox, with `/` between levels.
    pub(super) mailboxes: Vec<(String, SpecialUse)>,
    pub(super) flags: NamedFlags,
}

/// Splits the decoded value of `X-Gmail-Labels`. A label that contains a comma or a quote is quoted.
pub(super) fn split(value: &str) -> Vec<String> {
    let mut labels = Vec::new();
    let mut label = String::new();
    let mut is_quoted = false;
    let mut characters = value.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '"' | '\\' if is_quoted && characters.next_if_eq(&'"').is_some() => label.push('"'),
            '"' if is_quoted || label.trim().is_empty() => is_quoted = !is_quoted,
            ',' if !is_quoted => labels.push(std::mem::take(&mut label)),
            _ => label.push(character),
        }
    }
    labels.push(label);
    labels.iter().map(|label| label.trim().to_owned()).filter(|label| !label.is_empty()).collect()
}

impl Language {
    /// Returns the language in which most of these labels are system labels; `None` if no known language fits.
    pub(super) fn detect(labels: &[Vec<String>]) -> Option<&'static Self> {
        // These two are spelled alike in many languages.
        let is_distinctive =
            |label: &SystemLabel| !matches!(label, SystemLabel::Spam | SystemLabel::Important);
        let scores = LANGUAGES.iter().rev().map(|language| {
            let known = labels.iter().flatten().filter_map(|label| language.system_label(label));
            (known.filter(is_distinctive).count(), language)
        });
        let best = scores.filter(|(score, _)| *score > 0).max_by_key(|(score, _)| *score);
        best.map(|(_, language)| language)
    }

    fn system_label(&self, label: &str) -> Option<SystemLabel> {
        let label = label.to_lowercase();
        let mut known = self.labels.iter().zip(SYSTEM_LABELS);
        let found = known.find(|(spellings, _)| spellings.split('|').any(|spelling| spelling == label));
        found.map(|(_, system)| system)
    }

    fn is_category(&self, label: &str) -> bool {
        let label = label.to_lowercase();
        let rest = label.strip_prefix(self.category);
        rest.is_some_and(|rest| rest.starts_with([' ', '\u{a0}', '_', ':']) && !rest.contains('/'))
    }
}

/// Files a message as Gmail shows it over IMAP: once for each label, and spam and trash nowhere else. Without a language it is
/// unknown which label means "unread", so no message is marked as read.
pub(super) fn file(labels: &[String], language: Option<&Language>) -> Filing {
    let languages = || language.into_iter().chain(LANGUAGES.first());
    let mut mailboxes = Vec::new();
    let mut flags = Vec::new();
    let mut is_seen = language.is_some();
    for label in labels {
        let keyword = label.strip_prefix("IMAP_").filter(|keyword| Keyword::new(keyword).is_some());
        let mut add = |special_use| mailboxes.push((label.clone(), special_use));
        match languages().find_map(|language| language.system_label(label)) {
            Some(SystemLabel::Inbox) => mailboxes.push(("INBOX".to_owned(), SpecialUse::NONE)),
            Some(SystemLabel::Sent) => add(SpecialUse::SENT),
            Some(SystemLabel::Spam) => add(SpecialUse::JUNK),
            Some(SystemLabel::Trash) => add(SpecialUse::TRASH),
            Some(SystemLabel::Drafts) => {
                add(SpecialUse::DRAFTS);
                flags.push("\\Draft");
            }
            Some(SystemLabel::Unread) => is_seen = false,
            Some(SystemLabel::Starred) => flags.push("\\Flagged"),
            Some(SystemLabel::Important) => flags.push("$Important"),
            Some(SystemLabel::Archived | SystemLabel::Opened) => {}
            None if keyword.is_some() => flags.extend(keyword),
            None if languages().any(|language| language.is_category(label)) => {}
            None => add(SpecialUse::NONE),
        }
    }
    mailboxes.sort_by(|(one, _), (other, _)| one.cmp(other));
    mailboxes.dedup();
    let hides_others = |special_use| mailboxes.iter().find(|(_, known)| *known == special_use).cloned();
    if let Some(only) = hides_others(SpecialUse::TRASH).or_else(|| hides_others(SpecialUse::JUNK)) {
        mailboxes = vec![only];
    }
    if mailboxes.is_empty() {
        mailboxes.push(("Archive".to_owned(), SpecialUse::ARCHIVE));
    }
    if is_seen {
        flags.push("\\Seen");
    }
    Filing { mailboxes, flags: named(flags) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flags::names;

    fn check(value: &str, expected: &str) {
        let labels = split(value);
        let filing = file(&labels, Language::detect(std::slice::from_ref(&labels)));
        let mailboxes: Vec<_> = filing.mailboxes.iter().map(|(name, _)| name.as_str()).collect();
        let flags: Vec<_> = names(&filing.flags).collect();
        assert_eq!(format!("{} ({})", mailboxes.join("|"), flags.join(" ")), expected);
    }

    #[test]
    fn labels_become_mailboxes_and_flags() {
        check("Inbox,Important,Opened,Category Updates", "INBOX (\\Seen $Important)");
        check("Inbox,Opened,Unread,Work/2024", "INBOX|Work/2024 ()");
        check("Archived,Starred,IMAP_$Forwarded", "Archive (\\Flagged \\Seen $Forwarded)");
        check("Trash,Sent,Work", "Trash (\\Seen)");
        check("Spam,Unread,Inbox", "Spam ()");
        check("Drafts", "Drafts (\\Seen \\Draft)");
        check(r#"Sent,"Trips, 2023","a ""b""", 5" disk"#, r#"5" disk|Sent|Trips, 2023|a "b" (\Seen)"#);
    }

    #[test]
    fn system_labels_follow_the_language_of_the_account() {
        check("Posteingang,Ungelesen,Wichtig,Kategorie: Foren", "INBOX ($Important)");
        check("Boîte de réception,Ouvert", "INBOX (\\Seen)");
        check("Inbox,Opened,Wichtig", "INBOX|Wichtig (\\Seen)");
        check("Innboks,Ulest", "Innboks|Ulest ()");
    }
}
