//! A streaming reader of TFile, the key-value format in which NodeManagers aggregate logs.
//!
//! The file's trailer points to a list of meta blocks. One of those lists the data blocks. A data block is a
//! sequence of records, each a key and a value in chunks.

use std::{
    io::{self, BufRead as _, BufReader, Read},
    ops::Range,
};

use flate2::read::ZlibDecoder;

const MAGIC: u128 = 0xd111_d368_91b5_d7b6_39df_4140_92ba_e150;
/// The offset of the meta blocks' list, a version, and the magic number.
const TRAILER_BYTES: u64 = 8 + 4 + 16;

/// Calls `visit` with each key and value. `open` reads a range of the file, which is `length` bytes long.
pub fn read<R: Read>(
    length: u64,
    open: impl Fn(Range<u64>) -> R,
    mut visit: impl FnMut(&[u8], &mut dyn Read) -> io::Result<()>,
) -> io::Result<()> {
    let end = length.checked_sub(TRAILER_BYTES).ok_or_else(damaged)?;
    let mut trailer = open(end..length);
    let list_offset = u64::from_be_bytes(array(&mut trailer)?);
    let _version = array::<4>(&mut trailer)?;
    if u128::from_be_bytes(array(&mut trailer)?) != MAGIC {
        return Err(io::Error::other("it is not a TFile, and other formats such as IFile are not supported"));
    }
    let block = |compression: &[u8], range: Range<u64>| -> io::Result<Box<dyn Read + '_>> {
        match compression {
            _ if range.start > range.end || range.end > end => Err(damaged()),
            b"none" => Ok(Box::new(open(range))),
            b"gz" => Ok(Box::new(ZlibDecoder::new(open(range)))),
            other => {
                Err(io::Error::other(format!("compression `{}` is not supported", other.escape_ascii())))
            }
        }
    };
    let (compression, range) = find_index(&mut block(b"none", list_offset..end)?)?;
    let mut index = block(&compression, range)?;
    let compression = string(&mut index)?;
    let ranges: Vec<_> = (0..integer(&mut index)?).map(|_| region(&mut index)).collect::<io::Result<_>>()?;
    for range in ranges {
        let mut records = BufReader::new(block(&compression, range)?);
        while !records.fill_buf()?.is_empty() {
            let key = string(&mut records)?;
            let mut value = Chunks { input: &mut records, bytes_left: 0, is_last: false };
            visit(&key, &mut value)?;
            io::copy(&mut value, &mut io::sink())?;
        }
    }
    Ok(())
}

pub fn damaged() -> io::Error {
    io::Error::other("it is damaged")
}

pub fn array<const N: usize>(input: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    input.read_exact(&mut bytes)?;
    Ok(bytes)
}

pub fn bytes(input: &mut impl Read, length: u16) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length.into()];
    input.read_exact(&mut bytes)?;
    Ok(bytes)
}

/// Returns the compression and place of the meta block that lists the data blocks.
fn find_index(list: &mut impl Read) -> io::Result<(Vec<u8>, Range<u64>)> {
    for _ in 0..integer(list)? {
        let (name, compression, range) = (string(list)?, string(list)?, region(list)?);
        if name == b"data:BCFile.index" {
            return Ok((compression, range));
        }
    }
    Err(damaged())
}

fn region(input: &mut impl Read) -> io::Result<Range<u64>> {
    let mut next = || u64::try_from(integer(input)?).map_err(|_| damaged());
    let (offset, stored_bytes, _raw_bytes) = (next()?, next()?, next()?);
    Ok(offset..offset + stored_bytes)
}

fn string(input: &mut impl Read) -> io::Result<Vec<u8>> {
    let length = integer(input)?.try_into().map_err(|_| damaged())?;
    bytes(input, length)
}

/// Reads TFile's variable-length integer, which differs from that of `Writable`. The first byte gives the
/// length and, in the short forms, the highest bits.
fn integer(input: &mut impl Read) -> io::Result<i64> {
    let mut byte = || array(input).map(|byte| i64::from(i8::from_be_bytes(byte)));
    let (high, more_bytes) = match byte()? {
        first @ -32.. => (first, 0),
        first @ -72..=-33 => (first + 52, 1),
        first @ -104..=-73 => (first + 88, 2),
        first @ -120..=-105 => (first + 112, 3),
        first => (byte()?, first + 128),
    };
    (0..more_bytes).try_fold(high, |value, _| Ok(value << 8 | byte()? & 0xff))
}

/// A value. Each chunk starts with its length, which is negated in all but the last.
struct Chunks<R> {
    input: R,
    bytes_left: u64,
    is_last: bool,
}

impl<R: Read> Read for Chunks<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.bytes_left == 0 && !self.is_last {
            let length = integer(&mut self.input)?;
            (self.bytes_left, self.is_last) = (length.unsigned_abs(), length >= 0);
        }
        let count = self.bytes_left.min(buffer.len() as u64);
        self.input.read_exact(&mut buffer[..count as usize])?;
        self.bytes_left -= count;
        Ok(count as usize)
    }
}
