//! Tests the formats as people have them, on files in memory and on records.

mod avro;
mod csv;
mod csv_notation;
mod files;
mod inferred;
mod json;
mod written;
mod random;
mod avro_written;
mod orc;
mod orc_filtered;
mod pinned;
mod sequence_file;
mod hive_text;

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use arrow::{
    array::RecordBatch,
    datatypes::{DataType, Schema, SchemaRef},
    util::display::{ArrayFormatter, FormatOptions},
};
use datafusion::physical_plan::metrics::Count;
use futures::{TryStreamExt as _, executor::block_on};
use object_store::{ObjectStore, ObjectStoreExt as _, memory::InMemory, path::Path};
use thalweg_connector_core::options::TableOptions;
use thalweg_plan::sql_type::SqlType;

use crate::{
    FileFormat,
    csv::CsvDecoder,
    encode::encoder,
    infer::infer,
    json::JsonDecoder,
    legacy_rows, missing,
    schema::type_text,
    text::{self, TextRange},
};

struct Table {
    format: FileFormat,
    schema: SchemaRef,
    options: BTreeMap<String, String>,
}

fn table(format: FileFormat, columns: &str) -> Table {
    let row: SqlType = format!("ROW<{columns} >").parse().unwrap();
    let DataType::Struct(fields) = row.to_arrow() else { panic!("{row} is no struct") };
    Table { format, schema: Arc::new(Schema::new(fields)), options: BTreeMap::new() }
}

fn file(name: &str, content: &[u8]) -> TextRange {
    let (store, location, file_bytes) = (Arc::new(InMemory::new()), Path::from(name), content.len() as u64);
    block_on(store.put(&location, content.to_vec().into())).unwrap();
    TextRange { store, location, url: name.to_owned(), range: 0..file_bytes, file_bytes }
}

/// Returns each row with its values joined by `|`.
fn rows(batches: &[RecordBatch]) -> Vec<String> {
    let options = FormatOptions::new().with_null("NULL");
    let mut rows = Vec::new();
    for batch in batches {
        let columns: Vec<_> =
            batch.columns().iter().map(|column| ArrayFormatter::try_new(column, &options).unwrap()).collect();
        let values = |row| columns.iter().map(|column| column.value(row).to_string()).collect::<Vec<_>>();
        rows.extend((0..batch.num_rows()).map(|row| values(row).join("|")));
    }
    rows
}

impl Table {
    /// Sets an option of the table's format.
    fn with(mut self, option: &str, value: &str) -> Self {
        self.options.insert(format!("{}.{option}", self.format.name()), value.to_owned());
        self
    }

    fn options(&self) -> TableOptions<'_> {
        TableOptions(&self.options)
    }

    fn all_columns(&self) -> Vec<usize> {
        (0..self.schema.fields().len()).collect()
    }

    fn scan(&self, file: TextRange, wanted: &[usize]) -> Result<Vec<RecordBatch>, String> {
        let (options, schema) = (self.options(), &self.schema);
        let projected = Arc::new(schema.project(wanted).unwrap());
        let read = |file: TextRange, decoder: Box<dyn text::DecodeRecords>| {
            text::read(file, legacy_rows::keep(decoder, options, schema, &projected), Count::new())
        };
        let batches = match self.format {
            FileFormat::Csv => read(file, Box::new(CsvDecoder::of(options, schema, wanted).unwrap())),
            FileFormat::Json => read(file, Box::new(JsonDecoder::of(options, schema, wanted).unwrap())),
            FileFormat::Orc => {
                super::orc::read(file.clone().into(), file.range, Arc::clone(&projected), 1024)
            }
            FileFormat::SequenceFile => {
                super::sequence_file::read(file, Arc::clone(schema), Arc::clone(&projected), 1024)
            }
            FileFormat::HiveText => {
                let decoded = super::hive_text::read(file, options, schema, wanted, Default::default());
                Box::pin(decoded.unwrap().and_then(|decoded| std::future::ready(decoded.into_rows())))
            }
            _ => super::avro::read(
                file,
                Arc::clone(schema),
                Arc::clone(&projected),
                super::avro::Calendar::of(options),
                1024,
            ),
        };
        block_on(batches.try_collect()).map_err(|error| error.chain())
    }

    #[track_caller]
    fn batch(&self, content: impl AsRef<[u8]>) -> RecordBatch {
        let batches = self.scan(file("f", content.as_ref()), &self.all_columns()).unwrap();
        arrow::compute::concat_batches(&self.schema, &batches).unwrap()
    }

    #[track_caller]
    fn read(&self, content: impl AsRef<[u8]>) -> Vec<String> {
        rows(&[self.batch(content)])
    }

    /// Returns a file with the rows of these batches, or the error.
    fn write(&self, batches: &[RecordBatch]) -> Result<Vec<u8>, String> {
        let write = || {
            let (mut encoder, mut file) = (encoder(self.format, self.options(), &self.schema)?, Vec::new());
            for batch in batches {
                encoder.write(batch)?;
                file.extend(encoder.take());
            }
            file.extend(encoder.finish()?);
            Ok(file)
        };
        write().map_err(|error: thalweg_connector_core::Error| error.chain())
    }

    /// Returns a batch of the table from JSON objects.
    fn json(&self, objects: &str) -> RecordBatch {
        Table { format: FileFormat::Json, schema: Arc::clone(&self.schema), options: BTreeMap::new() }
            .batch(objects)
    }

    fn read_range(&self, content: &str, range: Range<u64>) -> Vec<String> {
        rows(&self.scan(TextRange { range, ..file("f", content.as_bytes()) }, &self.all_columns()).unwrap())
    }

    #[track_caller]
    fn refuses(&self, content: impl AsRef<[u8]>, words: &str) {
        let error = self.scan(file("f", content.as_ref()), &self.all_columns()).unwrap_err();
        assert!(error.contains(words), "{error}");
    }

    /// Returns the columns of which planning warns.
    fn missing(&self, contents: &[impl AsRef<[u8]>]) -> Vec<String> {
        let files = contents.iter().map(|content| file("f", content.as_ref())).collect();
        let found = block_on(missing::find(self.format, self.options(), files, &self.schema, &self.schema));
        found.unwrap_or_default().1
    }

    /// Returns the columns of these files, or the error.
    fn infer(&self, files: &[impl AsRef<[u8]>]) -> String {
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        for (number, content) in files.iter().enumerate() {
            block_on(store.put(&number.to_string().into(), content.as_ref().to_vec().into())).unwrap();
        }
        let files = block_on(store.list(None).try_collect()).unwrap();
        match block_on(infer(self.format, &store, "", files, self.options())) {
            Ok(schema) => {
                let columns = schema
                    .fields()
                    .iter()
                    .map(|field| format!("{} {}", field.name(), type_text(field.data_type())));
                columns.collect::<Vec<_>>().join(", ")
            }
            Err(error) => error.chain(),
        }
    }
}
