//! zstd, with one context for each thread.

use std::cell::RefCell;

use ::zstd::bulk::{Compressor, Decompressor};

/// Level 1 is the fastest that still halves mail text; the disk is rarely the bottleneck.
const LEVEL: i32 = 1;

thread_local! {
    /// Creating these contexts takes as long as processing a small message.
    static COMPRESSOR: RefCell<Option<Compressor<'static>>> = RefCell::new(Compressor::new(LEVEL).ok());
    static DECOMPRESSOR: RefCell<Option<Decompressor<'static>>> = RefCell::new(Decompressor::new().ok());
}

/// Compresses bytes; `None` unless they shrink by more than 10%.
pub(super) fn compress(raw: &[u8]) -> Option<Vec<u8>> {
    let packed = COMPRESSOR.with_borrow_mut(|compressor| compressor.as_mut()?.compress(raw).ok());
    packed.filter(|packed| super::has_shrunk(packed, raw))
}

/// Decompresses bytes; `None` if they are corrupt or hold more than `bytes_max`.
pub(super) fn decompress(packed: &[u8], bytes_max: usize) -> Option<Vec<u8>> {
    DECOMPRESSOR.with_borrow_mut(|decompressor| decompressor.as_mut()?.decompress(packed, bytes_max).ok())
}
