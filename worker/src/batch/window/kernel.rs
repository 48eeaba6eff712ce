//! What computes the results of one call.

use arrow::array::ArrayRef;
use datafusion::error::Result;

use super::boundaries::CurrentBatch;

/// Gets the arguments of each batch as it arrives. Computes the same batches in the same order, each once all
/// rows of its frames have arrived.
pub trait Kernel: Send {
    /// Adds the arguments of the next batch.
    fn push(&mut self, arguments: Vec<ArrayRef>) -> Result<()>;

    /// Returns the result of each row, given its frame. Starts and ends decrease only as far as
    /// [`CurrentBatch::kept_from`] allows. A frame is empty unless it starts before its end.
    fn compute(&mut self, current: &CurrentBatch, starts: &[usize], ends: &[usize]) -> Result<ArrayRef>;
}
