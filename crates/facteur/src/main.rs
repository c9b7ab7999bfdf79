//! `facteur`: the mail server, its administration and its tools in one binary.

use std::process::ExitCode;

/// Each message causes many small allocations across threads. With the C library's allocator an APPEND takes 25%
/// longer. mimalloc is as fast as jemalloc and builds two minutes sooner, but uses twice the memory under the same
/// load.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    if let Some(code) = cli::run_if_extractor(document_text::extract) {
        return code;
    }
    cli::run(cli::Build {
        version: env!("BUILD_VERSION"),
        formats: Default::default(),
        is_optimised: env!("OPT_LEVEL") != "0",
    })
}
