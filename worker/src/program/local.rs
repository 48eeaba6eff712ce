//! An operator in this process, whose errors and panics become failures that name the step and the row.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use datafusion::error::Result;
use thalweg_graph::FailureKind;
use thalweg_plan::program::OperatorDefinition;
use thalweg_subprocess::Progress;

use super::{
    failure,
    user_operator::{Input, Output, UserOperator},
    watchdog::Watch,
};
use crate::{
    panic,
    state::{Restored, Snapshot},
};

pub struct LocalOperator {
    pub operator: Box<dyn UserOperator>,
    pub definition: OperatorDefinition,
    pub progress: Arc<Progress>,
    /// `None` if the parent process keeps the limits.
    pub watch: Option<Arc<Watch>>,
}

impl LocalOperator {
    fn guarded<T>(
        &mut self,
        input: Option<&Input>,
        call: impl FnOnce(&mut dyn UserOperator) -> Result<T>,
    ) -> Result<T> {
        self.progress.set(Progress::NONE);
        self.watch.iter().for_each(|watch| watch.note(input.cloned()));
        let result = catch_unwind(AssertUnwindSafe(|| call(self.operator.as_mut())));
        self.watch.iter().for_each(|watch| watch.note(None));
        let (kind, why) = match result {
            Ok(Ok(value)) => return Ok(value),
            Ok(Err(error)) => failure::classify(&error),
            Err(payload) => (FailureKind::Panic, format!("it {}", panic::describe(payload.as_ref()))),
        };
        Err(failure::error(kind, failure::describe(&self.definition, self.progress.get(), input, &why)))
    }
}

impl UserOperator for LocalOperator {
    fn call(&mut self, input: Input) -> Result<Output> {
        self.guarded(Some(&input.clone()), |operator| operator.call(input))
    }

    fn snapshot(&mut self) -> Result<Snapshot> {
        self.guarded(None, |operator| operator.snapshot())
    }

    fn restore(&mut self, restored: Restored) -> Result<Output> {
        self.guarded(None, |operator| operator.restore(restored))
    }
}
