//! ORC's two run-length encodings of integers. `orc-rust` keeps its own decoders private.

use crate::varint;

/// The number of bits that each 5-bit width code stands for.
const WIDTHS: [usize; 32] = [
    1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 26, 28, 30, 32,
    40, 48, 56, 64,
];
/// The header of a direct run of 64-bit values in version 2.
const DIRECT_64_BITS: u8 = 0x7e;
/// The most values in a literal run of version 1.
const LITERALS_MAX: usize = 128;

/// The encoding of one stream.
#[derive(Debug, Clone, Copy)]
pub struct Encoding {
    pub is_version_2: bool,
    pub is_signed: bool,
}

impl Encoding {
    /// Decodes a whole stream. Returns `None` if it is malformed.
    pub fn decode(self, mut bytes: &[u8]) -> Option<Vec<i64>> {
        let mut values = Vec::new();
        while let Some(&header) = bytes.split_off_first() {
            values.extend(match self.is_version_2 {
                true => self.run_of_version_2(header.into(), &mut bytes)?,
                false => self.run_of_version_1(header, &mut bytes)?,
            });
        }
        Some(values)
    }

    /// Encodes values without looking for runs.
    pub fn encode(self, values: &[i64]) -> Vec<u8> {
        let stored = |&value: &i64| if self.is_signed { varint::zigzag(value) } else { value as u64 };
        let mut bytes = Vec::new();
        for run in values.chunks(LITERALS_MAX) {
            if self.is_version_2 {
                bytes.extend([DIRECT_64_BITS, run.len() as u8 - 1]);
                bytes.extend(run.iter().map(stored).flat_map(u64::to_be_bytes));
            } else {
                bytes.push((run.len() as u8).wrapping_neg());
                run.iter().for_each(|value| varint::put(&mut bytes, stored(value)));
            }
        }
        bytes
    }

    fn run_of_version_1(self, header: u8, bytes: &mut &[u8]) -> Option<Vec<i64>> {
        if header >= 0x80 {
            return (0..header.wrapping_neg()).map(|_| Some(self.value(varint::take(bytes)?))).collect();
        }
        let (step, first) = (i64::from(take_byte(bytes)? as i8), self.value(varint::take(bytes)?));
        Some((0..i64::from(header) + 3).map(|index| first.wrapping_add(index * step)).collect())
    }

    fn run_of_version_2(self, header: usize, bytes: &mut &[u8]) -> Option<Vec<i64>> {
        let kind = header >> 6;
        if kind == 0 {
            let repeated = take_packed(bytes, 1, 8 * ((header >> 3) + 1))?[0];
            return Some(vec![self.value(repeated); (header & 7) + 3]);
        }
        let (width, length) = (WIDTHS[(header >> 1) & 31], (header & 1) * 256 + take_byte(bytes)? + 1);
        match kind {
            1 => Some(take_packed(bytes, length, width)?.into_iter().map(|bits| self.value(bits)).collect()),
            2 => patched_run(bytes, length, width),
            _ => self.delta_run(bytes, length, width),
        }
    }

    fn delta_run(self, bytes: &mut &[u8], length: usize, width: usize) -> Option<Vec<i64>> {
        let (first, step) = (self.value(varint::take(bytes)?), varint::signed(varint::take(bytes)?));
        // The smallest width means that all steps are equal. Otherwise they share the sign of the first.
        let sizes =
            if width == 1 { Vec::new() } else { take_packed(bytes, length.saturating_sub(2), width)? };
        let mut steps = vec![step; length - 1 - sizes.len()];
        steps
            .extend(sizes.into_iter().map(|size| (if step < 0 { size.wrapping_neg() } else { size }) as i64));
        let mut steps = steps.into_iter();
        Some(std::iter::successors(Some(first), |value| Some(value.wrapping_add(steps.next()?))).collect())
    }

    fn value(self, stored: u64) -> i64 {
        if self.is_signed { varint::signed(stored) } else { stored as i64 }
    }
}

/// Decodes offsets from a base. The high bits of the few large ones follow as patches.
fn patched_run(bytes: &mut &[u8], length: usize, width: usize) -> Option<Vec<i64>> {
    let (third, fourth) = (take_byte(bytes)?, take_byte(bytes)?);
    let (base_width, patch_width) = (8 * ((third >> 5) + 1), WIDTHS[third & 31]);
    let (gap_width, patches) = ((fourth >> 5) + 1, fourth & 31);
    let (base, sign) = (take_packed(bytes, 1, base_width)?[0], 1_u64 << (base_width - 1));
    let base = if base & sign == 0 { base as i64 } else { -((base ^ sign) as i64) };
    let mut offsets = take_packed(bytes, length, width)?;
    let entry_width = WIDTHS.into_iter().find(|width| *width >= gap_width + patch_width)?;
    let mut position = 0;
    for entry in take_packed(bytes, patches, entry_width)? {
        position += (entry >> patch_width) as usize;
        let patch = entry & ((1_u64 << patch_width) - 1);
        *offsets.get_mut(position)? |= patch.unbounded_shl(width as u32);
    }
    Some(offsets.into_iter().map(|offset| base.wrapping_add(offset as i64)).collect())
}

fn take_byte(bytes: &mut &[u8]) -> Option<usize> {
    bytes.split_off_first().copied().map(usize::from)
}

/// Removes `count` big-endian values of `width` bits, and the padding of their last byte.
fn take_packed(bytes: &mut &[u8], count: usize, width: usize) -> Option<Vec<u64>> {
    let packed = bytes.split_off(..(count * width).div_ceil(8))?;
    let value = |index: usize| {
        let (start, end) = (index * width, (index + 1) * width);
        let covering = packed[start / 8..end.div_ceil(8)].iter();
        let bits = covering.fold(0_u128, |bits, byte| (bits << 8) | u128::from(*byte));
        (bits >> (end.next_multiple_of(8) - end)) as u64 & (u64::MAX >> (64 - width))
    };
    Some((0..count).map(value).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_run_is_decoded() {
        let decode =
            |is_version_2, bytes: &[u8]| Encoding { is_version_2, is_signed: false }.decode(bytes).unwrap();
        assert_eq!(decode(false, b"\x00\xff\x64\xfe\x02\x07"), [100, 99, 98, 2, 7]);
        assert_eq!(decode(true, b"\x0a\x27\x10"), [10_000; 5]);
        assert_eq!(decode(true, b"\x5e\x01\x5c\xa1\xab\x1e"), [23_713, 43_806]);
        assert_eq!(
            decode(true, b"\x8e\x03\x2b\x21\x07\xd0\x1e\x00\x14\x70\xfc\xe8"),
            [2030, 2000, 2020, 1_000_000]
        );
        assert_eq!(decode(true, b"\xc6\x05\x02\x02\x22\x42\xc0\x02\x09\x01"), [2, 3, 5, 7, 11, 13, 9, 8, 7]);
    }

    proptest::proptest! {
        #[test]
        fn encoded_values_are_decoded(is_version_2: bool, is_signed: bool, values: Vec<i64>) {
            let (encoding, values) = (Encoding { is_version_2, is_signed }, values.repeat(3));
            assert_eq!(encoding.decode(&encoding.encode(&values)).unwrap(), values);
        }
    }
}
