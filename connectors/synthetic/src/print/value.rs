//! Formats values as Flink prints them: `[1, 2]` for an array, `{a=1}` for a map, and `+I[1, a]` for a row.

use arrow::{
    array::{Array, AsArray as _},
    datatypes::DataType,
    error::ArrowError,
    util::display::{ArrayFormatter, DurationFormat, FormatOptions},
};

const FORMAT: FormatOptions<'static> = FormatOptions::new()
    .with_null("null")
    .with_timestamp_format(Some("%Y-%m-%dT%H:%M:%S%.f"))
    .with_timestamp_tz_format(Some("%Y-%m-%dT%H:%M:%S%.fZ"))
    .with_duration_format(DurationFormat::ISO8601);

/// Formats the values of one column.
pub struct Formatter<'a> {
    column: &'a dyn Array,
    /// Formats NULL and the values that are not nested.
    plain: ArrayFormatter<'a>,
    children: Vec<Formatter<'a>>,
}

impl<'a> Formatter<'a> {
    /// Creates the formatter of a column.
    pub fn new(column: &'a dyn Array) -> Result<Self, ArrowError> {
        let children = match column.data_type() {
            DataType::List(_) => std::slice::from_ref(column.as_list::<i32>().values()),
            DataType::Map(..) => column.as_map().entries().columns(),
            DataType::Struct(_) => column.as_struct().columns(),
            _ => &[],
        };
        let children = children.iter().map(|child| Self::new(child.as_ref())).collect::<Result<_, _>>()?;
        Ok(Self { column, plain: ArrayFormatter::try_new(column, &FORMAT)?, children })
    }

    /// Appends the value at `row`.
    pub fn write(&self, row: usize, text: &mut String) -> Result<(), ArrowError> {
        let range = |offsets: &[i32]| offsets[row] as usize..offsets[row + 1] as usize;
        let (open, elements, between_children, close) = match self.column.data_type() {
            _ if self.children.is_empty() || self.column.is_null(row) => {
                return self.plain.value(row).write(text);
            }
            DataType::List(_) => ("[", range(self.column.as_list::<i32>().offsets()), "", ']'),
            DataType::Map(..) => ("{", range(self.column.as_map().offsets()), "=", '}'),
            _ => ("+I[", row..row + 1, ", ", ']'),
        };
        text.push_str(open);
        for element in elements.clone() {
            let mut separator = if element == elements.start { "" } else { ", " };
            for child in &self.children {
                text.push_str(std::mem::replace(&mut separator, between_children));
                child.write(element, text)?;
            }
        }
        text.push(close);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::{
        array::{ArrayRef, ListArray, MapArray, StructArray},
        datatypes::Int32Type,
    };

    use super::*;

    #[test]
    fn nested_values_look_like_flinks() {
        let lists = ListArray::from_iter_primitive::<Int32Type, _, _>([Some([Some(1), None]), None]);
        let maps = MapArray::new_from_strings(["a", "b"].into_iter(), &lists, &[0, 2, 2]).unwrap();
        let fields: Vec<(&str, ArrayRef)> = vec![("m", Arc::new(maps)), ("l", Arc::new(lists))];
        let (rows, mut text) = (StructArray::try_from(fields).unwrap(), String::new());
        let formatter = Formatter::new(&rows).unwrap();
        (0..2).for_each(|row| formatter.write(row, &mut text).unwrap());
        assert_eq!(text, "+I[{a=[1, null], b=null}, [1, null]]+I[{}, null]");
    }
}
