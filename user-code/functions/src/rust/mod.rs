//! The functions of Rust programs. Closures are never shipped: each process builds the program, and finds a
//! function by its name.
//!
//! A program that is linked into this process runs them on threads. Any other runs as a child process, whose
//! main is [`serve`].

mod registry;
mod linked;
mod serve;

use std::{process::Command, sync::Arc};

use async_trait::async_trait;
use thalweg_connector_core::user_code::LocalCopy;
use thalweg_graph::function::{Code, Description, Language};
use thalweg_subprocess::{Limits, Progress};

use self::{linked::OnThread, registry::create};
pub use self::{
    registry::{FunctionFactory, register},
    serve::serve,
};
use crate::{
    ipc::{Process, Request},
    runtime::{Error, Instance, Loaded, Overload, Runtime, Source},
};

/// The only argument with which a worker starts a program for one of its functions.
pub const HOST_COMMAND: &str = "function-host";

/// Returns where a program's function is. `executable` is a URL and a digest, unless the program is the
/// worker.
pub fn code(program: &str, function: &str, executable: Option<(&str, &str)>) -> Code {
    let resources = executable.map(|(url, digest)| format!("{url}#{digest}")).into_iter().collect();
    Code { language: Language::Rust, identifier: format!("{program}/{function}"), resources }
}

/// The runtime for `LANGUAGE RUST`.
pub(crate) struct Rust;

struct Program {
    source: Source,
    executable: Option<Arc<LocalCopy>>,
}

#[async_trait]
impl Runtime for Rust {
    async fn load(&self, source: Source) -> Result<Box<dyn Loaded>, Error> {
        let Some(resource) = source.code.resources.first() else {
            return Ok(Box::new(Program { source, executable: None }));
        };
        let (url, digest) = resource.rsplit_once('#').unwrap_or((resource, ""));
        let copy = source.user_code.fetch_executable(url).await?;
        if copy.digest != digest {
            return Err(Error::invalid(format!(
                "`{url}` has changed since it was submitted: submit the program again"
            )));
        }
        Ok(Box::new(Program { source, executable: Some(copy) }))
    }
}

impl Loaded for Program {
    fn describe(&self) -> Result<Description, Error> {
        Ok(match &self.executable {
            Some(executable) => self.start(executable)?.1,
            None => {
                create(&self.source.code.identifier, &self.source.options, Arc::new(Progress::private()?))?.0
            }
        })
    }

    fn open(&self, overload: &Overload) -> Result<Box<dyn Instance>, Error> {
        if let Some(executable) = &self.executable {
            return self.start(executable)?.0.open(overload);
        }
        let (Source { code, options, .. }, progress) = (&self.source, Arc::new(Progress::private()?));
        let (_, instance) = create(&code.identifier, options, Arc::clone(&progress))?;
        Ok(Box::new(OnThread::start(instance, progress, Limits::of(options)?.timeout)?))
    }
}

impl Program {
    fn start(&self, executable: &LocalCopy) -> Result<(Process, Description), Error> {
        let mut command = Command::new(&executable.path);
        command.arg(HOST_COMMAND);
        let (identifier, options) = (self.source.code.identifier.clone(), Some(self.source.options.clone()));
        let load = Request::Load { identifier, path: Vec::new(), options };
        Process::start(
            &self.source,
            command,
            &load,
            "build it for the processor and the C library of the workers",
        )
    }
}
