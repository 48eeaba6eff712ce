//! `thalweg doctor --cdc`: checks the settings and rights that a script's CDC tables need.

use std::{fs, path::Path};

use anyhow::{Context as _, Result, ensure};
use thalweg_adapters::{connectors, job_id, session};
use thalweg_graph::{Options, statement::Action, text_file};
use thalweg_plan::{Target, step::SYNC_DATABASE};
use thalweg_sql::{Session, Statement};
use thalweg_yarn::doctor::{Check, Verdict};

/// Declares the script's tables without lasting effect, and leaves out its jobs but for `sync_database`.
pub async fn check(file: &Path, options: Options) -> Result<Vec<Check>> {
    let script = fs::read(file)
        .and_then(text_file::into_text)
        .with_context(|| format!("cannot read `{}`", file.display()))?;
    let statements = Session::parse_with(&script, &options)?;
    let mut session = session::open(
        connectors::open(&connectors::with_user_code(&options))?,
        options,
        Target::Embedded { threads: 1 },
    );
    session.rehearse();
    let mut checks = Vec::new();
    for statement in statements.iter().filter(|statement| !statement.kind().makes_job() || is_sync(statement))
    {
        if let Err(error) = session.execute(statement, job_id::random()).await {
            let subject = format!("line {}", statement.position().line);
            checks.push(Check { verdict: Verdict::Failed, subject, text: error.message });
        }
    }
    for (path, outcome) in session.check_change_logs().await {
        let (verdict, text) = match outcome {
            Ok(()) => (Verdict::Ok, "the server logs whole rows, and the user may read the log".to_owned()),
            Err(error) => (Verdict::Failed, error.message),
        };
        checks.push(Check { verdict, subject: path.table, text });
    }
    ensure!(!checks.is_empty(), "`{}` declares no table of `mysql-cdc` or `postgres-cdc`", file.display());
    Ok(checks)
}

fn is_sync(statement: &Statement) -> bool {
    Session::describe_statement(statement).is_ok_and(|description| {
        description.action == Action::Call
            && description.names.iter().any(|name| name.eq_ignore_ascii_case(SYNC_DATABASE))
    })
}
