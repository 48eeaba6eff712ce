//! Prints a table in GitHub's Markdown. Values are never truncated, and are escaped so that they render as
//! they are.

use std::io::{self, Write};

use arrow::{array::RecordBatch, datatypes::SchemaRef};

use super::{Style, cell::Column};

/// Emphasis tells NULL from the string `NULL`, and no escaped value has any.
const NULL: &str = "*NULL*";

pub struct Markdown {
    schema: SchemaRef,
    style: Style,
    header_printed: bool,
}

impl Markdown {
    pub fn new(schema: SchemaRef, style: Style) -> Self {
        Self { schema, style, header_printed: false }
    }

    /// Prints the header, unless it has been printed.
    pub fn begin(&mut self, out: &mut impl Write) -> io::Result<()> {
        if std::mem::replace(&mut self.header_printed, true) {
            return Ok(());
        }
        let fields = self.schema.fields().iter();
        print_row(fields.clone().map(|field| escaped(field.name())), out)?;
        print_row(fields.map(|field| if field.data_type().is_numeric() { "---:" } else { "---" }), out)
    }

    pub fn write(&mut self, batch: &RecordBatch, out: &mut impl Write) -> io::Result<()> {
        self.begin(out)?;
        let columns = Column::of_batch(batch, self.style.time_zone).map_err(io::Error::other)?;
        let nulls: Vec<_> = batch.columns().iter().map(|array| array.logical_nulls()).collect();
        let null = if self.style.null.is_empty() { "" } else { NULL };
        for row in 0..batch.num_rows() {
            let cells = columns.iter().zip(&nulls).map(|(column, nulls)| {
                if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
                    return null.to_owned();
                }
                let mut value = String::new();
                column.append(row, "NULL", &mut value);
                escaped(&value)
            });
            print_row(cells, out)?;
        }
        Ok(())
    }

    /// Ends the table with an empty line, without which the next result would continue it.
    pub fn finish(&mut self, out: &mut impl Write) -> io::Result<()> {
        self.begin(out)?;
        writeln!(out)
    }
}

fn print_row(cells: impl Iterator<Item = impl AsRef<str>>, out: &mut impl Write) -> io::Result<()> {
    for cell in cells {
        write!(out, "| {} ", cell.as_ref())?;
    }
    writeln!(out, "|")
}

fn escaped(value: &str) -> String {
    let mut text = String::with_capacity(value.len());
    let (mut characters, mut previous) = (value.chars().peekable(), ' ');
    while let Some(character) = characters.next() {
        let next = characters.peek().copied().unwrap_or(' ');
        match character {
            '\r' if next == '\n' => {}
            '\r' | '\n' => text.push_str("<br>"),
            // Within a word it starts no emphasis, and column names stay readable.
            '_' if previous.is_alphanumeric() && next.is_alphanumeric() => text.push('_'),
            '\\' | '|' | '*' | '_' | '`' | '~' | '[' | '<' | '&' | '$' => text.extend(['\\', character]),
            control if control.is_control() => text.push(' '),
            plain => text.push(plain),
        }
        previous = character;
    }
    text
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, Int32Array, StringArray};

    use super::*;

    #[test]
    fn values_cannot_break_the_table_or_become_markup() {
        let ids: ArrayRef = Arc::new(Int32Array::from(vec![Some(1), None, Some(3)]));
        let notes: ArrayRef = Arc::new(StringArray::from(vec!["a|b\\", "*NULL*\r\n<b>", "_x_"]));
        let batch = RecordBatch::try_from_iter([("order_id", ids), ("note", notes)]).unwrap();
        let (mut table, mut out) = (Markdown::new(batch.schema(), Style::default()), Vec::new());
        table.write(&batch.slice(0, 1), &mut out).unwrap();
        table.write(&batch.slice(1, 2), &mut out).unwrap();
        table.finish(&mut out).unwrap();
        let expected = r"| order_id | note |
| ---: | --- |
| 1 | a\|b\\ |
| *NULL* | \*NULL\*<br>\<b> |
| 3 | \_x\_ |

";
        assert_eq!(String::from_utf8(out).unwrap(), expected);
    }
}
