//! The options with which a streaming job changes its own parallelism. The names are those of Flink's
//! autoscaler.

use std::time::Duration;

keys! {
    /// Whether a streaming job changes its parallelism to follow its load. It needs
    /// `execution.checkpointing.interval`. Batch jobs ignore this.
    AUTOSCALER_ENABLED: bool = "job.autoscaler.enabled", "false";
    /// Lowest parallelism that the autoscaler chooses.
    AUTOSCALER_MIN_PARALLELISM: u32 = "job.autoscaler.vertex.min-parallelism", "1";
    /// Highest parallelism that the autoscaler chooses. `pipeline.max-parallelism` limits it too.
    AUTOSCALER_MAX_PARALLELISM: u32 = "job.autoscaler.vertex.max-parallelism", "200";
    /// Share of its capacity that a job should use after it is rescaled, above 0 and below 1.
    AUTOSCALER_UTILIZATION: f64 = "job.autoscaler.utilization.target", "0.7";
    /// Time over which the autoscaler measures a job for each decision. At least 10 times
    /// `heartbeat.interval`.
    AUTOSCALER_WINDOW: Duration = "job.autoscaler.metrics.window", "5 min";
    /// Time after a start, a restart or a rescale in which the autoscaler does not measure the job.
    AUTOSCALER_STABILIZATION: Duration = "job.autoscaler.stabilization.interval", "1 min";
    /// How long a job must have had too little load before it is scaled down.
    AUTOSCALER_SCALE_DOWN_INTERVAL: Duration = "job.autoscaler.scale-down.interval", "1 h";
    /// Time in which a job should read its backlog. If it would take longer, the job is scaled up. With 0, the
    /// backlog only must not grow.
    AUTOSCALER_CATCH_UP: Duration = "job.autoscaler.catch-up.duration", "30 min";
}
