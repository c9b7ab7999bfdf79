//! Protobuf conversions for deleted mail.

use std::time::Duration;

use mailstore::error::DecodeError;
use mailstore::reply::Restored;
use mailstore::time::Timestamp;
use mailstore::undelete::{DeletedMail, DeletedMailbox, DeletedMessage, DeletedQuery, PointInTime};

use crate::generated::admin as proto;
use crate::generated::admin::moment::Moment;
use crate::wire::{Wire, messages};

messages! {
    DeletedQuery => DeletedQuery { mailbox, since, before, sender, subject, includes_old_drafts, uid };
    DeletedMail => DeletedMail { mailboxes, messages, last };
    DeletedMailbox => DeletedMailbox { id, name, deleted, messages };
    DeletedMessage => DeletedMessage { uid, mailbox, deleted, size => size_bytes, sender, subject };
    Restored => DeletedRestoreResponse { messages, mailboxes };
}

impl Wire<proto::Moment> for PointInTime {
    fn into_wire(self) -> proto::Moment {
        let moment = match self {
            Self::At(time) => Moment::At(time.0),
            Self::Ago(time) => Moment::MillisecondsAgo(u64::try_from(time.as_millis()).unwrap_or(u64::MAX)),
        };
        proto::Moment { moment: Some(moment) }
    }

    fn from_wire(wire: proto::Moment) -> Result<Self, DecodeError> {
        Ok(match wire.moment.ok_or(DecodeError::Missing("moment"))? {
            Moment::At(time) => Self::At(Timestamp(time)),
            Moment::MillisecondsAgo(time) => Self::Ago(Duration::from_millis(time)),
        })
    }
}
