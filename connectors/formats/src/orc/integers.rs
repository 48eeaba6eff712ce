//! Decodes single runs of ORC's run-length encodings: one of bytes, and two of integers.

use thalweg_plan::lanes::first;

use crate::varint;

/// The number of bits that each 5-bit width code stands for.
const WIDTHS: [usize; 32] = [
    1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 26, 28, 30, 32,
    40, 48, 56, 64,
];
/// The most values in a run.
pub const RUN_VALUES_MAX: usize = 512;
/// Values are unpacked eight at a time, so a decoder may write behind the end of a run.
pub const RUN_ROOM: usize = RUN_VALUES_MAX + 8;

/// Takes the values of one run.
type Run = [i64; RUN_ROOM];

/// The encoding of one stream of integers.
#[derive(Debug, Clone, Copy)]
pub struct Encoding {
    pub is_version_2: bool,
    pub is_signed: bool,
}

impl Encoding {
    /// Removes a run from the front of `bytes`, and returns its length. `None` if it is cut off or malformed.
    #[inline(always)]
    pub fn take_run(self, bytes: &mut &[u8], run: &mut Run) -> Option<usize> {
        let header = take_byte(bytes)?;
        if !self.is_version_2 {
            return self.run_of_version_1(header, bytes, run);
        }
        if header >> 6 == 0 {
            run[..12].fill(self.value(take_big_endian(bytes, (header >> 3) + 1)?));
            return Some((header & 7) + 3);
        }
        let width = WIDTHS[(header >> 1) & 31];
        let length = (header & 1) * 256 + take_byte(bytes)? + 1;
        match header >> 6 {
            1 => {
                take_packed(bytes, length, width, run)?;
                if self.is_signed {
                    run[..length.next_multiple_of(8)]
                        .iter_mut()
                        .for_each(|value| *value = varint::signed(*value as u64));
                }
            }
            2 => patched_run(bytes, length, width, run)?,
            _ => self.delta_run(bytes, length, width, run)?,
        }
        Some(length)
    }

    #[cfg(test)]
    pub fn decode(self, mut bytes: &[u8]) -> Option<Vec<i64>> {
        let mut values = Vec::new();
        let mut run = [0; RUN_ROOM];
        while !bytes.is_empty() {
            let length = self.take_run(&mut bytes, &mut run)?;
            values.extend(&run[..length]);
        }
        Some(values)
    }

    fn run_of_version_1(self, header: usize, bytes: &mut &[u8], run: &mut Run) -> Option<usize> {
        if header >= 0x80 {
            for value in &mut run[..256 - header] {
                *value = self.value(varint::take(bytes)?);
            }
            return Some(256 - header);
        }
        let step = i64::from(take_byte(bytes)? as i8);
        fill_steps(&mut run[..header + 3], self.value(varint::take(bytes)?), step);
        Some(header + 3)
    }

    fn delta_run(self, bytes: &mut &[u8], length: usize, width: usize, run: &mut Run) -> Option<()> {
        let start = self.value(varint::take(bytes)?);
        let step = varint::signed(varint::take(bytes)?);
        // The smallest width means that all steps are equal. Otherwise they share the sign of the first.
        if width == 1 || length <= 2 {
            fill_steps(&mut run[..length], start, step);
            return Some(());
        }
        fill_steps(&mut run[..2], start, step);
        take_packed(bytes, length - 2, width, &mut run[2..])?;
        let mut last = run[1];
        for value in &mut run[2..length] {
            last = if step < 0 { last.wrapping_sub(*value) } else { last.wrapping_add(*value) };
            *value = last;
        }
        Some(())
    }

    fn value(self, stored: u64) -> i64 {
        if self.is_signed { varint::signed(stored) } else { stored as i64 }
    }
}

/// Like [`Encoding::take_run`], for a stream of signed bytes.
pub fn take_byte_run(bytes: &mut &[u8], run: &mut Run) -> Option<usize> {
    let header = take_byte(bytes)?;
    if header < 0x80 {
        run[..header + 3].fill(i64::from(take_byte(bytes)? as i8));
        return Some(header + 3);
    }
    let literals = bytes.split_off(..256 - header)?;
    run.iter_mut().zip(literals).for_each(|(value, byte)| *value = i64::from(*byte as i8));
    Some(literals.len())
}

fn fill_steps(values: &mut [i64], mut next: i64, step: i64) {
    for value in values {
        *value = next;
        next = next.wrapping_add(step);
    }
}

/// Decodes offsets from a base. The high bits of the few large ones follow as patches.
fn patched_run(bytes: &mut &[u8], length: usize, width: usize, run: &mut Run) -> Option<()> {
    let third = take_byte(bytes)?;
    let fourth = take_byte(bytes)?;
    let base_bytes = (third >> 5) + 1;
    let base = take_big_endian(bytes, base_bytes)?;
    let sign = 1_u64 << (8 * base_bytes - 1);
    let base = if base & sign == 0 { base as i64 } else { -((base ^ sign) as i64) };
    take_packed(bytes, length, width, run)?;
    let patch_width = WIDTHS[third & 31];
    let gap_width = (fourth >> 5) + 1;
    let entry_width = WIDTHS.into_iter().find(|width| *width >= gap_width + patch_width)?;
    let mut entries = [0; 32];
    take_packed(bytes, fourth & 31, entry_width, &mut entries)?;
    let offsets = &mut run[..length];
    let mut position = 0;
    for entry in &entries[..fourth & 31] {
        position += (*entry as u64 >> patch_width) as usize;
        *offsets.get_mut(position)? |= (entry & ((1 << patch_width) - 1)).unbounded_shl(width as u32);
    }
    offsets.iter_mut().for_each(|offset| *offset = offset.wrapping_add(base));
    Some(())
}

fn take_byte(bytes: &mut &[u8]) -> Option<usize> {
    bytes.split_off_first().copied().map(usize::from)
}

#[inline(always)]
fn take_big_endian(bytes: &mut &[u8], count: usize) -> Option<u64> {
    let value = u64::from_be_bytes(first(bytes)) >> (64 - 8 * count);
    bytes.split_off(..count).map(|_| value)
}

/// Removes `count` big-endian values of `width` bits, and the padding of their last byte.
fn take_packed(bytes: &mut &[u8], count: usize, width: usize, values: &mut [i64]) -> Option<()> {
    let mut packed = *bytes;
    bytes.split_off(..(count * width).div_ceil(8))?;
    let groups = &mut values.as_chunks_mut().0[..count.div_ceil(8)];
    let padded;
    if packed.len() < groups.len() * width + 8 {
        padded = [packed, &[0; 72]].concat();
        packed = &padded;
    }
    macro_rules! by_width {
        ($($width:literal)*) => {
            match width {
                $($width => unpack::<$width>(packed, groups),)*
                _ => return None,
            }
        };
    }
    by_width!(1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 26 28 30 32 40 48 56 64);
    Some(())
}

/// Eight values take `WIDTH` bytes, so all offsets and shifts within a group are constants.
#[inline(always)]
fn unpack<const WIDTH: usize>(packed: &[u8], groups: &mut [[i64; 8]]) {
    for (number, group) in groups.iter_mut().enumerate() {
        let bytes = &packed[number * WIDTH..][..WIDTH + 8];
        for (index, value) in group.iter_mut().enumerate() {
            // Narrow values all come from one word, which vector instructions can shift.
            let start = if WIDTH <= 8 { 0 } else { index * WIDTH / 8 };
            let word = u64::from_be_bytes(first(&bytes[start..]));
            *value = (word << (index * WIDTH - 8 * start) >> (64 - WIDTH)) as i64;
        }
    }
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
}
