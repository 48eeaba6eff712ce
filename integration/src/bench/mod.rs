//! The benchmarks and their shared reporting code. Their command line is `integration/src/bin/bench.rs`.

pub mod usage;
pub mod report;
pub mod engine;
pub mod tpch;
pub mod cluster;
pub mod latency;
pub mod window_latency;
pub mod stream_job;
pub mod backpressure;
pub mod recovery;
pub mod startup;
pub mod state;
pub mod scheduling;
pub mod scale;
pub mod submissions;
pub mod schedules;
pub mod nexmark;
pub mod yarn;
pub mod container_drill;
pub mod mesos;
pub mod kubernetes;
