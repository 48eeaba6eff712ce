//! Writes one column of the file's tree of types. The root, rows, lists and maps are columns too.

use std::io;

use arrow::{
    array::{ArrayRef, AsArray as _, BooleanArray},
    compute::filter,
    datatypes::DataType,
};
use orc_rust::proto::{stream::Kind, r#type};
use thalweg_connector_core::error::{Error, Result};

use super::{
    super::{
        annotated,
        bloom::{self, BloomFilter},
        footer::{
            ATTRIBUTE_KEY, ATTRIBUTE_VALUE, TYPE_ATTRIBUTES, TYPE_KIND, TYPE_PRECISION, TYPE_SCALE,
            TYPE_SUBTYPES,
        },
        message::{put_bytes, put_integer, put_packed},
        stripe::{
            ENCODING_BLOOM, ENCODING_DICTIONARY_SIZE, ENCODING_KIND, ENTRY_POSITIONS, ENTRY_STATISTICS,
            INDEX_ENTRY,
        },
    },
    statistics::Statistics,
    stream::{Bits, Chunker, Finished},
    values::{UnencodableTimestamp, Values},
};
use crate::schema;

// Field numbers from the specification.
const TYPE_FIELD_NAMES: u64 = 3;

/// The encoder of one column. A file keeps them in pre-order, where a column's position is its id.
pub struct Column {
    /// The path of names, for errors.
    name: String,
    data_type: DataType,
    /// Differs for the types that ORC [lacks](annotated).
    stored_type: DataType,
    kind: r#type::Kind,
    pub children: Vec<usize>,
    /// Becomes 0 when a dictionary has not paid, so that later stripes do not try again.
    dictionary_threshold: f64,
    present: Bits,
    values: Values,
    /// The statistics of the stripe's row groups.
    row_groups: Vec<Statistics>,
    of_file: Statistics,
    /// Set if the column has Bloom filters.
    empty_bloom_filter: Option<BloomFilter>,
    /// Those of the stripe's row groups.
    bloom_filters: Vec<BloomFilter>,
}

/// What a column adds to a stripe. All but the streams are encoded messages.
pub struct StripePart {
    pub streams: Vec<Finished>,
    pub index: Vec<u8>,
    pub bloom_index: Vec<u8>,
    pub encoding: Vec<u8>,
    pub statistics: Vec<u8>,
}

impl Column {
    /// Appends a column and then those within it.
    pub fn add(
        columns: &mut Vec<Self>,
        name: &str,
        data_type: &DataType,
        dictionary_threshold: f64,
    ) -> Result<()> {
        let stored_type = annotated::stored_type(data_type).unwrap_or_else(|| data_type.clone());
        let kind = kind(&stored_type).ok_or_else(|| {
            let type_text = schema::type_text(data_type);
            Error::Unsupported(format!(
                "format `orc` cannot hold the type {type_text} of column `{name}`; cast the values"
            ))
        })?;
        let id = columns.len();
        columns.push(Self {
            name: name.to_owned(),
            data_type: data_type.clone(),
            values: Values::new(&stored_type, dictionary_threshold > 0.0),
            stored_type,
            kind,
            children: Vec::new(),
            dictionary_threshold,
            present: Bits::default(),
            row_groups: Vec::new(),
            of_file: Statistics::default(),
            empty_bloom_filter: None,
            bloom_filters: Vec::new(),
        });
        for child in schema::children(data_type) {
            let child_name = match data_type {
                DataType::Struct(_) if id == 0 => child.name().clone(),
                DataType::Struct(_) => format!("{name}.{}", child.name()),
                _ => name.to_owned(),
            };
            let child_id = columns.len();
            columns[id].children.push(child_id);
            Self::add(columns, &child_name, child.data_type(), dictionary_threshold)?;
        }
        Ok(())
    }

    /// Gives each row group a Bloom filter if `name` is `*`, this column or one around it.
    pub fn add_bloom_filters(&mut self, name: &str, empty: &BloomFilter) {
        let is_named = name == "*"
            || format!("{}.", self.name).to_lowercase().starts_with(&format!("{name}.").to_lowercase());
        if is_named && !self.stored_type.is_nested() && self.stored_type != DataType::Boolean {
            self.empty_bloom_filter = Some(empty.clone());
        }
    }

    pub fn start_row_group(&mut self) {
        self.bloom_filters.extend(self.empty_bloom_filter.clone());
        self.present.mark();
        self.values.mark();
        self.row_groups.push(Statistics::default());
    }

    /// Appends an array to the row group. Returns the arrays of the children, which have no values for a
    /// NULL.
    pub fn write(&mut self, array: &ArrayRef) -> Result<Vec<ArrayRef>> {
        let statistics = self.row_groups.last_mut().expect("a row group was started");
        let mut array = match array.nulls().filter(|nulls| nulls.null_count() > 0) {
            Some(nulls) => {
                self.present.extend(nulls.inner());
                statistics.has_null = true;
                filter(array, &BooleanArray::new(nulls.inner().clone(), None))
                    .map_err(|error| Error::Rows(error.into()))?
            }
            None => {
                self.present.extend_set(array.len());
                ArrayRef::clone(array)
            }
        };
        if self.stored_type != self.data_type {
            array = annotated::store(&array).ok_or_else(|| {
                let name = &self.name;
                Error::Invalid(format!(
                    "an interval in column `{name}` has months or is longer than 292 years, which format `orc` \
                     cannot hold as DAY TO SECOND; write it as a number or a string"
                ))
            })?;
        }
        if let Some(filter) = self.bloom_filters.last_mut() {
            let hashes = bloom::hashes(&array).map_err(|error| Error::Rows(error.into()))?;
            hashes.into_iter().for_each(|hash| filter.insert(hash));
        }
        statistics.values += array.len() as u64;
        if !array.is_empty() {
            self.values.extend(&array, statistics).map_err(|UnencodableTimestamp { nanos }| {
                let (name, fraction) = (&self.name, format!("{nanos:09}"));
                let fraction = fraction.trim_end_matches('0');
                Error::Invalid(format!(
                    "column `{name}` has the timestamp `1969-12-31 23:59:59.{fraction}`, and format `orc` \
                     cannot hold that second with a fraction of 1 ms or more; cut off the fraction, or use \
                     format `parquet`"
                ))
            })?;
        }
        let within = |offsets: &[i32], child: &ArrayRef| {
            child.slice(offsets[0] as usize, (offsets[array.len()] - offsets[0]) as usize)
        };
        Ok(match array.data_type() {
            DataType::Struct(_) => array.as_struct().columns().to_vec(),
            DataType::List(_) => {
                vec![within(array.as_list::<i32>().value_offsets(), array.as_list::<i32>().values())]
            }
            DataType::Map(..) => {
                let map = array.as_map();
                vec![within(map.value_offsets(), map.keys()), within(map.value_offsets(), map.values())]
            }
            _ => Vec::new(),
        })
    }

    /// Compresses what has been written, and returns the memory in use.
    pub fn compress(&mut self, chunker: &mut Chunker) -> io::Result<usize> {
        self.check_dictionary(false, chunker)?;
        let bloom_bytes = self.bloom_filters.first().map_or(0, |filter| filter.bits.len());
        let index_bytes = self.row_groups.len() * (size_of::<Statistics>() + bloom_bytes);
        Ok(self.present.held_bytes() + self.values.compress(chunker)? + index_bytes)
    }

    pub fn finish_stripe(&mut self, chunker: &mut Chunker) -> io::Result<StripePart> {
        self.check_dictionary(true, chunker)?;
        let (row_groups, mut of_stripe) = (std::mem::take(&mut self.row_groups), Statistics::default());
        row_groups.iter().for_each(|row_group| of_stripe.merge(row_group));
        self.of_file.merge(&of_stripe);

        let (mut encoding, (kind, dictionary_size)) = (Vec::new(), self.values.encoding());
        put_integer(&mut encoding, ENCODING_KIND, kind as u64);
        dictionary_size
            .into_iter()
            .for_each(|size| put_integer(&mut encoding, ENCODING_DICTIONARY_SIZE, size as u64));

        let present = of_stripe.has_null.then_some(std::mem::take(&mut self.present));
        let values = std::mem::replace(
            &mut self.values,
            Values::new(&self.stored_type, self.dictionary_threshold > 0.0),
        );
        let streams =
            present.map(|bits| bits.into_stream(Kind::Present)).into_iter().chain(values.into_streams());
        let streams = streams.map(|stream| stream.finish(chunker)).collect::<io::Result<Vec<_>>>()?;

        let mut index = Vec::new();
        for (number, statistics) in row_groups.iter().enumerate() {
            let mut entry = Vec::new();
            let positions = streams.iter().filter_map(|stream| stream.positions.get(number)).flatten();
            put_packed(&mut entry, ENTRY_POSITIONS, positions.copied());
            put_bytes(&mut entry, ENTRY_STATISTICS, &statistics.encode(&self.stored_type));
            put_bytes(&mut index, INDEX_ENTRY, &entry);
        }
        let mut bloom_index = Vec::new();
        self.bloom_filters
            .drain(..)
            .for_each(|filter| put_bytes(&mut bloom_index, INDEX_ENTRY, &filter.encode()));
        if !bloom_index.is_empty() {
            put_integer(&mut encoding, ENCODING_BLOOM, bloom::VERSION);
        }
        Ok(StripePart {
            streams,
            index,
            bloom_index,
            encoding,
            statistics: of_stripe.encode(&self.stored_type),
        })
    }

    /// Returns the message `ColumnStatistics` for all finished stripes.
    pub fn file_statistics(&self) -> Vec<u8> {
        self.of_file.encode(&self.stored_type)
    }

    /// Returns the message `Type`.
    pub fn declaration(&self) -> Vec<u8> {
        let mut message = Vec::new();
        put_integer(&mut message, TYPE_KIND, self.kind as u64);
        put_packed(&mut message, TYPE_SUBTYPES, self.children.iter().map(|id| *id as u64));
        match &self.data_type {
            DataType::Struct(fields) => {
                fields
                    .iter()
                    .for_each(|field| put_bytes(&mut message, TYPE_FIELD_NAMES, field.name().as_bytes()));
            }
            DataType::Decimal128(precision, scale) => {
                put_integer(&mut message, TYPE_PRECISION, (*precision).into());
                put_integer(&mut message, TYPE_SCALE, *scale as u64);
            }
            lacking if *lacking != self.stored_type => {
                let mut attribute = Vec::new();
                put_bytes(&mut attribute, ATTRIBUTE_KEY, annotated::ATTRIBUTE.as_bytes());
                put_bytes(&mut attribute, ATTRIBUTE_VALUE, schema::type_text(lacking).as_bytes());
                put_bytes(&mut message, TYPE_ATTRIBUTES, &attribute);
            }
            _ => {}
        }
        message
    }

    fn check_dictionary(&mut self, has_stripe_ended: bool, chunker: &mut Chunker) -> io::Result<()> {
        let Values::Indexed(indexed) = &self.values else { return Ok(()) };
        let is_too_distinct = indexed.is_too_distinct(self.dictionary_threshold, has_stripe_ended);
        if is_too_distinct || has_stripe_ended && indexed.dictionary.len() == 0 {
            self.values = Values::Direct(indexed.to_direct(chunker)?);
        }
        // A stripe that ends before the sample is complete tells little about the next ones.
        if is_too_distinct && !has_stripe_ended {
            self.dictionary_threshold = 0.0;
        }
        Ok(())
    }
}

fn kind(stored_type: &DataType) -> Option<r#type::Kind> {
    use r#type::Kind;
    Some(match stored_type {
        DataType::Boolean => Kind::Boolean,
        DataType::Int8 => Kind::Byte,
        DataType::Int16 => Kind::Short,
        DataType::Int32 => Kind::Int,
        DataType::Int64 => Kind::Long,
        DataType::Float32 => Kind::Float,
        DataType::Float64 => Kind::Double,
        DataType::Utf8View => Kind::String,
        DataType::Binary => Kind::Binary,
        DataType::Decimal128(_, 0..) => Kind::Decimal,
        DataType::Date32 => Kind::Date,
        DataType::Timestamp(_, None) => Kind::Timestamp,
        DataType::Timestamp(_, Some(_)) => Kind::TimestampInstant,
        DataType::List(_) => Kind::List,
        DataType::Map(..) => Kind::Map,
        DataType::Struct(_) => Kind::Struct,
        _ => return None,
    })
}
