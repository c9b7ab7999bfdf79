//! Protobuf conversions for deleted mail.

use mailstore::reply::Restored;
use mailstore::undelete::{DeletedMail, DeletedMailbox, DeletedMessage, DeletedQuery, PointInTime};
use proto_convert::{messages, oneofs};

use crate::generated::admin as proto;
use crate::wire::{Millis, Required, Wire};

messages! {
    DeletedQuery => DeletedQuery { mailbox, since, before, sender, subject, includes_old_drafts, uid, listed_below };
    DeletedMail => DeletedMail { mailboxes, messages, last };
    DeletedMailbox => DeletedMailbox { id, name, deleted, messages };
    DeletedMessage => DeletedMessage { uid, mailbox, deleted, size => size_bytes, sender, subject };
    PointInTime [moment] => Moment { moment as Required };
    Restored => DeletedRestoreResponse { messages, mailboxes };
}

oneofs! {
    PointInTime => moment::Moment, "moment" { At(time) => At(time), Ago(time) => MillisecondsAgo(time as Millis) };
}
