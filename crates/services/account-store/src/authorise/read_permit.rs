//! Read permits: the leader signs which content a session may read, and any replica serves it.

use bytes::Bytes;
use mailstore::ports::Caller;
use mailstore::query::{FetchedMessage, PermittedMessage, ReadPermit};
use mailstore::{GroupId, StoreError};
use sasl::ReadPermitClaims;

use crate::store::AccountStore;

/// Domain separation context of permit digests.
const CONTEXT: &str = "facteur content ticket 1";

impl AccountStore {
    /// Signs a permit for a batch of messages that the caller is authorised to read.
    pub fn sign_permit(&self, caller: &Caller, batch: &mut [FetchedMessage]) {
        let messages = batch.iter().map(|message| PermittedMessage::of(&message.record));
        let digest = digest(messages);
        if let Some(last) = batch.last_mut() {
            last.permit = Some(self.mint_read_permit(caller, digest));
        }
    }

    fn mint_read_permit(&self, caller: &Caller, digest: [u8; 32]) -> Bytes {
        let now = self.steady_now();
        let claims = ReadPermitClaims::new(caller.owner, &caller.presenter, digest, now);
        self.tokens().mint_read_permit(&claims)
    }

    /// Checks that the leader recently signed this permit for the caller's account, its presenter and exactly these
    /// messages. Returns the owner's group. The leader has checked the session's standing, which a follower cannot.
    ///
    /// # Errors
    /// [`StoreError::Unauthorized`] for every failure.
    pub fn check_permit(&self, caller: &Caller, permit: &ReadPermit) -> Result<GroupId, StoreError> {
        self.mark_user();
        self.session(caller)?;
        let now = self.steady_now();
        let claims = self.tokens().read_permit(&permit.signed, &caller.presenter, now);
        let claims = claims.ok_or(StoreError::Unauthorized)?;
        let own = claims.account == caller.owner;
        if own && claims.digest == digest(permit.messages.iter().copied()) {
            return Ok(self.group_of(caller.owner));
        }
        Err(StoreError::Unauthorized)
    }
}

fn digest(messages: impl Iterator<Item = PermittedMessage>) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new_derive_key(CONTEXT);
    for message in messages {
        hasher.update(&message.uid.get().to_be_bytes());
        hasher.update(&message.blob.0);
        hasher.update(&message.size.to_be_bytes());
    }
    *hasher.finalize().as_bytes()
}
