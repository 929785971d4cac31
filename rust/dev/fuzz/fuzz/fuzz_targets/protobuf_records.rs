#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    chronik_fuzz::targets::protobuf_records::run(data);
});
