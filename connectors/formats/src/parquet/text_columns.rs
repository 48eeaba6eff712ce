//! Annotates the byte arrays that are read as strings with `STRING`.
//!
//! The library checks UTF-8 only in columns with that annotation. It returns any other bytes as strings
//! unchecked if DataFusion or the footer's Arrow schema asks for strings, and so it does with `JSON` columns.

use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef, Fields, Schema};
use parquet::{
    arrow::parquet_to_arrow_schema,
    basic::{ConvertedType, LogicalType, Type as Physical},
    errors::Result,
    schema::types::{SchemaDescPtr, SchemaDescriptor, Type, TypePtr},
};

use crate::schema;

/// Returns the file's schema for a scan of `table`, or `None` if it needs no annotation.
pub fn annotated(file: &SchemaDescriptor, table: &Schema) -> Result<Option<SchemaDescPtr>> {
    if !file.columns().iter().any(|column| is_unchecked(column.self_type())) {
        return Ok(None);
    }
    // Without the footer's Arrow schema, the leaves are plainly the file's columns.
    let stored = parquet_to_arrow_schema(file, None)?;
    let positions = schema::match_columns(stored.fields(), table.fields());
    let mut is_text = Vec::new();
    find_in_fields(stored.fields(), table.fields(), &positions, &mut is_text);
    let root = annotate(&file.root_schema_ptr(), &mut is_text.into_iter())?;
    Ok(Some(Arc::new(SchemaDescriptor::new(root))))
}

fn is_unchecked(leaf: &Type) -> bool {
    leaf.get_physical_type() == Physical::BYTE_ARRAY
        && !matches!(leaf.get_basic_info().converted_type(), ConvertedType::UTF8 | ConvertedType::DECIMAL)
}

/// Appends for each leaf of `stored` whether it is read as a string.
fn find_in_fields(stored: &Fields, table: &Fields, positions: &[Option<usize>], is_text: &mut Vec<bool>) {
    let mut declared = vec![None; stored.len()];
    for (field, position) in table.iter().zip(positions) {
        position.inspect(|position| declared[*position] = Some(field));
    }
    for (field, declared) in stored.iter().zip(declared) {
        // If the file repeats a name, DataFusion may read either column.
        find(field, declared.or_else(|| Some(table.find(field.name())?.1)), is_text);
    }
}

fn find(stored: &FieldRef, declared: Option<&FieldRef>, is_text: &mut Vec<bool>) {
    let declared = declared.map_or(&DataType::Null, |field| field.data_type());
    match (stored.data_type(), declared) {
        (DataType::Struct(stored), DataType::Struct(table)) => {
            find_in_fields(stored, table, &schema::match_fields(stored, table), is_text);
        }
        (nested, _) if nested.is_nested() => {
            for (index, child) in schema::children(nested).iter().enumerate() {
                find(child, schema::children(declared).get(index), is_text);
            }
        }
        (leaf, _) => is_text.push(leaf.is_string() || declared.is_string()),
    }
}

fn annotate(node: &TypePtr, is_text: &mut impl Iterator<Item = bool>) -> Result<TypePtr> {
    let info = node.get_basic_info();
    if let Type::GroupType { fields, .. } = node.as_ref() {
        let fields = fields.iter().map(|field| annotate(field, is_text)).collect::<Result<_>>()?;
        return Ok(Arc::new(Type::GroupType { basic_info: info.clone(), fields }));
    }
    if is_text.next() != Some(true) || !is_unchecked(node) {
        return Ok(Arc::clone(node));
    }
    let leaf = Type::primitive_type_builder(info.name(), Physical::BYTE_ARRAY)
        .with_repetition(info.repetition())
        .with_logical_type(Some(LogicalType::String));
    Ok(Arc::new(leaf.build()?))
}
