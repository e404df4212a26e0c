//! Fuzzes the decoders for typed commands, answers and snapshots, in both forms of CBOR. No decoder may panic,
//! equal bytes must get one verdict, and a decoded command must survive its own encoding.
#![no_main]

libfuzzer_sys::fuzz_target!(|cbor: &[u8]| {
    quorate::laws::typed_value(cbor);
});
