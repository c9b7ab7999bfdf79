#![no_main]

#[path = "../checks/chunks.rs"]
mod chunk_checks;

libfuzzer_sys::fuzz_target!(|data: &[u8]| chunk_checks::chunk(data));
