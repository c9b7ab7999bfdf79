//! The addresses that a user's script names with `:from`, and the `From` of its redirects.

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

/// Returns whether a message has the `From` and the body with which it was received, so that a redirect may name its author.
pub(super) fn is_as_written(received: &[u8], message: &[u8]) -> bool {
    let authors = |message| fields_named(message, "From").map(|field| field.raw());
    authors(received).eq(authors(message)) && body(received) == body(message)
}

/// Returns the message with the account's address as its `From`, unless the user may send as its authors.
///
/// The MTA fills a missing `From` from the envelope, so that is harmless only if the user is the envelope's sender.
pub(super) async fn with_own_author(
    user: Owner<'_>,
    message: &[u8],
    is_envelope_sender: bool,
) -> Result<Option<Bytes>, StoreError> {
    let fields: Vec<Vec<String>> = fields_named(message, "From")
        .map(|field| {
            field.addresses().iter().map(|address| format!("{}@{}", address.local, address.domain)).collect()
        })
        .collect();
    let authors = fields.concat();
    let mut is_permitted = (is_envelope_sender || !fields.is_empty())
        && !fields.iter().any(Vec::is_empty)
        && authors.len() <= LOOKUPS_MAX;
    for address in &authors {
        is_permitted = is_permitted && may_send_as(user, address).await?;
    }
    if is_permitted {
        return Ok(None);
    }
    tracing::debug!(account = %user.account, "the `From` of a redirect is not the account's to use; using the account's address");
    let own = user.query(tables::account).await?.address;
    Ok(Some(with_author(message, &with_ascii_domain(own.as_str()))))
}

/// Returns what follows the header fields.
fn body(message: &[u8]) -> &[u8] {
    let header_bytes: usize = header_fields(message).map(|field| field.raw().len()).sum();
    message.get(header_bytes..).unwrap_or_default()
}

/// Gives a message a single `From`. The former ones become `X-Original-From`, so that the recipient still learns the author.
fn with_author(message: &[u8], address: &str) -> Bytes {
    let mut author = format!("From: {address}\r\n").into_bytes();
    let mut written = Vec::with_capacity(message.len() + author.len());
    for field in header_fields(message) {
        if field.name().eq_ignore_ascii_case(b"From") {
            written.append(&mut author);
            written.extend_from_slice(b"X-Original-");
        }
        written.extend_from_slice(field.raw());
    }
    if written.last().is_some_and(|last| *last != b'\n') {
        written.extend_from_slice(b"\r\n");
    }
    written.append(&mut author);
    written.extend_from_slice(body(message));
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
