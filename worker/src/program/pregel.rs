//! Runs the supersteps of a program's `pregel` as an iteration.
//!
//! The program's operator holds the subtask's vertices as Rust values, and decides what goes to which subtask. This
//! side carries the operator's batches to the other subtasks, and keeps all subtasks in the same superstep.

use std::{hash::BuildHasher as _, io, sync::Arc};

use arrow::{
    array::{AsArray as _, RecordBatch},
    buffer::Buffer,
    datatypes::Int64Type,
};
use bytes::Bytes;
use datafusion::{
    common::{
        hash_utils::{QualityRandomState, create_hashes},
        internal_err,
    },
    execution::TaskContext,
};
use parking_lot::Mutex;
use thalweg_library::{Iteration, Progress, Result, Subtask};
use thalweg_plan::{program::ProgramSpec, table_function::TableFunctionSpec};
use thalweg_subprocess::{IsCancelled, rows, unless_cancelled};
use tokio::runtime::Handle;

use super::{
    batch::{BatchRunner, resources},
    code::ProgramCode,
    user_operator::{Input, PregelCall, UserOperator},
};
use crate::{library::library_error, operator::Element, watermark::Watermark};

struct Pregel {
    operator: Mutex<Box<dyn UserOperator>>,
    is_cancelled: IsCancelled,
}

/// Creates one subtask's iteration, on that subtask's thread.
pub fn create_pregel(
    function: &TableFunctionSpec,
    context: &TaskContext,
) -> datafusion::error::Result<Box<dyn Iteration>> {
    let Some(runner) = context.session_config().get_extension::<BatchRunner>() else {
        return internal_err!("`{function}` is run outside of a task");
    };
    let spec: ProgramSpec = function.parameters()?;
    let code = Handle::current().block_on(ProgramCode::find(&spec.definition, &runner.user_code))?;
    let operator = Mutex::new(code.create(&spec, resources(&spec, context, &runner.counters))?);
    Ok(Box::new(Pregel { operator, is_cancelled: Arc::clone(&runner.is_cancelled) }))
}

impl Iteration for Pregel {
    fn run(&self, subtask: &mut Subtask) -> Result<()> {
        self.request(PregelCall::Start { subtask: subtask.index(), parallelism: subtask.parallelism() })?;
        let (vertices, digest) = self.load(subtask)?;
        let (mut superstep, mut active_vertices) = match subtask.restore(digest)? {
            Some((superstep, state)) => {
                self.restore(&state)?;
                (superstep, self.exchange_while(subtask, |_| Ok(false))?)
            }
            None => (0, vertices),
        };
        while active_vertices > 0 {
            self.request(PregelCall::Begin { superstep, vertices, active_vertices })?;
            active_vertices = self.exchange_while(subtask, |_| Ok(self.request(PregelCall::Compute)?.1))?;
            superstep += 1;
            subtask
                .end_round(Progress { round: superstep, error: active_vertices as f64 }, || self.store())?;
        }
        let mut input = Some(Input::Watermark(Watermark::END));
        while let Some(next) = input {
            let (batches, has_more) = self.call(next)?;
            batches.into_iter().try_for_each(|rows| subtask.emit(rows))?;
            input = has_more.then_some(Input::More);
        }
        Ok(())
    }
}

impl Pregel {
    /// Returns the number of vertices, and a digest of the edges of all subtasks.
    fn load(&self, subtask: &mut Subtask) -> Result<(u64, u64)> {
        let (hasher, mut digest) = (QualityRandomState::with_seed(0), 0_u64);
        let vertices = self.exchange_while(subtask, |subtask| {
            let Some(edges) = subtask.read()? else { return Ok(false) };
            let mut hashes = vec![0; edges.num_rows()];
            create_hashes(edges.columns(), &hasher, &mut hashes).map_err(library_error)?;
            // A row's hash is linear in those of its fields, so the plain sum would miss edges that swap targets.
            digest = hashes.iter().fold(digest, |sum, hash| sum.wrapping_add(hasher.hash_one(hash)));
            self.call(Input::Rows(edges)).map(|_| true)
        })?;
        let digests = subtask.gather(Buffer::from_vec(vec![digest]))?;
        Ok((vertices, digests.iter().fold(0, |sum: u64, part| sum.wrapping_add(part.typed_data::<u64>()[0]))))
    }

    /// Alternates between `work` and an exchange until `work` has returned `false` in every subtask, which keeps the
    /// batches small. Returns the number of active vertices in all subtasks.
    fn exchange_while(
        &self,
        subtask: &mut Subtask,
        mut work: impl FnMut(&mut Subtask) -> Result<bool>,
    ) -> Result<u64> {
        let mut has_more = true;
        loop {
            has_more = has_more && work(subtask)?;
            let (sent, _) = self.request(PregelCall::Send)?;
            let sent = sent.iter().map(|batch| Ok(Buffer::from_vec(rows::encode(batch)?)));
            let received = subtask.exchange(sent.collect::<Result<_>>()?)?;
            let received = received.into_iter().map(rows::decode).collect::<Result<_, _>>()?;
            let (active, _) = self.call(Input::Pregel(PregelCall::Receive, received))?;
            let mut sums =
                [f64::from(has_more), active[0].column(0).as_primitive::<Int64Type>().value(0) as f64];
            subtask.sum(&mut sums)?;
            if sums[0] == 0.0 {
                return Ok(sums[1] as u64);
            }
        }
    }

    fn store(&self) -> Result<Buffer> {
        let mut pages = Vec::new();
        while let Some(page) = self.request(PregelCall::Store { page: pages.len() })?.0.pop() {
            pages.push(Bytes::from(rows::encode(&page)?));
        }
        Ok(Buffer::from_vec(postcard::to_vec(&pages).map_err(io::Error::other)?))
    }

    fn restore(&self, state: &[u8]) -> Result<()> {
        let pages: Vec<&[u8]> = postcard::from_bytes(state).map_err(|error| {
            io::Error::other(format!(
                "the state of an iteration cannot be decoded: invalid bytes ({error:?})"
            ))
        })?;
        for (page, bytes) in pages.into_iter().enumerate() {
            let batch = rows::decode(Buffer::from_slice_ref(bytes))?;
            self.call(Input::Pregel(PregelCall::Restore { page }, vec![batch]))?;
        }
        Ok(())
    }

    fn request(&self, call: PregelCall) -> Result<(Vec<RecordBatch>, bool)> {
        self.call(Input::Pregel(call, Vec::new()))
    }

    /// Returns the operator's batches, and whether the operator has more.
    fn call(&self, input: Input) -> Result<(Vec<RecordBatch>, bool)> {
        let output = unless_cancelled(&self.is_cancelled, || self.operator.lock().call(input));
        let output = output.map_err(library_error)?;
        let batches = output.elements.into_iter().filter_map(|element| match element {
            Element::Rows(batch) => Some(batch),
            Element::Watermark(_) | Element::Idle => None,
        });
        Ok((batches.collect(), output.has_more))
    }
}
