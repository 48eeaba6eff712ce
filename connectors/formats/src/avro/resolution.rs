//! Schema resolution: plans how the values of a writer's schema are read into the table's columns.

use arrow::datatypes::{DataType, Field, Fields};

use super::{
    column::DURATION_BYTES,
    datum::encode_default,
    plan::{FieldDefault, FieldPlan, ReadPlan},
    rescale::Rescale,
    schema::{RecordField, Schema, Type, TypeId, field_path},
};
use crate::schema::{children, listed, match_fields, type_text};

/// The type that the option `schema` gives a column. It adds defaults and aliases.
pub type ReaderType<'a> = Option<(&'a Schema, TypeId)>;

impl ReadPlan {
    /// Plans to read the writer's type `id` into `field`, which is named `path` in errors.
    pub fn new(
        writer: &Schema,
        id: TypeId,
        field: &Field,
        path: &str,
        reader: ReaderType<'_>,
    ) -> Result<Self, String> {
        use DataType::{
            Binary, Boolean, Date32, Decimal128, Float32, Float64, Int8, Int16, Int32, Int64, List, Map,
            Struct, Time32, Time64, Timestamp, Utf8View,
        };
        let item_plan = |id: TypeId, item: &Field| {
            let reader = reader.and_then(|(schema, id)| match schema.without_null(id) {
                Type::Array(item) | Type::Map(item) => Some((schema, *item)),
                _ => None,
            });
            Self::new(writer, id, item, path, reader).map(Box::new)
        };
        let factor = |digits: i8| 10_i128.pow(digits.unsigned_abs().into());
        Ok(match (&writer[id], field.data_type()) {
            (Type::Null, column) if field.is_nullable() || column.is_null() => ReadPlan::Null,
            (Type::Null, _) if path.is_empty() => return Err("it is null instead of a record".to_owned()),
            (Type::Null, _) => return Err(format!("it has null for column `{path}`, which is NOT NULL")),
            (Type::Union(branches), _) => {
                let plans = branches.iter().map(|branch| Self::new(writer, *branch, field, path, reader));
                let plans: Vec<_> = plans.collect();
                let values = || branches.iter().zip(&plans).filter(|(id, _)| writer[**id] != Type::Null);
                if let Some((_, Err(reason))) = values().next()
                    && values().all(|(_, plan)| plan.is_err())
                {
                    return Err(reason.clone());
                }
                ReadPlan::Union(plans)
            }
            (Type::Boolean, Boolean) => ReadPlan::Boolean,
            (
                Type::Int | Type::Long | Type::Date | Type::Time(_) | Type::Timestamp { .. },
                Int8 | Int16 | Int32 | Int64,
            )
            | (Type::Int | Type::Date, Date32) => ReadPlan::Integer(Rescale::NONE),
            (Type::Int | Type::Long, Time32(to) | Time64(to)) | (Type::Long, Timestamp(to, _)) => {
                ReadPlan::Integer(Rescale::between(writer.debezium_unit(id).unwrap_or(*to), *to))
            }
            (Type::Time(from), Time32(to) | Time64(to))
            | (Type::Timestamp { unit: from, .. }, Timestamp(to, _)) => {
                ReadPlan::Integer(Rescale::between(*from, *to))
            }
            (Type::Int | Type::Long, Float32 | Float64) => ReadPlan::IntegerAsFloat,
            (Type::Int | Type::Long, Decimal128(_, scale)) => {
                ReadPlan::IntegerAsDecimal { factor: factor(*scale) }
            }
            (Type::Float, Float32 | Float64) => ReadPlan::Float,
            (Type::Double, Float64) => ReadPlan::Double,
            (Type::String, Utf8View | Binary) => ReadPlan::Bytes { size: None },
            (Type::Bytes(size), Utf8View | Binary | DataType::FixedSizeBinary(_))
            | (Type::Bytes(size @ Some(DURATION_BYTES)), DataType::Interval(_))
            | (Type::Decimal { size, .. }, Binary) => ReadPlan::Bytes { size: *size },
            (Type::Decimal { size, scale: from, .. }, Decimal128(_, to)) if *from <= to.unsigned_abs() => {
                ReadPlan::Decimal { size: *size, factor: factor(to - *from as i8) }
            }
            (Type::Enum(symbols), Utf8View) => ReadPlan::Enum(symbols.clone()),
            (Type::Array(id), List(item)) => ReadPlan::Array(item_plan(*id, item)?),
            (Type::Map(id), map @ Map(..)) if *children(map)[0].data_type() == Utf8View => {
                ReadPlan::Map(item_plan(*id, &children(map)[1])?)
            }
            (Type::Record(written), Struct(fields)) => Self::record(writer, written, fields, path, reader)?,
            (written, column) => {
                let written = written.name();
                let column = type_text(column);
                return Err(format!(
                    "field `{path}` has the type `{written}`, which cannot be read as {column}"
                ));
            }
        })
    }

    fn record(
        writer: &Schema,
        written: &[RecordField],
        fields: &Fields,
        path: &str,
        reader: ReaderType<'_>,
    ) -> Result<Self, String> {
        let declared = reader_fields(reader);
        let mut plans: Vec<_> = written.iter().map(|field| FieldPlan::Skip(field.type_id)).collect();
        let mut defaults = Vec::new();
        let matches = positions(written, fields, reader).into_iter().zip(by_name(declared, fields));
        for (child, (field, (position, own))) in fields.iter().zip(matches).enumerate() {
            let path = field_path(path, field.name());
            let own = own.map(|own| &declared[own]);
            let reader = reader.zip(own).map(|((schema, _), own)| (schema, own.type_id));
            if let Some(position) = position {
                let plan = Self::new(writer, written[position].type_id, field, &path, reader)?;
                plans[position] = FieldPlan::Read { child, plan };
                continue;
            }
            let default = reader.zip(own.and_then(|own| own.default.as_ref()));
            let encoded = default.and_then(|((schema, id), value)| encode_default(schema, id, value, 0));
            defaults.push(match (reader, encoded) {
                (Some((schema, id)), Some(encoded)) => {
                    FieldDefault { child, plan: Self::new(schema, id, field, &path, None)?, encoded }
                }
                _ if field.is_nullable() => FieldDefault { child, plan: ReadPlan::Null, encoded: Vec::new() },
                _ => {
                    return Err(format!(
                        "there is no field `{path}`, whose column is NOT NULL and has no default"
                    ));
                }
            });
        }
        let written =
            plans.into_iter().zip(written).map(|(plan, field)| (plan.shortcut(writer, field.type_id), plan));
        Ok(ReadPlan::Record { written: written.collect(), defaults })
    }
}

/// Fails if the writer's record has none of `columns`. Its rows would be all NULL, so it describes something else.
pub fn check_overlap(writer: &Schema, columns: &Fields, reader: ReaderType<'_>) -> Result<(), String> {
    let Type::Record(written) = writer.without_null(writer.root) else { return Ok(()) };
    if columns.is_empty() || positions(written, columns, reader).iter().any(Option::is_some) {
        return Ok(());
    }
    Err(format!(
        "it has none of the table's columns, but {}",
        listed(written.iter().map(|field| &field.name))
    ))
}

/// Returns the position of each of `fields` among the `written` ones, by its name or else by an alias.
fn positions(written: &[RecordField], fields: &Fields, reader: ReaderType<'_>) -> Vec<Option<usize>> {
    let declared = reader_fields(reader);
    let mut positions = by_name(written, fields);
    for (index, own) in by_name(declared, fields).into_iter().enumerate() {
        let aliased =
            own.and_then(|own| written.iter().position(|field| declared[own].aliases.contains(&field.name)));
        if positions[index].is_none() && !positions.contains(&aliased) {
            positions[index] = aliased;
        }
    }
    positions
}

/// Returns the position of each of `fields` in an Avro record. Case is ignored if no name is equal.
pub fn by_name(record: &[RecordField], fields: &Fields) -> Vec<Option<usize>> {
    let names: Fields = record.iter().map(|field| Field::new(&field.name, DataType::Null, true)).collect();
    match_fields(&names, fields)
}

fn reader_fields(reader: ReaderType<'_>) -> &[RecordField] {
    match reader.map(|(schema, id)| schema.without_null(id)) {
        Some(Type::Record(fields)) => fields,
        _ => &[],
    }
}
