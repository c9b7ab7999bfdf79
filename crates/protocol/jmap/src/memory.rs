//! Bounds the memory of requests and responses: that of each, of an account's, and of all. Nobody waits for it, because a slow client
//! can hold it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use serde_json::Value;

use crate::error::MethodError;

/// The memory of a JSON value without its text, and that of an object's node.
const VALUE_BYTES: usize = 40;
const OBJECT_BYTES: usize = 640;
/// This share of the process's budget is only for accounts that use little, so that a few large requests cannot stop all others.
pub(crate) const SPARED_SHARES: usize = 4;
const MODEST_BYTES_MAX: usize = 4 << 20;

/// A number of bytes that reservations share.
pub(crate) struct Budget {
    used: AtomicUsize,
    pub(crate) bytes_max: usize,
}

impl Budget {
    pub(crate) fn new(bytes_max: usize) -> Arc<Self> {
        let used = AtomicUsize::new(0);
        Arc::new(Self { used, bytes_max })
    }

    /// Takes bytes, unless fewer than `spared` would be left.
    fn take(&self, bytes: usize, spared: usize) -> bool {
        let within = |used: usize| used.checked_add(bytes).filter(|sum| *sum <= self.bytes_max - spared);
        self.used.try_update(Ordering::Relaxed, Ordering::Relaxed, within).is_ok()
    }

    fn release(&self, bytes: usize) {
        self.used.fetch_sub(bytes, Ordering::Relaxed);
    }
}

/// Memory in use, which is released when this is dropped.
pub(crate) struct Reservation {
    account: Arc<Budget>,
    process: Arc<Budget>,
    /// The bytes of this reservation and its siblings.
    request: Arc<AtomicUsize>,
    bytes: usize,
    /// Memory that is set aside for the siblings.
    credit: Option<Arc<Budget>>,
    /// The credit from which this one has its bytes, instead of from the budgets.
    lender: Option<Arc<Budget>>,
}

impl Reservation {
    pub(crate) fn new(account: &Arc<Budget>, process: &Arc<Budget>) -> Self {
        Self {
            account: Arc::clone(account),
            process: Arc::clone(process),
            request: Arc::default(),
            bytes: 0,
            credit: None,
            lender: None,
        }
    }

    /// Lets later siblings use this much [memory for messages](crate::message_memory) before they need any other.
    pub(crate) fn grant(&mut self, bytes: usize) {
        self.credit = Some(Budget::new(bytes));
    }

    /// Returns another reservation of the same request.
    pub(crate) fn sibling(&self, bytes: usize) -> Result<Self, MethodError> {
        let mut sibling = Self {
            account: Arc::clone(&self.account),
            process: Arc::clone(&self.process),
            request: Arc::clone(&self.request),
            bytes: 0,
            credit: None,
            lender: None,
        };
        if self.credit.as_ref().is_some_and(|credit| credit.take(bytes, 0)) {
            sibling.lender.clone_from(&self.credit);
            sibling.bytes = bytes;
            return Ok(sibling);
        }
        sibling.grow(bytes).map(|()| sibling)
    }

    /// Fails for good if one request asks for more than an account may have, and for now if others have it.
    pub(crate) fn grow(&mut self, bytes: usize) -> Result<(), MethodError> {
        debug_assert!(self.lender.is_none(), "a sibling keeps its size");
        if self.request.load(Ordering::Relaxed).saturating_add(bytes) > self.account.bytes_max {
            return Err(MethodError::too_large("the request needs too much memory; ask for less at once"));
        }
        let is_modest = self.account.used.load(Ordering::Relaxed).saturating_add(bytes) <= MODEST_BYTES_MAX;
        let spared = if is_modest { 0 } else { self.process.bytes_max / SPARED_SHARES };
        let is_taken = self.account.take(bytes, 0)
            && (self.process.take(bytes, spared) || {
                self.account.release(bytes);
                false
            });
        if !is_taken {
            return Err(MethodError::unavailable("other requests use the memory that this one needs"));
        }
        self.request.fetch_add(bytes, Ordering::Relaxed);
        self.bytes += bytes;
        Ok(())
    }

    /// Reserves the memory of a value that stays until the response, and of its text there.
    pub(crate) fn keep(&mut self, value: &Value) -> Result<(), MethodError> {
        self.grow(weight(value))
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        let freed = self.bytes.saturating_sub(bytes);
        if let Some(lender) = &self.lender {
            lender.release(freed);
        } else {
            self.account.release(freed);
            self.process.release(freed);
            self.request.fetch_sub(freed, Ordering::Relaxed);
        }
        self.bytes -= freed;
    }

    /// Returns the data, which keeps its share of the reservation for as long as it lives.
    pub(crate) fn attach(mut self, data: Vec<u8>) -> Bytes {
        self.shrink_to(data.capacity());
        Bytes::from_owner(Reserved { data, _memory: self })
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

struct Reserved {
    data: Vec<u8>,
    _memory: Reservation,
}

impl AsRef<[u8]> for Reserved {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

fn weight(value: &Value) -> usize {
    let inner = match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
        // The escape of a control character has six bytes.
        Value::String(text) => 2 * text.len() + 5 * text.bytes().filter(u8::is_ascii_control).count(),
        Value::Array(values) => values.iter().map(weight).sum(),
        Value::Object(members) => {
            OBJECT_BYTES
                + members
                    .iter()
                    .map(|(name, value)| VALUE_BYTES + 2 * name.len() + weight(value))
                    .sum::<usize>()
        }
    };
    VALUE_BYTES + inner
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_memory_of_other_requests_is_worth_a_retry() {
        let (account, process) = (Budget::new(100), Budget::new(1_000));
        let [one, other] = [(); 2].map(|()| Reservation::new(&account, &process));
        let is_final = |request: &Reservation| request.sibling(60).err().map(|error| error.is_too_large());
        let held = one.sibling(60);
        assert_eq!([is_final(&one), is_final(&other)], [Some(true), Some(false)]);
        drop(held);
        assert_eq!([is_final(&one), is_final(&other)], [None, None]);
    }

    #[test]
    fn granted_memory_is_there_whatever_others_hold() {
        let account = Budget::new(100);
        let process = Budget::new(1_000);
        let [mut sender, other] = [(); 2].map(|()| Reservation::new(&account, &process));
        let _held = other.sibling(100).expect("room");
        sender.grant(500);
        for _ in 0..2 {
            let _message = sender.sibling(450).expect("granted");
            assert!(sender.sibling(60).is_err());
        }
    }
}
