//! The rows of position delete files, for both reading and writing.

use arrow::{
    array::{AsArray, RecordBatch},
    datatypes::{DataType, Int64Type},
};
use foldhash::HashMap;
use roaring::RoaringTreemap;
use thalweg_connector_core::error::{Error, Result};
use thalweg_formats::schema::cast;

use crate::{
    manifest::entry::{DELETE_PATH_ID, DELETE_POSITION_ID},
    spec::schema::{Field, Primitive, Type},
};

/// Returns the columns of a position delete file.
pub fn fields() -> [Field; 2] {
    [
        Field::new(DELETE_PATH_ID, "file_path", true, Type::Primitive(Primitive::String)),
        Field::new(DELETE_POSITION_ID, "pos", true, Type::Primitive(Primitive::Long)),
    ]
}

/// The deleted positions of each data file.
#[derive(Default)]
pub struct PositionsByFile(pub HashMap<String, RoaringTreemap>);

impl PositionsByFile {
    /// Adds a batch whose columns are a file and a position.
    pub fn add(&mut self, deleted: &RecordBatch) -> Result<()> {
        let paths =
            cast(deleted.column(0), &DataType::Utf8View).map_err(|error| Error::Rows(error.into()))?;
        let positions = deleted.column(1).as_primitive::<Int64Type>().values();
        for (path, position) in paths.as_string_view().iter().zip(positions) {
            let path = path.ok_or_else(|| Error::Invalid("a position delete names no file".to_owned()))?;
            match self.0.get_mut(path) {
                Some(known) => _ = known.insert(*position as u64),
                None => _ = self.0.insert(path.to_owned(), RoaringTreemap::from([*position as u64])),
            }
        }
        Ok(())
    }
}
