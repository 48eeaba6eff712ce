//! Reads Avro values straight into columns, for files and for records with or without a schema registry.

use super::{
    binary::{take_array, take_items, take_long},
    column::ColumnBuilder,
    datum::{skip, take_choice, take_sized},
    rescale::Rescale,
    schema::{Schema, Type, TypeId},
    shortcut::{Shortcut, ShortcutAction},
};
use crate::schema::type_text;

/// How to read one value into a column.
#[derive(Debug)]
pub enum ReadPlan {
    Null,
    Boolean,
    Integer(Rescale),
    IntegerAsFloat,
    IntegerAsDecimal {
        factor: i128,
    },
    Float,
    Double,
    Bytes {
        size: Option<usize>,
    },
    Decimal {
        size: Option<usize>,
        factor: i128,
    },
    Enum(Vec<String>),
    Array(Box<ReadPlan>),
    Map(Box<ReadPlan>),
    /// A branch that does not fit the column is an error only in the records that use it.
    Union(Vec<Result<ReadPlan, String>>),
    Record {
        written: Vec<(Shortcut, FieldPlan)>,
        defaults: Vec<FieldDefault>,
    },
}

/// What becomes of one of the writer's fields.
#[derive(Debug)]
pub enum FieldPlan {
    Skip(TypeId),
    Read { child: usize, plan: ReadPlan },
}

/// Fills a field that the writer lacks, by reading its encoded default.
#[derive(Debug)]
pub struct FieldDefault {
    pub(super) child: usize,
    pub(super) plan: ReadPlan,
    pub(super) encoded: Vec<u8>,
}

impl FieldPlan {
    /// Returns the shortcut for a field of the writer's type `id`.
    pub(super) fn shortcut(&self, writer: &Schema, id: TypeId) -> Shortcut {
        let branch = match &writer[id] {
            Type::Union(branches) => match branches[..] {
                [null, _] if writer[null] == Type::Null => Some(1),
                [_, null] if writer[null] == Type::Null => Some(0),
                _ => return Shortcut::NONE,
            },
            _ => None,
        };
        let Self::Read { child, plan } = self else {
            let action = match writer.without_null(id) {
                Type::Boolean => ShortcutAction::SkipFixed(1),
                Type::Float => ShortcutAction::SkipFixed(4),
                Type::Double => ShortcutAction::SkipFixed(8),
                Type::Int
                | Type::Long
                | Type::Date
                | Type::Time(_)
                | Type::Timestamp { .. }
                | Type::Enum(_) => ShortcutAction::SkipLong,
                Type::String => ShortcutAction::SkipBytes,
                Type::Bytes(size) | Type::Decimal { size, .. } => {
                    size.map_or(ShortcutAction::SkipBytes, ShortcutAction::SkipFixed)
                }
                _ => ShortcutAction::None,
            };
            return Shortcut::new(branch, action, None);
        };
        let plan = match (plan, branch) {
            (ReadPlan::Union(plans), Some(branch)) => match (&plans[branch], &plans[1 - branch]) {
                (Ok(value), Ok(_)) => value,
                _ => return Shortcut::NONE,
            },
            _ => plan,
        };
        let action = match plan {
            ReadPlan::Integer(Rescale::NONE) => ShortcutAction::Long,
            ReadPlan::Double => ShortcutAction::Double,
            ReadPlan::Bytes { size: None } => ShortcutAction::Bytes,
            ReadPlan::Decimal { size, factor: 1 } => ShortcutAction::Decimal(*size),
            _ => ShortcutAction::None,
        };
        Shortcut::new(branch, action, Some(*child))
    }
}

impl ReadPlan {
    /// Removes one value from `input` and appends it to `column`.
    pub fn read(
        &self,
        input: &mut &[u8],
        column: &mut ColumnBuilder,
        schemas: SchemaPair<'_>,
    ) -> Result<(), String> {
        let overflow = |column: &ColumnBuilder| {
            format!(
                "its value for column `{}` does not fit {}",
                column.path,
                type_text(column.field.data_type())
            )
        };
        match self {
            ReadPlan::Null => {
                column.push_null();
                return Ok(());
            }
            ReadPlan::Union(branches) => {
                return take_choice(input, branches)?
                    .as_ref()
                    .map_err(String::clone)?
                    .read(input, column, schemas);
            }
            ReadPlan::Boolean => column.integers.push(take_array::<1>(input)?[0].into()),
            ReadPlan::Integer(rescale) => {
                let value = rescale.apply(take_long(input)?).ok_or_else(|| overflow(column))?;
                column.integers.push(value);
            }
            ReadPlan::IntegerAsFloat => column.floats.push(take_long(input)? as f64),
            ReadPlan::IntegerAsDecimal { factor } => {
                let value =
                    i128::from(take_long(input)?).checked_mul(*factor).ok_or_else(|| overflow(column))?;
                column.decimals.push(value);
            }
            ReadPlan::Float => column.floats.push(f32::from_le_bytes(take_array(input)?).into()),
            ReadPlan::Double => column.floats.push(f64::from_le_bytes(take_array(input)?)),
            ReadPlan::Bytes { size } => column.push_bytes(take_sized(input, *size)?)?,
            ReadPlan::Decimal { size, factor } => {
                let value = unscaled(take_sized(input, *size)?).and_then(|value| value.checked_mul(*factor));
                let value = value.ok_or_else(|| overflow(column))?;
                column.decimals.push(value);
            }
            ReadPlan::Enum(symbols) => column.push_bytes(take_choice(input, symbols)?.as_bytes())?,
            ReadPlan::Array(item) => {
                take_items(input, |input| item.read(input, &mut column.children[0], schemas))?;
                column.end_items()?;
            }
            ReadPlan::Map(value) => {
                take_items(input, |input| {
                    ReadPlan::Bytes { size: None }.read(input, &mut column.children[0], schemas)?;
                    value.read(input, &mut column.children[1], schemas)
                })?;
                column.end_items()?;
            }
            ReadPlan::Record { written, defaults } => {
                read_fields(written, input, &mut column.children, schemas)?;
                for FieldDefault { child, plan, encoded } in defaults {
                    let schemas = SchemaPair { writer: schemas.reader, ..schemas };
                    plan.read(&mut &encoded[..], &mut column.children[*child], schemas)?;
                }
            }
        }
        column.nulls.append_non_null();
        Ok(())
    }
}

#[inline(never)]
fn read_fields(
    fields: &[(Shortcut, FieldPlan)],
    input: &mut &[u8],
    columns: &mut [ColumnBuilder],
    schemas: SchemaPair<'_>,
) -> Result<(), String> {
    // Unlike `input`, a local stays in registers.
    let mut rest = *input;
    for (shortcut, field) in fields {
        if let Some(after) = shortcut.read(rest, columns) {
            rest = after;
            continue;
        }
        *input = rest;
        match field {
            FieldPlan::Skip(id) => skip(input, schemas.writer, *id, 0)?,
            FieldPlan::Read { child, plan } => plan.read(input, &mut columns[*child], schemas)?,
        }
        rest = *input;
    }
    *input = rest;
    Ok(())
}

/// The schemas to which a plan refers for the fields that it skips.
#[derive(Clone, Copy)]
pub struct SchemaPair<'a> {
    pub writer: &'a Schema,
    /// The schema in which defaults are encoded.
    pub reader: &'a Schema,
}

/// Reads a big-endian number in two's complement. Returns `None` if it needs more than 128 bits.
fn unscaled(bytes: &[u8]) -> Option<i128> {
    let sign = if bytes.first().is_some_and(|first| *first >= 0x80) { -1 } else { 0 };
    bytes.iter().try_fold(sign, |value: i128, byte| {
        let shifted = value << 8;
        (shifted >> 8 == value).then_some(shifted | i128::from(*byte))
    })
}
