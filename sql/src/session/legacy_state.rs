//! Plans a statement so that it fits the state of an earlier release (`table.exec.legacy-state` and
//! `table.exec.legacy-volatile-keys`).

use thalweg_graph::{
    JobGraph, JobId, RuntimeMode,
    checkpoint::{Manifest, StateMeaning},
    job_graph::inherited_meanings,
    options::{CDC_EVENTS_DUPLICATE, LEGACY_CAST, LEGACY_STATE, LEGACY_VOLATILE_KEYS, RECOVERY_PATH},
};

use super::Session;
use crate::{
    catalog::{DEFAULT_DATABASE, FIRST_DATABASE},
    parser::{Command, Statement},
    planner::{Root, RootOutput, fitting_states, has_volatile_call},
};

pub(super) const LEGACY_KEYS_WARNING: &str = "`table.exec.legacy-volatile-keys` is on, so keys that call a \
    function such as `RAND()` are computed again and may give wrong rows: start the job without state";

impl Session {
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
            if manifest.version <= Manifest::LEGACY_STATE_VERSION
                && let Some(legacy) = self.with_option_on(LEGACY_STATE.name)
            {
                return Some(legacy);
            }
            stored = manifest.meanings;
        }
        match self.with_legacy_keys(command, job, &stored).await {
            Some(legacy) => Some(legacy),
            None => Box::pin(self.without_ignored_options(command, job, &stored)).await,
        }
    }

    /// Earlier releases ignored these options, so state may have been written without them.
    async fn without_ignored_options(
        &self,
        command: &Command,
        job: JobId,
        stored: &[StateMeaning],
    ) -> Option<Self> {
        let mut legacy = self.clone();
        let mut ignored = vec![CDC_EVENTS_DUPLICATE.name, LEGACY_CAST.name];
        ignored.retain(|name| legacy.options.0.remove(*name).is_some());
        if ignored.is_empty() {
            return None;
        }
        let (new_empty, new_restored) = Box::pin(self.count_states(command, job, stored)).await?;
        let (old_empty, old_restored) = Box::pin(legacy.count_states(command, job, stored)).await?;
        // State that only the new plan finds shows that the options were in effect.
        (old_empty < new_empty && old_restored >= new_restored).then(|| {
            tracing::warn!(%job, ?ignored, "these options stay off, as the state was written without them");
            legacy
        })
    }

    /// Returns how many stateful operators would start empty, and how many would get their state.
    async fn count_states(
        &self,
        command: &Command,
        job: JobId,
        stored: &[StateMeaning],
    ) -> Option<(usize, usize)> {
        let state = self.state();
        let roots = self.stream_roots(command, &state).await?;
        let graph = self.plan_anew(roots, "", job, &state, RuntimeMode::Streaming).await.ok()?;
        let all = graph.state_meanings().len();
        let fitting = fitting_states(graph, stored).ok()?;
        Some((all.saturating_sub(fitting), fitting))
    }

    /// No format version tells whether the state has its volatile keys, so both plans are tried.
    async fn with_legacy_keys(&self, command: &Command, job: JobId, stored: &[StateMeaning]) -> Option<Self> {
        let legacy = self.with_option_on(LEGACY_VOLATILE_KEYS.name)?;
        let new = Box::pin(self.plan_if_volatile(command, job)).await?;
        let old = Box::pin(legacy.plan_if_volatile(command, job)).await?;
        let lacks_keys = match stored {
            // All checkpoints without meanings are older than stored keys.
            [] => old.state_meanings() != new.state_meanings(),
            _ => fitting_states(old, stored).ok()? > fitting_states(new, stored).ok()?,
        };
        lacks_keys.then(|| {
            tracing::warn!(%job, "{LEGACY_KEYS_WARNING}");
            legacy
        })
    }

    async fn plan_if_volatile(&self, command: &Command, job: JobId) -> Option<JobGraph> {
        let (state, mode) = (self.state(), RuntimeMode::Streaming);
        let roots = self.stream_roots(command, &state).await?;
        let mut plans: Vec<_> = roots.iter().map(|root| &root.plan).collect();
        let operators = self.binder(&state, mode).bind_operators(&plans).await.ok()?;
        plans.extend(operators.iter().flat_map(|operator| &operator.inputs));
        if !plans.into_iter().any(has_volatile_call) {
            return None;
        }
        self.plan_anew(roots, "", job, &state, mode).await.ok()
    }

    /// Returns `None` if the option is set.
    fn with_option_on(&self, name: &str) -> Option<Self> {
        let mut session = self.clone();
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
