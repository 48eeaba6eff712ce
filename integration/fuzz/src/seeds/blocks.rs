//! Seed inputs for `arrow_blocks`: batches in Arrow's IPC format.

use std::sync::{Arc, LazyLock};

use arrow::{
    array::{ArrayRef, DictionaryArray, Int32Array, ListArray, RecordBatch, StringArray, StringViewArray},
    datatypes::{DataType, Field, Int32Type, Int64Type, Schema, SchemaRef},
    error::ArrowError,
};

use crate::exchange::block::BlockEncoder;

/// The schema that the decoder expects, with one column per memory layout.
pub static SCHEMA: LazyLock<SchemaRef> = LazyLock::new(|| {
    let word = DataType::Dictionary(Box::new(DataType::Int32), Box::new(DataType::Utf8));
    Arc::new(Schema::new(vec![
        Field::new("number", DataType::Int32, true),
        Field::new("text", DataType::Utf8, true),
        Field::new("view", DataType::Utf8View, true),
        Field::new("word", word, true),
        Field::new_list("list", Field::new_list_field(DataType::Int64, true), true),
    ]))
});

pub fn rows() -> RecordBatch {
    let texts = [Some("a text that is not inlined"), None, Some("short")];
    let words: DictionaryArray<Int32Type> = texts.into_iter().collect();
    let lists = [Some(vec![Some(1), None]), None, Some(vec![])];
    let columns: Vec<ArrayRef> = vec![
        Arc::new(Int32Array::from(vec![Some(1), None, Some(-3)])),
        Arc::new(StringArray::from_iter(texts)),
        Arc::new(StringViewArray::from_iter(texts)),
        Arc::new(words),
        Arc::new(ListArray::from_iter_primitive::<Int64Type, _, _>(lists)),
    ];
    RecordBatch::try_new(Arc::clone(&SCHEMA), columns).expect("the columns are those of the schema")
}

/// Encodes the batches as one contiguous IPC stream.
pub fn encode(encoder: Result<BlockEncoder, ArrowError>, batches: &[RecordBatch]) -> Vec<u8> {
    let mut encoder = encoder.expect("the schema can be sent");
    let blocks = batches.iter().flat_map(|batch| encoder.encode(batch).expect("rows can be sent"));
    blocks.flat_map(|block| block.buffers).flat_map(|buffer| buffer.to_vec()).collect()
}

/// Returns a stream of two batches.
pub fn seeds() -> Vec<Vec<u8>> {
    vec![encode(BlockEncoder::plain(&SCHEMA), &[rows(), rows().slice(1, 2)])]
}
