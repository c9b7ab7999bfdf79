//! Invariants for an arbitrary JMAP request. The fuzz target and the corpus test of the `jmap` crate include this file.

const BYTES_MAX: usize = 1 << 20;

/// Checks that nothing panics, and that references cannot multiply a request beyond its memory. Returns whether it is a request.
pub fn request(data: &[u8]) -> bool {
    let bytes = jmap::check_request(data, BYTES_MAX);
    assert!(bytes <= Some(BYTES_MAX));
    bytes.is_some()
}
