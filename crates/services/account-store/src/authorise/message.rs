//! Authorises changes to messages by users other than the owner, and drops the flags that they may not change.

use mailstore::command::{BatchedStore, MessageCommand};
use mailstore::flags::{FlagBits, FlagOperation, NamedFlags};
use mailstore::ports::Caller;
use mailstore::query::MailboxRef;
use mailstore::rights::Rights;
use mailstore::{Rejection, StoreError};

use crate::store::AccountStore;

/// Rights needed to remove a message by MOVE or REPLACE: both mark and expunge it (RFC 6851 §4.2, RFC 8508 §4.1).
pub(super) const REMOVING: Rights = Rights::READ.with(Rights::DELETE_MESSAGES).with(Rights::EXPUNGE);

impl AccountStore {
    /// Returns the permitted part of a message command by a user other than the owner.
    pub(super) async fn permitted_change(
        &self,
        caller: &Caller,
        mut command: MessageCommand,
    ) -> Result<MessageCommand, StoreError> {
        match &mut command {
            MessageCommand::Append { mailbox, messages, create } => {
                let mailbox = MailboxRef::Name(mailbox.clone());
                let rights = self.require_rights(caller, &mailbox, Rights::INSERT).await?;
                for message in messages {
                    rights.restrict(&mut message.flags);
                }
                *create = false;
            }
            MessageCommand::Store { mailbox, operation, flags, .. } => {
                let mailbox = MailboxRef::Id(*mailbox);
                let rights = self.require_rights(caller, &mailbox, Rights::READ).await?;
                *operation = restrict_store(*operation, flags, rights)?;
            }
            MessageCommand::StoreBatch { mailbox, stores } => {
                let rights = self.require_rights(caller, &MailboxRef::Id(*mailbox), Rights::READ).await?;
                restrict_batch(stores, rights)?;
            }
            MessageCommand::Replace { mailbox, target, message, .. } => {
                self.require_rights(caller, &MailboxRef::Id(*mailbox), REMOVING).await?;
                let target = MailboxRef::Name(target.clone());
                let rights = self.require_rights(caller, &target, Rights::INSERT).await?;
                rights.restrict(&mut message.flags);
            }
            // These commands preserve flags, so they require the right to set every flag in the target. Other users go
            // through transfers.
            MessageCommand::Copy { mailbox, target, .. } => {
                self.require_rights(caller, &MailboxRef::Id(*mailbox), Rights::READ).await?;
                let target = MailboxRef::Name(target.clone());
                self.require_rights(caller, &target, Rights::ADD_WITH_ANY_FLAGS).await?;
            }
            MessageCommand::Move { mailbox, target, .. } => {
                self.require_rights(caller, &MailboxRef::Id(*mailbox), REMOVING).await?;
                let target = MailboxRef::Name(target.clone());
                self.require_rights(caller, &target, Rights::ADD_WITH_ANY_FLAGS).await?;
            }
            MessageCommand::Expunge { mailbox, .. } => {
                let mailbox = MailboxRef::Id(*mailbox);
                self.require_rights(caller, &mailbox, Rights::EXPUNGE).await?;
            }
            // Recent messages stay recent for the owner.
            MessageCommand::Deliver(_)
            | MessageCommand::Expire(_)
            | MessageCommand::ClaimRecent { .. }
            | MessageCommand::PinUidls { .. }
            | MessageCommand::RefreshVirtual(_) => {
                return Err(Rejection::NotPermitted.into());
            }
        }
        Ok(command)
    }
}

pub(super) fn intersection(one: FlagBits, other: FlagBits) -> FlagBits {
    FlagBits(one.0 & other.0)
}

/// Like [`Rights::restrict`], for STORE, which is refused only if it names flags and none of them may be changed (RFC 4314 §4).
fn restrict_store(
    operation: FlagOperation,
    flags: &mut NamedFlags,
    rights: Rights,
) -> Result<FlagOperation, Rejection> {
    let changeable = rights.changeable_flags();
    let named = *flags != NamedFlags::default();
    rights.restrict(flags);
    let is_permitted = match operation {
        FlagOperation::Add | FlagOperation::Remove => !named || *flags != NamedFlags::default(),
        FlagOperation::Replace => changeable != FlagBits::EMPTY,
        FlagOperation::ReplaceWithin(_) => false,
    };
    match operation {
        _ if !is_permitted => Err(Rejection::NotPermitted),
        FlagOperation::Replace if changeable != FlagBits(u128::MAX) => {
            Ok(FlagOperation::ReplaceWithin(rights))
        }
        other => Ok(other),
    }
}

/// Restricts each STORE, and ends the batch before the first that is refused. Only the first one's refusal is the batch's.
fn restrict_batch(stores: &mut Vec<BatchedStore>, rights: Rights) -> Result<(), Rejection> {
    let mut permitted = stores.len();
    for (index, store) in stores.iter_mut().enumerate() {
        match restrict_store(store.operation, &mut store.flags, rights) {
            Ok(operation) => store.operation = operation,
            Err(refusal) if index == 0 => return Err(refusal),
            Err(_) => {
                permitted = index;
                break;
            }
        }
    }
    stores.truncate(permitted);
    Ok(())
}

#[cfg(test)]
mod tests {
    use mailstore::flags::{Keyword, SystemFlag};

    use super::*;

    #[test]
    fn batch_ends_before_the_first_refused_store() {
        let adding = |system: &[SystemFlag]| BatchedStore {
            uids: mailstore::UidSet::new(),
            operation: FlagOperation::Add,
            flags: NamedFlags {
                system: system.iter().fold(FlagBits::EMPTY, |bits, flag| bits.with(FlagBits::system(*flag))),
                keywords: Vec::new(),
            },
            unchanged_since: None,
        };
        let rights = Rights::READ.with(Rights::SEEN);
        let (seen, deleted) = (adding(&[SystemFlag::Seen]), adding(&[SystemFlag::Deleted]));
        let mut stores =
            vec![adding(&[SystemFlag::Seen, SystemFlag::Deleted]), deleted.clone(), seen.clone()];
        assert_eq!(restrict_batch(&mut stores, rights), Ok(()));
        assert_eq!(stores, std::slice::from_ref(&seen));
        assert_eq!(restrict_batch(&mut vec![deleted, seen], rights), Err(Rejection::NotPermitted));
    }

    fn flags(system: &[SystemFlag], keyword: &str) -> NamedFlags {
        let system = system.iter().map(|flag| FlagBits::system(*flag));
        NamedFlags {
            system: system.fold(FlagBits::EMPTY, FlagBits::with),
            keywords: Keyword::new(keyword).into_iter().collect(),
        }
    }

    /// RFC 4314 §4: STORE fails only where none of the flags may be changed.
    #[test]
    fn store_is_restricted_to_permitted_flags() {
        use FlagOperation::{Add, Replace, ReplaceWithin};
        use SystemFlag::{Deleted, Draft, Seen};
        let check = |operation, rights: &str, expected: Result<(FlagOperation, NamedFlags), Rejection>| {
            let rights = Rights::parse(rights).expect("rights");
            let mut named = flags(&[Seen, Deleted, Draft], "$Work");
            let result = restrict_store(operation, &mut named, rights);
            assert_eq!(result.map(|operation| (operation, named)), expected, "{rights}");
        };
        check(Add, "lrs", Ok((Add, flags(&[Seen], ""))));
        check(Add, "lrw", Ok((Add, flags(&[Draft], "$Work"))));
        check(Add, "lri", Err(Rejection::NotPermitted));
        let all = flags(&[Seen, Deleted, Draft], "$Work");
        check(Replace, "lrswt", Ok((Replace, all)));
        let within = ReplaceWithin(Rights::parse("lrt").expect("rights"));
        check(Replace, "lrt", Ok((within, flags(&[Deleted], ""))));
        check(Replace, "lr", Err(Rejection::NotPermitted));
    }
}
