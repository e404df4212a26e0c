//! Packs a numbered state into about twenty bytes, as levels and batches store it.

use quorate_spec::property::{Claim, ClaimSet};

use super::numbering::Id;
use super::parts::{NumberedState, Parts};
use crate::server::clocks::Leeway;

/// Moves the highest bits of the clocks, which are never zero in a timed slice, to the low end.
const CLOCK_ROTATION: u32 = 5;

impl Parts<'_> {
    /// Puts the messages into the order of their contents, as [`Parts::state`] does. The order of
    /// successors follows from it, so every worker finds the same order.
    pub(crate) fn sort_net(&self, state: &mut NumberedState) {
        state.net.sort_unstable_by_key(|id| *self.messages.value(*id));
    }

    /// Appends the state to `out`.
    pub(crate) fn pack(&self, state: &NumberedState, out: &mut Vec<u8>) {
        let servers = &state.servers[..self.model.slice.servers];
        servers.iter().for_each(|id| write_varint(u64::from(*id), out));

        let clocks = state.clocks.packed().rotate_left(CLOCK_ROTATION);
        let broken = if state.broken.is_empty() { 0 } else { bits(state.broken) };
        let others = [state.history.into(), state.budget.into(), clocks, broken];
        others.into_iter().for_each(|number| write_varint(number, out));

        write_varint(state.net.len() as u64, out);
        state.net.iter().for_each(|id| write_varint(u64::from(*id), out));
    }

    /// Reads the first state of `bytes` into `state`, and advances `bytes` past it.
    pub(crate) fn unpack(&self, bytes: &mut &[u8], state: &mut NumberedState) {
        for server in &mut state.servers[..self.model.slice.servers] {
            *server = read_varint(bytes) as Id;
        }

        state.history = read_varint(bytes) as Id;
        state.budget = read_varint(bytes) as Id;
        state.clocks = Leeway::from_packed(read_varint(bytes).rotate_right(CLOCK_ROTATION));
        state.broken = match read_varint(bytes) {
            0 => ClaimSet::NONE,
            bits => claims(bits),
        };

        state.net.clear();
        let messages = read_varint(bytes);
        state.net.extend((0..messages).map(|_| read_varint(bytes) as Id));
    }
}

fn bits(claims: ClaimSet) -> u64 {
    claims.iter().fold(0, |bits, claim| bits | 1 << claim as u64)
}

fn claims(bits: u64) -> ClaimSet {
    let is_set = |claim: &Claim| bits >> *claim as u64 & 1 == 1;
    ClaimSet::of(&Vec::from_iter(Claim::ALL.into_iter().filter(is_set)))
}

/// Writes seven bits in each byte, the lowest first.
#[inline]
fn write_varint(mut number: u64, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

#[inline]
fn read_varint(bytes: &mut &[u8]) -> u64 {
    let mut number = 0;
    let mut shift = 0;
    loop {
        let byte = *bytes.split_off_first().expect("a packed state is whole");
        number |= u64::from(byte & 0x7F) << shift;
        if byte < 0x80 {
            return number;
        }
        shift += 7;
    }
}
