//! The command line: one module for each command. Verbs, flags and wording are Flink's where Flink has them.

use std::process::ExitCode;

use anyhow::Result;
use clap::{Parser, Subcommand};
use thalweg_scheduler::LogRing;
use tokio::runtime::{Builder, Runtime};

use crate::{
    logging::{self, LogArgs},
    output,
    runner::{Interrupted, StatementFailed},
};

mod address;
mod cancel;
mod info;
mod jobmanager;
mod list;
mod quorum;
mod rescale;
mod run;
mod savepoint;
mod schedule;
mod sql;
mod token;
mod transactions;
mod worker;

/// Runs Flink SQL as batch and streaming jobs, in one process or on a cluster
#[derive(Debug, Parser)]
#[command(name = "thalweg", version, propagate_version = true, max_term_width = 110)]
pub struct Cli {
    #[command(flatten)]
    log: LogArgs,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Sql(sql::Args),
    Run(run::Args),
    List(list::Args),
    Info(info::Args),
    Cancel(cancel::Args),
    Jobmanager(jobmanager::Args),
    Quorum(quorum::Args),
    Schedule(schedule::Args),
    Token(token::Args),
    #[command(alias = "taskmanager")]
    Worker(worker::Args),
    Stop(savepoint::StopArgs),
    Savepoint(savepoint::SavepointArgs),
    Checkpoint(savepoint::CheckpointArgs),
    Rescale(rescale::Args),
    Transactions(transactions::Args),
}

impl Cli {
    /// Runs the selected command and returns the process's exit code.
    pub fn run(self) -> ExitCode {
        match self.dispatch() {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) if output::is_closed_pipe(&error) => ExitCode::from(SIGPIPE_CODE),
            Err(error) if error.is::<Interrupted>() => ExitCode::from(SIGINT_CODE),
            // The error has already been printed.
            Err(error) if error.is::<StatementFailed>() => ExitCode::FAILURE,
            Err(error) => {
                eprintln!("error: {error:#}");
                ExitCode::FAILURE
            }
        }
    }

    fn dispatch(self) -> Result<()> {
        let is_server = matches!(self.command, Command::Jobmanager(_) | Command::Worker(_));
        // Client commands report problems themselves, so by default they log only errors.
        let log = LogRing::default();
        let ring = matches!(self.command, Command::Jobmanager(_)).then(|| log.clone());
        logging::init(&self.log, if is_server { SERVER_LOG } else { "error" }, ring)?;
        let runtime = runtime()?;
        match self.command {
            Command::Sql(args) => sql::run(&runtime, args),
            Command::Run(args) => runtime.block_on(run::run(args)),
            Command::List(args) => runtime.block_on(list::run(args)),
            Command::Info(args) => runtime.block_on(info::run(args)),
            Command::Cancel(args) => runtime.block_on(cancel::run(args)),
            Command::Jobmanager(args) => runtime.block_on(jobmanager::run(args, log)),
            Command::Token(args) => runtime.block_on(token::run(args)),
            Command::Quorum(args) => runtime.block_on(quorum::run(args)),
            Command::Schedule(args) => runtime.block_on(schedule::run(args)),
            Command::Worker(args) => runtime.block_on(worker::run(args)),
            Command::Stop(args) => runtime.block_on(savepoint::stop(args)),
            Command::Savepoint(args) => runtime.block_on(savepoint::savepoint(args)),
            Command::Transactions(args) => runtime.block_on(transactions::run(args)),
            Command::Rescale(args) => runtime.block_on(rescale::run(args)),
            Command::Checkpoint(args) => runtime.block_on(savepoint::checkpoint(args)),
        }
    }
}

/// The default log filter of servers. openraft logs every step at `info`, which is too much.
const SERVER_LOG: &str = "info,openraft=warn";

/// By shell convention, 128 plus the signal number.
const SIGINT_CODE: u8 = 130;
const SIGPIPE_CODE: u8 = 141;

/// Builds the runtime for RPC, file I/O and timers. Tasks compute on the worker's own threads.
fn runtime() -> Result<Runtime> {
    Ok(Builder::new_multi_thread().worker_threads(2).thread_name("thalweg-io").enable_all().build()?)
}

fn warn(warnings: &[String]) {
    warnings.iter().for_each(|warning| eprintln!("[WARNING] {warning}"));
}
