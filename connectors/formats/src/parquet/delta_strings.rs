//! Checks the strings of delta-encoded pages, where the library's check of UTF-8 is incomplete.
//!
//! In such a page, it checks only the concatenation of the strings. So it accepts two strings that each have
//! half of a character. The expressions on such columns therefore gain a check.

use std::sync::Arc;

use arrow::{
    array::{Array, AsArray as _, make_array},
    datatypes::{DataType, Schema},
};
use datafusion::{
    common::{Result, tree_node::Transformed},
    logical_expr::{ColumnarValue, Operator, Volatility, create_udf},
    physical_expr::{
        PhysicalExprRef, ScalarFunctionExpr,
        expressions::{BinaryExpr, Column, DynamicFilterPhysicalExpr, InListExpr, IsNotNullExpr, IsNullExpr},
    },
};
use parquet::{
    basic::Encoding,
    errors::ParquetError,
    file::metadata::{ColumnChunkMetaData, KeyValue, ParquetMetaData},
};
use thalweg_plan::tree::Tree as _;

const DELTA_COLUMNS: &str = "thalweg.delta-columns";
const CHECK: &str = "checked_utf8";

/// Returns whether the footer lists a delta encoding of byte arrays for the chunk.
pub fn has_delta(chunk: &ColumnChunkMetaData) -> bool {
    let mut encodings = chunk.encodings();
    encodings
        .any(|encoding| matches!(encoding, Encoding::DELTA_LENGTH_BYTE_ARRAY | Encoding::DELTA_BYTE_ARRAY))
}

/// Returns the footer key that tells the adapter which columns to check, if there are any.
pub fn footer_key(footer: &ParquetMetaData) -> Option<KeyValue> {
    // The chunks of a renamed column keep its old path.
    let columns = footer.file_metadata().schema_descr().columns();
    let chunks = footer.row_groups().iter().flat_map(|group| group.columns().iter().zip(columns));
    let paths = chunks.filter(|(chunk, _)| has_delta(chunk)).map(|(_, column)| column.path().parts());
    let mut names: Vec<&String> = paths.filter_map(|path| path.first()).collect();
    names.sort_unstable();
    names.dedup();
    (!names.is_empty()).then(|| KeyValue::new(DELTA_COLUMNS.to_owned(), serde_json::to_string(&names).ok()))
}

/// The columns of one file that need the check.
#[derive(Debug)]
pub struct DeltaStrings(Vec<String>);

impl DeltaStrings {
    /// Reads the [key](footer_key) from the metadata of the file's schema.
    pub fn of(file: &Schema) -> Self {
        let names = file.metadata().get(DELTA_COLUMNS).and_then(|names| serde_json::from_str(names).ok());
        let mut names: Vec<String> = names.unwrap_or_default();
        let may_hold_text = |found: &DataType| found.is_string() || found.is_nested();
        names.retain(|name| file.field_with_name(name).is_ok_and(|it| may_hold_text(it.data_type())));
        Self(names)
    }

    /// Adds the checks to an expression on the columns of `file`.
    pub fn checked(&self, expr: PhysicalExprRef, file: &Schema) -> Result<PhysicalExprRef> {
        if self.0.is_empty() {
            return Ok(expr);
        }
        if expr.downcast_ref::<Column>().is_some_and(|column| self.0.iter().any(|name| name == column.name()))
        {
            let field = expr.return_field(file)?;
            let check = |arguments: &[ColumnarValue]| {
                if let ColumnarValue::Array(column) = &arguments[0] {
                    check_strings(column)?;
                }
                Ok(arguments[0].clone())
            };
            let same = field.data_type();
            let function =
                create_udf(CHECK, vec![same.clone()], same.clone(), Volatility::Immutable, Arc::new(check));
            return Ok(Arc::new(ScalarFunctionExpr::new(
                CHECK,
                function.into(),
                vec![expr],
                field,
                Arc::default(),
            )));
        }
        let keeps_columns = only_compares(&expr);
        let checked = expr.map_children(|child| match keeps_columns && child.is::<Column>() {
            true => Ok(Transformed::no(child)),
            false => self.checked(child, file).map(Transformed::yes),
        });
        Ok(checked?.data)
    }
}

/// A comparison looks only at bytes. With a check in it, DataFusion could not prune by it.
fn only_compares(expr: &PhysicalExprRef) -> bool {
    use Operator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
    expr.downcast_ref::<BinaryExpr>().is_some_and(|it| matches!(it.op(), Eq | NotEq | Lt | LtEq | Gt | GtEq))
        || expr.is::<InListExpr>()
        || expr.is::<IsNullExpr>()
        || expr.is::<IsNotNullExpr>()
        || expr.is::<DynamicFilterPhysicalExpr>()
}

/// Fails if a string at any depth is only a part of the valid text that the library has checked.
pub fn check_strings(column: &dyn Array) -> Result<(), ParquetError> {
    // A part of valid text is valid if both its ends are ASCII.
    let is_valid = |bytes: &[u8]| {
        bytes.first().into_iter().chain(bytes.last()).all(u8::is_ascii)
            || simdutf8::basic::from_utf8(bytes).is_ok()
    };
    let data = column.to_data();
    let are_valid = match column.data_type() {
        DataType::Utf8View => column.as_string_view().bytes_iter().all(is_valid),
        DataType::Utf8 | DataType::LargeUtf8 => data.validate_values().is_ok(),
        _ => true,
    };
    if !are_valid {
        return Err(ParquetError::General("a string is not UTF-8".to_owned()));
    }
    data.child_data().iter().try_for_each(|child| check_strings(&make_array(child.clone())))
}
