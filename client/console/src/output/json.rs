//! Prints one JSON object per line, with SQL-style timestamps, explicit nulls, and decimals as numbers.

use std::{
    collections::HashSet,
    io::{self, Write},
    sync::Arc,
};

use arrow::{
    array::{Array, RecordBatch},
    datatypes::{DataType, FieldRef, Schema},
    error::ArrowError,
    json::{
        EncoderFactory, EncoderOptions, WriterBuilder,
        writer::{LineDelimited, NullableEncoder},
    },
};
use thalweg_plan::functions::zone::Zone;
use thalweg_scheduler::result_store::json::{ResultEncoders, encoder, push_string};

use super::cell::Column;

pub fn write(batch: &RecordBatch, out: &mut impl Write) -> io::Result<()> {
    let mut writer = WriterBuilder::new()
        .with_explicit_nulls(true)
        .with_timestamp_format("%Y-%m-%d %H:%M:%S%.f".to_owned())
        .with_timestamp_tz_format("%Y-%m-%d %H:%M:%S%.fZ".to_owned())
        .with_encoder_factory(Arc::new(Encoders))
        .build::<_, LineDelimited>(out);
    let batch = with_unique_names(batch).map_err(io_error)?;
    writer.write(&batch).and_then(|()| writer.finish()).map_err(io_error)
}

/// Writes intervals as the other outputs do.
#[derive(Debug)]
struct Encoders;

impl EncoderFactory for Encoders {
    fn make_default_encoder<'a>(
        &self,
        field: &'a FieldRef,
        array: &'a dyn Array,
        options: &'a EncoderOptions,
    ) -> Result<Option<NullableEncoder<'a>>, ArrowError> {
        if !matches!(array.data_type(), DataType::Interval(_) | DataType::Duration(_)) {
            return ResultEncoders.make_default_encoder(field, array, options);
        }
        let intervals = Column::new(array, Zone::UTC)?;
        Ok(Some(encoder(array, move |row, out| {
            let mut text = String::new();
            intervals.append(row, "", &mut text);
            push_string(&text, out);
        })))
    }
}

/// Numbers repeated column names as Flink does (`id`, `id0`), because readers of JSON keep only one value of
/// a repeated key.
fn with_unique_names(batch: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    let fields = batch.schema_ref().fields();
    let mut taken: HashSet<String> = fields.iter().map(|field| field.name().clone()).collect();
    if taken.len() == fields.len() {
        return Ok(batch.clone());
    }
    let mut seen = HashSet::new();
    let renamed = fields.iter().map(|field| {
        if seen.insert(field.name()) {
            return Arc::clone(field);
        }
        let mut numbered = (0..fields.len()).map(|number| format!("{}{number}", field.name()));
        let name = numbered.find(|name| taken.insert(name.clone()));
        Arc::new(
            field.as_ref().clone().with_name(name.expect("fewer names are taken than there are columns")),
        )
    });
    RecordBatch::try_new(Arc::new(Schema::new(renamed.collect::<Vec<_>>())), batch.columns().to_vec())
}

fn io_error(error: ArrowError) -> io::Error {
    match error {
        ArrowError::IoError(_, source) => source,
        other => io::Error::other(other),
    }
}

#[cfg(test)]
mod tests {
    use arrow::{
        array::{
            ArrayRef, Decimal128Array, Float64Builder, Int32Builder, IntervalMonthDayNanoArray, MapBuilder,
            StringArray, TimestampMillisecondArray,
        },
        datatypes::IntervalMonthDayNano,
    };

    use super::*;

    #[test]
    fn repeated_names_get_the_first_free_number() {
        let columns = [("a", "w"), ("a", "x"), ("a0", "y"), ("a", "z")];
        let columns =
            columns.map(|(name, value)| (name, Arc::new(StringArray::from(vec![value])) as ArrayRef));
        let mut out = Vec::new();
        write(&RecordBatch::try_from_iter(columns).unwrap(), &mut out).unwrap();
        assert_eq!(String::from_utf8(out).unwrap().trim_end(), r#"{"a":"w","a1":"x","a0":"y","a2":"z"}"#);
    }

    #[test]
    fn any_map_key_nan_and_intervals_are_strings() {
        let mut maps = MapBuilder::new(None, Int32Builder::new(), Float64Builder::new());
        maps.keys().append_slice(&[1, 2, 3]);
        maps.values().extend([Some(f64::NAN), None, Some(0.5)]);
        maps.append(true).unwrap();
        let lengths = IntervalMonthDayNanoArray::from(vec![IntervalMonthDayNano::new(0, 1, 2_500_000_000)]);
        let columns: [(_, ArrayRef); 2] = [("m", Arc::new(maps.finish())), ("i", Arc::new(lengths))];
        let mut out = Vec::new();
        write(&RecordBatch::try_from_iter(columns).unwrap(), &mut out).unwrap();
        let expected = r#"{"m":{"1":"NaN","2":null,"3":0.5},"i":"+1 00:00:02.500"}"#;
        assert_eq!(String::from_utf8(out).unwrap().trim_end(), expected);
    }

    #[test]
    fn a_far_timestamp_is_an_error_and_not_a_value() {
        let times: ArrayRef = Arc::new(TimestampMillisecondArray::from(vec![i64::MAX]));
        assert!(Column::new(times.as_ref(), Zone::UTC).is_err());
        let error = write(&RecordBatch::try_from_iter([("t", times)]).unwrap(), &mut Vec::new()).unwrap_err();
        assert!(error.to_string().contains("out of the range"), "{error}");
    }

    #[test]
    fn one_object_a_line() {
        let names: ArrayRef = Arc::new(StringArray::from(vec![Some("a\"b"), None]));
        let prices: ArrayRef =
            Arc::new(Decimal128Array::from(vec![150, 7]).with_precision_and_scale(10, 2).unwrap());
        let times: ArrayRef =
            Arc::new(TimestampMillisecondArray::from(vec![1_706_702_400_000, 1_706_702_400_120]));
        let batch = RecordBatch::try_from_iter([("n", names), ("p", prices), ("t", times)]).unwrap();
        let mut out = Vec::new();
        write(&batch, &mut out).unwrap();
        assert_eq!(
            String::from_utf8(out).unwrap(),
            "{\"n\":\"a\\\"b\",\"p\":1.50,\"t\":\"2024-01-31 12:00:00\"}\n\
             {\"n\":null,\"p\":0.07,\"t\":\"2024-01-31 12:00:00.120\"}\n"
        );
    }
}
