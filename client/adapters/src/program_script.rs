//! How a JobManager gets the script of an uploaded program: both ends of the command `program-script`.
//!
//! The request and the response are one frame of JSON each, so that no parameter is on a command line. Every
//! build must understand them, because only the script tells which protocol version an executable speaks.

use std::{fs::File, io, os::fd::AsFd as _, path::Path, process::Command};

use anyhow::{Context as _, Result, anyhow};
use serde::{Deserialize, Serialize};
use thalweg_graph::Options;
use thalweg_subprocess::{Child, Limits, frame};

/// The only argument of a program that is asked for its script.
pub const COMMAND: &str = "program-script";

/// What a program needs to write its script.
#[derive(Serialize, Deserialize)]
pub struct Request {
    /// The session's options, with the parameters.
    pub options: Options,
    /// Where workers find the executable.
    pub url: String,
    /// The SHA-256 of the executable, in hexadecimal.
    pub digest: String,
}

/// The script, or the error of the program's build function.
type Response = Result<String, String>;

/// Starts the executable at `path` and blocks until it has answered.
pub(crate) fn ask(path: &Path, request: &Request) -> Result<String> {
    let mut command = Command::new(path);
    command.arg(COMMAND);
    let name = format!("executable `{}`", request.url);
    let child = Child::spawn(&name, command, Limits::of(&request.options)?);
    let mut child =
        child.context("it does not start; build it for the system and processor of the cluster")?;
    let parts = child.call(&[&serde_json::to_vec(request)?]);
    let parts = parts.map_err(|error| anyhow!("{error}. Its `main` must call `thalweg::program`"))?;
    let response = parts.first().and_then(|part| serde_json::from_slice::<Response>(part).ok());
    response.context("its process gave no valid answer")?.map_err(|text| anyhow!(text))
}

/// Answers the parent's request, which comes on the standard input, with the result of `script`.
pub fn answer(script: impl FnOnce(Request) -> Result<String>) -> Result<()> {
    let mut parent = File::from(io::stdin().as_fd().try_clone_to_owned()?);
    let parts = frame::read(&mut parent).unwrap_or_default();
    let request = parts.first().and_then(|part| serde_json::from_slice(part).ok());
    let request = request.context("only a JobManager runs this command")?;
    let response: Response = script(request).map_err(|error| format!("{error:#}"));
    Ok(frame::write(&mut parent, &[&serde_json::to_vec(&response)?])?)
}
