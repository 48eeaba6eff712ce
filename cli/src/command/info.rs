//! `thalweg info`: prints a script's plans without running it, like `flink info`.

use std::{
    fs,
    io::{self, Write as _},
    path::PathBuf,
    sync::Arc,
};

use anyhow::{Context as _, Result};
use thalweg_adapters::{catalog::Folders, connectors, job_id};
use thalweg_client::remote::RemoteCatalogs;
use thalweg_console::{output, report, runner::StatementFailed};
use thalweg_graph::{explain, options};
use thalweg_plan::Target;
use thalweg_sql::{Outcome, Session, session::ParsedTables};

use super::{cluster::ClusterArgs, parameters::ParameterArgs};

/// Prints the plan of each job of a script as JSON, without running it; for a cluster's slots with -m or -yid
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    cluster: ClusterArgs,

    #[command(flatten)]
    parameters: ParameterArgs,

    /// Parallelism to plan for
    #[arg(short, long, value_name = "N")]
    parallelism: Option<u32>,

    /// Path of the SQL script
    script: PathBuf,
}

pub async fn run(args: Args) -> Result<()> {
    let options = args.parameters.added_to(&args.cluster.load()?);
    let script = fs::read_to_string(&args.script)
        .with_context(|| format!("cannot read the script `{}`", args.script.display()))?;
    let parallelism = match args.parallelism {
        Some(parallelism) => parallelism,
        None => options.get(&options::PARALLELISM_DEFAULT)?,
    };
    let (max_slots, catalogs) = match args.cluster.connect_if_chosen(&options).await? {
        Some(rest) => (rest.slots().await?, RemoteCatalogs::of(&rest).await),
        None => (parallelism, Some(Arc::new(Folders::of(&options)?) as _)),
    };
    let target = Target::Cluster { parallelism, max_slots: max_slots.max(1) };
    let mut session = Session::new(connectors::open(&options)?, options, target);
    session.rehearse();
    if let Some(catalogs) = catalogs {
        session.use_catalog_stores(catalogs, ParsedTables::default());
    }
    if let Err(error) = print_plans(&mut session, &script).await {
        if output::is_closed_pipe(&error) {
            return Err(error);
        }
        eprintln!("{}", report::statement_error(&error, &script));
        return Err(StatementFailed.into());
    }
    Ok(())
}

async fn print_plans(session: &mut Session, script: &str) -> Result<()> {
    for statement in Session::parse_with(script, session.options())? {
        if let Outcome::Job(graph) = session.execute(&statement, job_id::random()).await? {
            writeln!(io::stdout(), "{:#}", explain::json(&graph))?;
        }
    }
    Ok(())
}
