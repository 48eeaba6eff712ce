//! The dispatcher: one task that owns all control-plane state.
//!
//! `cluster` is the state machine, `driver` the event loop around it, and `handle` the API for callers.
//! Planning, commits and other slow work run in background tasks that report back to the driver.

pub mod error;
mod container_overview;
pub mod load;
pub mod request;
pub mod plan_memory;
pub mod cluster;
mod facts;
mod views;
pub mod input;
pub mod handle;
mod caller;
mod authorization;
mod catalog_link;
mod system_task;
mod fence;
mod commit;
mod large_graphs;
mod recover;
pub mod restored_state;
mod rollback;
mod rescale;
mod script;
mod schedule_runs;
mod looks;
mod deliveries;
mod write_ahead;
pub mod driver;

pub use container_overview::{ContainerDetails, ContainerOverview};
pub use error::Error;
pub use handle::{DispatcherHandle, ResultStream};
pub use request::{ScriptAccepted, ScriptJob, ScriptRequest};
