//! Runs `UNNEST` in a batch plan.

use datafusion::{error::Result, execution::async_try_stream};
use futures::{StreamExt as _, TryStreamExt as _};

use super::{
    node::{BatchOperator, Plan, open},
    run::{Batches, Run},
};
use crate::unnest::Unnesting;

impl BatchOperator for Unnesting {
    fn name(&self) -> &'static str {
        "Unnest"
    }

    fn start(&self, inputs: &[Plan], run: Run) -> Result<Batches> {
        let (mut input, unnesting) = (open(&inputs[0], &run)?, self.clone());
        let rows = async_try_stream(move |mut output| async move {
            while let Some(batch) = input.try_next().await? {
                for rows in unnesting.expand(&batch, run.batch_rows()) {
                    output.emit(rows?).await;
                    tokio::task::consume_budget().await;
                }
            }
            Ok(())
        });
        Ok(rows.boxed())
    }
}
