//! Random edits of Emails, their replies, and guards.

use proptest::collection::{btree_map, btree_set, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use super::commands::new_message;
use super::scripts::outgoing_mail;
use super::values::*;
use crate::emails::edit::{
    EditCommand, Edited, Edits, Located, NewEmail, Operation, Patch, Relocation, SetPatch,
};
use crate::policy::{Condition, Guard};
use crate::reply::Expunged;
use crate::undelete::SelfServicePolicy;

fn set_patch<S: Strategy<Value: Ord>>(member: fn() -> S) -> impl Strategy<Value = SetPatch<S::Value>> {
    let parts = (any::<bool>(), btree_set(member(), 0..3), btree_set(member(), 0..3));
    parts.prop_map(|(replaces, added, removed)| SetPatch { replaces, added, removed })
}

fn edits() -> impl Strategy<Value = Edits> {
    let new = (new_message(), btree_set(mailbox_id(), 0..3))
        .prop_map(|(message, mailboxes)| NewEmail { message, mailboxes });
    let patch = (set_patch(mailbox_id), set_patch(text))
        .prop_map(|(mailboxes, keywords)| Patch { mailboxes, keywords });
    let parts =
        (vec(new, 0..3), btree_map(email_id(), patch, 0..3), btree_set(email_id(), 0..3), any::<bool>());
    parts.prop_map(|(create, update, destroy, keeps_drafts)| Edits { create, update, destroy, keeps_drafts })
}

pub fn edit_command() -> BoxedStrategy<Box<EditCommand>> {
    let located =
        (modseq(), btree_map(mailbox_id(), uid_set(), 0..3)).prop_map(|(at, copies)| Located { at, copies });
    let undelete =
        (option::of(name()), any::<bool>()).prop_map(|(mailbox, purge)| SelfServicePolicy { mailbox, purge });
    let unscripted = option::of(btree_set(mailbox_id(), 0..3));
    let parts = (edits(), option::of(outgoing_mail()), located, unscripted, option::of(undelete), usage());
    let command = parts.prop_map(|(edits, outgoing, located, unscripted, undelete, trash_allowance)| {
        Box::new(EditCommand {
            charges_net_size: true,
            reader: unscripted.as_ref().map(|mailboxes| crate::emails::edit::Reader {
                account: crate::AccountId([7; 16]),
                scope: crate::emails::Scope(
                    mailboxes.iter().map(|id| (*id, crate::rights::Rights::ALL)).collect(),
                ),
            }),
            edits,
            outgoing,
            located,
            unscripted,
            undelete,
            trash_allowance,
        })
    });
    command.boxed()
}

pub fn edited() -> BoxedStrategy<Edited> {
    let relocation =
        (0..3, mailbox_id(), name(), copied()).prop_map(|(kind, source, target, copied)| match kind {
            0 => Relocation::Copied(source, target, copied),
            1 => Relocation::Moved(source, target, copied),
            _ => Relocation::Expunged(source, Expunged { uids: copied.uids, modseq: copied.modseq }),
        });
    let refusals = btree_map((select(Operation::ALL.to_vec()), email_id()), rejection(), 0..3);
    let parts = (refusals, any::<u64>(), vec(relocation, 0..3));
    parts
        .prop_map(|(refusals, modseq_steps, relocations)| Edited { refusals, modseq_steps, relocations })
        .boxed()
}

pub fn guard() -> impl Strategy<Value = Guard> {
    let condition = prop_oneof![
        (name(), mailbox_id()).prop_map(|(name, mailbox)| Condition::Named(name, mailbox)),
        name().prop_map(Condition::Childless),
        mailbox_id().prop_map(Condition::Empty),
        (entry_name(), option::of(bytes())).prop_map(|(entry, value)| Condition::Annotation(entry, value)),
    ];
    (option::of(modseq()), vec(condition, 0..4)).prop_map(|(modseq, conditions)| Guard { modseq, conditions })
}
