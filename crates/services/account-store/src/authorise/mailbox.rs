//! Rights in mailboxes (RFC 4314 §4), and the reads and uploads that they allow.

use futures::future::BoxFuture;
use mailstore::annotation::AnnotationScope;
use mailstore::name::MailboxName;
use mailstore::ports::Caller;
use mailstore::query::MailboxRef;
use mailstore::rights::Rights;
use mailstore::{AccountId, GroupId, Rejection, StoreError};
use mailstore_engine::read;

use super::Right;
use crate::store::AccountStore;

impl AccountStore {
    /// Like [`authorise`](Self::authorise), for one mailbox. Users other than the owner need all of the `needed`
    /// rights.
    pub fn authorise_in<'a>(
        &'a self,
        caller: &'a Caller,
        mailbox: &'a MailboxRef,
        needed: Rights,
    ) -> BoxFuture<'a, Result<GroupId, StoreError>> {
        Box::pin(async move {
            let group = self.authorise(caller, Right::Session).await?;
            self.require_rights(caller, mailbox, needed).await?;
            Ok(group)
        })
    }

    /// Like [`authorise`](Self::authorise), for reading annotations.
    pub async fn authorise_annotations(
        &self,
        caller: &Caller,
        scope: &AnnotationScope,
    ) -> Result<(), StoreError> {
        match scope {
            AnnotationScope::Mailbox(name) => {
                self.authorise(caller, Right::Session).await?;
                self.may_annotate(caller, name).await
            }
            AnnotationScope::Server | AnnotationScope::Mailboxes => {
                self.authorise(caller, Right::Read).await.map(drop)
            }
        }
    }

    /// Like [`authorise`](Self::authorise), for uploading message content. The actor needs the insert right in some
    /// mailbox.
    pub async fn authorise_upload(&self, caller: &Caller) -> Result<GroupId, StoreError> {
        self.authorise_somewhere(caller, Right::Change, Rights::INSERT).await
    }

    /// Like [`authorise`](Self::authorise), for quota usage. It is disclosed to users who can read some mailbox
    /// (RFC 9208 §6), and to those who can insert messages, who could infer it anyway.
    pub async fn authorise_quota(&self, caller: &Caller) -> Result<GroupId, StoreError> {
        let revealing = Rights::READ.with(Rights::INSERT);
        self.authorise_somewhere(caller, Right::Read, revealing).await
    }

    /// Returns whether a user's scripts may file messages into a mailbox of another account.
    pub async fn may_file_into(
        &self,
        owner: AccountId,
        user: AccountId,
        mailbox: &MailboxName,
    ) -> Result<bool, StoreError> {
        let mailbox = MailboxRef::Name(mailbox.clone());
        let user = self.visitor(owner, user).await?;
        let rights = self.read_account(owner, move |rows| Ok(read::rights(rows, &user, &mailbox)?));
        Ok(rights.await?.is_some_and(|rights| rights.intersects(Rights::FILE_INTO)))
    }

    /// Like [`authorise`](Self::authorise), but other users need one of the given rights in some mailbox.
    ///
    /// # Errors
    /// [`Rejection::NotPermitted`] if they have none.
    pub(super) async fn authorise_somewhere(
        &self,
        caller: &Caller,
        right: Right,
        rights: Rights,
    ) -> Result<GroupId, StoreError> {
        if caller.owner == caller.actor {
            return self.authorise(caller, right).await;
        }
        let group = self.authorise(caller, Right::Session).await?;
        let user = self.visitor(caller.owner, caller.actor).await?;
        let has_one = self.read_account(caller.owner, move |rows| {
            read::has_rights_in_any_mailbox(rows, &user, rights).map_err(StoreError::from)
        });
        if has_one.await? { Ok(group) } else { Err(Rejection::NotPermitted.into()) }
    }

    /// Returns a user's rights in a mailbox of an account.
    pub(super) async fn rights_in(
        &self,
        owner: AccountId,
        user: AccountId,
        mailbox: &MailboxRef,
    ) -> Result<Rights, StoreError> {
        if owner == user {
            return Ok(Rights::ALL);
        }
        let mailbox = mailbox.clone();
        let user = self.visitor(owner, user).await?;
        self.read_account(owner, move |rows| {
            let rights = read::rights(rows, &user, &mailbox).map_err(StoreError::from)?;
            rights.ok_or_else(|| Rejection::NoSuchMailbox.into())
        })
        .await
    }

    /// Requires all of the `needed` rights in a mailbox, and returns the actor's rights.
    pub(super) async fn require_rights(
        &self,
        caller: &Caller,
        mailbox: &MailboxRef,
        needed: Rights,
    ) -> Result<Rights, StoreError> {
        let rights = self.rights_in(caller.owner, caller.actor, mailbox).await?;
        if rights.contains(needed) { Ok(rights) } else { Err(rights.error_challenge().into()) }
    }

    /// RFC 5464 §3.3: requires the lookup right and some right to the mailbox's messages.
    pub(super) async fn may_annotate(&self, caller: &Caller, name: &MailboxName) -> Result<(), StoreError> {
        let mailbox = MailboxRef::Name(name.clone());
        let rights = self.require_rights(caller, &mailbox, Rights::LOOKUP).await?;
        let any = [Rights::READ, Rights::SEEN, Rights::WRITE, Rights::INSERT, Rights::POST];
        if any.into_iter().any(|right| rights.contains(right)) {
            Ok(())
        } else {
            Err(rights.error_challenge().into())
        }
    }

    /// Returns the rights that a user would inherit in a new mailbox, unless the user may not create it.
    pub(super) async fn rights_if_created(
        &self,
        owner: AccountId,
        user: AccountId,
        name: &MailboxName,
    ) -> Result<Rights, StoreError> {
        let name = name.clone();
        let user = self.visitor(owner, user).await?;
        let above = self.read_account(owner, move |rows| {
            read::rights_above(rows, &user, &name).map_err(StoreError::from)
        });
        let above = above.await?;
        if above.contains(Rights::CREATE) { Ok(above) } else { Err(Rejection::NotPermitted.into()) }
    }
}
