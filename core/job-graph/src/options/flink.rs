//! Flink's options that have no key here: other names of our options, and those that change no result.

use super::{Options, check};

/// Each alias with its option. If several aliases of an option are set, the first wins.
const ALIASES: &[(&str, &str)] = &[
    ("execution.savepoint.path", super::RECOVERY_PATH.name),
    ("execution.savepoint.ignore-unclaimed-state", super::RECOVERY_IGNORE_UNCLAIMED.name),
    ("state.checkpoints.dir", super::CHECKPOINT_DIR.name),
    ("state.backend.fs.checkpointdir", super::CHECKPOINT_DIR.name),
    ("state.checkpoints.num-retained", super::CHECKPOINTS_RETAINED.name),
    ("state.savepoints.dir", super::SAVEPOINT_DIR.name),
    ("savepoints.state.backend.fs.dir", super::SAVEPOINT_DIR.name),
    ("state.backend", super::STATE_BACKEND.name),
    ("restart-strategy", super::RESTART_STRATEGY.name),
    ("table.exec.resource.default-parallelism", super::PARALLELISM_DEFAULT.name),
    ("execution.buffer-timeout.interval", super::BUFFER_TIMEOUT.name),
    ("table.display.max-column-width", super::COLUMN_WIDTH_MAX.name),
    ("jobmanager.adaptive-batch-scheduler.avg-data-volume-per-task", super::DATA_VOLUME_PER_TASK.name),
    ("jobmanager.adaptive-batch-scheduler.speculative.enabled", super::SPECULATIVE_EXECUTION.name),
    ("taskmanager.tmp.dirs", super::TMP_DIRS.name),
    ("slotmanager.taskmanager-timeout", super::WORKER_IDLE_TIMEOUT.name),
    ("jobmanager.web.submit.enable", super::SUBMIT_ENABLE.name),
    ("jobmanager.web.upload.dir", super::UPLOAD_DIR.name),
];

/// The prefixes of options that only tune Flink's own runtime, or ask for a weaker guarantee than jobs have.
const HARMLESS: &[&str] = &[
    "execution.checkpointing.aligned-checkpoint-timeout",
    "execution.checkpointing.incremental",
    "execution.checkpointing.max-concurrent-checkpoints",
    "execution.checkpointing.mode",
    "execution.checkpointing.storage",
    "execution.checkpointing.unaligned",
    "pipeline.object-reuse",
    "pipeline.operator-chaining",
    "state.backend.incremental",
    "state.backend.local-recovery",
    "state.backend.rocksdb.",
    "state.checkpoint-storage",
    "table.exec.rank.topn-cache-size",
    "table.exec.sink.keyed-shuffle",
    "table.exec.spill-compression.",
    "table.generated-code.",
    "table.optimizer.distinct-agg.split.",
    "table.optimizer.incremental-agg-enabled",
    "table.optimizer.join-reorder-enabled",
    "table.optimizer.multi-join.enabled",
    "table.optimizer.reuse-sub-plan-enabled",
    "table.optimizer.runtime-filter.",
];

/// Returns the option that `name` is an alias of.
pub fn aliased_by(name: &str) -> Option<&'static str> {
    ALIASES.iter().find(|(alias, _)| *alias == name).map(|(_, option)| *option)
}

/// Returns the name under which a value is set. An alias stays if its option does not take the value, because
/// Flink has values that mean nothing here, such as the parallelism -1.
pub fn current_name<'a>(name: &'a str, value: &str) -> &'a str {
    aliased_by(name).filter(|option| check(option, value).is_ok()).unwrap_or(name)
}

/// Returns whether `name` is an option of Flink that can be ignored without a warning.
pub fn is_harmless(name: &str) -> bool {
    HARMLESS.iter().any(|prefix| name.starts_with(prefix))
}

impl Options {
    /// Replaces aliases by their options. A value under the option's own name wins, as in Flink.
    pub fn with_current_names(mut self) -> Options {
        for &(alias, option) in ALIASES {
            if self.0.get(alias).is_some_and(|value| check(option, value).is_ok())
                && let Some(value) = self.0.remove(alias)
            {
                self.0.entry(option.to_owned()).or_insert(value);
            }
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::{is_object_store, is_operators};

    #[test]
    fn an_alias_overrides_earlier_sources_but_not_the_current_name_beside_it() {
        let current = ("execution.checkpointing.dir", "a");
        let alias = ("state.checkpoints.dir", "b");
        let earlier = Options::from_iter([current]);
        assert_eq!(
            earlier.overridden_by(&Options::from_iter([alias])),
            Options::from_iter([(current.0, "b")])
        );
        assert_eq!(Options::from_iter([current, alias]).with_current_names(), earlier);
    }

    /// Requests are checked before their aliases are replaced.
    #[test]
    fn no_alias_sets_an_option_of_the_administrator() {
        assert!(ALIASES.iter().all(|(_, option)| !is_operators(option) && !is_object_store(option)));
    }
}
