//! The parts of Avro's binary encoding that need a schema.

use serde_json::Value;

use super::{
    binary::{DecodeError, put_bytes, put_long, take, take_bytes, take_count, take_items, take_long},
    schema::{Schema, Type, TypeId},
};

/// Limits the stack that a value of a recursive type takes.
const DEPTH_MAX: usize = 256;
/// Limits the time that `arrow-avro` spends on a damaged count.
const EMPTY_ITEMS_MAX: u64 = 1_000_000;

/// Removes a `fixed` of this size, or else a `string` or `bytes`.
#[inline]
pub fn take_sized<'a>(input: &mut &'a [u8], size: Option<usize>) -> Result<&'a [u8], DecodeError> {
    match size {
        Some(size) => take(input, size),
        None => take_bytes(input),
    }
}

/// Removes the index of a union's branch or an enum's symbol, and returns that one of `choices`.
#[inline]
pub fn take_choice<'a, T>(input: &mut &[u8], choices: &'a [T]) -> Result<&'a T, String> {
    let index = take_long(input)?;
    let choice = usize::try_from(index).ok().and_then(|index| choices.get(index));
    choice.ok_or_else(|| format!("it has the index {index} for a union or enum of {}", choices.len()))
}

/// Removes a value that no column reads.
pub fn skip(input: &mut &[u8], schema: &Schema, id: TypeId, depth: usize) -> Result<(), String> {
    if depth > DEPTH_MAX {
        return Err(format!("it is nested more than {DEPTH_MAX} levels deep"));
    }
    let inner = |input: &mut &[u8], id: TypeId| skip(input, schema, id, depth + 1);
    match &schema[id] {
        Type::Null => {}
        Type::Boolean => _ = take(input, 1)?,
        Type::Float => _ = take(input, 4)?,
        Type::Double => _ = take(input, 8)?,
        Type::Int | Type::Long | Type::Date | Type::Time(_) | Type::Timestamp { .. } | Type::Enum(_) => {
            take_long(input)?;
        }
        Type::String => _ = take_bytes(input)?,
        Type::Bytes(size) | Type::Decimal { size, .. } => _ = take_sized(input, *size)?,
        Type::Array(item) => skip_array(input, |input| inner(input, *item))?,
        Type::Map(value) => take_items(input, |input| {
            take_bytes(input)?;
            inner(input, *value)
        })?,
        Type::Union(branches) => take_choice(input, branches).and_then(|branch| inner(input, *branch))?,
        Type::Record(fields) => fields.iter().try_for_each(|field| inner(input, field.type_id))?,
    }
    Ok(())
}

/// Unlike [`take_items`], accepts items that take no bytes, such as those of an `array<null>`.
fn skip_array(input: &mut &[u8], skip_item: impl Fn(&mut &[u8]) -> Result<(), String>) -> Result<(), String> {
    let mut empty_items = 0_u64;
    while let count @ 1.. = take_count(input)? {
        let before = input.len();
        skip_item(input)?;
        if input.len() == before {
            empty_items = empty_items.saturating_add(count);
        } else {
            (1..count).try_for_each(|_| skip_item(input))?;
        }
    }
    if empty_items > EMPTY_ITEMS_MAX {
        return Err(format!("it has an array of more than {EMPTY_ITEMS_MAX} items that take no bytes"));
    }
    Ok(())
}

/// Encodes a field's default. Returns `None` if the default is not of the field's type.
pub fn encode_default(schema: &Schema, id: TypeId, default: &Value, depth: usize) -> Option<Vec<u8>> {
    if depth > DEPTH_MAX {
        return None;
    }
    let inner = |id: TypeId, default: &Value| encode_default(schema, id, default, depth + 1);
    let mut output = Vec::new();
    match &schema[id] {
        Type::Null => default.as_null()?,
        Type::Boolean => output.push(default.as_bool()?.into()),
        Type::Float => output.extend((default.as_f64()? as f32).to_le_bytes()),
        Type::Double => output.extend(default.as_f64()?.to_le_bytes()),
        Type::Int | Type::Long | Type::Date | Type::Time(_) | Type::Timestamp { .. } => {
            put_long(&mut output, default.as_i64()?);
        }
        Type::String => put_bytes(&mut output, default.as_str()?.as_bytes()),
        Type::Bytes(size) | Type::Decimal { size, .. } => {
            let bytes = default.as_str()?.chars().map(|code| u8::try_from(code).ok());
            let bytes: Vec<u8> = bytes.collect::<Option<_>>()?;
            match size {
                None => put_bytes(&mut output, &bytes),
                Some(size) => return (bytes.len() == *size).then_some(bytes),
            }
        }
        Type::Enum(symbols) => put_long(&mut output, symbols.iter().position(|name| default == name)? as i64),
        Type::Array(item) => {
            for value in default.as_array()? {
                put_long(&mut output, 1);
                output.extend(inner(*item, value)?);
            }
            output.push(0);
        }
        Type::Map(item) => {
            for (key, value) in default.as_object()? {
                put_long(&mut output, 1);
                put_bytes(&mut output, key.as_bytes());
                output.extend(inner(*item, value)?);
            }
            output.push(0);
        }
        Type::Union(branches) => {
            let encoded = |(index, branch): (i64, &TypeId)| Some((index, inner(*branch, default)?));
            let (index, value) = (0..).zip(branches).find_map(encoded)?;
            put_long(&mut output, index);
            output.extend(value);
        }
        Type::Record(fields) => {
            let given = default.as_object()?;
            for field in fields {
                output.extend(inner(field.type_id, given.get(&field.name).or(field.default.as_ref())?)?);
            }
        }
    }
    Some(output)
}
