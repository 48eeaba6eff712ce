//! Seed inputs for `data_frames`: the frames of a data connection.

use arrow::buffer::Buffer;
use thalweg_graph::{
    Attempt, CheckpointId, EdgeId, JobId, SubtaskId, VertexId,
    checkpoint::{AfterBarrier, Barrier},
    exchange::{ResultPartitionId, SubpartitionRange},
};

use crate::{
    exchange::{
        event::Signal,
        fetch_failed::FetchFailed,
        frame::{FetchRequest, Frame, OpenRequest},
    },
    watermark::Watermark,
};

/// Returns one input with a consumer's frames and one with a producer's.
pub fn seeds() -> Vec<Vec<u8>> {
    let subtask = SubtaskId { vertex: VertexId(1), index: 300 };
    let producer = Attempt { job: JobId(u128::MAX), subtask, number: 70_000 };
    let partition = ResultPartitionId { producer, edge: EdgeId(2) };
    let request = OpenRequest { partition, subpartition: 5, window_bytes: 1 << 20 };
    let range = SubpartitionRange::whole(5..300);
    let fetch = FetchRequest { partitions: vec![partition; 2], range, window_bytes: 1 << 20 };
    let savepoint = Some("hdfs://nn/s".to_owned());
    let barrier = Barrier { checkpoint: CheckpointId(9), savepoint, then: AfterBarrier::Stop };
    let asked = [
        Frame::Open(1, request),
        Frame::Fetch(2, fetch),
        Frame::Credit(1, 4_096),
        Frame::Ping,
        Frame::Close(1),
    ];
    let answered = [
        Frame::Block(1, Buffer::from(vec![7_u8; 100])),
        Frame::Signal(1, Signal::Watermark(Watermark(-1))),
        Frame::Signal(1, Signal::Idle),
        Frame::Signal(1, Signal::Barrier(barrier)),
        Frame::End(1),
        Frame::Failed(2, FetchFailed { partition, why: "why".to_owned() }),
        Frame::Ping,
    ];
    [&asked[..], &answered].map(|frames| frames.iter().flat_map(Frame::encode).collect()).into()
}
