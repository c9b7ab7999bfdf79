//! The addresses that a user's script names with `:from`, or writes into the `From` of a redirect.

use std::collections::{BTreeMap, BTreeSet};

use account_store::tables;
use bytes::Bytes;
use mail_message::entity::{fields_named, header_fields};
use mailstore::StoreError;
use mailstore::address::{comparison_key, with_ascii_domain};
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::ports::{MtaDirectory, RecipientRefusal};
use parking_lot::Mutex;

use crate::incoming::Owner;

/// Maximum number of addresses that are looked up for one message. Others count as forbidden.
const LOOKUPS_MAX: usize = 8;

/// The addresses other than its own as which an account may send, by the rule that the MTA and JMAP apply. A script cannot wait for
/// another group, so an address counts as forbidden at first; it is looked up after the run, and the scripts run again if it is permitted.
#[derive(Default)]
pub struct Authors {
    is_permitted: BTreeMap<String, bool>,
    pending: Mutex<BTreeSet<String>>,
}

impl Authors {
    /// Returns whether the account with the `own` addresses is known to be a permitted sender of an address.
    pub(super) fn permits(&self, address: &str, own: &[String]) -> bool {
        if own.iter().any(|known| comparison_key(known) == comparison_key(address)) {
            return true;
        }
        if let Some(is_permitted) = self.is_permitted.get(address) {
            return *is_permitted;
        }
        let mut pending = self.pending.lock();
        if self.is_permitted.len() + pending.len() < LOOKUPS_MAX {
            pending.insert(address.to_owned());
        }
        false
    }

    /// Looks up the addresses that were named since the last call. Returns whether one is permitted, so that the scripts have to run again.
    pub(super) async fn look_up(&mut self, user: Owner<'_>) -> Result<bool, StoreError> {
        let mut has_changed = false;
        for address in std::mem::take(self.pending.get_mut()) {
            let is_permitted = may_send_as(user, &address).await?;
            if !is_permitted {
                tracing::debug!(account = %user.account, "a script's `:from` is not the account's to use; using the account's address");
            }
            self.is_permitted.insert(address, is_permitted);
            has_changed |= is_permitted;
        }
        Ok(has_changed)
    }
}

/// Returns a message that a user's script has edited, ready to be redirected. If the script has added an author as whom the user may
/// not send, the account's address replaces its `From`.
pub(super) async fn with_permitted_author(
    user: Owner<'_>,
    original: &[u8],
    edited: Bytes,
) -> Result<Bytes, StoreError> {
    let known = authors_of(original);
    let mut added = authors_of(&edited);
    added.retain(|address| !known.contains(address));
    if added.is_empty() {
        return Ok(edited);
    }
    let own = user.query(tables::account).await?.address;
    let mut is_permitted = added.len() <= LOOKUPS_MAX;
    for address in added {
        is_permitted = is_permitted && may_send_as(user, &address).await?;
    }
    if is_permitted {
        return Ok(edited);
    }
    tracing::debug!(account = %user.account, "the `From` of a redirect is not the account's to use; using the account's address");
    Ok(with_author(&edited, &with_ascii_domain(own.as_str())))
}

fn authors_of(message: &[u8]) -> BTreeSet<String> {
    let addresses = fields_named(message, "From").flat_map(|field| field.addresses());
    addresses.map(|address| format!("{}@{}", address.local, address.domain)).collect()
}

/// Replaces all `From` fields of a message with one.
fn with_author(message: &[u8], address: &str) -> Bytes {
    let mut author = Some(format!("From: {address}\r\n"));
    let mut written: Vec<u8> = Vec::with_capacity(message.len());
    let mut header_bytes = 0_usize;
    for field in header_fields(message) {
        header_bytes += field.raw().len();
        if !field.name().eq_ignore_ascii_case(b"From") {
            written.extend_from_slice(field.raw());
        } else if let Some(line) = author.take() {
            written.extend_from_slice(line.as_bytes());
        }
    }
    written.extend_from_slice(message.get(header_bytes..).unwrap_or_default());
    Bytes::from(written)
}

async fn may_send_as(user: Owner<'_>, address: &str) -> Result<bool, StoreError> {
    let Some(address) = EnvelopeAddress::parse(address) else {
        return Ok(false);
    };
    let login = user.query(tables::account).await?.address;
    let lookup = async {
        match user.store.router()?.sender_logins(&address).await {
            Ok(logins) => Ok(logins.contains(&login)),
            Err(RecipientRefusal::Unknown) => Ok(false),
            // The author of a reply is no reason to defer the incoming message.
            Err(refusal) => {
                tracing::info!(account = %user.account, ?refusal, "failed to look up a script's `:from`; using the account's address");
                Ok(false)
            }
        }
    };
    user.store.while_leading(user.account, lookup).await
}
