//! Parquet's hybrid of run lengths and bit packing, in which pages hold dictionary indices and mark NULLs.

use arrow::buffer::NullBuffer;

/// Bit-packed values come in groups of this many.
const GROUP: usize = 8;
/// A run that would pack into fewer bits saves nothing, because it costs two headers and its value.
const RUN_BITS_MIN: usize = 48;

/// Returns the bits that an index into a dictionary of `entries` takes.
pub fn index_bits(entries: usize) -> usize {
    (usize::BITS - entries.saturating_sub(1).leading_zeros()) as usize
}

/// Appends the values of a dictionary-encoded page. `bits` is at most 24.
pub fn write_indices(indices: &[u32], bits: usize, out: &mut Vec<u8>) {
    out.push(bits as u8);
    if bits == 0 {
        return write_run(0, indices.len(), bits, out);
    }
    let (mut written, mut at) = (0, 0);
    while let Some(group) = indices[at..].first_chunk::<GROUP>() {
        let first = group[0];
        if group.iter().fold(0, |differing, index| differing | (index ^ first)) != 0 {
            at += GROUP;
            continue;
        }
        let run = indices[at..].iter().take_while(|index| **index == first).count();
        if run * bits < RUN_BITS_MIN {
            at += run - run % GROUP;
            continue;
        }
        write_packed(&indices[written..at], bits, out);
        write_run(first, run, bits, out);
        at += run;
        written = at;
    }
    write_packed(&indices[written..], bits, out);
}

/// Appends the definition levels of a flat nullable column, after their length. `nulls` has no offset.
pub fn write_levels(nulls: Option<&NullBuffer>, rows: usize, out: &mut Vec<u8>) {
    let start = out.len();
    out.extend([0; 4]);
    match nulls {
        None => write_run(1, rows, 1, out),
        Some(nulls) => write_bitmap(&nulls.validity()[..rows.div_ceil(GROUP)], rows, out),
    }
    let length = (out.len() - start - 4) as u32;
    out[start..start + 4].copy_from_slice(&length.to_le_bytes());
}

/// Arrow's bitmap is already packed as Parquet wants it, so only the runs need work.
fn write_bitmap(bitmap: &[u8], rows: usize, out: &mut Vec<u8>) {
    let write_groups = |groups: &[u8], out: &mut Vec<u8>| {
        if !groups.is_empty() {
            write_varint(groups.len() << 1 | 1, out);
            out.extend_from_slice(groups);
        }
    };
    let (mut written, mut at) = (0, 0);
    for run in bitmap[..rows / GROUP].chunk_by(u8::eq) {
        if run.len() * GROUP >= RUN_BITS_MIN && matches!(run[0], 0 | u8::MAX) {
            write_groups(&bitmap[written..at], out);
            write_run(u32::from(run[0] & 1), run.len() * GROUP, 1, out);
            written = at + run.len();
        }
        at += run.len();
    }
    write_groups(&bitmap[written..], out);
}

/// Appends an unsigned number, seven bits to a byte.
pub fn write_varint(mut value: usize, out: &mut Vec<u8>) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

fn write_run(value: u32, count: usize, bits: usize, out: &mut Vec<u8>) {
    if count > 0 {
        write_varint(count << 1, out);
        out.extend_from_slice(&value.to_le_bytes()[..bits.div_ceil(8)]);
    }
}

/// Pads the last group, so only the end of a page may have a partial one.
fn write_packed(values: &[u32], bits: usize, out: &mut Vec<u8>) {
    macro_rules! by_width {
        ($($bits:literal)*) => { [$(pack::<$bits> as fn(&[[u32; GROUP]], &mut Vec<u8>)),*] };
    }
    if values.is_empty() {
        return;
    }
    let pack = by_width!(1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24)[bits - 1];
    write_varint(values.len().div_ceil(GROUP) << 1 | 1, out);
    let (groups, rest) = values.as_chunks();
    pack(groups, out);
    if !rest.is_empty() {
        let mut last = [0; GROUP];
        last[..rest.len()].copy_from_slice(rest);
        pack(&[last], out);
    }
}

/// A constant width turns each group into a few shifts without branches.
fn pack<const BITS: usize>(groups: &[[u32; GROUP]], out: &mut Vec<u8>) {
    let start = out.len();
    out.resize(start + groups.len() * BITS, 0);
    for (group, packed) in groups.iter().zip(out[start..].as_chunks_mut::<BITS>().0) {
        let mut words = [0_u64; 3];
        for (position, value) in group.iter().enumerate() {
            let (word, shift) = (position * BITS / 64, position * BITS % 64);
            words[word] |= u64::from(*value) << shift;
            if shift + BITS > 64 {
                words[word + 1] |= u64::from(*value) >> (64 - shift);
            }
        }
        packed.copy_from_slice(&words.map(u64::to_le_bytes).as_flattened()[..BITS]);
    }
}
