//! The requests to the JVM and its responses: lists of parts, which are texts or the buffers of arrays.
//!
//! An array is its length, its validity bits or nothing, its buffers as Arrow has them, and then its children.
//! Strings have offsets instead of views. The JVM thus needs no Arrow library.

use std::{fmt::Display, str::FromStr, sync::Arc, vec};

use arrow::{
    array::{Array, ArrayData, ArrayRef, MutableArrayData, RecordBatch, layout, make_array},
    buffer::Buffer,
    compute::{CastOptions, cast_with_options},
    datatypes::{DataType, FieldRef},
};
use thalweg_plan::sql_type::SqlType;

use crate::{ipc::without_views, runtime::Error};

/// A request that is being written.
pub struct Request(pub Vec<Buffer>);

impl Request {
    pub fn new(command: &str) -> Self {
        Self(vec![Buffer::from(command.as_bytes())])
    }

    pub fn text(&mut self, text: impl Display) -> &mut Self {
        self.0.push(Buffer::from_vec(text.to_string().into_bytes()));
        self
    }

    pub fn texts(&mut self, texts: impl ExactSizeIterator<Item = impl Display>) -> &mut Self {
        self.text(texts.len());
        texts.fold(self, |request, text| request.text(text))
    }

    /// Adds the type's text in SQL, the names of its children, and then their types.
    pub fn data_type(&mut self, data_type: &DataType) -> Result<&mut Self, Error> {
        let children = children(&sent_type(data_type)?);
        self.text(SqlType::from_arrow(data_type).map_err(Error::invalid)?);
        self.texts(children.iter().map(|child| child.name()));
        children.iter().try_fold(self, |request, child| request.data_type(child.data_type()))
    }

    pub fn array(&mut self, array: &dyn Array) -> Result<&mut Self, Error> {
        let data = cast(array, &sent_type(array.data_type())?)?.to_data();
        // The copy starts at offset 0 at every depth, and has only the elements of a slice.
        let mut copy = MutableArrayData::new(vec![&data], false, data.len());
        copy.try_extend(0, 0, data.len())?;
        self.data(&copy.freeze());
        Ok(self)
    }

    /// Adds the rows as an array of structs.
    pub fn rows(&mut self, rows: &RecordBatch) -> Result<&mut Self, Error> {
        self.text(rows.num_rows()).text("");
        rows.columns().iter().try_fold(self, |request, column| request.array(column.as_ref()))
    }

    fn data(&mut self, data: &ArrayData) {
        self.text(data.len());
        self.0.push(data.nulls().map(|nulls| nulls.inner().sliced()).unwrap_or_default());
        self.0.extend_from_slice(data.buffers());
        data.child_data().iter().for_each(|child| self.data(child));
    }
}

/// A response that is being read.
pub struct Response(pub vec::IntoIter<Buffer>);

impl Response {
    pub fn parse<T: FromStr>(&mut self) -> Result<T, Error> {
        String::from_utf8_lossy(&self.part()?).parse().map_err(|_| malformed())
    }

    pub fn texts(&mut self) -> Result<Vec<String>, Error> {
        (0..self.parse::<usize>()?).map(|_| self.parse()).collect()
    }

    pub fn array(&mut self, data_type: &DataType) -> Result<ArrayRef, Error> {
        let data = self.data(&sent_type(data_type)?)?;
        cast(make_array(data).as_ref(), data_type)
    }

    fn data(&mut self, data_type: &DataType) -> Result<ArrayData, Error> {
        let (length, validity) = (self.parse()?, Some(self.part()?).filter(|bits| !bits.is_empty()));
        let buffers = layout(data_type).buffers.iter().map(|_| self.part()).collect::<Result<_, _>>()?;
        let children =
            children(data_type).iter().map(|child| self.data(child.data_type())).collect::<Result<_, _>>()?;
        let data = ArrayData::try_new(data_type.clone(), length, validity, 0, buffers, children);
        data.map_err(|error| Error::invalid(format!("it returned a value that is not valid: {error}")))
    }

    fn part(&mut self) -> Result<Buffer, Error> {
        self.0.next().ok_or_else(malformed)
    }
}

fn malformed() -> Error {
    Error::thrown("its process gave no valid answer", None)
}

fn cast(array: &dyn Array, to: &DataType) -> Result<ArrayRef, Error> {
    Ok(cast_with_options(array, to, &CastOptions { safe: false, ..CastOptions::default() })?)
}

/// Returns the one Arrow type in which the JVM has the values of a SQL type.
fn sent_type(data_type: &DataType) -> Result<DataType, Error> {
    Ok(without_views(&SqlType::from_arrow(data_type).map_err(Error::invalid)?.to_arrow()))
}

fn children(data_type: &DataType) -> Vec<FieldRef> {
    match data_type {
        DataType::List(child) | DataType::Map(child, _) => vec![Arc::clone(child)],
        DataType::Struct(fields) => fields.to_vec(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{MapBuilder, StringViewBuilder};

    use super::*;

    #[test]
    fn a_slice_of_a_nested_array_is_sent_without_the_other_rows() {
        let mut maps = MapBuilder::new(None, StringViewBuilder::new(), StringViewBuilder::new());
        for row in 0..1_000 {
            maps.keys().append_value(format!("the key of row {row}"));
            maps.values().append_option((row % 2 == 0).then_some("value"));
            maps.append(row % 3 != 0).unwrap();
        }
        let slice = maps.finish().slice(501, 4);
        let mut request = Request(Vec::new());
        request.array(&slice).unwrap();
        assert!(request.0.iter().map(|part| part.len()).sum::<usize>() < 200);
        let received = Response(request.0.into_iter()).array(slice.data_type()).unwrap();
        assert_eq!(received.to_data(), slice.to_data());
    }
}
