//! Chooses the partition of each record.

use krafka::producer::murmur2;
use uuid::Uuid;

use super::{batch::ProducerRecord, settings::Settings};
use crate::options::SinkPartitioner;

/// What a small record takes in a batch besides its key and value. It lets empty records rotate too.
const RECORD_OVERHEAD: usize = 8;

/// A subtask's `sink.partitioner`. It outlives transactions, so that each does not start anew.
pub struct Partitioner {
    kind: SinkPartitioner,
    /// The partition whose turn it is, modulo the number of partitions.
    turn: usize,
    /// The bytes that make a turn for records without a key, and those written in this turn.
    turn_bytes_max: usize,
    turn_bytes: usize,
}

impl Partitioner {
    /// Creates the partitioner of the subtask with this index.
    pub fn new(kind: SinkPartitioner, subtask: u32, settings: &Settings) -> Self {
        let turn = match kind {
            // Short jobs would otherwise all write to the first partitions.
            SinkPartitioner::Default => Uuid::new_v4().as_fields().0,
            SinkPartitioner::Fixed => subtask,
            SinkPartitioner::RoundRobin => 0,
        };
        Self { kind, turn: turn as usize, turn_bytes_max: settings.sticky_bytes, turn_bytes: 0 }
    }

    /// Returns the partition of the next record, for a topic with `partitions` of them.
    pub fn partition(&mut self, record: &ProducerRecord<'_>, partitions: usize) -> usize {
        let turn = self.turn;
        match (self.kind, record.key) {
            (SinkPartitioner::Default, Some(key)) => {
                return (murmur2(key) & 0x7fff_ffff) as usize % partitions;
            }
            (SinkPartitioner::Default, None) => {
                self.turn_bytes += record.bytes() + RECORD_OVERHEAD;
                if self.turn_bytes >= self.turn_bytes_max {
                    (self.turn, self.turn_bytes) = (turn + 1, 0);
                }
            }
            (SinkPartitioner::Fixed, _) => {}
            (SinkPartitioner::RoundRobin, _) => self.turn += 1,
        }
        turn % partitions
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_without_a_key_rotate_in_batches() {
        let settings = Settings::with(&[("batch.size", "300")]).unwrap();
        let mut partitioner = Partitioner::new(SinkPartitioner::Default, 0, &settings);
        let record = ProducerRecord { value: Some(&[0; 100]), ..ProducerRecord::default() };
        let chosen: Vec<usize> = (0..12).map(|_| partitioner.partition(&record, 3)).collect();
        let expected: Vec<usize> = (0..12).map(|record| (chosen[0] + record / 3) % 3).collect();
        assert_eq!(chosen, expected);
    }
}
