//! ORC's run-length encodings of bytes, and of integers in version 2.
//!
//! Integers become delta runs or direct runs. Their widths are whole bytes or divide a byte, which packs fast
//! and compresses well.

use crate::varint;

const RUN_MAX: usize = 512;
/// Repeats are looked for in windows of this many values. Shorter ones save little over packed bits.
const WINDOW: usize = 16;
const BYTE_LITERALS_MAX: usize = 128;
const BYTE_REPEATS_MIN: usize = 3;
const BYTE_REPEATS_MAX: usize = 130;
/// The first two bits of a run.
const DIRECT: u8 = 0x40;
const DELTA: u8 = 0xc0;
/// The widths in bits that are written, with their codes.
const WIDTHS: [(u32, u8); 11] =
    [(1, 0), (2, 1), (4, 3), (8, 7), (16, 15), (24, 23), (32, 27), (40, 28), (48, 29), (56, 30), (64, 31)];

/// Appends `bytes` as whole runs.
pub fn put_bytes(output: &mut Vec<u8>, bytes: &[u8]) {
    split_at_repeats(bytes, |part, is_repeat| {
        for run in part.chunks(if is_repeat { BYTE_REPEATS_MAX } else { BYTE_LITERALS_MAX }) {
            if is_repeat && run.len() >= BYTE_REPEATS_MIN {
                output.extend([(run.len() - BYTE_REPEATS_MIN) as u8, run[0]]);
            } else {
                output.push((run.len() as u8).wrapping_neg());
                output.extend_from_slice(run);
            }
        }
    });
}

/// Appends `values` as whole runs.
pub fn put_integers(output: &mut Vec<u8>, values: &[i64], is_signed: bool) {
    let mut runs = Runs { output, is_signed };
    split_at_repeats(values, |part, is_repeat| {
        for run in part.chunks(RUN_MAX) {
            if is_repeat { runs.delta_header(0, run.len(), run[0], 0) } else { runs.put(run) }
        }
    });
}

/// Passes on the values in parts, and says of each whether it is one value repeated.
fn split_at_repeats<T: Copy + PartialEq>(values: &[T], mut put: impl FnMut(&[T], bool)) {
    let (mut start, mut position) = (0, 0);
    while let Some(window) = values.get(position..position + WINDOW) {
        let first = window[0];
        if !window.iter().fold(true, |is_repeat, value| is_repeat & (*value == first)) {
            position += WINDOW;
            continue;
        }
        let before = values[start..position].iter().rev().take_while(|value| **value == first).count();
        let end = position + values[position..].iter().take_while(|value| **value == first).count();
        put(&values[start..position - before], false);
        put(&values[position - before..end], true);
        (start, position) = (end, end);
    }
    put(&values[start..], false);
}

struct Runs<'a> {
    output: &'a mut Vec<u8>,
    is_signed: bool,
}

impl Runs<'_> {
    fn put(&mut self, run: &[i64]) {
        let (first, last) = (run[0], run[run.len() - 1]);
        let is_monotonic =
            if first <= last { run.is_sorted() } else { run.is_sorted_by(|one, next| one >= next) };
        // Each step, and its opposite, must fit 64 bits.
        if !is_monotonic || last.abs_diff(first) > i64::MAX as u64 {
            return self.direct(run);
        }
        if first == last {
            return self.delta_header(0, run.len(), first, 0);
        }
        // The first step gives the direction, so it cannot be 0.
        let (equal, run) = run.split_at(run.iter().take_while(|value| **value == first).count() - 1);
        if !equal.is_empty() {
            self.delta_header(0, equal.len(), first, 0);
        }
        self.delta(run);
    }

    fn delta(&mut self, run: &[i64]) {
        let step = run[1] - run[0];
        let mut sizes = [0; RUN_MAX];
        let sizes = &mut sizes[..run.len() - 2];
        sizes.iter_mut().zip(run[1..].windows(2)).for_each(|(size, pair)| *size = pair[1].abs_diff(pair[0]));
        if sizes.iter().all(|size| *size == step.unsigned_abs()) {
            return self.delta_header(0, run.len(), run[0], step);
        }
        // The code of one bit means equal steps here.
        let (bits, code) = width(sizes.iter().fold(2, |all, size| all | size));
        self.delta_header(code, run.len(), run[0], step);
        pack(self.output, sizes, bits);
    }

    fn direct(&mut self, run: &[i64]) {
        let mut stored = [0; RUN_MAX];
        let stored = &mut stored[..run.len()];
        stored.iter_mut().zip(run).for_each(|(stored, value)| *stored = self.stored(*value));
        let (bits, code) = width(stored.iter().fold(0, |all, value| all | value));
        self.header(DIRECT, code, run.len());
        pack(self.output, stored, bits);
    }

    fn delta_header(&mut self, width_code: u8, length: usize, first: i64, step: i64) {
        self.header(DELTA, width_code, length);
        let first = self.stored(first);
        varint::put(self.output, first);
        varint::put(self.output, varint::zigzag(step));
    }

    fn header(&mut self, kind: u8, width_code: u8, length: usize) {
        self.output.extend([kind | width_code << 1 | ((length - 1) >> 8) as u8, (length - 1) as u8]);
    }

    #[inline]
    fn stored(&self, value: i64) -> u64 {
        if self.is_signed { varint::zigzag(value) } else { value as u64 }
    }
}

/// Returns the smallest width that holds `bits`, and its code.
fn width(bits: u64) -> (u32, u8) {
    WIDTHS[WIDTHS.partition_point(|(width, _)| *width < u64::BITS - bits.leading_zeros())]
}

/// Appends the low `bits` of each value, the highest bit first.
fn pack(output: &mut Vec<u8>, values: &[u64], bits: u32) {
    match bits {
        1 => pack_bits::<8>(output, values),
        2 => pack_bits::<4>(output, values),
        4 => pack_bits::<2>(output, values),
        8 => output.extend(values.iter().map(|value| *value as u8)),
        _ => {
            // Each value is stored as 8 bytes, of which the next one overwrites the surplus.
            let (start, bytes) = (output.len(), bits as usize / 8);
            output.resize(start + values.len() * bytes + 8, 0);
            let packed = &mut output[start..];
            for (index, value) in values.iter().enumerate() {
                packed[index * bytes..][..8].copy_from_slice(&(value << (64 - bits)).to_be_bytes());
            }
            output.truncate(start + values.len() * bytes);
        }
    }
}

fn pack_bits<const PER_BYTE: usize>(output: &mut Vec<u8>, values: &[u64]) {
    let bits = 8 / PER_BYTE;
    let byte = |values: &[u64]| {
        values.iter().fold(0, |byte, value| byte << bits | value) << (8 - bits * values.len())
    };
    let (whole, rest) = values.as_chunks::<PER_BYTE>();
    output.extend(whole.iter().map(|values| byte(values) as u8));
    output.extend((!rest.is_empty()).then(|| byte(rest) as u8));
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;
    use crate::orc::integers::Encoding;

    fn encoded(values: &[i64], is_signed: bool) -> Vec<u8> {
        let mut bytes = Vec::new();
        put_integers(&mut bytes, values, is_signed);
        bytes
    }

    #[test]
    fn runs_are_those_of_the_specification() {
        assert_eq!(
            encoded(&[23_713, 43_806, 57_005, 48_879], false),
            b"\x5e\x03\x5c\xa1\xab\x1e\xde\xad\xbe\xef"
        );
        assert_eq!(
            encoded(&[2, 3, 5, 7, 11, 13, 17, 19, 23, 29], false),
            b"\xc6\x09\x02\x02\x22\x42\x42\x46"
        );
        assert_eq!(encoded(&[7; 1_000], true).len(), 8);
        let mut bytes = Vec::new();
        put_bytes(&mut bytes, &[[0; 100].as_slice(), &[0x44, 0x45]].concat());
        assert_eq!(bytes, b"\x61\x00\xfe\x44\x45");
    }

    /// Repeats, even steps, sorted values and noise, of any width.
    fn stretch() -> impl Strategy<Value = Vec<i64>> {
        (vec(any::<i64>(), 1..40), 0..64_u32, 0..5, 1..600_i64).prop_map(|(noise, shift, kind, length)| {
            let mut values: Vec<i64> = noise.into_iter().map(|value| value >> shift).collect();
            match kind {
                0 => values = vec![values[0]; length as usize],
                1 => values = (0..length).map(|index| index.wrapping_mul(values[0])).collect(),
                2 => values.sort_unstable(),
                3 => values.sort_unstable_by(|one, other| other.cmp(one)),
                _ => {}
            }
            values
        })
    }

    proptest! {
        #[test]
        fn integers_are_decoded(stretches in vec(stretch(), 0..4), is_signed: bool) {
            let values = stretches.concat();
            let decoded = Encoding { is_version_2: true, is_signed }.decode(&encoded(&values, is_signed));
            assert_eq!(decoded.unwrap(), values);
        }
    }
}
