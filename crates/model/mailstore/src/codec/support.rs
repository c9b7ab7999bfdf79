//! The commands of a help desk, and those on deleted mail.

use proto_convert::{decode, messages, oneofs};

use super::{Boxed, Required, Wire, proto};
use crate::login::ProtocolSwitch;
use crate::support::{InheritedFlags, RemoveMail, SupportCommand};
use crate::undelete::{Deletion, SelfServicePolicy, UndeleteCommand};
use proto::deleted_change::Kind;

messages! {
    InheritedFlags => InheritedFlags { mailbox, uids as Required, flags as Required };
    RemoveMail [Self {
        id, rank, is_hidden, mailbox, uid_validity, uids, originals, is_marked_deleted, may_evict, remembers_marks,
        inherited, self_service: SelfServicePolicy { mailbox: shown_in, purge },
    }] => RemoveMail {
        id, rank, is_hidden, mailbox, uid_validity, uids as Required, originals as Required, is_marked_deleted,
        may_evict, remembers_marks, inherited, shown_in, purge,
    };
}

oneofs! {
    SupportCommand => support_command::Kind in SupportCommand.kind, "support command" {
        Secure => Secure(Secure { credentials, is_temporary }),
        SetSendingLimit(Some(limit)) => SetSendingLimit(limit),
        SetSendingLimit(None) => ClearSendingLimit,
        ReportSendingLimit => ReportSendingLimit,
        SwitchProtocols { switch: ProtocolSwitch { on, off }, is_by_customer }
            => SwitchProtocols(ProtocolSwitch { on, off, is_by_customer => by_customer }),
        ReleaseQueue => ReleaseQueue,
        PruneHistory => PruneHistory,
        RestoreSecured(time) => RestoreSecured(time),
        EndSessions => EndSessions,
        RecordDownload => RecordDownload,
        RestoreAccess => RestoreAccess(RestoreAccess { credentials_version, access_changed }),
    };
    UndeleteCommand => deleted_change::Kind in DeletedChange.kind, "undelete command" {
        Keep { deletion, self_service: SelfServicePolicy { mailbox, purge } }
            => Keep(KeepDeletion { deletion as Required, mailbox => shown_in, purge }),
        Restore => Restore(RestoreDeleted { messages as Required, mailboxes }),
        Expire => Expire(ExpireDeleted { deleted_before, mailbox => shown_in }),
        Remove(remove) => Remove(remove as Boxed),
        Undo(id) => Undo(id),
        Purge => Purge,
    }
    to_wire {
        Self::Redate { wrong, to } => Kind::Redate(proto::RedateDeleted { first: wrong.start().0, last: wrong.end().0, to: to.0 }),
    }
    from_wire {
        Kind::Redate(redate) => {
            decode!(redate => RedateDeleted { first, last, to });
            Self::Redate { wrong: first..=last, to }
        }
    };
    Deletion => keep_deletion::Deletion, "deletion" {
        Messages => Messages(Expunge { mailbox, uids }),
        Mailbox(name) => Mailbox(name),
    };
}
