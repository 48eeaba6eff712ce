//! Carries messages between the subtasks of an iteration.

use std::sync::Arc;

use arrow::{
    array::{AsArray as _, BinaryArray, BooleanArray, RecordBatch},
    buffer::{Buffer, MutableBuffer, OffsetBuffer},
    datatypes::{DataType, Field, Schema, SchemaRef},
};
use datafusion::{
    common::internal_err,
    error::{DataFusionError, Result},
};
use futures::{
    TryStreamExt as _,
    future::{try_join, try_join_all},
    stream::BoxStream,
};
use thalweg_graph::EdgeId;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::task::{IterationTask, UnfinishedFeedback};
use crate::exchange::{event::Event, result_partition::ResultPartition};

/// A longer message is sent in pieces, which the edge's flow control can pace.
const PIECE_BYTES: usize = 256 << 10;

/// One subtask's connections to all subtasks, itself included.
pub enum Peers {
    /// No subtask gets more than one message ahead, which bounds the channels.
    Threads(Vec<(UnboundedSender<Buffer>, UnboundedReceiver<Buffer>)>),
    Feedback(Feedback),
}

/// Both ends of a feedback edge. Each row is a piece of a message.
pub struct Feedback {
    /// `None` once the subtask has finished.
    output: Option<ResultPartition>,
    inputs: Vec<BoxStream<'static, Result<Event>>>,
    unfinished: Arc<UnfinishedFeedback>,
    own_index: usize,
    schema: SchemaRef,
}

/// The error of a subtask that lacks a message because another thread has failed.
#[derive(Debug, thiserror::Error)]
#[error("another subtask of the iteration has failed")]
pub struct PeerFailed;

impl Peers {
    /// Connects `count` subtasks in this process.
    pub fn of_threads(count: usize) -> Vec<Self> {
        let (mut senders, mut receivers): (Vec<Vec<_>>, Vec<Vec<_>>) =
            (0..count).map(|_| Default::default()).unzip();
        for from in &mut senders {
            for to in &mut receivers {
                let (sender, receiver) = unbounded_channel();
                from.push(sender);
                to.push(receiver);
            }
        }
        let ends = senders.into_iter().zip(receivers);
        ends.map(|(senders, receivers)| Self::Threads(senders.into_iter().zip(receivers).collect())).collect()
    }

    /// Opens the task's feedback edge.
    pub fn of_edge(task: &IterationTask, edge: EdgeId) -> Result<Self> {
        let fields = vec![
            Field::new("piece", DataType::Binary, false),
            Field::new("is_last", DataType::Boolean, false),
        ];
        let (schema, descriptor) = (Arc::new(Schema::new(fields)), &task.descriptor);
        let Some(output) = descriptor.outputs.iter().find(|output| output.id.edge == edge) else {
            return internal_err!("the task has no output for {edge}");
        };
        // Messages are not among the task's rows.
        let gates = task.gates.with_counters(Arc::default());
        Ok(Self::Feedback(Feedback {
            output: Some(ResultPartition::create(output, &schema, &gates.exchange, &gates.counters)?),
            inputs: gates.events(edge, &schema, None)?,
            unfinished: Arc::clone(&task.feedback),
            own_index: descriptor.attempt.subtask.index as usize,
            schema,
        }))
    }

    /// Sends one message to each subtask, and returns the message from each.
    pub async fn exchange(&mut self, messages: Vec<Buffer>) -> Result<Vec<Buffer>> {
        match self {
            Self::Feedback(feedback) => feedback.exchange(messages).await,
            Self::Threads(channels) => {
                channels.iter().zip(messages).for_each(|((sender, _), message)| drop(sender.send(message)));
                let received = channels.iter_mut().map(|(_, receiver)| async {
                    receiver.recv().await.ok_or_else(|| DataFusionError::External(Box::new(PeerFailed)))
                });
                try_join_all(received).await
            }
        }
    }

    /// Ends the connections after a success. Dropping them instead fails the other subtasks.
    pub async fn finish(&mut self) -> Result<()> {
        let Self::Feedback(feedback) = self else { return Ok(()) };
        feedback.output.take().map(ResultPartition::finish).transpose()?;
        // Each queue must be taken, or its worker would keep it until the job ends.
        try_join_all(feedback.inputs.iter_mut().map(|input| input.try_next())).await.map(drop)
    }
}

impl Feedback {
    async fn exchange(&mut self, mut messages: Vec<Buffer>) -> Result<Vec<Buffer>> {
        let Some(output) = &self.output else { return internal_err!("the iteration has finished") };
        let own = std::mem::take(&mut messages[self.own_index]);
        let sending =
            messages.iter().enumerate().map(|(to, message)| send(output, to, message, &self.schema));
        let receiving = self.inputs.iter_mut().map(receive);
        let (_, mut received) = try_join(try_join_all(sending), try_join_all(receiving)).await?;
        received[self.own_index] = own;
        Ok(received)
    }
}

impl Drop for Feedback {
    fn drop(&mut self) {
        *self.unfinished.lock() = self.output.take();
    }
}

async fn send(output: &ResultPartition, to: usize, message: &Buffer, schema: &SchemaRef) -> Result<()> {
    for start in (0..message.len().max(1)).step_by(PIECE_BYTES) {
        let length = PIECE_BYTES.min(message.len() - start);
        let piece = BinaryArray::new(
            OffsetBuffer::from_lengths([length]),
            message.slice_with_length(start, length),
            None,
        );
        let is_last = BooleanArray::from(vec![start + length == message.len()]);
        output
            .send(to, RecordBatch::try_new(Arc::clone(schema), vec![Arc::new(piece), Arc::new(is_last)])?)
            .await?;
    }
    Ok(())
}

async fn receive(input: &mut BoxStream<'static, Result<Event>>) -> Result<Buffer> {
    let mut message = MutableBuffer::new(0);
    while let Some(Event::Rows(rows)) = input.try_next().await? {
        message.extend_from_slice(rows.column(0).as_binary::<i32>().value(0));
        if rows.column(1).as_boolean().value(0) {
            return Ok(message.into());
        }
    }
    internal_err!("a subtask of the iteration has finished before the others")
}
