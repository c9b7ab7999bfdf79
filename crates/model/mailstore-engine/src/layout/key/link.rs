//! Keys of a domain's links.

use super::{KeyRange, kind, of_kind};
use mailstore::links::{Link, LinkKey, LinkKind};

fn row_kind(kind: LinkKind) -> u8 {
    match kind {
        LinkKind::Alias => kind::ALIAS_LINK,
        LinkKind::Removed => kind::REMOVED_LINK,
    }
}

pub(crate) fn link(link: &Link) -> Vec<u8> {
    [&[row_kind(link.kind())][..], &link.key().0].concat()
}

/// The links of one kind, all or after this one.
pub(crate) fn links_after(kind: LinkKind, after: Option<LinkKey>) -> KeyRange {
    let mut range = of_kind(row_kind(kind));
    if let Some(LinkKey(after)) = after {
        range.start.extend(after);
        range.start.push(0);
    }
    range
}
