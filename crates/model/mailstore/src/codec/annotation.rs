//! Annotations, and the saved searches of virtual mailboxes.

use proto_convert::{enums, messages, oneofs, scalars};

use super::{Required, Wire, proto};
use crate::annotation::{
    Annotate, Annotation, AnnotationChange, AnnotationQuery, AnnotationScope, EntryDepth,
};
use crate::virtual_mailbox::{
    RefreshKind, RefreshResult, SavedSearch, SearchChange, SearchedMailboxes, SourceDelta,
};

messages! {
    Annotate => Annotate { mailbox, user, changes, special_use, search };
    Annotation => Annotation { mailbox, entry, value };
    AnnotationChange => AnnotationChange { entry, value };
    AnnotationQuery => AnnotationQuery { depth, scope => place, entries };
    SavedSearch => SavedSearch { key as Required, mailboxes };
    RefreshResult => Gathered { mailbox, last, until, kind => opening, sources, found, parser_version };
    SourceDelta => FoundMessages { mailbox, added as Required, changed as Required, removed as Required };
}

scalars! {
    RefreshKind => bool, |kind| *kind == Self::Opening, |opening| Ok(if opening { Self::Opening } else { Self::Polling });
}

enums! {
    EntryDepth => EntryDepth, "entry depth" { Entry, Children, All };
}

oneofs! {
    AnnotationScope => annotation_query::Place, "annotation scope" {
        Server => Server,
        Mailbox(name) => Mailbox(name),
        Mailboxes => Mailboxes,
    };
    SearchedMailboxes => searched_mailboxes::Kind in SearchedMailboxes.kind, "mailboxes" {
        All => All,
        Subscribed => Subscribed,
        Named(names, depth) => Named(NamedMailboxes { names, depth }),
    };
    SearchChange => search_change::Kind in SearchChange.kind, "saved search change" {
        Show(search) => Show(search),
        Remove => Remove,
    };
}
