//! The programs whose functions this process can create.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use thalweg_graph::{Options, function::Description};
use thalweg_subprocess::Progress;

use crate::runtime::{Error, Instance};

static PROGRAMS: Mutex<Vec<(String, Weak<dyn FunctionFactory>)>> = Mutex::new(Vec::new());

/// Creates the functions of one program.
pub trait FunctionFactory: Send + Sync {
    /// Creates an instance of the function `name`, which catches its panics and shows its row in `progress`.
    fn create(
        &self,
        name: &str,
        options: &Options,
        progress: Arc<Progress>,
    ) -> Result<(Description, Box<dyn Instance>), Error>;
}

/// Lets this process run a program's functions, for as long as the factory lives.
pub fn register(program: &str, factory: Weak<dyn FunctionFactory>) {
    let mut programs = PROGRAMS.lock();
    programs.retain(|(_, factory)| factory.strong_count() > 0);
    programs.push((program.to_owned(), factory));
}

pub(super) fn create(
    identifier: &str,
    options: &Options,
    progress: Arc<Progress>,
) -> Result<(Description, Box<dyn Instance>), Error> {
    let find = |(program, factory): &(String, Weak<dyn FunctionFactory>)| {
        Some((identifier.strip_prefix(program.as_str())?.strip_prefix('/')?, factory.upgrade()?))
    };
    let found = PROGRAMS.lock().iter().rev().find_map(find);
    let absent = "a function in Rust exists only in its program, which adds it with `Env::create_function`";
    let (name, factory) = found.ok_or_else(|| Error::invalid(absent))?;
    factory.create(name, options, progress)
}
