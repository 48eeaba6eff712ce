//! `thalweg doctor`: checks whether jobs can run on a Hadoop cluster, or read a database's log.

mod job_manager;
mod change_logs;

use std::{
    io::{self, Write as _},
    path::PathBuf,
};

use anyhow::{Context as _, Result, ensure};
use thalweg_process::interrupt::{Shutdown, interruptible};
use thalweg_yarn::doctor::{Check, Doctor, Verdict};

use super::{application_flags::ApplicationArgs, warn};
use crate::config::{self, Config, ConfigArgs};

const SUBJECT_WIDTH: usize = 16;

/// Checks a Hadoop cluster, from its configuration to one small container, and leaves nothing behind
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Also check that the NameNodes let the login impersonate this user
    #[arg(long, value_name = "USER", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    impersonate: Option<String>,

    /// Check instead the servers of this script's `mysql-cdc` and `postgres-cdc` tables
    #[arg(long, value_name = "SCRIPT", conflicts_with = "impersonate")]
    cdc: Option<PathBuf>,

    #[command(flatten)]
    config: ConfigArgs,

    #[command(flatten)]
    application: ApplicationArgs,
}

pub async fn run(args: Args) -> Result<()> {
    let Config { mut options, warnings } = config::load(&args.config)?;
    warn(&warnings);
    args.application.apply_to(&mut options)?;
    let binary = thalweg_deploy::own_binary().context("cannot find this program's file")?;
    let mut failed = Vec::new();
    let mut report = |check: Check| {
        // A closed pipe must not keep the doctor from cleaning up.
        let _ = writeln!(io::stdout(), "{}", line(&check));
        failed.extend((check.verdict == Verdict::Failed).then_some(check.subject));
    };
    if let Some(script) = &args.cdc {
        Box::pin(change_logs::check(script, options)).await?.into_iter().for_each(report);
        ensure!(failed.is_empty(), "checks have failed ({})", failed.join(", "));
        return Ok(());
    }
    let mut doctor = Doctor::new(options.clone(), &mut report);
    let checks = async {
        Box::pin(doctor.run(&binary, args.impersonate.as_deref(), |step| eprintln!("[INFO] {step}"))).await;
        for check in Box::pin(job_manager::check(&options)).await {
            doctor.report(check);
        }
        anyhow::Ok(())
    };
    let ran = interruptible(&mut Shutdown::listen()?, checks).await;
    doctor.clean_up().await;
    ran?;
    ensure!(
        failed.is_empty(),
        "checks have failed ({}); those that depend on them did not run",
        failed.join(", ")
    );
    Ok(())
}

fn line(Check { verdict, subject, text }: &Check) -> String {
    let verdict = match verdict {
        Verdict::Ok => "ok",
        Verdict::Warning => "WARN",
        Verdict::Failed => "FAIL",
    };
    let start = format!("{verdict:<6}{subject:<SUBJECT_WIDTH$} ");
    let lines = Vec::from_iter(text.lines().map(|line| line.replace(char::is_control, " ")));
    format!("{start}{}", lines.join(&format!("\n{}", " ".repeat(start.len()))))
}
