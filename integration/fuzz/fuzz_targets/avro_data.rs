//! Fuzzes Avro: container files, Iceberg's manifests, and records that are resolved against a table.
//!
//! An input is a container file, or else a line with a schema, and then a datum.

#![no_main]

// The included files import each other under the names of their crates.
extern crate self as thalweg_connector_core;
extern crate self as thalweg_formats;
extern crate self as thalweg_plan;

use std::{
    io::Read,
    sync::{Arc, LazyLock},
};

use arrow::{
    array::{Array as _, StructArray},
    datatypes::{DataType, Field, FieldRef},
};
use arrow_avro::reader::{ReaderBuilder, read_header_info};
use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use thalweg_fuzz::{
    seeds,
    sql_type::{self, SqlType},
    unchecked, varint,
};

use crate::avro::{
    binary::MAGIC,
    blocks::BlockReader,
    column::{ColumnBuilder, Precision},
    datum,
    header::Header,
    plan::{ReadPlan, SchemaPair},
    rows::RowReader,
    schema::Schema,
};

#[path = "../../../sql/plan/src/lanes.rs"]
mod lanes;
#[path = "../../../connectors/formats/src/views.rs"]
mod views;
#[path = "../../../connectors/formats/src/parquet"]
mod parquet {
    pub mod decoding {
        pub mod snappy;
        mod snappy_numbers;
    }
}
#[path = "../../../connectors/iceberg/src/manifest/avro_reader.rs"]
mod manifest;
#[path = "../../../connectors/formats/src/avro"]
mod avro {
    pub use thalweg_fuzz::avro::binary;
    pub mod schema;
    mod rescale;
    pub mod datum;
    pub mod column;
    mod shortcut;
    pub mod plan;
    mod resolution;
    pub mod rows;
    pub mod header;
    pub mod blocks;

    mod calendar {
        pub struct Calendar {
            pub is_julian: bool,
            pub zone: crate::functions::zone::Zone,
        }
    }
}

// What the included files use of modules that need DataFusion.
#[path = "../../../connectors/formats/src/schema"]
mod schema {
    mod names;
    mod types;
    pub use self::{names::*, types::*};

    #[derive(Default)]
    pub struct StoredField {
        pub name: String,
        pub id: Option<i32>,
        pub children: Vec<StoredField>,
    }
    pub fn listed<'a>(_: impl Iterator<Item = &'a String>) -> String {
        String::new()
    }
    use arrow::{
        array::ArrayRef,
        compute::{CastOptions, cast_with_options},
        datatypes::DataType,
        error::Result,
    };
    pub fn cast(array: &ArrayRef, to: &DataType) -> Result<ArrayRef> {
        cast_with_options(array, to, &CastOptions { safe: false, ..CastOptions::default() })
    }
}
mod functions {
    pub mod zone {
        pub enum Zone {
            #[expect(clippy::upper_case_acronyms, reason = "the real one is a constant")]
            UTC,
        }
    }
}
mod rebase {
    pub const SPARK_LEGACY: &str = "legacy";
    pub const SPARK_VERSION: &str = "version";
    pub fn is_before(_: &str, _: [u32; 2]) -> bool {
        false
    }
}
mod error {
    pub type Cause = Box<dyn std::error::Error + Send + Sync>;
}

/// A table for each type of the column `a`. The seeds lack `b`.
static TABLES: LazyLock<Vec<FieldRef>> = LazyLock::new(|| {
    let table = |column: &str| {
        let row: SqlType = format!("ROW<a {column}, b INT>").parse().expect("a row type");
        Arc::new(Field::new("", row.to_arrow(), false))
    };
    let columns = ["INT", "STRING", "DOUBLE", "DECIMAL(9, 2)", "TIMESTAMP(9)", "DATE", "TIME(3)", "BYTES"];
    columns.into_iter().chain(["ARRAY<BIGINT>", "MAP<STRING, BOOLEAN>", "ROW<a INT>"]).map(table).collect()
});

/// Reads a datum as the formats with a schema registry do. Skipping it must take the same bytes.
fn read_record(schema: &Schema, datum: &[u8]) {
    let empty = Schema::parse(r#"{"type":"record","name":"r","fields":[]}"#, &[]).expect("a schema");
    // Without fields in the writer's schema, all take the defaults of the reader's.
    for (writer, table) in TABLES.iter().flat_map(|table| [(schema, table), (&empty, table)]) {
        let Ok(plan) = ReadPlan::new(writer, writer.root, table, "", Some((schema, schema.root))) else {
            continue;
        };
        let mut rows = ColumnBuilder::new(table, String::new(), 1);
        let mut rest = datum;
        if plan.read(&mut rest, &mut rows, SchemaPair { writer, reader: schema }).is_err() {
            continue;
        }
        let mut skipped = datum;
        if datum::skip(&mut skipped, writer, writer.root, 0).is_ok() {
            assert_eq!(skipped.len(), rest.len());
        }
        if let Ok(rows) = rows.finish(Precision::Checked) {
            assert_eq!(rows.len(), 1);
            rows.to_data().validate_full().expect("a decoded array is valid");
        }
    }
}

/// Reads all columns of a file as `ContainerFile` does.
fn read_file(file: &[u8]) -> Option<()> {
    let (header, blocks) = file.split_at(read_header_info(file).ok()?.header_len() as usize);
    let header = Header::parse(header)?;
    let schema = header.checked_schema().ok()?;
    header.stored_columns();
    let fields = ReaderBuilder::new().build(&header.amended[..]).ok()?.schema().fields().clone();
    let stored = Bytes::copy_from_slice(blocks);
    let Ok(reader) = RowReader::new(schema, &fields, &Vec::from_iter(0..fields.len())) else {
        avro::blocks::check(&header, stored, 3).ok()?;
        let mut batches = ReaderBuilder::new().build(Read::chain(&header.amended[..], blocks)).ok()?;
        return batches.try_for_each(|batch| batch.ok().map(drop));
    };
    let mut blocks = BlockReader::new(Arc::new(reader), header, stored, 3);
    while let Some(rows) = blocks.next_batch().ok()? {
        StructArray::from(rows).to_data().validate_full().expect("a decoded array is valid");
    }
    Some(())
}

fn check_file(file: &[u8]) {
    read_file(file);
    let _ = manifest::for_each_record(file, |record| record.field(1).items(|_| Some(())).map(drop));
}

fuzz_target!(|input: &[u8]| {
    match memchr::memchr(b'\n', input).filter(|_| !input.starts_with(MAGIC)) {
        Some(end) => {
            let datum = &input[end + 1..];
            check_file(&seeds::avro::file(&input[..end], "null", datum));
            if let Ok(schema) = Schema::parse(&String::from_utf8_lossy(&input[..end]), &[]) {
                read_record(&schema, datum);
            }
        }
        None => check_file(input),
    }
});
