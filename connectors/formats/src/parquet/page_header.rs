//! Reads the header of a page, which is a struct in Thrift's compact protocol. The library keeps its own parser
//! private.

use crate::varint;

/// The statistics within the header of a data page are the deepest struct, at level 2.
const LEVELS_MAX: u32 = 8;
/// The fields of an index page without content: its type and both sizes.
const EMPTY_INDEX_PAGE: [u8; 6] = [0x15, 2, 0x15, 0, 0x15, 0];
/// Begins a binary field with the id 18, which the format does not define and readers therefore skip.
const UNKNOWN_FIELD: u8 = 0xf8;
const VARINT_BYTES_MAX: usize = 5;

/// Page types and encodings, as the format numbers them.
pub const DATA_PAGE: i64 = 0;
pub const INDEX_PAGE: i64 = 1;
pub const DATA_PAGE_V2: i64 = 3;
pub const BIT_PACKED: i64 = 4;
pub const DELTA_LENGTH_BYTE_ARRAY: i64 = 6;
pub const DELTA_BYTE_ARRAY: i64 = 7;

/// The fields that are needed to check a page.
#[derive(Debug, Default)]
pub struct PageHeader {
    pub page_type: i64,
    pub compressed_size: i64,
    /// The CRC-32 of the compressed content.
    pub checksum: Option<u32>,
    /// The number of values in a data page, with NULLs.
    pub values: Option<i64>,
    /// The page type whose part of the header has stated `values`.
    values_of: Option<i64>,
    pub encoding: i64,
    /// The encodings of the repetition and the definition levels in a page of version 1.
    pub level_encodings: [i64; 2],
}

impl PageHeader {
    /// Removes a header from the front of `bytes`. Returns `None` if there is none.
    pub fn take(bytes: &mut &[u8]) -> Option<Self> {
        let mut header = Self { page_type: -1, compressed_size: -1, ..Self::default() };
        header.take_struct(bytes, 0, 0)?;
        // The library panics if a data page lacks the part of the header for its version.
        let is_data = matches!(header.page_type, DATA_PAGE | DATA_PAGE_V2);
        (!is_data || header.values_of == Some(header.page_type)).then_some(header)
    }

    /// Reads the struct in the field `parent` of the struct above.
    fn take_struct(&mut self, bytes: &mut &[u8], level: u32, parent: i16) -> Option<()> {
        let mut id: i16 = 0;
        while let tag @ 1.. = *bytes.split_off_first()? {
            id = match tag >> 4 {
                0 => varint::signed(varint::take(bytes)?).try_into().ok()?,
                delta => id.checked_add(delta.into())?,
            };
            // The library reads a known field as its proper type, and would then see other pages than we do.
            let proper_types = match (level, parent, id) {
                (0, _, 1..=4) | (1, 5, 1..=4) | (1, 7, 1..=2) | (1, 8, 1..=6) => 4..=6,
                (0, _, 5..=8) => 12..=12,
                _ => 0..=0xf,
            };
            match Some(tag & 0xf).filter(|field_type| proper_types.contains(field_type))? {
                1 | 2 => {}
                4..=6 => self.set((level, parent, id), varint::signed(varint::take(bytes)?)),
                8 => {
                    let length = usize::try_from(varint::take(bytes)?).ok()?;
                    bytes.split_off(..length)?;
                }
                12 if level < LEVELS_MAX => self.take_struct(bytes, level + 1, id)?,
                // No header has a field of another type.
                _ => return None,
            }
        }
        Some(())
    }

    fn set(&mut self, field: (u32, i16, i16), value: i64) {
        match field {
            (0, _, 1) => self.page_type = value,
            (0, _, 3) => self.compressed_size = value,
            (0, _, 4) => self.checksum = Some(value as u32),
            (1, 5, 1) => (self.values, self.values_of) = (Some(value), Some(DATA_PAGE)),
            (1, 8, 1) => (self.values, self.values_of) = (Some(value), Some(DATA_PAGE_V2)),
            (1, 5, 2) | (1, 8, 4) => self.encoding = value,
            (1, 5, 3) => self.level_encodings[1] = value,
            (1, 5, 4) => self.level_encodings[0] = value,
            _ => {}
        }
    }
}

/// Overwrites a page with an index page of the same size that has only a header. Readers skip such a page.
pub fn blank(page: &mut [u8]) {
    let Some((fields, [tag, rest @ .., stop])) = page.split_first_chunk_mut() else { return };
    let (length, padding) = rest.split_at_mut(rest.len().min(VARINT_BYTES_MAX));
    let Some(last) = length.len().checked_sub(1) else { return };
    (*fields, *tag, *stop) = (EMPTY_INDEX_PAGE, UNKNOWN_FIELD, 0);
    for (place, byte) in length.iter_mut().enumerate() {
        *byte = (padding.len() >> (7 * place)) as u8 & 0x7f | u8::from(place < last) << 7;
    }
}
