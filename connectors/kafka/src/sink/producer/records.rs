//! The records of a batch of rows, with one buffer for the keys and one for the values.

use krafka::__private::protocol::RecordHeader;
use thalweg_formats::record::Encoded;

use super::batch::ProducerRecord;

/// Keys and metadata have an entry for each row, or none at all.
#[derive(Default)]
pub struct ProducerRecords {
    pub keys: Option<Encoded>,
    pub timestamps_ms: Vec<Option<i64>>,
    pub headers: Vec<Vec<RecordHeader>>,
    pub values: Encoded,
    /// Each record's row, and the index of its value unless it is a tombstone. `None` if each row is a record.
    pub selection: Option<Vec<(usize, Option<usize>)>>,
}

impl ProducerRecords {
    pub fn len(&self) -> usize {
        self.selection.as_ref().map_or(self.values.count(), Vec::len)
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn iter(&self) -> impl Iterator<Item = ProducerRecord<'_>> {
        (0..self.len()).map(|index| {
            let (row, value) =
                self.selection.as_ref().map_or((index, Some(index)), |selection| selection[index]);
            ProducerRecord {
                key: self.keys.as_ref().map(|keys| keys.record(row)),
                value: value.map(|value| self.values.record(value)),
                timestamp_ms: self.timestamps_ms.get(row).copied().flatten(),
                headers: self.headers.get(row).map_or(&[], Vec::as_slice),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_has_the_key_and_the_time_of_its_row() {
        let records = ProducerRecords {
            keys: Some(Encoded::from_iter(["a", "b"])),
            timestamps_ms: vec![None, Some(7)],
            values: Encoded::from_iter(["x", "y", "z"]),
            selection: Some(vec![(1, Some(2)), (0, None)]),
            ..ProducerRecords::default()
        };
        let expected = [
            ProducerRecord { key: Some(b"b"), value: Some(b"z"), timestamp_ms: Some(7), headers: &[] },
            ProducerRecord { key: Some(b"a"), ..ProducerRecord::default() },
        ];
        assert_eq!(Vec::from_iter(records.iter()), expected);
    }
}
