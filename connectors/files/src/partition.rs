//! Hive-style partition directories: one `key=value` level per partition column, escaped as in Hive and
//! Flink.

use std::borrow::Cow;

use arrow::{
    array::{ArrayRef, StringArray},
    compute::cast,
    datatypes::{DataType, SchemaRef},
    util::display::{ArrayFormatter, FormatOptions},
};
use datafusion::common::ScalarValue;
use thalweg_connector_core::error::{Error, Result};
use thalweg_formats::{scalar::with_seconds, schema::type_text};

/// The name of the NULL partition in tables of Hive, Spark, DuckDB and Polars.
const HIVE_DEFAULT_NAME: &str = "__HIVE_DEFAULT_PARTITION__";

/// Returns whether the character is written as `%XX` in a directory name.
fn needs_escape(c: char) -> bool {
    c.is_ascii_control() || c == '\u{7f}' || "\"#%'*/:=?\\{[]^".contains(c)
}

/// Percent-escapes a key or value for use in a directory name.
pub fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match needs_escape(c) {
            true => escaped.push_str(&format!("%{:02X}", u32::from(c))),
            false => escaped.push(c),
        }
    }
    escaped
}

/// Reverses [`escape`]. Invalid escape sequences are left unchanged.
pub fn unescape(text: &str) -> String {
    let bytes = text.as_bytes();
    let mut out = Vec::with_capacity(bytes.len());
    let mut at = 0;
    while at < bytes.len() {
        let code = (bytes[at] == b'%').then(|| text.get(at + 1..at + 3)).flatten();
        match code.and_then(|code| u8::from_str_radix(code, 16).ok()) {
            Some(byte) => {
                out.push(byte);
                at += 3;
            }
            None => {
                out.push(bytes[at]);
                at += 1;
            }
        }
    }
    String::from_utf8_lossy(&out).into_owned()
}

/// Returns a partition's directory relative to the table, such as `day=1/hour=2`. NULL and the empty string
/// become `default_name`.
pub fn folder(keys: &[String], values: &[Option<String>], default_name: &str) -> String {
    let part = |(key, value): (&String, &Option<String>)| {
        let value = value.as_deref().filter(|value| !value.is_empty()).unwrap_or(default_name);
        format!("{}={}", escape(key), escape(value))
    };
    keys.iter().zip(values).map(part).collect::<Vec<_>>().join("/")
}

/// Fails if a directory of the partition has a longer name than local file systems and HDFS allow.
pub fn check_length(folder: &str) -> Result<()> {
    const NAME_BYTES_MAX: usize = 255;
    let Some(name) = folder.split('/').find(|name| name.len() > NAME_BYTES_MAX) else { return Ok(()) };
    Err(Error::Invalid(format!(
        "the name of the partition directory `{}...` is too long: it has {} bytes, and the limit is \
         {NAME_BYTES_MAX}; shorten the value, or partition by another column",
        name.chars().take(40).collect::<String>(),
        name.len()
    )))
}

/// Extracts the partition values from a file's path, in the order of `keys`. `default_name` and Hive's
/// name for NULL become `None`. A folder may spell its key in another case.
pub fn values_in_path(path: &str, keys: &[String], default_name: &str) -> Result<Vec<Option<String>>> {
    let folder = path.rsplit_once('/').map_or("", |(folder, _)| folder);
    let value = |key: &String| {
        let spelled = spelled_value(folder, key).ok_or_else(|| {
            Error::Invalid(format!(
                "`{path}` is not in a folder `{key}=...`, but the table is partitioned by `{key}`; move the file or \
                 drop PARTITIONED BY"
            ))
        })?;
        Ok(value_of(spelled, default_name))
    };
    keys.iter().map(value).collect()
}

/// Returns the value of `key` as the path of a directory spells it. The innermost level with that key counts,
/// and one in another case only if there is none.
pub(super) fn spelled_value<'a>(folder: &'a str, key: &str) -> Option<&'a str> {
    let levels = || folder.rsplit('/').filter_map(|level| level.split_once('='));
    let exact =
        levels().find(|(name, _)| if name.contains('%') { unescape(name) == key } else { *name == key });
    let found =
        exact.or_else(|| levels().find(|(name, _)| unescape(name).to_lowercase() == key.to_lowercase()));
    found.map(|(_, value)| value)
}

/// Unescapes a value from a directory's name. Returns `None` for the NULL partition.
pub(super) fn value_of(spelled: &str, default_name: &str) -> Option<String> {
    let value = if spelled.contains('%') { unescape(spelled) } else { spelled.to_owned() };
    (value != default_name && value != HIVE_DEFAULT_NAME).then_some(value)
}

/// Casts a partition value to its column's type. `path` and `column` are used in the error.
pub fn typed(path: &str, column: &str, value: Option<&str>, data_type: &DataType) -> Result<ScalarValue> {
    let Some(text) = text_to_cast(value, data_type) else {
        return ScalarValue::try_from(data_type).map_err(Error::Rows);
    };
    ScalarValue::try_from_string(text.into_owned(), data_type).map_err(|_| Error::SchemaMismatch {
        path: path.to_owned(),
        column: column.to_owned(),
        found: format!("STRING (the partition value `{}`)", value.unwrap_or_default()),
        expected: type_text(data_type),
        advice: "change the column's type in the table, or rename the folder",
    })
}

/// Like [`typed`] for many values, with NULL for those that do not fit. Returns `None` if strings cannot be
/// cast to the type at all.
pub(super) fn typed_or_null<'a>(
    values: impl Iterator<Item = Option<&'a str>>,
    data_type: &DataType,
) -> Option<ArrayRef> {
    cast(&values.map(|value| text_to_cast(value, data_type)).collect::<StringArray>(), data_type).ok()
}

fn text_to_cast<'a>(value: Option<&'a str>, data_type: &DataType) -> Option<Cow<'a, str>> {
    let value = value.filter(|value| !value.is_empty() || data_type.is_string() || data_type.is_binary())?;
    Some(if matches!(data_type, DataType::Timestamp(..)) { with_seconds(value) } else { value.into() })
}

/// Formats the partition values of a batch's rows as strings.
pub struct PartitionText<'a> {
    columns: Vec<(ArrayFormatter<'a>, &'a ArrayRef)>,
}

const TEXT_FORMAT: FormatOptions<'static> = FormatOptions::new()
    .with_timestamp_format(Some("%Y-%m-%d %H:%M:%S%.f"))
    .with_timestamp_tz_format(Some("%Y-%m-%d %H:%M:%S%.f"));

impl<'a> PartitionText<'a> {
    /// Creates a formatter over the partition columns of a batch.
    pub fn new(columns: &'a [ArrayRef]) -> Result<Self> {
        let formatter = |column: &'a ArrayRef| {
            thalweg_plan::time_range::check(column.as_ref()).map_err(|error| Error::Rows(error.into()))?;
            let formatter = ArrayFormatter::try_new(column.as_ref(), &TEXT_FORMAT);
            formatter.map(|formatter| (formatter, column)).map_err(|error| Error::Rows(error.into()))
        };
        Ok(Self { columns: columns.iter().map(formatter).collect::<Result<_>>()? })
    }

    /// Returns the partition values of one row, with `None` for NULL.
    pub fn of_row(&self, row: usize) -> Vec<Option<String>> {
        let value = |(formatter, column): &(ArrayFormatter<'_>, &ArrayRef)| {
            column.is_valid(row).then(|| formatter.value(row).to_string())
        };
        self.columns.iter().map(value).collect()
    }
}

/// Returns the indices of the `keys` columns in the schema, and the indices of all other columns.
pub fn positions(schema: &SchemaRef, keys: &[String]) -> Result<(Vec<usize>, Vec<usize>)> {
    let position = |key: &String| {
        schema
            .index_of(key)
            .map_err(|_| Error::Invalid(format!("the partition column `{key}` is not a column")))
    };
    let partition = keys.iter().map(position).collect::<Result<Vec<_>>>()?;
    let rest = (0..schema.fields().len()).filter(|position| !partition.contains(position)).collect();
    Ok((partition, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folders_are_escaped_as_hive_does() {
        let keys = ["day".to_owned(), "a=b".to_owned()];
        let values = [Some("2024-01-01 10:00".to_owned()), None];
        let folder = folder(&keys, &values, "__DEFAULT_PARTITION__");
        assert_eq!(folder, "day=2024-01-01 10%3A00/a%3Db=__DEFAULT_PARTITION__");
        let path = format!("/t/{folder}/part-0");
        assert_eq!(values_in_path(&path, &keys, "__DEFAULT_PARTITION__").unwrap(), values);
    }

    #[test]
    fn escaping_round_trips() {
        for text in ["a/b", "100%", "ä:ö", "%41", "=", "'\"", "{x}[y]"] {
            assert_eq!(unescape(&escape(text)), text);
        }
        assert_eq!(unescape("%zz%4"), "%zz%4");
    }

    #[test]
    fn a_file_outside_any_partition_is_an_error() {
        let error = values_in_path("/t/part-0", &["day".to_owned()], "x").unwrap_err().to_string();
        assert!(error.contains("`/t/part-0`") && error.contains("`day`"), "{error}");
    }

    #[test]
    fn values_take_their_columns_type() {
        assert_eq!(typed("/f", "c", Some("7"), &DataType::Int32).unwrap(), ScalarValue::Int32(Some(7)));
        assert_eq!(typed("/f", "c", None, &DataType::Int32).unwrap(), ScalarValue::Int32(None));
        assert_eq!(typed("/f", "c", Some(""), &DataType::Int32).unwrap(), ScalarValue::Int32(None));
        let minute = ScalarValue::TimestampMillisecond(Some(60_000), None);
        assert_eq!(typed("/f", "c", Some("1970-01-01T00:01"), &minute.data_type()).unwrap(), minute);
        assert!(typed("/f", "c", Some("x"), &DataType::Int32).unwrap_err().to_string().contains("`x`"));
    }
}
