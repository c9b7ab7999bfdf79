use std::sync::atomic::Ordering;

use backup_service::internals::{BackupRequests, RequestedScope};
use mailstore::AccountId;
use mailstore::ports::backup::BackupRequest;
use mailstore::time::Timestamp;

fn request(since: u64, account: Option<u8>) -> BackupRequest {
    BackupRequest { since: Timestamp(since), account: account.map(|number| AccountId([number; 16])) }
}

#[test]
fn result_counts_the_mail_of_all_runs_since_the_request() {
    let mut requests = BackupRequests::default();
    for (began, bytes) in [(4, 7), (5, 100), (6, 0)] {
        requests.begin().bytes.store(bytes, Ordering::Relaxed);
        requests.end(Timestamp(began), Some(RequestedScope::All));
    }
    assert_eq!(requests.submit(request(5, None)).bytes, 100);
    assert_eq!(requests.submit(request(6, None)).bytes, 0);
}

#[test]
fn request_is_fulfilled_by_run_that_starts_after_it() {
    let mut requests = BackupRequests::default();
    assert_eq!(requests.next(), None);
    assert!(!requests.submit(request(5, Some(1))).is_done);
    assert!(!requests.submit(request(5, Some(1))).is_done);
    let one = RequestedScope::Accounts(vec![AccountId([1; 16])]);
    assert_eq!(requests.next(), Some(one.clone()));
    requests.begin();
    requests.end(Timestamp(4), Some(one.clone()));
    assert!(!requests.submit(request(5, Some(1))).is_done, "the run started before the request");
    requests.begin().accounts.store(1, Ordering::Relaxed);
    assert_eq!(requests.submit(request(5, Some(1))).accounts, 1);
    requests.end(Timestamp(5), Some(one));
    assert!(requests.submit(request(5, Some(1))).is_done);
    assert_eq!(requests.next(), None);
    assert!(!requests.submit(request(5, None)).is_done, "the run did not include all accounts");
    assert_eq!(requests.next(), Some(RequestedScope::All));
    requests.begin();
    requests.end(Timestamp(6), None);
    requests.fail("no bucket".to_owned(), Timestamp(9));
    let reported = requests.submit(request(5, None)).failure;
    assert_eq!(reported.as_deref(), Some("no bucket"));
    assert!(requests.is_paused(Timestamp(8)) && !requests.is_paused(Timestamp(9)));
    assert_eq!(requests.submit(request(6, None)).failure, None);
    assert!(!requests.is_paused(Timestamp(8)), "a new request cancels the backoff");
    requests.begin();
    requests.end(Timestamp(7), Some(RequestedScope::All));
    assert!(requests.submit(request(6, Some(9))).is_done, "the run included all accounts");
}
