//! Annotations.

use super::field::{all, each, name};
use super::proto;
use super::table::messages;
use crate::annotation::{
    Annotate, Annotation, AnnotationChange, AnnotationQuery, AnnotationScope, EntryDepth, EntryName,
};
use crate::error::DecodeError;
use crate::ids::MailboxId;

fn entry(text: &str) -> Result<EntryName, DecodeError> {
    EntryName::parse(text).filter(|entry| entry.as_str() == text).ok_or(DecodeError::Invalid("entry"))
}

messages! {
    Annotate => Annotate { mailbox, user, changes as Repeated, special_use, search as Optional };
}

impl From<&AnnotationChange> for proto::AnnotationChange {
    fn from(change: &AnnotationChange) -> Self {
        Self { entry: change.entry.as_str().to_owned(), value: change.value.clone() }
    }
}

impl TryFrom<proto::AnnotationChange> for AnnotationChange {
    type Error = DecodeError;

    fn try_from(change: proto::AnnotationChange) -> Result<Self, DecodeError> {
        Ok(Self { entry: entry(&change.entry)?, value: change.value })
    }
}

impl From<&AnnotationQuery> for proto::AnnotationQuery {
    fn from(query: &AnnotationQuery) -> Self {
        use proto::annotation_query::Place;
        Self {
            place: Some(match &query.scope {
                AnnotationScope::Server => Place::Server(proto::Unit {}),
                AnnotationScope::Mailbox(name) => Place::Mailbox(name.as_str().to_owned()),
                AnnotationScope::Mailboxes => Place::Mailboxes(proto::Unit {}),
            }),
            entries: query.entries.iter().map(|entry| entry.as_str().to_owned()).collect(),
            depth: proto::EntryDepth::from(query.depth).into(),
        }
    }
}

impl TryFrom<proto::AnnotationQuery> for AnnotationQuery {
    type Error = DecodeError;

    fn try_from(query: proto::AnnotationQuery) -> Result<Self, DecodeError> {
        use proto::annotation_query::Place;
        let depth: EntryDepth = query.depth().try_into()?;
        Ok(Self {
            scope: match query.place.ok_or(DecodeError::Unknown("annotation scope"))? {
                Place::Server(_) => AnnotationScope::Server,
                Place::Mailbox(text) => AnnotationScope::Mailbox(name(&text)?),
                Place::Mailboxes(_) => AnnotationScope::Mailboxes,
            },
            entries: query.entries.iter().map(|text| entry(text)).collect::<Result<_, _>>()?,
            depth,
        })
    }
}

impl From<EntryDepth> for proto::EntryDepth {
    fn from(depth: EntryDepth) -> Self {
        match depth {
            EntryDepth::Entry => Self::Entry,
            EntryDepth::Children => Self::Children,
            EntryDepth::All => Self::All,
        }
    }
}

impl TryFrom<proto::EntryDepth> for EntryDepth {
    type Error = DecodeError;

    fn try_from(depth: proto::EntryDepth) -> Result<Self, DecodeError> {
        match depth {
            proto::EntryDepth::Unspecified => Err(DecodeError::Unknown("entry depth")),
            proto::EntryDepth::Entry => Ok(Self::Entry),
            proto::EntryDepth::Children => Ok(Self::Children),
            proto::EntryDepth::All => Ok(Self::All),
        }
    }
}

impl From<&Annotation> for proto::Annotation {
    fn from(annotation: &Annotation) -> Self {
        Self {
            mailbox: annotation.mailbox.map(|mailbox| mailbox.0),
            entry: annotation.entry.as_str().to_owned(),
            value: annotation.value.clone(),
        }
    }
}

impl TryFrom<proto::Annotation> for Annotation {
    type Error = DecodeError;

    fn try_from(annotation: proto::Annotation) -> Result<Self, DecodeError> {
        Ok(Self {
            mailbox: annotation.mailbox.map(MailboxId),
            entry: entry(&annotation.entry)?,
            value: annotation.value,
        })
    }
}

impl From<&[Annotation]> for proto::Annotations {
    fn from(annotations: &[Annotation]) -> Self {
        Self { annotations: all(annotations) }
    }
}

impl TryFrom<proto::Annotations> for Vec<Annotation> {
    type Error = DecodeError;

    fn try_from(annotations: proto::Annotations) -> Result<Self, DecodeError> {
        each(annotations.annotations)
    }
}
