//! Connects the calls in a task's plans to the instances of its job.

use std::{fmt, sync::Arc};

use arrow::{
    array::{ArrayRef, new_empty_array},
    datatypes::DataType,
};
use datafusion::{
    error::Result,
    execution::TaskContext,
    logical_expr::{Accumulator, GroupsAccumulator},
};
use thalweg_plan::functions::user::{ExternalFunction, Runner, TaskRunner};
use thalweg_subprocess::IsCancelled;

use crate::{
    groups::{Groups, OneGroup},
    pool::{Callable, JobFunctions},
};

impl JobFunctions {
    /// Returns the context in which one task decodes its plans. Cancelling the task ends a call that hangs.
    pub fn task_context(self: &Arc<Self>, job: &TaskContext, is_cancelled: IsCancelled) -> Arc<TaskContext> {
        let runner = TaskRunner(Arc::new(Calls { job: Arc::clone(self), is_cancelled }));
        Arc::new(TaskContext::new(
            job.task_id(),
            job.session_id(),
            job.session_config().clone().with_extension(Arc::new(runner)),
            job.scalar_functions().clone(),
            job.higher_order_functions().clone(),
            job.aggregate_functions().clone(),
            job.window_functions().clone(),
            job.runtime_env(),
        ))
    }
}

struct Calls {
    job: Arc<JobFunctions>,
    is_cancelled: IsCancelled,
}

impl Calls {
    fn callable(&self, function: &ExternalFunction, arguments: &[DataType]) -> Result<Callable> {
        self.job.callable(function, arguments, &self.is_cancelled)
    }
}

impl Runner for Calls {
    fn call(&self, function: &ExternalFunction, arguments: &[ArrayRef], rows: usize) -> Result<ArrayRef> {
        let types: Vec<_> = arguments.iter().map(|column| column.data_type().clone()).collect();
        let callable = self.callable(function, &types)?;
        if rows == 0 {
            return Ok(new_empty_array(callable.result_type()));
        }
        let arguments = callable.arguments(arguments, rows)?;
        callable.run(Some(&arguments), |instance| callable.checked(instance.call(&arguments)?, rows))
    }

    fn accumulator(
        &self,
        function: &ExternalFunction,
        arguments: &[DataType],
        is_sliding: bool,
    ) -> Result<Box<dyn Accumulator>> {
        let callable = self.callable(function, arguments)?;
        let groups = Groups::new(callable, arguments)?;
        Ok(Box::new(OneGroup::new(if is_sliding { groups.without_kept_rows() } else { groups })))
    }

    fn groups(
        &self,
        function: &ExternalFunction,
        arguments: &[DataType],
    ) -> Result<Box<dyn GroupsAccumulator>> {
        Ok(Box::new(Groups::new(self.callable(function, arguments)?, arguments)?))
    }
}

impl fmt::Debug for Calls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Calls").finish_non_exhaustive()
    }
}
