//! Writes rows into the files of their partitions, and describes those files as a manifest does.

use std::{collections::BTreeMap, sync::Arc};

use arrow::{
    array::{ArrayRef, AsArray, RecordBatch, new_null_array},
    compute::{is_null, nullif},
    datatypes::DataType,
    error::ArrowError,
};
use datafusion::common::ScalarValue;
use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    options::TableOptions,
};
use thalweg_files::data_files::{ColumnMetrics, DataFileWriter, FileSettings, WrittenFile};
use thalweg_formats::options::PARQUET_COMPRESSION_LEVEL;

use crate::{
    manifest::entry::{ContentFile, FileContent, Metrics},
    spec::{
        datum::Datum,
        metadata::Metadata,
        partition::{Partition, PartitionField},
        schema::{Field, Primitive, Schema},
        sql_types::stored_schema,
        transform::Transform,
    },
    table::Table,
};

/// Iceberg's properties, each with the option of the format `parquet` that it sets.
const PARQUET_PROPERTIES: [(&str, &str); 3] = [
    ("write.parquet.compression-codec", "parquet.compression"),
    ("write.parquet.row-group-size-bytes", "parquet.block.size"),
    ("write.parquet.page-size-bytes", "parquet.page.size"),
];

/// The same for the options of a sink, which override the properties.
const PARQUET_OPTIONS: [(&str, &str); 2] =
    [("compression-codec", "parquet.compression"), ("compression-level", PARQUET_COMPRESSION_LEVEL)];

/// Returns how files with these fields are written to a table.
pub fn file_settings(metadata: &Metadata, fields: &[Field]) -> Result<FileSettings> {
    let given = |(property, option): (&str, &str)| {
        Some((option.to_owned(), metadata.properties.get(property)?.clone()))
    };
    let options: BTreeMap<_, _> = PARQUET_PROPERTIES.into_iter().filter_map(given).collect();
    Ok(FileSettings { schema: stored_schema(fields)?, options })
}

/// Writes data files or equality delete files with the table's current partition spec.
pub struct PartitionedWriter {
    table: Table,
    writer: DataFileWriter,
    /// What all files have in common.
    template: ContentFile,
    /// The data directory as a path, and as the table spells its URL.
    root: (String, String),
    /// `None` for a void partition field.
    sources: Vec<Option<PartitionSource>>,
}

/// Where a partition field's values come from.
struct PartitionSource {
    /// The position of the column, and then of the field in each struct.
    positions: Vec<usize>,
    primitive: Primitive,
    transform: Transform,
}

impl PartitionedWriter {
    /// Opens a writer for batches that have the `fields`. For equality deletes, those are the key.
    pub fn new(
        env: &Environment,
        table: &Table,
        fields: &[Field],
        content: FileContent,
        target_file_bytes: u64,
        given: TableOptions<'_>,
    ) -> Result<Self> {
        let metadata = table.metadata();
        let spec = metadata.spec(metadata.default_spec_id)?;
        spec.writable_types()?;
        let columns = Schema { schema_id: 0, identifier_field_ids: Vec::new(), fields: fields.to_vec() };
        let sources = spec
            .spec
            .fields
            .iter()
            .map(|field| PartitionSource::of(table, field, &columns))
            .collect::<Result<_>>()?;
        let mut template = ContentFile { content, spec_id: spec.spec.spec_id, ..ContentFile::default() };
        if content == FileContent::EqualityDeletes {
            template.equality_ids = fields.iter().map(|field| field.id).collect();
        }
        let url = metadata.data_folder();
        let mut settings = file_settings(metadata, fields)?;
        for (name, option) in PARQUET_OPTIONS {
            settings.options.extend(given.text(name).map(|value| (option.to_owned(), value.to_owned())));
        }
        let location = table.storage.locate(&url)?;
        let root = (location.path.clone(), url);
        let prefix = if content == FileContent::Data { "part" } else { "deletes" };
        let folder_of = Box::new(move |values: &[ScalarValue]| Ok(spec.folder(&partition(values))));
        let writer =
            DataFileWriter::new(&env.runtime, location, prefix, settings, target_file_bytes, folder_of);
        Ok(Self { table: table.clone(), writer, template, root, sources })
    }

    /// Adds each row to the file of its partition.
    pub async fn write(&mut self, rows: &RecordBatch) -> Result<()> {
        if rows.num_rows() == 0 {
            return Ok(());
        }
        let values = |source: &Option<PartitionSource>| match source {
            Some(source) => source.values(rows).map_err(|error| Error::Rows(error.into())),
            None => Ok(new_null_array(&DataType::Int32, rows.num_rows())),
        };
        let partition = self.sources.iter().map(values).collect::<Result<Vec<_>>>()?;
        self.writer.write(rows, &partition).await
    }

    /// Closes the files, and returns those since the last call.
    pub async fn flush(&mut self) -> Result<Vec<ContentFile>> {
        let (written, (root_path, root_url)) = (self.writer.flush().await?, &self.root);
        let described = written.iter().map(|file| {
            let url = format!("{root_url}{}", &file.location.path[root_path.trim_end_matches('/').len()..]);
            describe(self.table.metadata(), file, url, self.template.clone())
        });
        Ok(described.collect())
    }

    /// Deletes the files since the last flush.
    pub async fn abort(self) {
        self.writer.abort().await;
    }
}

impl PartitionSource {
    fn of(table: &Table, field: &PartitionField, columns: &Schema) -> Result<Option<Self>> {
        if field.transform == Transform::Void {
            return Ok(None);
        }
        let found = columns
            .find(field.source_id)
            .and_then(|(positions, source)| Some((positions, source.primitive()?.clone())));
        let (positions, primitive) = found.ok_or_else(|| {
            Error::Unsupported(format!(
                "the column of the partition field `{}` of `{}` is not written; upserts need it in the PRIMARY KEY, \
                 because a key's old row must be in the same partition",
                field.name, table.name
            ))
        })?;
        Ok(Some(Self { positions, primitive, transform: field.transform.clone() }))
    }

    fn values(&self, rows: &RecordBatch) -> Result<ArrayRef, ArrowError> {
        let mut values = Arc::clone(rows.column(self.positions[0]));
        for position in &self.positions[1..] {
            values = nullif(values.as_struct().column(*position), &is_null(&values)?)?;
        }
        self.transform.apply(&values, &self.primitive)
    }
}

fn partition(values: &[ScalarValue]) -> Partition {
    values.iter().map(Datum::of_scalar).collect()
}

/// Completes `template` for the file at `url`.
pub fn describe(metadata: &Metadata, file: &WrittenFile, url: String, template: ContentFile) -> ContentFile {
    let mut metrics = Metrics::default();
    file.columns.iter().for_each(|column| add_metrics(&mut metrics, metadata, column));
    ContentFile {
        path: url,
        format: "PARQUET".to_owned(),
        partition: partition(&file.partition),
        rows: file.rows as i64,
        bytes: file.bytes as i64,
        metrics,
        split_offsets: file.row_group_offsets.clone(),
        ..template
    }
}

fn add_metrics(metrics: &mut Metrics, metadata: &Metadata, column: &ColumnMetrics) {
    let Some(id) = column.field_id else { return };
    let mode =
        metadata.property::<String>(&format!("write.metadata.metrics.column.{}", column.path.join(".")));
    let mode = mode.or_else(|| metadata.property("write.metadata.metrics.default")).unwrap_or_default();
    metrics.column_bytes.push((id, column.bytes as i64));
    let primitive =
        metadata.field(id).and_then(Field::primitive).filter(|_| mode != "none" && !column.is_repeated);
    let Some(primitive) = primitive else { return };
    metrics.values.push((id, column.values as i64));
    metrics.nulls.extend(column.nulls.map(|nulls| (id, nulls as i64)));
    if matches!(primitive, Primitive::Float | Primitive::Double) {
        if column.may_have_nan {
            return;
        }
        metrics.nans.push((id, 0));
    }
    // Java compares UUIDs as signed numbers, so it would misread their bounds.
    if mode != "counts" && *primitive != Primitive::Uuid {
        let bound =
            |value: &Option<ScalarValue>| Some((id, Datum::of_scalar(value.as_ref()?)?.to_bound(primitive)));
        metrics.lower_bounds.extend(bound(&column.min));
        metrics.upper_bounds.extend(bound(&column.max));
    }
}
