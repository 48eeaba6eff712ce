//! Plans a statement so that it fits the state of an earlier release (the options `table.exec.legacy-*`).
//!
//! The format version selects `legacy-state`, and manifests pass it on to later savepoints. The other options
//! are tried unless the current plan fits exactly. One stays on only if more state then fits, if only its
//! plan starts no operator empty, or if the statement is otherwise refused.

use thalweg_graph::{
    JobGraph, JobId, RuntimeMode,
    checkpoint::StateMeaning,
    job_graph::inherited_meanings,
    options::{
        CDC_EVENTS_DUPLICATE, CHECKED_INTEGERS, LEGACY_CAST, LEGACY_CLAUSES, LEGACY_OPERATORS, LEGACY_PLAN,
        LEGACY_STATE, LEGACY_VOLATILE_KEYS, RECOVERY_PATH, SqlDialect,
    },
};

use super::Session;
use crate::{
    bind::Binder,
    catalog::{DEFAULT_DATABASE, FIRST_DATABASE},
    parser::{Command, Statement},
    planner::{Root, RootOutput, fitting_states},
};

pub(super) const LEGACY_KEYS_WARNING: &str = "`table.exec.legacy-volatile-keys` is on, so keys that call a \
    function such as `RAND()` are computed again and may give wrong rows: start the job without state";

pub(super) const LEGACY_PLAN_WARNING: &str = "`table.exec.legacy-plan` is on, so the job keeps an earlier \
    release's plan, which may give wrong rows: start the job without state";

pub(super) const LEGACY_CLAUSES_WARNING: &str = "`table.exec.legacy-clauses` is on, so the job ignores `w` in \
    `OVER (w ..)` and `GROUPING SETS` after keys, which may give wrong rows: start the job without state";

pub(super) const LEGACY_OPERATORS_WARNING: &str = "`table.exec.legacy-operators` is on, so the job keeps an \
    earlier release's operators, which may need more time and state: start the job without state";

const LEGACY_STATE_WARNING: &str = "`table.exec.legacy-state` is on, so the job keeps an earlier release's \
    answers, which are wrong for some joins, subqueries and types: start the job without state";

const UNCHECKED_WARNING: &str = "the state fits only a plan without `table.exec.checked-integers`, so the \
    job's integers wrap around on overflow: start the job without state";

const LEGACY_DIALECT_WARNING: &str = "the state fits only a plan that ignores `table.sql-dialect`, as earlier \
    releases did, so the job keeps Flink's meaning: start the job without state";

impl Session {
    /// Gives a translated statement Flink's meaning if only that fits the restored state. Returns the copy of the
    /// session that must then run it.
    pub(super) async fn with_legacy_dialect(&self, statement: &Statement, job: JobId) -> Option<Box<Self>> {
        if statement.dialect() != SqlDialect::Hive || !statement.kind().makes_job() {
            return None;
        }
        let hiveql = statement.hiveql()?;
        let mut stored = inherited_meanings(&self.options);
        if stored.is_empty() {
            let checkpoint = self.options.get(&RECOVERY_PATH).ok().filter(|url| !url.is_empty())?;
            stored = self.connectors.checkpoint(&checkpoint).await.ok()?.meanings;
        }
        let written = hiveql.default_command()?;
        let translated = statement.command().ok()?;
        let fits = |graph: &JobGraph| fit(graph, &stored) == Some((stored.len(), true));
        if Box::pin(self.try_plan(&translated, job)).await.as_ref().is_some_and(fits) {
            return None;
        }
        let legacy = Box::new(self.with_option_on(Binder::LEGACY_DIALECT)?);
        let fitting = Box::pin(legacy.with_fitting_options(&written, job, &stored)).await;
        let older = Box::pin(fitting.as_ref().unwrap_or(&*legacy).try_plan(&written, job)).await?;
        // All checkpoints without meanings are older than the dialects.
        if !stored.is_empty() && !fits(&older) {
            return None;
        }
        tracing::warn!(%job, "{LEGACY_DIALECT_WARNING}");
        hiveql.use_default_meaning();
        Some(legacy)
    }

    /// Returns a copy of the session with the option on that the restored state needs, unless the user has set
    /// the option.
    pub(super) async fn with_legacy_state(
        &self,
        statement: &Statement,
        command: &Command,
        job: JobId,
    ) -> Option<Self> {
        let (command, upgrade) = match command {
            Command::Explain(explain) => (explain.command.as_ref(), explain.upgrade.clone()),
            _ if statement.kind().makes_job() => (command, None),
            _ => return None,
        };
        let mut stored = inherited_meanings(&self.options);
        if stored.is_empty() {
            let checkpoint =
                upgrade.or(self.options.get(&RECOVERY_PATH).ok()).filter(|url| !url.is_empty())?;
            // The planner reports a checkpoint that cannot be read, if the job needs it.
            let manifest = self.connectors.checkpoint(&checkpoint).await.ok()?;
            if manifest.has_legacy_state()
                && let Some(legacy) = self.with_option_on(LEGACY_STATE.name)
            {
                tracing::warn!(%job, "{LEGACY_STATE_WARNING}");
                return Some(legacy);
            }
            stored = manifest.meanings;
        }
        Box::pin(self.with_fitting_options(command, job, &stored)).await
    }

    /// No format version tells which plan wrote the state, so all are tried. The newest wins a tie.
    async fn with_fitting_options(
        &self,
        command: &Command,
        job: JobId,
        stored: &[StateMeaning],
    ) -> Option<Self> {
        let mut best = Box::pin(self.try_plan(command, job)).await;
        let mut chosen: Option<Self> = None;
        for (name, warning) in [
            (CHECKED_INTEGERS.name, UNCHECKED_WARNING),
            (LEGACY_OPERATORS.name, LEGACY_OPERATORS_WARNING),
            (LEGACY_PLAN.name, LEGACY_PLAN_WARNING),
            (LEGACY_VOLATILE_KEYS.name, LEGACY_KEYS_WARNING),
            (LEGACY_CLAUSES.name, LEGACY_CLAUSES_WARNING),
            (Binder::LEGACY_DIALECT, LEGACY_DIALECT_WARNING),
        ] {
            let best_fit = best.as_ref().and_then(|graph| fit(graph, stored));
            if best_fit == Some((stored.len(), true)) {
                break;
            }
            let session = chosen.as_ref().unwrap_or(self);
            let legacy = if name == CHECKED_INTEGERS.name {
                session.without_checks()
            } else {
                session.with_option_on(name)
            };
            let Some(legacy) = legacy else { continue };
            let Some(older) = Box::pin(legacy.try_plan(command, job)).await else { continue };
            let is_better = match &best {
                // All checkpoints without meanings are older than these options.
                Some(newer) if stored.is_empty() => older.state_meanings() != newer.state_meanings(),
                _ => fit(&older, stored) > best_fit,
            };
            if is_better {
                best = Some(older);
                chosen = Some(legacy);
                tracing::warn!(%job, "{warning}");
            }
        }
        chosen
    }

    /// Returns `None` if the statement is refused or is no stream.
    async fn try_plan(&self, command: &Command, job: JobId) -> Option<JobGraph> {
        let state = self.state();
        let (query, inserts) = match command {
            Command::Insert(insert) => (None, std::slice::from_ref(insert)),
            Command::StatementSet(inserts) => (None, &inserts[..]),
            Command::Query(query) => (Some(query), &[][..]),
            Command::CreateTable(create) => (Some(create.query.as_ref()?), &[][..]),
            _ => return None,
        };
        let mode = match query {
            Some(query) => self.mode(&[query], &state).ok(),
            None => self.insert_mode(inserts, &state).ok(),
        };
        let mode = mode.filter(|mode| *mode == RuntimeMode::Streaming)?;
        let roots = match query {
            Some(_) => self.stream_roots(command, &state).await?,
            None => self.insert_roots(inserts, &state, mode).await.ok()?,
        };
        self.plan_anew(roots, "", job, &state, mode).await.ok()
    }

    /// Returns `None` if integers are not checked anyway.
    fn without_checks(&self) -> Option<Self> {
        self.options.get(&CHECKED_INTEGERS).unwrap_or_default().then(|| {
            let mut session = self.clone();
            session.options.0.insert(CHECKED_INTEGERS.name.to_owned(), false.to_string());
            session
        })
    }

    /// Returns `None` if the option is set.
    fn with_option_on(&self, name: &str) -> Option<Self> {
        let mut session = self.clone();
        // The releases that need the other legacy options ignored these two.
        if name != LEGACY_OPERATORS.name && name != Binder::LEGACY_DIALECT {
            session.options.0.remove(CDC_EVENTS_DUPLICATE.name);
            session.options.0.remove(LEGACY_CAST.name);
        }
        session.options.0.insert(name.to_owned(), true.to_string()).is_none().then_some(session)
    }

    /// A checkpoint identifies a sink by its table's path. In legacy state, that has the former name of a
    /// catalog's first database.
    pub(super) fn use_legacy_sink_name(&self, root: &mut Root) {
        if let RootOutput::Sink(sink) = &mut root.output
            && sink.table.path.database == FIRST_DATABASE
            && self.catalogs.has_alias(&sink.table.path.catalog)
        {
            sink.table.path.database = DEFAULT_DATABASE.to_owned();
        }
    }
}

/// Returns how many of the `stored` states the job would restore, and whether it needs no others.
fn fit(graph: &JobGraph, stored: &[StateMeaning]) -> Option<(usize, bool)> {
    let needed = graph.state_meanings().len();
    let fitting = fitting_states(graph.clone(), stored).ok()?;
    Some((fitting, fitting == needed))
}
