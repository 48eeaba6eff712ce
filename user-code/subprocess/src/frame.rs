//! The messages between a parent and its child: lists of byte strings.
//!
//! A frame is the number of its parts, the length of each, and then the parts. Numbers are little-endian `u64`.

use std::io::{self, Read, Write};

use arrow::buffer::{Buffer, MutableBuffer};

const PARTS_MAX: u64 = 1 << 16;
const FRAME_BYTES_MAX: u64 = 2 << 30;

/// Writes one frame.
pub fn write(to: &mut impl Write, parts: &[&[u8]]) -> io::Result<()> {
    let numbers = std::iter::once(parts.len()).chain(parts.iter().map(|part| part.len()));
    let header: Vec<u8> = numbers.flat_map(|number| (number as u64).to_le_bytes()).collect();
    to.write_all(&header)?;
    parts.iter().try_for_each(|part| to.write_all(part))
}

/// Reads one frame. Its parts are aligned for Arrow.
pub fn read(from: &mut impl Read) -> io::Result<Vec<Buffer>> {
    let count = read_number(from, PARTS_MAX)?;
    let lengths = (0..count).map(|_| read_number(from, FRAME_BYTES_MAX)).collect::<io::Result<Vec<_>>>()?;
    check(lengths.iter().sum(), FRAME_BYTES_MAX)?;
    let read_part = |length: u64| {
        let mut part = MutableBuffer::from_len_zeroed(length as usize);
        from.read_exact(&mut part).map(|()| part.into())
    };
    lengths.into_iter().map(read_part).collect()
}

fn read_number(from: &mut impl Read, max: u64) -> io::Result<u64> {
    let mut bytes = [0; 8];
    from.read_exact(&mut bytes)?;
    check(u64::from_le_bytes(bytes), max)
}

fn check(number: u64, max: u64) -> io::Result<u64> {
    if number > max {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "a message is malformed or larger than 2 GiB",
        ));
    }
    Ok(number)
}
