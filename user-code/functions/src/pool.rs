//! The running instances of a job's functions on one worker. The job's tasks share them.

use std::{fmt, mem, sync::Arc, time::Duration};

use arrow::{
    array::{ArrayRef, RecordBatch, RecordBatchOptions},
    compute::{CastOptions, cast_with_options},
    datatypes::{DataType, Field, Schema},
};
use datafusion::error::{DataFusionError, Result};
use parking_lot::{Mutex, RwLock};
use thalweg_connector_core::user_code::UserCode;
use thalweg_graph::{
    Failure, Options,
    function::{Description, Language},
};
use thalweg_plan::{functions::user::ExternalFunction, sql_type::SqlType};
use thalweg_subprocess::{IsCancelled, rows, unless_cancelled};
use tokio::runtime::{Handle, RuntimeFlavor};

use crate::{
    load::load,
    runtime::{Error, Instance, Loaded, Overload, Source},
};

const STRICT: CastOptions<'static> =
    CastOptions { safe: false, format_options: arrow::util::display::FormatOptions::new() };

/// How long `close` waits for the calls of cancelled tasks. A linked function cannot be interrupted.
const CALLS_TIMEOUT: Duration = Duration::from_secs(5);

/// The functions that a job has called. Dropping this ends their processes.
pub struct JobFunctions {
    options: Arc<Options>,
    user_code: Arc<UserCode>,
    pools: Mutex<Vec<Arc<Pool>>>,
    /// Each call holds it for reading.
    is_closed: RwLock<bool>,
}

/// The instances of one overload.
struct Pool {
    function: ExternalFunction,
    /// The types of the arguments in the plan.
    given: Vec<DataType>,
    overload: Overload,
    /// Precedes `loaded`, so that the instances end before their files are removed.
    idle: Mutex<Vec<Box<dyn Instance>>>,
    /// With the overload's position in the code as it is now.
    loaded: Mutex<Option<(Arc<dyn Loaded>, usize)>>,
}

/// One overload of a function, as one task calls it.
#[derive(Clone)]
pub struct Callable {
    job: Arc<JobFunctions>,
    pool: Arc<Pool>,
    is_cancelled: IsCancelled,
}

impl JobFunctions {
    /// Starts nothing yet.
    pub fn new(options: Arc<Options>, user_code: Arc<UserCode>) -> Arc<Self> {
        Arc::new(Self { options, user_code, pools: Mutex::default(), is_closed: RwLock::default() })
    }

    /// Ends all instances on this thread, even if the plans of ended or cancelled tasks still refer to them.
    pub fn close(&self) {
        if let Some(mut is_closed) = self.is_closed.try_write_for(CALLS_TIMEOUT) {
            *is_closed = true;
        }
        let pools = self.pools.lock().clone();
        for pool in pools {
            let instances = mem::take(&mut *pool.idle.lock());
            drop(instances);
        }
    }

    pub(crate) fn callable(
        self: &Arc<Self>,
        function: &ExternalFunction,
        given: &[DataType],
        is_cancelled: &IsCancelled,
    ) -> Result<Callable> {
        let mut pools = self.pools.lock();
        let pool = match pools.iter().find(|pool| pool.given == given && pool.function == *function) {
            Some(pool) => Arc::clone(pool),
            None => {
                let pool = Arc::new(Pool::new(function, given)?);
                pools.push(Arc::clone(&pool));
                pool
            }
        };
        Ok(Callable { job: Arc::clone(self), pool, is_cancelled: Arc::clone(is_cancelled) })
    }
}

impl Pool {
    fn new(function: &ExternalFunction, given: &[DataType]) -> Result<Self> {
        let choice = function.overloads.choose(given)?;
        let field =
            |(at, sql_type): (usize, &SqlType)| Field::new(format!("f{at}"), sql_type.to_arrow(), true);
        let arguments =
            Arc::new(Schema::new(choice.parameters.iter().enumerate().map(field).collect::<Vec<_>>()));
        let (kind, result) = (function.description.kind, choice.result.to_arrow());
        let overload = Overload { kind, index: choice.index, arguments, result };
        // A copy of the function itself would hold its runner, and so this pool, for ever.
        let (name, code) = (function.name.clone(), (*function.code).clone());
        let function = ExternalFunction::new(name, code, function.description.clone())?;
        Ok(Self {
            function,
            given: given.to_vec(),
            overload,
            idle: Mutex::default(),
            loaded: Mutex::default(),
        })
    }

    fn open(&self, job: &JobFunctions) -> Result<Box<dyn Instance>, Error> {
        let mut slot = self.loaded.lock();
        let (loaded, index) = match slot.clone() {
            Some(loaded) => loaded,
            None => slot.insert(self.load(job)?).clone(),
        };
        drop(slot);
        loaded.open(&Overload { index, ..self.overload.clone() })
    }

    fn load(&self, job: &JobFunctions) -> Result<(Arc<dyn Loaded>, usize), Error> {
        let ExternalFunction { name, code, description, .. } = &self.function;
        let (options, user_code) = (Options::clone(&job.options), Arc::clone(&job.user_code));
        let source = Source { name: name.clone(), code: (**code).clone(), options, user_code };
        // The caller may be within `block_on`, as a streaming `OVER` is, and `block_on` does not nest.
        let runtime = Handle::try_current().ok();
        let loading = std::thread::Builder::new().name("thalweg-load".to_owned()).spawn(move || {
            let _entered = runtime.as_ref().map(Handle::enter);
            futures::executor::block_on(load(source))
        });
        let joined = loading.map_err(Error::invalid)?.join();
        let loaded: Arc<dyn Loaded> = joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?.into();
        if code.language != Language::Java {
            return Ok((loaded, self.overload.index));
        }
        // The jar may have been replaced since `CREATE FUNCTION`, by one with other overloads.
        let (planned, Description { kind, signatures, .. }) =
            (&description.signatures[self.overload.index], loaded.describe()?);
        let index =
            signatures.iter().position(|signature| signature == planned).filter(|_| kind == description.kind);
        let (usage, result) = (planned.usage(name), &planned.result);
        let changed =
            || Error::invalid(format!("its code no longer has `{usage} RETURNS {result}`: create it again"));
        Ok((loaded, index.ok_or_else(changed)?))
    }
}

impl Callable {
    pub fn description(&self) -> &Description {
        &self.pool.function.description
    }

    pub fn result_type(&self) -> &DataType {
        &self.pool.overload.result
    }

    /// Returns the arguments of `rows` calls as an instance takes them. Arrow's cast moves fields by name.
    pub fn arguments(&self, columns: &[ArrayRef], rows: usize) -> Result<RecordBatch> {
        let schema = &self.pool.overload.arguments;
        let typed = columns.iter().zip(schema.fields());
        let columns = typed.map(|(column, field)| cast_with_options(column, field.data_type(), &STRICT));
        let (columns, options) =
            (columns.collect::<Result<_, _>>()?, RecordBatchOptions::new().with_row_count(Some(rows)));
        Ok(RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)?)
    }

    /// Lets `work` use an instance. An error names the function, and its row of `arguments`.
    pub fn run<T>(
        &self,
        arguments: Option<&RecordBatch>,
        work: impl FnOnce(&mut dyn Instance) -> Result<T, Error>,
    ) -> Result<T> {
        let call = || {
            let is_closed = self.job.is_closed.read();
            if *is_closed {
                return Err(self.failure("cannot be called", Error::invalid("its job has ended")));
            }
            let idle = self.pool.idle.lock().pop();
            let mut instance = match idle {
                Some(instance) => instance,
                None => self.pool.open(&self.job).map_err(|error| self.failure("cannot be loaded", error))?,
            };
            let result = work(instance.as_mut()).map_err(|error| match arguments.zip(error.row) {
                Some((arguments, row)) if row < arguments.num_rows() => {
                    let values = rows::describe(arguments.columns(), row);
                    self.failure(&format!("failed for the arguments {values}"), error)
                }
                _ => self.failure("failed", error),
            })?;
            self.pool.idle.lock().push(instance);
            Ok(result)
        };
        run_blocking(|| unless_cancelled(&self.is_cancelled, call))
    }

    /// Checks that an instance has returned `rows` results of the right type.
    pub fn checked(&self, results: ArrayRef, rows: usize) -> Result<ArrayRef, Error> {
        check_length(results.len(), rows)?;
        let (found, wanted) = (results.data_type(), self.result_type());
        if found == wanted {
            return Ok(results);
        }
        let found = SqlType::from_arrow(found).map_err(Error::invalid)?;
        if !found.to_arrow().equals_datatype(wanted) {
            let wanted = SqlType::from_arrow(wanted).map_err(Error::invalid)?;
            return Err(Error::invalid(format!("it returned {found}, not {wanted}")));
        }
        Ok(cast_with_options(&results, wanted, &STRICT)?)
    }

    /// Returns the error of a job in which the function `did` something.
    pub fn failure(&self, did: &str, error: Error) -> DataFusionError {
        let message = format!("function `{}` {did}: {}", self.pool.function.name, error.message);
        DataFusionError::External(Box::new(Failure::new(error.kind, message)))
    }
}

pub fn check_length(found: usize, rows: usize) -> Result<(), Error> {
    if found == rows {
        return Ok(());
    }
    Err(Error::invalid(format!("it returned {found} values for {rows} rows")))
}

impl fmt::Debug for Callable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.pool.function.name)
    }
}

/// Gives this thread's other tasks to another meanwhile, so that slow user code holds up no other job.
pub(crate) fn run_blocking<T>(call: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(call),
        _ => call(),
    }
}

#[cfg(test)]
mod tests {
    use thalweg_connector_core::{ConnectorsConfig, Environment};
    use thalweg_graph::function::{Code, Kind, Signature};

    use super::*;

    struct Counted {
        _alive: Arc<()>,
    }

    impl Instance for Counted {}

    #[test]
    fn closing_ends_an_instance_to_which_a_plan_still_refers() {
        let environment = Environment::new(ConnectorsConfig::default()).unwrap();
        let job = JobFunctions::new(Arc::default(), environment.user_code);
        let code = Code { language: Language::Java, identifier: "F".to_owned(), resources: Vec::new() };
        let signatures =
            vec![Signature { parameters: Vec::new(), is_variadic: false, result: "INT".to_owned() }];
        let description = Description {
            kind: Kind::Scalar,
            signatures,
            is_deterministic: true,
            can_merge: false,
            can_retract: false,
        };
        let function = ExternalFunction::new("f".to_owned(), code, description).unwrap();
        let is_cancelled: IsCancelled = Arc::new(|| false);
        let callable = job.callable(&function, &[], &is_cancelled).unwrap();
        let alive = Arc::new(());
        callable.pool.idle.lock().push(Box::new(Counted { _alive: Arc::clone(&alive) }));
        job.close();
        assert_eq!(Arc::strong_count(&alive), 1);
        assert!(callable.run(None, |_| Ok(())).unwrap_err().to_string().contains("its job has ended"));
    }
}
