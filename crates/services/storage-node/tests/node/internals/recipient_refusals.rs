use accounts::refusal;
use mailstore::ports::RecipientRefusal;
use mailstore::{Rejection, StoreError};

/// RFC 2033 §4.2 requires an accurate reply per recipient: a permanent failure makes the sending MTA give up.
#[test]
fn only_missing_account_is_permanent_failure() {
    let check = |error: StoreError, expected: RecipientRefusal| assert_eq!(refusal(&error), expected);
    check(Rejection::NoSuchAccount.into(), RecipientRefusal::Unknown);
    check(Rejection::AccountNotActive.into(), RecipientRefusal::Unknown);
    check(Rejection::OverQuota.into(), RecipientRefusal::OverQuota);
    check(Rejection::UidsExhausted.into(), RecipientRefusal::Temporary);
    check(Rejection::NoSuchMailbox.into(), RecipientRefusal::Temporary);
    check(StoreError::NoSpace, RecipientRefusal::NoSpace);
    check(StoreError::unavailable("x"), RecipientRefusal::Temporary);
    check(StoreError::Overloaded, RecipientRefusal::Temporary);
    check(StoreError::Internal("x".to_owned()), RecipientRefusal::Temporary);
}
