//! The binary of `make run`: the command `sql`, in one process, on files and generators.

use std::process::ExitCode;

use anyhow::Result;
use clap::{Parser, Subcommand, error::ErrorKind};
use thalweg_local::{
    command::{CLIENT_LOG, report, runtime, warn},
    config::{self, Config, ConfigArgs},
    logging::{self, LogArgs},
    sql::{self, SqlArgs},
};

const COMPLETE_BINARY: &str = "This binary only runs SQL in its own process. For clusters and the other \
    commands, build `thalweg` with `make build FEATURES=cli`, or with `make install` for Kubernetes and \
    all connectors.";

/// Runs Flink SQL in one process, on files and generators
#[derive(Debug, Parser)]
#[command(name = "thalweg-local", version, after_help = COMPLETE_BINARY)]
struct Cli {
    #[command(flatten)]
    log: LogArgs,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Runs SQL: interactively, or from -f, -e or a pipe
    Sql {
        #[command(flatten)]
        config: ConfigArgs,
        #[command(flatten)]
        sql: SqlArgs,
    },
}

fn main() -> ExitCode {
    match Cli::try_parse() {
        Ok(cli) => run(cli).map_or_else(|error| report(&error), |()| 0).into(),
        Err(error) if matches!(error.kind(), ErrorKind::InvalidSubcommand | ErrorKind::UnknownArgument) => {
            eprintln!("{error}\n{COMPLETE_BINARY}");
            ExitCode::from(2)
        }
        Err(error) => error.exit(),
    }
}

fn run(cli: Cli) -> Result<()> {
    let Command::Sql { config, sql } = cli.command;
    thalweg_net::tls::install_default_provider();
    logging::init(&cli.log, CLIENT_LOG, None)?;
    let Config { options, warnings } = config::load(&config)?;
    warn(&warnings);
    sql::run(&runtime()?, sql, &options, &config::defined(&config), &|_| Ok(None))
}
