//! The provider `onnx`: runs a model file with ONNX Runtime, a shared library that the administrator
//! supplies.

mod element;
pub mod external_data;
mod names;
mod input;
mod output;

use std::sync::OnceLock;

use arrow::{
    array::{Array, ArrayRef, BooleanArray, RecordBatch, UInt32Array, new_null_array},
    buffer::NullBuffer,
    compute::{concat, filter_record_batch, take},
};
use ort::{environment::Environment, logging::LogLevel, session::Session};
use thalweg_connector_core::error::{Error, Result};
use thalweg_graph::table::TableDescriptor;

use self::{element::invalid, input::Input, output::Output};
use crate::predictor::{Predictor, declared_columns};

/// The environment variable that names the library. No job may choose it, because it is native code.
const LIBRARY_VARIABLE: &str = "ORT_DYLIB_PATH";

/// A loaded ONNX file, and how the declared columns map to its tensors.
pub struct OnnxModel {
    session: Session,
    inputs: Vec<Input>,
    outputs: Vec<Output>,
}

impl OnnxModel {
    /// Loads a file's content, and checks that it fits the declared columns. Blocks.
    pub fn load(model: &TableDescriptor, content: &[u8]) -> Result<Self> {
        let environment = environment()?;
        // Each subtask has its own session, so more threads would compete for the same cores.
        let load = || Session::builder(environment)?.with_intra_threads(1)?.commit_from_memory(content);
        let session = load().map_err(invalid)?;
        let (inputs, outputs) = declared_columns(model)?;
        let inputs = Input::match_all(session.inputs(), &inputs)?;
        let outputs = Output::match_all(session.outputs(), &outputs)?;
        Ok(Self { session, inputs, outputs })
    }

    /// Predicts for rows without NULL.
    fn run(&mut self, rows: &RecordBatch) -> Result<Vec<ArrayRef>> {
        let count = rows.num_rows();
        if count > 1 && self.inputs.iter().any(Input::takes_one_row) {
            let parts = (0..count).map(|row| self.run(&rows.slice(row, 1))).collect::<Result<Vec<_>>>()?;
            let column =
                |index: usize| concat(&Vec::from_iter(parts.iter().map(|part| part[index].as_ref())));
            return (0..self.outputs.len()).map(|index| column(index).map_err(invalid)).collect();
        }
        let tensors = self.inputs.iter().map(|input| Ok((input.name.as_str(), input.tensor(rows)?)));
        let results = self.session.run(tensors.collect::<Result<Vec<_>>>()?).map_err(invalid)?;
        self.outputs.iter().map(|output| output.column(&results[output.name.as_str()], count)).collect()
    }
}

impl Predictor for OnnxModel {
    /// A tensor has no NULL, so a row that has one gets NULL for all outputs.
    fn predict(&mut self, inputs: &RecordBatch) -> Result<Vec<ArrayRef>> {
        let nulls = inputs.columns().iter().map(|column| column.logical_nulls());
        let nulls = nulls.fold(None, |all, nulls| NullBuffer::union(all.as_ref(), nulls.as_ref()));
        let Some(complete) = nulls.filter(|nulls| nulls.null_count() > 0) else { return self.run(inputs) };
        let rows = filter_record_batch(inputs, &BooleanArray::new(complete.inner().clone(), None))
            .map_err(invalid)?;
        if rows.num_rows() == 0 {
            let null = |output: &Output| new_null_array(output.column.data_type(), inputs.num_rows());
            return Ok(self.outputs.iter().map(null).collect());
        }
        let mut predicted = 0..;
        let indices: UInt32Array =
            complete.iter().map(|is_complete| is_complete.then(|| predicted.next())?).collect();
        self.run(&rows)?.iter().map(|column| take(column, &indices, None).map_err(invalid)).collect()
    }
}

/// Loads the library once. `ort` would panic if it had to find the library itself.
fn environment() -> Result<&'static Environment> {
    static ENVIRONMENT: OnceLock<Result<Environment, String>> = OnceLock::new();
    let loaded = ENVIRONMENT.get_or_init(|| {
        let path = std::env::var_os(LIBRARY_VARIABLE).filter(|path| !path.is_empty());
        let builder =
            ort::init_from(path.ok_or("no library is named")?).map_err(|error| error.to_string())?;
        let environment = builder.with_telemetry(false).build().map_err(|error| error.to_string())?;
        environment.set_log_level(LogLevel::Fatal);
        Ok(environment)
    });
    loaded.as_ref().map_err(|why| {
        Error::Invalid(format!(
            "cannot load ONNX Runtime: {why}; set the environment variable `{LIBRARY_VARIABLE}` of all \
             workers to the path of `libonnxruntime.so`, and restart them"
        ))
    })
}
