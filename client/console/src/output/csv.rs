//! Prints CSV with a header, quoted as in RFC 4180. NULL is an empty field, and an empty string is `""`.

use std::io::{self, Write};

use arrow::{array::RecordBatch, datatypes::SchemaRef};

use super::{Style, cell::Column};

pub struct Csv {
    schema: SchemaRef,
    style: Style,
    header_printed: bool,
}

impl Csv {
    pub fn new(schema: SchemaRef, style: Style) -> Self {
        Self { schema, style, header_printed: false }
    }

    pub fn write(&mut self, batch: &RecordBatch, out: &mut impl Write) -> io::Result<()> {
        let mut text = String::new();
        self.append_header(&mut text);
        let columns = Column::of_batch(batch, self.style.time_zone).map_err(io::Error::other)?;
        let nulls: Vec<_> = batch.columns().iter().map(|array| array.logical_nulls()).collect();
        let mut value = String::new();
        for row in 0..batch.num_rows() {
            for (position, (column, nulls)) in columns.iter().zip(&nulls).enumerate() {
                text.push_str(if position > 0 { "," } else { "" });
                if nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row)) {
                    value.clear();
                    column.append(row, "", &mut value);
                    append_field(&value, &mut text);
                }
            }
            text.push('\n');
        }
        out.write_all(text.as_bytes())
    }

    /// Prints the header if no batch has, so that an empty result has one too.
    pub fn finish(&mut self, out: &mut impl Write) -> io::Result<()> {
        let mut text = String::new();
        self.append_header(&mut text);
        out.write_all(text.as_bytes())
    }

    fn append_header(&mut self, text: &mut String) {
        if std::mem::replace(&mut self.header_printed, true) {
            return;
        }
        for (position, field) in self.schema.fields().iter().enumerate() {
            text.push_str(if position > 0 { "," } else { "" });
            append_field(field.name(), text);
        }
        text.push('\n');
    }
}

fn append_field(value: &str, text: &mut String) {
    if !value.is_empty() && !value.contains([',', '"', '\n', '\r']) {
        return text.push_str(value);
    }
    text.push('"');
    text.push_str(&value.replace('"', "\"\""));
    text.push('"');
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, Int32Array, NullArray, StringArray};

    use super::*;

    #[test]
    fn fields_are_quoted_where_they_must_be() {
        let names: ArrayRef =
            Arc::new(StringArray::from(vec![Some("a,b"), Some("say \"x\""), Some(""), None]));
        let numbers: ArrayRef = Arc::new(Int32Array::from(vec![Some(1), None, Some(3), Some(4)]));
        let batch = RecordBatch::try_from_iter([("name", names), ("a \"b\"", numbers)]).unwrap();
        let mut csv = Csv::new(batch.schema(), Style::default());
        let mut out = Vec::new();
        csv.write(&batch.slice(0, 2), &mut out).unwrap();
        csv.write(&batch.slice(2, 2), &mut out).unwrap();
        csv.finish(&mut out).unwrap();
        let expected = "name,\"a \"\"b\"\"\"\n\"a,b\",1\n\"say \"\"x\"\"\",\n\"\",3\n,4\n";
        assert_eq!(String::from_utf8(out).unwrap(), expected);
    }

    #[test]
    fn a_null_without_a_type_is_an_empty_field() {
        let nulls: ArrayRef = Arc::new(NullArray::new(1));
        let batch = RecordBatch::try_from_iter([("a", Arc::clone(&nulls)), ("b", nulls)]).unwrap();
        let mut out = Vec::new();
        Csv::new(batch.schema(), Style::default()).write(&batch, &mut out).unwrap();
        assert_eq!(String::from_utf8(out).unwrap(), "a,b\n,\n");
    }
}
