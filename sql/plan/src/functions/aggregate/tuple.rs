//! Packs the arguments of `COUNT(DISTINCT a, b)` into one value, because DataFusion's takes only one.

use std::sync::Arc;

use arrow::{
    array::{Array as _, ArrayRef, BinaryArray},
    buffer::NullBuffer,
    datatypes::DataType,
    row::{RowConverter, SortField},
};
use datafusion::common::Result;

use crate::{
    canonical_floats::canonical_keys,
    functions::{argument::Kind, builtin::Builtin},
};

/// The name of the function that packs its arguments into bytes. It returns NULL if any of them is NULL.
pub const PACKED_TUPLE: &str = "packed_tuple";

/// Returns the function named [`PACKED_TUPLE`].
pub fn function() -> Builtin {
    Builtin::internal(PACKED_TUPLE, |call| {
        let columns = (0..call.count()).map(|at| call.column(at)).collect::<Result<Vec<_>>>()?;
        Ok(Arc::new(pack(&columns)?))
    })
    .takes_many(&[Kind::Any])
    .returns(DataType::Binary)
}

fn pack(columns: &[ArrayRef]) -> Result<BinaryArray> {
    let fields = columns.iter().map(|column| SortField::new(column.data_type().clone()));
    let rows = RowConverter::new(fields.collect())?.convert_columns(&canonical_keys(columns)?)?;
    let (offsets, bytes, mut nulls) = rows.try_into_binary()?.into_parts();
    for column in columns {
        nulls = NullBuffer::union(nulls.as_ref(), column.logical_nulls().as_ref());
    }
    Ok(BinaryArray::try_new(offsets, bytes, nulls)?)
}

#[cfg(test)]
mod tests {
    use arrow::array::{Int32Array, StringViewArray};

    use super::*;

    /// Savepoints of open windows contain these bytes, and Arrow does not promise to keep its row format.
    #[test]
    fn the_encoding_stays_the_same() {
        let columns: [ArrayRef; 2] =
            [Arc::new(Int32Array::from(vec![7])), Arc::new(StringViewArray::from(vec!["a"]))];
        assert_eq!(pack(&columns).unwrap().value(0), [1, 128, 0, 0, 7, 2, b'a', 0, 0, 0, 0, 0, 0, 0, 1]);
    }
}
