//! Task execution. An attempt decodes its fragment (the vertex's part of the physical plan), drives it to the
//! end, and reports its outcome once. Its rows go to other tasks, to a sink or to the client.
//!
//! [`attempt`] is the entry point. Batch tasks are built in [`fragment`]. Streaming tasks are built in
//! [`build_streaming`] and run in [`streaming`].

mod disk_failure;
pub mod ended;
pub mod metrics;
mod build_side;
pub mod fragment;
pub mod describe;
pub mod profiler;
pub mod result_output;
pub mod explained;
pub mod stream_output;
mod input_limit;
mod work_timer;
pub mod input;
pub mod checkpointing;
pub mod lookup_runner;
pub mod lookups;
pub mod streaming;
pub mod build_streaming;
pub mod stream;
mod idleness_announcer;
pub mod attempt;
