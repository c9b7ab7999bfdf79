//! Rewrites the mailbox names in imported Sieve scripts, and checks that the scripts compile.

use std::collections::BTreeMap;

use bytes::Bytes;
use mailstore::name::{MailboxName, SEPARATOR};
use mailstore::name_style::NameStyle;
use mailstore::ports::AccountExtras;
use mailstore::script::ScriptName;
use sieve::{MailboxReference, Script};

use crate::names::decoded;
use crate::report::{Finding, Part};
use crate::shared_names::{Roots, SharedNames, SiteNames};
use crate::source::AccountInventory;

/// How a source spells mailbox names, as far as it is known.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Naming {
    /// Prefix of the personal namespace, such as `INBOX.`.
    pub prefix: String,
    /// The hierarchy separator.
    pub separator: Option<char>,
    /// The shared namespaces; `None` if this is all guessed from files.
    pub(crate) shared: Option<Roots>,
}

impl Naming {
    /// Returns a name without the prefix and with Facteur's separator. `${variables}` stay as they are.
    fn translate(&self, name: &str) -> String {
        let name = match name.split_at_checked(self.prefix.len()) {
            Some((prefix, rest)) if prefix.eq_ignore_ascii_case(&self.prefix) && !rest.is_empty() => rest,
            _ => name,
        };
        // A Maildir does not record the separator that clients saw; a name that has ours shows it.
        if name.contains(SEPARATOR) {
            return name.to_owned();
        }
        let mut in_variable = false;
        let translate = |(at, character): (usize, char)| {
            let opens = name.get(at..).is_some_and(|rest| rest.starts_with("${"));
            in_variable = opens || (in_variable && character != '}');
            if Some(character) == self.separator && !in_variable { SEPARATOR } else { character }
        };
        name.char_indices().map(translate).collect()
    }

    fn is_like(&self, style: &NameStyle) -> bool {
        self.prefix.eq_ignore_ascii_case(style.prefix())
            && self.separator.unwrap_or(SEPARATOR) == style.separator()
    }
}

/// Maps one account's source mailbox names to local names.
pub(crate) struct ScriptMigration {
    naming: Naming,
    /// Whether other spellings than `naming` are possible.
    is_guessed: bool,
    style: NameStyle,
    pub(crate) shared: SharedNames,
    /// New names by the names that an IMAP source listed.
    listed: BTreeMap<String, MailboxName>,
    /// New names by the names in the inventory, which differ below `--into`.
    by_inventory_name: BTreeMap<String, MailboxName>,
}

impl ScriptMigration {
    /// `target_name` returns the local name of a mailbox in the inventory.
    pub(crate) fn new(
        inventory: &AccountInventory,
        site: &SiteNames,
        target_name: impl Fn(&MailboxName) -> Option<MailboxName>,
    ) -> Self {
        let mut listed = BTreeMap::new();
        let mut by_inventory_name = BTreeMap::new();
        for found in &inventory.mailboxes {
            if let Some(name) = target_name(&found.name) {
                listed.insert(decoded(&found.location), name.clone());
                by_inventory_name.insert(found.name.to_string(), name);
            }
        }
        let mut naming = inventory.naming.clone();
        let style = site.style.clone();
        let is_guessed = naming.shared.is_none() && style.is_native();
        if naming.shared.is_none() && !style.is_native() {
            // A site has such a style because its old server had it.
            naming.prefix = style.prefix().to_owned();
            naming.separator = Some(style.separator());
        }
        Self {
            naming,
            is_guessed,
            style,
            shared: SharedNames::new(inventory, site),
            listed,
            by_inventory_name,
        }
    }

    /// Rewrites all scripts. One that does not compile is kept, so that its owner can fix it, but is not activated.
    pub(crate) fn apply(&self, extras: &mut AccountExtras, language: &sieve::Options) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (name, source) in &mut extras.scripts {
            let original = source.clone();
            *source = self.rewrite(name, &original, language, &mut findings);
            let Err(errors) = Script::compile(source, language) else {
                continue;
            };
            let consequence = match extras.active_script.take_if(|active| active == name) {
                Some(_) => "stored but not activated, so its rules are off",
                None => "stored but cannot run",
            };
            findings.extend(errors.all().iter().map(|error| {
                let reason = format!("does not compile; {consequence}: {}", error.message);
                Finding::changed(location(name, error.line), reason)
            }));
        }
        let about_scripts = |finding: Finding| finding.about(Part::Scripts);
        findings.into_iter().map(about_scripts).collect()
    }

    fn rewrite(
        &self,
        script: &ScriptName,
        source: &[u8],
        language: &sieve::Options,
        findings: &mut Vec<Finding>,
    ) -> Bytes {
        let mut computed = None;
        let migrated = sieve::migrate(source, language, |mailbox| {
            computed = computed.or(mailbox.is_computed.then_some(mailbox.line));
            Some(self.rename(mailbox, &location(script, mailbox.line), findings))
        });
        if let Some(line) = computed
            && let Some(root) = self.old_shared_root(&migrated.source)
        {
            let reason =
                format!("a variable may hold {root:?}, the old server's prefix for shared mailboxes");
            findings.push(Finding::changed(location(script, line), reason));
        }
        findings.extend(migrated.conversions.iter().map(|conversion| {
            if conversion.is_lossy {
                Finding::changed(location(script, conversion.line), conversion.message)
            } else {
                Finding::notice(location(script, conversion.line), conversion.message)
            }
        }));
        migrated.source.into()
    }

    /// Returns a prefix of shared mailboxes that starts a string of the script, but does not work here.
    fn old_shared_root(&self, source: &[u8]) -> Option<String> {
        let source = String::from_utf8_lossy(source);
        let spellings = |root: &str| [root.to_owned(), root.replace(SEPARATOR, ".")];
        self.shared.renamed_roots().flat_map(spellings).find(|root| source.contains(&format!("\"{root}")))
    }

    fn rename(&self, mailbox: MailboxReference<'_>, location: &str, findings: &mut Vec<Finding>) -> String {
        let old = mailbox.name;
        // Mail keeps arriving in INBOX, also where the old one was imported under another name.
        if old.eq_ignore_ascii_case("INBOX") {
            return old.to_owned();
        }
        let existing = self.existing(old);
        let translated = self.naming.translate(old);
        let is_personal =
            existing.is_some() || (!self.naming.prefix.is_empty() && old.starts_with(&self.naming.prefix));
        let mapped = if is_personal { None } else { self.shared.map(&translated) };
        let shared = match mapped.transpose() {
            Ok(shared) => shared,
            Err(cause) => {
                let reason = format!("the rule for the shared mailbox {old:?} no longer reaches it: {cause}");
                findings.push(Finding::changed(location, reason));
                return old.to_owned();
            }
        };
        let is_same_style = self.naming.is_like(&self.style);
        let new = match existing.or(shared.as_ref()) {
            Some(name) => self.spelling(old, name),
            None if is_same_style => old.to_owned(),
            None if mailbox.is_computed => translated,
            None => MailboxName::parse(&translated).map_or(translated, |name| self.spelling(old, &name)),
        };
        if new != old {
            findings.push(Finding::notice(location, format!("mailbox {old:?} is now {new:?}")));
        }
        if mailbox.is_computed && !is_same_style {
            let reason = format!(
                "mailbox {new:?} is computed when the script runs; check that its variables hold no prefix or separator of the old server"
            );
            findings.push(Finding::changed(location, reason));
        } else if existing.is_none() && shared.is_none() && mailbox.must_exist && !mailbox.is_computed {
            let reason = format!("mailbox {new:?} is not at the source; mail goes to INBOX until it exists");
            findings.push(Finding::notice(location, reason));
        }
        new
    }

    /// Returns how a script names a mailbox here: as before, if that still leads to it.
    fn spelling(&self, old: &str, name: &MailboxName) -> String {
        let mut usable = [old, name.as_str()].into_iter();
        let usable = usable.find(|text| self.style.parse_in_script(text).as_ref() == Ok(name));
        usable.map_or_else(|| self.style.show(name.as_str()).into_owned(), str::to_owned)
    }

    /// Returns the imported mailbox that a script means. Old scripts spell names in modified UTF-7.
    fn existing(&self, name: &str) -> Option<&MailboxName> {
        // Files do not show how the server spelled their names, so the usual spellings are tried.
        let usual = [("", '.'), ("INBOX.", '.'), ("INBOX/", '/')].map(|(prefix, separator)| Naming {
            prefix: prefix.to_owned(),
            separator: Some(separator),
            shared: None,
        });
        let fallbacks = if self.is_guessed { usual.as_slice() } else { &[] };
        [name.to_owned(), decoded(name.as_bytes())].iter().find_map(|name| {
            let mut namings = std::iter::once(&self.naming).chain(fallbacks);
            let exact = self.listed.get(name).or_else(|| self.by_inventory_name.get(name));
            exact.or_else(|| namings.find_map(|naming| self.by_inventory_name.get(&naming.translate(name))))
        })
    }
}

fn location(script: &ScriptName, line: impl std::fmt::Display) -> String {
    format!("script {script}, line {line}")
}

#[cfg(test)]
mod tests {
    use mailstore::mailbox::SpecialUse;

    use super::*;
    use crate::report::FindingKind::{self, Changed, Notice};
    use crate::source::FoundMailbox;

    fn dotted(prefix: &str) -> Naming {
        Naming { prefix: prefix.to_owned(), separator: Some('.'), shared: None }
    }

    /// Imports an active script into an account with these mailboxes, each with its name at the source and here.
    fn import(naming: Naming, mailboxes: &[(&str, &str)], script: &str) -> (AccountExtras, Vec<Finding>) {
        import_to(&SiteNames::default(), naming, mailboxes, script)
    }

    fn import_to(
        site: &SiteNames,
        naming: Naming,
        mailboxes: &[(&str, &str)],
        script: &str,
    ) -> (AccountExtras, Vec<Finding>) {
        let found = mailboxes.iter().map(|(location, name)| FoundMailbox {
            name: MailboxName::parse(name).expect("a name"),
            location: Bytes::copy_from_slice(location.as_bytes()),
            special_use: SpecialUse::NONE,
            subscribed: true,
        });
        let inventory =
            AccountInventory { mailboxes: found.collect(), naming, ..AccountInventory::default() };
        let name = ScriptName::parse("main").expect("a name");
        let mut extras = AccountExtras {
            scripts: vec![(name.clone(), Bytes::copy_from_slice(script.as_bytes()))],
            active_script: Some(name),
            ..AccountExtras::default()
        };
        let migration = ScriptMigration::new(&inventory, site, |name| Some(name.clone()));
        let findings = migration.apply(&mut extras, &sieve::Options::default());
        (extras, findings)
    }

    fn check(naming: &Naming, mailboxes: &[(&str, &str)], old: &str, new: &str, kinds: &[FindingKind]) {
        let script = |arguments: &str| {
            format!("require [\"fileinto\", \"mailbox\", \"variables\", \"include\"]; fileinto {arguments};")
        };
        let (extras, findings) = import(naming.clone(), mailboxes, &script(old));
        assert_eq!(extras.scripts[0].1, script(new));
        assert!(extras.active_script.is_some());
        let found: Vec<FindingKind> = findings.iter().map(|finding| finding.kind).collect();
        assert_eq!(found, kinds, "{findings:?}");
    }

    #[test]
    fn scripts_follow_the_mailboxes_of_an_imap_server() {
        let mailboxes = [
            ("INBOX.Lists.rust", "Lists/rust"),
            ("INBOX.a_b", "a_b"),
            ("INBOX.a/b", "a_b (2)"),
            ("INBOX.Entw&APw-rfe", "Entwürfe"),
        ];
        let cases: [(&str, &str, &[FindingKind]); 8] = [
            ("\"inbox\"", "\"inbox\"", &[]),
            ("\"INBOX.Lists.rust\"", "\"Lists/rust\"", &[Notice]),
            ("\"INBOX.a/b\"", "\"a_b (2)\"", &[Notice]),
            ("\"INBOX.Entwürfe\"", "\"Entwürfe\"", &[Notice]),
            ("\"INBOX.Entw&APw-rfe\"", "\"Entwürfe\"", &[Notice]),
            (":create \"INBOX.New.one\"", ":create \"New/one\"", &[Notice]),
            ("\"INBOX.Gone\"", "\"Gone\"", &[Notice, Notice]),
            ("\"INBOX.a.${global.b}.c\"", "\"a/${global.b}/c\"", &[Notice, Changed]),
        ];
        for (old, new, kinds) in cases {
            check(&dotted("INBOX."), &mailboxes, old, new, kinds);
        }
    }

    #[test]
    fn scripts_follow_the_mailboxes_of_files_however_the_server_spelled_them() {
        let mailboxes = [("/mail/.Lists.rust", "Lists/rust"), ("/mail/.v1\\2e0", "v1.0")];
        for naming in [Naming::default(), dotted("")] {
            for old in ["\"Lists.rust\"", "\"INBOX.Lists.rust\"", "\"INBOX/Lists/rust\""] {
                check(&naming, &mailboxes, old, "\"Lists/rust\"", &[Notice]);
            }
            for same in ["\"Lists/rust\"", "\"v1.0\"", ":create \"Lists/v2.0\""] {
                check(&naming, &mailboxes, same, same, &[]);
            }
        }
        check(&Naming::default(), &[], "\"a.${b}\"", "\"a.${b}\"", &[]);
    }

    #[test]
    fn script_that_works_in_the_style_of_the_site_stays_unchanged() {
        let site = SiteNames {
            style: NameStyle::new("INBOX.", ".", false).expect("a style"),
            ..SiteNames::default()
        };
        let listed = Naming { shared: Some(Vec::new()), ..dotted("INBOX.") };
        let script = r#"require ["fileinto", "mailbox", "variables"]; set "base" "INBOX.Lists";
            fileinto :create "INBOX.Bills"; fileinto :create "INBOX.Old"; fileinto "${base}.go"; fileinto "INBOX.Lists.go";"#;
        // A stray `.INBOX.Old` makes the files look like those of a server without a prefix.
        for naming in [dotted(""), listed] {
            let mailboxes = [("INBOX.INBOX.Old", "INBOX/Old"), ("INBOX.Lists.go", "Lists/go")];
            let (extras, findings) = import_to(&site, naming, &mailboxes, script);
            assert_eq!((&*extras.scripts[0].1, findings), (script.as_bytes(), Vec::new()));
        }
    }

    #[test]
    fn shared_mailbox_in_a_variable_is_reported() {
        for (base, kinds) in [("shared/ada@example.org", &[Changed][..]), ("Lists", &[])] {
            let script =
                format!(r#"require ["fileinto", "variables"]; set "a" "{base}"; fileinto "${{a}}/Work";"#);
            let (_, findings) = import(Naming::default(), &[], &script);
            let found: Vec<FindingKind> = findings.iter().map(|finding| finding.kind).collect();
            assert_eq!(found, kinds, "{findings:?}");
        }
    }

    #[test]
    fn rule_for_a_shared_mailbox_is_mapped_or_reported() {
        let (naming, ada) = (Naming::default(), "\"shared/ada@example.org/Work\"");
        check(&naming, &[], ada, "\"Other Users/ada@example.org/Work\"", &[Notice]);
        check(&naming, &[], "\"shared/ada/Work\"", "\"shared/ada/Work\"", &[Changed]);
        check(
            &naming,
            &[("/mail/shared", "shared")],
            &format!(":create {ada}"),
            &format!(":create {ada}"),
            &[],
        );
    }

    #[test]
    fn script_that_does_not_compile_is_named_with_its_line_and_not_activated() {
        let script = "# rules\nrequire \"vnd.dovecot.pipe\";\npipe \"report\";\n";
        let (extras, findings) = import(Naming::default(), &[], script);
        assert_eq!(extras.scripts[0].1, script);
        assert_eq!(extras.active_script, None);
        let found: Vec<_> = findings.iter().map(|finding| (finding.kind, &*finding.subject)).collect();
        assert_eq!(found, [(Changed, "script main, line 2"), (Changed, "script main, line 3")]);
        assert!(findings[0].reason.contains("vnd.dovecot.pipe"));
    }

    #[test]
    fn script_with_legacy_notify_stays_active() {
        let script = "require \"notify\";\nnotify :options \"a@example.org\";";
        let (extras, findings) = import(Naming::default(), &[], script);
        assert!(extras.active_script.is_some());
        assert!(findings.iter().all(|finding| finding.kind == Notice), "{findings:?}");
    }
}
