//! A program: a name, and the function that describes its job.

use std::sync::Arc;

use anyhow::Result;
use datafusion::error::DataFusionError;
use parking_lot::Mutex;
use thalweg_functions::{
    runtime::{Error, Instance},
    rust::{self, FunctionFactory},
};
use thalweg_graph::{Options, function::Description, parameters::Parameters};
use thalweg_plan::program::{Executable, ProgramSpec};
use thalweg_subprocess::Progress;
use thalweg_worker::program::{OperatorFactory, Registration, Resources, UserOperator, register};

use crate::{
    env::Env,
    graph::{NodeInput, Statement},
    layout::Layout,
    script::{Script, ScriptWriter},
    task_operator::TaskOperator,
};

type Build = dyn Fn(&Env) -> Result<()> + Send + Sync;
type Built = (Parameters, Arc<Layout>);

/// A program that can be written as a script, and whose operators can be run.
#[derive(Clone)]
pub struct Program {
    name: String,
    build: Arc<Build>,
    /// The last build, with its parameters. All operators of a job need the same.
    built: Arc<Mutex<Option<Built>>>,
}

impl Program {
    /// Creates the program without building it.
    pub fn new(name: &str, build: impl Fn(&Env) -> Result<()> + Send + Sync + 'static) -> Self {
        Self { name: name.to_owned(), build: Arc::new(build), built: Arc::default() }
    }

    /// Returns the program's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Lets the workers of this process run the program's operators and functions.
    pub fn register(&self) -> Registration {
        let factory = Arc::new(self.clone());
        rust::register(&self.name, Arc::downgrade(&factory) as _);
        register(&self.name, factory)
    }

    /// Builds the program with the parameters among `options`, and returns its script. `executable` is `None` if the
    /// workers are this executable.
    pub fn script(&self, options: &Options, executable: Option<&Executable>) -> Result<Script> {
        ScriptWriter { layout: &*self.layout(options)?, program: &self.name, executable }.write(options)
    }

    fn layout(&self, options: &Options) -> Result<Arc<Layout>> {
        let (parameters, mut built) = (Parameters::of(options), self.built.lock());
        if let Some((_, layout)) = built.as_ref().filter(|(earlier, _)| *earlier == parameters) {
            return Ok(Arc::clone(layout));
        }
        let env = Env::new(options);
        (self.build)(&env)?;
        let layout = Arc::new(Layout::of(env.graph.take())?);
        *built = Some((parameters, Arc::clone(&layout)));
        Ok(layout)
    }
}

impl FunctionFactory for Program {
    fn create(
        &self,
        name: &str,
        options: &Options,
        progress: Arc<Progress>,
    ) -> Result<(Description, Box<dyn Instance>), Error> {
        let refused = |why: String| Error::invalid(format!("program `{}` {why}", self.name));
        let layout = self.layout(options).map_err(|error| refused(format!("cannot be built: {error:#}")))?;
        let found = layout.graph.statements.iter().find_map(|statement| match statement {
            Statement::Function(function) if function.name == name => Some(function),
            _ => None,
        });
        let function = found.ok_or_else(|| {
            refused("does not add it here: its build function may depend only on its parameters".to_owned())
        })?;
        Ok((function.description.clone(), (function.open)(progress)))
    }
}

impl OperatorFactory for Program {
    fn create(
        &self,
        spec: &ProgramSpec,
        resources: Resources,
        progress: Arc<Progress>,
    ) -> datafusion::error::Result<Box<dyn UserOperator>> {
        let refused = |why: String| DataFusionError::Plan(format!("program `{}` {why}", self.name));
        let layout = self
            .layout(&resources.options)
            .map_err(|error| refused(format!("cannot be built on a worker: {error:#}")))?;
        let id = spec.definition.id as usize;
        if layout
            .operators
            .get(&id)
            .is_none_or(|operator| layout.signature(operator) != spec.definition.signature)
        {
            return Err(refused(
                "has other steps on a worker than when it was submitted: its build function may depend only on its \
                 parameters, not on files, the environment or the time"
                    .to_owned(),
            ));
        }
        Ok(match &layout.graph.nodes[id].input {
            NodeInput::Source(source) => (source.open)(progress),
            _ => Box::new(TaskOperator::new(&layout, spec, resources, progress)),
        })
    }
}
