//! Plans a statement so that it fits a checkpoint of an earlier release (`table.exec.legacy-state`).

use thalweg_graph::{
    checkpoint::Manifest,
    options::{LEGACY_STATE, RECOVERY_PATH},
};

use super::Session;
use crate::{
    catalog::{DEFAULT_DATABASE, FIRST_DATABASE},
    parser::{Command, Statement, command::Explain},
    planner::{Root, RootOutput},
};

impl Session {
    /// Returns a copy of the session with the option on, if the statement restores such a checkpoint and the
    /// user has not set the option.
    pub(super) async fn with_legacy_state(&self, statement: &Statement, command: &Command) -> Option<Self> {
        let is_planned = statement.kind().makes_job() || matches!(command, Command::Explain(_));
        let checkpoint = match command {
            Command::Explain(Explain { upgrade: Some(checkpoint), .. }) => checkpoint.clone(),
            _ => self.options.get(&RECOVERY_PATH).ok()?,
        };
        if !is_planned || checkpoint.is_empty() || self.options.0.contains_key(LEGACY_STATE.name) {
            return None;
        }
        // The planner reports a checkpoint that cannot be read, if the job needs it.
        let manifest = self.connectors.checkpoint(&checkpoint).await.ok()?;
        (manifest.version <= Manifest::LEGACY_STATE_VERSION).then(|| {
            let mut session = self.clone();
            session.options.0.insert(LEGACY_STATE.name.to_owned(), true.to_string());
            session
        })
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
