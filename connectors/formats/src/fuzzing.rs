//! The checks and seed inputs of the fuzz targets for file formats. Each check takes any bytes, and panics if a
//! decoder is at fault. See `docs/internals/testing/fuzzing.md`.

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock},
};

use arrow::{
    array::{ArrayRef, Int64Array, RecordBatch},
    compute::concat_batches,
    datatypes::{DataType, Schema, SchemaRef},
};
use bytes::Bytes;
use datafusion::{
    physical_expr::expressions::{Column, IsNotNullExpr},
    physical_plan::metrics::Count,
};
use futures::{TryStreamExt as _, executor::block_on};
use object_store::{ObjectStore, ObjectStoreExt as _, memory::InMemory, path::Path};
use thalweg_connector_core::options::TableOptions;
use thalweg_plan::{connect::INFERRED_COLUMNS, exec::Condition, sql_type::SqlType};

pub use crate::parquet::decoding::fuzzing::{parquet_pages, parquet_pages_seeds, snappy, snappy_seeds};
use crate::{
    FileFormat,
    csv::CsvDecoder,
    encode::encoder,
    json::JsonDecoder,
    orc::{OrcScan, Pushdown},
    sequence_file,
    text::{self, DecodeRecords, TextRange},
};

/// Each bit of an input's first byte sets one option.
const CSV_OPTIONS: [(&str, &str); 8] = [
    ("csv.ignore-parse-errors", "true"),
    ("csv.multi-line", "false"),
    ("csv.escape-character", "\\"),
    ("csv.null-literal", "\\N"),
    ("csv.allow-comments", "true"),
    ("csv.header", "true"),
    ("csv.disable-quote-character", "true"),
    (INFERRED_COLUMNS, "true"),
];
const JSON_OPTIONS: [(&str, &str); 3] = [
    ("json.ignore-parse-errors", "true"),
    ("json.fail-on-missing-field", "true"),
    (INFERRED_COLUMNS, "true"),
];

const CSV_COLUMNS: &str = "ROW<i BIGINT, s STRING, d DECIMAL(9, 2), f DOUBLE, t TIMESTAMP(3), b BYTES>";
const JSON_COLUMNS: &str =
    "ROW<i BIGINT, s STRING, l ARRAY<ROW<f DOUBLE, t DATE> >, m MAP<STRING, BOOLEAN> >";

const ORC_COLUMNS: &str = "ROW<i BIGINT, s STRING, d DECIMAL(9, 2), t TIMESTAMP(3), l ARRAY<BOOLEAN> >";

type Decoder = fn(TableOptions<'_>, &Schema, &[usize]) -> Box<dyn DecodeRecords>;

/// Reads a CSV file. The first byte chooses the options, and the second where the file is cut.
pub fn csv(input: &[u8]) {
    let decoder: Decoder =
        |options, file, all| Box::new(CsvDecoder::of(options, file, all).expect("a decoder"));
    if let Some((whole, shared)) = read_text(input, &CSV_OPTIONS, CSV_COLUMNS, decoder) {
        assert_eq!(shared, Some(whole));
    }
}

/// Like [`csv`], for a JSON file. The rows are not compared, because a cut may divide an object that spans lines.
pub fn json(input: &[u8]) {
    let decoder: Decoder =
        |options, file, all| Box::new(JsonDecoder::of(options, file, all).expect("a decoder"));
    read_text(input, &JSON_OPTIONS, JSON_COLUMNS, decoder);
}

/// Returns CSV files with several sets of options.
pub fn csv_seeds() -> Vec<Vec<u8>> {
    let rows =
        "1,a,1.5,2e3,2024-01-02 03:04:05.6,AP8=\r\n-7,\"é, and a \"\"long\"\" text\",,NaN,,\n".repeat(3);
    let special = "i,s,d,f,t,b\n#\"\n007,\"a\nb\",\\N,1,2024-01-02,\n2,a\\,b,3,4,,\n";
    let seeds = [0, 1, 3, 0x83].map(|options| seed(options, &rows));
    seeds.into_iter().chain([0x3c, 0x3d, 0x3f, 0x7d].map(|options| seed(options, special))).collect()
}

/// Returns JSON files of lines, of indented objects and of one array.
pub fn json_seeds() -> Vec<Vec<u8>> {
    let object =
        r#"{"i":-1,"s":"\u00e9 and a long text","l":[{"f":1e3,"t":"2024-01-02"},null],"m":{"k":true}}"#;
    let files = [
        format!("{object}\n{{\"S\":{{\"a\":[1.50]}},\"x\":2}}\n{object}\n"),
        format!("{}\n{object}", object.replace(',', ",\n ")),
        format!("[{object},\n{object}]"),
    ];
    files.iter().flat_map(|file| [0, 1, 5].map(|options| seed(options, file))).collect()
}

/// Reads a SequenceFile. The first byte chooses the columns, and the second where the file is cut.
pub fn sequence_file(input: &[u8]) {
    let [columns, cut, content @ ..] = input else { return };
    let file = in_memory(content);
    let Ok(table) = block_on(sequence_file::read_schema(file.clone())).map(Arc::new) else { return };
    let positions = Vec::from_iter((0..table.fields().len()).filter(|position| columns >> position & 1 == 1));
    let wanted = Arc::new(table.project(&positions).expect("the positions are the table's"));
    let read = |range| {
        let range = TextRange { range, ..file.clone() };
        let batches = sequence_file::read(range, Arc::clone(&table), Arc::clone(&wanted), 3);
        block_on(batches.try_collect::<Vec<_>>()).map(|batches| validated(&wanted, &batches))
    };
    // The rows are not compared, because a value may hold a copy of the sync marker.
    let cut = (file.file_bytes * u64::from(*cut) / 256).max(1);
    drop([0..file.file_bytes, 0..cut, cut..file.file_bytes].map(read));
}

/// Returns SequenceFiles of several classes, codecs and kinds of compression.
pub fn sequence_file_seeds() -> Vec<Vec<u8>> {
    let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values((0..12).map(|number| number * 999 - 200)));
    let seed = |(key, value, codec, kind): (&str, &str, &str, &str)| {
        let options = [
            ("key.class", key),
            ("value.class", value),
            ("compression", codec),
            ("compression.type", kind),
            ("block.size", "60"),
        ];
        let options = options.map(|(name, value)| (format!("sequence-file.{name}"), value.to_owned())).into();
        let texts = arrow::compute::cast(&numbers, &DataType::Utf8View).expect("numbers have a text");
        let rows =
            RecordBatch::try_from_iter([("key", Arc::clone(&numbers)), ("value", texts)]).expect("a batch");
        let mut encoder =
            encoder(FileFormat::SequenceFile, TableOptions(&options), &rows.schema()).expect("an encoder");
        encoder.write(&rows).expect("the rows have no NULL");
        [&[3, 200], &encoder.finish().expect("memory holds the file")[..]].concat()
    };
    let kinds = [
        ("LongWritable", "BytesWritable", "none", "record"),
        ("VLongWritable", "Text", "none", "record"),
        ("LongWritable", "Text", "deflate", "record"),
        ("VLongWritable", "Text", "snappy", "block"),
        ("LongWritable", "BytesWritable", "lz4", "block"),
    ];
    kinds.map(seed).into()
}

/// Reads an ORC stripe with a condition. The file's footer stays intact, because `orc-rust` may panic on it.
pub fn orc_stripe(input: &[u8]) {
    let (schema, content, stripe_end) = &*ORC_FILE;
    let mut content = content.clone();
    content[..*stripe_end].iter_mut().zip(input).for_each(|(byte, mutated)| *byte = *mutated);
    let expression = Arc::new(IsNotNullExpr::new(Arc::new(Column::new("i", 0))));
    let mut pushdown = Pushdown::default();
    pushdown.filter.conditions.push(Condition { expression, is_optional: false });
    let scan = OrcScan::new(Arc::clone(schema), Arc::clone(schema), 5, false);
    let rows = scan.read_filtered(in_memory(&content).into(), 0..u64::MAX, pushdown);
    match block_on(rows.map_ok(|rows| rows.batch).try_collect::<Vec<_>>()) {
        Ok(batches) => drop(validated(schema, &batches)),
        Err(error) => assert!(!error.chain().contains("content cannot be decoded"), "a panic was caught"),
    }
}

/// Returns a stripe in which the condition rules out every other row group.
pub fn orc_stripe_seeds() -> Vec<Vec<u8>> {
    let (_, content, stripe_end) = &*ORC_FILE;
    vec![content[..*stripe_end].to_vec()]
}

/// The columns and the content of a file, and the end of its only stripe.
static ORC_FILE: LazyLock<(SchemaRef, Vec<u8>, usize)> = LazyLock::new(|| {
    let schema = schema_of(ORC_COLUMNS);
    let options = [("orc.compress", "NONE"), ("orc.row.index.stride", "2")];
    let options = BTreeMap::from(options.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let objects = r#"{"s":"é"} {"d":-7} {"i":900}
        {"i":-1,"s":"a text that is not inline","d":1.5,"t":"2024-01-02 03:04:05.6","l":[true,null]} "#;
    let mut decoder = JsonDecoder::of(TableOptions(&options), &schema, &[0, 1, 2, 3, 4]).expect("a decoder");
    let rows = decoder.decode(objects.repeat(2).as_bytes()).expect("the objects fit the columns");
    let mut encoder = encoder(FileFormat::Orc, TableOptions(&options), &schema).expect("an encoder");
    encoder.write(&rows).expect("ORC has the types");
    let content = [encoder.take(), encoder.finish().expect("memory holds the file")].concat();
    let footer =
        orc_rust::reader::metadata::read_metadata(&mut Bytes::from(content.clone())).expect("a footer");
    let stripe = &footer.stripe_metadatas()[0];
    (schema, content, (stripe.footer_offset() + stripe.footer_length()) as usize)
});

fn schema_of(columns: &str) -> SchemaRef {
    let row: SqlType = columns.parse().expect("the columns are a row type");
    let DataType::Struct(fields) = row.to_arrow() else { unreachable!("a row is a struct") };
    Arc::new(Schema::new(fields))
}

fn in_memory(content: &[u8]) -> TextRange {
    let (location, file_bytes) = (Path::from("file"), content.len() as u64);
    let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
    block_on(store.put(&location, content.to_vec().into())).expect("memory holds the file");
    TextRange { store, location, url: "file".to_owned(), range: 0..file_bytes, file_bytes }
}

fn seed(options: u8, file: &str) -> Vec<u8> {
    [&[options, 100], file.as_bytes()].concat()
}

/// If the file can be read, returns its valid rows, and those that two tasks find when they share it.
fn read_text(
    input: &[u8],
    options: &[(&str, &str)],
    columns: &str,
    decoder: Decoder,
) -> Option<(RecordBatch, Option<RecordBatch>)> {
    let [bits, cut, content @ ..] = input else { return None };
    let chosen = options.iter().enumerate().filter(|(bit, _)| bits >> bit & 1 == 1);
    let options: BTreeMap<_, _> =
        chosen.map(|(_, (name, value))| ((*name).to_owned(), (*value).to_owned())).collect();
    let schema = schema_of(columns);
    let all = Vec::from_iter(0..schema.fields().len());

    let (file, file_bytes) = (in_memory(content), content.len() as u64);
    let read = |range| {
        let decoder = decoder(TableOptions(&options), &schema, &all);
        let batches = text::read(TextRange { range, ..file.clone() }, decoder, Count::new());
        block_on(batches.try_collect::<Vec<_>>())
    };
    let whole = validated(&schema, &read(0..file_bytes).ok()?);
    let cut = (file_bytes * u64::from(*cut) / 256).max(1).min(file_bytes);
    let parts = [0..cut, cut..file_bytes].into_iter().filter(|range| !range.is_empty()).map(read);
    let parts = parts.collect::<Result<Vec<_>, _>>().map(|parts| validated(&schema, &parts.concat()));
    Some((whole, parts.ok()))
}

fn validated(schema: &SchemaRef, batches: &[RecordBatch]) -> RecordBatch {
    for column in batches.iter().flat_map(RecordBatch::columns) {
        column.to_data().validate_full().expect("a decoded array is valid");
    }
    concat_batches(schema, batches).expect("the batches have the table's columns")
}

#[cfg(test)]
mod tests {
    use xxhash_rust::xxh3::xxh3_64;

    use super::*;

    const MUTATIONS: u64 = 1_500;

    /// Checks each seed, and then seeds in which up to three bytes are flipped, copied or removed.
    fn fuzz(check: fn(&[u8]), seeds: &[Vec<u8>]) {
        seeds.iter().for_each(|seed| check(seed));
        for (round, seed) in (0..MUTATIONS).zip(seeds.iter().cycle()) {
            let mut input = seed.clone();
            for step in 0..=round % 3 {
                let random = xxh3_64(&(round * 3 + step).to_le_bytes()) as usize;
                let (at, other) = ((random >> 8) % input.len(), (random >> 32) % input.len());
                match random & 3 {
                    0 | 1 => input[at] ^= 1 << (random >> 2 & 7),
                    2 => input[at] = input[other],
                    _ => drop(input.drain(at..=at)),
                }
            }
            let outcome = std::panic::catch_unwind(|| check(&input));
            assert!(outcome.is_ok(), "{}", input.escape_ascii());
        }
    }

    #[test]
    fn mutated_snappy() {
        fuzz(snappy, &snappy_seeds());
    }

    #[test]
    fn mutated_parquet_pages() {
        fuzz(parquet_pages, &parquet_pages_seeds());
    }

    #[test]
    fn mutated_orc_stripes() {
        fuzz(orc_stripe, &orc_stripe_seeds());
    }

    #[test]
    fn mutated_csv() {
        fuzz(csv, &csv_seeds());
    }

    #[test]
    fn mutated_sequence_files() {
        fuzz(sequence_file, &sequence_file_seeds());
    }

    #[test]
    fn mutated_json() {
        fuzz(json, &json_seeds());
    }
}
