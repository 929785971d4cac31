#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    chronik_fuzz::targets::json_schemas::run(data);
});
