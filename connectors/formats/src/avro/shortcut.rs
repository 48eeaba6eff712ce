//! Reads or skips the usual fields of a record without a call, and numbers without a loop over their bytes.

use super::column::ColumnBuilder;
use crate::varint;

/// What to do with a value that is not null.
#[derive(Debug, Clone, Copy)]
#[repr(u8)]
pub enum ShortcutAction {
    None,
    SkipLong,
    SkipBytes,
    SkipFixed(usize),
    Long,
    Double,
    Bytes,
    /// Has the size of a `fixed`.
    Decimal(Option<usize>),
}

/// The fast way to read one field. It leaves all errors to the field's plan.
#[derive(Debug)]
pub struct Shortcut {
    /// In a union with null, the encoded branch of the other type: 0 or 2.
    branch: Option<u8>,
    action: ShortcutAction,
    /// Beyond the columns if the field is skipped.
    column: usize,
}

impl Shortcut {
    pub(super) const NONE: Self = Self { branch: None, action: ShortcutAction::None, column: usize::MAX };

    pub(super) fn new(branch: Option<usize>, action: ShortcutAction, column: Option<usize>) -> Self {
        Self { branch: branch.map(|branch| 2 * branch as u8), action, column: column.unwrap_or(usize::MAX) }
    }

    /// Returns what follows the field, or `None` if the plan must read it.
    #[inline(always)]
    pub(super) fn read<'a>(&self, mut input: &'a [u8], columns: &mut [ColumnBuilder]) -> Option<&'a [u8]> {
        if let Some(branch) = self.branch {
            match *input.split_off_first()? ^ branch {
                0 => {}
                2 => {
                    if let Some(column) = columns.get_mut(self.column) {
                        column.push_null();
                    }
                    return Some(input);
                }
                _ => return None,
            }
        }
        match self.action {
            ShortcutAction::None => return None,
            ShortcutAction::SkipLong => return take_long(&mut input).map(|_| input),
            ShortcutAction::SkipBytes => {
                return take_length(&mut input).and_then(|length| input.get(length..));
            }
            ShortcutAction::SkipFixed(size) => return input.get(size..),
            ShortcutAction::Long => columns[self.column].integers.push(take_long(&mut input)?),
            ShortcutAction::Double => {
                columns[self.column].floats.push(f64::from_le_bytes(*input.first_chunk()?));
                input = &input[8..];
            }
            ShortcutAction::Bytes => {
                let length = take_length(&mut input)?;
                columns[self.column].push_bytes(input.split_off(..length)?).ok()?;
            }
            ShortcutAction::Decimal(size) => {
                let length =
                    size.or_else(|| take_length(&mut input)).filter(|length| (1..=16).contains(length))?;
                columns[self.column]
                    .decimals
                    .push(i128::from_be_bytes(*input.first_chunk()?) >> (128 - 8 * length));
                input = &input[length..];
            }
        }
        columns[self.column].nulls.append_non_null();
        Some(input)
    }
}

#[inline(always)]
fn take_length(input: &mut &[u8]) -> Option<usize> {
    match **input {
        [short, ref rest @ ..] if short & 0x81 == 0 => {
            *input = rest;
            Some(usize::from(short >> 1))
        }
        _ => take_long(input)?.try_into().ok(),
    }
}

#[inline(always)]
fn take_long(input: &mut &[u8]) -> Option<i64> {
    let word = input.first_chunk().map_or(u64::MAX, |bytes| u64::from_le_bytes(*bytes));
    let ends = !word & 0x8080_8080_8080_8080;
    if ends == 0 {
        let mut rest = *input;
        let stored = varint::take(&mut rest)?;
        *input = rest;
        return Some(varint::signed(stored));
    }
    *input = input.get(ends.trailing_zeros() as usize / 8 + 1..)?;
    // Joins the groups of 7 bits in pairs, three times.
    let bits = word & (ends ^ (ends - 1));
    let bits = bits & 0x007f_007f_007f_007f | (bits & 0x7f00_7f00_7f00_7f00) >> 1;
    let bits = bits & 0x0000_3fff_0000_3fff | (bits & 0x3fff_0000_3fff_0000) >> 2;
    Some(varint::signed(bits & 0x0fff_ffff | (bits >> 32) << 28))
}
