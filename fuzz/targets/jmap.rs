#![no_main]

#[path = "../checks/jmap.rs"]
mod checks;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    _ = checks::request(data);
});
