//! What the encoding of a column needs to know about its physical type. Each call handles a whole array or
//! page, so the dispatch costs nothing.

use arrow::array::{Array, ArrayRef};
use parquet::errors::Result;

use super::bound::Bounds;

/// The operations on the values of one physical type.
pub trait Values: Send {
    /// Converts a column to the one Arrow type that the other methods take.
    fn stored(&self, array: &ArrayRef) -> Result<ArrayRef>;
    /// Returns the size of the values that are not NULL in the plain encoding.
    fn plain_bytes(&self, array: &dyn Array) -> usize;
    /// Appends an array without NULLs in the plain encoding.
    fn write_plain(&self, array: &dyn Array, out: &mut Vec<u8>);
    /// Returns the bounds of values in the plain encoding.
    fn bounds(&self, plain: &[u8]) -> Option<Bounds>;
    /// Returns an empty dictionary.
    fn dictionary(&self) -> Box<dyn Dictionary>;
}

/// The distinct values of a column chunk, in the order in which they first appeared.
pub trait Dictionary: Send {
    /// Appends the index of each value of an array without NULLs. Adds the values that are new.
    fn intern(&mut self, array: &dyn Array, indices: &mut Vec<u32>);
    /// Returns the number of distinct values.
    fn entries(&self) -> usize;
    /// Returns the size of all entries in the plain encoding.
    fn plain_bytes(&self) -> usize;
    /// Appends the entries at `indices` in the plain encoding.
    fn write_plain(&self, indices: &[u32], out: &mut Vec<u8>);
    /// Returns the memory in use.
    fn held_bytes(&self) -> usize;
}
