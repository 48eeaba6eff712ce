//! Scans lists of files, as the table formats do.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use arrow::{
    array::{ArrayRef, AsArray as _, RecordBatch},
    buffer::BooleanBuffer,
    datatypes::{DataType, FieldRef, Schema, SchemaRef},
};
use async_trait::async_trait;
use datafusion::{
    execution::{SendableRecordBatchStream, TaskContext},
    logical_expr::{Expr, col, lit},
    physical_plan::{collect, displayable, metrics::Count},
    prelude::{SessionConfig, SessionContext},
};
use futures::TryStreamExt as _;
use thalweg_connector_core::{
    ConnectorsConfig, Environment, error::Result, options::TableOptions, source::OpenScan, storage::Location,
};
use thalweg_formats::{FileFormat, encode::encoder, json::JsonDecoder, schema, text::DecodeRecords as _};
use thalweg_graph::source::Split;
use thalweg_plan::{
    exec::{Condition, ConnectorReader, ConnectorScan, ConnectorSourceExec, OpenSource},
    locality::BatchJob,
    sql_type::{self, SqlType},
};

use super::harness::{Fixture, fixture, rows};
use crate::{
    data_files::{FileSettings, ParquetFile, WrittenFile},
    file_list::{self, *},
};

fn schema_of(columns: &str) -> SchemaRef {
    let DataType::Struct(fields) = format!("ROW<{columns} >").parse::<SqlType>().unwrap().to_arrow() else {
        panic!()
    };
    Arc::new(Schema::new(fields))
}

pub fn json(columns: &str, objects: &str) -> RecordBatch {
    let (schema, options) = (schema_of(columns), BTreeMap::new());
    let all: Vec<_> = (0..schema.fields().len()).collect();
    let lines = objects.replace("} {\"", "}\n{\"");
    JsonDecoder::of(TableOptions(&options), &schema, &all).unwrap().decode(lines.as_bytes()).unwrap()
}

/// Numbers the fields from 1, depth first.
fn with_ids(field: &FieldRef, next: &mut i32) -> FieldRef {
    *next += 1;
    let id = HashMap::from([("PARQUET:field_id".to_owned(), next.to_string())]);
    let children = schema::children(field.data_type()).iter().map(|child| with_ids(child, next)).collect();
    Arc::new(
        field
            .as_ref()
            .clone()
            .with_data_type(schema::with_children(field.data_type(), children))
            .with_metadata(id),
    )
}

pub async fn write(t: &Fixture, name: &str, batch: &RecordBatch, options: &[(&str, &str)]) -> WrittenFile {
    let mut next = 0;
    let fields: Vec<_> = batch.schema().fields().iter().map(|field| with_ids(field, &mut next)).collect();
    let options = options.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    let location = Location { path: format!("{}/{name}", t.location().path), ..t.location() };
    let mut file =
        ParquetFile::new(location, &FileSettings { schema: Arc::new(Schema::new(fields)), options }).unwrap();
    file.write(batch).await.unwrap();
    file.close().await.unwrap()
}

fn layout(format: FileFormat, constants: &[&str]) -> Arc<FileLayout> {
    let constants = constants.iter().map(|name| name.to_string()).collect();
    Arc::new(FileLayout { format, options: BTreeMap::new(), constants })
}

fn listed(file: &WrittenFile, constants: &[&str]) -> DataFile {
    DataFile::new(file.location.url(), file.bytes, &layout(FileFormat::Parquet, constants))
}

fn field(name: &str, id: i32, children: Vec<MappedField>) -> MappedField {
    MappedField { name: name.to_owned(), id: Some(id), children, ..MappedField::default() }
}

fn columns(columns: &str, mapping: ColumnMapping) -> ScanColumns {
    ScanColumns { columns: sql_type::columns(&schema_of(columns)).unwrap(), mapping, position: None }
}

/// Deletes the positions that a file's descriptor lists, and the rows whose first column is `gone`.
#[derive(Clone)]
struct Source(Environment);

#[async_trait]
impl LoadDeletes for Source {
    async fn load(&self, file: &DataFile) -> Result<Deletes> {
        let positions =
            file.deletes.as_ref().unwrap().split_whitespace().map(|text| text.parse::<u64>().unwrap());
        Ok(Deletes { positions: Arc::new(positions.collect()), filters: vec![Arc::new(self.clone())] })
    }
}

impl RowFilter for Source {
    fn columns(&self) -> &[usize] {
        &[0]
    }

    fn keep(&self, columns: &[ArrayRef]) -> Result<BooleanBuffer> {
        Ok(columns[0].as_string_view().iter().map(|value| value != Some("gone")).collect())
    }
}

impl OpenSource for Source {
    fn open(
        &self,
        scan: &ConnectorScan,
        splits: &[Split],
        schema: SchemaRef,
        context: Arc<TaskContext>,
        skipped: Count,
    ) -> datafusion::error::Result<SendableRecordBatchStream> {
        let request = OpenScan { scan, splits, schema, context: &context, skipped };
        Ok(file_list::open_scan(&self.0, request, Some(Arc::new(self.clone())))?)
    }
}

/// Returns the plan and the sorted rows.
async fn scan(
    columns: &ScanColumns,
    projection: &[usize],
    filters: &[Expr],
    files: &[DataFile],
) -> (String, Vec<String>) {
    let env = Environment::new(ConnectorsConfig::default()).unwrap();
    let config =
        SessionConfig::new().with_extension(Arc::new(ConnectorReader(Arc::new(Source(env.clone())))));
    let context = SessionContext::new_with_config_rt(config, Arc::clone(&env.runtime));
    let (table, projection) = (&fixture(&[], &[], &[]).table, projection.to_vec());
    let (file_systems, columns) = (env.file_systems.as_ref(), columns.clone());
    let scan = FileScan { file_systems, table, columns, projection: Some(&projection), filters, limit: None };
    let plan = scan.plan(&context.state(), files.to_vec()).await.unwrap();
    let text = displayable(plan.as_ref()).indent(false).to_string();
    let mut rows = rows(collect(plan, context.task_ctx()).await).unwrap();
    rows.sort();
    (text, rows)
}

#[tokio::test]
async fn fields_are_found_by_id_at_every_depth() {
    let t = fixture(&[], &[], &[]);
    let stored = "a STRING, b STRING, n INT, l ARRAY<ROW<x INT, y INT> >, m MAP<STRING, ROW<v FLOAT> >";
    let batch =
        json(stored, r#"{"a": "1", "b": "2", "n": 3, "l": [{"x": 4, "y": 5}], "m": {"k": {"v": 0.5}}}"#);
    let file = listed(&write(&t, "f", &batch, &[]).await, &[]);
    // `a` and `b` have swapped names, and `n` and `x` were dropped and added again.
    let element = field("", 5, vec![field("x", 20, vec![]), field("z", 7, vec![])]);
    let entry = vec![field("", 9, vec![]), field("", 10, vec![field("w", 11, vec![])])];
    let mapping = vec![
        field("a", 2, vec![]),
        field("b", 1, vec![]),
        field("n", 21, vec![]),
        field("list", 4, vec![element]),
        field("m", 8, entry),
    ];
    let table = "a STRING, b STRING, n INT, list ARRAY<ROW<x INT, z BIGINT> >, m MAP<STRING, ROW<w DOUBLE> >";
    let columns = columns(table, ColumnMapping::ByField(mapping));
    for (deletes, node) in [(None, "DataSourceExec"), (Some(String::new()), "ConnectorSourceExec")] {
        let (plan, rows) =
            scan(&columns, &[0, 1, 2, 3, 4], &[], &[DataFile { deletes, ..file.clone() }]).await;
        assert_eq!(rows, ["2|1||[{x: , z: 5}]|{k: {w: 0.5}}"]);
        assert!(plan.starts_with(node), "{plan}");
    }
}

#[tokio::test]
async fn a_default_applies_only_to_files_that_lack_the_column() {
    let t = fixture(&[], &[], &[]);
    let old = write(&t, "old", &json("s STRING", r#"{"s": "old"}"#), &[]).await;
    let new = write(&t, "new", &json("s STRING, d DATE", r#"{"s": "new"}"#), &[]).await;
    let added = MappedField { default: Some("2024-01-02".to_owned()), ..field("d", 2, vec![]) };
    let columns = columns("s STRING, d DATE", ColumnMapping::ByField(vec![field("s", 1, vec![]), added]));
    let (_, rows) = scan(&columns, &[0, 1], &[], &[listed(&old, &[]), listed(&new, &[])]).await;
    assert_eq!(rows, ["new|", "old|2024-01-02"]);
}

#[tokio::test]
async fn positions_hold_when_row_groups_are_skipped() {
    let t = fixture(&[], &[], &[]);
    let row = |n| format!(r#"{{"s": "{}", "n": {n}, "a": [{n}]}}"#, if n == 8 { "gone" } else { "s" });
    let batch = json("s STRING, n INT, a ARRAY<INT>", &(0..10).map(row).collect::<Vec<_>>().join(" "));
    let written = write(&t, "f", &batch, &[("parquet.row-group.rows", "3")]).await;
    let file = DataFile { deletes: Some("0 4 9".to_owned()), ..listed(&written, &[]) };
    let mut columns = columns("s STRING, n INT, a ARRAY<INT>, pos BIGINT", ColumnMapping::ByName);
    columns.position = Some("pos".to_owned());
    let (filters, files) = ([col("n").gt(lit(3))], [file.clone()]);
    assert_eq!(scan(&columns, &[1, 3], &filters, &files).await.1, ["3|3", "5|5", "6|6", "7|7"]);
    assert_eq!(
        scan(&columns, &[3, 2, 1], &filters, &files).await.1,
        ["3|[3]|3", "5|[5]|5", "6|[6]|6", "7|[7]|7"]
    );

    let env = Environment::new(ConnectorsConfig::default()).unwrap();
    let reader =
        FileReader::new(&env, columns, Some(vec![1]), 2, Some(Arc::new(Source(env.clone())))).unwrap();
    let read = async |from| reader.read(file.clone(), from).try_collect::<Vec<_>>().await.unwrap();
    let (all, values) =
        (read(0).await, |read: &[FileRows]| rows(Ok(read.iter().map(|rows| rows.batch.clone()).collect())));
    assert_eq!(values(&all).unwrap(), ["1", "2", "3", "5", "6", "7"]);
    for (count, rows) in (1..).zip(&all) {
        assert_eq!(values(&read(rows.next_position).await), values(&all[count..]));
    }
}

#[tokio::test]
async fn files_of_several_formats_are_united_and_pruned_by_their_constants() {
    let t = fixture(&[], &[], &[]);
    let batch = |name: &str| json("x STRING, y INT", &format!(r#"{{"x": "{name}", "y": 1}}"#));
    let mut files = vec![listed(&write(&t, "parquet", &batch("parquet"), &[]).await, &["p"])];
    for format in [FileFormat::Orc, FileFormat::Avro, FileFormat::HiveText] {
        let batch = batch(format.name());
        let mut encoder = encoder(format, TableOptions(&BTreeMap::new()), &batch.schema()).unwrap();
        encoder.write(&batch).unwrap();
        let content = [encoder.take(), encoder.finish().unwrap()].concat();
        t.file(format.name(), &content);
        let url = format!("{}/{}", t.location().url(), format.name());
        files.push(DataFile::new(url, content.len() as u64, &layout(format, &["p"])));
    }
    files.push(DataFile { url: format!("{}/pruned", t.location().url()), ..files[0].clone() });
    (0..)
        .zip(&mut files)
        .for_each(|(number, file)| file.constants = vec![format!("{number}").as_str().into()]);
    let columns = columns("p INT, a STRING, b BIGINT, c INT", ColumnMapping::ByPosition);
    let (_, rows) = scan(&columns, &[0, 1, 2, 3], &[col("p").lt(lit(4))], &files).await;
    assert_eq!(rows, ["0|parquet|1|", "1|orc|1|", "2|avro|1|", "3|hive-text|1|"]);
}

#[tokio::test]
async fn a_row_may_have_none_of_its_old_fields() {
    let t = fixture(&[], &[], &[]);
    let batch = json("i INT, o ROW<x INT>", r#"{"i": 1, "o": {"x": 5}} {"i": 2}"#);
    let row = MappedField { names: vec!["o".to_owned()], ..field("o", 2, vec![field("y", 9, vec![])]) };
    for format in [FileFormat::Parquet, FileFormat::Orc, FileFormat::Avro] {
        let mut encoder = encoder(format, TableOptions(&BTreeMap::new()), &batch.schema()).unwrap();
        encoder.write(&batch).unwrap();
        let content = [encoder.take(), encoder.finish().unwrap()].concat();
        t.file(format.name(), &content);
        let url = format!("{}/{}", t.location().url(), format.name());
        let files = [DataFile::new(url, content.len() as u64, &layout(format, &[]))];
        for table in ["o ROW<y INT>", "o ROW<y STRING>"] {
            let columns = columns(table, ColumnMapping::ByField(vec![row.clone()]));
            assert_eq!(scan(&columns, &[0], &[], &files).await.1, ["", "{y: }"], "{}", format.name());
        }
    }
}

#[tokio::test]
async fn positions_and_deletes_hold_when_an_orc_scan_drops_rows() {
    let t = fixture(&[], &[], &[]);
    let row = |n| format!(r#"{{"x": "{}", "y": {n}}}"#, if n == 8 { "gone" } else { "s" });
    let batch = json("x STRING, y INT", &(0..10).map(row).collect::<Vec<_>>().join(" "));
    let options = BTreeMap::from([("orc.row.index.stride".to_owned(), "3".to_owned())]);
    let mut encoder = encoder(FileFormat::Orc, TableOptions(&options), &batch.schema()).unwrap();
    encoder.write(&batch).unwrap();
    let content = [encoder.take(), encoder.finish().unwrap()].concat();
    t.file("f", &content);
    let url = format!("{}/f", t.location().url());
    let mut file = DataFile::new(url, content.len() as u64, &layout(FileFormat::Orc, &[]));
    file.deletes = Some("0 6".to_owned());
    let mut columns = columns("s STRING, n INT, pos BIGINT", ColumnMapping::ByPosition);
    columns.position = Some("pos".to_owned());

    let env = Environment::new(ConnectorsConfig::default()).unwrap();
    let reader = Arc::new(ConnectorReader(Arc::new(Source(env.clone()))));
    let context = SessionContext::new_with_config(
        SessionConfig::new().with_extension(reader).with_extension(Arc::new(BatchJob)),
    );
    let projection = vec![1, 2];
    let scan = FileScan {
        file_systems: &env.file_systems,
        table: &t.table,
        columns,
        projection: Some(&projection),
        filters: &[],
        limit: None,
    };
    let plan = scan.plan(&context.state(), vec![file]).await.unwrap();
    let mut source = plan.downcast_ref::<ConnectorSourceExec>().unwrap().clone();
    assert_eq!(source.scan.filterable, Some(vec!["n".to_owned()]));
    let expression =
        context.create_physical_expr(col("n").gt(lit(4)), &plan.schema().try_into().unwrap()).unwrap();
    source.scan.filter.get_or_insert_default().conditions.push(Condition { expression, is_optional: false });
    assert_eq!(rows(collect(Arc::new(source), context.task_ctx()).await).unwrap(), ["5|5", "7|7", "9|9"]);
}
