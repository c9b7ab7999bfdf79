//! Maps remote mailbox names to valid local names.

use std::collections::BTreeSet;

use imap_wire::mutf7;
use mailstore::mailbox::SpecialUse;
use mailstore::name::{MailboxName, SEPARATOR};

/// Common names of special-use mailboxes, in lower case, for servers without SPECIAL-USE.
const USES: [(SpecialUse, &[&str]); 5] = [
    (
        SpecialUse::SENT,
        &[
            "sent",
            "sent items",
            "sent messages",
            "sent mail",
            "sent-mail",
            "gesendet",
            "gesendete elemente",
            "gesendete objekte",
            "éléments envoyés",
            "messages envoyés",
            "envoyés",
            "elementos enviados",
            "enviados",
            "itens enviados",
            "posta inviata",
            "inviata",
            "verzonden items",
            "verzonden",
            "elementy wysłane",
            "wysłane",
            "skickat",
            "отправленные",
        ],
    ),
    (
        SpecialUse::DRAFTS,
        &[
            "drafts",
            "draft",
            "entwürfe",
            "brouillons",
            "borradores",
            "rascunhos",
            "bozze",
            "concepten",
            "wersje robocze",
            "utkast",
            "черновики",
        ],
    ),
    (
        SpecialUse::TRASH,
        &[
            "trash",
            "deleted items",
            "deleted messages",
            "bin",
            "papierkorb",
            "gelöschte elemente",
            "gelöschte objekte",
            "corbeille",
            "éléments supprimés",
            "papelera",
            "elementos eliminados",
            "lixeira",
            "itens excluídos",
            "cestino",
            "posta eliminata",
            "prullenbak",
            "verwijderde items",
            "kosz",
            "elementy usunięte",
            "borttaget",
            "удаленные",
            "корзина",
        ],
    ),
    (
        SpecialUse::JUNK,
        &[
            "junk",
            "spam",
            "junk e-mail",
            "junk email",
            "junk mail",
            "bulk mail",
            "junk-e-mail",
            "unerwünscht",
            "courrier indésirable",
            "indésirables",
            "correo no deseado",
            "lixo eletrônico",
            "posta indesiderata",
            "ongewenste e-mail",
            "wiadomości-śmieci",
            "skräppost",
            "спам",
        ],
    ),
    (
        SpecialUse::ARCHIVE,
        &["archive", "archives", "archiv", "archivio", "archivo", "archief", "arquivo", "archiwum"],
    ),
];

/// Decodes a mailbox name. Names that are not valid modified UTF-7 (RFC 3501 §5.1.3) are read as UTF-8 or, failing
/// that, as Latin-1.
pub(crate) fn decoded(name: &[u8]) -> String {
    if let Ok(text) = mutf7::decode(name) {
        return text;
    }
    match std::str::from_utf8(name) {
        Ok(text) => text.to_owned(),
        Err(_) => name.iter().copied().map(char::from).collect(),
    }
}

/// Assigns unique mailbox names within an account.
#[derive(Debug, Default)]
pub(crate) struct Names {
    assigned: BTreeSet<MailboxName>,
}

impl Names {
    /// Assigns a local name, replacing forbidden characters. Returns `None` if the name is too long or too deep.
    pub(crate) fn assign<'a>(&mut self, levels: impl IntoIterator<Item = &'a str>) -> Option<MailboxName> {
        let levels: Vec<String> = levels.into_iter().map(level).collect();
        let text = levels.join(&SEPARATOR.to_string());
        let text = text.strip_prefix('~').map_or(text.clone(), |rest| format!("_{rest}"));
        let name = MailboxName::parse(&text).ok()?;
        let free = numbered(name.as_str())
            .map_while(|name| MailboxName::parse(&name).ok())
            .find(|name| !self.assigned.contains(name))?;
        self.assigned.insert(free.clone());
        Some(free)
    }
}

/// Returns a name, followed by its alternatives `name (2)`, `name (3)` and so on.
pub(crate) fn numbered(name: &str) -> impl Iterator<Item = String> {
    std::iter::once(name.to_owned()).chain((2_u32..).map(move |number| format!("{name} ({number})")))
}

/// Returns the reason of the finding for a mailbox that is imported under another name.
pub(crate) fn renamed_reason(name: &MailboxName) -> String {
    format!("imported as {name}: its own name is invalid or already taken")
}

/// Replaces the forbidden characters in one hierarchy level.
fn level(text: &str) -> String {
    let is_forbidden = |c: char| c.is_control() || matches!(c, SEPARATOR | '\u{2028}' | '\u{2029}');
    let text = text.replace(is_forbidden, "_");
    match text.as_str() {
        "" | "." | ".." => format!("_{text}"),
        _ => text,
    }
}

/// Infers special uses from mailbox names, for each use that no mailbox declares. Exchange lists "Posta inviata"
/// without any attribute.
pub(crate) fn guess_uses<'a>(mailboxes: impl Iterator<Item = (&'a MailboxName, &'a mut SpecialUse)>) {
    let mut mailboxes: Vec<_> = mailboxes.collect();
    for (special_use, names) in USES {
        if mailboxes.iter().any(|(_, known)| known.contains(special_use)) {
            continue;
        }
        let named = |name: &str| {
            let all = mailboxes.iter().enumerate();
            let named =
                all.filter(|(_, (mailbox, known))| **known == SpecialUse::NONE && has_name(mailbox, name));
            // `Sent` takes precedence over `INBOX/Sent`.
            named.min_by_key(|(_, (mailbox, _))| mailbox.parent().is_some()).map(|(at, _)| at)
        };
        if let Some(at) = names.iter().find_map(|name| named(name))
            && let Some((_, found)) = mailboxes.get_mut(at)
        {
            **found = special_use;
        }
    }
}

/// Returns whether a mailbox at the top level or directly below INBOX has this name.
fn has_name(mailbox: &MailboxName, name: &str) -> bool {
    let text = mailbox.as_str();
    let text = text.trim_prefix("INBOX/");
    text.to_lowercase() == name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_changed_only_where_invalid_or_taken() {
        let mut names = Names::default();
        let mut check = |levels: &[&str], expected: &str| {
            let name = names.assign(levels.iter().copied()).expect("a name");
            assert_eq!(name.as_str(), expected, "{levels:?}");
        };
        check(&["inbox"], "INBOX");
        check(&["Projects", "2024/25"], "Projects/2024_25");
        check(&["Projects", "2024_25"], "Projects/2024_25 (2)");
        check(&["~root", "..", ""], "_root/_../_");
        check(&["a\r\nb"], "a__b");
        check(&["50% off"], "50% off");
        assert_eq!(names.assign(vec!["x"; 200]), None);
    }

    /// Courier has names that are not modified UTF-7, some with a bare `&`.
    #[test]
    fn invalid_modified_utf7_falls_back_to_utf8_or_latin1() {
        assert_eq!(decoded(b"Entw&APw-rfe"), "Entwürfe");
        assert_eq!(decoded(b"A&-B"), "A&B");
        assert_eq!(decoded(b"A&B"), "A&B");
        assert_eq!(decoded("Entwürfe".as_bytes()), "Entwürfe");
        assert_eq!(decoded(b"Entw\xfcrfe"), "Entwürfe");
    }

    #[test]
    fn top_level_name_gets_the_special_use() {
        let names = ["INBOX/Sent", "Sent"].map(|name| MailboxName::parse(name).unwrap());
        let mut uses = [SpecialUse::NONE; 2];
        guess_uses(names.iter().zip(&mut uses));
        assert_eq!(uses, [SpecialUse::NONE, SpecialUse::SENT]);
    }

    #[test]
    fn special_use_attributes_take_precedence_over_names() {
        let name = |text| MailboxName::parse(text).expect("a name");
        let mut mailboxes = [
            (name("INBOX/Posta inviata"), SpecialUse::NONE),
            (name("Trash"), SpecialUse::NONE),
            (name("Papierkorb"), SpecialUse::TRASH),
            (name("Old/Drafts"), SpecialUse::NONE),
            (name("Spam"), SpecialUse::NONE),
            (name("Junk"), SpecialUse::NONE),
        ];
        guess_uses(mailboxes.iter_mut().map(|(name, special_use)| (&*name, special_use)));
        let uses = mailboxes.map(|(_, special_use)| special_use);
        let none = SpecialUse::NONE;
        assert_eq!(uses, [SpecialUse::SENT, none, SpecialUse::TRASH, none, none, SpecialUse::JUNK]);
    }
}
