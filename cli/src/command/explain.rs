//! A program's command `explain`: prints the plan of its job, or what the job would make of a savepoint.

use std::io::{self, Write as _};

use anyhow::{Context as _, Result};
use thalweg_console::runner::rows_of_first_column;
use thalweg_graph::escape;
use thalweg_program::Program;
use thalweg_sql::Outcome;

use super::{
    info::PlanningArgs,
    savepoint,
    source::{self, Source},
};

/// Prints the plan of the program's job without running it
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    planning: PlanningArgs,

    /// Print instead which state the job would keep if it started from this savepoint or checkpoint
    #[arg(long, value_name = "PATH", value_parser = savepoint::location)]
    upgrade: Option<String>,
}

pub async fn run(args: Args, program: Option<&Program>) -> Result<()> {
    let program = program.context("only a program has `explain`; for a script, use `thalweg info`")?;
    let options = args.planning.options()?;
    let script = source::build(program, &options, None)?;
    let upgrade = args.upgrade.map(|path| format!("UPGRADE '{}' FOR ", path.replace('\'', "''")));
    let script =
        format!("{}\nEXPLAIN {}{}", script.setup.trim_end(), upgrade.unwrap_or_default(), script.job);
    let print = |outcome| {
        let Outcome::Rows { batches, .. } = outcome else { return Ok(()) };
        let mut texts = batches.iter().flat_map(rows_of_first_column);
        texts.try_for_each(|text| writeln!(io::stdout(), "{}", escape::lines(text.trim_end())))
    };
    args.planning.rehearse(&Source::Program(program), &script, options, print).await
}
