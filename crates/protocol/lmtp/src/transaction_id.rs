//! Transaction ids.

use listener::Environment;
use mailstore::time::Timestamp;

/// Identifies a transaction in the log, in `Received:` and in the storage, which uses it to deduplicate commits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct TransactionId([u8; 10]);

impl TransactionId {
    pub(crate) fn new(environment: &dyn Environment) -> Self {
        let mut name = [0; 10];
        environment.fill_random(&mut name);
        Self(name)
    }

    /// Returns the commit id: six bytes of milliseconds since the epoch, then the transaction id. The storage rejects
    /// ids too old to deduplicate, so the time is taken at the end of the message: a sender must not be refused for
    /// being slow.
    pub(crate) fn commit_id(self, now: Timestamp) -> [u8; 16] {
        let mut id = [0; 16];
        let (time, name) = id.split_at_mut(6);
        let [_, _, milliseconds @ ..] = now.0.to_be_bytes();
        time.copy_from_slice(&milliseconds);
        name.copy_from_slice(&self.0);
        id
    }
}

impl std::fmt::Display for TransactionId {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&hex::encode(self.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commit_id_combines_time_and_transaction_id() {
        let name = TransactionId([9; 10]);
        let id = name.commit_id(Timestamp(258));
        assert_eq!(id, [0, 0, 0, 0, 1, 2, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9]);
        assert_eq!(name.to_string(), "09090909090909090909");
    }
}
