//! Random undelete commands.

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::values::*;
use crate::reply::Restored;
use crate::undelete::{Deletion, SelfServicePolicy, UndeleteCommand};

pub fn undelete_command() -> impl Strategy<Value = UndeleteCommand> {
    let deletion = prop_oneof![
        (mailbox_id(), option::of(uid_set()))
            .prop_map(|(mailbox, uids)| Deletion::Messages { mailbox, uids }),
        name().prop_map(Deletion::Mailbox),
    ];
    let self_service = (option::of(name()), any::<bool>());
    let self_service = self_service.prop_map(|(mailbox, purge)| SelfServicePolicy { mailbox, purge });
    prop_oneof![
        (deletion, self_service)
            .prop_map(|(deletion, self_service)| UndeleteCommand::Keep { deletion, self_service }),
        (uid_set(), vec(mailbox_id(), 0..3))
            .prop_map(|(messages, mailboxes)| UndeleteCommand::Restore { messages, mailboxes }),
        (time(), option::of(name()))
            .prop_map(|(deleted_before, mailbox)| UndeleteCommand::Expire { deleted_before, mailbox }),
        Just(UndeleteCommand::Purge),
        (time(), time(), time())
            .prop_map(|(first, last, to)| UndeleteCommand::Redate { wrong: first..=last, to }),
    ]
}

pub fn restored() -> impl Strategy<Value = Restored> {
    let parts = (any::<u64>(), vec(name(), 0..3));
    parts.prop_map(|(messages, mailboxes)| Restored { messages, mailboxes })
}
