//! Limits on requests. The session object advertises those that RFC 8620 §2 names.

use std::time::Duration;

/// `maxSizeRequest`.
pub(crate) const REQUEST_BYTES_MAX: usize = 10_000_000;
/// Maximum number of JSON values in a request, each of which takes far more memory than its text.
pub(crate) const REQUEST_VALUES_MAX: usize = 250_000;
/// `maxConcurrentRequests` and `maxConcurrentUpload` of an account at one proxy. Further ones wait.
pub(crate) const CONCURRENT_REQUESTS_MAX: usize = 8;
/// `maxCallsInRequest`.
pub(crate) const CALLS_MAX: usize = 64;
/// `maxObjectsInGet` and `maxObjectsInSet`.
pub(crate) const OBJECTS_MAX: usize = 4_096;
/// Maximum number of properties that one call asks for.
pub(crate) const PROPERTIES_MAX: usize = 256;
/// Maximum nesting of a filter, and maximum number of its conditions, and of those that search text.
pub(crate) const FILTER_DEPTH_MAX: usize = 16;
pub(crate) const CONDITIONS_MAX: usize = 1_000;
pub(crate) const SEARCHES_MAX: usize = 32;
/// Maximum number of comparators.
pub(crate) const COMPARATORS_MAX: usize = 16;
/// Maximum number of event sources of an account at one proxy.
pub(crate) const EVENT_SOURCES_MAX: usize = 32;
/// How long a request waits for its turn, and a client may pause while it sends one.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(30);
/// How long the calls of one request may take, and the body of a request.
pub(crate) const REQUEST_TIME_MAX: Duration = Duration::from_mins(5);
/// Maximum number of requests, transfers and event sources of an account at one proxy, including those that wait.
pub(crate) const OPEN_REQUESTS_MAX: usize = 128;
/// Maximum size of the header of a message that is sent, and of the fields that one property lists; and their maximum number.
pub(crate) const HEADER_BYTES_MAX: usize = 256 * 1024;
pub(crate) const FIELDS_MAX: usize = 5_000;
/// Maximum size of a filter on mailboxes, which is evaluated for each.
pub(crate) const MAILBOX_FILTER_BYTES_MAX: usize = 4_096;
/// How much is read of one header, as for IMAP's ENVELOPE, and of all headers of a message.
pub(crate) const HEADER_READ_BYTES_MAX: u32 = 1 << 20;
pub(crate) const HEADERS_READ_BYTES_MAX: u32 = 2 << 20;
/// Maximum size of a message's headers, with each counted once for every property that scans it. No other task runs on the thread meanwhile.
pub(crate) const HEADER_SCAN_BYTES_MAX: usize = 64 << 20;
/// How often something is planned or read again because another client has changed it meanwhile.
pub(crate) const CONFLICTS_MAX: usize = 10;
