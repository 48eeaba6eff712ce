//! Isolates malformed records by bisection.
//!
//! A group that fails to decode is halved until each failure is a single record. A few bad records therefore
//! cost only a few extra calls, and the good ones are still decoded in bulk.

use arrow::compute::concat_batches;
use thalweg_connector_core::error::{Error, Result};

use super::{DecodeRecords, Decoded, RowChanges};

/// A record that failed to decode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Malformed {
    /// The record's index in the input.
    pub record: usize,
    pub reason: String,
}

/// The rows of the valid records, and a list of the malformed ones.
#[derive(Debug)]
pub struct Salvaged {
    /// `None` if every record is malformed.
    pub decoded: Option<Decoded>,
    /// For each row, the index of its record. `None` if row `n` comes from record `n`.
    pub origins: Option<Vec<u32>>,
    /// The malformed records, in input order.
    pub malformed: Vec<Malformed>,
}

/// Decodes the valid records in order and reports the malformed ones.
pub fn salvage(decoder: &mut dyn DecodeRecords, records: &[&[u8]]) -> Result<Salvaged> {
    let mut parts = Vec::new();
    let mut malformed = Vec::new();
    let mut ranges = vec![0..records.len()];
    while let Some(range) = ranges.pop() {
        match decoder.decode(&records[range.clone()]) {
            Ok(decoded) if range.len() == records.len() => {
                let origins = decoded.changes.as_ref().map(|changes| changes.origins.clone());
                return Ok(Salvaged { decoded: Some(decoded), origins, malformed });
            }
            Ok(decoded) => parts.push((range, decoded)),
            Err(reason) if range.len() <= 1 => malformed.push(Malformed { record: range.start, reason }),
            Err(_) => {
                let middle = range.start + range.len() / 2;
                ranges.push(middle..range.end);
                ranges.push(range.start..middle);
            }
        }
    }
    joined(parts, malformed)
}

fn joined(parts: Vec<(std::ops::Range<usize>, Decoded)>, malformed: Vec<Malformed>) -> Result<Salvaged> {
    let mut origins = Vec::new();
    let mut weights = Vec::new();
    let mut batches = Vec::with_capacity(parts.len());
    let mut has_changes = false;
    for (range, decoded) in parts {
        match decoded.changes {
            Some(changes) => {
                has_changes = true;
                origins.extend(changes.origins.iter().map(|origin| range.start as u32 + origin));
                weights.extend(changes.weights);
            }
            None => {
                origins.extend(range.start as u32..range.end as u32);
                weights.resize(origins.len(), 1);
            }
        }
        batches.push(decoded.rows);
    }
    let Some(first) = batches.first() else {
        return Ok(Salvaged { decoded: None, origins: None, malformed });
    };
    let rows = concat_batches(&first.schema(), &batches).map_err(|error| Error::Rows(error.into()))?;
    let is_identity = malformed.is_empty() && !has_changes;
    let changes = has_changes.then(|| RowChanges { origins: origins.clone(), weights });
    let origins = (!is_identity).then_some(origins);
    Ok(Salvaged { decoded: Some(Decoded { rows, changes }), origins, malformed })
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, sync::Arc};

    use arrow::datatypes::{DataType, Field, Schema};
    use proptest::prelude::*;
    use thalweg_connector_core::options::TableOptions;

    use super::*;
    use crate::record::{RecordFormat, decoder};

    proptest! {
        #[test]
        fn good_records_survive_bad_ones_in_order(good in prop::collection::vec(any::<bool>(), 0..40)) {
            let schema = Arc::new(Schema::new(vec![Field::new("i", DataType::Int64, true)]));
            let options = BTreeMap::new();
            let mut json = decoder(RecordFormat::Json, TableOptions(&options), &schema, &[0]).unwrap();
            let texts: Vec<String> =
                good.iter().enumerate().map(|(i, good)| if *good { format!("{{\"i\":{i}}}") } else { "{".into() }).collect();
            let records: Vec<&[u8]> = texts.iter().map(|text| text.as_bytes()).collect();
            let salvaged = salvage(json.as_mut(), &records).unwrap();
            let bad: Vec<usize> = salvaged.malformed.iter().map(|malformed| malformed.record).collect();
            let expected_bad: Vec<usize> = (0..good.len()).filter(|i| !good[*i]).collect();
            prop_assert_eq!(bad, expected_bad);
            let expected: Vec<i64> = (0..good.len()).filter(|i| good[*i]).map(|i| i as i64).collect();
            let rows: Vec<i64> = salvaged.decoded.map_or(Vec::new(), |decoded| {
                arrow::array::cast::as_primitive_array::<arrow::datatypes::Int64Type>(decoded.rows.column(0)).values().to_vec()
            });
            prop_assert_eq!(rows, expected);
        }
    }
}
