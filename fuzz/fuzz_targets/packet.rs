//! Fuzzes the packet decoder with hostile bytes. The decoder must not panic. A decoded packet must
//! be the same after encoding and decoding it again. A node that receives it must keep running, and
//! may only take steps of the machine that is proved safe (claim Refines).
//!
//! The fuzzer generates the body of a frame. The target adds a correct header and checksum, because
//! the fuzzer would hardly ever find them.
#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate::tcp::codec::{VERSION, decode, encode};
use quorate_spec::property::refines::refines_at;
use quorate_spec::{
    Configuration, Durable, Duration, Effects, Input, Instant, Limit, Moment, Node, NodeId,
    Params, Protocol, Sound,
};

const LIMIT: usize = 1 << 20;

fuzz_target!(|body: &[u8]| {
    // Also decode the bytes without a header. The fuzzer may still find one.
    let _ = decode(body, LIMIT);
    let Ok(packet) = decode(&frame(body), LIMIT) else { return };
    let mut written = Vec::new();
    encode(&packet, LIMIT, &mut written).expect("it was that long");
    assert_eq!(decode(&written, LIMIT).as_ref(), Ok(&packet));

    let params = Params::new(Duration(100), Duration(10));
    let protocol = Protocol { rules: Sound, params };
    let durable = Durable::genesis(Configuration::of((1..=3).map(NodeId)));
    let mut node = protocol.start(NodeId(1), durable, moment(0));
    let effects = step(&protocol, &mut node, 500, Input::Receive(packet.envelope));
    if effects.fatal.is_none() {
        step(&protocol, &mut node, 900, Input::Tick);
        for peer in protocol.recipients(&node) {
            protocol.poll_transmit(&mut node, peer, Instant(900), Limit { entries: 9 });
        }
        let _ = protocol.next_deadline(&node);
    }
});

fn step(protocol: &Protocol, node: &mut Node, now: u64, input: Input) -> Effects {
    let (before, mut effects) = (node.clone(), Effects::default());
    protocol.step(node, moment(now), input.clone(), &mut effects);
    let refined = refines_at(&protocol.params, Instant(now), &before, &input, node, &effects);
    assert_eq!(refined, Ok(()), "{input:?}");
    effects
}

fn moment(now: u64) -> Moment {
    Moment { now: Instant(now), draw: now }
}

fn frame(body: &[u8]) -> Vec<u8> {
    let mut bytes = vec![b'Q', b'f', VERSION, 1];
    bytes.extend(u32::try_from(body.len()).unwrap_or(u32::MAX).to_le_bytes());
    bytes.extend(crc32c::crc32c_append(crc32c::crc32c(&bytes), body).to_le_bytes());
    bytes.extend_from_slice(body);
    bytes
}
