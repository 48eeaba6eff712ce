//! The programs whose operators this process can create. Closures are never shipped: each process builds the
//! program, and a plan names an operator by its id.

use std::sync::{Arc, Weak};

use datafusion::error::Result;
use parking_lot::Mutex;
use thalweg_plan::program::ProgramSpec;
use thalweg_subprocess::{Limits, Progress};

use super::{
    local::LocalOperator,
    user_operator::{Resources, UserOperator},
    watchdog::Watch,
};

static PROGRAMS: Mutex<Vec<(String, Weak<dyn OperatorFactory>)>> = Mutex::new(Vec::new());

/// Creates the operators of one program.
pub trait OperatorFactory: Send + Sync {
    /// Creates an instance of the operator, which shows its position in `progress`.
    fn create(
        &self,
        spec: &ProgramSpec,
        resources: Resources,
        progress: Arc<Progress>,
    ) -> Result<Box<dyn UserOperator>>;
}

/// Keeps a program in the registry.
#[must_use = "dropping this removes the program from the registry"]
pub struct Registration {
    _factory: Arc<dyn OperatorFactory>,
}

/// Lets the workers of this process run a program's operators.
pub fn register(program: &str, factory: Arc<dyn OperatorFactory>) -> Registration {
    crate::panic::note_locations();
    let mut programs = PROGRAMS.lock();
    programs.retain(|(_, factory)| factory.strong_count() > 0);
    programs.push((program.to_owned(), Arc::downgrade(&factory)));
    Registration { _factory: factory }
}

pub(super) fn find(program: &str) -> Option<Arc<dyn OperatorFactory>> {
    PROGRAMS
        .lock()
        .iter()
        .rev()
        .filter(|(name, _)| name == program)
        .find_map(|(_, factory)| factory.upgrade())
}

/// Creates an operator in this process. It needs `limits` unless a parent process keeps them.
pub(super) fn create(
    factory: &dyn OperatorFactory,
    spec: &ProgramSpec,
    resources: Resources,
    progress: Arc<Progress>,
    limits: Option<Limits>,
) -> Result<LocalOperator> {
    let (operator, definition) =
        (factory.create(spec, resources, Arc::clone(&progress))?, spec.definition.clone());
    let watch = limits.map(|limits| Watch::start(definition.clone(), Arc::clone(&progress), limits));
    Ok(LocalOperator { operator, definition, progress, watch })
}
