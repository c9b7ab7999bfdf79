//! Prefetches mailboxes and annotations before scripts run.

use account_store::tables;
use mailstore::StoreError;
use mailstore::annotation::{Annotation, AnnotationQuery, AnnotationScope, EntryDepth, EntryName};
use mailstore::name::MailboxName;
use mailstore_engine::read;
use sieve::{Extension, Extensions};

use super::environment::{KnownMailbox, TIME_ZONE_ENTRY};
use super::site::NamedScript;
use crate::incoming::{Incoming, detail_mailbox};

/// The account data that is read before scripts run.
pub(super) struct Prefetched {
    /// Where the message goes without scripts.
    pub(super) usual: MailboxName,
    pub(super) mailboxes: Vec<KnownMailbox>,
    pub(super) annotations: Vec<Annotation>,
}

impl Prefetched {
    /// Reads a consistent snapshot of everything that the scripts may query. Scripts that only file messages query no
    /// mailboxes; the few that they choose are looked up after the run.
    pub(super) async fn read(incoming: &Incoming<'_>, scripts: &[NamedScript]) -> Result<Self, StoreError> {
        let required = scripts.iter().fold(Extensions::NONE, |all, named| all.and(named.script.extensions()));
        // Included scripts, and extensions enabled at run time, may query anything.
        let is_open = required.has(Extension::Include) || required.has(Extension::Ihave);
        let may = |any: &[Extension]| is_open || any.iter().any(|extension| required.has(*extension));
        let annotations = annotation_queries(may(&[Extension::Mboxmetadata, Extension::Servermetadata]));
        let asks_for_mailboxes = may(&[Extension::Mailboxid, Extension::Mboxmetadata, Extension::SpecialUse])
            || scripts.iter().any(|named| named.script.has_mailboxexists());
        let account = incoming.account;
        let detail_names = incoming.detail_names.clone();
        let known = incoming.query(move |rows| {
            let found = annotations.iter().map(|query| tables::annotations(rows, account, query));
            let annotations = found.collect::<Result<Vec<_>, _>>()?.concat();
            let mailboxes = if asks_for_mailboxes {
                KnownMailbox::among(
                    read::mailbox_tree(rows)?.entries.into_iter().filter_map(|entry| entry.mailbox),
                )
            } else {
                KnownMailbox::read(rows, &[MailboxName::inbox()])?
            };
            Ok(Self { usual: detail_mailbox(rows, &detail_names)?, mailboxes, annotations })
        });
        known.await
    }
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
