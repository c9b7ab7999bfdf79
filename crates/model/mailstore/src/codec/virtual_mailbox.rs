//! Saved searches and refresh results of virtual mailboxes.

use super::field::{all, each, name};
use super::proto;
use super::table::messages;
use crate::error::DecodeError;
use crate::ids::{MailboxId, ModSeq};
use crate::virtual_mailbox::{
    RefreshKind, RefreshResult, SavedSearch, SearchChange, SearchedMailboxes, SourceDelta,
};

messages! {
    SavedSearch => SavedSearch { key as Required, mailboxes as Repeated };
    SourceDelta => FoundMessages { mailbox, added as Required, changed as Required, removed as Required };
}

impl From<&SearchedMailboxes> for proto::SearchedMailboxes {
    fn from(mailboxes: &SearchedMailboxes) -> Self {
        use proto::searched_mailboxes::Kind;
        Self {
            kind: Some(match mailboxes {
                SearchedMailboxes::All => Kind::All(proto::Unit {}),
                SearchedMailboxes::Subscribed => Kind::Subscribed(proto::Unit {}),
                SearchedMailboxes::Named(names, depth) => Kind::Named(proto::NamedMailboxes {
                    names: names.iter().map(|name| name.as_str().to_owned()).collect(),
                    depth: proto::EntryDepth::from(*depth).into(),
                }),
            }),
        }
    }
}

impl TryFrom<proto::SearchedMailboxes> for SearchedMailboxes {
    type Error = DecodeError;

    fn try_from(mailboxes: proto::SearchedMailboxes) -> Result<Self, DecodeError> {
        use proto::searched_mailboxes::Kind;
        Ok(match mailboxes.kind.ok_or(DecodeError::Unknown("mailboxes"))? {
            Kind::All(_) => Self::All,
            Kind::Subscribed(_) => Self::Subscribed,
            Kind::Named(named) => {
                let names = named.names.iter().map(|text| name(text));
                Self::Named(names.collect::<Result<_, _>>()?, named.depth().try_into()?)
            }
        })
    }
}

impl From<&SearchChange> for proto::SearchChange {
    fn from(change: &SearchChange) -> Self {
        use proto::search_change::Kind;
        Self {
            kind: Some(match change {
                SearchChange::Show(search) => Kind::Show(search.into()),
                SearchChange::Remove => Kind::Remove(proto::Unit {}),
            }),
        }
    }
}

impl TryFrom<proto::SearchChange> for SearchChange {
    type Error = DecodeError;

    fn try_from(change: proto::SearchChange) -> Result<Self, DecodeError> {
        use proto::search_change::Kind;
        Ok(match change.kind.ok_or(DecodeError::Unknown("saved search change"))? {
            Kind::Show(search) => Self::Show(search.try_into()?),
            Kind::Remove(_) => Self::Remove,
        })
    }
}

impl From<&RefreshResult> for proto::Gathered {
    fn from(refresh_result: &RefreshResult) -> Self {
        Self {
            mailbox: refresh_result.mailbox.0,
            last: refresh_result.last.0,
            until: refresh_result.until.0,
            opening: refresh_result.kind == RefreshKind::Opening,
            sources: refresh_result.sources.iter().map(|mailbox| mailbox.0).collect(),
            found: all(&refresh_result.found),
            parser_version: refresh_result.parser_version,
        }
    }
}

impl TryFrom<proto::Gathered> for RefreshResult {
    type Error = DecodeError;

    fn try_from(refresh_result: proto::Gathered) -> Result<Self, DecodeError> {
        Ok(Self {
            mailbox: MailboxId(refresh_result.mailbox),
            last: ModSeq(refresh_result.last),
            until: ModSeq(refresh_result.until),
            kind: if refresh_result.opening { RefreshKind::Opening } else { RefreshKind::Polling },
            sources: refresh_result.sources.into_iter().map(MailboxId).collect(),
            found: each(refresh_result.found)?,
            parser_version: refresh_result.parser_version,
        })
    }
}
