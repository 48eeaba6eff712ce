//! The row of two connected streams.

use anyhow::Result;
use arrow::{array::ArrayRef, datatypes::DataType};
use thalweg_row::{
    BadValue, Reader, Row,
    derived::{Columns, struct_type, write_struct},
    describe,
};

/// A row of one of two connected streams.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Either<L, R> {
    /// A row of the stream on which `connect` was called.
    Left(L),
    /// A row of the other stream.
    Right(R),
}

impl<L, R> Either<L, R> {
    /// Returns the row if it is a left one.
    pub fn left(self) -> Option<L> {
        if let Either::Left(row) = self { Some(row) } else { None }
    }

    /// Returns the row if it is a right one.
    pub fn right(self) -> Option<R> {
        if let Either::Right(row) = self { Some(row) } else { None }
    }

    /// Borrows the row.
    pub fn as_ref(&self) -> Either<&L, &R> {
        match self {
            Either::Left(row) => Either::Left(row),
            Either::Right(row) => Either::Right(row),
        }
    }
}

/// Both sides may be NULL, so a field says which one a row is.
impl<L: Row, R: Row> Row for Either<L, R> {
    const HAS_HEAP: bool = L::HAS_HEAP || R::HAS_HEAP;

    fn data_type() -> DataType {
        struct_type([("is_left", DataType::Boolean), ("left", L::data_type()), ("right", R::data_type())])
    }

    fn write(values: &[Option<&Self>]) -> Result<ArrayRef> {
        let sides = || values.iter().map(|value| value.map(Either::as_ref));
        let is_left: Vec<_> =
            sides().map(|side| side.map(|side| if side.left().is_some() { &true } else { &false })).collect();
        let left = L::write(&sides().map(|side| side?.left()).collect::<Vec<_>>())?;
        let right = R::write(&sides().map(|side| side?.right()).collect::<Vec<_>>())?;
        write_struct(values, [("is_left", bool::write(&is_left)?), ("left", left), ("right", right)])
    }

    fn reader(array: ArrayRef) -> Result<impl Reader<Self>> {
        let columns = Columns::of::<Self>(array)?;
        let is_left = columns.reader::<bool>("is_left", None)?;
        let (left, right) = (columns.reader::<L>("left", None)?, columns.reader::<R>("right", None)?);
        Ok(move |at| -> Result<Self, BadValue> {
            columns.check(at)?;
            if is_left(at)? { left(at).map(Either::Left) } else { right(at).map(Either::Right) }
        })
    }

    fn heap_bytes(&self) -> usize {
        match self {
            Either::Left(row) => row.heap_bytes(),
            Either::Right(row) => row.heap_bytes(),
        }
    }

    fn type_name() -> String {
        "EITHER".to_owned()
    }

    fn describe_parts(path: &str, lines: &mut Vec<String>) {
        describe::<L>(&format!("{path}.left"), false, lines);
        describe::<R>(&format!("{path}.right"), false, lines);
    }
}
