//! The options of batch jobs that adapt to the sizes and times of their finished tasks.

use std::time::Duration;

use crate::options::{AdaptiveStrategy, MemorySize};

keys! {
    /// Whether a batch vertex with blocking inputs runs fewer subtasks than planned if those are small.
    AUTO_PARALLELISM: bool = "execution.batch.adaptive.auto-parallelism.enabled", "true";
    /// The uncompressed input for which such a vertex runs one subtask.
    DATA_VOLUME_PER_TASK: MemorySize = "execution.batch.adaptive.auto-parallelism.avg-data-volume-per-task", "16mb";
    /// With `auto`, a join with blocking inputs builds on the side that has turned out smaller, and broadcasts
    /// a side that is below `table.optimizer.join.broadcast-threshold`. With `none`, it runs as planned.
    ADAPTIVE_BROADCAST_JOIN: AdaptiveStrategy = "table.optimizer.adaptive-broadcast-join.strategy", "auto";
    /// With `auto`, several subtasks share a skewed partition of a join. With `none`, one subtask reads it.
    SKEWED_JOIN: AdaptiveStrategy = "table.optimizer.skewed-join-optimization.strategy", "auto";
    /// A skewed partition is larger than this many times the median partition. At least 1.
    SKEWED_FACTOR: f64 = "table.optimizer.skewed-join-optimization.skewed-factor", "1.5";
    /// A skewed partition is also larger than this, uncompressed. The shuffle mode `AUTOMATIC` makes the inputs
    /// of a join blocking if it could split one whose estimated size is larger.
    SKEWED_THRESHOLD: MemorySize = "table.optimizer.skewed-join-optimization.skewed-threshold", "32mb";
    /// Whether a slow batch task gets a second attempt on another worker. The shuffle mode `AUTOMATIC` then
    /// makes all exchanges blocking.
    SPECULATIVE_EXECUTION: bool = "execution.batch.speculative.enabled", "false";
    /// The share of a vertex's subtasks that must have finished before another counts as slow, from 0 to 1.
    SLOW_TASK_RATIO: f64 = "slow-task-detector.execution-time.baseline-ratio", "0.75";
    /// A slow task has run this many times as long as the median of the finished subtasks. At least 1.
    SLOW_TASK_MULTIPLIER: f64 = "slow-task-detector.execution-time.baseline-multiplier", "1.5";
    /// A slow task has also run at least this long.
    SLOW_TASK_LOWER_BOUND: Duration = "slow-task-detector.execution-time.baseline-lower-bound", "1 min";
}
