//! Prefetches mailboxes and annotations before scripts run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use account_store::tables;
use mailstore::StoreError;
use mailstore::annotation::{Annotation, AnnotationQuery, AnnotationScope, EntryDepth, EntryName};
use mailstore::name::MailboxName;
use mailstore::name_style::NameStyle;
use mailstore_engine::read;
use sieve::{Extension, Extensions, Location, Script};

use super::SieveFilter;
use super::environment::{KnownMailbox, TIME_ZONE_ENTRY};
use super::site::{NamedScript, Site};
use crate::incoming::{Incoming, detail_mailbox};

/// Maximum number of mailboxes that are looked up by name. For more, the whole tree is read.
const SINGLE_LOOKUPS_MAX: usize = 256;

/// The account data that is read before scripts run.
pub(super) struct Prefetched {
    /// Where the message goes without scripts.
    pub(super) usual: MailboxName,
    pub(super) mailboxes: Vec<KnownMailbox>,
    pub(super) annotations: Vec<Annotation>,
    /// The site's scripts that the data was read for. A reloaded script might query other data.
    pub(super) site: Arc<Site>,
}

impl SieveFilter {
    /// Reads a consistent snapshot of everything that the scripts may query. Scripts that only file messages query no
    /// mailboxes; the few that they choose are looked up after the run.
    pub(super) async fn prefetch(
        &self,
        incoming: &Incoming<'_>,
        scripts: &[NamedScript],
        included: &BTreeMap<String, Arc<Script>>,
    ) -> Result<Prefetched, StoreError> {
        let site = self.site.current();
        let scripts = scripts.iter().map(|named| &named.script).chain(included.values()).cloned().collect();
        let scripts = with_global_includes(scripts, |name| site.included(name));
        let annotations =
            annotation_queries(may_use(&scripts, &[Extension::Mboxmetadata, Extension::Servermetadata]));
        let names = queried_mailboxes(&scripts, &self.options.name_style);
        let account = incoming.account;
        let detail_names = incoming.detail_names.clone();
        let known = incoming.query(move |rows| {
            let found = annotations.iter().map(|query| tables::annotations(rows, account, query));
            let annotations = found.collect::<Result<Vec<_>, _>>()?.concat();
            let mailboxes = match names {
                Some(names) => KnownMailbox::read(rows, &names)?,
                None => KnownMailbox::among(
                    read::mailbox_tree(rows)?.entries.into_iter().filter_map(|entry| entry.mailbox),
                ),
            };
            Ok(Prefetched { usual: detail_mailbox(rows, &detail_names)?, mailboxes, annotations, site })
        });
        known.await
    }
}

/// Adds the site's scripts that `scripts` may include, transitively.
fn with_global_includes(
    mut scripts: Vec<Arc<Script>>,
    find_global: impl Fn(&str) -> Option<Arc<Script>>,
) -> Vec<Arc<Script>> {
    let mut seen = BTreeSet::new();
    let mut visited = Vec::new();
    while let Some(script) = scripts.pop() {
        for (location, name) in script.includes() {
            if *location == Location::Global && seen.insert(name.clone()) {
                scripts.extend(find_global(name));
            }
        }
        visited.push(script);
    }
    visited
}

/// Returns whether a script may use one of the extensions. `ihave` can enable any extension at run time.
fn may_use(scripts: &[Arc<Script>], extensions: &[Extension]) -> bool {
    let required = scripts.iter().fold(Extensions::NONE, |all, script| all.and(script.extensions()));
    required.has(Extension::Ihave) || extensions.iter().any(|extension| required.has(*extension))
}

/// Returns the names of the mailboxes that the scripts may query, or `None` if they need the whole tree.
fn queried_mailboxes(scripts: &[Arc<Script>], style: &NameStyle) -> Option<Vec<MailboxName>> {
    if may_use(scripts, &[Extension::Mailboxid, Extension::Mboxmetadata, Extension::SpecialUse]) {
        return None;
    }
    // The user's time zone is an annotation of INBOX.
    let mut names = BTreeSet::from([MailboxName::inbox()]);
    for script in scripts {
        for text in script.tested_mailboxes()? {
            let Ok(name) = style.parse_in_script(text) else { continue };
            names.extend(style.candidates(&name));
            names.insert(name);
            if names.len() > SINGLE_LOOKUPS_MAX {
                return None;
            }
        }
    }
    Some(names.into_iter().collect())
}

/// Returns the queries for all annotations, or only for those that every script needs.
fn annotation_queries(all: bool) -> Vec<AnnotationQuery> {
    let query = |scope, entries: &[&str], depth| AnnotationQuery {
        scope,
        entries: entries.iter().filter_map(|entry| EntryName::parse(entry)).collect(),
        depth,
    };
    let everything = ["/private", "/shared"];
    if all {
        vec![
            query(AnnotationScope::Server, &everything, EntryDepth::All),
            query(AnnotationScope::Mailboxes, &everything, EntryDepth::All),
        ]
    } else {
        let inbox = AnnotationScope::Mailbox(MailboxName::inbox());
        vec![query(inbox, &[TIME_ZONE_ENTRY], EntryDepth::Entry)]
    }
}

#[cfg(test)]
mod tests {
    use sieve::Options;

    use super::*;

    fn compile(source: &str) -> Arc<Script> {
        Arc::new(Script::compile(source.as_bytes(), &Options::default()).expect("a valid script"))
    }

    fn global(name: &str) -> Option<Arc<Script>> {
        let source = match name {
            "outer" => r#"require "include"; include :global "inner";"#,
            "inner" => {
                r#"require ["include", "mailbox"]; if mailboxexists "Site" { include :global "outer"; }"#
            }
            "junk" => r#"require "special-use"; if specialuse_exists "\\Junk" { stop; }"#,
            _ => return None,
        };
        Some(compile(source))
    }

    /// Returns the names that are read for a script, or `*` for the whole tree.
    fn read_for(source: &str, style: &NameStyle) -> String {
        let scripts = with_global_includes(vec![compile(source)], global);
        let Some(names) = queried_mailboxes(&scripts, style) else {
            return "*".to_owned();
        };
        names.iter().map(MailboxName::as_str).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn tree_is_read_only_for_scripts_that_need_it() {
        for (source, expected) in [
            ("keep;", "INBOX"),
            (r#"require "mailbox"; if mailboxexists ["Lists/a", "inbox"] { stop; }"#, "INBOX Lists/a"),
            (r#"require ["mailbox", "variables"]; if mailboxexists ["a", "${b}", "c"] { stop; }"#, "*"),
            (r#"require "include"; include :global "missing";"#, "INBOX"),
            (r#"require "include"; include :global "outer";"#, "INBOX Site"),
            (r#"require "include"; include :global "junk";"#, "*"),
            (r#"require "ihave"; keep;"#, "*"),
        ] {
            assert_eq!(read_for(source, &NameStyle::default()), expected, "{source}");
        }
    }

    #[test]
    fn tested_name_is_read_in_each_stored_form() {
        let courier = NameStyle::new("INBOX.", ".", false).expect("a style");
        let source = r#"require "mailbox"; if mailboxexists "INBOX.Inbox.Old" { stop; }"#;
        let read = read_for(source, &courier);
        for stored in ["INBOX/Old", "\u{ff29}nbox/Old"] {
            assert!(read.split(' ').any(|name| name == stored), "{read}");
        }
    }
}
