//! Fuzzes the messages of PostgreSQL's `pgoutput`, and converts each of their values to every type.

#![no_main]

use arrow::datatypes::{DataType, TimeUnit};
use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
// Limits the size of allocations.
use thalweg_fuzz as _;

use crate::postgres::{
    numeric,
    pgoutput::{ColumnValue, PluginMessage},
    text_values,
};

#[path = "../../../connectors/jdbc/src/postgres"]
mod postgres {
    pub mod numeric;
    pub mod pgoutput;
    pub mod text_values;

    // The real modules need the client library.
    mod slot {
        pub fn refusal(message: String) -> Box<dyn std::error::Error> {
            message.into()
        }
    }
    mod types {
        pub const EPOCH_DAYS: i32 = 10_957;
        pub const EPOCH_US: i64 = EPOCH_DAYS as i64 * 86_400_000_000;
    }
}
mod driver {
    pub type DriverResult<T> = Result<T, Box<dyn std::error::Error>>;
}

fn convert(text: &str) {
    let types = [
        DataType::Int32,
        DataType::Float64,
        DataType::Decimal128(38, 2),
        DataType::Binary,
        DataType::Date32,
        DataType::Time64(TimeUnit::Microsecond),
        DataType::Timestamp(TimeUnit::Microsecond, None),
        DataType::Utf8View,
    ];
    for declared in types.into_iter().flat_map(|element| [DataType::new_list(element.clone(), true), element])
    {
        let mut value = Vec::new();
        let Some(()) = text_values::push(&mut value, Some(text), "", &declared) else { continue };
        let (length, content) = value.split_at(4);
        assert_eq!(length, (content.len() as u32).to_be_bytes());
        if let DataType::Decimal128(precision, scale) = declared {
            let unscaled = numeric::decode(content, precision, scale);
            if let Ok(whole) = text.parse::<i64>() {
                assert_eq!(unscaled, Ok(i128::from(whole) * 100));
            }
        }
    }
}

fuzz_target!(|input: &[u8]| {
    let Ok(PluginMessage::Change { old, new, .. }) = PluginMessage::parse(Bytes::copy_from_slice(input))
    else {
        return;
    };
    for cell in old.map(|old| old.cells).into_iter().chain(new).flatten() {
        if let ColumnValue::Text(text) = cell {
            convert(&String::from_utf8_lossy(&text));
        }
    }
});
